// Renewal: one request that renews several leases, and what its answer means for each.

package dui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	// At a node, a larger body queues behind uploads.
	renewalBytesMax = 16 << 10
	// A node of an older release renews one lease for each request. It gets this many at a time.
	// With fewer than turnsMax, a program could take locks faster than it renews them.
	singleRenewalsMax = turnsMax
	// After this time, such a node may have been upgraded.
	oldNodePeriod = time.Minute
)

// target is what a keeper knows about one address.
type target struct {
	address  string
	oldUntil instant
	// Whether it has ever renewed several leases in one request.
	isNew   bool
	singles turns
}

type renewal struct {
	keeper *keeper
	target *target
	leases []*kept
	list   leaseList
	began  instant
	// The longest time to live. A later answer helps no lease.
	limit time.Duration
}

// leaseList builds the body of leases:renew and leases:watch.
type leaseList struct{ items []byte }

const leaseListStart, leaseListEnd = `{"leases":[`, `]}`

// add returns false if the body would exceed bytesMax. The first item always fits.
func (b *leaseList) add(item json.RawMessage, bytesMax int) bool {
	if len(b.items) > 0 {
		if len(leaseListStart)+len(b.items)+1+len(item)+len(leaseListEnd) > bytesMax {
			return false
		}
		b.items = append(b.items, ',')
	}
	b.items = append(b.items, item...)
	return true
}

func (b *leaseList) call(path string) call {
	body := append(append([]byte(leaseListStart), b.items...), leaseListEnd...)
	return call{method: http.MethodPost, path: path, contentType: "application/json", body: body}
}

// leaseFailure is what a node says about one lease of a list.
type leaseFailure struct {
	ID   string `json:"id"`
	Code Code   `json:"code"`
}

func (f leaseFailure) problem() *Problem {
	switch f.Code {
	case CodeUnknownLease:
		return &Problem{Status: http.StatusNotFound, Code: f.Code, Detail: "the lease has expired, or was revoked"}
	case CodeLockLost:
		return &Problem{Status: http.StatusPreconditionFailed, Code: f.Code, Detail: "the key of the lock was deleted, or its lease has ended"}
	}
	return &Problem{Status: http.StatusForbidden, Code: f.Code, Detail: fmt.Sprintf("the node refuses to renew the lease (%s)", f.Code)}
}

// isGone returns whether a node says that a lease, or the key of its lock, no longer exists.
func isGone(err error) bool { return CodeOf(err) == CodeUnknownLease || CodeOf(err) == CodeLockLost }

func isBusy(err error) bool {
	return CodeOf(err) == CodeOverloaded || CodeOf(err) == CodeTooManyRequests
}

// isOldNode returns whether the node lacks the route, or a proxy in front of it.
func isOldNode(err error) bool {
	var foreign *Error
	if errors.As(err, &foreign) && foreign.Kind == NotUnderstood {
		switch foreign.Why {
		case "status 403", "status 404", "status 405", "status 501":
			return true
		}
	}
	return CodeOf(err) == CodeUnknownPath || CodeOf(err) == CodeWrongMethod
}

// renew sends these leases to the present node. The caller holds the mutex.
func (k *keeper) renew(leases []*kept, now instant) {
	address := k.client.Address()
	if k.targets[address] == nil {
		k.targets[address] = &target{address: address, singles: make(turns, singleRenewalsMax)}
	}
	target := k.targets[address]
	for len(leases) > 0 {
		r := &renewal{keeper: k, target: target, began: now}
		for ; len(leases) > 0 && r.list.add(leases[0].wire, renewalBytesMax); leases = leases[1:] {
			l := leases[0]
			l.open, l.due = r, now.add(l.TTL/silenceShare)
			if r.leases = append(r.leases, l); l.TTL > r.limit {
				r.limit = l.TTL
			}
		}
		go r.send(now < target.oldUntil)
	}
}

func (r *renewal) send(isOld bool) {
	if isOld || !r.sendTogether() {
		r.sendSingly()
	}
}

// sendTogether returns false if the node is too old for that.
func (r *renewal) sendTogether() bool {
	c, request, sent := r.keeper.client, r.list.call("/v1/leases:renew"), clock()
	request.renews = true
	answer, err := once[struct {
		Failed []leaseFailure `json:"failed"`
	}](r.keeper.ctx, c, request, r.target.address, r.limit)
	if r.findsOldNode(err) {
		return false
	}
	failed := map[string]error{}
	for _, it := range answer.Failed {
		failed[it.ID] = it.problem()
	}
	c.life.mutex.Lock()
	for _, l := range r.leases {
		if err != nil {
			r.handleRefusal(l, sent, err)
		} else {
			r.handleAnswer(l, sent, failed[l.ID])
		}
	}
	c.life.mutex.Unlock()
	r.report(err)
	return true
}

func (r *renewal) findsOldNode(err error) bool {
	life := r.keeper.client.life
	life.mutex.Lock()
	defer life.mutex.Unlock()
	switch {
	case isOldNode(err):
		r.target.isNew, r.target.oldUntil = false, clock().add(oldNodePeriod)
	case isBusy(err) && !r.target.isNew:
		// An older node keeps no room for this route, so it applies its limits before it says 404.
		r.target.oldUntil = clock().add(r.limit / silenceShare)
	default:
		r.target.isNew = r.target.isNew || err == nil
		return false
	}
	return true
}

func (r *renewal) sendSingly() {
	c := r.keeper.client
	ctx, cancel := context.WithTimeout(r.keeper.ctx, r.limit)
	defer cancel()
	var open sync.WaitGroup
	defer open.Wait()
	for _, l := range r.leases {
		if !r.target.singles.take(ctx) {
			return
		}
		open.Add(1)
		go func(l *kept) {
			defer open.Done()
			err := r.sendOne(ctx, c, l)
			r.target.singles.giveBack()
			r.report(err)
		}(l)
	}
}

func (r *renewal) sendOne(ctx context.Context, c *Client, l *kept) error {
	c.life.mutex.Lock()
	// Only a success ends the need. If a later renewal took over, the lease would go to the end of
	// the queue again and again.
	isWanted := l.err == nil && l.ends < r.began.add(l.TTL)
	c.life.mutex.Unlock()
	if !isWanted {
		return nil
	}
	sent := clock()
	_, err := once[Lease](ctx, c, renewalOf(l.ID), r.target.address, l.TTL)
	c.life.mutex.Lock()
	defer c.life.mutex.Unlock()
	r.handleAnswer(l, sent, err)
	return err
}

func (r *renewal) report(err error) {
	if err != nil && r.keeper.ctx.Err() == nil {
		r.leases[0].client.log.debug(err, "a renewal at %s has failed", r.target.address)
	}
}

// handleAnswer takes the result for one lease. The caller holds the mutex.
func (r *renewal) handleAnswer(l *kept, sent instant, err error) {
	switch {
	case isGone(err):
		l.lose(err)
	case err != nil:
		r.handleRefusal(l, sent, err)
	default:
		l.extend(sent)
		if l.open != nil && sent >= l.open.began {
			l.open, l.refusals, l.due = nil, 0, sent.add(l.TTL/renewalShare)
			r.keeper.wakeBy(l.due)
		}
	}
}

// handleRefusal asks the next node at once, and pauses when all have refused.
func (r *renewal) handleRefusal(l *kept, sent instant, err error) {
	if l.err != nil || l.open != r {
		return
	}
	nodes := r.keeper.client.nodes
	nodes.turnFrom(r.target.address)
	l.open, l.failure, l.due = nil, err, sent
	if l.refusals = (l.refusals + 1) % len(nodes.bases); l.refusals == 0 {
		l.due = sent.add(l.TTL / refusedShare)
	}
	r.keeper.wakeBy(l.due)
}
