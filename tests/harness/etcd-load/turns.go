package main

import (
	"context"
	"time"

	dui "github.com/buming/dui/clients/go"
)

const turnsName = "turns"

// taken is a lock, and the time at which a client got it.
type taken struct {
	lock *dui.Lock
	at   time.Time
	err  error
}

// turns lets n clients wait for one lock. It measures how long the lock is free
// between two clients.
func turns(addresses []string, n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client, err := connectOurs(addresses)
	if err != nil {
		return err
	}
	held, err := client.Lock(ctx, turnsName, nil)
	if err != nil {
		return err
	}
	next := make(chan taken)
	for number := 0; number < n; number++ {
		go func() {
			lock, err := client.Lock(ctx, turnsName, nil)
			next <- taken{lock, time.Now(), err}
		}()
	}
	if err := waitForAll(ctx, client, n); err != nil {
		return err
	}
	var free []float64
	for len(free) < n {
		released := time.Now()
		if err := held.Release(ctx); err != nil {
			return err
		}
		got := <-next
		if got.err != nil {
			return got.err
		}
		free = append(free, millis(got.at.Sub(released)))
		held = got.lock
	}
	if err := held.Release(ctx); err != nil {
		return err
	}
	return say(map[string][]float64{"free_ms": free})
}

// waitForAll returns when n clients wait for the lock.
func waitForAll(ctx context.Context, client *dui.Client, n int) error {
	for {
		locks, err := client.Locks(ctx)
		if err != nil {
			return err
		}
		for _, lock := range locks {
			if lock.Name == turnsName && lock.WaitingCount == uint64(n) {
				return nil
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}
