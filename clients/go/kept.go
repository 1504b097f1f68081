// Kept: one lease that the client renews, and the two signals for its holder.
//
// After a renewal, a lease exists at least for its time to live, counted from when the renewal
// was sent. So the holder knows until when its lease is certain, even if no node answers.

package dui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// ErrReleased is the Err of a lock or a kept lease that this program has released.
var ErrReleased = errors.New("this client has released it")

// Divisors of the time to live, for the part that is still certain.
const (
	// The holder gets this long to stop its work.
	endingShare = 3
	// A waiter believes a grant only with more than this.
	believedShare = 2
)

// kept is a lease that a keeper renews. The mutex of the client's lifetime guards it. The methods
// from Ending to isLapsed take that mutex; the callers of the others hold it.
type kept struct {
	// The copy that has asked for the lease. Its hook and its timeout apply.
	client *Client
	keeper *keeper
	Lease
	ending, lost chan struct{}

	// What people call it, such as `lock "a"`. It is empty while the lease only has a place in a
	// queue. Such a lease gives no signal, and is renewed even when it is no longer certain.
	title string
	// How a request names the lease, and the key of its lock.
	wire json.RawMessage
	// The lease is certain until ends. The keeper sends the next renewal at due.
	ends, due instant
	// The latest renewal, while it has no answer.
	open *renewal
	// The number of nodes in a row that have refused, and the latest error since a success.
	refusals int
	failure  error

	isLock, isWatched bool
	heldSince         instant

	// Whether a node has the tie now. untie is nil if the lease is not to be tied.
	hasTie bool
	untie  context.CancelFunc

	// Whether the lease itself is the reason for Ending; see askToStop.
	isEnding bool
	// Why the lease is no longer kept. Nil until then.
	err error
	// Whether the lease was no longer certain when err was set.
	wasLapsed bool
	// The latest revocation, if any.
	revocation *revocation
}

// wireLease is an item of the requests leases:renew and leases:watch.
type wireLease struct {
	ID    string `json:"id"`
	Key   string `json:"key,omitempty"`
	Token uint64 `json:"token,omitempty"`
}

func (w wireLease) encode() json.RawMessage {
	// Strings and numbers always have a form in JSON.
	encoded, _ := json.Marshal(w)
	return encoded
}

// Ending, Lost and Err read the clock. After a pause, the program may run before the keeper does.
func (l *kept) Ending() <-chan struct{} {
	_ = l.Err()
	return l.ending
}

func (l *kept) Lost() <-chan struct{} {
	_ = l.Err()
	return l.lost
}

func (l *kept) Err() error {
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	l.signal(clock())
	return l.err
}

// askToStop closes Ending, but the renewals go on.
func (l *kept) askToStop() {
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	l.closeEnding()
}

// whyEnding returns nil unless the lease itself has given that signal.
func (l *kept) whyEnding() error {
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	if l.signal(clock()); l.isEnding && l.err == nil {
		return l.notRenewed()
	}
	return l.err
}

// confirm renews the lease at once, beside the keeper.
func (l *kept) confirm(ctx context.Context) error {
	sent := clock()
	_, err := l.client.KeepAlive(ctx, l.ID)
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	if err == nil {
		l.extend(sent)
	}
	return err
}

// certain returns for how long the lease certainly exists.
func (l *kept) certain() time.Duration {
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	return l.ends.sub(clock())
}

// hold begins the signals. The key is empty if the lease has no lock.
func (l *kept) hold(title, key string, token uint64) error {
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	if l.err != nil {
		return l.err
	}
	now := clock()
	l.title = title
	if key != "" {
		l.wire, l.isLock, l.heldSince = wireLease{l.ID, key, token}.encode(), true, now
		l.keeper.addLock()
	}
	l.keeper.wakeBy(l.nextEvent())
	return nil
}

// isLapsed returns whether the end of the lease can be an expiry, and not somebody's decision.
func (l *kept) isLapsed() bool {
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	return l.wasLapsed || l.err == nil && clock() >= l.ends
}

// extend counts a successful renewal. It comes too late for a holder whose lease has lapsed.
func (l *kept) extend(sent instant) {
	l.signal(clock())
	if ends := sent.add(l.TTL); l.err == nil && ends > l.ends {
		l.ends, l.failure = ends, nil
	}
}

func (l *kept) endingAt() instant { return l.ends.add(-l.TTL / endingShare) }

// nextEvent returns when the keeper must look at the lease again.
func (l *kept) nextEvent() instant {
	next := l.ends
	if !l.isEnding {
		next = l.endingAt()
	}
	if l.title == "" || l.due < next {
		return l.due
	}
	return next
}

// signal gives the signals whose time has come.
func (l *kept) signal(now instant) {
	switch {
	case l.title == "" || l.err != nil:
	case now >= l.ends:
		l.lose(l.notRenewed())
	case now >= l.endingAt() && !l.isEnding:
		l.isEnding = true
		l.closeEnding()
		// A slow hook must not delay renewals.
		go l.client.log.warn(l.notRenewed(), "%s is ending", l.title)
	}
}

func (l *kept) closeEnding() {
	select {
	case <-l.ending:
	default:
		close(l.ending)
	}
}

func (l *kept) notRenewed() error {
	if l.failure == nil {
		return errors.New("no renewal was answered in time")
	}
	return fmt.Errorf("no renewal has succeeded in time: %w", l.failure)
}

func (l *kept) lose(why error) {
	if l.err == nil && l.title != "" {
		go l.client.log.warn(why, "%s is lost", l.title)
	}
	l.end(why, true)
}

// end stops the renewals, and gives the signals.
func (l *kept) end(why error, isLost bool) {
	if l.err != nil {
		return
	}
	l.err, l.wasLapsed = why, clock() >= l.ends
	l.isEnding = true
	l.closeEnding()
	if l.untie != nil {
		l.untie()
	}
	if isLost {
		close(l.lost)
	}
	l.keeper.remove(l)
}
