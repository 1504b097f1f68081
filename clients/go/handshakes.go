package dui

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
)

// handshakesMax is how many connections to one node are opened at a time.
const handshakesMax = 8

// handshakes opens TLS connections. By itself, net/http begins a handshake for each
// request that finds no idle connection, and abandons it when that request ends. After
// a short stall, a busy program then has no time left for anything else.
type handshakes struct {
	// It ends when the client is closed.
	open   context.Context
	config *tls.Config
	// turns has a semaphore for each address.
	turns sync.Map
}

// dial waits for its turn. Meanwhile the request takes any connection that becomes idle.
func (h *handshakes) dial(request context.Context, network, address string) (net.Conn, error) {
	found, _ := h.turns.LoadOrStore(address, make(turns, handshakesMax))
	turns := found.(turns)
	request, cancel := context.WithTimeout(request, DefaultTimeout)
	defer cancel()
	if !turns.take(request) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: request.Err()}
	}
	defer turns.giveBack()
	// The connection serves later requests, so it does not end with this one.
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: DefaultTimeout}, Config: h.config}
	return dialer.DialContext(h.open, network, address)
}
