package dui

import (
	"encoding/json"
	"time"
)

// MemberState is the state of a member, as the asked node sees it.
type MemberState string

// The states of a member. A member leaves by choice. Others observe that it has failed.
const (
	Alive   MemberState = "alive"
	Suspect MemberState = "suspect"
	Failed  MemberState = "failed"
	Left    MemberState = "left"
)

// Member is a node as others see it. For a moment, two nodes may have different views.
// If the states of a member differ, the one with the higher Incarnation is newer.
type Member struct {
	ID          string            `json:"id"`
	Name        string            `json:"name"`
	Role        string            `json:"role"`
	Address     string            `json:"address"`
	State       MemberState       `json:"state"`
	Incarnation uint64            `json:"incarnation"`
	Messages    uint64            `json:"messages"`
	Version     string            `json:"version"`
	Tags        map[string]string `json:"tags"`
	// RTTMillis is the round trip in ms. It is nil if there is no measurement yet.
	RTTMillis *float64 `json:"rtt_ms"`
	// Since is the time when the present state began, by the asked node's clock.
	Since time.Time `json:"since"`
}

// SelfInfo is the state of the asked node.
type SelfInfo struct {
	Member
	Cluster        string  `json:"cluster"`
	Run            string  `json:"run"`
	MessageCounter uint64  `json:"message_counter"`
	Revision       uint64  `json:"revision"`
	Key            *string `json:"key"`
	Awareness      uint32  `json:"awareness"`
	View           string  `json:"view"`
	Leaving        bool    `json:"leaving"`
	ClientAddress  string  `json:"client_address"`
	HealthAddress  string  `json:"health_address"`
	// Insecure says whether the node was started with --insecure and without a cluster
	// key.
	Insecure bool `json:"insecure"`
	// APIInsecure says whether the node was started with --api-insecure. Then every host
	// that reaches its API can use it without a token.
	APIInsecure bool `json:"api_insecure"`
}

// Why has the state of a member, and its history, as one node knows them.
type Why struct {
	Member    Member     `json:"member"`
	Awareness uint32     `json:"awareness"`
	Story     []WhyEntry `json:"story"`
	// Namesakes are the other members with the same name, if the request has a name. To
	// ask for one of them, use its id.
	Namesakes []Member `json:"namesakes,omitempty"`
}

// WhyEntry is one event in the history of a member.
type WhyEntry struct {
	At     time.Time `json:"at"`
	What   string    `json:"what"`
	By     *string   `json:"by"`
	Detail string    `json:"detail"`
}

// LeaveOutcome is the result of a leave. Wanted peers should confirm it, and Acked
// peers have done so.
type LeaveOutcome struct {
	State  MemberState `json:"state"`
	Acked  uint64      `json:"acked"`
	Wanted uint64      `json:"wanted"`
}

// Discovery has the results of each provider, and the addresses at which no node
// answers any more.
type Discovery struct {
	Providers []ProviderInfo `json:"providers"`
	Lost      []string       `json:"lost"`
}

// ProviderInfo is a way to find nodes, with its results. State is working, waiting or
// failing.
type ProviderInfo struct {
	Name   string     `json:"name"`
	Detail string     `json:"detail"`
	State  string     `json:"state"`
	Error  *string    `json:"error"`
	Found  uint64     `json:"found"`
	Heard  uint64     `json:"heard"`
	Last   *time.Time `json:"last"`
}

// Diagnosis is the result of an examination. Findings are problems, and Notes are not.
type Diagnosis struct {
	Healthy  bool      `json:"healthy"`
	Findings []Finding `json:"findings"`
	Notes    []Finding `json:"notes"`
	Checks   []Check   `json:"checks"`
}

// Finding is a problem and its remedy; see docs/health.md.
type Finding struct {
	Code    string `json:"code"`
	Subject string `json:"subject"`
	Detail  string `json:"detail"`
	Remedy  string `json:"remedy"`
}

// Check is one test of an examination. State is ok, wrong or skipped.
type Check struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	State   string `json:"state"`
	Detail  string `json:"detail"`
}

// UserEvent is an event that a client has published. All nodes list events in the same
// order: by Timestamp, and then by Origin.
type UserEvent struct {
	// Version is Timestamp and Origin as one text. It sorts in the order of the events.
	Version   string
	Timestamp uint64
	At        time.Time
	Origin    string
	Name      string
	Payload   []byte
	// Replayed says whether the event was published before the asked node started. An
	// earlier run of the node may already have sent it.
	Replayed bool
}

// UnmarshalJSON reads the JSON of the API. A payload is text, or base64 if it is not
// UTF-8.
func (e *UserEvent) UnmarshalJSON(data []byte) error {
	var wire struct {
		Version       string    `json:"version"`
		Timestamp     uint64    `json:"timestamp"`
		At            time.Time `json:"at"`
		Origin        string    `json:"origin"`
		Name          string    `json:"name"`
		Replayed      bool      `json:"replayed"`
		Payload       *string   `json:"payload"`
		PayloadBase64 []byte    `json:"payload_base64"`
	}
	if err := json.Unmarshal(data, &wire); err != nil {
		return err
	}
	*e = UserEvent{wire.Version, wire.Timestamp, wire.At, wire.Origin, wire.Name, bytesOf(wire.Payload, wire.PayloadBase64), wire.Replayed}
	return nil
}

func bytesOf(text *string, base64 []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return base64
}
