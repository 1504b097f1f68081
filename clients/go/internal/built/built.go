// Package built makes the tests of this repository use the dui that cargo has built. Importing it
// sets DUI_BIN, unless that is set already.
package built

import (
	"os"
	"path/filepath"
	"runtime"
)

func init() {
	target := os.Getenv("CARGO_TARGET_DIR")
	if target == "" {
		_, file, _, _ := runtime.Caller(0)
		target = filepath.Join(filepath.Dir(file), "../../../../target")
	}
	program := filepath.Join(target, "debug", "dui")
	if _, err := os.Stat(program); err == nil && os.Getenv("DUI_BIN") == "" {
		os.Setenv("DUI_BIN", program)
	}
}
