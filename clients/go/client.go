package dui

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// DefaultTimeout is the longest wait for one answer; see WithTimeout.
	DefaultTimeout = 5 * time.Second
	// The node itself limits the time for a write, for a query, and for its wait for a
	// leader. The client waits for this much longer, because of the network.
	margin = 4 * time.Second
	// Longest wait for a leave. The node itself limits this time by its --drain and its
	// --leave-timeout.
	leaveTimeout = 120 * time.Second
	// Longest wait for an examination. It takes three to eight seconds. It takes longer if
	// the node has to look up names or examine other clusters, too.
	doctorTimeout = 60 * time.Second
	// Maximum size of an answer. It is enough for 1,024 events of 8 KiB if JSON has to
	// escape each byte.
	answerBytesMax = 64 << 20
	// Characters of host names. Names from Docker may also contain an underscore.
	nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
)

// Client is a client of one node, or of several nodes that can replace one
// another.
type Client struct {
	http    *http.Client
	nodes   *nodes
	timeout time.Duration
	token   string
	ids     *requestIDs
	// Nil unless the token came from a file.
	tokenFile *tokenFile
	// Requests queue for a connection, so renewals have connections of their own.
	renewing *http.Client
	life     *lifetime
	log      *reporter
	tying    tying
}

// New returns a client of the nodes at these addresses. At least one is needed. An
// address is IP:PORT or NAME:PORT, and may begin with http:// or https://. New sends
// nothing. Its error is an *Error of kind BadAddress.
func New(addresses ...string) (*Client, error) {
	if len(addresses) == 0 {
		return nil, &Error{Kind: BadAddress, Why: "give at least one"}
	}
	var bases []string
	for _, address := range addresses {
		base, err := baseURL(address)
		if err != nil {
			return nil, err
		}
		bases = append(bases, base)
	}
	given := append([]string(nil), addresses...)
	client := &Client{nodes: newNodes(bases, given), timeout: DefaultTimeout, ids: new(requestIDs), log: new(reporter)}
	client.connect(nil)
	return client, nil
}

// WithTimeout returns a client with another longest wait for each answer. The default
// is DefaultTimeout. The two clients share their connections.
func (c *Client) WithTimeout(timeout time.Duration) *Client {
	other := *c
	other.timeout = timeout
	return &other
}

// WithToken returns a client that sends this token with each request, for nodes with a
// token file. The two clients share their connections. "dui token generate" makes a
// token. Spaces and line ends around the token are removed, so the text of a file can
// be used without changes.
func (c *Client) WithToken(token string) *Client {
	other := *c
	other.token, other.tokenFile = strings.TrimSpace(token), nil
	return &other
}

// Address returns the base URL of the node that the client uses now, such as
// http://HOST:PORT.
func (c *Client) Address() string { return c.nodes.address() }

// Self returns the state of the node that answers.
func (c *Client) Self(ctx context.Context) (SelfInfo, error) {
	return get[SelfInfo](ctx, c, "/v1/self")
}

// Members returns the members in these states, sorted by name. If no state is given, it
// returns all members.
func (c *Client) Members(ctx context.Context, states ...MemberState) ([]Member, error) {
	var words []string
	for _, state := range states {
		words = append(words, string(state))
	}
	query := url.Values{}
	if len(words) > 0 {
		query.Set("state", strings.Join(words, ","))
	}
	list, err := get[struct {
		Members []Member `json:"members"`
	}](ctx, c, withQuery("/v1/members", query))
	if err != nil {
		return nil, err
	}
	return list.Members, nil
}

// Member returns one member. The text can be its id, its name, or the first digits of
// its id. At least 4 digits are needed, and no other id may begin with them. All
// methods that take a member accept these texts. If several members have this name, the
// answer is the one that is alive.
func (c *Client) Member(ctx context.Context, idOrName string) (Member, error) {
	return get[Member](ctx, c, memberPath(idOrName, ""))
}

// Why returns the reasons for the state of a member, as the node knows them. If several
// members have this name, the answer is about the one that is alive, and the others are
// its Namesakes.
func (c *Client) Why(ctx context.Context, idOrName string) (Why, error) {
	return get[Why](ctx, c, memberPath(idOrName, "/why"))
}

// Discovery returns the results of each discovery provider.
func (c *Client) Discovery(ctx context.Context) (Discovery, error) {
	return get[Discovery](ctx, c, "/v1/discovery")
}

// Doctor finds out why nodes do not find each other. The node examines the peers that
// it knows, and the addresses in join (HOST[:PORT]). This takes some seconds.
func (c *Client) Doctor(ctx context.Context, join ...string) (Diagnosis, error) {
	query := url.Values{}
	if len(join) > 0 {
		query.Set("join", strings.Join(join, ","))
	}
	request := call{method: http.MethodPost, path: withQuery("/v1/doctor", query)}
	return do[Diagnosis](ctx, c, request, doctorTimeout)
}

// Publish sends an event to every node. The name has 1 to 128 bytes without control
// characters, and the payload has at most 8 KiB. The client never sends an event twice.
// If it does not know the result, the error says so.
func (c *Client) Publish(ctx context.Context, name string, payload []byte) (UserEvent, error) {
	request := call{
		method: http.MethodPost, path: "/v1/events/" + escape(name),
		contentType: "application/octet-stream", body: payload,
	}
	return do[UserEvent](ctx, c, request, c.timeout)
}

// Events returns the events that the node still has, the oldest first. If name is not
// empty, it returns only the events with this name.
func (c *Client) Events(ctx context.Context, name string) ([]UserEvent, error) {
	path := "/v1/events"
	if name != "" {
		path += "/" + escape(name)
	}
	list, err := get[struct {
		Events []UserEvent `json:"events"`
	}](ctx, c, path)
	if err != nil {
		return nil, err
	}
	return list.Events, nil
}

// Leave makes the node leave its cluster, and returns when the node has left. The
// process continues in state left until somebody stops it. The request can be repeated.
func (c *Client) Leave(ctx context.Context) (LeaveOutcome, error) {
	request := call{method: http.MethodPost, path: "/v1/leave"}
	return do[LeaveOutcome](ctx, c, request, leaveTimeout)
}

// Forget removes a member for good, and returns its last known state. A member that is
// alive or suspect is removed only with force. If several members have this name, the
// one that failed or left is meant.
func (c *Client) Forget(ctx context.Context, idOrName string, force bool) (Member, error) {
	query := url.Values{}
	if force {
		query.Set("force", "true")
	}
	path := withQuery(memberPath(idOrName, "/forget"), query)
	return do[Member](ctx, c, call{method: http.MethodPost, path: path}, c.timeout)
}

// RecoverShared decides which shared entries stay, after two sides had no contact for
// longer than tombstones are kept.
func (c *Client) RecoverShared(ctx context.Context, choice SharedChoice) (Recovered, error) {
	path := withQuery("/v1/recover", url.Values{"shared": {string(choice)}})
	return do[Recovered](ctx, c, call{method: http.MethodPost, path: path}, c.timeout)
}

// Probe is a question to the health port.
type Probe string

const (
	// Live asks whether the main loop runs.
	Live Probe = "/healthz"
	// Started asks whether the sockets are bound.
	Started Probe = "/startupz"
	// Ready asks whether the node is ready. It is not ready while it is leaving. It first
	// has to meet a peer, or end its first search for other nodes. If it bootstraps with
	// other managers, it also has to know a leader.
	Ready Probe = "/readyz"
)

// Probe asks the health port. The client must have the address of that port. If the
// answer is no, the error is a *Problem with the reason.
func (c *Client) Probe(ctx context.Context, probe Probe) error {
	_, err := get[struct{}](ctx, c, string(probe))
	return err
}

const requestIDHeader = "Dui-Request-Id"

// call is a request that can be sent to any node.
type call struct {
	method, path string
	contentType  string
	headers      map[string]string
	body         []byte
	// Whether the request is idempotent, so that the client may repeat it. GET, PUT and
	// DELETE always are (RFC 9110, section 9.2.2).
	repeatable bool
	// Whether the client must never repeat the request, even if its method is idempotent.
	never bool
	// Whether something ends if the request is late.
	renews bool
	// Whether it is a further round of a wait for a lock, of which a program can have thousands.
	waits bool
	// Whether a follower sends it; see tries.follows.
	follows bool
	// If set, the answer has no limit of size or time, but may pause only for this long.
	pauseMax time.Duration
	// If set, the call can travel in a batch.
	purpose purpose
}

func (r call) isRepeatable() bool {
	if r.never {
		return false
	}
	return r.repeatable || r.method == http.MethodGet || r.method == http.MethodPut || r.method == http.MethodDelete
}

func get[T any](ctx context.Context, c *Client, path string) (T, error) {
	return do[T](ctx, c, call{method: http.MethodGet, path: path}, c.timeout)
}

// do sends a call, and returns the answer. Any node may send it.
func do[T any](ctx context.Context, c *Client, request call, timeout time.Duration) (T, error) {
	ctx, cancel := c.life.bind(ctx)
	defer cancel()
	// Round removes the monotonic time, because the monotonic clock of Go stops while the
	// machine sleeps.
	tries := tries{nodes: c.nodes, began: time.Now().Round(0), follows: request.follows}
	var sent string
	for {
		var answer T
		var err error
		attempt, endTurn := ctx, func() {}
		if request.waits {
			if attempt, endTurn, err = c.awaitTurn(ctx); err != nil {
				return answer, err
			}
		}
		address := c.nodes.address()
		try := func(token string) (T, error) {
			sent = token
			return onceWith[T](attempt, c, token, request, address, timeout)
		}
		if tries.unknown != nil && request.headers[requestIDHeader] != "" {
			// The managers know a request id only together with its caller.
			answer, err = try(sent)
		} else {
			answer, err = authorized(ctx, c, try)
		}
		endTurn()
		if err == nil {
			return answer, nil
		}
		changes := request.method != http.MethodGet
		if changes && tries.areTooLate(err) || !tries.goOn(ctx, address, err, request.isRepeatable()) {
			if changes {
				return answer, c.life.explain(ctx, tries.result(ctx, err))
			}
			return answer, c.life.explain(ctx, tries.resultOfRead(ctx, err))
		}
		c.log.debug(err, "turning from %s to another node", address)
	}
}

func once[T any](ctx context.Context, c *Client, request call, address string, timeout time.Duration) (T, error) {
	// A revocation can end a long wait, so each token gets the whole time.
	return authorized(ctx, c, func(token string) (T, error) {
		return onceWith[T](ctx, c, token, request, address, timeout)
	})
}

func onceWith[T any](ctx context.Context, c *Client, token string, request call, address string, timeout time.Duration) (T, error) {
	var answer T
	if raw, is := any(&answer).(*[]byte); is && request.pauseMax > 0 {
		var err error
		*raw, err = c.download(ctx, token, request, address, timeout)
		return answer, err
	}
	within, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	exchange := c.exchangePlain
	if request.isSmall() && c.nodes.unusable == nil {
		exchange = c.exchangeSmall
	}
	body, err := exchange(within, token, request, address, timeout)
	if err != nil {
		return answer, err
	}
	if raw, is := any(&answer).(*[]byte); is {
		*raw = body
		return answer, nil
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return answer, &Error{Kind: NotUnderstood, Address: address, Why: err.Error(), err: err}
	}
	return answer, nil
}

// exchangePlain returns the body of a success.
func (c *Client) exchangePlain(ctx context.Context, token string, request call, address string, timeout time.Duration) ([]byte, error) {
	response, err := c.sendWith(ctx, token, request, address, timeout)
	if err != nil {
		return nil, err
	}
	return readAll(response, address, timeout)
}

// send returns the response if its status is a success. Otherwise it returns the
// problem as an error. The caller closes the body.
func (c *Client) send(ctx context.Context, request call, address string, timeout time.Duration) (*http.Response, error) {
	return authorized(ctx, c, func(token string) (*http.Response, error) {
		return c.sendWith(ctx, token, request, address, timeout)
	})
}

func (c *Client) sendWith(ctx context.Context, token string, request call, address string, timeout time.Duration) (*http.Response, error) {
	response, err := c.roundTrip(ctx, token, request, address, timeout)
	if err != nil || response.StatusCode/100 == 2 {
		return response, err
	}
	return nil, refusal(response, address, timeout)
}

// roundTrip returns the response, whatever its status is.
func (c *Client) roundTrip(ctx context.Context, token string, request call, address string, timeout time.Duration) (*http.Response, error) {
	if c.nodes.unusable != nil {
		return nil, c.nodes.unusable
	}
	out, err := http.NewRequestWithContext(ctx, request.method, address+request.path, bytes.NewReader(request.body))
	if err != nil {
		return nil, &Error{Kind: BadAddress, Address: address, Why: err.Error(), err: err}
	}
	if request.contentType != "" {
		out.Header.Set("Content-Type", request.contentType)
	}
	for name, value := range request.headers {
		out.Header.Set(name, value)
	}
	if token != "" {
		out.Header.Set("Authorization", "Bearer "+token)
	}
	connections := c.http
	if request.renews {
		connections = c.renewing
	}
	response, err := connections.Do(out)
	if err != nil {
		return nil, failure(err, address, timeout)
	}
	return response, nil
}

// refusal returns the error in a response that is no success.
func refusal(response *http.Response, address string, timeout time.Duration) error {
	body, err := readAll(response, address, timeout)
	if err != nil {
		return err
	}
	return problemIn(response.StatusCode, body, address)
}

func problemIn(status int, body []byte, address string) error {
	problem := new(Problem)
	if err := json.Unmarshal(body, problem); err != nil || problem.Code == "" {
		return &Error{Kind: NotUnderstood, Address: address, Why: "status " + strconv.Itoa(status)}
	}
	return problem
}

func bodyOrProblem(status int, body []byte, address string) ([]byte, error) {
	if status/100 == 2 {
		return body, nil
	}
	return nil, problemIn(status, body, address)
}

func readAll(response *http.Response, address string, timeout time.Duration) ([]byte, error) {
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax+1))
	if err != nil {
		return nil, failure(err, address, timeout)
	}
	if len(body) > answerBytesMax {
		return nil, tooLarge(address)
	}
	return body, nil
}

func tooLarge(address string) error {
	return &Error{Kind: NotUnderstood, Address: address, Why: fmt.Sprintf("an answer of more than %d bytes", answerBytesMax)}
}

// failure returns the error for a request that got no answer.
func failure(err error, address string, timeout time.Duration) error {
	if why := explainTLS(err); why != "" {
		return &Error{Kind: Untrusted, Address: address, Why: why, err: err}
	}
	var dial *net.OpError
	switch {
	case errors.As(err, &dial) && dial.Op == "dial" || errors.Is(err, syscall.ECONNREFUSED):
		return &Error{Kind: Unreachable, Address: address, Why: rootCause(err), err: err}
	case errors.Is(err, context.DeadlineExceeded):
		return &Error{Kind: Timeout, Address: address, Why: timeout.String(), err: err}
	default:
		return &Error{Kind: Broken, Address: address, Why: rootCause(err), err: err}
	}
}

// rootCause returns the innermost error, which names the cause. The errors around it
// only say that something failed.
func rootCause(err error) string {
	for {
		deeper := errors.Unwrap(err)
		if deeper == nil {
			return err.Error()
		}
		err = deeper
	}
}

// baseURL converts an accepted address to the form http://HOST:PORT or
// https://HOST:PORT.
func baseURL(given string) (string, error) {
	bad := func(why string) (string, error) {
		return "", &Error{Kind: BadAddress, Address: given, Why: why}
	}
	text, scheme := strings.TrimRight(given, "/"), "http"
	if begin, rest, found := strings.Cut(text, "://"); found {
		if begin != "http" && begin != "https" {
			return bad("it begins with http:// or https://")
		}
		text, scheme = rest, begin
	}
	if strings.ContainsAny(text, "/?#@ ") {
		return bad("give it without a path")
	}
	host, port, err := net.SplitHostPort(text)
	if err != nil || host == "" {
		return bad("give HOST:PORT or http://HOST:PORT")
	}
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
		return bad("give it with a port")
	}
	// With https, keep localhost, because the certificate may have only this name.
	if strings.EqualFold(host, "localhost") && scheme == "http" {
		host = "127.0.0.1"
	}
	if net.ParseIP(host) == nil && strings.Trim(host, nameCharacters) != "" {
		return bad("address the node by IP or by name")
	}
	return scheme + "://" + net.JoinHostPort(host, port), nil
}

// escape escapes a text, for use as one segment of a path or one value of a query.
func escape(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}

func withQuery(path string, query url.Values) string {
	if len(query) == 0 {
		return path
	}
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	return path + separator + strings.ReplaceAll(query.Encode(), "+", "%20")
}

// milliseconds returns a duration in the form of the API. It is at least 1 ms, because
// 0 has another meaning.
func milliseconds(span time.Duration) string {
	ms := span.Milliseconds()
	if ms < 1 {
		ms = 1
	}
	return strconv.FormatInt(ms, 10) + "ms"
}

func memberPath(idOrName, rest string) string {
	return "/v1/members/" + escape(idOrName) + rest
}
