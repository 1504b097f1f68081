module github.com/buming/dui/tests/compat/steady

go 1.19

require github.com/buming/dui/clients/go v0.0.0

replace github.com/buming/dui/clients/go => ../../../clients/go
