// Mirroring: what the mirrors of entries and of instances share. A follower keeps a copy current,
// and the program can ask how old that copy may be, and why.

package dui

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

var errMirrorClosed = errors.New("the mirror is closed")

type mirroring struct {
	client *Client
	// What people call it, such as `the mirror of "a/"`.
	title string
	// It ends with Close, of the mirror or of the client.
	ctx  context.Context
	stop context.CancelFunc
	// It gets the result of the first load.
	loaded chan error
	began  instant

	// It also guards the copy.
	mutex    sync.Mutex
	isLoaded bool
	// The latest time at which the copy is known to have been current.
	currentAt instant
	// The present errors of the follower, and of the probes if there are any.
	followErr, probeErr error
	// One for each callback.
	listeners []chan struct{}
}

// begin repeats step in the background, and waits until it has called setLoaded.
func (m *mirroring) begin(ctx context.Context, c *Client, title string, step func(*follower)) error {
	m.client, m.title, m.loaded, m.began = c, title, make(chan error, 1), clock()
	m.ctx, m.stop = c.life.bind(context.Background())
	f := &follower{client: c, title: title, ctx: m.ctx, stop: m.stop, note: func(err error) { m.note(&m.followErr, err) }}
	go f.repeat(func() { step(f) })
	ctx, cancel := c.life.bind(ctx)
	defer cancel()
	var err error
	select {
	case err = <-m.loaded:
	case <-ctx.Done():
		err = c.interruption(ctx)
	}
	if err != nil {
		m.stop()
	}
	return err
}

// Age returns how old the copy may be: it was current that long ago, or later. While all is well,
// the age stays below about 5 s, plus 1 s for each 1,000 entries. For instances, it is the time
// since the node's last answer, and stays below about 15 s.
//
// With a node of an older release, the age of a Mirror grows although the copy follows.
func (m *mirroring) Age() time.Duration {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return clock().sub(m.currentAt)
}

// Err returns why the copy is not kept current now, or nil. The mirror keeps its last state, and
// tries on until it is closed. After Client.Close, the error is ErrClosed.
func (m *mirroring) Err() error {
	if cause := m.client.life.cause(m.ctx); cause == ErrClosed {
		return cause
	} else if cause != nil {
		return errMirrorClosed
	}
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if m.followErr != nil {
		return m.followErr
	}
	return m.probeErr
}

// Close ends the mirror and its callbacks. Reads go on with the last state. Close can be called
// several times, also from a callback, and always returns nil.
func (m *mirroring) Close() error {
	m.stop()
	return nil
}

// note sets one of the two errors, and warns once for each outage.
func (m *mirroring) note(present *error, err error) {
	m.mutex.Lock()
	isLoaded, wasWell := m.isLoaded, m.followErr == nil && m.probeErr == nil
	*present = err
	m.mutex.Unlock()
	switch {
	case err == nil:
	case !isLoaded && CodeOf(err) == CodeNotReady && clock().sub(m.began) < m.client.timeout:
		// A service often starts together with its node, which first looks for its peers.
	case !isLoaded:
		m.stop()
		m.loaded <- err
	case wasWell:
		m.client.log.warn(err, "%s keeps its last state, and tries again", m.title)
	default:
		m.client.log.debug(err, "%s tries again", m.title)
	}
}

// setLoaded and announce are called with the mutex.
func (m *mirroring) setLoaded(currentAt instant) {
	m.currentAt = currentAt
	if !m.isLoaded {
		m.isLoaded = true
		m.loaded <- nil
	}
}

func (m *mirroring) announce() {
	for _, listener := range m.listeners {
		notify(listener)
	}
}

// listen calls back after changes, on a goroutine of its own.
func (m *mirroring) listen(callback func()) {
	changed := make(chan struct{}, 1)
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.listeners = append(m.listeners, changed)
	go func() {
		for {
			select {
			case <-changed:
			case <-m.ctx.Done():
			}
			if m.ctx.Err() != nil {
				return
			}
			m.callBack(callback)
		}
	}()
}

func (m *mirroring) callBack(callback func()) {
	defer func() {
		if cause := recover(); cause != nil {
			// The text of a report is one line, so the stack is quoted.
			m.client.log.warn(fmt.Errorf("%v, in %q", cause, debug.Stack()), "a callback of %s has panicked", m.title)
		}
	}()
	callback()
}
