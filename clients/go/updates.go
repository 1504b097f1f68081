// Updates: the present state, and then each change, of consistent entries or of instances.

package dui

import (
	"context"
	"hash/maphash"
	"reflect"
	"sort"
	"strings"
	"time"
)

// The wait of one request for instances at a client's only node. If the host of that node has
// vanished, the client notices after this time.
const followWait = 15 * time.Second

// Update is what FollowConsistent, FollowRevisions and FollowServices report. A map to which you
// apply each update stays equal to the cluster's state, and never has to be cleared.
type Update[T any] struct {
	// Change is Put or Deleted, and says what has happened to Item.
	Change ChangeKind
	Item   T
	// Complete means that you have the whole state now. The other fields are then empty. It
	// comes after the present state, and again when the follower has read the state anew.
	Complete bool
}

// FollowConsistent sends the consistent entries whose keys begin with prefix, then Complete,
// and then each change, once and in order, also if a node is lost.
//
// If changes are no longer kept, as after a compaction or a restore, it sends the differences
// from the new state, and Complete again. A deleted entry has only its key and a revision.
// For failed and the end of the channel, see Follow.
//
// Between two updates of one transaction, your map has a state that the store never had.
// FollowRevisions avoids that.
func (c *Client) FollowConsistent(ctx context.Context, prefix string, failed func(error) bool) <-chan Update[ConsistentEntry] {
	known := newKnownEntries(prefix)
	return follow(ctx, c, followerOf("the prefix", prefix), failed, func(f *follower, send func(Update[ConsistentEntry])) {
		known.untilGap(f, send, func() {})
	})
}

// FollowRevisions sends the updates of FollowConsistent in lists, without Complete. If you apply
// each list as a whole and in its order, you always have a state that the store has had.
//
// The first list has the present entries, and may be empty. Then each revision that changes one
// of the entries has one list. If changes are no longer kept, one list has all differences from
// the new state. For failed and the end of the channel, see Follow.
func (c *Client) FollowRevisions(ctx context.Context, prefix string, failed func(error) bool) <-chan []Update[ConsistentEntry] {
	known := newKnownEntries(prefix)
	// It outlasts a gap. The differences after the gap build on the updates before it.
	var pending []Update[ConsistentEntry]
	return follow(ctx, c, followerOf("the prefix", prefix), failed, func(f *follower, send func([]Update[ConsistentEntry])) {
		flush := func() {
			send(pending)
			pending = nil
		}
		known.untilGap(f, func(update Update[ConsistentEntry]) {
			if update.Complete {
				flush()
			} else {
				pending = append(pending, update)
			}
		}, func() {
			if len(pending) > 0 {
				flush()
			}
		})
	})
}

// knownEntries has the revision of each reported key, and a hash of its value. A new cluster
// can have another value at the same revision.
type knownEntries struct {
	prefix string
	seed   maphash.Seed
	marks  map[string][2]uint64
}

func newKnownEntries(prefix string) knownEntries {
	return knownEntries{prefix, maphash.MakeSeed(), map[string][2]uint64{}}
}

// untilGap reports the present state and then each change. It calls revisionEnds after the last
// change of each revision.
func (k knownEntries) untilGap(f *follower, send func(Update[ConsistentEntry]), revisionEnds func()) {
	list := func() (uint64, error) { return k.list(f, send) }
	_ = f.untilGap(k.prefix, list, func(change ChangeKind, entry ConsistentEntry, isLast bool) error {
		if k.tell(send, change, entry); isLast {
			revisionEnds()
		}
		return nil
	})
}

// untilGap calls list, which returns a revision, and then changed for each later change. isLast
// marks the last change of a revision. An error of either function ends it, and is reported.
func (f *follower) untilGap(prefix string, list func() (uint64, error), changed func(change ChangeKind, entry ConsistentEntry, isLast bool) error) (err error) {
	isListed, listedAt := false, uint64(0)
	f.watch(WatchFilter{AllConsistent: true, ConsistentPrefix: prefix}, func(watched Watched) bool {
		switch {
		case !isListed && watched.Kind == Progress:
			// The watch opens first, because this event ties it to the cluster. A watch from the
			// listing's revision could reach a new cluster, and wait there in silence.
			listedAt, err = list()
			isListed = err == nil
		case isListed && watched.Kind == ConsistentChanged && watched.Consistent.Revision > listedAt:
			// An id ends with the number of changes that were sent of an unfinished revision.
			err = changed(watched.Change, *watched.Consistent, strings.HasSuffix(watched.ID, ".0"))
		}
		if isListed && err == nil {
			f.served()
		}
		return err == nil && watched.Kind != Compacted
	})
	if err != nil && CodeOf(err) != CodeCompacted {
		f.report(err)
	}
	f.failures++
	return err
}

// list reports how the present entries differ from the known ones, and returns their revision.
func (k knownEntries) list(f *follower, send func(Update[ConsistentEntry])) (uint64, error) {
	present := map[string]bool{}
	revision, err := f.client.eachConsistent(f.ctx, k.prefix, nil, func(entry ConsistentEntry) error {
		present[entry.Key] = true
		k.tell(send, Put, entry)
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
		k.tell(send, Deleted, ConsistentEntry{Key: key, Revision: revision})
	}
	send(Update[ConsistentEntry]{Complete: true})
	return revision, nil
}

// tell reports a change, unless the caller has it already.
func (k knownEntries) tell(send func(Update[ConsistentEntry]), change ChangeKind, entry ConsistentEntry) {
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
	send(Update[ConsistentEntry]{Change: change, Item: entry})
}

// FollowServices sends the instances that the query selects, and then each change, also if a
// node is lost. Complete follows the present state, and each group of changes.
//
// NodeID and ID together identify an instance. Do not change its maps and slices. One that is
// no longer selected counts as deleted. Changes in quick succession can arrive as one. After
// and Wait are ignored. For failed and the end of the channel, see Follow.
func (c *Client) FollowServices(ctx context.Context, selected ServiceQuery, failed func(error) bool) <-chan Update[Instance] {
	selected.After = 0
	known := &knownInstances{selected: selected}
	return follow(ctx, c, followerOf("the service", selected.Name), failed, func(f *follower, send func(Update[Instance])) {
		isFirst := known.selected.After == 0
		updates, isAnswered := known.ask(f)
		if isAnswered && (isFirst || len(updates) > 0) {
			updates = append(updates, Update[Instance]{Complete: true})
		}
		for _, update := range updates {
			send(update)
		}
	})
}

// knownInstances has the latest answer to a query, whose After is the index of that answer.
type knownInstances struct {
	selected ServiceQuery
	list     []Instance
}

// ask waits for another answer, and returns the differences.
func (k *knownInstances) ask(f *follower) (updates []Update[Instance], isAnswered bool) {
	c := f.client
	round, limit := c.poll(followWait, c.timeout)
	if k.selected.After == 0 && c.timeout < limit {
		limit = c.timeout
	}
	k.selected.Wait = round
	request := k.selected.call()
	request.follows = true
	list, err := do[InstanceList](f.ctx, c, request, limit)
	if err != nil {
		f.failures++
		f.report(err)
		return nil, false
	}
	f.served()
	if updates = differences(k.list, list.Instances); k.selected.After != 0 && len(updates) == 0 {
		// A node that is stopping answers without waiting.
		f.failures = 1
	}
	k.list, k.selected.After = list.Instances, list.Index
	return updates, true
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
