// Following: what all followers share. They go on after an error, unless the program says no.

package dui

import (
	"context"
	"fmt"
	"time"
)

// A client that has other nodes waits this long in one request, and gives the request this limit.
// So it leaves a silent node within 6 s.
const (
	pollRound = 3 * time.Second
	pollLimit = 5500 * time.Millisecond
)

// poll returns the wait and the limit of one request that waits for news. The arguments are for
// a client with one node: the wait, and the time that the answer may need after it.
func (c *Client) poll(round, answer time.Duration) (time.Duration, time.Duration) {
	if len(c.nodes.bases) > 1 {
		return pollRound, pollLimit
	}
	return round, round + answer
}

// follower is the state of the goroutine that follows.
type follower struct {
	client *Client
	// What people call it, such as `the follower of "a/"`.
	title  string
	ctx    context.Context
	stop   context.CancelFunc
	failed func(error) bool
	// If set, it gets each error instead of failed and the log, and nil when a node has served.
	note func(error)
	// The next step waits longer for each of these.
	failures int
	// Whether the present outage has had each of its warnings.
	isBehind, isRefused bool
}

// follow repeats step until the context is done, the client is closed, or failed returns false.
func follow[T any](ctx context.Context, c *Client, title string, failed func(error) bool, step func(f *follower, send func(T))) <-chan T {
	ctx, stop := c.life.bind(ctx)
	f, items := &follower{client: c, title: title, ctx: ctx, stop: stop, failed: failed}, make(chan T)
	send := func(item T) {
		// Once an item is dropped, no later one may get through, least of all Complete.
		if ctx.Err() == nil {
			select {
			case items <- item:
			case <-ctx.Done():
			}
		}
	}
	go func() {
		defer close(items)
		defer stop()
		f.repeat(func() { step(f, send) })
	}()
	return items
}

func (f *follower) repeat(step func()) {
	for f.ctx.Err() == nil && (f.failures == 0 || sleep(f.ctx, wait(f.failures)) == nil) {
		step()
	}
}

func followerOf(kind, name string) string { return fmt.Sprintf("the follower of %s %q", kind, name) }

// report passes an error to the program, which may end the follower.
func (f *follower) report(err error) {
	switch log := f.client.log; {
	case f.ctx.Err() != nil:
	case f.note != nil:
		f.note(err)
	case f.failed != nil && !f.failed(err):
		f.stop()
	case MayPass(err) && !f.isBehind:
		f.isBehind = true
		log.warn(err, "%s is behind, and tries again", f.title)
	case !MayPass(err) && f.failed == nil && !f.isRefused:
		f.isRefused = true
		log.warn(err, "%s is refused, and gets nothing until that is mended", f.title)
	default:
		log.debug(err, "%s tries again", f.title)
	}
}

// served ends an outage.
func (f *follower) served() {
	f.failures, f.isBehind, f.isRefused = 0, false, false
	if f.note != nil {
		f.note(nil)
	}
}

// watch passes on the events of one node after another, until each returns false.
func (f *follower) watch(filter WatchFilter, each func(Watched) bool) {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	lastID := ""
	for failures := 0; failures == 0 || sleep(ctx, wait(failures)) == nil; failures++ {
		watch, err := f.client.watch(ctx, filter, lastID, true)
		if err != nil {
			f.report(err)
			continue
		}
		for watched := range watch.C {
			failures = 0
			if watched.Kind != Leaving {
				lastID = watched.ID
			}
			if !each(watched) {
				return
			}
		}
		if ctx.Err() != nil {
			return
		}
		if err := watch.Err(); err != nil {
			f.client.log.debug(err, "%s watches again", f.title)
		}
		f.client.nodes.turnFrom(watch.address)
	}
}
