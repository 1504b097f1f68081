//go:build !linux

package duitest

import "os/exec"

// Only Linux can do this.
func endWithParent(*exec.Cmd) {}
