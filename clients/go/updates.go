// Updates: the present state, and then each change, of consistent entries or of instances.

package dui

import (
	"context"
	"hash/maphash"
	"reflect"
	"sort"
	"sync"
	"time"
)

// The wait of one request for instances. A node whose host has vanished is noticed after
// this time.
const followWait = 15 * time.Second

// The same for a client that has other nodes to turn to.
const shortFollowWait = 3 * time.Second

// Update is what FollowConsistent and FollowServices report. A map to which you apply each
// update stays equal to the cluster's state, and never has to be cleared.
type Update[T any] struct {
	// Change is Put or Deleted, and says what has happened to Item.
	Change ChangeKind
	Item   T
	// Complete means that you have the whole state now. The other fields are then empty. It
	// comes after the present state, and again when the follower has read the state anew.
	Complete bool
}

// follower connects the goroutine that follows with its caller.
type follower[T any] struct {
	ctx     context.Context
	stop    context.CancelFunc
	updates chan Update[T]
	// A watch and a listing can fail at the same time.
	mutex  sync.Mutex
	failed func(error) bool
	// The next step waits longer for each of these.
	failures int
}

// follow repeats step until the context is done, or failed returns false.
func follow[T any](ctx context.Context, failed func(error) bool, step func(*follower[T])) <-chan Update[T] {
	ctx, stop := context.WithCancel(ctx)
	f := &follower[T]{ctx: ctx, stop: stop, updates: make(chan Update[T]), failed: failed}
	go func() {
		defer close(f.updates)
		defer stop()
		for ctx.Err() == nil && (f.failures == 0 || sleep(ctx, wait(f.failures)) == nil) {
			step(f)
		}
	}()
	return f.updates
}

func (f *follower[T]) send(update Update[T]) {
	// Once an update is dropped, no later one may get through, least of all Complete.
	if f.ctx.Err() == nil {
		select {
		case f.updates <- update:
		case <-f.ctx.Done():
		}
	}
}

// report passes an error to the caller, and returns whether to go on.
func (f *follower[T]) report(err error) bool {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	if f.ctx.Err() == nil && f.failed != nil && !f.failed(err) {
		f.stop()
	}
	return f.ctx.Err() == nil
}

// FollowConsistent sends the consistent entries whose keys begin with prefix, then Complete,
// and then each change, once and in order, also if a node is lost.
//
// If changes are no longer kept, as after a compaction or a restore, it sends the differences
// from the new state, and Complete again. A deleted entry has only its key and a revision.
// For failed and the end of the channel, see Follow.
func (c *Client) FollowConsistent(ctx context.Context, prefix string, failed func(error) bool) <-chan Update[ConsistentEntry] {
	known := knownEntries{maphash.MakeSeed(), map[string][2]uint64{}}
	return follow(ctx, failed, func(f *follower[ConsistentEntry]) {
		if err := known.untilGap(f, c, prefix); err != nil && CodeOf(err) != CodeCompacted {
			f.report(err)
		}
		f.failures++
	})
}

// knownEntries has the revision of each reported key, and a hash of its value. A new cluster
// can have another value at the same revision.
type knownEntries struct {
	seed  maphash.Seed
	marks map[string][2]uint64
}

func (k knownEntries) untilGap(f *follower[ConsistentEntry], c *Client, prefix string) (err error) {
	ctx, cancel := context.WithCancel(f.ctx)
	changes := c.Follow(ctx, WatchFilter{AllConsistent: true, ConsistentPrefix: prefix}, f.report)
	defer func() {
		cancel()
		for range changes {
		}
	}()
	isListed, listedAt := false, uint64(0)
	for watched := range changes {
		switch {
		case !isListed && watched.Kind == Progress:
			// The watch opens first, because this event ties it to the cluster. A watch from the
			// listing's revision could reach a new cluster, and wait there in silence.
			if listedAt, err = k.list(f, c, prefix); err != nil {
				return err
			}
			isListed, f.failures = true, 0
		case watched.Kind == Compacted:
			return nil
		case isListed && watched.Kind == ConsistentChanged && watched.Consistent.Revision > listedAt:
			k.tell(f, watched.Change, *watched.Consistent)
		}
	}
	return nil
}

// list reports how the present entries differ from the known ones, and returns their revision.
func (k knownEntries) list(f *follower[ConsistentEntry], c *Client, prefix string) (uint64, error) {
	present := map[string]bool{}
	revision, err := c.eachConsistent(f.ctx, prefix, nil, func(entry ConsistentEntry) error {
		present[entry.Key] = true
		k.tell(f, Put, entry)
		return nil
	})
	if err != nil {
		return 0, err
	}
	var gone []string
	for key := range k.marks {
		if !present[key] {
			gone = append(gone, key)
		}
	}
	sort.Strings(gone)
	for _, key := range gone {
		k.tell(f, Deleted, ConsistentEntry{Key: key, Revision: revision})
	}
	f.send(Update[ConsistentEntry]{Complete: true})
	return revision, nil
}

// tell reports a change, unless the caller has it already.
func (k knownEntries) tell(f *follower[ConsistentEntry], change ChangeKind, entry ConsistentEntry) {
	switch mark := [2]uint64{entry.Revision, maphash.Bytes(k.seed, entry.Value)}; {
	case change != Put:
		if _, isKnown := k.marks[entry.Key]; !isKnown {
			return
		}
		delete(k.marks, entry.Key)
	case k.marks[entry.Key] == mark:
		return
	default:
		k.marks[entry.Key] = mark
	}
	f.send(Update[ConsistentEntry]{Change: change, Item: entry})
}

// FollowServices sends the instances that the query selects, and then each change, also if a
// node is lost. Complete follows the present state, and each group of changes.
//
// NodeID and ID together identify an instance. Do not change its maps and slices. One that is
// no longer selected counts as deleted. Changes in quick succession can arrive as one. After
// and Wait are ignored. For failed and the end of the channel, see Follow.
func (c *Client) FollowServices(ctx context.Context, selected ServiceQuery, failed func(error) bool) <-chan Update[Instance] {
	selected.After, selected.Wait = 0, followWait
	if len(c.nodes.bases) > 1 {
		selected.Wait = shortFollowWait
	}
	var known []Instance
	return follow(ctx, failed, func(f *follower[Instance]) {
		list, err := c.Services(f.ctx, selected)
		if err != nil {
			f.failures++
			f.report(err)
			return
		}
		updates := differences(known, list.Instances)
		if selected.After == 0 || len(updates) > 0 {
			updates, f.failures = append(updates, Update[Instance]{Complete: true}), 0
		} else {
			// A node that is stopping answers without waiting.
			f.failures = 1
		}
		known, selected.After = list.Instances, list.Index
		for _, update := range updates {
			f.send(update)
		}
	})
}

// differences has the deletions first, because an id can pass to another service.
func differences(before, now []Instance) []Update[Instance] {
	key := func(it Instance) [3]string { return [3]string{it.Name, it.NodeID, it.ID} }
	missing := map[[3]string]Instance{}
	for _, it := range before {
		missing[key(it)] = it
	}
	var deletions, puts []Update[Instance]
	for _, it := range now {
		if !reflect.DeepEqual(missing[key(it)], it) {
			puts = append(puts, Update[Instance]{Change: Put, Item: it})
		}
		delete(missing, key(it))
	}
	for _, it := range before {
		if _, is := missing[key(it)]; is {
			deletions = append(deletions, Update[Instance]{Change: Deleted, Item: it})
		}
	}
	return append(deletions, puts...)
}
