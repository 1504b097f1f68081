// Stream: an open response with server-sent events, which ends if the node falls silent.

package dui

import (
	"context"
	"io"
	"time"
)

// The server sends a comment every 15 s. If nothing has come for this time, the server
// is gone.
const silenceMax = 50 * time.Second

// A client that has other nodes asks for a comment every 2 s. A node that agrees sends the
// header back.
const (
	pulse           = "Dui-Pulse"
	pulseSilenceMax = 6 * time.Second
)

// stream has one reader, which must close it. Any goroutine can interrupt it with cancel.
type stream struct {
	address string
	cancel  context.CancelFunc
	body    io.Closer
	parser  *parser
	silence *time.Timer
	limit   time.Duration
}

func (c *Client) openStream(ctx context.Context, request call, address string) (*stream, error) {
	if len(c.nodes.bases) > 1 {
		if request.headers == nil {
			request.headers = map[string]string{}
		}
		request.headers[pulse] = "true"
	}
	within, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(c.timeout, cancel)
	response, err := c.send(within, request, address, c.timeout)
	if !timer.Stop() && ctx.Err() == nil {
		if err == nil {
			response.Body.Close()
		}
		err = &Error{Kind: Timeout, Address: address, Why: c.timeout.String(), err: context.DeadlineExceeded}
	}
	if err != nil {
		cancel()
		return nil, err
	}
	limit := silenceMax
	if response.Header.Get(pulse) != "" {
		limit = pulseSilenceMax
	}
	return &stream{address, cancel, response.Body, newParser(restarts{response.Body, timer, limit}), timer, limit}, nil
}

func (s *stream) next() (message, error) {
	// Only the silence of the server counts, not the time for which the reader is busy.
	s.silence.Reset(s.limit)
	defer s.silence.Stop()
	next, err := s.parser.next()
	if err != nil {
		return next, &Error{Kind: Broken, Address: s.address, Why: "the stream broke off: " + err.Error(), err: err}
	}
	return next, nil
}

func (s *stream) close() {
	s.cancel()
	s.body.Close()
}

// restarts is a reader that restarts the timer with each read.
type restarts struct {
	body  io.Reader
	timer *time.Timer
	limit time.Duration
}

func (r restarts) Read(buffer []byte) (int, error) {
	n, err := r.body.Read(buffer)
	r.timer.Reset(r.limit)
	return n, err
}
