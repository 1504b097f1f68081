package dui

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"
)

// Lease is a lease of consistent entries. When it ends, the managers delete all entries
// that have it.
type Lease struct {
	// ID has 16 hexadecimal digits.
	ID string
	// TTL is the time to live. It begins again with each renewal.
	TTL time.Duration
}

// UnmarshalJSON reads the JSON of the API.
func (l *Lease) UnmarshalJSON(data []byte) error {
	var wire struct {
		ID        string `json:"id"`
		TTLMillis int64  `json:"ttl_ms"`
	}
	if err := json.Unmarshal(data, &wire); err != nil {
		return err
	}
	*l = Lease{ID: wire.ID, TTL: time.Duration(wire.TTLMillis) * time.Millisecond}
	return nil
}

// GrantLease creates a lease. The ttl is its time to live after each renewal: whole
// seconds, and at least 2 s.
func (c *Client) GrantLease(ctx context.Context, ttl time.Duration) (Lease, error) {
	return writeOnce[Lease](ctx, c, grantOf(ttl))
}

func grantOf(ttl time.Duration) call {
	return call{method: http.MethodPost, path: withQuery("/v1/leases", url.Values{"ttl": {milliseconds(ttl)}})}
}

// KeepAlive renews a lease. Its time to live begins again.
func (c *Client) KeepAlive(ctx context.Context, lease string) (Lease, error) {
	return do[Lease](ctx, c, renewalOf(lease), c.timeout+margin)
}

func renewalOf(lease string) call {
	return call{method: http.MethodPut, path: "/v1/leases/" + escape(lease), renews: true}
}

// RevokeLease ends a lease, and deletes its entries.
func (c *Client) RevokeLease(ctx context.Context, lease string) error {
	_, err := writeOnce[struct{}](ctx, c, call{method: http.MethodDelete, path: "/v1/leases/" + escape(lease)})
	return err
}

// Leases returns the ids of all leases. The lease that ends first comes first.
func (c *Client) Leases(ctx context.Context) ([]string, error) {
	list, err := readAgreed[struct {
		Leases []string `json:"leases"`
	}](ctx, c, "/v1/leases")
	if err != nil {
		return nil, err
	}
	return list.Leases, nil
}
