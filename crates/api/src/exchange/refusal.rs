//! Refusal: an error that is sent to a client. Each error has a stable code, and uses the JSON
//! format of RFC 9457 ("problem details").

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use dui_client::{Code, Problem};
use dui_node::core::{ForgetError, PublishError, WriteError};
use dui_node::{HandleError, NotDone, WriteFailure};

/// The media type of error responses ("problem details", RFC 9457).
pub(crate) const PROBLEM_JSON: &str = "application/problem+json";

/// A refused request, with the reason. This value is also attached to the response as
/// an extension. The reason is boxed to save memory: refusals are rare, but every
/// handler's `Result` needs room for a refusal.
#[derive(Clone, Debug)]
pub(crate) struct Refusal(Box<Problem>);

impl Refusal {
    pub(crate) fn new(code: Code, detail: impl Into<String>) -> Self {
        Self(Box::new(Problem::new(code, detail)))
    }

    /// Creates the refusal of a lock that `key` blocks.
    pub(crate) fn blocked(detail: String, key: String) -> Self {
        let mut refusal = Self::new(Code::LockHeld, detail);
        refusal.0.ids = vec![key];
        refusal
    }

    /// Creates the refusal for a request that matches several members. `ids` has their ids.
    pub(crate) fn ambiguous(detail: String, ids: Vec<String>) -> Self {
        let mut refusal = Self::new(Code::AmbiguousName, detail);
        refusal.0.ids = ids;
        refusal
    }

    pub(crate) fn into_problem(self) -> Problem {
        *self.0
    }

    /// Encodes the refusal as a complete HTTP response with `connection: close`. Use
    /// this when hyper cannot write the response.
    pub(crate) fn to_http(&self) -> Vec<u8> {
        let Problem { status, title, .. } = &*self.0;
        let body = self.body();
        let head = format!(
            "HTTP/1.1 {status} {title}\r\ncontent-type: {PROBLEM_JSON}\r\n\
             content-length: {}\r\nconnection: close\r\n\r\n",
            body.len()
        );
        [head.into_bytes(), body].concat()
    }

    fn body(&self) -> Vec<u8> {
        // This cannot fail, because JSON can express all of our types.
        serde_json::to_vec(&self.0).unwrap_or_default()
    }

    pub(crate) fn problem(&self) -> &Problem {
        &self.0
    }

    pub(crate) fn status(&self) -> StatusCode {
        let status = StatusCode::from_u16(self.0.status);
        status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

/// Truncates a string from the client for use in an error message. The result is long
/// enough to recognize the string.
pub(crate) fn short(text: &str) -> String {
    text.chars().take(128).collect()
}

impl Refusal {
    /// The refusal for a client that the managers have denied with this code.
    pub(crate) fn denied(code: &str) -> Option<Self> {
        let all = [
            (
                Code::NoToken,
                "the managers serve no client without a token: send a token of their token file, or that of a login; a certificate counts only at a manager; for workers' clients without a token, see --forwarded-role",
            ),
            (
                Code::WrongToken,
                "the managers do not know this token: use one of \"dui token create\", add its line to their token file, or log in again. On a worker, commands need --token-file for this, even as root",
            ),
            (
                Code::RoleTooLow,
                "the managers do not allow this client this request: \"dui rights\" shows its role and its keys",
            ),
        ];
        let found = all.into_iter().find(|(known, _)| known.as_str() == code);
        found.map(|(code, detail)| Self::new(code, detail))
    }
}

/// Code that clients and nodes share has the errors of a client.
#[doc(hidden)]
impl From<Refusal> for dui_client::Error {
    fn from(refusal: Refusal) -> Self {
        Self::Problem(refusal.0)
    }
}

impl From<dui_client::Error> for Refusal {
    fn from(error: dui_client::Error) -> Self {
        match error {
            dui_client::Error::Problem(problem) => Self(problem),
            other => Self::new(Code::Internal, other.to_string()),
        }
    }
}

impl From<HandleError> for Refusal {
    fn from(error: HandleError) -> Self {
        let code = match &error {
            HandleError::Stopped => Code::Stopped,
            HandleError::Publish(PublishError::Name) => Code::BadEventName,
            HandleError::Publish(PublishError::TooLarge { .. }) => Code::BodyTooLarge,
            HandleError::Publish(PublishError::ClockAhead { .. }) => Code::ClockAhead,
            HandleError::Publish(PublishError::Leaving) => Code::Leaving,
            HandleError::Forget(ForgetError::Unknown) => Code::UnknownMember,
            HandleError::Forget(ForgetError::Alive) => Code::MemberAlive,
            HandleError::Forget(ForgetError::Myself) => Code::ForgetSelf,
            HandleError::Forget(ForgetError::Full { .. }) => Code::ForgottenFull,
            HandleError::NotKept { .. } | HandleError::NotDurable { .. } => Code::StorageFailed,
            HandleError::NotParted(_) => Code::NotParted,
            HandleError::NoManagersKey => Code::NotAManager,
            // The error type is defined in another crate, which may add new variants.
            _ => Code::Internal,
        };
        let remedy = match code {
            Code::Stopped | Code::Leaving => ": ask another node",
            Code::MemberAlive | Code::UnknownMember => " (force=true)",
            Code::StorageFailed if matches!(error, HandleError::NotDurable { .. }) => "",
            Code::StorageFailed => "; free some space or repair the disk, or ask another node",
            Code::ClockAhead => ", or publish on another node",
            Code::NotParted => ": ask the node that has \"shared_parted\" in its log",
            Code::BodyTooLarge => ": store it elsewhere and publish a reference to it",
            _ => "",
        };
        Self::new(code, format!("{error}{remedy}"))
    }
}

impl From<WriteFailure> for Refusal {
    fn from(failure: WriteFailure) -> Self {
        let (code, remedy) = match &failure {
            WriteFailure::Unknown => (Code::UnknownKey, ""),
            WriteFailure::Lost(lost) if lost.full => (Code::NotStored, ""),
            WriteFailure::Lost(_) => (Code::StorageFailed, ", or write on another node"),
            WriteFailure::Timeout { .. } => (
                Code::AckTimeout,
                ": the write is not undone, and still spreads to the other members",
            ),
            WriteFailure::Refused(error) => match error {
                WriteError::TooLarge { .. } => (
                    Code::BodyTooLarge,
                    ": store it elsewhere and share a reference to it",
                ),
                WriteError::ContentType { .. } => (Code::BadContentType, ""),
                WriteError::Full { .. } => (Code::EntriesFull, " (--shared-memory)"),
                WriteError::TombstonesFull { .. } => (
                    Code::TombstonesFull,
                    " (--tombstone-memory, --tombstone-life); puts without a ttl still work",
                ),
                WriteError::ClockAhead { .. } => (Code::ClockAhead, ", or write on another node"),
                WriteError::Busy { .. } => (Code::TooManyWrites, ""),
                WriteError::Leaving => (Code::Leaving, ": ask another node"),
                // The error type is defined in another crate, which may add new variants.
                _ => (Code::Internal, ""),
            },
        };
        let mut refusal = Self::new(code, format!("{failure}{remedy}"));
        if let WriteFailure::Timeout { acked } = failure {
            refusal.0.acked = Some(acked as u64);
        }
        refusal
    }
}

impl From<NotDone> for Refusal {
    /// Converts an error from the leader. The leader might run another version of dui, and send an
    /// error code that this node does not know. So the error message of the leader is passed on
    /// unchanged.
    fn from(NotDone { code, why }: NotDone) -> Self {
        if let Some(denied) = Self::denied(&code) {
            return denied;
        }
        let of_managers = [
            Code::UnknownMember,
            Code::MemberAlive,
            Code::ForgetSelf,
            Code::ForgottenFull,
            Code::NotAManager,
            Code::NotAVoter,
            Code::ServesNoApi,
            Code::NoQuorum,
            Code::BadBackup,
            Code::HasQuorum,
            Code::HasCluster,
            Code::NoCopy,
            Code::NoDataDir,
            Code::NotFounding,
            Code::Leaving,
            Code::Busy,
            Code::LogStopped,
            Code::NoAnswer,
            Code::NoLeader,
            Code::OutcomeUnknown,
            Code::NotLeader,
            Code::OtherCluster,
            Code::Stopped,
        ];
        let known = of_managers.into_iter().find(|it| it.as_str() == code);
        let code = known.unwrap_or(Code::NotDone);
        let what = match code {
            Code::NoLeader => "nobody leads: ",
            _ => "",
        };
        Self::new(code, format!("{what}{why}"))
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = self.status();
        let mut response = (status, self.body()).into_response();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON));
        if matches!(
            status,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        ) {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response.extensions_mut().insert(self);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_problem_details_and_says_when_to_try_again() {
        let response = Refusal::from(HandleError::Publish(PublishError::Leaving)).into_response();
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(response.headers()[CONTENT_TYPE], PROBLEM_JSON);
        assert_eq!(response.headers()[RETRY_AFTER], "1");

        let lasting = Refusal::from(HandleError::Forget(ForgetError::Alive)).into_response();
        assert_eq!(lasting.status(), StatusCode::CONFLICT);
        assert!(!lasting.headers().contains_key(RETRY_AFTER));
    }

    #[test]
    fn a_client_that_sends_too_much_is_told_when_to_go_on() {
        let response = Refusal::new(Code::TooManyRequests, "").into_response();
        assert_eq!(response.status(), StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(response.headers()[RETRY_AFTER], "1");
    }

    #[test]
    fn a_client_without_a_valid_token_is_told_the_scheme() {
        for code in [Code::NoToken, Code::WrongToken] {
            let response = Refusal::new(code, "").into_response();
            assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
            assert_eq!(response.headers()[WWW_AUTHENTICATE], "Bearer");
        }
        let known = Refusal::new(Code::RoleTooLow, "").into_response();
        assert_eq!(known.status(), StatusCode::FORBIDDEN);
        assert!(!known.headers().contains_key(WWW_AUTHENTICATE));
    }

    #[test]
    fn what_the_managers_refuse_has_its_code_and_a_word_of_the_future_one_too() {
        let refused = |code: &str| {
            Refusal::from(NotDone {
                code: code.into(),
                why: "because".into(),
            })
        };
        for (word, code, status) in [
            ("no_leader", Code::NoLeader, 503),
            ("not_a_voter", Code::NotAVoter, 409),
            ("busy", Code::Busy, 409),
            ("log_stopped", Code::LogStopped, 503),
            ("not_done", Code::NotDone, 503),
            ("outcome_unknown", Code::OutcomeUnknown, 504),
            ("on_holiday", Code::NotDone, 503),
            // `internal` is a valid code, but the managers never send it. So it is
            // treated like an unknown code.
            ("internal", Code::NotDone, 503),
        ] {
            let refusal = refused(word);
            assert!(refusal.problem().is(code), "{word}: {refusal:?}");
            assert_eq!(refusal.problem().status, status, "{word}");
            assert!(refusal.problem().detail.ends_with("because"));
        }
        let response = refused("no_leader").into_response();
        assert_eq!(response.headers()[RETRY_AFTER], "1");
        // With `outcome_unknown`, the change may already have been applied. So the
        // response must not advise the client to retry.
        let response = refused("outcome_unknown").into_response();
        assert!(!response.headers().contains_key(RETRY_AFTER));
    }
}
