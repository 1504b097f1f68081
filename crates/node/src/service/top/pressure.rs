//! Pressure: the shared limits that are near, and who uses most of each. The health model shows it.

use std::collections::BTreeSet;

use dui_kv::consul::SESSIONS_MAX;
use dui_kv::usage::{largest_prefixes, session_count, some_sessions};
use dui_kv::{KeySet, Store};

use super::described;
use super::holders::{SAMPLES, holders};
use super::survey::{named, stored};
use crate::handle::Handle;
use crate::health::is_nearly_full;
use crate::limits::shares::Consumer;
use crate::service::rights::identity::Granted;

/// The default is that of a node without a copy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pressure {
    pub(crate) sessions: u64,
    /// Only if the sessions are nearly used up.
    pub(crate) most_sessions: Option<Consumer>,
    /// Only if the store is nearly full: its largest prefix, and the token with most bytes.
    pub(crate) largest: Option<String>,
    /// The token that is nearest to its quota, its bytes, and that quota.
    pub(crate) fullest: Option<(String, u64, u64)>,
    /// Whether writes wait long for their turn.
    pub(crate) is_crowded: bool,
    /// The client that costs this node most.
    pub(crate) busiest: Option<Consumer>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Gauges {
    pub sessions: u64,
    /// The largest part of its quota that a token uses.
    pub token_quota_ratio: f64,
    pub writes_waiting: usize,
}

impl Pressure {
    pub(crate) fn gauges(&self, writes_waiting: usize) -> Gauges {
        Gauges {
            sessions: self.sessions,
            token_quota_ratio: self.fullest.as_ref().map_or(0.0, ratio),
            writes_waiting,
        }
    }

    /// `suspect` is the client that had most sessions before. It may have gone quiet since.
    pub(crate) async fn of(node: &Handle, suspect: Option<Consumer>) -> Self {
        let Some(store) = node.consistent().copy() else {
            return Self::default();
        };
        let (rates, tokens) = (node.budget.ledger().rates(), node.service.rules.tokens());
        let busiest = rates.iter().max_by_key(|it| it.1.cost as u64);
        let mut it = Self {
            sessions: session_count(&store) as u64,
            is_crowded: node.managers.replica.writes.is_crowded(),
            busiest: busiest.map(|it| named(it.0.clone(), node)),
            ..Self::default()
        };
        let lacks_sessions = is_nearly_full((it.sessions, SESSIONS_MAX as u64));
        let lacks_space = is_nearly_full((store.used_bytes(), store.quota_bytes()));
        if !lacks_sessions
            && !lacks_space
            && tokens.iter().all(|it| it.rights.quota_bytes().is_none())
        {
            return it;
        }
        let measured = tokio::task::spawn_blocking(move || {
            let quotas = stored(&store, &tokens).into_iter();
            let quotas =
                quotas.filter_map(|(name, bytes, quota)| Some((name.to_string(), bytes, quota?)));
            it.fullest = quotas.max_by(|one, other| ratio(one).total_cmp(&ratio(other)));
            it.largest = lacks_space.then(|| largest(&store, &tokens)).flatten();
            if lacks_sessions {
                let names = tokens
                    .into_iter()
                    .filter_map(|it| it.name.map(Consumer::Named));
                let candidates = BTreeSet::from_iter(names.chain(rates.into_keys()).chain(suspect));
                let mut found = holders(some_sessions(&store, SAMPLES / 8), candidates).into_iter();
                it.most_sessions = found.find(|own| own.1 > it.sessions / 8).map(|it| it.0);
            }
            it
        });
        measured.await.unwrap_or_default()
    }
}

/// Such as `the token batch`.
pub(crate) fn in_words(client: &Consumer) -> String {
    let (kind, name) = described(client, |_| None);
    format!("the {kind} {name:.64}")
}

fn largest(store: &Store, tokens: &[Granted]) -> Option<String> {
    let first = largest_prefixes(store, &KeySet::ALL).into_iter().next()?;
    let mut text = format!("the prefix {:?}", String::from_utf8_lossy(&first.prefix));
    let most = stored(store, tokens).into_iter().max_by_key(|it| it.1);
    if let Some((name, ..)) = most.filter(|it| it.1 >= first.bytes / 2) {
        text += &format!(", and the token {name}");
    }
    Some(text)
}

fn ratio((_, bytes, quota): &(String, u64, u64)) -> f64 {
    *bytes as f64 / *quota as f64
}
