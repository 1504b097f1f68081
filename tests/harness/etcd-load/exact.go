package main

import (
	"context"
	"fmt"
	"sort"
	"strconv"
	"sync"
	"time"

	dui "github.com/buming/dui/clients/go"
	"go.etcd.io/etcd/clientv3"
)

const (
	prefix  = "exact/"
	watches = 100
	writers = 8
	// changePause is the time between two changes. Leaders can change in this time.
	changePause = 3 * time.Millisecond
	// lastMax is the longest wait for the last event.
	lastMax = time.Minute
)

// change is a change of a key. It comes from its writer, or from a watch.
type change struct {
	revision int64
	key      string
	value    string
}

// broken returns a value that reports an error instead of a change. The error has ended a watch.
func broken(why string) change { return change{key: "error", value: why} }

// watched is the result of a watch.
type watched struct {
	At string `json:"at"`
	// Wrong is empty if the watch has reported each change once and in order.
	Wrong string `json:"wrong"`
}

// exact makes n changes, and compares them with the events of the watches. Half
// of the watches use etcd's client, and each of them uses one node. The others
// use dui's client, which continues at another node.
func exact(addresses []string, n int) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	client, err := connect(addresses)
	if err != nil {
		return err
	}
	defer client.Close()
	now, err := client.Get(ctx, prefix)
	if err != nil {
		return err
	}
	first := now.Header.Revision + 1

	told := make([][]change, watches)
	results := make([]watched, watches)
	var all sync.WaitGroup
	for number := range told {
		changes := make(chan change)
		if number%2 == 0 {
			results[number].At = addresses[number/2%len(addresses)]
			err = watchAsEtcd(ctx, results[number].At, first, changes)
		} else {
			results[number].At = "all nodes"
			err = watchAsOurs(ctx, addresses, first, changes)
		}
		if err != nil {
			return err
		}
		all.Add(1)
		go func(number int) {
			defer all.Done()
			for len(told[number]) < n {
				change, open := <-changes
				if !open {
					return
				}
				told[number] = append(told[number], change)
			}
		}(number)
	}
	made, err := makeChanges(addresses, n)
	if err != nil {
		return err
	}
	late := time.AfterFunc(lastMax, cancel)
	all.Wait()
	late.Stop()
	for number := range told {
		results[number].Wrong = difference(told[number], made)
	}
	return say(results)
}

// watchAsEtcd watches with etcd's client, and passes all changes on until the context is done.
func watchAsEtcd(ctx context.Context, address string, first int64, changes chan<- change) error {
	client, err := connect([]string{address})
	if err != nil {
		return err
	}
	events := client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(first))
	go func() {
		defer client.Close()
		defer close(changes)
		for response := range events {
			for _, event := range response.Events {
				kv := event.Kv
				if !pass(ctx, changes, change{kv.ModRevision, string(kv.Key), string(kv.Value)}) {
					return
				}
			}
			if err := response.Err(); err != nil {
				pass(ctx, changes, broken(err.Error()))
			}
		}
	}()
	return nil
}

// watchAsOurs does the same with dui's client.
func watchAsOurs(ctx context.Context, addresses []string, first int64, changes chan<- change) error {
	client, err := connectOurs(addresses)
	if err != nil {
		return err
	}
	events := client.Follow(ctx, dui.WatchFilter{ConsistentPrefix: prefix, Revision: uint64(first)}, nil)
	go func() {
		defer close(changes)
		for event := range events {
			if event.Kind == dui.Compacted {
				pass(ctx, changes, broken("compacted"))
			}
			if event.Kind != dui.ConsistentChanged {
				continue
			}
			entry := event.Consistent
			pass(ctx, changes, change{int64(entry.Revision), entry.Key, string(entry.Value)})
		}
	}()
	return nil
}

// pass sends a change to the channel. It returns false if the context is done.
func pass(ctx context.Context, changes chan<- change, next change) bool {
	select {
	case changes <- next:
		return true
	case <-ctx.Done():
		return false
	}
}

// makeChanges makes n changes, and returns them in the order of their
// revisions. dui's clients may send a write again, but it is only done once.
func makeChanges(addresses []string, n int) ([]change, error) {
	numbers := make(chan int)
	go func() {
		defer close(numbers)
		for number := 0; number < n; number++ {
			time.Sleep(changePause)
			numbers <- number
		}
	}()
	var mutex sync.Mutex
	var made []change
	var failed error
	var all sync.WaitGroup
	for writer := 0; writer < writers; writer++ {
		client, err := connectOurs(addresses)
		if err != nil {
			return nil, err
		}
		all.Add(1)
		go func(key string) {
			defer all.Done()
			for number := range numbers {
				text := strconv.Itoa(number)
				written, err := client.PutConsistent(context.Background(), key, []byte(text), nil)
				mutex.Lock()
				if err != nil {
					failed = fmt.Errorf("change %d: %w", number, err)
				} else {
					made = append(made, change{int64(written.Revision), key, text})
				}
				mutex.Unlock()
			}
		}(fmt.Sprintf("%s%d", prefix, writer))
	}
	all.Wait()
	sort.Slice(made, func(a, b int) bool { return made[a].revision < made[b].revision })
	return made, failed
}

// difference returns the first difference between the reported changes and the real ones.
func difference(told, made []change) string {
	for place, done := range made {
		if place == len(told) {
			return fmt.Sprintf("it ends after %d changes", place)
		}
		if told[place] != done {
			return fmt.Sprintf("change %d was %v, and it told %v", place, done, told[place])
		}
	}
	return ""
}
