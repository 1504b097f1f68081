//! Follow: feeds the agent with the node's events and with time, and starts and stops checks.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dui_catalog::{Agent, PREFIX};
use dui_node::{EventStream, HandleError, NodeEvent};
use futures_util::StreamExt;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

use crate::checks;
use crate::state::{Stage, State};

/// How many entries the node's loop copies in one step.
const PAGE: usize = 1_000;
/// How often a starting node is asked whether its catalog is whole.
const ASK_EVERY: Duration = Duration::from_millis(20);
/// How long a starting node waits for the owners of its peers' entries.
const OWNERS_MAX: Duration = Duration::from_secs(3);
/// How long it waits for the entries of its own instances.
const PUBLISH_MAX: Duration = Duration::from_secs(1);

/// A request to be told when all events until now are in the catalog.
pub(crate) type CatchUp = oneshot::Sender<()>;

pub(crate) fn subscribe(state: &State) -> EventStream {
    state.node.subscribe_to(|event| match event {
        NodeEvent::Core(event) => Agent::wants(event),
        NodeEvent::Reset => true,
        _ => false,
    })
}

/// Reads the whole catalog. Subscribe before: an event that is applied twice does no harm.
pub(crate) async fn load(state: &State) -> Result<(), HandleError> {
    let mut entries: Vec<dui_node::core::Entry> = Vec::new();
    loop {
        let after = entries.last().map(|last| last.key().to_owned());
        let page = state.node.page(PREFIX.into(), after, PAGE).await?.entries;
        if page.is_empty() {
            break;
        }
        entries.extend(page);
    }
    let members = state.node.members().await?;
    state.input(|agent, now| agent.load(now, &members, &entries));
    Ok(())
}

/// Runs until the node leaves or stops.
pub(crate) async fn follow(
    state: Arc<State>,
    mut events: EventStream,
    mut catch_ups: mpsc::Receiver<CatchUp>,
) {
    let mut running: BTreeMap<String, JoinSet<()>> = BTreeMap::new();
    let mut synced = pin!(synced(&state));
    loop {
        let (redefined, deadline) = {
            let mut agent = state.agent();
            (agent.owner.take_redefined(), agent.deadline())
        };
        for id in redefined {
            let registered = state.agent().owner.get(&id).cloned();
            match registered {
                Some(registered) => running.insert(id, checks::start(&state, &registered)),
                None => running.remove(&id),
            };
        }
        // The order makes a catch-up and readiness wait for all events before them.
        tokio::select! {
            biased;
            event = events.next() => match event.map(|it| it.event) {
                Some(NodeEvent::Core(event)) => {
                    state.input(|agent, now| agent.handle_event(now, &event));
                    tokio::task::coop::consume_budget().await;
                }
                Some(NodeEvent::Reset) if load(&state).await.is_ok() => {}
                _ => break,
            },
            () = sleep_until(state.instant_of(deadline)) => state.input(|agent, now| agent.tick(now.mono)),
            Some(waiting) = catch_ups.recv() => waiting.send(()).unwrap_or_default(),
            () = &mut synced, if *state.stage.borrow() == Stage::Starting => {
                state.stage.send_replace(Stage::Ready);
            }
            () = state.changed.notified() => {}
        }
    }
    state.stage.send_replace(Stage::Stopped);
}

/// Resolves when the catalog has the instances of the peers, and those whose holders return.
async fn synced(state: &State) {
    while !state.node.is_first() && state.node.has_entries_of_peers().await != Ok(true) {
        sleep(ASK_EVERY).await;
    }
    _ = timeout(OWNERS_MAX, owners_known(state)).await;
    while state.agent().owner.is_gathering() {
        sleep(ASK_EVERY).await;
    }
    // A node that cannot publish still knows the instances of the others.
    _ = timeout(PUBLISH_MAX, state.publishing.result()).await;
}

/// Entries can arrive before their owners. But those of a forgotten node never get one.
async fn owners_known(state: &State) {
    while !state.agent().catalog().knows_all_owners()
        && state.node.is_learning_members().await == Ok(true)
    {
        sleep(ASK_EVERY).await;
    }
}
