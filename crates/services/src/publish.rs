//! Publish: writes the agent's publications as shared entries.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use dui_catalog::{ENTRY_LIFE, Publication};
use dui_node::core::{Acks, WriteError};
use dui_node::{SharedWrite, WriteFailure};
use tokio::sync::{mpsc, oneshot};

use crate::follow::CatchUp;
use crate::state::State;

const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Publishes whatever changes. Never returns.
pub(crate) async fn publish(state: &State, catch_ups: mpsc::Sender<CatchUp>) {
    let warn = |error: &str| {
        tracing::warn!(
            target: "dui", event = "instances_not_published", error,
            remedy = "all nodes show an old state of this node's instances until it can write shared entries; it keeps trying",
        );
    };
    state
        .publishing
        .work(
            state.node.duty("publish its instances"),
            || round(state, &catch_ups),
            warn,
        )
        .await;
}

async fn round(state: &State, catch_ups: &mpsc::Sender<CatchUp>) -> Result<(), String> {
    let publications = state.input(|agent, _| agent.take_writes());
    let mut refusals = Vec::new();
    if !publications.is_empty() {
        let writes = publications.iter().map(write).collect();
        let results = state.node.write(writes, Acks::Here, WRITE_TIMEOUT).await;
        let results = results.map_err(|error| error.to_string())?;
        // The reason of a failure makes an entry grow. A deletion has room even in a full store.
        let failed = publications.iter().zip(&results).filter(|(it, result)| {
            !it.is_healthy && matches!(result, Err(WriteFailure::Refused(WriteError::Full { .. })))
        });
        let deletions: Vec<_> = failed
            .map(|(it, _)| SharedWrite::Delete {
                key: it.key.clone(),
            })
            .collect();
        if !deletions.is_empty() {
            _ = state.node.write(deletions, Acks::Here, WRITE_TIMEOUT).await;
        }
        refusals.extend(results.into_iter().filter_map(Result::err));
        refusals.retain(|it| *it != WriteFailure::Unknown);
        // The next round compares with the catalog, and a client expects to read its own write.
        let (catch_up, caught_up) = oneshot::channel();
        _ = catch_ups.send(catch_up).await;
        _ = caught_up.await;
        let mut agent = state.agent();
        publications
            .iter()
            .for_each(|it| agent.check_again(&it.key));
    }
    state.unpublished.store(refusals.len(), Relaxed);
    refusals
        .first()
        .map_or(Ok(()), |error| Err(error.to_string()))
}

fn write(publication: &Publication) -> SharedWrite {
    let key = publication.key.clone();
    match publication.value.clone() {
        Some(value) => SharedWrite::Put {
            key,
            value,
            content_type: None,
            ttl: Some(ENTRY_LIFE),
        },
        None => SharedWrite::Delete { key },
    }
}
