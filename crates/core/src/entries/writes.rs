//! Writes: stores each write of this node durably. The write then becomes visible to readers, and
//! is sent to the other nodes.
//!
//! ```text
//! put ─▶ Store ─▶ (shell) ─▶ Stored ─▶ readers, watchers, Written, rumor
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use super::arrivals::Arrivals;
use super::gossip::{self, Gossip};
use super::held::Cost;
use super::pending::{Durable, Taken};
use super::state::{Act, Moment, State};
use super::store::{Due, Found, Merged};
use crate::clock::{Mono, Now, Timestamp};
use crate::entry::{
    Acks, CONTENT_TYPE_BYTES_MAX, Change, Entry, Kind, Lost, PendingWrite, VALUE_BYTES_MAX,
    Version, Wanted, Write, WriteError, Written, names_of,
};
use crate::types::{Event, Output};

/// Maximum number of writes that wait for acknowledgements of other nodes.
const WAITING_MAX: usize = 65_536;
/// Maximum number of entries that expire or are removed in one call, so that
/// other work does not wait too long.
const DUE_MAX: usize = 1_000;
/// Maximum number of writes whose lookups are prefetched together. The data for this many
/// lookups fits into the L1 cache of a CPU.
const PRELOADED_MAX: usize = 32;

/// Accepts a write, or refuses it. Readers see the write only after it has become durable.
pub(super) fn accept(
    state: &mut State,
    now: Now,
    write: &Write<'_>,
    Wanted { acks, within }: Wanted,
) -> Result<PendingWrite, WriteError> {
    let key = write.key().as_str();
    let before = replaced_entry_matters(state, write).then(|| state.store.get(key));
    let before = before.flatten();
    check(state, now, write, acks, before.as_ref())?;
    // The version must be higher than the version of the replaced entry, even if the wall clock is
    // behind.
    if let Some(version) = before.as_ref().map(Entry::version) {
        state.gate.resume(now, version.timestamp);
    }
    let version = state.gate.next_version(now);
    let entry = match *write {
        Write::Put {
            value,
            content_type,
            ttl,
            ..
        } => Entry::value_of(key, version, value, content_type, ttl),
        Write::Delete { .. } => Entry::tombstone(key, version),
    };
    let opened = state.tickets.open(now.mono.saturating_add(within));
    state.pending.take(opened, entry, acks);
    let ticket = opened.ticket;
    Ok(PendingWrite { ticket, version })
}

/// Whether the node must look up the key's existing entry before it accepts a write. The lookup is
/// needed in two rare cases:
/// - The existing entry might have a timestamp that is ahead of the clock.
/// - The write fits into the budget only if it frees the memory of the existing entry.
fn replaced_entry_matters(state: &State, write: &Write<'_>) -> bool {
    let used = state.store.cost() + state.pending.own();
    let fits = state
        .budget
        .check(write.key(), used, Cost::default(), Cost::to_be(write));
    fits.is_err() || !state.gate.has_reached(state.store.latest())
}

fn check(
    state: &mut State,
    now: Now,
    write: &Write<'_>,
    acks: Acks,
    before: Option<&Entry>,
) -> Result<(), WriteError> {
    let waiting = state.tickets.waiting();
    if acks != Acks::Here && waiting >= WAITING_MAX {
        return Err(WriteError::Busy { waiting });
    }
    if let Some(ahead) = state.gate.too_far_ahead(now) {
        let max = state.gate.ahead_max();
        return Err(WriteError::ClockAhead { ahead, max });
    }
    if let Write::Put {
        value,
        content_type,
        ..
    } = write
    {
        let (max, got) = (VALUE_BYTES_MAX, value.len());
        if got > max {
            return Err(WriteError::TooLarge { max, got });
        }
        let (max, got) = (CONTENT_TYPE_BYTES_MAX, content_type.map_or(0, <[u8]>::len));
        if got > max {
            return Err(WriteError::ContentType { max, got });
        }
    }
    let held = state.store.cost();
    let before = before.map(Cost::of).unwrap_or_default();
    let used = held + state.pending.own();
    let after = Cost::to_be(write);
    let fits = state.budget.check(write.key(), used, before, after);
    if let Err(WriteError::TombstonesFull { .. }) = fits
        && let Some(event) = state.budget.tell_tombstones(now.mono, held)
    {
        state.tell(event);
    }
    fits
}

/// Handles a batch of disk writes that has become durable. Makes this node's writes in the batch
/// visible to readers, and sends the acks that waited for the batch.
pub(super) fn handle_stored(state: &mut State, gossip: &mut Gossip, at: Moment<'_>, batch: u64) {
    let Durable { own, confirm } = state.pending.stored(batch);
    let mut own = own.into_iter();
    while own.len() > 0 {
        let next = own.as_slice().iter().take(PRELOADED_MAX);
        let names: Vec<_> = next.map(|it| names_of(it.entry.key_bytes())).collect();
        state.store.preload(&names);
        for (names, taken) in names.iter().zip(own.by_ref()) {
            let found = state.store.search_among(names, taken.entry.key_bytes());
            publish(state, gossip, at, found, taken);
        }
    }
    gossip::confirm(state, confirm);
}

/// Handles a batch of entries that could not be written to disk. This node's writes in the batch
/// have no effect, and their callers get an error.
pub(super) fn handle_failed(state: &mut State, now: Mono, batch: u64, reason: &str, full: bool) {
    for Taken { opened, .. } in state.pending.failed(now, batch) {
        if !state.tickets.close_unstored(opened) {
            continue;
        }
        let result = Err(Lost {
            reason: reason.into(),
            full,
        });
        let ticket = opened.ticket;
        let output = Output::Written { ticket, result };
        state.acts.push_back(Act::Output(output));
    }
}

fn publish(state: &mut State, gossip: &mut Gossip, at: Moment<'_>, found: Found, taken: Taken) {
    let now = at.now;
    let existed = found
        .entry()
        .is_some_and(|entry| state.is_readable(now, entry));
    let merged = state.take_in(now, found, taken.entry.clone());
    let written = Written {
        version: taken.entry.version(),
        existed,
        acked: 1,
    };
    let (wanted, from): (usize, BTreeSet<_>) = match taken.acks {
        Acks::Here => (1, BTreeSet::new()),
        Acks::Count(count) => (count, BTreeSet::new()),
        Acks::All => {
            let live = at.members.live().iter().copied();
            let others: BTreeSet<_> = live.filter(|id| *id != state.me).collect();
            (1 + others.len(), others)
        }
    };
    // If this node is alone, it can skip the rumor. A node that joins later gets the
    // write when it compares all entries.
    let is_heard = wanted > 1 || at.members.live().len() > 1;
    if merged != Merged::Old && is_heard {
        gossip.tell(now.mono, taken.entry.clone(), wanted > 1);
    }
    let Taken { opened, entry, .. } = taken;
    if wanted > 1 {
        let tickets = &mut state.tickets;
        tickets.wait(now.mono, opened, &entry, written, wanted, from);
    } else if state.tickets.close_unstored(opened) {
        let result = Ok(written);
        let ticket = opened.ticket;
        let output = Output::Written { ticket, result };
        state.acts.push_back(Act::Output(output));
    }
}

/// Handles entries that have expired.
pub(super) fn expire(state: &mut State, now: Now) {
    let at_ms = state.gate.running_out_ms(now);
    for due in state.store.tend(at_ms, DUE_MAX) {
        match due {
            Due::Expired(entry) => {
                state.pending.keep(entry.clone());
                let change = Change::Expired;
                state.tell(Event::SharedChanged { change, entry });
            }
            Due::Gone(entry) => state.pending.drop(entry),
        }
    }
}

/// Asks the caller to write the next batch of new entries to disk.
pub(super) fn store_next(state: &mut State, now: Mono) {
    let store = &state.store;
    let held = |entry: &Entry| store.get(entry.key()).as_ref() == Some(entry);
    if let Some((batch, entries, removed)) = state.pending.next_batch(now, held) {
        let output = Output::Store {
            batch,
            entries,
            removed,
        };
        state.acts.push_back(Act::Output(output));
    }
}

/// Called after a wrong clock was corrected. Gives new timestamps to the writes that were
/// made while the clock was wrong.
pub(super) fn stamp_anew(state: &mut State, gossip: &mut Gossip, now: Now, bound_ms: u64) {
    // An older tombstone could be dropped before the others have it.
    let earliest_ms = now.wall_ms.saturating_sub(state.store.life_ms() / 2);
    for entry in state.store.ahead_of(bound_ms) {
        let written_ms = state.arrivals.written_ms(now, entry.version().timestamp);
        let timestamp = Timestamp::from_ms(written_ms.max(earliest_ms));
        let version = Version {
            timestamp,
            origin: state.me,
        };
        // The time to live counts from now.
        let age = Duration::from_millis(now.wall_ms.saturating_sub(timestamp.ms()));
        let ttl = entry.ttl().map(|ttl| ttl.saturating_add(age));
        let anew = match entry.kind() {
            Kind::Tombstone => Entry::tombstone(entry.key(), version),
            Kind::Value | Kind::Expired => {
                let (value, content_type) = (entry.value(), entry.content_type());
                let anew = Entry::value_of(entry.key(), version, value, content_type, ttl);
                match entry.kind() {
                    Kind::Expired => anew.expired(),
                    _ => anew,
                }
            }
        };
        state.store.put_in_place(anew.clone());
        state.pending.keep(anew.clone());
        gossip.tell(now.mono, anew, false);
        // On the disk, the wrong timestamp would beat all later writes at the next start.
        state.pending.drop(entry);
    }
    state.store.find_latest();
    state.arrivals = Arrivals::new(now.mono);
}
