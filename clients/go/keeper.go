// Keeper: one goroutine that decides when the leases of a client are renewed.
//
// Leases that are due at about the same time travel in one request, so thousands of locks need
// only a few connections. A keeper exists only while it has leases.

package dui

import (
	"context"
	"time"
)

// Divisors of the time to live.
const (
	// The interval between renewals.
	renewalShare = 4
	// The silence after which the next node is asked too.
	silenceShare = 6
	// How much earlier a lease is renewed if it can go along with another one.
	alongShare = 8
	// The pause after all nodes have refused.
	refusedShare = 20
)

// Timers stop while the machine sleeps. So the keeper reads the clock at least this often.
const keeperSleepMax = time.Second

// credentials tell apart the copies of a client that share connections. A node judges a request
// by its token, so each token has its own keeper.
type credentials struct {
	token string
	file  *tokenFile
}

// keeper is guarded by the mutex of the client's lifetime.
type keeper struct {
	// Any copy with these credentials.
	client *Client
	// It ends with the last lease, and with it all requests of the keeper.
	ctx  context.Context
	stop context.CancelFunc

	leases map[string]*kept
	wake   chan struct{}
	wakeAt instant
	// The addresses at which it has renewed.
	targets map[string]*target

	// The number of leases with a lock. The watch runs while there are any.
	locks int
	watch *lockWatch
}

// keep renews a lease from now on. The client has asked for it at this time.
func (c *Client) keep(lease Lease, asked instant) (*kept, error) {
	c.life.mutex.Lock()
	defer c.life.mutex.Unlock()
	if c.life.isClosed {
		return nil, interrupted(Broken, c.Address(), ErrClosed)
	}
	k := c.life.keepers[c.credentials()]
	if k == nil {
		k = &keeper{client: c, leases: map[string]*kept{}, wake: make(chan struct{}, 1), targets: map[string]*target{}}
		k.ctx, k.stop = context.WithCancel(context.Background())
		c.life.keepers[c.credentials()] = k
		go k.run()
	}
	l := &kept{
		client: c, keeper: k, Lease: lease, ending: make(chan struct{}), lost: make(chan struct{}),
		wire: wireLease{ID: lease.ID}.encode(), ends: asked.add(lease.TTL), due: asked.add(lease.TTL / renewalShare),
	}
	k.leases[lease.ID] = l
	k.wakeBy(l.due)
	return l, nil
}

func (c *Client) credentials() credentials { return credentials{c.token, c.tokenFile} }

func (k *keeper) remove(l *kept) {
	delete(k.leases, l.ID)
	if l.isLock {
		k.removeLock()
	}
	if len(k.leases) == 0 {
		delete(k.client.life.keepers, k.client.credentials())
		k.stop()
	}
}

// wakeBy makes the keeper look at its leases at this time, or earlier.
func (k *keeper) wakeBy(at instant) {
	if at < k.wakeAt {
		k.wakeAt = at
		notify(k.wake)
	}
}

func notify(channel chan struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}

func (k *keeper) run() {
	for k.ctx.Err() == nil {
		timer := time.NewTimer(k.step())
		select {
		case <-timer.C:
		case <-k.wake:
		case <-k.ctx.Done():
		}
		timer.Stop()
	}
	if len(k.targets) > 0 {
		k.client.renewing.CloseIdleConnections()
	}
}

// step gives the signals and sends the renewals that are due. It returns how long to sleep.
func (k *keeper) step() time.Duration {
	k.client.life.mutex.Lock()
	defer k.client.life.mutex.Unlock()
	now, isDue := clock(), false
	var going []*kept
	for _, l := range k.leases {
		l.signal(now)
		switch {
		case l.err != nil:
		case l.due <= now:
			if l.open != nil {
				// The slow request stays open, because its answer still counts.
				k.client.nodes.turnFrom(l.open.target.address)
			}
			going, isDue = append(going, l), true
		case l.open == nil && l.due <= now.add(l.TTL/alongShare):
			going = append(going, l)
		}
	}
	if isDue {
		k.renew(going, now)
	}
	k.wakeAt = now.add(keeperSleepMax)
	for _, l := range k.leases {
		if next := l.nextEvent(); next < k.wakeAt {
			k.wakeAt = next
		}
	}
	return k.wakeAt.sub(now)
}
