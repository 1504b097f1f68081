package dui

import "context"

// Top is the busiest clients of a cluster, and its largest prefixes.
type Top struct {
	// At most 100 clients, the costliest first.
	Clients []ClientUse `json:"clients"`
	// At most 10 prefixes of the consistent entries, the largest first.
	Prefixes []PrefixUse `json:"prefixes"`
	// How many live members have not answered. Their requests are missing.
	Silent uint64 `json:"silent"`
}

// ClientUse is what one client uses at all nodes. Rates are means over the last 5 to 10 s.
type ClientUse struct {
	// "token", "user", "address", or "node" for the clients without a token on a node's own host.
	Kind string `json:"kind"`
	// Its name or address.
	Name string `json:"name"`
	// Requests a second.
	Requests float64 `json:"requests"`
	// Bytes of requests and answers a second.
	Bytes uint64 `json:"bytes"`
	// The estimated work, in milliseconds a second.
	CostMS float64 `json:"cost_ms"`
	// Requests a second that lacked a right, met a limit, or failed in the cluster.
	Refusals float64 `json:"refusals"`
	// Its watches, or its open streams and blocking queries if those are more.
	Watches uint64 `json:"watches"`
	// Its leases and sessions. An estimate if the cluster has more than 512.
	Leases uint64 `json:"leases"`
	// For a token that writes some prefixes: the size of their entries, without history.
	StoredBytes *uint64 `json:"stored_bytes"`
	// The limit for that size, if the token has one.
	QuotaBytes *uint64 `json:"quota_bytes"`
}

// PrefixUse is the consistent entries with one prefix.
type PrefixUse struct {
	// "%", control characters and bytes that are not UTF-8 are percent-encoded.
	Prefix string `json:"prefix"`
	// The number of keys.
	Keys uint64 `json:"keys"`
	// Their size, without history.
	Bytes uint64 `json:"bytes"`
}

// Top returns who is busy, and what is large. Only the role admin sees other clients.
func (c *Client) Top(ctx context.Context) (Top, error) {
	return get[Top](ctx, c, "/v1/top")
}
