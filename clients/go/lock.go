// Lock: locks and elections, as a program sees them.

package dui

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// LockOptions are the options of a lock or an election. The zero value, or nil, is
// enough for most programs.
type LockOptions struct {
	// TTL is the time after which another client gets the lock if this one vanishes.
	// Default 10 s, at least 2 s. With a shorter time, a slow network or a lost leader can
	// make the client lose the lock.
	TTL time.Duration
	// Who is a text that identifies the client for people, in the list of locks.
	Who string
	// Slots is the number of clients that can have the lock at the same time: 1 to 100.
	// Default 1. All clients must use the same number.
	Slots int
}

// Lock is a lock that this client has, until Release.
type Lock struct {
	Name string
	// Key is the key of the consistent entry that exists as long as the client has the
	// lock.
	Key string
	// Token is the fencing token. Each later holder has a higher one. Send it with each
	// write, so that the other side can refuse lower ones.
	Token uint64
	// Lease is the lease of the lock. When it ends, the client loses the lock.
	Lease string

	client *Client
	kept   *kept
}

// Ending returns a channel that is closed when the work under the lock must stop: renewals fail,
// and only a third of the time to live is still certain. It is also closed with Lost, and by
// Release. It stays closed if a later renewal succeeds, so release the lock and take it again.
func (l *Lock) Ending() <-chan struct{} { return l.kept.Ending() }

// Lost returns a channel that is closed when another client may have the lock: no renewal has
// succeeded in time, the lease was revoked, the key was deleted, or the client was closed. Err
// says which. Release closes only Ending.
//
// Ending, Lost and Err read the clock, so a process that was paused learns of the loss with its
// next call. On Linux, the time for which the machine has slept counts, too.
func (l *Lock) Lost() <-chan struct{} { return l.kept.Lost() }

// Err returns nil until the lock is lost or released. Then it is ErrReleased, an error with the code
// CodeLockLost or CodeUnknownLease, or one that wraps the error of the last renewal, if any.
func (l *Lock) Err() error { return l.kept.Err() }

// IsTied returns whether the lock is freed at once if this process ends. Otherwise that takes the
// time to live. The answer can change, as when the node restarts; see Client.WithTiedLeases.
func (l *Lock) IsTied() bool { return l.kept.isTied() }

// Release releases the lock, and returns when the next client can have it. It first closes Ending.
// If the lease had already ended, the error has the code CodeUnknownLease. A second Release waits
// for the first one, or tries again if that has failed.
//
// Release also works if the context has ended, so it can be deferred. After errors that may pass,
// it tries again while the lease is certain: for at least 2 s, and at most for the client's timeout
// plus 4 s. If the deadline of the context comes first, Release returns then, and the client goes
// on in the background.
func (l *Lock) Release(ctx context.Context) error { return l.kept.release(ctx) }

// Leadership is the leadership of this client in an election, until Resign.
type Leadership struct{ *Lock }

// Proclaim announces another value. If the client no longer leads, the error has the
// code CodeLockLost.
func (l *Leadership) Proclaim(ctx context.Context, value []byte) error {
	path := "/v1/elections/" + escape(l.Name) + "/proclaim"
	request := call{method: http.MethodPost, path: withQuery(path, url.Values{"lease": {l.Lease}}), body: value}
	_, err := writeOnce[struct{}](ctx, l.client, request)
	return err
}

// Resign ends the leadership, and returns when the next candidate can lead.
func (l *Leadership) Resign(ctx context.Context) error { return l.Release(ctx) }

// LockQueue has the clients that have a lock, and the clients that wait for it. For an
// election, the holder is the leader.
type LockQueue struct {
	Name string `json:"name"`
	// Holders are the clients that have the lock. There are several only if the lock has
	// several slots.
	Holders []LockPlace `json:"holders"`
	// Waiting has the first clients in the queue. WaitingCount is the number of all
	// waiting clients.
	Waiting      []LockPlace `json:"waiting"`
	WaitingCount uint64      `json:"waiting_count"`
}

// LockPlace is a client that has a lock, or waits for it.
type LockPlace struct {
	// Key is the key of the consistent entry that exists as long as the client has this
	// place.
	Key string
	// Token is the fencing token of the client. If the client is waiting, it will have
	// this token later.
	Token uint64
	// Revision is the revision of the last change of Value.
	Revision uint64
	Lease    string
	// Value identifies the client for people. For an election, it is the value that the
	// candidate announces.
	Value []byte
	// Since is the time when the lease was granted. Most clients begin to wait at that
	// time.
	Since time.Time
}

// UnmarshalJSON reads the JSON of the API. A value is text, or base64 if it is not
// UTF-8.
func (p *LockPlace) UnmarshalJSON(data []byte) error {
	var wire struct {
		Key         string    `json:"key"`
		Token       uint64    `json:"token"`
		Revision    uint64    `json:"revision"`
		Lease       string    `json:"lease"`
		Value       *string   `json:"value"`
		ValueBase64 []byte    `json:"value_base64"`
		Since       time.Time `json:"since"`
	}
	if err := json.Unmarshal(data, &wire); err != nil {
		return err
	}
	*p = LockPlace{
		Key: wire.Key, Token: wire.Token, Revision: wire.Revision, Lease: wire.Lease,
		Value: bytesOf(wire.Value, wire.ValueBase64), Since: wire.Since,
	}
	return nil
}

// Lock waits until this client has the lock, or until the context is done. Clients get
// a lock in the order in which they asked for it. If etcdctl or a client of etcd has a
// lock with the same name, this client waits, too. The client has the lock until
// Release, even if the context ends before.
//
// Lock fails if no node answers at first. Once it waits, it goes on after each error that may
// pass. If its lease expires meanwhile, it queues again. If somebody revokes its lease or deletes
// its key, the error has the code CodeUnknownLease. When the context is done, Lock gives up its
// place, and returns within a second.
func (c *Client) Lock(ctx context.Context, name string, options *LockOptions) (*Lock, error) {
	return c.lock(ctx, name, options, false)
}

// TryLock takes the lock if it is free. If another client has it, TryLock returns nil
// without an error.
func (c *Client) TryLock(ctx context.Context, name string, options *LockOptions) (*Lock, error) {
	lock, err := c.lock(ctx, name, options, true)
	if CodeOf(err) == CodeLockHeld {
		return nil, nil
	}
	return lock, err
}

func (c *Client) lock(ctx context.Context, name string, options *LockOptions, isTry bool) (*Lock, error) {
	w := c.newWaiter("lock", name, "/v1/locks/"+escape(name)+"/acquire", nil, options)
	w.entrance, w.isTry = "/v1/locks/"+escape(name)+"/enter", isTry
	if options != nil {
		w.value = []byte(options.Who)
		if options.Slots > 1 {
			w.query.Set("slots", strconv.Itoa(options.Slots))
		}
	}
	return w.take(ctx)
}

// Campaign waits until this client leads the election. Then it announces a value to all
// others, such as an address. The value must not be empty. It waits as Lock does.
func (c *Client) Campaign(ctx context.Context, name string, value []byte, options *LockOptions) (*Leadership, error) {
	lock, err := c.newCandidate(name, value, options).take(ctx)
	if err != nil {
		return nil, err
	}
	return &Leadership{lock}, nil
}

func (c *Client) newCandidate(name string, value []byte, options *LockOptions) *waiter {
	return c.newWaiter("the leadership of", name, "/v1/elections/"+escape(name)+"/campaign", value, options)
}

// Observe follows the leader of an election, and the value that the leader announces.
// It sends the present leader, and then each change, until the context is done. The
// leader is nil if no client leads. For failed and the end of the channel, see Follow.
func (c *Client) Observe(ctx context.Context, name string, failed func(error) bool) <-chan *LockPlace {
	round, limit := c.poll(lockRound, c.timeout+margin)
	query, known := url.Values{}, uint64(0)
	return follow(ctx, c, followerOf("the election", name), failed, func(f *follower, send func(*LockPlace)) {
		request := call{method: http.MethodGet, path: withQuery("/v1/elections/"+escape(name), query), follows: true}
		queue, err := do[LockQueue](f.ctx, c, request, limit)
		if err != nil {
			// The wait does not grow, because a program needs to know its new leader soon.
			f.failures = 2
			f.report(err)
			return
		}
		f.served()
		var leader *LockPlace
		revision := uint64(0)
		if len(queue.Holders) > 0 {
			leader, revision = &queue.Holders[0], queue.Holders[0].Revision
		}
		if len(query) == 0 || revision != known {
			send(leader)
		}
		known = revision
		query = url.Values{"after": {strconv.FormatUint(known, 10)}, "wait": {milliseconds(round)}}
	})
}

// Locks returns all locks, each with its holders and the clients that wait for it.
func (c *Client) Locks(ctx context.Context) ([]LockQueue, error) {
	list, err := readAgreed[struct {
		Locks []LockQueue `json:"locks"`
	}](ctx, c, "/v1/locks")
	return list.Locks, err
}

// Elections returns the elections, with their leaders and the other candidates.
func (c *Client) Elections(ctx context.Context) ([]LockQueue, error) {
	list, err := readAgreed[struct {
		Elections []LockQueue `json:"elections"`
	}](ctx, c, "/v1/elections")
	return list.Elections, err
}
