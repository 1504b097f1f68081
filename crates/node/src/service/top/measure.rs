//! Measure: finds the [`Pressure`] in a node's copy and counts.

use std::collections::BTreeSet;

use dui_flow::client_shares::Consumer;
use dui_kv::consul::SESSIONS_MAX;
use dui_kv::usage::{largest_prefixes, session_count, some_sessions};
use dui_kv::{KeySet, Store};

use super::holders::{SAMPLES, holders};
use super::pressure::{Pressure, ratio};
use super::survey::{named, stored};
use crate::handle::Handle;
use crate::health::is_nearly_full;
use crate::service::rights::identity::Granted;

impl Pressure {
    /// `suspect` is the client that had most sessions before. It may have gone quiet since.
    pub(crate) async fn of(node: &Handle, suspect: Option<Consumer>) -> Self {
        let Some(store) = node.consistent().copy() else {
            return Self::default();
        };
        let (rates, tokens) = (node.budget.ledger().rates(), node.service.rules.tokens());
        let busiest = rates.iter().max_by_key(|it| it.1.cost as u64);
        let mut it = Self {
            sessions: session_count(&store) as u64,
            is_crowded: node.managers.replica.leader.is_crowded(),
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

fn largest(store: &Store, tokens: &[Granted]) -> Option<String> {
    let first = largest_prefixes(store, &KeySet::ALL).into_iter().next()?;
    let mut text = format!("the prefix {:?}", String::from_utf8_lossy(&first.prefix));
    let most = stored(store, tokens).into_iter().max_by_key(|it| it.1);
    if let Some((name, ..)) = most.filter(|it| it.1 >= first.bytes / 2) {
        text += &format!(", and the token {name}");
    }
    Some(text)
}
