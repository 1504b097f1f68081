package dui

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

const (
	// The default time to live of a lock.
	lockTTL = 10 * time.Second
	// A client waits for this time at one node, and then asks again. So it notices if its
	// connection is dead.
	lockRound = 20 * time.Second
	// Wait after an error, before the client asks again.
	lockPause = 100 * time.Millisecond
	// Divisors of the time to live: for the interval between renewals, for the silence after
	// which the next node is asked too, and for the pause after all nodes have refused.
	renewals, renewalTries, renewalTriesMax = 4, 6, 20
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

// Lost returns a channel that is closed when another client may have the lock. This
// happens if this client could not renew the lock for a while. If the machine has
// slept, the channel may be closed some seconds late.
func (l *Lock) Lost() <-chan struct{} { return l.kept.lost }

// Release releases the lock, and returns when the next client can have it. If the
// client had already lost the lock, the error has the code CodeUnknownLease.
func (l *Lock) Release(ctx context.Context) error {
	l.kept.stop()
	return l.client.RevokeLease(ctx, l.Lease)
}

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

func (c *Client) lock(ctx context.Context, name string, options *LockOptions, once bool) (*Lock, error) {
	query, who := url.Values{}, ""
	if options != nil {
		who = options.Who
		if options.Slots > 1 {
			query.Set("slots", strconv.Itoa(options.Slots))
		}
	}
	return c.take(ctx, "/v1/locks/"+escape(name)+"/acquire", query, []byte(who), options, once)
}

// Campaign waits until this client leads the election. Then it announces a value to all
// others, such as an address. The value must not be empty.
func (c *Client) Campaign(ctx context.Context, name string, value []byte, options *LockOptions) (*Leadership, error) {
	lock, err := c.take(ctx, "/v1/elections/"+escape(name)+"/campaign", url.Values{}, value, options, false)
	if err != nil {
		return nil, err
	}
	return &Leadership{lock}, nil
}

// Observe follows the leader of an election, and the value that the leader announces.
// It sends the present leader, and then each change, until the context is done. The
// leader is nil if no client leads. If no node answers, Observe passes the error to
// failed, if failed is not nil, and tries again. When the context is done, or failed
// returns false, it closes the channel.
func (c *Client) Observe(ctx context.Context, name string, failed func(error) bool) <-chan *LockPlace {
	leaders := make(chan *LockPlace)
	go func() {
		defer close(leaders)
		query, known := url.Values{}, uint64(0)
		for ctx.Err() == nil {
			request := call{method: http.MethodGet, path: withQuery("/v1/elections/"+escape(name), query)}
			queue, err := do[LockQueue](ctx, c, request, lockRound+c.timeout+margin)
			if err != nil {
				if ctx.Err() == nil && failed != nil && !failed(err) || sleep(ctx, lockPause) != nil {
					return
				}
				continue
			}
			var leader *LockPlace
			revision := uint64(0)
			if len(queue.Holders) > 0 {
				leader, revision = &queue.Holders[0], queue.Holders[0].Revision
			}
			if len(query) == 0 || revision != known {
				select {
				case leaders <- leader:
				case <-ctx.Done():
				}
			}
			known = revision
			query = url.Values{"after": {strconv.FormatUint(known, 10)}, "wait": {milliseconds(lockRound)}}
		}
	}()
	return leaders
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

// take waits until this client has the lock or leads. With once, it does not wait, and
// takes the lock only if it is free.
func (c *Client) take(ctx context.Context, path string, query url.Values, value []byte, options *LockOptions, once bool) (*Lock, error) {
	ttl := lockTTL
	if options != nil && options.TTL > 0 {
		ttl = options.TTL
	}
	asked := time.Now()
	lease, err := c.GrantLease(ctx, ttl)
	if err != nil {
		return nil, err
	}
	kept := c.keep(lease, asked)
	round := lockRound
	if once {
		round = 0
	}
	query.Set("lease", lease.ID)
	query.Set("wait", milliseconds(round))
	// The client may repeat this request, because the lease already has its place in the
	// queue.
	request := call{method: http.MethodPost, path: withQuery(path, query), body: value, repeatable: true}
	for {
		// Round removes the monotonic time, because the monotonic clock of Go stops while the
		// machine sleeps.
		sent := time.Now().Round(0)
		held, err := do[struct {
			Name  string `json:"name"`
			Key   string `json:"key"`
			Token uint64 `json:"token"`
		}](ctx, c, request, round+c.timeout+margin)
		isHeld := CodeOf(err) == CodeLockHeld
		if err == nil && time.Since(sent) > lease.TTL/renewals || (err == nil || isHeld) && kept.isLost() {
			// This process may have been paused before it read the answer. Then it may have lost
			// the lock again. Or no node has renewed the lease for a while. If the lease still
			// exists, the client goes on renewing it.
			asked = time.Now()
			if _, late := c.KeepAlive(ctx, lease.ID); late != nil {
				err, isHeld = late, false
			} else {
				kept.stop()
				kept = c.keep(lease, asked)
			}
		}
		if err == nil {
			return &Lock{held.Name, held.Key, held.Token, lease.ID, c, kept}, nil
		}
		if once || ctx.Err() != nil || !isHeld && (!mayPass(err) || kept.isLost()) {
			kept.stop()
			// End the lease, so that the next client does not have to wait for it.
			end, cancel := context.WithTimeout(context.Background(), c.timeout)
			defer cancel()
			_ = c.RevokeLease(end, lease.ID)
			return nil, err
		}
		if !isHeld {
			_ = sleep(ctx, lockPause)
		}
	}
}

// kept is a lease that is renewed until stop. After a renewal, the lease exists at
// least for its time to live, which begins when the renewal is sent. So the holder
// knows how long the lease certainly exists.
type kept struct {
	lost chan struct{}
	stop context.CancelFunc
}

func (c *Client) keep(lease Lease, asked time.Time) *kept {
	ctx, stop := context.WithCancel(context.Background())
	kept := &kept{make(chan struct{}), stop}
	go func() {
		if c.renew(ctx, lease, asked.Add(lease.TTL)) {
			close(kept.lost)
		}
	}()
	return kept
}

func (k *kept) isLost() bool {
	select {
	case <-k.lost:
		return true
	default:
		return false
	}
}

// renew renews a lease until the context is done, or until the lease may have ended. In
// the second case it returns true. A slow renewal stays open beside the next one, because
// its answer still counts.
func (c *Client) renew(ctx context.Context, lease Lease, ends time.Time) bool {
	request := renewalOf(lease.ID)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type try struct {
		asked   time.Time
		address string
		err     error
	}
	answers, failures := make(chan *try), 0
	// The latest renewal, unless it has succeeded.
	var latest *try
	// A slow answer has used up a part of the interval already.
	due := ends.Add(lease.TTL/renewals - lease.TTL)
	for {
		if ends.Before(due) {
			due = ends
		}
		var answer *try
		select {
		case <-ctx.Done():
		case <-time.After(time.Until(due)):
		case answer = <-answers:
		}
		switch {
		case ctx.Err() != nil:
			return false
		case !time.Now().Before(ends):
			return true
		case answer == nil:
			if latest != nil {
				c.nodes.turnFrom(latest.address)
			}
			latest = &try{asked: time.Now(), address: c.nodes.address()}
			due = latest.asked.Add(lease.TTL / renewalTries)
			go func(it *try) {
				_, it.err = once[Lease](ctx, c, request, it.address, lease.TTL)
				select {
				case answers <- it:
				case <-ctx.Done():
				}
			}(latest)
		case answer.err == nil:
			if end := answer.asked.Add(lease.TTL); end.After(ends) {
				ends = end
			}
			if answer == latest {
				latest, due, failures = nil, answer.asked.Add(lease.TTL/renewals), 0
			}
		case CodeOf(answer.err) == CodeUnknownLease:
			return true
		case answer == latest:
			due, failures = answer.asked, (failures+1)%len(c.nodes.bases)
			if failures == 0 {
				due = due.Add(lease.TTL / renewalTriesMax)
			}
		}
	}
}

// mayPass returns whether the same request may succeed later, without a change.
func mayPass(err error) bool {
	var problem *Problem
	if errors.As(err, &problem) {
		// The status 507 is an exception. It means that there is no memory for entries.
		return problem.Status == http.StatusTooManyRequests || problem.Status >= 500 && problem.Status <= 504
	}
	kind := kindOf(err)
	return kind == Unreachable || kind == Timeout || kind == Broken
}
