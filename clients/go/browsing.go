// Browsing: keys without their values, the versions of a key, and the keys of a lease.

package dui

import (
	"context"
	"net/url"
	"strconv"
)

// KeyPage is a page of keys. It can be short or empty although more pages follow.
type KeyPage struct {
	// The keys, ordered by their bytes. A byte that is not UTF-8 is U+FFFD and two hex digits.
	Keys []string `json:"keys"`
	// One prefix for each group of keys that have the separator after the requested prefix. It
	// ends with the separator.
	Prefixes []string `json:"prefixes"`
	// The cursor of the next page. Empty: this is the last page.
	Cursor string `json:"cursor"`
}

// KeyCount is a number of keys.
type KeyCount struct {
	// How many keys begin with the prefix.
	Count uint64 `json:"count"`
}

// VersionList is a page of the versions of a key since it was last created.
type VersionList struct {
	// The versions, newest first.
	Versions []ConsistentEntry `json:"versions"`
	// Whether older versions follow. To get them, pass the last revision as before.
	More bool `json:"more"`
	// Whether the versions before these were dropped. Only the last page can say so.
	Compacted bool `json:"compacted"`
}

// LeaseDetails is a lease, with its remaining time and its keys.
type LeaseDetails struct {
	ID string `json:"id"`
	// The time to live after each renewal, in milliseconds.
	TTLMillis uint64 `json:"ttl_ms"`
	// The time until the lease expires, in milliseconds.
	RemainingMillis uint64 `json:"remaining_ms"`
	// The first 100 keys that are attached to the lease, sorted.
	Keys []string `json:"keys"`
	// The number of all keys that are attached to the lease.
	KeyCount uint64 `json:"key_count"`
}

// KeyQuery selects keys. The zero value selects all of them.
type KeyQuery struct {
	Prefix string
	// Separator groups the keys that have this text after the prefix, like files in folders.
	Separator string
	// Contains selects keys with this text, in upper or lower case. Not with a Separator.
	Contains string
	// Limit is the most keys and prefixes on a page: 1 to 1,000. Default 100.
	Limit int
	// Stale is as in ReadOptions. Only for consistent entries.
	Stale bool
}

func (q KeyQuery) onto(path, cursor string) string {
	query := given(map[string]string{"separator": q.Separator, "contains": q.Contains})
	options := ReadOptions{Stale: q.Stale}
	return withQuery(path, listing(options.onto(query), q.Prefix, q.Limit, cursor))
}

// given returns the parameters that are not empty.
func given(parameters map[string]string) url.Values {
	query := url.Values{}
	for name, value := range parameters {
		if value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// SharedKeys returns a page of the keys of shared entries. The cursor comes from the page
// before.
func (c *Client) SharedKeys(ctx context.Context, keys KeyQuery, cursor string) (KeyPage, error) {
	return get[KeyPage](ctx, c, keys.onto("/v1/shared:keys", cursor))
}

// ConsistentKeys returns a page of the keys of consistent entries. Pages can show different
// revisions.
func (c *Client) ConsistentKeys(ctx context.Context, keys KeyQuery, cursor string) (KeyPage, error) {
	return readAgreed[KeyPage](ctx, c, keys.onto("/v1/consistent:keys", cursor))
}

// CountShared returns how many keys of shared entries begin with the prefix.
func (c *Client) CountShared(ctx context.Context, prefix string) (KeyCount, error) {
	return get[KeyCount](ctx, c, KeyQuery{Prefix: prefix}.onto("/v1/shared:count", ""))
}

// CountConsistent returns how many keys of consistent entries begin with the prefix. A stale
// count needs no leader.
func (c *Client) CountConsistent(ctx context.Context, prefix string, stale bool) (KeyCount, error) {
	return readAgreed[KeyCount](ctx, c, KeyQuery{Prefix: prefix, Stale: stale}.onto("/v1/consistent:count", ""))
}

// Versions returns a page of up to 100 versions of a key, newest first, or nil if the key
// does not exist. Unless before is 0, all have a lower revision. A limit of 0 means the
// default.
func (c *Client) Versions(ctx context.Context, key string, limit int, before uint64) (*VersionList, error) {
	query := listing(url.Values{"key": {key}}, "", limit, "")
	if before > 0 {
		query.Set("before", strconv.FormatUint(before, 10))
	}
	return unlessUnknown(readAgreed[VersionList](ctx, c, withQuery("/v1/consistent:versions", query)))
}

// Lease returns the remaining time and the keys of a lease. This does not renew it.
func (c *Client) Lease(ctx context.Context, lease string) (LeaseDetails, error) {
	return readAgreed[LeaseDetails](ctx, c, "/v1/leases/"+escape(lease))
}
