module github.com/buming/dui/tests/contract/go

go 1.19

require github.com/buming/dui/clients/go v0.0.0

replace github.com/buming/dui/clients/go => ../../../clients/go
