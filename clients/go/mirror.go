// Mirror: a copy in memory of the consistent entries with one prefix.
//
// The copy changes by whole revisions. A snapshot shares its map, and the next change then copies
// that map first. So a change costs little unless the program has just taken a snapshot.

package dui

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sort"
	"time"
)

// mirrorLimits bound the memory of a mirror.
type mirrorLimits struct {
	entries, bytes int
	// The pause before a mirror that has outgrown them loads again.
	pause time.Duration
}

var usualMirrorLimits = mirrorLimits{entries: 100_000, bytes: 64 << 20, pause: 30 * time.Second}

var errMirrorFull = errors.New("the prefix is too large for a mirror")

func (l mirrorLimits) check(entries, bytes int) error {
	if entries > l.entries || bytes > l.bytes {
		return fmt.Errorf("%w, which holds %d entries and %d MiB: use a longer prefix, or FollowRevisions", errMirrorFull, l.entries, l.bytes>>20)
	}
	return nil
}

// Snapshot has the entries of a mirror at one revision. It never changes. Its values are shared
// with the mirror, so do not change their bytes.
type Snapshot struct {
	// Revision is a revision at which the store had exactly these entries under the prefix.
	Revision uint64

	entries map[string]ConsistentEntry
}

// Get returns the entry of a key, and whether there is one. The key includes the prefix.
func (s Snapshot) Get(key string) (ConsistentEntry, bool) {
	entry, has := s.entries[key]
	return entry, has
}

// Entries returns all entries, sorted by their keys.
func (s Snapshot) Entries() []ConsistentEntry {
	all := make([]ConsistentEntry, 0, len(s.entries))
	for _, entry := range s.entries {
		all = append(all, entry)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].Key < all[j].Key })
	return all
}

// Mirror is a live copy of consistent entries; see Client.Mirror. Many goroutines can use it at
// the same time.
type Mirror struct {
	mirroring
	prefix string
	limits mirrorLimits
	// It asks for a probe at once.
	probeWanted chan struct{}

	state Snapshot
	// The size of all keys and values.
	bytes int
	// Whether a snapshot has the map of state.
	isShared bool
	// It is closed and replaced when the revision changes.
	moved chan struct{}
	// The number of listings so far, and whether the watch of the latest one goes on.
	listings    int
	isFollowing bool
	// The latest probe, until the copy has reached it.
	probe *probe
}

// Mirror returns a copy in memory of the consistent entries whose keys begin with prefix. It always
// shows a state that the store has had, and never goes back, except in a new or restored cluster.
//
// Mirror returns when the copy is loaded, and fails if no node answers then. The context limits only
// that wait. The mirror then outlasts all errors, until its Close or that of the client; see its
// Age and Err.
//
// A mirror holds at most 100,000 entries, and 64 MiB of keys and values. If the prefix has more at
// first, Mirror fails. If it outgrows the limit later, the mirror keeps its last state, and loads
// again every 30 s.
func (c *Client) Mirror(ctx context.Context, prefix string) (*Mirror, error) {
	return c.mirror(ctx, prefix, usualMirrorLimits)
}

func (c *Client) mirror(ctx context.Context, prefix string, limits mirrorLimits) (*Mirror, error) {
	m := &Mirror{prefix: prefix, limits: limits, probeWanted: make(chan struct{}, 1), moved: make(chan struct{})}
	if err := m.begin(ctx, c, fmt.Sprintf("the mirror of the prefix %q", prefix), m.untilGap); err != nil {
		return nil, err
	}
	go m.keepProbing()
	return m, nil
}

// Get returns the entry of a key, and whether there is one. It makes no request. The key includes
// the prefix. Do not change the bytes of the value. For keys that belong together, use Snapshot.
func (m *Mirror) Get(key string) (ConsistentEntry, bool) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.state.Get(key)
}

// Snapshot returns the present state. It makes no request.
func (m *Mirror) Snapshot() Snapshot {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.isShared = true
	return m.state
}

// OnChange calls back with the new state after each later change of the entries, until Close.
// Changes in quick succession can arrive as one. Each callback has a goroutine of its own, so a
// slow one delays nothing else. A panic is reported as a warning.
func (m *Mirror) OnChange(callback func(Snapshot)) {
	m.listen(func() { callback(m.Snapshot()) })
}

// WaitFor returns when the mirror has reached this revision, so that it shows a write of the program.
// The write can lie outside the prefix. WaitFor fails if the context or the mirror ends first.
func (m *Mirror) WaitFor(ctx context.Context, revision uint64) error {
	late := time.NewTimer(probeAfter)
	defer late.Stop()
	for probes := 0; ; {
		m.mutex.Lock()
		isReached, moved := m.state.Revision >= revision, m.moved
		m.mutex.Unlock()
		if isReached {
			return nil
		}
		select {
		case <-moved:
		case <-late.C:
			notify(m.probeWanted)
			probes++
			late.Reset(probeAfter + wait(probes))
		case <-ctx.Done():
			return m.client.interruption(ctx)
		case <-m.ctx.Done():
			return interrupted(Broken, m.client.Address(), m.Err())
		}
	}
}

// untilGap loads the entries, and then applies each revision.
func (m *Mirror) untilGap(f *follower) {
	// Nil stands for a deletion.
	pending := map[string]*ConsistentEntry{}
	err := f.untilGap(m.prefix, m.load, func(change ChangeKind, entry ConsistentEntry, isLast bool) error {
		if pending[entry.Key] = nil; change == Put {
			pending[entry.Key] = &entry
		}
		if !isLast {
			return nil
		}
		whole := pending
		pending = map[string]*ConsistentEntry{}
		return m.apply(entry.Revision, whole)
	})
	m.mutex.Lock()
	m.isFollowing, m.probe = false, nil
	m.mutex.Unlock()
	if errors.Is(err, errMirrorFull) {
		_ = sleep(m.ctx, m.limits.pause)
	}
}

// load builds the present state aside, and then shows it.
func (m *Mirror) load() (uint64, error) {
	began, entries, bytes := clock(), map[string]ConsistentEntry{}, 0
	revision, err := m.client.eachConsistent(m.ctx, m.prefix, nil, func(entry ConsistentEntry) error {
		entries[entry.Key] = entry
		bytes += entry.size()
		return m.limits.check(len(entries), bytes)
	})
	if err != nil {
		return 0, err
	}
	// Only this goroutine changes the map, so it can compare while others read.
	isChanged := !reflect.DeepEqual(m.state.entries, entries)
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.state.entries, m.bytes, m.isShared = entries, bytes, false
	m.listings, m.isFollowing = m.listings+1, true
	m.moveTo(revision)
	m.setLoaded(began)
	if isChanged {
		m.announce()
	}
	notify(m.probeWanted)
	return revision, nil
}

// apply makes all changes of one revision, or none.
func (m *Mirror) apply(revision uint64, changes map[string]*ConsistentEntry) error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if revision <= m.state.Revision {
		// A probe has shown that these changes were undone later.
		return nil
	}
	count, bytes := len(m.state.entries), m.bytes
	for key, entry := range changes {
		if old, has := m.state.entries[key]; has {
			count, bytes = count-1, bytes-old.size()
		}
		if entry != nil {
			count, bytes = count+1, bytes+entry.size()
		}
	}
	if err := m.limits.check(count, bytes); err != nil {
		return err
	}
	if m.isShared {
		own := make(map[string]ConsistentEntry, count)
		for key, entry := range m.state.entries {
			own[key] = entry
		}
		m.state.entries, m.isShared = own, false
	}
	for key, entry := range changes {
		if entry == nil {
			delete(m.state.entries, key)
		} else {
			m.state.entries[key] = *entry
		}
	}
	m.bytes = bytes
	m.moveTo(revision)
	m.checkProbe()
	m.announce()
	return nil
}

// moveTo is called with the mutex.
func (m *Mirror) moveTo(revision uint64) {
	m.state.Revision = revision
	close(m.moved)
	m.moved = make(chan struct{})
}

func (e *ConsistentEntry) size() int { return len(e.Key) + len(e.Value) }
