package dui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

// Kind says what a failed request may have changed.
type Kind int

const (
	// BadAddress means that the address is not valid, or that the client has several
	// addresses and the request concerns one node. The client has sent nothing.
	BadAddress Kind = iota + 1
	// Unreachable means that no node answers at this address. Nothing has changed.
	Unreachable
	// Timeout means that there was no answer in time. The node may have carried out the
	// request or not.
	Timeout
	// Broken means that the connection has broken. The node may have carried out the
	// request or not.
	Broken
	// NotUnderstood means that the answer does not come from a node, or comes from a
	// version that this client does not understand.
	NotUnderstood
	// Untrusted means that the TLS handshake with the node has failed. Nothing has
	// changed.
	Untrusted
)

// Error means that a request got no answer from a node. If the node refused the
// request, the error is a *Problem.
type Error struct {
	Kind Kind
	// Address is the base URL of the node, or the invalid address.
	Address string
	// Why is the error message of the system, or says what is wrong with the address.
	Why string
	err error
	// If set, it replaces the advice of the Kind, which would mislead.
	text string
	// Whether the program has ended the call, by its context or by Close.
	isInterrupted bool
}

// interrupted returns the error of a call that the program has ended. No node is at fault.
func interrupted(kind Kind, address string, cause error) error {
	text := cause.Error()
	switch cause {
	case context.Canceled:
		text = "the context of the call was cancelled"
	case context.DeadlineExceeded:
		text = "the deadline of the call's context has passed"
	}
	return &Error{Kind: kind, Address: address, Why: cause.Error(), err: cause, text: text, isInterrupted: true}
}

func (e *Error) Error() string {
	if e.text != "" {
		return e.text
	}
	switch e.Kind {
	case BadAddress:
		return fmt.Sprintf("'%s' is not an address of a node: %s, for example http://127.0.0.1:7777", e.Address, e.Why)
	case Unreachable:
		return fmt.Sprintf("no node answers at %s (%s): is dui running? start it with \"dui run\"", e.Address, e.Why)
	case Timeout:
		return fmt.Sprintf("the node at %s did not answer within %s: it may be overloaded or stopped; try again, or ask another node", e.Address, e.Why)
	case Broken:
		return fmt.Sprintf("the connection to %s broke off (%s): try again, and check that this is a client port", e.Address, e.Why)
	case Untrusted:
		return fmt.Sprintf("no TLS connection to %s: %s", e.Address, e.Why)
	default:
		return fmt.Sprintf("%s answers, but not like a dui node (%s): check the address and the port", e.Address, e.Why)
	}
}

// Unwrap returns the cause, such as a net.OpError or the error of the context.
func (e *Error) Unwrap() error { return e.err }

// Problem is the error answer of a node, application/problem+json (RFC 9457).
type Problem struct {
	// Type is a link to the explanation of the error.
	Type string `json:"type"`
	// Title is the kind of the error in a few words. It is the same for all errors with
	// one code.
	Title string `json:"title"`
	// Status is the HTTP status.
	Status int `json:"status"`
	// Detail says what is wrong with this request, and what to do.
	Detail string `json:"detail"`
	// Code is the stable word for this kind of error; see docs/errors.md.
	Code Code `json:"code"`
	// IDs is set with CodeAmbiguousName. It has the ids of the members with this name. With
	// CodeLockHeld, it has the key that blocks the lock, if that key is no client's place.
	IDs []string `json:"ids,omitempty"`
	// Acked is set with CodeAckTimeout. It says how many members have stored the write
	// durably so far.
	Acked *uint64 `json:"acked,omitempty"`
}

func (p *Problem) Error() string { return p.Detail }

// Code is the stable word for a kind of error. docs/errors.md explains each code.
type Code string

// The codes of all errors of a node.
const (
	CodeBadParameter       Code = "bad_parameter"
	CodeBadEventName       Code = "bad_event_name"
	CodeBadKey             Code = "bad_key"
	CodeBadContentType     Code = "bad_content_type"
	CodeBadCursor          Code = "bad_cursor"
	CodeConditionalWrite   Code = "conditional_write"
	CodeBadBackup          Code = "bad_backup"
	CodeBadRequest         Code = "bad_request"
	CodeTLSNeeded          Code = "tls_needed"
	CodeNoToken            Code = "no_token"
	CodeWrongToken         Code = "wrong_token"
	CodeUnknownCertificate Code = "unknown_certificate"
	CodeForbiddenHost      Code = "forbidden_host"
	CodeForbiddenOrigin    Code = "forbidden_origin"
	CodeRemoteForbidden    Code = "remote_forbidden"
	CodeRoleTooLow         Code = "role_too_low"
	CodeNotOwner           Code = "not_owner"
	CodeUnknownPath        Code = "unknown_path"
	CodeUnknownQuery       Code = "unknown_query"
	CodeUnknownMember      Code = "unknown_member"
	CodeUnknownKey         Code = "unknown_key"
	CodeUnknownLease       Code = "unknown_lease"
	CodeWrongMethod        Code = "wrong_method"
	CodeAmbiguousName      Code = "ambiguous_name"
	CodeLockHeld           Code = "lock_held"
	CodeMemberAlive        Code = "member_alive"
	CodeForgetSelf         Code = "forget_self"
	CodeNotParted          Code = "not_parted"
	CodeNotAManager        Code = "not_a_manager"
	CodeNotAVoter          Code = "not_a_voter"
	CodeNoQuorum           Code = "no_quorum"
	CodeHasQuorum          Code = "has_quorum"
	CodeHasCluster         Code = "has_cluster"
	CodeNoCopy             Code = "no_copy"
	CodeNoDataDir          Code = "no_data_dir"
	CodeNotFounding        Code = "not_founding"
	CodeBusy               Code = "busy"
	CodeCompacted          Code = "compacted"
	CodeConditionFailed    Code = "condition_failed"
	CodeLockLost           Code = "lock_lost"
	CodeBodyTooLarge       Code = "body_too_large"
	CodeTooManyRequests    Code = "too_many_requests"
	CodeHeadTooLarge       Code = "head_too_large"
	CodeInternal           Code = "internal"
	CodeClockAhead         Code = "clock_ahead"
	CodeStorageFailed      Code = "storage_failed"
	CodeLeaving            Code = "leaving"
	CodeLogStopped         Code = "log_stopped"
	CodeNoAnswer           Code = "no_answer"
	CodeNoLeader           Code = "no_leader"
	CodeNotDone            Code = "not_done"
	CodeNotLeader          Code = "not_leader"
	CodeNotMoved           Code = "not_moved"
	CodeNotReady           Code = "not_ready"
	CodeOtherCluster       Code = "other_cluster"
	CodeOverloaded         Code = "overloaded"
	CodeStalled            Code = "stalled"
	CodeStopped            Code = "stopped"
	CodeTokensNotRead      Code = "tokens_not_read"
	CodeTooManyWatchers    Code = "too_many_watchers"
	CodeTooManyWrites      Code = "too_many_writes"
	CodeOutcomeUnknown     Code = "outcome_unknown"
	CodeAckTimeout         Code = "ack_timeout"
	CodeEntriesFull        Code = "entries_full"
	CodeTombstonesFull     Code = "tombstones_full"
	CodeForgottenFull      Code = "forgotten_full"
	CodeNotStored          Code = "not_stored"
	CodeServesNoAPI        Code = "serves_no_api"
	CodeBadService         Code = "bad_service"
	CodeUnknownInstance    Code = "unknown_instance"
	CodeInstanceTaken      Code = "instance_taken"
	CodeTooManyInstances   Code = "too_many_instances"
	CodeInstanceNotStored  Code = "instance_not_stored"
	CodeBadInvitation      Code = "bad_invitation"
	CodeExpelled           Code = "expelled"
	CodeUnknownInvitation  Code = "unknown_invitation"
	CodeUnknownToken       Code = "unknown_token"
	CodeTokenExists        Code = "token_exists"
	CodeOwnFiles           Code = "own_files"
	CodeRosterFull         Code = "roster_full"
	CodeJobSkipped         Code = "job_skipped"
	CodeNotDirect          Code = "not_direct"
)

// CodeOf returns the code of a refused request. If the error is not from a node, the
// code is empty.
func CodeOf(err error) Code {
	var problem *Problem
	if errors.As(err, &problem) {
		return problem.Code
	}
	return ""
}

// MayPass returns whether the same call may succeed later, without a change: no node has answered,
// or the node is busy or has no leader. It is false for a wrong token, a missing right or a bad
// request, and if the context or Close has ended the call.
//
// As the argument failed of a follower, it goes on in an outage, and ends after other errors.
func MayPass(err error) bool {
	var problem *Problem
	if errors.As(err, &problem) {
		// The status 507 is an exception. It means that there is no memory for entries.
		return problem.Status == http.StatusTooManyRequests || problem.Status >= 500 && problem.Status <= 504
	}
	var failed *Error
	if !errors.As(err, &failed) || failed.isInterrupted {
		return false
	}
	return failed.Kind == Unreachable || failed.Kind == Timeout || failed.Kind == Broken
}

func kindOf(err error) Kind {
	var failed *Error
	if errors.As(err, &failed) {
		return failed.Kind
	}
	return 0
}
