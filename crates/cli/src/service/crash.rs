//! Crash: a command of `dui service run` that has crashed stays in the catalog, as critical.
//!
//! Otherwise a service whose processes have all crashed would look like one that nobody wants. What
//! stays is an ordinary registration, so the next run replaces it, and a client can remove it.

use std::time::Duration;

use dui_client::{Client, Code, Error, Instance, Registration, ServiceCheck, ServiceQuery};
use nix::sys::signal::Signal;
use tokio::time::sleep;

use crate::exec::End;

/// The id of the check that marks a crash begins with this.
const MARK: &str = "crash:";
const RETRY: Duration = Duration::from_millis(20);

/// An end by SIGTERM or SIGINT is somebody's wish, also as a shell reports it.
pub(super) fn is_crash(end: End) -> bool {
    let wished = [Signal::SIGTERM, Signal::SIGINT].map(|it| End::Signal(it as i32).code());
    end.code() != 0 && !wished.contains(&end.code())
}

/// Waits until the node has noticed that the instance is no longer held.
pub(super) async fn record(
    client: &Client,
    (registration, id): (&Registration, &str),
    end: End,
    is_remote: bool,
) -> Result<(), Error> {
    let (mut crashed, mut check) = (registration.clone(), ServiceCheck::default());
    check.id = Some(format!(
        "{MARK}{:.16}",
        blake3::hash(id.as_bytes()).to_hex().as_str()
    ));
    check.ttl = Some("8760h".into());
    // The next run of a remote process may come to another node, and cannot replace this.
    check.deregister_after = is_remote.then(|| "1h".into());
    crashed.checks = vec![check];
    while let Err(error) = client.register(&crashed).await {
        if !error.is(Code::InstanceTaken) && !error.may_pass() {
            return Err(error);
        }
        sleep(RETRY).await;
    }
    let note = format!("its process has ended with {end}");
    client.heartbeat(id, "critical", &note).await.map(drop)
}

/// The id of a crashed instance at this node that `id` replaces. A container or a port can be new at
/// each start, and its crashes must not fill the node.
pub(super) async fn predecessor(client: &Client, name: &str, id: &str) -> Option<String> {
    let mut query = ServiceQuery::default();
    query.name = Some(name.into());
    let (node, mut all) = (
        client.this().await.ok()?.member.id,
        client.services(&query).await.ok()?.instances,
    );
    let has_crashed = |it: &Instance| it.checks.iter().any(|check| check.id.starts_with(MARK));
    all.retain(|it| it.node_id == node && has_crashed(it));
    all.iter().all(|it| it.id != id).then_some(all.pop()?.id)
}
