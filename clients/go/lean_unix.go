//go:build unix

package dui

import (
	"net"
	"syscall"
)

const canCheckIdle = true

// isQuiet returns whether the other side has neither closed an idle socket nor sent anything. After
// false, the socket is of no more use.
func isQuiet(socket net.Conn) (quiet bool) {
	withDescriptor, has := socket.(syscall.Conn)
	if !has {
		return false
	}
	raw, err := withDescriptor.SyscallConn()
	return err == nil && raw.Read(func(descriptor uintptr) bool {
		var one [1]byte
		_, err := syscall.Read(int(descriptor), one[:])
		quiet = err == syscall.EAGAIN
		return true
	}) == nil && quiet
}
