//! Write: the way of a change into the leader's log. Clients take turns there, by cost.

use std::sync::Arc;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_flow::client_shares::Consumer;
use dui_flow::ledger::{Ledger, REQUEST_COST};
use dui_flow::priority::Priority;
use dui_flow::turns::Turn;
use dui_kv::{Change, Response, Store};
use futures_util::future::BoxFuture;

use crate::author::Author;
use crate::bugs::Omission;
use crate::error::Error;
use crate::room::{BYTES_PER_COST, ROOM_MAX, Written};
use crate::round_plan::Haste;
use crate::shell::Shell;
use crate::state::{Leader, entries_of};

/// For whom a change is written. The default is the node itself.
#[derive(Default)]
pub struct Writer<'a> {
    pub client: Option<Consumer>,
    pub priority: Priority,
    /// The longest wait for a turn.
    pub patience: Option<Duration>,
    pub ledger: Option<&'a Ledger>,
}

impl Leader {
    /// Writes a change if `permit` agrees, and waits until this manager has applied it. `permit` sees
    /// the users as they are at the change's place in the log. It returns the caller, and what is
    /// kept until the change is applied.
    pub async fn write<Kept: Send + 'static, E: From<Error>>(
        self: &Arc<Self>,
        Writer {
            client,
            priority,
            patience,
            ledger,
        }: Writer<'_>,
        mut change: Change,
        permit: impl FnOnce(&Store, &mut Change) -> Result<(Author, Kept), E>,
    ) -> Result<Response, E> {
        let (rounds, writes) = (self.rounds()?, &self.writes);
        let group = &*rounds.group;
        let visits = group.agreed().borrow().state.kv().cost_of(&change) as u64;
        let cost =
            ROOM_MAX.min(REQUEST_COST + visits + change.encoded_len() as u64 / BYTES_PER_COST);
        let (_alone, _beside);
        let turn = if change.is_auth() {
            _alone = writes.users.write().await;
            None
        } else {
            let line = match Omission::Priority.is_made() {
                true => (client.clone(), Priority::Normal),
                false => (client.clone(), priority),
            };
            let turn = writes
                .turn(&*self.shell, line, cost, patience.unwrap_or(Duration::MAX))
                .await?;
            _beside = writes.users.read().await;
            Some(turn)
        };
        let was_alone = turn.as_ref().is_none_or(Turn::is_alone);
        let haste = match (priority, &turn) {
            (Priority::Normal, Some(_)) => Haste::Normal { cost },
            _ => Haste::Urgent,
        };
        let (author, kept) = permit(&entries_of(group), &mut change)?;
        let admitting = self
            .policy
            .admission
            .admit(group, &change, || self.now_ms());
        let space = admitting.await.map_err(Error::from)?;
        let _space = space.ok_or(Error::Refused(dui_kv::Error::NoSpace))?;
        if let Some(ledger) = ledger {
            ledger.note(client.as_ref(), |it| it.cost += cost);
        }
        let leader = self.clone();
        let writing = async move {
            let began = leader.shell.now();
            let response = leader.propose(&rounds, change, Some(author), haste).await;
            drop(kept);
            if let (Some(turn), Ok(_) | Err(Error::Refused(_))) = (turn, &response) {
                let (now, sizing) = (leader.shell.now(), &leader.writes.sizing);
                let took = now.saturating_sub(began);
                let written = Written {
                    client,
                    cost,
                    took,
                    was_alone,
                };
                turn.end(|room, is_needed| lock(sizing).next(now, room, is_needed, written));
            }
            response
        };
        let mut unfinished = Unfinished(&*self.shell, None);
        let response = unfinished.1.insert(Box::pin(writing)).await;
        unfinished.1 = None;
        Ok(response?)
    }
}

/// A write in the log keeps its turn and its share even if its client gives up.
struct Unfinished<'a>(
    &'a dyn Shell,
    Option<BoxFuture<'static, Result<Response, Error>>>,
);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if let Some(writing) = self.1.take() {
            self.0.spawn(Box::pin(async { _ = writing.await }));
        }
    }
}
