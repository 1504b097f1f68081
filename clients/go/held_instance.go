package dui

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"
)

// HeldInstance is an instance that is registered while a request stays open. So the node
// also removes the instance if this process is killed.
type HeldInstance struct {
	// Instance is the instance as it was when the node registered it.
	Instance Instance

	release context.CancelFunc
	ended   chan struct{}
	// Written once, before ended is closed.
	err error
}

// Ended returns a channel that is closed when the instance is no longer held: after
// Close, when the context of Hold is done, or when the node stops or is silent for 50 s.
// The client does not register the instance again. KeepInstance does.
func (h *HeldInstance) Ended() <-chan struct{} { return h.ended }

// Err returns why the instance is no longer held. It is nil before that, and if Close has
// ended the hold. After Client.Close, it is ErrClosed.
func (h *HeldInstance) Err() error {
	select {
	case <-h.ended:
		return h.err
	default:
		return nil
	}
}

// Close ends the request. The node removes the instance a moment later. Close can be
// called several times, and always returns nil.
func (h *HeldInstance) Close() error {
	h.release()
	<-h.ended
	return nil
}

// Hold registers an instance at the node until Close, or until the context is done. The
// client must have only one address; see Register.
func (c *Client) Hold(ctx context.Context, registration Registration) (*HeldInstance, error) {
	if err := c.nodes.requireOne(); err != nil {
		return nil, err
	}
	request, err := registration.call("/v1/services:hold")
	if err != nil {
		return nil, err
	}
	// A restarted node waits only briefly for the holder.
	request.renews = true
	address := c.nodes.address()
	// The caller ends wanted. The timers end only open, so their errors can be told apart.
	ctx, unbind := c.life.bind(ctx)
	wanted, release := context.WithCancel(ctx)
	open, abort := context.WithCancel(wanted)
	held := &HeldInstance{release: release, ended: make(chan struct{})}

	late := time.AfterFunc(c.timeout, abort)
	response, err := c.send(open, request, address, c.timeout)
	if err == nil {
		err = held.readInstance(response, address, c.timeout)
	}
	if !late.Stop() && ctx.Err() == nil {
		err = &Error{Kind: Timeout, Address: address, Why: c.timeout.String(), err: context.DeadlineExceeded}
	}
	if err != nil {
		err = c.life.explain(ctx, err)
		release()
		unbind()
		if response != nil {
			response.Body.Close()
		}
		return nil, err
	}

	go func() {
		defer close(held.ended)
		defer unbind()
		held.err = drain(response, abort, address)
		if wanted.Err() != nil {
			held.err = c.life.cause(ctx)
		}
	}()
	return held, nil
}

// readInstance reads the first line of the response.
func (h *HeldInstance) readInstance(response *http.Response, address string, timeout time.Duration) error {
	line, err := newParser(response.Body).line()
	if err != nil {
		return failure(err, address, timeout)
	}
	if err := json.Unmarshal([]byte(line), &h.Instance); err != nil {
		return &Error{Kind: NotUnderstood, Address: address, Why: err.Error(), err: err}
	}
	return nil
}

// drain reads the empty lines that the node sends every 15 s, and returns why they ended.
func drain(response *http.Response, abort context.CancelFunc, address string) error {
	defer response.Body.Close()
	silence := time.AfterFunc(silenceMax, abort)
	_, err := io.Copy(io.Discard, restarts{response.Body, silence, silenceMax})
	silence.Stop()
	switch {
	case err == nil:
		return &Error{Kind: Broken, Address: address, Why: "the node no longer holds the instance", err: io.EOF}
	case response.Request.Context().Err() != nil:
		return &Error{Kind: Timeout, Address: address, Why: silenceMax.String(), err: context.DeadlineExceeded}
	default:
		return failure(err, address, silenceMax)
	}
}
