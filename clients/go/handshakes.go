package dui

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"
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

// awaitTurn lets only few requests wait for a connection at a time. The turn ends when the request with
// the returned context has one, or by end.
//
// Thousands would spend their time limit in the queue for a handshake. Each would then close a good
// connection and leave a good node, so that the queue would never get shorter.
func (c *Client) awaitTurn(ctx context.Context) (traced context.Context, end func(), err error) {
	if !c.life.connecting.take(ctx) {
		return nil, nil, c.interruption(ctx)
	}
	var once sync.Once
	end = func() { once.Do(c.life.connecting.giveBack) }
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { end() }}
	return httptrace.WithClientTrace(ctx, trace), end, nil
}
