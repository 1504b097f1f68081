// Lean: sends a small call on the caller's goroutine, over connections of its own.
//
// net/http passes each request through two further goroutines, which takes most of the time of a
// put. Its dialers and its parser of answers are still used here.

package dui

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	idleMax = 20 * time.Second
	// More calls than this are batched.
	leanIdleMax = 16
	// What an answer may have besides its body.
	headBytesMax = 1 << 20
)

// leanPool has the idle connections of a client.
type leanPool struct {
	transport *http.Transport
	mutex     sync.Mutex
	// For each address, the oldest first.
	idle map[string][]*leanConn
	// Nil while no connection is idle.
	sweeping *time.Timer
	isClosed bool
}

type leanConn struct {
	net.Conn
	limit     io.LimitedReader
	reader    *bufio.Reader
	request   []byte
	idleSince time.Time
}

func (c *Client) exchangeLean(ctx context.Context, token string, request call, address string, timeout time.Duration) ([]byte, error) {
	pool := &c.life.lean
	if !canCheckIdle || c.http.Transport != pool.transport || token != "" && !isToken(token) || ctx.Err() != nil {
		return c.exchangePlain(ctx, token, request, address, timeout)
	}
	conn, isReused := pool.take(address), true
	if conn == nil {
		var err error
		if conn, err = pool.dial(ctx, address); err != nil {
			return nil, failure(err, address, timeout)
		}
		isReused = false
	}
	stop := closeWith(ctx, conn.Conn)
	response, err := conn.roundTrip(token, request, address)
	var body []byte
	if err != nil {
		err = failure(err, address, timeout)
	} else {
		body, err = readAll(response, address, timeout)
	}
	if stop() && err == nil && !response.Close && conn.reader.Buffered() == 0 {
		pool.giveBack(address, conn)
	} else {
		conn.Close()
	}
	switch {
	case err == nil:
		return bodyOrProblem(response.StatusCode, body, address)
	case ctx.Err() != nil:
		return nil, failure(ctx.Err(), address, timeout)
	case isReused && response == nil && request.method == http.MethodGet:
		// The other side may have closed the idle connection just now. net/http repeats a read then, too.
		return c.exchangePlain(ctx, token, request, address, timeout)
	}
	return nil, err
}

// closeWith closes the connection if the context ends before stop, which returns whether it is open.
func closeWith(ctx context.Context, conn net.Conn) (stop func() bool) {
	var first sync.Once
	stopped := make(chan struct{})
	go func() {
		select {
		case <-ctx.Done():
			first.Do(func() { socketOf(conn).Close() })
		case <-stopped:
		}
	}()
	return func() (isOpen bool) {
		first.Do(func() { isOpen = true })
		close(stopped)
		return isOpen
	}
}

// socketOf returns the connection below TLS.
func socketOf(conn net.Conn) net.Conn {
	if secure, is := conn.(interface{ NetConn() net.Conn }); is {
		return secure.NetConn()
	}
	return conn
}

// roundTrip needs a path and headers without line ends, as all of ours are.
func (c *leanConn) roundTrip(token string, request call, address string) (*http.Response, error) {
	_, host, _ := strings.Cut(address, "://")
	out := c.request[:0]
	write := func(parts ...string) {
		for _, part := range parts {
			out = append(out, part...)
		}
		out = append(out, "\r\n"...)
	}
	write(request.method, " ", request.path, " HTTP/1.1")
	write("Host: ", host)
	if request.method != http.MethodGet {
		write("Content-Length: ", strconv.Itoa(len(request.body)))
	}
	if request.contentType != "" {
		write("Content-Type: ", request.contentType)
	}
	if token != "" {
		write("Authorization: Bearer ", token)
	}
	for name, value := range request.headers {
		write(name, ": ", value)
	}
	write()
	c.request, c.limit.N = append(out, request.body...), headBytesMax
	if _, err := c.Write(c.request); err != nil {
		return nil, err
	}
	for {
		response, err := http.ReadResponse(c.reader, nil)
		if err != nil && c.limit.N <= 0 {
			return nil, errors.New("the head of the answer is too long")
		} else if err != nil || response.StatusCode >= http.StatusOK {
			c.limit.N += 2 * answerBytesMax
			return response, err
		}
	}
}

// dial lets a connection that comes too late serve a later call.
func (p *leanPool) dial(ctx context.Context, address string) (*leanConn, error) {
	scheme, host, _ := strings.Cut(address, "://")
	dial := p.transport.DialContext
	if scheme == "https" {
		dial = p.transport.DialTLSContext
	}
	opened, failed := make(chan *leanConn), make(chan error, 1)
	go func() {
		socket, err := dial(ctx, "tcp", host)
		if err != nil {
			failed <- err
			return
		}
		conn := &leanConn{Conn: socket, limit: io.LimitedReader{R: socket}}
		conn.reader = bufio.NewReader(&conn.limit)
		select {
		case opened <- conn:
		case <-ctx.Done():
			p.giveBack(address, conn)
		}
	}()
	select {
	case conn := <-opened:
		return conn, nil
	case err := <-failed:
		if ctx.Err() == nil {
			return nil, err
		}
	case <-ctx.Done():
	}
	return nil, ctx.Err()
}

// take returns nil if no connection is idle.
func (p *leanPool) take(address string) *leanConn {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	for idle := p.idle[address]; len(idle) > 0; {
		conn := idle[len(idle)-1]
		idle = idle[:len(idle)-1]
		p.idle[address] = idle
		if time.Since(conn.idleSince) < idleMax && isQuiet(socketOf(conn.Conn)) {
			return conn
		}
		go conn.Close()
	}
	return nil
}

func (p *leanPool) giveBack(address string, conn *leanConn) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.isClosed || len(p.idle[address]) >= leanIdleMax {
		go conn.Close()
		return
	}
	conn.idleSince = time.Now()
	p.idle[address] = append(p.idle[address], conn)
	if p.sweeping == nil {
		p.sweeping = time.AfterFunc(idleMax, func() { p.sweep(false) })
	}
}

// sweep closes the connections that have been idle for too long, or all of them for good.
func (p *leanPool) sweep(isLast bool) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.isClosed = p.isClosed || isLast
	for address, idle := range p.idle {
		for ; len(idle) > 0 && (p.isClosed || time.Since(idle[0].idleSince) >= idleMax); idle = idle[1:] {
			idle[0].Close()
		}
		if p.idle[address] = idle; len(idle) == 0 {
			delete(p.idle, address)
		}
	}
	if p.sweeping != nil && len(p.idle) > 0 {
		p.sweeping.Reset(idleMax)
	} else if p.sweeping != nil {
		p.sweeping.Stop()
		p.sweeping = nil
	}
}
