// Keeping: a lease or an instance that a goroutine keeps alive.

package dui

import (
	"context"
	"sync/atomic"
	"time"
)

// A node that has restarted keeps the place of an instance for only 5 s, so this wait does
// not grow.
const holdRetry = 250 * time.Millisecond

// KeptLease is a lease that is renewed until Release.
type KeptLease struct {
	// ID is for ConsistentOptions.Lease.
	ID string

	kept *kept
}

// KeepLease is like GrantLease, but renews the lease until Release, even if the context ends
// before.
func (c *Client) KeepLease(ctx context.Context, ttl time.Duration) (*KeptLease, error) {
	ctx, cancel := c.life.bind(ctx)
	defer cancel()
	lease, err := c.grantKept(ctx, ttl)
	if err != nil {
		return nil, err
	}
	if c.tying == tieAll {
		lease.tie(ctx, "lease "+lease.ID)
	}
	if lease.certain() < lease.TTL-lease.TTL/renewalShare {
		// A slow grant has used up time that the lease may still have. If the lease is certain
		// all the same, the keeper can try on.
		if err = lease.confirm(ctx); MayPass(err) && lease.certain() > 0 {
			err = nil
		}
	}
	if err == nil {
		err = lease.hold("lease "+lease.ID, "", 0)
	}
	if err != nil {
		lease.abandon()
		if ctx.Err() != nil {
			err = c.interruption(ctx)
		}
		return nil, err
	}
	return &KeptLease{lease.ID, lease}, nil
}

// grantKept creates a lease, and passes it to the keeper.
func (c *Client) grantKept(ctx context.Context, ttl time.Duration) (*kept, error) {
	if !c.life.takes.take(ctx) {
		return nil, c.interruption(ctx)
	}
	defer c.life.takes.giveBack()
	asked := clock()
	lease, err := c.GrantLease(ctx, ttl)
	if err != nil {
		return nil, err
	}
	return c.keep(lease, asked)
}

// Ending returns a channel that is closed when only a third of the time to live is still certain,
// with Lost, and by Release; see Lock.Ending.
func (l *KeptLease) Ending() <-chan struct{} { return l.kept.Ending() }

// Lost returns a channel that is closed when the lease may have ended: another client has
// revoked it, no renewal has succeeded in time, or the client was closed.
func (l *KeptLease) Lost() <-chan struct{} { return l.kept.Lost() }

// Err returns nil until the lease is lost or released, and then the reason; see Lock.Err.
func (l *KeptLease) Err() error { return l.kept.Err() }

// IsTied returns whether the lease ends at once if this process ends; see Lock.IsTied.
func (l *KeptLease) IsTied() bool { return l.kept.isTied() }

// Release revokes the lease, which deletes its entries. If the lease had already ended, the
// error has the code CodeUnknownLease. For the context and a second call, see Lock.Release.
func (l *KeptLease) Release(ctx context.Context) error { return l.kept.release(ctx) }

// KeptInstance is a held instance that is registered again whenever its node has lost it.
type KeptInstance struct {
	// Instance is the instance at its first registration.
	Instance Instance

	release context.CancelFunc
	ended   chan struct{}
	err     atomic.Pointer[error]
}

// KeepInstance is like Hold, but registers the instance again whenever the node has lost it,
// until Close, or until the context is done. It returns an error if the first registration
// fails. After that, the client never gives up.
func (c *Client) KeepInstance(ctx context.Context, registration Registration) (*KeptInstance, error) {
	ctx, release := c.life.bind(ctx)
	first, err := c.Hold(ctx, registration)
	if err != nil {
		release()
		return nil, err
	}
	kept := &KeptInstance{Instance: first.Instance, release: release, ended: make(chan struct{})}
	kept.err.Store(new(error))
	go func() {
		defer close(kept.ended)
		defer release()
		<-first.Ended()
		for sleep(ctx, holdRetry) == nil {
			held, err := c.Hold(ctx, registration)
			kept.err.Store(&err)
			if err == nil {
				<-held.Ended()
			} else if ctx.Err() == nil {
				c.log.debug(err, "trying again to register instance %q", kept.Instance.ID)
			}
		}
	}()
	return kept, nil
}

// Err returns why the last attempt to register the instance again has failed. It is nil once
// an attempt succeeds.
func (k *KeptInstance) Err() error { return *k.err.Load() }

// Close ends the request. The node removes the instance a moment later. Close can be called
// several times, and always returns nil.
func (k *KeptInstance) Close() error {
	k.release()
	<-k.ended
	return nil
}
