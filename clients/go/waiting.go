// Waiting: how a client gets a place in the queue of a lock or an election, and becomes its holder.

package dui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

const (
	// The default time to live of a lock.
	lockTTL = 10 * time.Second
	// A client waits for this time at its only node, and then asks again. So it notices if its
	// connection is dead.
	lockRound = 20 * time.Second
	// The first round is short, because its answer names a key that blocks the lock.
	firstRound = time.Second
	// After a cancellation, the caller waits this long for its place to be given up.
	abandonMax = time.Second
)

// waiter is one call of Lock, TryLock, Campaign, Lead or Once.
type waiter struct {
	client *Client
	// What people call the lock, such as `lock "a"`.
	title string
	path  string
	// If set, the first lease comes from this path; see enter.
	entrance string
	query    url.Values
	value    []byte
	ttl      time.Duration
	// Whether it takes the lock only if it is free.
	isTry bool
	// Whether it ties its leases.
	ties bool
	// Whether it outlasts an outage even before its first grant. The caller gets no error then, so
	// the waiter warns, once for each outage.
	outlasts, hasWarned bool
	// Whether a node has ever said that it has the lock.
	hasHeld bool
	// The blocking keys that it has reported.
	reported map[string]bool
}

func (c *Client) newWaiter(kind, name, path string, value []byte, options *LockOptions) *waiter {
	w := &waiter{
		client: c, title: fmt.Sprintf("%s %q", kind, name), path: path, query: url.Values{},
		value: value, ttl: lockTTL, ties: c.tying == tieAll, reported: map[string]bool{},
	}
	if options != nil && options.TTL > 0 {
		w.ttl = options.TTL
	}
	return w
}

// take waits until this client has the lock or leads. If it fails, it gives up its place.
func (w *waiter) take(ctx context.Context) (*Lock, error) {
	c := w.client
	ctx, cancel := c.life.bind(ctx)
	defer cancel()
	for isFirst := true; ; isFirst = false {
		lease, held, err := w.grant(ctx, isFirst && !w.outlasts)
		if err != nil {
			return nil, err
		}
		if w.ties {
			// A dead waiter would block the queue, too.
			lease.tie(ctx, w.title)
		}
		lock, err := w.queue(ctx, lease, held)
		if err == nil {
			return lock, nil
		}
		if ctx.Err() != nil {
			err = c.interruption(ctx)
		}
		// Nobody has decided to end this wait if its lease has merely expired in an outage.
		hasExpired := !w.isTry && CodeOf(err) == CodeUnknownLease && lease.isLapsed()
		begun, _ := lease.abandon()
		if !hasExpired {
			awaitAbandoned(ctx, begun)
			return nil, err
		}
		c.log.debug(err, "queuing again for %s", w.title)
	}
}

func awaitAbandoned(ctx context.Context, begun *revocation) {
	if begun == nil {
		return
	}
	select {
	case <-begun.done:
	case <-ctx.Done():
		timer := time.NewTimer(abandonMax)
		defer timer.Stop()
		select {
		case <-begun.done:
		case <-timer.C:
		}
	}
}

// grant returns a lease for the wait, and its lock if it has that already. The first grant fails if
// no node answers, so that a wrong address shows at once.
func (w *waiter) grant(ctx context.Context, isFirst bool) (lease *kept, held *heldLock, err error) {
	for failures := 1; ; failures++ {
		// A tie must come before the place. At an older node, the entrance would use up each request
		// that a limit allows, so it is tried once.
		if isFirst && failures == 1 && w.entrance != "" && !w.ties {
			lease, held, err = w.enter(ctx)
		} else {
			lease, err = w.client.grantKept(ctx, w.ttl)
		}
		if err == nil {
			return lease, held, nil
		}
		if ctx.Err() == nil && (w.isTry || !MayPass(err) || isFirst && !isBusy(err)) {
			return nil, nil, err
		}
		if !w.pause(ctx, failures, err) {
			return nil, nil, w.client.interruption(ctx)
		}
	}
}

// queue asks for the lock until this lease has it. held is what came with the lease.
func (w *waiter) queue(ctx context.Context, lease *kept, held *heldLock) (*Lock, error) {
	failures := 0
	for isFirst := true; ; isFirst, held = false, nil {
		var err error
		if held == nil {
			held = new(heldLock)
			*held, err = w.ask(ctx, lease, isFirst)
		}
		if w.hasHeld = w.hasHeld || err == nil; w.hasHeld && CodeOf(err) == CodeJobSkipped {
			// The run within the cooldown was this client's own.
			detail := fmt.Sprintf("the lock of %s was lost before its work began", w.title)
			return nil, &Problem{Status: http.StatusPreconditionFailed, Code: CodeLockLost, Detail: detail}
		}
		if err == nil && lease.certain() <= lease.TTL/believedShare {
			// The answer may be old, if this process was paused before it read it.
			if err = lease.confirm(ctx); err == nil && !w.isTry && lease.certain() <= lease.TTL/believedShare {
				continue
			}
		}
		if err == nil {
			w.hasWarned = false
			if err := lease.hold(w.title, held.Key, held.Token); err != nil {
				return nil, err
			}
			return &Lock{held.Name, held.Key, held.Token, lease.ID, w.client, lease}, nil
		}
		isHeld := CodeOf(err) == CodeLockHeld
		if isHeld {
			failures, w.hasWarned = 0, false
			w.reportBlocker(err)
		}
		if w.isTry || !isHeld && !MayPass(err) {
			return nil, err
		}
		if err := lease.Err(); err != nil {
			return nil, err
		}
		if !isHeld {
			if failures++; !w.pause(ctx, failures, err) {
				return nil, err
			}
		}
	}
}

type heldLock struct {
	Name  string `json:"name"`
	Key   string `json:"key"`
	Token uint64 `json:"token"`
}

// ask is one round of the wait.
func (w *waiter) ask(ctx context.Context, lease *kept, isFirst bool) (heldLock, error) {
	c := w.client
	round, limit := c.poll(lockRound, c.timeout+margin)
	if isFirst {
		if !c.life.takes.take(ctx) {
			return heldLock{}, c.interruption(ctx)
		}
		defer c.life.takes.giveBack()
		// Requests that wait get only half of the turns, so a free lock never queues behind them.
		if round = firstRound; len(c.life.takes) > turnsMax/2 {
			round = 0
		}
	}
	if w.isTry {
		round, limit = 0, c.timeout+margin
	}
	w.query.Set("lease", lease.ID)
	w.query.Set("wait", milliseconds(round))
	// The client may repeat this request, because a lease has only one place in the queue.
	request := call{method: http.MethodPost, path: withQuery(w.path, w.query), body: w.value, repeatable: true}
	request.waits = !isFirst
	return do[heldLock](ctx, c, request, limit)
}

// reportBlocker warns of a key that stands in the queue but is no client's place.
func (w *waiter) reportBlocker(err error) {
	var problem *Problem
	if errors.As(err, &problem) && len(problem.IDs) > 0 && !w.reported[problem.IDs[0]] {
		w.reported[problem.IDs[0]] = true
		w.client.log.warn(err, "a key blocks %s", w.title)
	}
}

// pause waits after an error, and returns false if the context has ended.
func (w *waiter) pause(ctx context.Context, failures int, err error) bool {
	switch {
	case ctx.Err() != nil:
	case w.outlasts && !w.hasWarned:
		w.hasWarned = true
		w.client.log.warn(err, "the wait for %s is disturbed, and goes on", w.title)
	default:
		w.client.log.debug(err, "still waiting for %s", w.title)
	}
	return sleep(ctx, shortWait(failures)) == nil
}
