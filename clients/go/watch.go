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
	"time"
)

// The server sends a comment every 15 s. If nothing has come for this time, the server
// is gone.
const silenceMax = 50 * time.Second

// A client that has other nodes asks for a comment every 2 s. A node that agrees sends the
// header back.
const (
	pulse           = "Dui-Pulse"
	pulseSilenceMax = 6 * time.Second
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

// Err returns why C was closed. It is nil after Leaving. Call it only after C was
// closed.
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
	request := call{method: http.MethodGet, path: filter.path(), headers: map[string]string{}}
	if lastEventID != "" {
		request.headers["Last-Event-ID"] = lastEventID
	}
	if len(c.nodes.bases) > 1 {
		request.headers[pulse] = "true"
	}
	tries := tries{nodes: c.nodes}
	for {
		address := c.nodes.address()
		watch, err := c.watchOnce(ctx, request, address)
		if err == nil {
			return watch, nil
		}
		if !tries.goOn(ctx, address, err, true) {
			return nil, tries.resultOfRead(ctx, err)
		}
	}
}

func (c *Client) watchOnce(ctx context.Context, request call, address string) (*Watch, error) {
	within, cancel := context.WithCancel(ctx)
	late := time.AfterFunc(c.timeout, cancel)
	response, err := c.send(within, request, address, c.timeout)
	if !late.Stop() && ctx.Err() == nil {
		if err == nil {
			response.Body.Close()
		}
		return nil, &Error{Kind: Timeout, Address: address, Why: c.timeout.String(), err: context.DeadlineExceeded}
	}
	if err != nil {
		cancel()
		return nil, err
	}
	events := make(chan Watched)
	watch := &Watch{C: events, address: address}
	go watch.read(ctx, cancel, response, events)
	return watch, nil
}

func (w *Watch) read(ctx context.Context, cancel context.CancelFunc, response *http.Response, events chan<- Watched) {
	err := w.readAll(ctx, cancel, response, events)
	cancel()
	response.Body.Close()
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	w.mutex.Lock()
	w.err = err
	w.mutex.Unlock()
	close(events)
}

func (w *Watch) readAll(ctx context.Context, cancel context.CancelFunc, response *http.Response, events chan<- Watched) error {
	limit := silenceMax
	if response.Header.Get(pulse) != "" {
		limit = pulseSilenceMax
	}
	silence := time.AfterFunc(limit, cancel)
	defer silence.Stop()
	parser := newParser(restarts{response.Body, silence, limit})
	for {
		message, err := parser.next()
		if err != nil {
			return &Error{Kind: Broken, Address: w.address, Why: "the stream broke off: " + err.Error(), err: err}
		}
		watched, known, err := typed(message)
		if err != nil {
			why := fmt.Sprintf("event %s: %v", message.event, err)
			return &Error{Kind: NotUnderstood, Address: w.address, Why: why, err: err}
		}
		if !known {
			continue
		}
		// Stop the timer while the reader is busy. Only the silence of the server counts.
		silence.Stop()
		select {
		case events <- watched:
		case <-ctx.Done():
			return ctx.Err()
		}
		silence.Reset(limit)
		if watched.Kind == Leaving {
			return nil
		}
	}
}

// restarts is a reader that restarts the timer with each read.
type restarts struct {
	body  interface{ Read([]byte) (int, error) }
	timer *time.Timer
	limit time.Duration
}

func (r restarts) Read(buffer []byte) (int, error) {
	n, err := r.body.Read(buffer)
	r.timer.Reset(r.limit)
	return n, err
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
// time. It passes each error to failed, if failed is not nil, and ends if failed
// returns false. At the end it closes the channel.
func (c *Client) Follow(ctx context.Context, filter WatchFilter, failed func(error) bool) <-chan Watched {
	events := make(chan Watched)
	go func() {
		defer close(events)
		lastID, failures := "", 0
		for ctx.Err() == nil {
			if failures > 0 && sleep(ctx, wait(failures)) != nil {
				return
			}
			watch, err := c.Watch(ctx, filter, lastID)
			if err != nil {
				failures++
				if ctx.Err() == nil && failed != nil && !failed(err) {
					return
				}
				continue
			}
			for watched := range watch.C {
				failures = 0
				if watched.Kind != Leaving {
					lastID = watched.ID
				}
				select {
				case events <- watched:
				case <-ctx.Done():
				}
			}
			if err := watch.Err(); errors.Is(err, context.Canceled) && ctx.Err() != nil {
				return
			}
			c.nodes.turnFrom(watch.address)
			failures++
		}
	}()
	return events
}
