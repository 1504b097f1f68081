package main

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// leaseS is the time to live of a lease. The client renews it three times in this time.
const leaseS = 9

// hold has n watches and n/10 leases until the end. Each watch has its own key.
func hold(stopped context.Context, addresses []string, n int) error {
	client, err := connect(addresses)
	if err != nil {
		return err
	}
	defer client.Close()
	key := func(number int) string { return fmt.Sprintf("hold/%d", number%n) }
	for number := 0; number < n; number++ {
		events := client.Watch(stopped, key(number), clientv3.WithCreatedNotify())
		if created := <-events; created.Err() != nil {
			return fmt.Errorf("watch %d: %w", number, created.Err())
		}
		go func() {
			for range events {
			}
		}()
	}
	for number := 0; number < n/10; number++ {
		lease, err := client.Grant(stopped, leaseS)
		if err != nil {
			return fmt.Errorf("lease %d: %w", number, err)
		}
		renewed, err := client.KeepAlive(stopped, lease.ID)
		if err != nil {
			return fmt.Errorf("lease %d: %w", number, err)
		}
		go func() {
			for range renewed {
			}
		}()
	}
	if err := say(map[string]int{"watches": n, "leases": n / 10}); err != nil {
		return err
	}
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for number := 0; ; number++ {
		select {
		case <-stopped.Done():
			return nil
		case <-ticker.C:
		}
		if _, err := client.Put(stopped, key(number), value); err != nil && stopped.Err() == nil {
			return err
		}
	}
}
