//! Write options: how many members must store a write, and how long to wait for
//! them.

use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use axum::http::request::Parts;
use dui_client::{Code, parse_duration};
use dui_node::core::Acks;
use dui_node::{SharedWrite, WriteResult};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::app::App;
use crate::exchange::ask::{ask, ask_within};
use crate::exchange::extract::Query;
use crate::exchange::refusal::Refusal;

/// The default time to wait until other members have stored a write.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The longest wait that a request can ask for.
const TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// After the timeout of a write has expired, the API waits this much longer for the node. If the
/// node has not answered by then, the API reports that the node is stalled.
const MARGIN: Duration = Duration::from_secs(3);
/// The longest time to live of a shared entry: 100 years.
pub const TTL_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The parameters of a write.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct WriteQuery {
    /// How many members must store the write durably before the answer is sent. The number
    /// includes this node. `all` means all members that are alive.
    #[param(example = "2")]
    ack: Option<String>,
    /// The longest time to wait until other members have stored the write, with a unit:
    /// `500ms`, `5s`. The default is `5s`, the maximum `60s`.
    #[param(example = "5s")]
    timeout: Option<String>,
    /// How long the entry exists, with a unit: `30s`, `1h`. Default: until it is
    /// deleted. Only for puts.
    #[param(example = "30s")]
    ttl: Option<String>,
    /// [`crate::exchange::target`] reads this parameter.
    #[serde(rename = "key")]
    #[param(ignore)]
    _key: Option<String>,
}

/// How many members must store a write, and how long to wait for them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    acks: Acks,
    timeout: Duration,
    pub(crate) ttl: Option<Duration>,
}

impl<S: Send + Sync> FromRequestParts<S> for Options {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        refuse_conditions(&parts.headers)?;
        if parts.uri.query().is_none() {
            return WriteQuery::default().options();
        }
        let Query(query) = Query::<WriteQuery>::from_request_parts(parts, state).await?;
        query.options()
    }
}

impl WriteQuery {
    fn options(&self) -> Result<Options, Refusal> {
        let bad = |detail: &str| Refusal::new(Code::BadParameter, detail);
        let acks = match self.ack.as_deref() {
            None => Acks::Here,
            Some("all") => Acks::All,
            Some(text) => match text.parse() {
                Ok(1) => Acks::Here,
                Ok(count @ 2..) => Acks::Count(count),
                _ => return Err(bad("ack must be a number (1 or higher) or all")),
            },
        };
        let duration = |text: &Option<String>| text.as_deref().map(parse_duration);
        let timeout = match duration(&self.timeout) {
            None => TIMEOUT,
            Some(Some(timeout)) if timeout <= TIMEOUT_MAX => timeout,
            Some(_) => {
                return Err(bad(
                    "timeout must be a duration such as 500ms or 5s, at most 60s",
                ));
            }
        };
        let ttl = match duration(&self.ttl) {
            None => None,
            Some(Some(ttl)) if !ttl.is_zero() && ttl <= TTL_MAX => Some(ttl),
            Some(_) => {
                return Err(bad(
                    "ttl must be a duration such as 30s or 1h, at most 100 years",
                ));
            }
        };
        Ok(Options { acks, timeout, ttl })
    }
}

/// Sends writes to the node, and waits for their results.
pub(crate) async fn write(
    app: &App,
    writes: Vec<SharedWrite>,
    options: Options,
) -> Result<Vec<WriteResult>, Refusal> {
    let Options { acks, timeout, .. } = options;
    // The main loop is first come, first served. So it gets few batches at a time.
    let turn = match writes.len() {
        ..=1 => None,
        count => Some(app.batch_turn(count).await),
    };
    let taken = async {
        if let Some(_turn) = turn {
            // The loop answers in order. The turn must not last until other nodes have confirmed.
            _ = Box::pin(ask(app.handle().this())).await;
        }
    };
    let written = ask_within(timeout + MARGIN, app.handle().write(writes, acks, timeout));
    futures_util::future::join(written, taken).await.0
}

/// Returns a refusal if the request has a condition, such as `If-Match`. Shared entries do not
/// support conditions, and ignoring a condition could do harm.
fn refuse_conditions(headers: &HeaderMap) -> Result<(), Refusal> {
    let conditions = [IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE];
    match conditions.iter().find(|name| headers.contains_key(*name)) {
        None => Ok(()),
        Some(name) => Err(Refusal::new(
            Code::ConditionalWrite,
            format!(
                "{name}: all nodes can write a shared entry at the same time, so no node can check a condition: leave the header out, or use consistent entries (/v1/consistent)"
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn options(ack: &str, timeout: &str, ttl: &str) -> Result<Options, Refusal> {
        let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let query = WriteQuery {
            ack: given(ack),
            timeout: given(timeout),
            ttl: given(ttl),
            _key: None,
        };
        query.options()
    }

    #[test]
    fn a_write_waits_for_whom_and_as_long_as_it_says() {
        let plain = options("", "", "").unwrap();
        assert_eq!(
            (plain.acks, plain.timeout, plain.ttl),
            (Acks::Here, TIMEOUT, None)
        );
        let careful = options("all", "1m", "1h").unwrap();
        assert_eq!(careful.acks, Acks::All);
        assert_eq!(careful.timeout, Duration::from_secs(60));
        assert_eq!(careful.ttl, Some(Duration::from_secs(3_600)));
        assert_eq!(options("1", "", "").unwrap().acks, Acks::Here);
        assert_eq!(options("3", "", "").unwrap().acks, Acks::Count(3));
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        for (ack, timeout, ttl) in [
            ("0", "", ""),
            ("-1", "", ""),
            ("some", "", ""),
            ("", "5", ""),
            ("", "61s", ""),
            ("", "", "30"),
            ("", "", "0s"),
            ("", "", "40000d"),
        ] {
            let refusal = options(ack, timeout, ttl).unwrap_err();
            assert!(
                refusal.problem().is(Code::BadParameter),
                "{ack} {timeout} {ttl}"
            );
        }
    }
}
