//! Survey: adds up what all members have counted.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use dui_core::{MemberState, Role};
use dui_flow::client_shares::Consumer;
use dui_flow::ledger::{OWN_HOST, Rates};
use dui_kv::usage::{bytes_of, some_leases};
use dui_kv::{Level, Store};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::holders::{SAMPLES, holders};
use super::rows::{Row, Top, described};
use crate::handle::Handle;
use crate::query::QUERY_BYTES_MAX;
use crate::service::access::Service;
use crate::service::error::Error;
use crate::service::rights::identity::Granted;

const QUERY: &str = "dui/top";
const TIME: Duration = Duration::from_secs(2);
/// All who look share one survey for this long, and longer in a large cluster.
const FRESH_FOR: Duration = Duration::from_secs(1);
const FRESH_PER_MEMBER: Duration = Duration::from_millis(10);
const ROWS_MAX: usize = 1_024;

/// One client at one node. An answer has a line of JSON for each.
#[derive(Default, Serialize, Deserialize)]
struct Counted {
    client: String,
    rates: Rates,
    /// Event streams and blocking queries at the client port.
    streams: u64,
    /// Watches on this voter's copy, also those that feed such streams.
    watches: u64,
}

/// Tells managers the busiest clients of this node.
pub(crate) async fn answer(node: Handle) {
    let mut queries = node.answer_queries(Some(QUERY.into()));
    while let Some(query) = queries.next().await {
        let from = query.from;
        let role = node
            .core
            .ask(move |peer, _| peer.member(from).map(|it| it.role));
        if role.await.ok().flatten() != Some(Role::Manager) {
            continue;
        }
        let mut lines = Vec::new();
        for counted in counted(&node) {
            let line = serde_json::to_vec(&counted).unwrap_or_default();
            if lines.len() + line.len() >= QUERY_BYTES_MAX {
                break;
            }
            lines.extend(line.into_iter().chain([b'\n']));
        }
        query.answer(lines);
    }
}

fn counted(node: &Handle) -> Vec<Counted> {
    let mut all = HashMap::<_, Counted>::new();
    for (client, rates) in node.budget.ledger().rates() {
        all.entry(client).or_default().rates = rates;
    }
    for (client, count) in node
        .service
        .rules
        .doorkeeper()
        .iter()
        .flat_map(|it| it.streams())
    {
        all.entry(client.unwrap_or(OWN_HOST)).or_default().streams += count as u64;
    }
    for (client, count) in node.service.feeds.counts() {
        all.entry(client.unwrap_or(OWN_HOST)).or_default().watches += count as u64;
    }
    let mut all = Vec::from_iter(all.into_iter().map(|(client, counted)| Counted {
        client: named(client, node).to_label(),
        ..counted
    }));
    let weight = |it: &Counted| it.rates.cost + (it.streams + it.watches) as f32;
    all.sort_by(|one, other| weight(other).total_cmp(&weight(one)));
    all
}

/// Each node has clients on its own host.
pub(super) fn named(client: Consumer, node: &Handle) -> Consumer {
    if client == OWN_HOST {
        Consumer::on(node.managers.replica.me)
    } else {
        client
    }
}

impl Service {
    pub(super) async fn survey(&self) -> Result<Top, Error> {
        let mut latest = self.state().top.clone().lock_owned().await;
        if let Some((_, top)) = latest.as_ref().filter(|it| Instant::now() < it.0) {
            return Ok(top.clone());
        }
        // In a task, so that clients that give up cannot start one survey after the other.
        let service = self.clone();
        let asking = async move { Ok(latest.insert(service.ask_members().await?).1.clone()) };
        self.state()
            .runtime
            .spawn(asking)
            .await
            .unwrap_or(Err(Error::Stopped))
    }

    async fn ask_members(&self) -> Result<(Instant, Top), Error> {
        let mut members = self.node().members().await.map_err(|_| Error::Stopped)?;
        members.retain(|it| matches!(it.state, MemberState::Alive | MemberState::Suspect));
        let names = BTreeMap::from_iter(members.into_iter().map(|it| (it.id, it.name)));
        let answers = self.node().query(
            names.keys().copied().collect(),
            QUERY.into(),
            Vec::new(),
            TIME,
        );
        let answers = answers.await.map_err(|_| Error::Stopped)?;
        let until = Instant::now() + FRESH_FOR.max(FRESH_PER_MEMBER * names.len() as u32);
        let (store, tokens) = (self.copy()?, self.state().rules.tokens());
        let top = self.pass(move || {
            let payloads = answers.iter().filter_map(|it| it.payload.as_deref().ok());
            let silent = (answers.len() - payloads.clone().count()) as u64;
            let mut rows = sum(payloads);
            add_store(&mut rows, &store, &tokens);
            let clients = ranked(rows).into_iter().map(|(client, row)| {
                let (kind, name) = described(&client, |id| names.get(&id).map(ToString::to_string));
                Row {
                    kind: kind.into(),
                    name,
                    ..row
                }
            });
            Top {
                clients: clients.collect(),
                silent,
                prefixes: Vec::new(),
            }
        });
        Ok((until, top.await))
    }
}

fn sum<'a>(answers: impl Iterator<Item = &'a [u8]>) -> BTreeMap<Consumer, Row> {
    let mut all = BTreeMap::<_, (Row, u64)>::new();
    for line in answers.flat_map(|it| it.split(|byte| *byte == b'\n')) {
        if let Ok(it) = serde_json::from_slice::<Counted>(line)
            && let Some(client) = Consumer::from_label(&it.client)
        {
            let (row, streams) = all.entry(client).or_default();
            row.requests += it.rates.requests;
            row.bytes += it.rates.bytes;
            row.cost += it.rates.cost;
            row.refusals += it.rates.refusals;
            row.watches = row.watches.saturating_add(it.watches);
            *streams = streams.saturating_add(it.streams);
        }
    }
    let rows = all.into_iter().map(|(client, (row, streams))| {
        (
            client,
            Row {
                watches: row.watches.max(streams),
                ..row
            },
        )
    });
    ranked(rows).into_iter().take(ROWS_MAX).collect()
}

/// A token that has gone quiet can still hold much.
fn add_store(rows: &mut BTreeMap<Consumer, Row>, store: &Store, tokens: &[Granted]) {
    let mut candidates = Vec::from_iter(rows.keys().cloned());
    candidates.extend(
        tokens
            .iter()
            .filter_map(|it| it.name.clone().map(Consumer::Named)),
    );
    for (client, leases) in holders(some_leases(store, SAMPLES), candidates) {
        rows.entry(client).or_default().leases = leases;
    }
    for (name, bytes, quota) in stored(store, tokens) {
        let row = rows.entry(Consumer::Named(name)).or_default();
        (row.stored_bytes, row.quota_bytes) = (Some(bytes), quota);
    }
}

/// For each token that writes only some prefixes: their size, and its quota.
pub(super) fn stored(store: &Store, tokens: &[Granted]) -> Vec<(Arc<str>, u64, Option<u64>)> {
    let limited = tokens
        .iter()
        .filter(|it| it.rights.level() == Level::Write && !it.rights.has_all_keys());
    let sizes = limited.filter_map(|Granted { name, rights, .. }| {
        Some((
            name.clone()?,
            bytes_of(store, rights.writable()),
            rights.quota_bytes(),
        ))
    });
    sizes.collect()
}

fn ranked(rows: impl IntoIterator<Item = (Consumer, Row)>) -> Vec<(Consumer, Row)> {
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|(_, it)| {
        std::cmp::Reverse((
            it.cost as u64,
            it.leases.saturating_add(it.watches),
            it.stored_bytes,
        ))
    });
    rows
}
