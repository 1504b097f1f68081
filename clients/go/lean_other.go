//go:build !unix

package dui

import "net"

// A write on a connection that the node has closed would have an unknown outcome. Here only net/http
// notices that in time.
const canCheckIdle = false

func isQuiet(net.Conn) bool { return false }
