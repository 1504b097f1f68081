// Job: a function that one of many replicas runs, once in a cooldown.
//
// The node has the rule. The client waits as for a lock, and tells the node how the run has ended.

package dui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// How long the client tries to record the end of a run.
const recordMax = 5 * time.Second

// OnceOptions are the options of Once. The zero value, or nil, is enough for most programs.
type OnceOptions struct {
	// TTL is as in LockOptions. The work has a third of it to stop.
	TTL time.Duration

	// Without a private field, a further field would break programs.
	_ struct{}
}

// Once runs work under the lock with this name, unless another run has begun within the cooldown.
// It returns whether the work ran, also with an error. It is "dui lock --cooldown" for a function:
// the two exclude each other, and "dui locks NAME" shows the runs of both.
//
// A failed or crashed run counts, and nobody repeats it. With a cooldown of 0, the work always runs.
// Once waits as Lock does, and asks the work to stop as Lead does. The lease is tied; see
// WithTiedLeases.
//
// The run is recorded as failed if the work returns an error or panics, or if ctx ends before it
// returns. Once returns that error, or the panic goes on. If the lock was ending when the work
// returned, the run shows as lost, and the error has the code CodeLockLost.
func (c *Client) Once(ctx context.Context, name string, cooldown time.Duration, work func(context.Context, *Lock) error, options *OnceOptions) (ran bool, err error) {
	if options == nil {
		options = &OnceOptions{}
	}
	path, query := "/v1/jobs/"+escape(name), url.Values{"cooldown": {milliseconds(cooldown)}, "host": {hostname()}}
	if cooldown <= 0 {
		// This is 0s, or something that the node refuses.
		query.Set("cooldown", cooldown.String())
	}
	w := c.newWaiter("job", name, withQuery(path+"/begin", query), thisProcess(), &LockOptions{TTL: options.TTL})
	w.ties = c.tying != tieNone
	lock, err := w.take(ctx)
	if err != nil {
		return false, whyNotBegun(err)
	}
	defer lock.letGo()
	// It stays false after a panic.
	hasSucceeded, began := false, clock()
	defer func() {
		if why := lock.kept.whyEnding(); why != nil {
			detail := fmt.Sprintf("the lock of %s ended before the work had returned: %v", w.title, why)
			if err != nil {
				detail += fmt.Sprintf("; the work has said: %v", err)
			}
			err = &Problem{Status: http.StatusPreconditionFailed, Code: CodeLockLost, Detail: detail}
			return
		}
		query.Set("token", strconv.FormatUint(lock.Token, 10))
		query.Set("duration", milliseconds(clock().sub(began)))
		if query.Set("exit_code", "1"); hasSucceeded {
			query.Set("exit_code", "0")
		}
		if failed := c.record(withQuery(path+"/end", query)); failed != nil {
			c.log.warn(failed, "the end of %s is not recorded", w.title)
		}
	}()
	err = lock.supervise(ctx, w.title, func(ctx context.Context) error { return work(ctx, lock) })
	if err == nil && ctx.Err() != nil {
		err = c.interruption(ctx)
	}
	hasSucceeded = err == nil
	return true, err
}

// whyNotBegun returns nil for a skipped run.
func whyNotBegun(err error) error {
	var problem *Problem
	switch {
	case !errors.As(err, &problem):
	case problem.Code == CodeJobSkipped:
		return nil
	case problem.Code == CodeUnknownPath:
		problem.Detail = "the node is too old to run jobs: upgrade it (" + problem.Detail + ")"
	}
	return err
}

// record ignores the program's context, because a cancelled run needs its record, too.
func (c *Client) record(path string) error {
	ctx, cancel := context.WithTimeout(context.Background(), recordMax)
	defer cancel()
	limit := recordMax
	if len(c.nodes.bases) > 1 {
		// A silent node must leave time for the next one.
		limit /= 2
	}
	var passing error
	for failures := 1; ; failures++ {
		_, err := do[struct{}](ctx, c, call{method: http.MethodPost, path: path, repeatable: true}, limit)
		if err != nil && ctx.Err() != nil && passing != nil {
			return passing
		}
		if passing = err; !MayPass(err) || sleep(ctx, shortWait(failures)) != nil {
			return err
		}
	}
}
