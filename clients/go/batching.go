// Batching: small calls for consistent entries that wait at the same time travel in one request.
//
// No timer holds a call back. The first few calls of a lane travel alone. Further ones wait until they
// are a fifth of the lane's calls, and until the goroutines that are ready have run. Only one try of a
// call is batched, so its id, its time limit and its retries stay its own.

package dui

import (
	"bufio"
	"bytes"
	"container/list"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"runtime"
	"sync"
	"time"
)

const (
	// A call with a larger path and body travels alone.
	smallBytesMax = 2 << 10
	// So many calls of a lane travel alone, and at most so many are sent at a time.
	aloneMax, underWayMax = 4, 512
	// A node makes larger bodies wait behind uploads.
	batchBytesMax, batchCallsMax = 16 << 10, 128
	// After this time, a call no longer waits for more of its kind. Those under way may be stuck.
	overdueAfter = 50 * time.Millisecond
	// For this long, a node or a proxy that does not know batches gets no other.
	refusedFor = time.Minute
)

// purpose keeps apart calls of which one kind can stall while the others go on.
type purpose int

const (
	toRead purpose = iota + 1
	toReadStale
	toWrite
)

type laneKey struct {
	address, token string
	purpose        purpose
}

type lane struct {
	// The calls that wait, and those under way.
	calls   int
	waiting list.List
	// Whether a goroutine is about to take the waiting calls.
	isGathering bool
	isOverdue   bool
}

type batchedCall struct {
	json    []byte
	timeout time.Duration
	// Nil once it no longer waits.
	place *list.Element
	// It gets at most one.
	outcome chan outcome
}

// outcome is an answer or an error. With neither, nothing was done, and the call travels alone.
type outcome struct {
	Index  int             `json:"index"`
	Status int             `json:"status"`
	Body   json.RawMessage `json:"body"`
	err    error
}

// batches belong to all copies of a client that share connections.
type batches struct {
	mutex sync.Mutex
	lanes map[laneKey]*lane
	// When each address last refused a batch.
	refused map[string]time.Time
}

func (r call) isSmall() bool { return r.purpose != 0 && len(r.path)+len(r.body) <= smallBytesMax }

// exchangeSmall returns the body of a success.
func (c *Client) exchangeSmall(ctx context.Context, token string, request call, address string, timeout time.Duration) ([]byte, error) {
	all, key := &c.life.batches, laneKey{address, token, request.purpose}
	all.mutex.Lock()
	if time.Since(all.refused[address]) < refusedFor {
		all.mutex.Unlock()
		return c.exchangePlain(ctx, token, request, address, timeout)
	}
	l := all.lanes[key]
	if l == nil {
		l = new(lane)
		all.lanes[key] = l
	}
	var waiting *batchedCall
	if l.calls++; l.calls > aloneMax {
		waiting = &batchedCall{json: request.operation(), timeout: timeout, outcome: make(chan outcome, 1)}
		waiting.place = l.waiting.PushBack(waiting)
		c.gatherIfDue(key, l)
	}
	all.mutex.Unlock()
	defer c.leaveLane(key, l, waiting)

	if waiting == nil {
		return c.exchangeLean(ctx, token, request, address, timeout)
	}
	overdue := time.AfterFunc(overdueAfter, func() {
		all.mutex.Lock()
		defer all.mutex.Unlock()
		l.isOverdue = l.isOverdue || waiting.place != nil
		c.gatherIfDue(key, l)
	})
	defer overdue.Stop()
	select {
	case <-ctx.Done():
		return nil, failure(ctx.Err(), address, timeout)
	case it := <-waiting.outcome:
		if it.err != nil {
			return nil, it.err
		} else if it.Status == 0 {
			return c.exchangeLean(ctx, token, request, address, timeout)
		}
		return bodyOrProblem(it.Status, it.Body, address)
	}
}

func (l *lane) remove(it *batchedCall) {
	if it != nil && it.place != nil {
		l.waiting.Remove(it.place)
		it.place, l.isOverdue = nil, l.isOverdue && l.waiting.Len() > 0
	}
}

func (c *Client) leaveLane(key laneKey, l *lane, waiting *batchedCall) {
	c.life.batches.mutex.Lock()
	defer c.life.batches.mutex.Unlock()
	l.remove(waiting)
	if l.calls--; l.calls == 0 {
		delete(c.life.batches.lanes, key)
	}
	c.gatherIfDue(key, l)
}

// gatherIfDue needs the mutex.
func (c *Client) gatherIfDue(key laneKey, l *lane) {
	waiting := l.waiting.Len()
	underWay := l.calls - waiting
	if !l.isGathering && waiting > 0 && underWay < underWayMax && (l.isOverdue || waiting*aloneMax >= underWay) {
		l.isGathering = true
		go c.gather(key, l)
	}
}

func (c *Client) gather(key laneKey, l *lane) {
	runtime.Gosched()
	all, body := &c.life.batches, []byte(`{"operations":[`)
	var calls []*batchedCall
	all.mutex.Lock()
	for next := l.waiting.Front(); next != nil && len(calls) < batchCallsMax; next = l.waiting.Front() {
		it := next.Value.(*batchedCall)
		if len(calls) > 0 && len(body)+len(it.json)+len("]}") > batchBytesMax {
			break
		}
		l.remove(it)
		calls, body = append(calls, it), append(append(body, it.json...), ',')
	}
	l.isGathering = false
	c.gatherIfDue(key, l)
	all.mutex.Unlock()

	var rest outcome
	if len(calls) > 1 {
		rest.err = c.sendBatch(key, append(body[:len(body)-1], "]}"...), calls)
	}
	for _, it := range calls {
		if it != nil {
			it.outcome <- rest
		}
	}
}

// sendBatch passes each answer on, and forgets its call. It returns the error of the other calls,
// or nil if the node has begun none.
func (c *Client) sendBatch(key laneKey, body []byte, calls []*batchedCall) error {
	var timeout time.Duration
	for _, it := range calls {
		if it.timeout > timeout {
			timeout = it.timeout
		}
	}
	// No caller's context may end the calls of the others.
	ctx, stop := context.WithTimeout(context.Background(), timeout)
	defer stop()
	ctx, cancel := c.life.bind(ctx)
	defer cancel()
	request := call{method: http.MethodPost, path: "/v1/consistent:batch", contentType: "application/json", body: body}
	response, err := c.roundTrip(ctx, key.token, request, key.address, timeout)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		switch err := refusal(response, key.address, timeout); {
		case CodeOf(err) == "" && response.StatusCode/100 != 4:
			// A proxy may have passed the batch on.
			return err
		case CodeOf(err) == "" || CodeOf(err) == CodeUnknownPath:
			c.life.batches.mutex.Lock()
			defer c.life.batches.mutex.Unlock()
			c.life.batches.refused[key.address] = time.Now()
		}
		return nil
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, answerBytesMax)
	lines.Split(wholeLines)
	for lines.Scan() {
		var it outcome
		if json.Unmarshal(lines.Bytes(), &it) != nil || it.Status == 0 || uint(it.Index) >= uint(len(calls)) || calls[it.Index] == nil {
			return &Error{Kind: NotUnderstood, Address: key.address, Why: "a wrong line in the answer to a batch"}
		}
		calls[it.Index].outcome <- it
		calls[it.Index] = nil
	}
	if err = lines.Err(); err == nil {
		err = io.ErrUnexpectedEOF
	} else if errors.Is(err, bufio.ErrTooLong) {
		return tooLarge(key.address)
	}
	return failure(err, key.address, timeout)
}

// wholeLines is bufio.ScanLines without the rest of a line that was cut off.
func wholeLines(data []byte, _ bool) (int, []byte, error) {
	if end := bytes.IndexByte(data, '\n'); end >= 0 {
		return end + 1, data[:end], nil
	}
	return 0, nil, nil
}

// operation returns the call as an item of a batch.
func (r call) operation() []byte {
	// Strings and bytes always have a form in JSON.
	encoded, _ := json.Marshal(struct {
		Method      string `json:"method"`
		Path        string `json:"path"`
		ID          string `json:"id,omitempty"`
		IfMatch     string `json:"if_match,omitempty"`
		IfNoneMatch string `json:"if_none_match,omitempty"`
		Body        []byte `json:"body_base64,omitempty"`
	}{r.method, r.path, r.headers[requestIDHeader], r.headers["If-Match"], r.headers["If-None-Match"], r.body})
	return encoded
}
