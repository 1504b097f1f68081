package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	dui "github.com/buming/dui/clients/go"
	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3lock/v3lockpb"
)

const (
	// queueTTL is the time to live of the lease of each waiting client.
	queueTTL = time.Minute
	// queueMax is the longest time for everything.
	queueMax = 10 * time.Minute
	// retryPause is the pause before etcd's client repeats a call.
	retryPause = 100 * time.Millisecond
)

// holders checks that the clients have the lock one after another.
type holders struct {
	// Turns is the number of clients that have had the lock.
	Turns int `json:"turns"`
	// Wrong has all errors.
	Wrong []string `json:"wrong"`

	mutex sync.Mutex
	token int64
}

// note records the token of a client that has the lock now, or its error.
func (h *holders) note(token int64, err error) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if err == nil && token <= h.token {
		err = fmt.Errorf("token %d came after %d", token, h.token)
	}
	if err != nil {
		h.Wrong = append(h.Wrong, err.Error())
		return
	}
	h.Turns, h.token = h.Turns+1, token
}

// queue lets n clients ask for one lock at once. Half of them use etcd's client. After
// SIGTERM, they get the lock one after another.
func queue(stopped context.Context, addresses []string, n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), queueMax)
	defer cancel()
	stock, ours, err := connectBoth(addresses)
	if err != nil {
		return err
	}
	defer stock.Close()
	first, err := ours.Lock(ctx, turnsName, &dui.LockOptions{TTL: queueTTL})
	if err != nil {
		return err
	}
	seen := &holders{Wrong: []string{}, token: int64(first.Token)}
	var all sync.WaitGroup
	for number := 0; number < n; number++ {
		all.Add(1)
		go func(isStock bool) {
			defer all.Done()
			var err error
			if isStock {
				err = stockTurn(ctx, stock, seen)
			} else {
				err = ourTurn(ctx, ours, seen)
			}
			if err != nil {
				seen.note(0, err)
			}
		}(number%2 == 0)
	}
	if err := waitForAll(ctx, ours, n); err != nil {
		return fmt.Errorf("%w; errors of clients: %.500v", err, seen.Wrong)
	}
	if err := say(map[string]int{"waiting": n}); err != nil {
		return err
	}
	<-stopped.Done()
	if err := first.Release(ctx); err != nil {
		return err
	}
	all.Wait()
	return say(seen)
}

// ourTurn takes the lock with dui's client, and releases it.
func ourTurn(ctx context.Context, client *dui.Client, seen *holders) error {
	lock, err := client.Lock(ctx, turnsName, &dui.LockOptions{TTL: queueTTL})
	if err != nil {
		return err
	}
	seen.note(int64(lock.Token), nil)
	return lock.Release(ctx)
}

// stockTurn takes the lock by etcd's lock service, and releases it.
func stockTurn(ctx context.Context, client *clientv3.Client, seen *holders) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lease, err := client.Grant(ctx, int64(queueMax/time.Second))
	if err != nil {
		return err
	}
	locks := v3lockpb.NewLockClient(client.ActiveConnection())
	request := &v3lockpb.LockRequest{Name: []byte(turnsName), Lease: int64(lease.ID)}
	held, err := locks.Lock(ctx, request)
	// The call fails if its node is killed. The lease keeps its place.
	for err != nil && ctx.Err() == nil {
		time.Sleep(retryPause)
		held, err = locks.Lock(ctx, request)
	}
	if err != nil {
		return err
	}
	found, err := client.Get(ctx, string(held.Key))
	if err != nil {
		return err
	}
	if len(found.Kvs) == 0 {
		return fmt.Errorf("%s has the lock, but does not exist", held.Key)
	}
	seen.note(found.Kvs[0].CreateRevision, nil)
	_, err = client.Revoke(ctx, lease.ID)
	return err
}
