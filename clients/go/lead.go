// Lead: a function that runs on one replica at a time.

package dui

import (
	"context"
	"time"
)

const (
	// The pause before the next campaign, unless the work has failed.
	leadPause = 100 * time.Millisecond
	// The pause after a failure, and the longest one. Each further pause is twice as long.
	failedPauseFirst, failedPauseMax = 500 * time.Millisecond, 30 * time.Second
	// After a run of this length, earlier failures no longer count.
	steadyRun = time.Minute
)

// LeadOptions are the options of Lead. The zero value, or nil, is enough for most programs.
type LeadOptions struct {
	// TTL is as in LockOptions. The work has a third of it to stop.
	TTL time.Duration
	// Value is what the leader announces, such as its address. Default HOSTNAME:PID.
	Value []byte

	// Without a private field, a further field would break programs.
	_ struct{}
}

// Lead runs work whenever this client leads the election, until the context is done. Call it on
// every replica. The lease is tied, so if the leader's process ends, the next one begins at once;
// see WithTiedLeases.
//
// The work must return when its own context is done; Ending is closed then, too. That happens with
// ctx, when only a third of the time to live is still certain, and when the leadership is lost.
// Lead waits for the work, resigns, and campaigns again. It warns of work that does not stop. Send
// the Token with each write, because a successor may begin while such work goes on.
//
// If the work fails before it is asked to stop, Lead warns, and pauses before the next campaign:
// for about 0.5 s, doubling up to 30 s. After a panic it resigns, and the panic goes on.
//
// Lead outlasts each error that may pass, even if no node answers at first. It returns other errors,
// such as a wrong token, or one with the cause ErrClosed. When ctx is done, it keeps the leadership
// until the work has returned, and then returns nil.
func (c *Client) Lead(ctx context.Context, name string, work func(context.Context, *Leadership) error, options *LeadOptions) error {
	if options == nil {
		options = &LeadOptions{}
	}
	w := c.newCandidate(name, options.Value, &LockOptions{TTL: options.TTL})
	if w.ties, w.outlasts = c.tying != tieNone, true; len(w.value) == 0 {
		w.value = thisProcess()
	}
	open, cancel := c.life.bind(ctx)
	defer cancel()
	for failures := 0; open.Err() == nil; {
		lock, err := w.take(open)
		if err != nil {
			if open.Err() == nil && !isOutage(err) {
				return err
			}
			w.pause(open, 2, err)
			continue
		}
		began, pause := clock(), leadPause
		err = runTerm(ctx, w.title, lock, work)
		if err == nil || clock().sub(began) > steadyRun {
			failures = 0
		}
		if err != nil {
			failures++
			pause = growingWait(failures, failedPauseFirst, failedPauseMax)
			c.log.warn(err, "the work under %s has failed, and the next campaign is in %s", w.title, pause.Round(time.Millisecond))
		}
		_ = sleep(open, pause)
	}
	if ctx.Err() != nil {
		return nil
	}
	return c.interruption(open)
}

// A full store gets room again. While its node is down, a proxy answers in words of its own.
func isOutage(err error) bool {
	return MayPass(err) || isGone(err) || CodeOf(err) == CodeEntriesFull || kindOf(err) == NotUnderstood
}

// runTerm runs the work once, and resigns. An error after a request to stop is no failure.
func runTerm(ctx context.Context, title string, lock *Lock, work func(context.Context, *Leadership) error) error {
	defer lock.letGo()
	isAsked := func() bool { return ctx.Err() != nil || lock.kept.whyEnding() != nil }
	if isAsked() {
		return nil
	}
	err := lock.supervise(ctx, title, func(ctx context.Context) error { return work(ctx, &Leadership{lock}) })
	if isAsked() {
		return nil
	}
	return err
}
