// Monitoring: the conditions, the recent changes, the lag and the URLs of a cluster.

package dui

import (
	"context"
	"time"
)

// HealthReport is what is wrong with a node, and with the voters of its cluster.
type HealthReport struct {
	// Whether this node is ready, as in /readyz.
	Ready bool `json:"ready"`
	// The conditions, the most severe one first.
	Conditions []HealthCondition `json:"conditions"`
	// The size of the consistent entries. Nil: no voter has reported it.
	Store *StoreUse `json:"store"`
	// The cluster version. Nil: no voter has reported it.
	ClusterVersion *uint32 `json:"cluster_version"`
}

// HealthCondition is one thing that is wrong.
type HealthCondition struct {
	Name string `json:"name"`
	// The name of the node that reports the condition.
	Node string `json:"node"`
	// info, warning or critical.
	Severity string `json:"severity"`
	// Whether the condition makes that node unready.
	Unready bool `json:"unready"`
	// What the node has observed.
	Cause string `json:"cause"`
	// What an operator can do.
	Remedy string `json:"remedy"`
	// For how long the node has observed the condition, in milliseconds.
	ForMillis uint64 `json:"for_ms"`
}

// StoreUse is the size of the consistent entries.
type StoreUse struct {
	// The size of the entries with their history, in bytes.
	Bytes uint64 `json:"bytes"`
	// The quota that is in force, in bytes.
	QuotaBytes uint64 `json:"quota_bytes"`
}

// Timeline is the latest changes that a node has seen since its start.
type Timeline struct {
	// The changes, oldest first.
	Events []TimelineEvent `json:"events"`
}

// TimelineEvent is a change of a member, of the leader or of an instance.
type TimelineEvent struct {
	// The number of the event on this node. After each start of the node, the numbers begin at
	// 1.
	Sequence uint64 `json:"sequence"`
	// When the node saw the change.
	At time.Time `json:"at"`
	// joined, alive, suspect, failed, left, forgotten, leader or no_leader; or instance_ with
	// passing, warning, critical or removed.
	Kind string `json:"kind"`
	// The id of the member, or of the new leader. Empty for no_leader.
	ID string `json:"id"`
	// The name of the member, or of the new leader. Empty for no_leader.
	Name string `json:"name"`
	// The service, if the change is that of an instance. The member is then its node.
	Service string `json:"service"`
	// More about the change, for people.
	Detail string `json:"detail"`
}

// LagList is how far the voters and learners are behind the leader.
type LagList struct {
	// The voters and learners, sorted by name.
	Managers []ManagerLag `json:"managers"`
}

// ManagerLag is how far a manager is behind the leader.
type ManagerLag struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// The last log record that the manager has confirmed to the leader. Nil: unknown.
	Matched *uint64 `json:"matched"`
	// How many log records of the leader the manager lacks. Nil: unknown.
	Lag *uint64 `json:"lag"`
}

// EndpointList is the client URLs of members.
type EndpointList struct {
	// The live members that have answered, sorted by name.
	Endpoints []Endpoint `json:"endpoints"`
}

// Endpoint is where clients reach a member.
type Endpoint struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// The member's --advertise-client-url, or else its IP address with its client port.
	URL string `json:"url"`
}

// HealthReport returns what is wrong with the cluster.
func (c *Client) HealthReport(ctx context.Context) (HealthReport, error) {
	return get[HealthReport](ctx, c, "/v1/health")
}

// Verdict returns healthy, warning or critical. It is empty if the node is of an earlier release.
func (c *Client) Verdict(ctx context.Context) (string, error) {
	report, err := get[struct{ Verdict string }](ctx, c, "/v1/health")
	return report.Verdict, err
}

// Timeline returns the latest changes of members, leaders and instances that the node has
// seen.
func (c *Client) Timeline(ctx context.Context) (Timeline, error) {
	return get[Timeline](ctx, c, "/v1/timeline")
}

// Lag returns how far each voter and learner is behind the leader.
func (c *Client) Lag(ctx context.Context) (LagList, error) {
	return get[LagList](ctx, c, "/v1/managers:lag")
}

// Endpoints returns the client URLs of the live members that answer. A member or a role, if
// given, selects some.
func (c *Client) Endpoints(ctx context.Context, member, role string) (EndpointList, error) {
	query := given(map[string]string{"member": member, "role": role})
	return get[EndpointList](ctx, c, withQuery("/v1/endpoints", query))
}
