package dui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"
)

// WatchFilter selects the events to watch. The zero value selects members, the leader
// and all user events, as the API does.
type WatchFilter struct {
	// Members selects changes of members.
	Members bool
	// Leader selects changes of the leader, and the numbered views.
	Leader bool
	// AllEvents selects all user events. EventName selects only events with this name.
	AllEvents bool
	EventName string
	// AllShared selects changes of all shared entries. SharedPrefix selects only entries
	// whose keys begin with this text.
	AllShared    bool
	SharedPrefix string
	// AllConsistent selects changes of all consistent entries. ConsistentPrefix selects
	// only entries whose keys begin with this text. Such a watch can continue at any node,
	// without a gap.
	AllConsistent    bool
	ConsistentPrefix string
	// Revision is the first revision of consistent entries to report. By default, the next
	// one.
	Revision uint64
}

func (f WatchFilter) path() string {
	query := url.Values{}
	if f.Members {
		query.Set("members", "")
	}
	if f.Leader {
		query.Set("leader", "")
	}
	if f.AllEvents || f.EventName != "" {
		query.Set("events", f.EventName)
	}
	if f.AllShared || f.SharedPrefix != "" {
		query.Set("shared", f.SharedPrefix)
	}
	if f.AllConsistent || f.ConsistentPrefix != "" {
		query.Set("consistent", f.ConsistentPrefix)
	}
	if f.Revision > 0 {
		query.Set("rev", strconv.FormatUint(f.Revision, 10))
	}
	return withQuery("/v1/watch", query)
}

// EventKind is the kind of an event of a watch.
type EventKind string

const (
	// Reset has the present Members. Forget all earlier state, including entries. The
	// present entries follow one by one. This event comes first if you watch members, the
	// leader or entries. It comes again whenever the stream has a gap.
	Reset EventKind = "reset"
	// The events from MemberAlive to MemberForgotten have the Member.
	MemberAlive     EventKind = "member_alive"
	MemberSuspect   EventKind = "member_suspect"
	MemberFailed    EventKind = "member_failed"
	MemberLeft      EventKind = "member_left"
	MemberForgotten EventKind = "member_forgotten"
	// LeaderChanged has the Leader. It comes when there is another leader, or no leader
	// any more. After a reset, it has the present leader.
	LeaderChanged EventKind = "leader_changed"
	// ViewChanged has the new View.
	ViewChanged EventKind = "view_changed"
	// UserEventHappened has the Event.
	UserEventHappened EventKind = "user_event"
	// SharedChanged has Change and Entry. Between Reset and Complete, this is an entry
	// that already existed. An older state never follows a newer one.
	SharedChanged EventKind = "shared_changed"
	// ConsistentChanged has Change and Consistent. Each change comes once, in the order of
	// the revisions.
	ConsistentChanged EventKind = "consistent_changed"
	// Progress means that the stream has sent all changes of consistent entries up to
	// Revision. It comes at the beginning, and then from time to time.
	Progress EventKind = "progress"
	// Compacted means that some changes of consistent entries before Revision are missing,
	// because nodes have dropped them. Read the entries again.
	Compacted EventKind = "compacted"
	// Complete means that the stream has sent all entries that existed at the last reset.
	Complete EventKind = "complete"
	// Leaving means that the watched node is leaving. This is the last event.
	Leaving EventKind = "leaving"
)

// ChangeKind says how an entry has changed.
type ChangeKind string

const (
	// Put means that the entry has a new value, or that the watch reports it for the first
	// time.
	Put ChangeKind = "put"
	// Deleted means that the entry was deleted.
	Deleted ChangeKind = "deleted"
	// Expired means that the time to live of the entry has ended.
	Expired ChangeKind = "expired"
)

// Watched is an event of a watch. Its Kind says which other fields are set.
type Watched struct {
	// ID is the id with which a later watch can continue after this event. It is empty if
	// the stream had no id yet.
	ID   string
	Kind EventKind
	// Members is set for Reset.
	Members []Member
	// Member is set for MemberAlive to MemberForgotten, and Reason for MemberForgotten.
	Member *Member
	Reason string
	// Leader is set for LeaderChanged.
	Leader *Leader
	// View is set for ViewChanged.
	View *View
	// Event is set for UserEventHappened.
	Event *UserEvent
	// Change and Entry are set for SharedChanged.
	Change ChangeKind
	Entry  *Entry
	// Consistent and Change are set for ConsistentChanged.
	Consistent *ConsistentEntry
	// Revision is set for Progress and Compacted.
	Revision uint64
}

// Watch is the stream of one node's events, in their order.
type Watch struct {
	// C has the events. It is closed after Leaving, after an error, and when the context
	// is done. Then Err returns the reason.
	C       <-chan Watched
	address string
	mutex   sync.Mutex
	err     error
}

// Err returns why C was closed. It is nil after Leaving, and ErrClosed after
// Client.Close. Call it only after C was closed.
func (w *Watch) Err() error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.err
}

// Watch returns the events from now on. lastEventID is the ID of an earlier event. With
// it, the watch begins with the next event after that one, if the same process still
// has all later events. Otherwise the watch begins with Reset. Events of an unknown
// kind are skipped. The watch ends with the context. If you stop reading before, cancel
// the context.
func (c *Client) Watch(ctx context.Context, filter WatchFilter, lastEventID string) (*Watch, error) {
	return c.watch(ctx, filter, lastEventID, false)
}

func (c *Client) watch(ctx context.Context, filter WatchFilter, lastEventID string, follows bool) (*Watch, error) {
	request := call{method: http.MethodGet, path: filter.path(), headers: map[string]string{}}
	if lastEventID != "" {
		request.headers["Last-Event-ID"] = lastEventID
	}
	ctx, cancel := c.life.bind(ctx)
	tries := tries{nodes: c.nodes, follows: follows}
	for {
		address := c.nodes.address()
		open, err := c.openStream(ctx, request, address)
		if err == nil {
			events := make(chan Watched)
			watch := &Watch{C: events, address: address}
			go func() {
				defer cancel()
				watch.read(ctx, c.life, open, events)
			}()
			return watch, nil
		}
		if !tries.goOn(ctx, address, err, true) {
			defer cancel()
			return nil, c.life.explain(ctx, tries.resultOfRead(ctx, err))
		}
		c.log.debug(err, "turning from %s to another node", address)
	}
}

func (w *Watch) read(ctx context.Context, life *lifetime, open *stream, events chan<- Watched) {
	err := w.readAll(ctx, open, events)
	open.close()
	if ctx.Err() != nil {
		err = life.cause(ctx)
	}
	w.mutex.Lock()
	w.err = err
	w.mutex.Unlock()
	close(events)
}

func (w *Watch) readAll(ctx context.Context, open *stream, events chan<- Watched) error {
	for {
		message, err := open.next()
		if err != nil {
			return err
		}
		watched, known, err := typed(message)
		if err != nil {
			why := fmt.Sprintf("event %s: %v", message.event, err)
			return &Error{Kind: NotUnderstood, Address: w.address, Why: why, err: err}
		}
		if !known {
			continue
		}
		select {
		case events <- watched:
		case <-ctx.Done():
			return ctx.Err()
		}
		if watched.Kind == Leaving {
			return nil
		}
	}
}

// typed returns the event in a message. It returns false if the kind of the event is
// unknown.
func typed(m message) (Watched, bool, error) {
	watched := Watched{ID: m.id, Kind: EventKind(m.event)}
	data := []byte(m.data)
	var err error
	switch watched.Kind {
	case Reset:
		var list struct {
			Members []Member `json:"members"`
		}
		err = json.Unmarshal(data, &list)
		watched.Members = list.Members
	case MemberAlive, MemberSuspect, MemberFailed, MemberLeft, MemberForgotten:
		var member struct {
			Member
			Reason string `json:"reason"`
		}
		err = json.Unmarshal(data, &member)
		watched.Member, watched.Reason = &member.Member, member.Reason
	case LeaderChanged:
		watched.Leader = new(Leader)
		err = json.Unmarshal(data, watched.Leader)
		if err == nil && watched.Leader.State == "" {
			err = errors.New("no state")
		}
	case ViewChanged:
		watched.View = new(View)
		err = json.Unmarshal(data, watched.View)
		if err == nil && watched.View.Number == 0 {
			err = errors.New("no number")
		}
	case UserEventHappened:
		watched.Event = new(UserEvent)
		err = json.Unmarshal(data, watched.Event)
	case SharedChanged:
		var change struct {
			Change ChangeKind `json:"change"`
			Entry  *Entry     `json:"entry"`
		}
		err = json.Unmarshal(data, &change)
		watched.Change, watched.Entry = change.Change, change.Entry
		if err == nil && change.Entry == nil {
			err = errors.New("no entry")
		}
	case ConsistentChanged:
		var change struct {
			Change ChangeKind       `json:"change"`
			Entry  *ConsistentEntry `json:"entry"`
		}
		err = json.Unmarshal(data, &change)
		watched.Change, watched.Consistent = change.Change, change.Entry
		if err == nil && change.Entry == nil {
			err = errors.New("no entry")
		}
	case Progress, Compacted:
		var at struct {
			Revision uint64 `json:"revision"`
		}
		err = json.Unmarshal(data, &at)
		watched.Revision = at.Revision
	case Complete, Leaving:
	default:
		return Watched{}, false, nil
	}
	return watched, true, err
}

// Follow returns events until the context is done. If the watched node is gone, Follow
// watches another one, and continues after the last event that it has received. If it
// reaches the same process again, no event is missing. With another process, it begins
// with Reset. If no node can be watched, Follow tries again, and waits longer each
// time.
//
// It passes each error to failed, and ends if failed returns false. With MayPass, it goes on in
// an outage, and ends after an error such as a wrong token. If failed is nil, it always goes on,
// and warns of such an error; see WithLog. It also ends with Close. At the end it closes the channel.
func (c *Client) Follow(ctx context.Context, filter WatchFilter, failed func(error) bool) <-chan Watched {
	return follow(ctx, c, "the follower of events", failed, func(f *follower, send func(Watched)) {
		f.watch(filter, func(watched Watched) bool {
			f.served()
			send(watched)
			return true
		})
	})
}
