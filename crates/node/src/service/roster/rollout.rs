//! Rollout: does the I/O of [`dui_trust::rollout`] while this manager leads.

use std::time::Duration;

use dui_core::{Acks, EntryKey, NodeId};
use dui_kv::roster::Roster;
use dui_trust::rollout::{
    Answer, CONFIRMATION_QUERY, Edition, NOTICE_KEY, NOTICE_LIFE, Output, Process, QUERY,
    QUERY_TIME, Rollout,
};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::call::Wish;
use crate::clock;
use crate::consistent::Place;
use crate::handle::Handle;
use crate::health::Duty;
use crate::query::{NoAnswer, Queries};
use crate::shared::SharedWrite;

/// A hanging disk must not hold the new key up.
const DISK_MAX: Duration = Duration::from_secs(1);
/// A failed edit that is not tried again within this time is no longer needed.
const EDIT_AGAIN: Duration = Duration::from_secs(8);
/// The name under which discovery lists the addresses that the leader calls.
const PROVIDER: &str = "hosts";
const WITNESS: &str = "hosts";
/// For this time, the hosts of an earlier life are a condition.
const YOUTH: Duration = Duration::from_hours(24);

/// Runs on a manager until the node stops.
pub(crate) async fn roll_out(node: Handle, duty: Duty, me: NodeId) {
    let mut confirmations = node.answer_queries(Some(CONFIRMATION_QUERY.into()));
    loop {
        node.managers.replica.leader(Some(me)).await;
        lead(&node, &duty, &mut confirmations).await;
        duty.rest();
    }
}

async fn lead(node: &Handle, duty: &Duty, confirmations: &mut Queries) {
    let (mut rollout, spread) = (Rollout::new(node.kit.is_enrolled), &node.service.spread);
    let (mut queries, mut queried) = (JoinSet::new(), Edition::default());
    let (mut is_calling, mut edited) = (false, clock::mono());
    while node.managers.replica.place() == Some(Place::Here) {
        // Slow forgets can keep the machine from ever waiting.
        while let Some(Ok((from, answer))) = queries.try_join_next() {
            rollout.handle_answer(clock::mono(), from, queried, &answer);
        }
        match rollout.poll(clock::mono()) {
            Output::Look => {
                if clock::mono() > edited + EDIT_AGAIN {
                    duty.rest();
                }
                let roster = node.consistent().copy().map(|it| it.roster().clone());
                if let Some(roster) = roster.filter(|it| it.is_used())
                    && let Ok(members) = node.members().await
                {
                    rollout.handle_facts(clock::mono(), &roster, members);
                    let why = earlier_life(node, &roster).await;
                    node.note_earlier_life(WITNESS, why.as_deref(), Duration::ZERO);
                }
            }
            Output::Query(process, edition) => {
                if edition != queried {
                    (queries, queried) = (JoinSet::new(), edition);
                }
                queries.spawn(query(node.clone(), process, edition));
            }
            Output::Announce(notice) => announce(node, notice).await,
            Output::Forget(id) => _ = timeout(DISK_MAX, node.forget(id, true)).await,
            Output::Edit(edit) => {
                duty.report(&node.service().roster(Some(edit), Wish::TokenList).await);
                edited = clock::mono();
            }
            Output::Call(addresses) => {
                is_calling = !addresses.is_empty();
                node.contact(PROVIDER, addresses).await;
            }
            Output::Report(report) => {
                node.note_lagging(report.lagging);
                node.note_replaced(&report.replaced);
                spread
                    .progress
                    .send_replace((report.edition, report.progress));
            }
            Output::WakeAt(at) => tokio::select! {
                biased;
                Some(Ok((from, answer))) = queries.join_next() => {
                    rollout.handle_answer(clock::mono(), from, queried, &answer);
                }
                () = spread.changed.notified() => rollout.handle_roster_changed(),
                () = sleep(at.saturating_sub(clock::mono())) => {}
                Some(it) = confirmations.next() => rollout.handle_confirmation(it.from, &it.payload),
            },
        }
    }
    node.note_lagging(Vec::new());
    node.note_replaced(&[]);
    node.note_earlier_life(WITNESS, None, Duration::ZERO);
    if is_calling {
        node.contact(PROVIDER, Vec::new()).await;
    }
}

/// Describes the hosts that have returned to a cluster which has just begun without data.
async fn earlier_life(node: &Handle, roster: &Roster) -> Option<String> {
    let born_ms = roster.invitations().map(|it| it.created_ms).min()?;
    let is_young = Duration::from_millis(clock::wall_ms().abs_diff(born_ms)) < YOUTH;
    let count = if is_young { roster.strangers() } else { 0 };
    (count > 0 && node.has_begun_empty().await).then(|| {
        format!("this cluster has begun empty, but {count} of its hosts have joined an earlier one with the same secrets")
    })
}

/// If the write fails, the next notice makes up for it.
async fn announce(node: &Handle, value: Vec<u8>) {
    let write = SharedWrite::Put {
        key: EntryKey::new(NOTICE_KEY).expect("it is a key"),
        value,
        content_type: None,
        ttl: Some(NOTICE_LIFE),
    };
    _ = timeout(DISK_MAX, node.write(vec![write], Acks::Here, DISK_MAX)).await;
}

async fn query(node: Handle, process: Process, edition: Edition) -> (Process, Answer) {
    let asking = node.query(vec![process.0], QUERY.into(), edition.into(), QUERY_TIME);
    let answer = match asking.await.unwrap_or_default().pop().map(|it| it.payload) {
        Some(Ok(payload)) => Answer::Payload(payload),
        Some(Err(NoAnswer::Nobody | NoAnswer::Unknown)) => Answer::Unconcerned,
        _ => Answer::None,
    };
    (process, answer)
}
