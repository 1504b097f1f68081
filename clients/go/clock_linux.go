//go:build linux

package dui

import (
	"syscall"
	"unsafe"
)

// CLOCK_BOOTTIME, which package syscall does not name.
const clockBoottime = 7

// A sandbox can forbid the system call.
var _, hasBoottime = boottime()

func clock() instant {
	if !hasBoottime {
		return monotonic()
	}
	now, _ := boottime()
	return now
}

func boottime() (instant, bool) {
	var now syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return instant(now.Nano()), errno == 0
}
