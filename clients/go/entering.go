// Entering: the first request for a lock also creates its lease, so a free lock takes one sync.
//
// If that request gets no answer, the client may have a lock and not know its lease. But a grant
// with the same request id returns this lease, or keeps the lost request from creating one.

package dui

import (
	"context"
	"net/http"
	"net/url"
)

type entered struct {
	Lease Lease     `json:"lease"`
	Lock  *heldLock `json:"lock"`
}

// enter returns a lease, and its lock if that was free.
func (w *waiter) enter(ctx context.Context) (*kept, *heldLock, error) {
	c := w.client
	if ctx.Err() != nil || !c.life.takes.take(ctx) {
		return nil, nil, c.interruption(ctx)
	}
	c.life.countRevoking(1)
	query := url.Values{"ttl": {milliseconds(w.ttl)}}
	if w.query.Has("slots") {
		query.Set("slots", w.query.Get("slots"))
	}
	id, asked := c.ids.take(), clock()
	request := call{method: http.MethodPost, path: withQuery(w.entrance, query), body: w.value}
	answer, err := do[entered](ctx, c, request.withID(id), c.timeout+margin)
	// An older node. An earlier try at another one may have the lock, so the id stays the same.
	isUnsure := CodeOf(err) == CodeUnknownPath || kindOf(err) == NotUnderstood || err == nil && answer.Lease.ID == ""
	if isUnsure {
		answer.Lock = nil
		answer.Lease, err = do[Lease](ctx, c, grantOf(w.ttl).withID(id), c.timeout+margin)
	}
	c.life.takes.giveBack()
	var lease *kept
	if err == nil {
		lease, err = c.keep(answer.Lease, asked)
	}
	if err != nil && (isUnsure || mayBeDone(err)) {
		// After a silence, the caller does not wait for a second one.
		if begun := w.undo(id); ctx.Err() != nil {
			awaitAbandoned(ctx, begun)
		}
	} else {
		c.ids.giveBack(id)
		c.life.countRevoking(-1)
	}
	return lease, answer.Lock, err
}

// undo ends the lease that the request with this id may have created. No context can stop it.
func (w *waiter) undo(id requestID) *revocation {
	c, begun := w.client, &revocation{done: make(chan struct{})}
	go func() {
		defer close(begun.done)
		defer c.life.countRevoking(-1)
		defer c.ids.giveBack(id)
		limit := shorter(w.ttl, c.timeout+margin)
		if limit < releaseMin {
			limit = releaseMin
		}
		began := clock()
		lease, err := insist[Lease](c, grantOf(w.ttl).withID(id), limit)
		if err == nil {
			err = c.revoke(lease.ID, limit-clock().sub(began))
		}
		if err != nil && CodeOf(err) != CodeUnknownLease {
			// Close waits for this goroutine, and a hook may call Close.
			go c.log.debug(err, "a place in the queue of %s may stay until its lease expires", w.title)
		}
	}()
	return begun
}

func (l *lifetime) countRevoking(more int) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.revoking += more
	l.revoked.Broadcast()
}
