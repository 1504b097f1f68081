// Access: the tokens, the invitations and the hosts of a cluster of "dui init".

package dui

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// Protection is how a node and its cluster are protected.
type Protection struct {
	// Whether the traffic between nodes is encrypted.
	ClusterKey bool `json:"cluster_key"`
	// Whether the node demands that managers prove their role.
	ManagersKey bool `json:"managers_key"`
	// Whether each request needs a token.
	Tokens bool `json:"tokens"`
	// Whether the client port has TLS.
	TLS bool `json:"tls"`
	// The certificate of the cluster's own authority, as PEM. Empty without dui init.
	CA string `json:"ca"`
	// The URL of this node's dashboard.
	Dashboard string `json:"dashboard"`
	// How many managers vote.
	Voters uint64 `json:"voters"`
	// How many more voters may fail. Nil if no majority is alive.
	Survives *uint64 `json:"survives"`
}

// APIToken is a token that the cluster keeps.
type APIToken struct {
	Name string `json:"name"`
	// read, write or admin.
	Role string `json:"role"`
	// The prefixes of keys to which it is limited.
	Prefixes []string `json:"prefixes"`
	// The services to which it is limited.
	Services []string `json:"services"`
	// When it was made.
	CreatedAt time.Time `json:"created_at"`
	// When it ends. Nil if it lasts until it is revoked.
	ExpiresAt *time.Time `json:"expires_at"`
	// Only when it is made: the secret.
	Token string `json:"token"`
	// Only when it is made: the secret with the way to the cluster, for dui context add.
	Context string `json:"context"`
	// The prefixes that it may only read. An empty one stands for all keys.
	ReadPrefixes []string `json:"read_prefixes,omitempty"`
	// The services that it may only look up. * stands for all.
	ReadServices []string `json:"read_services,omitempty"`
	// The limit for the consistent entries with its prefixes. 0 if it has none.
	QuotaBytes uint64 `json:"quota_bytes,omitempty"`
}

// TokenList is the tokens that the cluster keeps.
type TokenList struct {
	// The tokens that have not expired, sorted by name.
	Tokens []APIToken `json:"tokens"`
}

// Invitation is the right to join a cluster.
type Invitation struct {
	ID string `json:"id"`
	// manager or worker.
	Role string `json:"role"`
	// When it was made.
	CreatedAt time.Time `json:"created_at"`
	// When it ends.
	ExpiresAt time.Time `json:"expires_at"`
	// How many hosts have joined with it.
	Used uint32 `json:"used"`
	// How many can. Nil for any number.
	Uses *uint32 `json:"uses"`
	// More names for their certificates.
	TLSNames []string `json:"tls_names"`
	// Only when it is made: the secret argument of dui join.
	Token string `json:"token"`
}

// InvitationList is the invitations with which a host can still join.
type InvitationList struct {
	// The oldest comes first.
	Invitations []Invitation `json:"invitations"`
	// How many others have expired, are used up or were revoked.
	Ended uint64 `json:"ended"`
}

// JoinedHost is a host that has joined a cluster.
type JoinedHost struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// manager or worker.
	Role string `json:"role"`
	// Its last address.
	IP string `json:"ip"`
	// When it joined.
	JoinedAt time.Time `json:"joined_at"`
	// The id of its invitation. Empty for the host of dui init.
	Invitation string `json:"invitation"`
}

// HostList is the hosts that can get the cluster key, whether their nodes run or not.
type HostList struct {
	// In the order in which they joined.
	Hosts []JoinedHost `json:"hosts"`
}

// Expulsion is the result of expelling a host.
type Expulsion struct {
	// The host, once for each time that it has joined. Its invitations are revoked.
	Expelled []JoinedHost `json:"expelled"`
	// The other hosts that have joined with those invitations, the latest first.
	SameInvitation []JoinedHost `json:"same_invitation"`
}

// Rollout is how far the latest change of the tokens or of the cluster key has come.
type Rollout struct {
	// How many steps remain until no expelled host has a cluster key. A change of the key has
	// three.
	StepsLeft uint64 `json:"steps_left"`
	// The names of the live members that have not confirmed the change yet.
	Waiting []string `json:"waiting"`
	// The same for members that have failed or left. They get it when they return.
	Absent []string `json:"absent"`
}

// NewToken is the request for a token.
type NewToken struct {
	// Name has 1 to 64 letters, digits, ., _ and -. The logs show it.
	Name string `json:"name"`
	// Role is read, write or admin.
	Role string `json:"role"`
	// Prefixes and Services limit the token to these keys and these services.
	Prefixes []string `json:"prefixes,omitempty"`
	Services []string `json:"services,omitempty"`
	// TTL is how long the token lasts: 1 s to 10 years. Default: until it is revoked.
	TTL time.Duration `json:"-"`
}

// TokenOptions are further properties of a new token. Name the fields that you set,
// because more may come.
type TokenOptions struct {
	// ReadPrefixes are prefixes that it may only read. An empty one stands for all keys.
	ReadPrefixes []string `json:"read_prefixes,omitempty"`
	// ReadServices are services that it may only look up. * stands for all.
	ReadServices []string `json:"read_services,omitempty"`
	// Certificate is a client certificate whose issuer has the common name "dui token", as
	// PEM. It stands for the token, which then has no secret.
	Certificate string `json:"certificate,omitempty"`
	// QuotaBytes limits the size of the consistent entries with its prefixes. It needs the
	// role write.
	QuotaBytes uint64 `json:"quota_bytes,omitempty"`
}

// NewInvitation is the request for an invitation.
type NewInvitation struct {
	// Role is manager, or by default worker.
	Role string `json:"role,omitempty"`
	// TTL is how long hosts can join with it: 1 s to 10 years. Default 24 h.
	TTL time.Duration `json:"-"`
	// Uses is how many hosts can join with it. Default: any number.
	Uses uint32 `json:"uses,omitempty"`
	// TLSNames are up to 8 more host names or IP addresses for their certificates.
	TLSNames []string `json:"tls_names,omitempty"`
}

// Protection returns how the node and its cluster are protected.
func (c *Client) Protection(ctx context.Context) (Protection, error) {
	return get[Protection](ctx, c, "/v1/protection")
}

// CreateToken makes a token that all nodes accept. The request is never repeated.
func (c *Client) CreateToken(ctx context.Context, wanted NewToken) (APIToken, error) {
	return c.CreateTokenWith(ctx, wanted, TokenOptions{})
}

// CreateTokenWith is like CreateToken, with further properties.
func (c *Client) CreateTokenWith(ctx context.Context, wanted NewToken, options TokenOptions) (APIToken, error) {
	return create[APIToken](ctx, c, "/v1/tokens", struct {
		NewToken
		TokenOptions
		TTL string `json:"ttl,omitempty"`
	}{wanted, options, ttlText(wanted.TTL)})
}

// Tokens returns the tokens that the cluster keeps.
func (c *Client) Tokens(ctx context.Context) (TokenList, error) {
	return do[TokenList](ctx, c, call{method: http.MethodGet, path: "/v1/tokens"}, operateTimeout)
}

// RevokeToken ends a token, and its open requests.
func (c *Client) RevokeToken(ctx context.Context, name string) (Rollout, error) {
	return do[Rollout](ctx, c, call{method: http.MethodDelete, path: "/v1/tokens/" + escape(name)}, operateTimeout)
}

// Invite makes an invitation. The node must be a manager. The request is never repeated.
func (c *Client) Invite(ctx context.Context, wanted NewInvitation) (Invitation, error) {
	return create[Invitation](ctx, c, "/v1/invitations", struct {
		NewInvitation
		TTL string `json:"ttl,omitempty"`
	}{wanted, ttlText(wanted.TTL)})
}

// Invitations returns the invitations with which a host can still join.
func (c *Client) Invitations(ctx context.Context) (InvitationList, error) {
	return do[InvitationList](ctx, c, call{method: http.MethodGet, path: "/v1/invitations"}, operateTimeout)
}

// RevokeInvitation ends an invitation. The hosts that have joined with it stay.
func (c *Client) RevokeInvitation(ctx context.Context, id string) (Invitation, error) {
	return do[Invitation](ctx, c, call{method: http.MethodDelete, path: "/v1/invitations/" + escape(id)}, operateTimeout)
}

// Hosts returns the hosts that have joined, and are not expelled.
func (c *Client) Hosts(ctx context.Context) (HostList, error) {
	return do[HostList](ctx, c, call{method: http.MethodGet, path: "/v1/hosts"}, operateTimeout)
}

// Expel shuts a host out, and begins a change of the cluster key.
func (c *Client) Expel(ctx context.Context, idOrName string) (Expulsion, error) {
	return operate[Expulsion](ctx, c, memberPath(idOrName, "/expel"))
}

// RotateKey begins a change of the cluster key. Rollout shows when it is done.
func (c *Client) RotateKey(ctx context.Context) (Rollout, error) {
	return operate[Rollout](ctx, c, "/v1/keys/rotate")
}

// Rollout returns how far the latest change of the tokens or of the cluster key has come.
func (c *Client) Rollout(ctx context.Context) (Rollout, error) {
	return do[Rollout](ctx, c, call{method: http.MethodGet, path: "/v1/rollout"}, operateTimeout)
}

func create[T any](ctx context.Context, c *Client, path string, wanted any) (T, error) {
	// This cannot fail, because the requests have only texts and numbers.
	body, _ := json.Marshal(wanted)
	return do[T](ctx, c, call{method: http.MethodPost, path: path, contentType: "application/json", body: body}, operateTimeout)
}

func ttlText(ttl time.Duration) string {
	if ttl == 0 {
		return ""
	}
	return milliseconds(ttl)
}
