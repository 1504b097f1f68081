package dui

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// How long a node waits for another list of instances, if the query has no Wait.
const servicesWait = time.Minute

// CheckStatus is the result of a check, or the status of an instance.
type CheckStatus string

const (
	// Passing means that the instance works.
	Passing CheckStatus = "passing"
	// Warning means that the instance has trouble, but is still healthy.
	Warning CheckStatus = "warning"
	// Critical means that the instance is not healthy.
	Critical CheckStatus = "critical"
)

// Registration describes an instance: one process that serves a port under the name of
// its service. Only Name is needed. docs/api.md has the limits.
type Registration struct {
	// Name is the name of the service: up to 63 letters, digits, - and _.
	Name string `json:"name"`
	Port uint16 `json:"port,omitempty"`
	// ID is unique on the node. Default NAME-PORT.
	ID string `json:"id,omitempty"`
	// Address is an IP address or a host name. Default: the address of the node.
	Address string            `json:"address,omitempty"`
	Tags    []string          `json:"tags,omitempty"`
	Meta    map[string]string `json:"meta,omitempty"`
	// Weight is the weight in SRV records. WarningWeight replaces it while a check warns.
	// Both are pointers because 0 is a weight. Default 1.
	Weight        *uint16        `json:"weight,omitempty"`
	WarningWeight *uint16        `json:"warning_weight,omitempty"`
	Checks        []ServiceCheck `json:"checks,omitempty"`
}

// InstancePort is the ServiceCheck.TCP that means the instance's own address and port.
const InstancePort = "instance"

// ServiceCheck says how a node checks an instance. Set exactly one of HTTP, TCP, GRPC and TTL.
type ServiceCheck struct {
	// HTTP is a URL, or a path at the instance. The check passes if the status is 2xx, and
	// warns if it is 429.
	HTTP string
	// TCP is HOST:PORT or InstancePort. The check passes if the port accepts.
	TCP string
	// GRPC is HOST:PORT for gRPC's health protocol. /SERVICE can follow, or stand alone.
	// InstancePort asks the instance about its whole server.
	GRPC string
	// TTL is the longest time between two calls of Client.Heartbeat.
	TTL time.Duration

	// ID names the check in Instance.Checks. It is unique on the node.
	ID string
	// Interval is the time between two runs. Default 10 s, at least 500 ms.
	Interval time.Duration
	// Timeout is the longest time for one run. Default 5 s, at most 1 min.
	Timeout time.Duration
	// Method (GET, HEAD, POST or OPTIONS), Headers and Body are for an HTTP check.
	Method  string
	Headers map[string]string
	Body    string
	// DisableRedirects makes a redirect fail, even within the same host and port.
	DisableRedirects bool
	// TLS secures a check by TCP or GRPC. With TLSVerify, an authority of the node's host must
	// vouch for the server, under TLSServerName or the host of the target.
	TLS, TLSVerify bool
	TLSServerName  string
	// So many runs in a row must agree before the status changes.
	FailuresBeforeWarning, FailuresBeforeCritical, SuccessesBeforePassing int
	// Status is the status before the first result. Default Critical.
	Status CheckStatus
	// DeregisterAfter removes the instance after the check was critical for so long.
	// Default: never.
	DeregisterAfter time.Duration
}

// MarshalJSON writes the JSON of the API. It leaves out the fields that are not set.
func (s ServiceCheck) MarshalJSON() ([]byte, error) {
	wire := map[string]any{}
	for name, text := range map[string]string{
		"http": s.HTTP, "tcp": s.TCP, "id": s.ID, "method": s.Method, "status": string(s.Status),
		"grpc": s.GRPC, "body": s.Body, "tls_server_name": s.TLSServerName,
	} {
		if text != "" {
			wire[name] = text
		}
	}
	for name, span := range map[string]time.Duration{
		"ttl": s.TTL, "interval": s.Interval, "timeout": s.Timeout, "deregister_after": s.DeregisterAfter,
	} {
		if span > 0 {
			wire[name] = milliseconds(span)
		}
	}
	for name, value := range map[string]any{
		"disable_redirects": s.DisableRedirects, "tls": s.TLS, "tls_verify": s.TLSVerify,
		"failures_before_warning": s.FailuresBeforeWarning, "failures_before_critical": s.FailuresBeforeCritical,
		"successes_before_passing": s.SuccessesBeforePassing,
	} {
		if value != false && value != 0 {
			wire[name] = value
		}
	}
	for _, name := range []string{"tcp", "grpc"} {
		if wire[name] == InstancePort {
			wire[name] = ""
		}
	}
	if len(s.Headers) > 0 {
		wire["headers"] = s.Headers
	}
	return json.Marshal(wire)
}

// Instance is a registered instance, as the asked node knows it.
type Instance struct {
	// Name is the name of the service.
	Name string `json:"name"`
	// ID is unique on the node of the instance.
	ID string `json:"id"`
	// Node and NodeID are the name and the id of the node that has registered the instance.
	Node    string            `json:"node"`
	NodeID  string            `json:"node_id"`
	Address string            `json:"address"`
	Port    uint16            `json:"port"`
	Tags    []string          `json:"tags"`
	Meta    map[string]string `json:"meta"`
	Weight  uint16            `json:"weight"`
	Status  CheckStatus       `json:"status"`
	// Why explains the status, as text for people. It is nil if nothing is wrong.
	Why *string `json:"why"`
	// Maintenance is the reason for the maintenance. It is nil outside of maintenance.
	Maintenance *string         `json:"maintenance"`
	Checks      []InstanceCheck `json:"checks"`
}

// InstanceCheck is the last result of one check.
type InstanceCheck struct {
	ID string `json:"id"`
	// Kind is http, tcp, ttl or command.
	Kind   string      `json:"kind"`
	Status CheckStatus `json:"status"`
	// Reason explains the status, as text for people.
	Reason string `json:"reason"`
}

// InstanceList has the instances that a query selects.
type InstanceList struct {
	Instances []Instance `json:"instances"`
	// Index identifies this answer; see ServiceQuery.After. It does not rise.
	Index uint64 `json:"index"`
}

// ServiceQuery selects instances. The zero value selects all of them.
type ServiceQuery struct {
	// Name selects the instances of this service.
	Name string
	// Tag selects the instances with this tag.
	Tag string
	// Healthy selects the healthy instances.
	Healthy bool
	// After is the Index of an earlier answer to the same query. The node waits until its
	// answer differs, or until Wait is over. Then the answer has the same Index.
	After uint64
	// Wait is the longest wait with After. Default 1 min, at most 10 min.
	Wait time.Duration
}

// Services returns the instances of the whole cluster that the query selects.
func (c *Client) Services(ctx context.Context, selected ServiceQuery) (InstanceList, error) {
	timeout := c.timeout
	if selected.After != 0 {
		if selected.Wait <= 0 {
			selected.Wait = servicesWait
		}
		timeout += selected.Wait
	}
	return do[InstanceList](ctx, c, selected.call(), timeout)
}

func (selected ServiceQuery) call() call {
	path, query := "/v1/services", url.Values{}
	if selected.Name != "" {
		path += "/" + escape(selected.Name)
	}
	if selected.Tag != "" {
		query.Set("tag", selected.Tag)
	}
	if selected.Healthy {
		query.Set("healthy", "true")
	}
	if selected.After != 0 {
		query.Set("index", strconv.FormatUint(selected.After, 10))
		query.Set("wait", milliseconds(selected.Wait))
	}
	return call{method: http.MethodGet, path: withQuery(path, query)}
}

// Register registers an instance at the node, or replaces the instance with the same id.
//
// An instance belongs to one node. So if the client has several addresses, Register sends
// nothing, and returns an *Error of kind BadAddress. The same is true for Hold,
// Deregister, BeginMaintenance, EndMaintenance and Heartbeat.
func (c *Client) Register(ctx context.Context, registration Registration) (Instance, error) {
	request, err := registration.call("/v1/services")
	if err != nil {
		return Instance{}, err
	}
	return c.changeInstance(ctx, request)
}

// Deregister removes an instance of the node, and returns its last state.
func (c *Client) Deregister(ctx context.Context, id string) (Instance, error) {
	return c.changeInstance(ctx, call{method: http.MethodDelete, path: instancePath(id, "")})
}

// BeginMaintenance makes an instance of the node unhealthy until EndMaintenance. The
// reason may be empty.
func (c *Client) BeginMaintenance(ctx context.Context, id, reason string) (Instance, error) {
	query := url.Values{}
	if reason != "" {
		query.Set("reason", reason)
	}
	path := withQuery(instancePath(id, "/maintenance"), query)
	return c.changeInstance(ctx, call{method: http.MethodPut, path: path})
}

// EndMaintenance ends the maintenance of an instance of the node.
func (c *Client) EndMaintenance(ctx context.Context, id string) (Instance, error) {
	return c.changeInstance(ctx, call{method: http.MethodDelete, path: instancePath(id, "/maintenance")})
}

// Heartbeat renews the TTL checks of an instance of the node, and gives them this status.
// An empty status means Passing. The note is text for people, and may be empty.
func (c *Client) Heartbeat(ctx context.Context, id string, status CheckStatus, note string) (Instance, error) {
	query := url.Values{}
	if status != "" {
		query.Set("status", string(status))
	}
	if note != "" {
		query.Set("note", note)
	}
	path := withQuery(instancePath(id, "/heartbeat"), query)
	return c.changeInstance(ctx, call{method: http.MethodPost, path: path, renews: true})
}

func (c *Client) changeInstance(ctx context.Context, request call) (Instance, error) {
	if err := c.nodes.requireOne(); err != nil {
		return Instance{}, err
	}
	return do[Instance](ctx, c, request, c.timeout)
}

// requireOne returns an error if there are several nodes.
func (n *nodes) requireOne() error {
	if len(n.bases) == 1 {
		return nil
	}
	why := "an instance belongs to one node, so give only the address of that node"
	return &Error{Kind: BadAddress, Address: strings.Join(n.bases, ", "), Why: why}
}

func (r Registration) call(path string) (call, error) {
	body, err := json.Marshal(r)
	return call{method: http.MethodPost, path: path, contentType: "application/json", body: body}, err
}

func instancePath(id, rest string) string {
	return "/v1/instances/" + escape(id) + rest
}
