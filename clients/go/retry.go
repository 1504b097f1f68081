package dui

import (
	"context"
	"errors"
	"math/rand"
	"sync/atomic"
	"time"
)

// Number of rounds through all nodes before the client returns an error.
const rounds = 4

// Wait after the first round, and the longest wait. Each further wait is twice as long.
const (
	waitFirst = 50 * time.Millisecond
	waitMax   = 2 * time.Second
)

// How long after its first try a change can be repeated. The managers remember ids for ten
// minutes.
const repeatMax = 5 * time.Minute

// nodes are the nodes of a client, and the one that the client uses now.
type nodes struct {
	bases   []string
	current atomic.Int64
	// The addresses as the program wrote them. The configuration of TLS decides their schemes.
	given []string
	// If set, each request fails with this error.
	unusable error
}

func newNodes(bases, given []string) *nodes {
	all := &nodes{bases: bases, given: given}
	// Different clients of the same nodes begin with different nodes.
	all.current.Store(int64(chance() * float64(len(bases))))
	return all
}

func (n *nodes) address() string {
	return n.bases[int(n.current.Load())%len(n.bases)]
}

// after returns the next address in the list.
func (n *nodes) after(address string) string {
	for index := len(n.bases) - 1; index >= 0; index-- {
		if n.bases[index] == address {
			return n.bases[(index+1)%len(n.bases)]
		}
	}
	return address
}

// turnFrom uses another node from now on. If another request has already changed the
// node, it does nothing.
func (n *nodes) turnFrom(address string) {
	current := n.current.Load()
	if n.bases[int(current)%len(n.bases)] == address {
		n.current.CompareAndSwap(current, (current+1)%int64(len(n.bases)))
	}
}

// tries counts the failed tries of one request.
type tries struct {
	nodes  *nodes
	failed int
	// The error of a try that a node may have carried out.
	unknown error
	// The errors of the latest tries, one for each node. Older errors are out of date.
	round []error
	// The time of the first try.
	began time.Time
	// A follower tries again by itself. It must not wait for silent nodes in several rounds before
	// it says that it is behind.
	follows bool
}

// goOn waits until the next try, and returns false if there is none. With only one
// node, the client never tries again, and the caller gets the error at once.
func (t *tries) goOn(ctx context.Context, address string, err error, repeatable bool) bool {
	count := len(t.nodes.bases)
	if count < 2 || ctx.Err() != nil || !worthAnother(err, repeatable) {
		return false
	}
	if mayBeDone(err) {
		t.unknown = best(err, t.unknown)
	}
	if len(t.round) == count {
		t.round = t.round[1:]
	}
	t.round = append(t.round, err)
	t.nodes.turnFrom(address)
	t.failed++
	if t.failed%count == 0 {
		done := t.failed / count
		// If a node has already waited for a leader, another round would not help.
		waited := hasWaited(err)
		for _, earlier := range t.round {
			waited = waited || CodeOf(earlier) == CodeNoLeader || t.follows && kindOf(earlier) == Timeout
		}
		return done < rounds && !waited && sleep(ctx, wait(done)) == nil
	}
	return true
}

// areTooLate returns whether it is too late to repeat a change. The last try has failed
// with this error. If this process was paused for minutes, the managers might have
// forgotten the id of the change, and the second write could replace a newer value.
func (t *tries) areTooLate(err error) bool {
	return (t.unknown != nil || mayBeDone(err)) && time.Since(t.began) > repeatMax
}

// result returns the error after the last try of a change. If a try may have been carried
// out, its error is returned, because the others may be misleading.
func (t *tries) result(ctx context.Context, last error) error {
	if mayBeDone(last) {
		return best(last, t.unknown)
	}
	if t.unknown != nil && (isEarly(last) || worthAnother(last, true)) {
		return t.unknown
	}
	return t.resultOfRead(ctx, last)
}

// isEarly returns whether a node can give this refusal before it looks for an earlier try.
func isEarly(err error) bool {
	var problem *Problem
	if !errors.As(err, &problem) {
		return false
	}
	switch problem.Status {
	case 404, 409, 410, 412, 504:
		return false
	}
	return true
}

// resultOfRead returns the error after the last try of a request that changes nothing.
// A final answer of a node, and the end of the context, count more than earlier errors.
func (t *tries) resultOfRead(ctx context.Context, last error) error {
	if ctx.Err() != nil || !worthAnother(last, true) {
		return last
	}
	return best(last, t.round...)
}

// best returns the error that says most about the cluster, and the latest of equal ones.
// A node that knows no leader says more than a dead node, whichever was asked last.
func best(last error, earlier ...error) error {
	for i := len(earlier) - 1; i >= 0; i-- {
		if earlier[i] != nil && rank(earlier[i]) > rank(last) {
			last = earlier[i]
		}
	}
	return last
}

func rank(err error) int {
	switch kindOf(err) {
	case Unreachable:
		return 0
	case Timeout, Broken:
		return 1
	case Untrusted:
		return 2
	}
	if !hasWaited(err) {
		return 3
	}
	return 4
}

// wait returns the wait after this number of rounds. Half of it is random. Otherwise
// all clients of a failed node would reach the next node at the same moment.
func wait(done int) time.Duration { return growingWait(done, waitFirst, waitMax) }

func growingWait(done int, first, longest time.Duration) time.Duration {
	full := first
	for i := 1; i < done && full < longest; i++ {
		full *= 2
	}
	full = shorter(full, longest)
	return full/2 + time.Duration(chance()*float64(full)/2)
}

// shortWait is like wait, but at most 400 ms. It is for requests that others wait for.
func shortWait(done int) time.Duration {
	if done > 4 {
		done = 4
	}
	return wait(done)
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func sleep(ctx context.Context, span time.Duration) error {
	timer := time.NewTimer(span)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// worthAnother returns whether another node may succeed, and it is safe to ask it.
func worthAnother(err error, repeatable bool) bool {
	switch kindOf(err) {
	case Unreachable, Untrusted:
		return true
	case Timeout, Broken:
		return repeatable
	}
	switch CodeOf(err) {
	case CodeLeaving, CodeStopped, CodeNotReady, CodeTokensNotRead, CodeTooManyWatchers,
		CodeTooManyWrites, CodeTooManyRequests, CodeClockAhead, CodeStorageFailed, CodeNotStored:
		return true
	case CodeStalled, CodeNoLeader, CodeOutcomeUnknown:
		return repeatable
	}
	return false
}

// mayBeDone returns whether a node may have carried out the request.
func mayBeDone(err error) bool {
	kind, code := kindOf(err), CodeOf(err)
	return kind == Timeout || kind == Broken || code == CodeStalled || code == CodeOutcomeUnknown
}

// hasWaited returns whether the node has already waited for a leader.
func hasWaited(err error) bool {
	code := CodeOf(err)
	return code == CodeNoLeader || code == CodeOutcomeUnknown
}

// random has a seed of its own. Before Go 1.20, the package's own source has the same
// seed in each process.
var random = func() func() float64 {
	seed := time.Now().UnixNano()
	var next atomic.Int64
	return func() float64 {
		return rand.New(rand.NewSource(seed + next.Add(1)*7919)).Float64()
	}
}()

func chance() float64 { return random() }
