//! Managers: sends them the requests of a round. No secret leaves this host before a manager has
//! proven itself.

use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use dui_api::App;
use dui_client::{Client, Error};
use dui_trust::certificate::MANAGER_NAME;
use dui_trust::host::round::{Ask, Cause, Failure, Manager, Reply};
use dui_trust::messages::Credentials;
use dui_trust::secrets::digest;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use prost::Message;

/// Enough for a slow link.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The open requests of the latest round.
pub(super) struct Managers {
    /// The digest of the CA's certificate.
    pin: Vec<u8>,
    /// `None` before the node runs.
    own: Option<App>,
    round: u64,
    open: FuturesUnordered<BoxFuture<'static, Reply>>,
}

impl Managers {
    pub(super) fn new(pin: Vec<u8>, own: Option<App>) -> Self {
        Self {
            pin,
            own,
            round: 0,
            open: FuturesUnordered::new(),
        }
    }

    /// The certificate of a worker names the address from which it asks: `source`, or else the one
    /// that the system chooses.
    pub(super) fn ask(&mut self, ask: Ask, source: Option<IpAddr>) {
        let Ask {
            round,
            manager,
            request,
        } = ask;
        if round != self.round {
            (self.round, self.open) = (round, FuturesUnordered::new());
        }
        let (pin, own) = (self.pin.clone(), self.own.clone());
        let asking = async move {
            let result = match (&manager, own) {
                (Manager::At(url), _) => {
                    visit(url, pin, source, round, request.encode_to_vec()).await
                }
                (Manager::Own, Some(app)) => app.issue_own(request).await.map_err(Error::Problem),
                (Manager::Own, None) => unreachable!("only a running node asks itself"),
            };
            let result = result.map_err(failure);
            Reply {
                round,
                manager,
                result,
            }
        };
        self.open.push(asking.boxed());
    }

    /// Can be cancelled.
    pub(super) async fn reply(&mut self) -> Reply {
        match self.open.next().await {
            Some(reply) => reply,
            None => pending().await,
        }
    }
}

async fn visit(
    url: &str,
    pin: Vec<u8>,
    source: Option<IpAddr>,
    round: u64,
    request: Vec<u8>,
) -> Result<Credentials, Error> {
    let mut client = Client::new(url)?.pinned(MANAGER_NAME, move |ca| *pin == digest(ca));
    if let Some(source) = source {
        client = client.with_source(source);
    }
    let has_others = Arc::new(AtomicBool::new(false));
    let noted = has_others.clone();
    let client = client.with_timeout(ANSWER_MAX).with_names(move |name| {
        let noted = noted.clone();
        async move {
            let mut all = dui_node::addresses_of(&name)
                .await
                .map_err(io::Error::other)?;
            // A name may lead to workers too, so each round begins at another address.
            noted.store(all.len() > 1, Relaxed);
            all.sort();
            let first = round as usize % all.len().max(1);
            all.rotate_left(first);
            Ok(all)
        }
    });
    let answer = client.visit(request).await.map_err(|error| match error {
        Error::Untrusted { address, why } if has_others.load(Relaxed) => {
            Error::Unreachable { address, why }
        }
        other => other,
    });
    Credentials::decode(answer?).map_err(|why| Error::NotUnderstood {
        address: url.into(),
        why: why.to_string(),
    })
}

fn failure(error: Error) -> Failure {
    let cause = error
        .code()
        .and_then(Cause::of_code)
        .unwrap_or(match error {
            Error::Unreachable { .. } => Cause::Unreached,
            _ if error.may_pass() => Cause::Passing,
            _ => Cause::WrongAddress,
        });
    let text = match error {
        Error::Unreachable { address, why } | Error::Broken { address, why } => {
            format!("no manager answers at {address} ({why})")
        }
        Error::Timeout { address, .. } => format!("no manager answers at {address} in time"),
        other => other.to_string(),
    };
    Failure { cause, text }
}
