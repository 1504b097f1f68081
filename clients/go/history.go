// History: who has changed consistent entries, and when.

package dui

import (
	"context"
	"encoding/json"
	"net/url"
)

// PastVersion is a change of a consistent entry. A deletion has the Version 0.
type PastVersion struct {
	ConsistentEntry
	// At is the time in RFC 3339, and By the caller. Cause is write, lease_revoked or
	// lease_expired. Each is empty if it is unknown.
	At, By, Cause string
}

// UnmarshalJSON reads the JSON of the API.
func (v *PastVersion) UnmarshalJSON(data []byte) error {
	var stamp struct{ At, By, Cause string }
	if err := json.Unmarshal(data, &stamp); err != nil {
		return err
	}
	v.At, v.By, v.Cause = stamp.At, stamp.By, stamp.Cause
	return v.ConsistentEntry.UnmarshalJSON(data)
}

// HistoryPage is a page of changes, newest first.
type HistoryPage struct {
	Versions []PastVersion `json:"versions"`
	// Cursor leads to the next page. It is empty on the last one.
	Cursor string `json:"cursor"`
	// OldestRevision is the first revision that is not compacted.
	OldestRevision uint64 `json:"oldest_revision"`
}

// History returns a page of up to 1,000 changes of the keys with this prefix. A limit of 0
// means the default.
func (c *Client) History(ctx context.Context, prefix string, limit int, cursor string) (HistoryPage, error) {
	query := listing(url.Values{}, prefix, limit, cursor)
	return readAgreed[HistoryPage](ctx, c, withQuery("/v1/consistent:history", query))
}
