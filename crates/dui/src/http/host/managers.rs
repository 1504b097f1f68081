//! Managers: asks them for a grant. No secret leaves this host before a manager has proven itself.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use dui_api::trust::{Credentials, JoinRequest, MANAGER_NAME, digest};
use dui_client::{Client, Code, Error};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use prost::Message;
use tokio::time::timeout;

/// After this time, the next manager is asked too.
const STAGGER: Duration = Duration::from_millis(500);
/// Enough for a slow link.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// Returns the first grant that a leader has confirmed, or else the one with the newest keys.
pub(super) async fn ask(
    urls: &[String],
    pin: &[u8],
    source: IpAddr,
    join_request: &JoinRequest,
) -> Result<Credentials, Vec<Error>> {
    let (mut urls, mut asked) = (urls.iter(), FuturesUnordered::new());
    let (mut answers, mut errors) = (Vec::new(), Vec::new());
    loop {
        asked.extend(
            urls.next()
                .map(|url| ask_one(url, pin.into(), source, join_request)),
        );
        match timeout(STAGGER, asked.next()).await {
            Ok(Some(Ok(credentials))) if credentials.token_list.is_some() => {
                return Ok(credentials);
            }
            Ok(Some(Ok(credentials))) => answers.push(credentials),
            Ok(Some(Err(error))) if is_final(&error) => return Err(vec![error]),
            Ok(Some(Err(error))) => errors.push(error),
            Err(_) if answers.is_empty() || urls.len() > 0 => {}
            Ok(None) | Err(_) => {
                return answers
                    .into_iter()
                    .max_by_key(|it| it.standing.step)
                    .ok_or(errors);
            }
        }
    }
}

async fn ask_one(
    url: &str,
    pin: Vec<u8>,
    source: IpAddr,
    join_request: &JoinRequest,
) -> Result<Credentials, Error> {
    let client = Client::new(url)?.pinned(MANAGER_NAME, move |ca| *pin == digest(ca));
    // The certificate of a worker names the address from which it asks.
    let client = client.with_source(source).with_timeout(ANSWER_MAX);
    let client = client.with_names(|name| async move {
        dui_node::addresses_of(&name)
            .await
            .map_err(io::Error::other)
    });
    let answer = client.visit(join_request.encode_to_vec()).await?;
    Credentials::decode(answer).map_err(|why| Error::NotUnderstood {
        address: url.into(),
        why: why.to_string(),
    })
}

/// Whether all managers would say the same.
pub(super) fn is_final(error: &Error) -> bool {
    [Code::BadInvitation, Code::Expelled, Code::RosterFull]
        .into_iter()
        .any(|code| error.is(code))
}

pub(super) fn explain(errors: &[Error]) -> String {
    let cause = |error: &Error| match error {
        Error::Unreachable { address, why } | Error::Broken { address, why } => {
            format!("no manager answers at {address} ({why})")
        }
        Error::Timeout { address, .. } => format!("no manager answers at {address} in time"),
        other => other.to_string(),
    };
    let mut causes: Vec<_> = errors.iter().map(cause).collect();
    causes.dedup();
    causes.join("; ")
}
