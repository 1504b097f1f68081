package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	dui "github.com/buming/dui/clients/go"
	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

const (
	// putPause is the time between the beginnings of two puts: 520 puts a second.
	putPause = time.Second / 520
	// putMax is the longest time for which a put with etcd's client is repeated.
	putMax = 30 * time.Second
)

// tally has the errors that clients have seen while nodes were restarted.
type tally struct {
	Puts int `json:"puts"`
	// Failed has the errors of puts.
	Failed []string `json:"failed"`
	// Back has the puts whose revision was not higher than that of an earlier put.
	Back []string `json:"back"`
	// Lost has the leases and locks that have ended too early.
	Lost []string `json:"lost"`
	// Unrenewed is the longest time between two renewals of one lease of etcd's client.
	Unrenewed gap `json:"unrenewed"`
	// Stalled is the longest time for which this program itself was not run.
	Stalled gap `json:"stalled"`
	// LeaseS is the time to live of the leases.
	LeaseS int `json:"lease_s"`

	mutex  sync.Mutex
	latest int64
}

// put runs one put, and records its error. `put` returns the revision.
func (t *tally) put(put func() (int64, error)) {
	t.mutex.Lock()
	before := t.latest
	t.mutex.Unlock()
	revision, err := put()
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.Puts++
	if err != nil {
		t.Failed = append(t.Failed, err.Error())
		return
	}
	if revision <= before {
		t.Back = append(t.Back, fmt.Sprintf("%d after %d", revision, before))
	}
	if revision > t.latest {
		t.latest = revision
	}
}

// keep has n leases and n/10 locks until the end. Then it reports whether they
// still exist. In this time, etcd's and dui's clients put values in turn.
func keep(stopped context.Context, addresses []string, n int) error {
	stock, ours, err := connectBoth(addresses)
	if err != nil {
		return err
	}
	defer stock.Close()
	renewed := &renewals{latest: map[clientv3.LeaseID]time.Time{}}
	leases, err := grant(stock, renewed, n)
	if err != nil {
		return err
	}
	locks, err := lockAll(stock, ours, renewed, n/10)
	if err != nil {
		return err
	}
	if err := say(map[string]int{"leases": n, "locks": n / 10}); err != nil {
		return err
	}
	tally := &tally{Failed: []string{}, Back: []string{}, Lost: []string{}, LeaseS: leaseS}
	putters := []func() (int64, error){
		func() (int64, error) { return putUntilDone(stock) },
		func() (int64, error) {
			written, err := ours.PutConsistent(context.Background(), "keep/ours", []byte(value), nil)
			return int64(written.Revision), err
		},
	}
	var all sync.WaitGroup
	began := time.Now()
	for number := 0; stopped.Err() == nil; number++ {
		turn := time.Now()
		// If a put begins late, the next one still begins on time.
		time.Sleep(time.Until(began.Add(time.Duration(number) * putPause)))
		tally.Stalled.widen(turn)
		all.Add(1)
		go func(put func() (int64, error)) {
			defer all.Done()
			tally.put(put)
		}(putters[number%len(putters)])
	}
	all.Wait()
	tally.Unrenewed = renewed.longestGap()
	if tally.Lost, err = lost(stock, leases, locks); err != nil {
		return err
	}
	return say(tally)
}

// grant returns n leases. Etcd's client renews them.
func grant(client *clientv3.Client, renewed *renewals, n int) ([]clientv3.LeaseID, error) {
	var leases []clientv3.LeaseID
	for len(leases) < n {
		lease, err := client.Grant(context.Background(), leaseS)
		if err != nil {
			return nil, err
		}
		if err := renewed.follow(client, lease.ID); err != nil {
			return nil, err
		}
		leases = append(leases, lease.ID)
	}
	return leases, nil
}

// lockAll takes n locks. Every second lock uses etcd's client. It returns the
// key of each lock, and the revision that created this key.
func lockAll(stock *clientv3.Client, ours *dui.Client, renewed *renewals, n int) (map[string]int64, error) {
	locks := map[string]int64{}
	for number := 0; number < n; number++ {
		name := fmt.Sprintf("keep/%d", number)
		if number%2 == 0 {
			lock, err := ours.Lock(context.Background(), name, nil)
			if err != nil {
				return nil, err
			}
			locks[lock.Key] = int64(lock.Token)
			continue
		}
		session, err := concurrency.NewSession(stock, concurrency.WithTTL(leaseS))
		if err != nil {
			return nil, err
		}
		if err := renewed.follow(stock, session.Lease()); err != nil {
			return nil, err
		}
		lock := concurrency.NewMutex(session, name)
		if err := lock.Lock(context.Background()); err != nil {
			return nil, err
		}
		if locks[lock.Key()], err = created(stock, lock.Key()); err != nil {
			return nil, err
		}
	}
	return locks, nil
}

// created returns the revision that created a key. It returns 0 if the key does not exist.
func created(client *clientv3.Client, key string) (int64, error) {
	answer, err := client.Get(context.Background(), key)
	if err != nil || len(answer.Kvs) == 0 {
		return 0, err
	}
	return answer.Kvs[0].CreateRevision, nil
}

// putUntilDone repeats a put after an error. Programs that use etcd do the same.
func putUntilDone(client *clientv3.Client) (int64, error) {
	for until := time.Now().Add(putMax); ; {
		ctx, cancel := context.WithTimeout(context.Background(), answerMax)
		done, err := client.Put(ctx, "keep/stock", value)
		cancel()
		if err == nil {
			return done.Header.Revision, nil
		}
		if time.Now().After(until) {
			return 0, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// lost returns the leases and locks that no longer exist.
func lost(client *clientv3.Client, leases []clientv3.LeaseID, locks map[string]int64) ([]string, error) {
	missing := []string{}
	answer, err := client.Leases(context.Background())
	if err != nil {
		return nil, err
	}
	live := map[clientv3.LeaseID]bool{}
	for _, lease := range answer.Leases {
		live[lease.ID] = true
	}
	for _, lease := range leases {
		if !live[lease] {
			missing = append(missing, fmt.Sprintf("lease %x", lease))
		}
	}
	for key, token := range locks {
		now, err := created(client, key)
		if err != nil {
			return nil, err
		}
		if now != token {
			missing = append(missing, "lock "+key)
		}
	}
	return missing, nil
}
