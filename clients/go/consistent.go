package dui

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
)

// ConsistentEntry is an entry on which a majority of the managers has agreed.
type ConsistentEntry struct {
	Key   string
	Value []byte
	// Revision is the revision of the last change of the entry.
	Revision uint64
	// CreateRevision is the revision that created the entry. If the entry is a lock, this
	// is the fencing token.
	CreateRevision uint64
	// Version is the number of writes of the entry since it was created. It begins with 1.
	Version uint64
	// Lease is the lease of the entry. When it ends, the entry is deleted. It is empty if
	// the entry has no lease.
	Lease string
}

// UnmarshalJSON reads the JSON of the API. A value is text, or base64 if it is not
// UTF-8.
func (e *ConsistentEntry) UnmarshalJSON(data []byte) error {
	var wire struct {
		Key            string  `json:"key"`
		Value          *string `json:"value"`
		ValueBase64    []byte  `json:"value_base64"`
		Revision       uint64  `json:"revision"`
		CreateRevision uint64  `json:"create_revision"`
		Version        uint64  `json:"version"`
		Lease          string  `json:"lease"`
	}
	if err := json.Unmarshal(data, &wire); err != nil {
		return err
	}
	*e = ConsistentEntry{
		Key: wire.Key, Value: bytesOf(wire.Value, wire.ValueBase64), Revision: wire.Revision,
		CreateRevision: wire.CreateRevision, Version: wire.Version, Lease: wire.Lease,
	}
	return nil
}

// ConsistentWritten is a completed write of a consistent entry.
type ConsistentWritten struct {
	Key      string `json:"key"`
	Revision uint64 `json:"revision"`
	// Previous is the entry before the write, if the request asked for it and the entry
	// existed.
	Previous *ConsistentEntry `json:"previous"`
}

// ConsistentList is a page of consistent entries, sorted by the bytes of their keys.
type ConsistentList struct {
	Entries []ConsistentEntry `json:"entries"`
	// Revision is the revision of this listing. All pages show the entries at this
	// revision. To miss no change, begin a watch with the next revision.
	Revision uint64 `json:"revision"`
	// Cursor is for the request of the next page. It is empty on the last page.
	Cursor string `json:"cursor"`
}

// ReadOptions say which state to read. With the zero value, or nil, a read returns the
// newest state: it includes every write that was complete before the request.
type ReadOptions struct {
	// Stale reads the copy of any manager, which may be old. This also works without a
	// leader.
	Stale bool
	// Revision reads the state at an earlier revision. Nodes keep the revisions of the
	// last hour.
	Revision uint64
}

func (o *ReadOptions) onto(query url.Values) url.Values {
	if o != nil && o.Stale {
		query.Set("stale", "true")
	}
	if o != nil && o.Revision > 0 {
		query.Set("rev", strconv.FormatUint(o.Revision, 10))
	}
	return query
}

// ConsistentOptions are the conditions of a write, and the lease of the entry.
type ConsistentOptions struct {
	// IfRevision writes only if this revision was the last to change the entry.
	IfRevision uint64
	// IfAbsent writes only if the entry does not exist.
	IfAbsent bool
	// Lease deletes the entry when this lease ends. Only for puts.
	Lease string
	// Previous asks for the entry as it was before the write.
	Previous bool
	// Lock writes only while the client has this lock, or leads this election.
	Lock *Lock
}

func (o *ConsistentOptions) call(method, key string) call {
	request := call{method: method, headers: map[string]string{}, purpose: toWrite}
	query := url.Values{}
	if o != nil {
		if o.IfRevision > 0 {
			request.headers["If-Match"] = fmt.Sprintf("\"%d\"", o.IfRevision)
		}
		if o.IfAbsent {
			request.headers["If-None-Match"] = "*"
		}
		if o.Lease != "" {
			query.Set("lease", o.Lease)
		}
		if o.Previous {
			query.Set("prev", "true")
		}
		if o.Lock != nil {
			query.Set("lock", o.Lock.Key)
			query.Set("token", strconv.FormatUint(o.Lock.Token, 10))
		}
	}
	request.path = withQuery(keyPath("/v1/consistent", key), query)
	return request
}

// GetConsistent returns the consistent entry of a key. If there is none, it returns nil
// without an error.
func (c *Client) GetConsistent(ctx context.Context, key string, options *ReadOptions) (*ConsistentEntry, error) {
	path := withQuery(keyPath("/v1/consistent", key), options.onto(url.Values{}))
	request := call{method: http.MethodGet, path: path, purpose: toRead}
	if options != nil && options.Stale {
		request.purpose = toReadStale
	}
	return unlessUnknown(do[ConsistentEntry](ctx, c, request, c.timeout+margin))
}

// PutConsistent sets the value of a key. It returns when a majority of the managers has
// stored the value. If the client has several nodes and the first does not answer, it
// sends the request to another one. Even then, the managers write the value only once.
func (c *Client) PutConsistent(ctx context.Context, key string, value []byte, options *ConsistentOptions) (ConsistentWritten, error) {
	request := options.call(http.MethodPut, key)
	request.body = value
	return writeOnce[ConsistentWritten](ctx, c, request)
}

// DeleteConsistent deletes a key. If the key has no value, it returns nil without an
// error.
func (c *Client) DeleteConsistent(ctx context.Context, key string, options *ConsistentOptions) (*ConsistentWritten, error) {
	return unlessUnknown(writeOnce[ConsistentWritten](ctx, c, options.call(http.MethodDelete, key)))
}

// ListConsistent returns a page of the consistent entries whose keys begin with prefix.
// The limit is 1 to 1,000, or 0 for the default of the node. To get the next page, pass
// the Cursor of this page. All pages show the state at the same revision.
func (c *Client) ListConsistent(ctx context.Context, prefix string, limit int, cursor string, options *ReadOptions) (ConsistentList, error) {
	query := listing(options.onto(url.Values{}), prefix, limit, cursor)
	return readAgreed[ConsistentList](ctx, c, withQuery("/v1/consistent", query))
}

// ConsistentEntries calls each for every consistent entry whose key begins with prefix, in
// the order of the keys, and at one revision. If each returns an error, it ends with this error.
func (c *Client) ConsistentEntries(ctx context.Context, prefix string, options *ReadOptions, each func(ConsistentEntry) error) error {
	_, err := c.eachConsistent(ctx, prefix, options, each)
	return err
}

// eachConsistent also returns the revision of the listing.
func (c *Client) eachConsistent(ctx context.Context, prefix string, options *ReadOptions, each func(ConsistentEntry) error) (uint64, error) {
	cursor := ""
	for {
		page, err := c.ListConsistent(ctx, prefix, 1_000, cursor, options)
		if err != nil {
			return 0, err
		}
		for _, entry := range page.Entries {
			if err := each(entry); err != nil {
				return 0, err
			}
		}
		if cursor = page.Cursor; cursor == "" {
			return page.Revision, nil
		}
	}
}

// Compact drops the history of all revisions before this one, to free memory. Nodes
// also do this by themselves.
func (c *Client) Compact(ctx context.Context, revision uint64) error {
	query := url.Values{"rev": {strconv.FormatUint(revision, 10)}}
	request := call{method: http.MethodPost, path: withQuery("/v1/consistent:compact", query)}
	_, err := writeOnce[struct{}](ctx, c, request)
	return err
}

// readAgreed returns the answer to a read that needs the leader.
func readAgreed[T any](ctx context.Context, c *Client, path string) (T, error) {
	return do[T](ctx, c, call{method: http.MethodGet, path: path}, c.timeout+margin)
}

// writeOnce sends a write, and returns the answer. Even if the client sends the write
// several times, the managers do it only once.
func writeOnce[T any](ctx context.Context, c *Client, request call) (T, error) {
	id := c.ids.take()
	defer c.ids.giveBack(id)
	return do[T](ctx, c, request.withID(id), c.timeout+margin)
}

func (r call) withID(id requestID) call {
	if r.headers == nil {
		r.headers = map[string]string{}
	}
	r.headers[requestIDHeader], r.repeatable = id.String(), true
	return r
}
