// Lifetime: all work on one set of connections, and how Close ends it.

package dui

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"sync"
	"time"
)

// ErrClosed is the cause of the error of a call that Close has ended, or that began after
// Close. Use errors.Is.
var ErrClosed = errors.New("the client is closed")

// lifetime belongs to all copies of a client that share connections.
type lifetime struct {
	// A request needs a connection, and a node limits those of one client. So grants and first
	// requests for locks take turns. Revocations have their own turns, and wait behind no grant.
	takes, revocations turns
	// A wait for a lock has one until its request has a connection; see awaitTurn.
	connecting turns
	// Each tied lease has one of the first, and each attempt at a tie has one of the second.
	ties, tying    turns
	stopHandshakes context.CancelFunc
	batches        batches
	lean           leanPool

	// It also guards the keepers and their leases.
	mutex    sync.Mutex
	isClosed bool
	calls    map[context.Context]context.CancelFunc
	keepers  map[credentials]*keeper
	// The number of revocations in progress, and of requests that may need one. revoked announces that it has fallen.
	revoking int
	revoked  *sync.Cond
}

// connect gives the client connections of its own.
func (c *Client) connect(config *tls.Config) {
	open, stop := context.WithCancel(context.Background())
	c.http, c.renewing = newHTTP(open, config), newHTTP(open, config)
	c.life = &lifetime{
		takes: make(turns, turnsMax), revocations: make(turns, turnsMax), connecting: make(turns, turnsMax),
		ties: make(turns, tiesMax), tying: make(turns, tyingMax),
		stopHandshakes: stop, calls: map[context.Context]context.CancelFunc{}, keepers: map[credentials]*keeper{},
		batches: batches{lanes: map[laneKey]*lane{}, refused: map[string]time.Time{}},
		lean:    leanPool{transport: c.http.Transport.(*http.Transport), idle: map[string][]*leanConn{}},
	}
	c.life.revoked = sync.NewCond(&c.life.mutex)
}

// Close releases the client's locks and kept leases, ends its held instances, and closes its
// connections. Followers close their channels, and mirrors end. Waits, open calls and later
// calls fail with ErrClosed as their cause.
//
// Close also closes all copies that share the connections: those of WithTimeout, WithToken and
// WithLog, and the client that they were made from. A copy with another TLS configuration has
// its own connections, and its own Close.
//
// Close waits for the releases, at most for the client's timeout plus 4 s. It returns the error
// of one that has failed; that lease ends after its time to live. Close can be called several times.
func (c *Client) Close() error {
	life := c.life
	life.mutex.Lock()
	defer life.mutex.Unlock()
	life.isClosed = true
	for _, cancel := range life.calls {
		cancel()
	}
	var begun []*revocation
	for _, keeper := range life.keepers {
		for _, lease := range keeper.leases {
			begun = append(begun, lease.beginRelease(true))
		}
	}
	for life.revoking > 0 {
		life.revoked.Wait()
	}
	life.stopHandshakes()
	life.lean.sweep(true)
	c.http.CloseIdleConnections()
	c.renewing.CloseIdleConnections()
	for _, it := range begun {
		if it.hasFailed() {
			return it.err
		}
	}
	return nil
}

// bind returns a context that also ends with Close. The caller must cancel it.
func (l *lifetime) bind(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.isClosed {
		cancel()
		return ctx, cancel
	}
	l.calls[ctx] = cancel
	return ctx, func() {
		cancel()
		l.mutex.Lock()
		defer l.mutex.Unlock()
		delete(l.calls, ctx)
	}
}

// cause returns why a context of bind has ended, or nil if it has not.
func (l *lifetime) cause(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.isClosed {
		return ErrClosed
	}
	return ctx.Err()
}

// explain corrects an error that blames the node although the caller has ended the call.
func (l *lifetime) explain(ctx context.Context, err error) error {
	var failed *Error
	if ctx.Err() == nil || !errors.As(err, &failed) {
		return err
	}
	if cause := l.cause(ctx); cause == ErrClosed || errors.Is(err, cause) {
		return interrupted(failed.Kind, failed.Address, cause)
	}
	return err
}

// interruption returns the error of a wait whose context has ended.
func (c *Client) interruption(ctx context.Context) error {
	cause, kind := c.life.cause(ctx), Broken
	if cause == context.DeadlineExceeded {
		kind = Timeout
	}
	return interrupted(kind, c.Address(), cause)
}

// A node with the smallest usual limit of open files allows one client 288 connections.
const turnsMax = 64

// turns bounds the number of open requests of one kind.
type turns chan struct{}

// take returns false if the context ends first. Otherwise the caller must call giveBack.
func (t turns) take(ctx context.Context) bool {
	select {
	case t <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (t turns) giveBack() { <-t }
