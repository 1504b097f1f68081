package main

// In your own program, install dui instead.
import _ "github.com/buming/dui/clients/go/internal/built"
