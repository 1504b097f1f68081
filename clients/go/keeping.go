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

	client *Client
	kept   *kept
}

// KeepLease is like GrantLease, but renews the lease until Release, even if the context ends
// before.
func (c *Client) KeepLease(ctx context.Context, ttl time.Duration) (*KeptLease, error) {
	asked := time.Now()
	lease, err := c.GrantLease(ctx, ttl)
	if err != nil {
		return nil, err
	}
	return &KeptLease{lease.ID, c, c.keep(lease, asked)}, nil
}

// Lost returns a channel that is closed when the lease may have ended: another client has
// revoked it, or no renewal has succeeded in time.
func (l *KeptLease) Lost() <-chan struct{} { return l.kept.lost }

// Release revokes the lease, which deletes its entries. If the lease had already ended, the
// error has the code CodeUnknownLease.
func (l *KeptLease) Release(ctx context.Context) error {
	l.kept.stop()
	return l.client.RevokeLease(ctx, l.ID)
}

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
	ctx, release := context.WithCancel(ctx)
	first, err := c.Hold(ctx, registration)
	if err != nil {
		release()
		return nil, err
	}
	kept := &KeptInstance{Instance: first.Instance, release: release, ended: make(chan struct{})}
	kept.err.Store(new(error))
	go func() {
		defer close(kept.ended)
		<-first.Ended()
		for sleep(ctx, holdRetry) == nil {
			held, err := c.Hold(ctx, registration)
			kept.err.Store(&err)
			if err == nil {
				<-held.Ended()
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
