//! Problem details: errors with a stable code for programs, and advice for people.
//!
//! Source: RFC 9457. `type` is a link to the section of docs/errors.md that explains
//! the cause and the fix. `code` is the name of that section, and is meant for
//! programs.

use std::fmt;

use serde::{Deserialize, Serialize};

/// An error answer, `application/problem+json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Problem {
    /// A link to the explanation of the error.
    #[serde(rename = "type")]
    #[cfg_attr(
        feature = "openapi",
        schema(example = "https://github.com/buming/dui/blob/main/docs/errors.md#member_alive")
    )]
    pub kind: String,
    /// The kind of the error in a few words. All errors with the same `code` have the same title.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What is wrong with this request, and what to do.
    pub detail: String,
    /// The stable code for this kind of error; see docs/errors.md.
    #[cfg_attr(feature = "openapi", schema(example = "member_alive"))]
    pub code: String,
    /// For the code `ambiguous_name`: the ids of all members that match the requested name or id
    /// prefix. For `lock_held`: a key that blocks the lock, although it is no client's place.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ids: Vec<String>,
    /// Only for the code `ack_timeout`: how many members have stored the write durably so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acked: Option<u64>,
}

impl Problem {
    /// A problem with this code. `detail` says what is wrong and what to do.
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        let word = code.as_str();
        Self {
            kind: format!("https://github.com/buming/dui/blob/main/docs/errors.md#{word}"),
            title: code.title().into(),
            status: code.status(),
            detail: detail.into(),
            code: word.into(),
            ids: Vec::new(),
            acked: None,
        }
    }

    /// Whether the problem has this code.
    pub fn is(&self, code: Code) -> bool {
        self.code == code.as_str()
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.detail)
    }
}

macro_rules! codes {
    ($($name:ident = $word:literal, $status:literal, $title:literal;)*) => {
        /// The codes of all errors. The codes never change, because programs depend on them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Code {
            $(#[doc = concat!("`", $word, "` (", $status, "): ", $title, ".")] $name,)*
        }

        impl Code {
            /// All codes, in the order of docs/errors.md.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            /// The string for this code in JSON.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => $word),* }
            }

            /// The HTTP status of errors with this code.
            pub fn status(self) -> u16 {
                match self { $(Self::$name => $status),* }
            }

            fn title(self) -> &'static str {
                match self { $(Self::$name => $title),* }
            }
        }
    };
}

codes! {
    BadParameter = "bad_parameter", 400, "A parameter is not valid";
    BadEventName = "bad_event_name", 400, "The event name is not valid";
    BadKey = "bad_key", 400, "The key is not valid";
    BadContentType = "bad_content_type", 400, "The content type is not valid";
    BadCursor = "bad_cursor", 400, "The cursor is not valid for this request";
    ConditionalWrite = "conditional_write", 400, "Shared entries do not support conditional writes";
    BadBackup = "bad_backup", 400, "The backup cannot be restored";
    BadRequest = "bad_request", 400, "The request cannot be read";
    TlsNeeded = "tls_needed", 400, "The port requires TLS";
    NoToken = "no_token", 401, "A token is needed";
    WrongToken = "wrong_token", 401, "The token is unknown";
    UnknownCertificate = "unknown_certificate", 401, "The certificate is unknown";
    ForbiddenHost = "forbidden_host", 403, "The Host header is not allowed";
    ForbiddenOrigin = "forbidden_origin", 403, "The Origin is not allowed";
    RemoteForbidden = "remote_forbidden", 403, "Only clients on the same host are served";
    RoleTooLow = "role_too_low", 403, "The token does not allow this";
    NotOwner = "not_owner", 403, "The entry belongs to another node";
    UnknownPath = "unknown_path", 404, "There is nothing at this path";
    UnknownQuery = "unknown_query", 404, "No node is waiting for this answer";
    UnknownMember = "unknown_member", 404, "There is no such member";
    UnknownKey = "unknown_key", 404, "There is no entry under this key";
    UnknownLease = "unknown_lease", 404, "There is no such lease";
    WrongMethod = "wrong_method", 405, "The path does not support this method";
    AmbiguousName = "ambiguous_name", 409, "Several members match";
    LockHeld = "lock_held", 409, "Another client holds the lock";
    MemberAlive = "member_alive", 409, "The member is alive";
    ForgetSelf = "forget_self", 409, "A node cannot forget itself";
    NotParted = "not_parted", 409, "There is nothing to recover";
    NotAManager = "not_a_manager", 409, "The node is not a live manager";
    NotAVoter = "not_a_voter", 409, "The manager does not vote";
    NoQuorum = "no_quorum", 409, "The remaining managers would have no quorum";
    HasQuorum = "has_quorum", 409, "The cluster has a quorum";
    HasCluster = "has_cluster", 409, "The manager belongs to a cluster";
    NoCopy = "no_copy", 409, "The manager has no copy of the replicated data";
    NoDataDir = "no_data_dir", 409, "The node has no data directory";
    NotFounding = "not_founding", 409, "There is nothing to abandon";
    Busy = "busy", 409, "Another change of the managers is in progress";
    Compacted = "compacted", 410, "The revision is no longer kept";
    ConditionFailed = "condition_failed", 412, "The condition is not met";
    LockLost = "lock_lost", 412, "The client no longer holds the lock";
    BodyTooLarge = "body_too_large", 413, "The body is too large";
    TooManyRequests = "too_many_requests", 429, "Too many requests per second";
    HeadTooLarge = "head_too_large", 431, "The request headers are too large";
    Internal = "internal", 500, "The node had an internal error";
    ClockAhead = "clock_ahead", 503, "The node's clock is ahead";
    StorageFailed = "storage_failed", 503, "The data directory failed or is gone";
    Leaving = "leaving", 503, "The node is leaving";
    LogStopped = "log_stopped", 503, "The leader's log is stopped";
    NoAnswer = "no_answer", 503, "The leader did not answer";
    NoLeader = "no_leader", 503, "There is no leader";
    NotDone = "not_done", 503, "The leader could not complete the request";
    NotLeader = "not_leader", 503, "The manager is no longer the leader";
    NotMoved = "not_moved", 503, "Leadership has not moved in time";
    NotReady = "not_ready", 503, "The node is not ready";
    OtherCluster = "other_cluster", 503, "The leader belongs to another cluster";
    Overloaded = "overloaded", 503, "The node is overloaded";
    Stalled = "stalled", 503, "The node does not answer in time";
    Stopped = "stopped", 503, "The node has stopped";
    TokensNotRead = "tokens_not_read", 503, "The token file is not valid";
    TooManyWatchers = "too_many_watchers", 503, "Too many streams are open";
    TooManyWrites = "too_many_writes", 503, "Too many writes are waiting";
    OutcomeUnknown = "outcome_unknown", 504, "The outcome of the request is unknown";
    AckTimeout = "ack_timeout", 504, "Too few members stored the write in time";
    EntriesFull = "entries_full", 507, "No memory is left for entries";
    TombstonesFull = "tombstones_full", 507, "No memory is left for tombstones";
    ForgottenFull = "forgotten_full", 507, "No more ids can be forgotten";
    NotStored = "not_stored", 507, "The write could not be stored";
    // New codes go to the end: programs can cast a code to its position.
    ServesNoApi = "serves_no_api", 409, "The manager serves no API";
    BadService = "bad_service", 400, "The instance or its check is not valid";
    UnknownInstance = "unknown_instance", 404, "This node has no such instance";
    InstanceTaken = "instance_taken", 409, "The instance belongs to a process or to the settings";
    TooManyInstances = "too_many_instances", 507, "The node has too many instances or checks";
    InstanceNotStored = "instance_not_stored", 507, "The change is made, but not stored yet";
    BadInvitation = "bad_invitation", 403, "The invitation is not valid";
    Expelled = "expelled", 403, "The host was expelled";
    UnknownInvitation = "unknown_invitation", 404, "There is no such invitation";
    UnknownToken = "unknown_token", 404, "The cluster has no such token";
    TokenExists = "token_exists", 409, "A token has this name";
    OwnFiles = "own_files", 409, "The cluster was not made by dui init";
    RosterFull = "roster_full", 507, "There are too many tokens, invitations or hosts";
    JobSkipped = "job_skipped", 409, "A run began within the cooldown";
    NotDirect = "not_direct", 409, "The connection is not direct";
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_problem_tells_programs_a_code_and_people_the_next_move() {
        let problem = Problem::new(Code::MemberAlive, "'ann' is alive: stop it first");
        let json = serde_json::to_value(&problem).unwrap();
        assert_eq!(json["code"], "member_alive");
        assert_eq!(json["status"], 409);
        assert!(json["type"].as_str().unwrap().ends_with("#member_alive"));
        assert!(json.get("ids").is_none());
        assert!(problem.is(Code::MemberAlive));
    }

    #[test]
    fn every_code_has_its_paragraph_in_the_documentation_and_back() {
        let docs = include_str!("../testdata/errors.md");
        let described: Vec<_> = docs
            .lines()
            .filter_map(|l| l.strip_prefix("### "))
            .collect();
        let codes: Vec<_> = Code::ALL.iter().map(|code| code.as_str()).collect();
        assert_eq!(described, codes);
    }
}
