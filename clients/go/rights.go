package dui

import "context"

// Rights says what a client may do.
type Rights struct {
	// Name is the name of the client's token, certificate or user. It is nil if the client
	// has none.
	Name *string `json:"name"`
	// Role is none, read, write or admin.
	Role string `json:"role"`
	// Read has the keys that the client may read.
	Read []KeyRange `json:"read"`
	// Write has the keys that the client may write.
	Write []KeyRange `json:"write"`
	// Services has the services that the client's token names.
	Services []string `json:"services,omitempty"`
	// ReadServices has the services that it may only look up.
	ReadServices []string `json:"read_services,omitempty"`
	// ReadShared and WriteShared have the shared entries that this node lets the client
	// read and write, but only if they differ from Read and Write.
	ReadShared  []KeyRange `json:"read_shared,omitempty"`
	WriteShared []KeyRange `json:"write_shared,omitempty"`
}

// KeyRange is the keys from From up to To, without To itself.
type KeyRange struct {
	From string `json:"from"`
	// To is nil if the range has no end.
	To *string `json:"to"`
	// Prefix is nil unless the range is exactly the keys with one prefix. It points to ""
	// for all keys.
	Prefix *string `json:"prefix,omitempty"`
}

// Rights returns what this client may do at the node.
func (c *Client) Rights(ctx context.Context) (Rights, error) {
	return get[Rights](ctx, c, "/v1/rights")
}
