package dui

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Longest wait for a request that the leader carries out. The node itself limits this
// time, and answers with the result.
const operateTimeout = 20 * time.Second

// LeaderState says whether there is a leader.
type LeaderState string

const (
	// Led means that there is a leader.
	Led LeaderState = "led"
	// Electing means that the cluster is formed, but has no leader now.
	Electing LeaderState = "electing"
	// Unformed means that there is no formed cluster yet.
	Unformed LeaderState = "unformed"
)

// Leader is the leader, as one node knows it. If there is no leader now, ID, Name and
// Address are nil. Term, ClusterID and Revision keep their last known values.
type Leader struct {
	ID        *string `json:"id"`
	Name      *string `json:"name"`
	Address   *string `json:"address"`
	Term      *uint64 `json:"term"`
	ClusterID *string `json:"cluster_id"`
	// Revision is the fencing token: the revision at which the latest leader was elected.
	// It never goes back, even if the cluster is recovered.
	Revision *uint64     `json:"revision"`
	State    LeaderState `json:"state"`
	// Why says why there is no leader, and what to do. It is empty if there is a leader.
	Why string `json:"why"`
}

// ViewMember is a member of a view.
type ViewMember struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Address string `json:"address"`
	Role    string `json:"role"`
}

// View is a numbered change of the member list on which the managers have agreed. Every
// node has the same views in the same order. Left and Failed have ids.
type View struct {
	ClusterID string `json:"cluster_id"`
	// Number is the number of the view. The first view has number 1, and there are no
	// gaps.
	Number   uint64       `json:"number"`
	Revision uint64       `json:"revision"`
	Joined   []ViewMember `json:"joined"`
	Left     []string     `json:"left"`
	Failed   []string     `json:"failed"`
}

// ViewList has the views that a node still has, the oldest first, and all members of
// the newest one. ClusterID is nil if there is no formed cluster yet.
type ViewList struct {
	ClusterID *string      `json:"cluster_id"`
	Views     []View       `json:"views"`
	Members   []ViewMember `json:"members"`
}

// Part is the part of a manager in the managers' group.
type Part string

// The parts of managers. Only members of the managers' group see a learner as a
// learner. Other nodes see a stand-by.
const (
	PartLeader  Part = "leader"
	PartVoter   Part = "voter"
	PartLearner Part = "learner"
	PartStandby Part = "standby"
)

// Manager is a member that may vote. Durable and Matched are nil if the asked node does
// not know them. Only the leader knows Matched of other managers.
type Manager struct {
	ID      string      `json:"id"`
	Name    string      `json:"name"`
	Address string      `json:"address"`
	State   MemberState `json:"state"`
	Part    Part        `json:"part"`
	Durable *bool       `json:"durable"`
	Matched *uint64     `json:"matched"`
}

// ManagerList has the managers in all states, sorted by name. Changing says whether the
// set of voters is changing now, as far as the asked node knows.
type ManagerList struct {
	Managers  []Manager `json:"managers"`
	ClusterID *string   `json:"cluster_id"`
	Changing  bool      `json:"changing"`
}

// Leader returns the leader, as the node knows it.
func (c *Client) Leader(ctx context.Context) (Leader, error) {
	return get[Leader](ctx, c, "/v1/leader")
}

// Views returns the numbered views that the node still has, the oldest first. It
// returns only views with a higher number than after.
func (c *Client) Views(ctx context.Context, after uint64) (ViewList, error) {
	query := url.Values{}
	if after > 0 {
		query.Set("after", strconv.FormatUint(after, 10))
	}
	return get[ViewList](ctx, c, withQuery("/v1/views", query))
}

// Managers returns the managers, with the part of each one, and how much of the log
// each has.
func (c *Client) Managers(ctx context.Context) (ManagerList, error) {
	return get[ManagerList](ctx, c, "/v1/managers")
}

// Promote allows a demoted manager to vote again. It returns the new part of the
// manager: voter if a vote is free, and stand-by otherwise.
func (c *Client) Promote(ctx context.Context, idOrName string) (Manager, error) {
	return operate[Manager](ctx, c, managerPath(idOrName, "/promote"))
}

// Demote makes a manager a stand-by, and returns its new part. If no other manager gets
// its vote within 3 s, it is still a voter.
func (c *Client) Demote(ctx context.Context, idOrName string) (Manager, error) {
	return operate[Manager](ctx, c, managerPath(idOrName, "/demote"))
}

// MoveLeader makes a voter the leader, and waits until it leads. If several members
// have this name, the one that is alive is meant. The same is true for Promote and
// Demote.
func (c *Client) MoveLeader(ctx context.Context, to string) (Leader, error) {
	return operate[Leader](ctx, c, withQuery("/v1/leader", url.Values{"to": {to}}))
}

// operate sends an operator's request. The request is idempotent, so the client may
// repeat it.
func operate[T any](ctx context.Context, c *Client, path string) (T, error) {
	request := call{method: http.MethodPost, path: path, repeatable: true}
	return do[T](ctx, c, request, operateTimeout)
}

func managerPath(idOrName, rest string) string {
	return "/v1/managers/" + escape(idOrName) + rest
}
