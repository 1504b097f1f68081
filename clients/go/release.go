// Release: the revocation of a kept lease, which no context of the program can stop.
//
// A program often releases because its context has ended. If the release ended with that context,
// the next holder would wait for the whole time to live.

package dui

import (
	"context"
	"net/http"
	"time"
)

const (
	// A release tries for as long as the lease is certain, but at least for this time.
	releaseMin = 2 * time.Second
	// A client that has other nodes leaves a silent one after this time, or after half of its own.
	releaseAttemptMax = 3 * time.Second
)

type revocation struct {
	done chan struct{}
	// Written once, with the mutex of the lifetime, before done is closed.
	err    error
	isDone bool
}

// hasFailed returns whether the lease may still exist.
func (r *revocation) hasFailed() bool { return r.err != nil && CodeOf(r.err) != CodeUnknownLease }

// release waits for the revocation, until the deadline of the context if that is still to come.
func (l *kept) release(ctx context.Context) error {
	begun, isOwn := l.abandon()
	if begun == nil {
		return nil
	}
	var late <-chan time.Time
	if deadline, has := ctx.Deadline(); has && time.Until(deadline) > 0 {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		late = timer.C
	}
	select {
	case <-begun.done:
		if !isOwn && !begun.hasFailed() {
			return nil
		}
		return begun.err
	case <-late:
		return interrupted(Timeout, l.client.Address(), context.DeadlineExceeded)
	}
}

// abandon begins the release, or returns the one that is under way. It returns nil if there is
// nothing to do.
func (l *kept) abandon() (it *revocation, isOwn bool) {
	life := l.client.life
	life.mutex.Lock()
	defer life.mutex.Unlock()
	switch last := l.revocation; {
	case last != nil && !last.isDone:
		return last, false
	// Close has released all leases but the lost ones, and those expire.
	case last != nil && !last.hasFailed() || life.isClosed:
		return nil, false
	}
	// Programs treat Lost as a fault, so their own release must not look like one.
	return l.beginRelease(false), true
}

// beginRelease gives the signals first, because the next holder can begin as soon as a node has
// the request. The caller holds the mutex.
func (l *kept) beginRelease(isLost bool) *revocation {
	c, now := l.client, clock()
	l.signal(now)
	l.end(ErrReleased, isLost)
	limit := l.ends.sub(now)
	if limit > c.timeout+margin {
		limit = c.timeout + margin
	}
	if limit < releaseMin {
		limit = releaseMin
	}
	title := l.title
	if title == "" {
		title = "a place in a queue"
	}
	begun := &revocation{done: make(chan struct{})}
	l.revocation = begun
	c.life.revoking++
	go func() {
		defer close(begun.done)
		err := c.revoke(l.ID, limit)
		c.life.mutex.Lock()
		begun.err, begun.isDone = err, true
		c.life.revoking--
		c.life.revoked.Broadcast()
		c.life.mutex.Unlock()
		if begun.hasFailed() {
			c.log.warn(err, "%s is not released, and stays until its lease expires", title)
		}
	}()
	return begun
}

func (c *Client) revoke(lease string, limit time.Duration) error {
	_, err := insist[struct{}](c, call{method: http.MethodDelete, path: "/v1/leases/" + escape(lease)}, limit)
	return err
}

// insist repeats a request of a release after errors that may pass, within this limit.
func insist[T any](c *Client, request call, limit time.Duration) (answer T, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if !c.life.revocations.take(ctx) {
		return answer, failure(ctx.Err(), c.Address(), limit)
	}
	defer c.life.revocations.giveBack()
	count := len(c.nodes.bases)
	if count > 1 {
		if limit /= 2; limit > releaseAttemptMax {
			limit = releaseAttemptMax
		}
	}
	var worst error
	isUnknown := false
	for failures := 1; ; failures++ {
		address := c.Address()
		answer, err = once[T](ctx, c, request, address, limit)
		if err == nil || isUnknown && CodeOf(err) == CodeUnknownLease {
			return answer, nil
		}
		if !MayPass(err) && (count == 1 || !worthAnother(err, true)) {
			return answer, err
		}
		worst, isUnknown = best(err, worst), isUnknown || mayBeDone(err)
		c.nodes.turnFrom(address)
		if ctx.Err() != nil || failures%count == 0 && sleep(ctx, shortWait(failures/count)) != nil {
			return answer, worst
		}
		// Close waits for this goroutine, and a hook may call Close.
		go c.log.debug(err, "trying a release again")
	}
}
