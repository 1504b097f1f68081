package main

import (
	"context"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// gap is a time in which something did not happen.
type gap struct {
	Millis float64 `json:"ms"`
	// BeganMillis is a Unix time.
	BeganMillis int64 `json:"began_ms"`
}

// widen makes this the gap from `began` until now, if that is longer.
func (g *gap) widen(began time.Time) {
	if length := millis(time.Since(began)); length > g.Millis {
		*g = gap{length, began.UnixMilli()}
	}
}

// renewals times the answers that etcd's client gets when it renews leases.
type renewals struct {
	mutex   sync.Mutex
	latest  map[clientv3.LeaseID]time.Time
	longest gap
}

// follow lets the client renew a lease that has just been granted, if it does not do so yet.
func (r *renewals) follow(client *clientv3.Client, lease clientv3.LeaseID) error {
	r.note(lease)
	renewed, err := client.KeepAlive(context.Background(), lease)
	if err != nil {
		return err
	}
	go func() {
		for range renewed {
			r.note(lease)
		}
		// The client has given the lease up. The gap ends here, not with the run.
		r.note(lease)
		r.mutex.Lock()
		defer r.mutex.Unlock()
		delete(r.latest, lease)
	}()
	return nil
}

func (r *renewals) note(lease clientv3.LeaseID) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if before, is := r.latest[lease]; is {
		r.longest.widen(before)
	}
	r.latest[lease] = time.Now()
}

// longestGap returns the longest time for which one lease got no renewal.
func (r *renewals) longestGap() gap {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for _, before := range r.latest {
		r.longest.widen(before)
	}
	return r.longest
}
