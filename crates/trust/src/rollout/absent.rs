//! Absent hosts: the leader calls those that it does not know, and retires those that stay away.
//!
//! A host is absent if its node is not in the member list, not even as failed or left.
//!
//! After a restore at a new address, no host knows where the managers are, but the roster knows
//! where the hosts were. Under autoscaling, most of those are gone for good. So the leader calls
//! them in batches, and the roster keeps only a thousand.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::net::SocketAddr;
use std::time::Duration;

use dui_core::{Member, Mono};
use dui_kv::roster::{Host, Roster};

use crate::bugs::{self, Bug};

const BATCH_MAX: usize = 64;
/// For how long a batch is called.
const CALL: Duration = Duration::from_secs(2);
/// The pause between two batches.
const PAUSE: Duration = Duration::from_secs(30);
/// For this time, a leader that began alone makes no pause. It covers a full roster.
const HURRY: Duration = Duration::from_mins(15);
/// How many absent workers keep their rows. Only a host with a row can be expelled or called.
const ROWS_MAX: usize = 1_000;
/// No row is retired sooner, so every host has been called before.
const ABSENCE_MIN: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(super) struct Absent {
    next_at: Mono,
    /// `None` before the first look.
    hurry_until: Option<Mono>,
    /// The id of the last host that was called.
    cursor: String,
    called: Vec<SocketAddr>,
    /// Since when each worker is absent, by the id of its host. No wall clock takes part.
    since: BTreeMap<String, Mono>,
}

impl Absent {
    /// Returns the addresses to call, if they change, and the ids of the hosts to retire.
    pub(super) fn look(
        &mut self,
        now: Mono,
        roster: &Roster,
        members: &[Member],
    ) -> (Option<Vec<SocketAddr>>, Vec<String>) {
        if now < self.next_at {
            return (None, Vec::new());
        }
        let hurry = if members.len() == 1 {
            HURRY
        } else {
            Duration::ZERO
        };
        let hurries = now < *self.hurry_until.get_or_insert(now + hurry);
        let listed: BTreeSet<_> = members.iter().map(|it| it.id).collect();
        let is_absent = |it: &&Host| !it.node.parse().is_ok_and(|id| listed.contains(&id));
        let batch = match hurries || self.called.is_empty() {
            true => self.next_batch(roster.hosts().filter(is_absent)),
            false => Vec::new(),
        };
        self.next_at = now + if batch.is_empty() { PAUSE } else { CALL };
        let call = (batch != self.called).then(|| batch.clone());
        self.called = batch;
        let absent = roster.hosts().chain(roster.expelled()).filter(is_absent);
        (call, self.retired(now, absent.filter(|it| !it.is_manager)))
    }

    fn next_batch<'a>(&mut self, absent: impl Iterator<Item = &'a Host>) -> Vec<SocketAddr> {
        let callable = absent.filter(|it| it.peer_address().is_some());
        let (later, earlier): (Vec<_>, Vec<_>) = callable.partition(|it| it.id > self.cursor);
        let batch: Vec<_> = later.into_iter().chain(earlier).take(BATCH_MAX).collect();
        if let Some(last) = batch.last().filter(|_| !bugs::has(Bug::CallsFew)) {
            self.cursor.clone_from(&last.id);
        }
        let addresses = batch.into_iter().filter_map(Host::peer_address);
        BTreeSet::from_iter(addresses).into_iter().collect()
    }

    fn retired<'a>(&mut self, now: Mono, workers: impl Iterator<Item = &'a Host>) -> Vec<String> {
        let (before, mut absent) = (take(&mut self.since), Vec::new());
        for host in workers {
            let since = before.get(&host.id).copied().unwrap_or(now);
            self.since.insert(host.id.clone(), since);
            absent.push((since, host.joined_ms, &host.id));
        }
        absent.sort_unstable();
        absent.truncate(absent.len().saturating_sub(ROWS_MAX));
        let old = absent.into_iter().filter(|it| now - it.0 >= ABSENCE_MIN);
        old.map(|it| it.2.clone()).collect()
    }
}
