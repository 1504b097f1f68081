//! Gossip: spreads entries to all nodes, and returns acknowledgements.
//!
//! A write spreads as a rumor. If the entry is small, the rumor contains the whole entry. If the
//! entry is large, the rumor contains only the entry's name (a hash of its key and version). If a
//! node receives an unknown name, it requests the entry over a stream. The node forwards the rumor
//! after the entry has arrived. If the writer waits for acknowledgements, the rumor has a flag that
//! requests them. Each receiver then stores the write durably, and sends an ack to the writer's
//! node. If acks are missing, the writer's node requests them again.

use std::collections::BTreeMap;
use std::time::Duration;

use rand_chacha::ChaCha12Rng;

use super::state::{Act, Moment, State};
use super::tickets::Due;
use crate::clock::Mono;
use crate::entry::Entry;
use crate::id::NodeId;
use crate::reconcile::Key;
use crate::types::Output;
use crate::wire::{self, EntryNews, ITEMS_MAX, NAME_BYTES, RUMOR_BYTES, Rumor, section};

/// After this node has sent its own writes, it waits at least this long before it sends more. New
/// writes during the wait are batched into one rumor.
const BATCH: Duration = Duration::from_micros(500);
/// The number of extra members to ask for an acknowledgement. If n acknowledgements are
/// missing, this node asks n + `ASK_SPARE` members.
const ASK_SPARE: usize = 2;

/// Writes of this node that have not been sent yet.
#[derive(Debug, Default)]
pub(super) struct Gossip {
    /// The entries that wait to be sent. The flag is `true` if the writer of the entry waits for
    /// acknowledgements.
    fresh: Vec<(Entry, bool)>,
    fresh_at: Option<Mono>,
    told_at: Option<Mono>,
}

impl Gossip {
    /// The time at which the queued writes must be sent.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.fresh_at
    }

    /// Queues a write of this node for the next rumor.
    pub(super) fn tell(&mut self, now: Mono, entry: Entry, confirm: bool) {
        self.fresh.push((entry, confirm));
        let at = self.told_at.map_or(now, |told| now.max(told + BATCH));
        self.fresh_at.get_or_insert(at);
    }

    /// Packs the queued writes into rumors, if their batching delay is over.
    pub(super) fn tell_fresh(&mut self, now: Mono, state: &mut State) {
        if self.fresh_at.is_none_or(|at| at > now) {
            return;
        }
        self.fresh_at = None;
        self.told_at = Some(now);
        let room = state.room.in_packet() - RUMOR_BYTES;
        let mut news: Vec<EntryNews> = Vec::new();
        let mut used = usize::MAX;
        for (entry, confirm) in std::mem::take(&mut self.fresh) {
            // Skip this write if another write has replaced it in the store meanwhile.
            let name = entry.name();
            if !state.store.has(&name) {
                continue;
            }
            let len = wire::entry_len(&entry);
            let large = len > room;
            // A large entry gets its own rumor. Receivers forward that rumor only after they have
            // fetched the entry, and this fetch should not delay other entries.
            let fits = !large && used.saturating_add(len) <= room;
            let joins = news.last().is_some_and(|last| last.confirm == confirm) && fits;
            if !joins {
                news.push(EntryNews {
                    entries: Vec::new(),
                    large: Vec::new(),
                    confirm,
                });
                used = if large { usize::MAX } else { 0 };
            }
            let Some(last) = news.last_mut() else {
                continue;
            };
            if large {
                last.large.push(name);
            } else {
                used += len;
                last.entries.push(entry);
            }
        }
        state.acts.extend(news.into_iter().map(Act::Spread));
    }
}

/// Handles a rumor with entries that a member has sent. The caller has checked that this node is
/// allowed to exchange entries with that member.
///
/// Returns whether the rumor contained a new entry. Also returns the names of the entries that must
/// be requested from that member. A rumor about a large entry is forwarded only after the entry has
/// arrived.
pub(super) fn handle_rumor(
    state: &mut State,
    at: Moment<'_>,
    from: NodeId,
    rumor: &Rumor,
    news: &EntryNews,
) -> (bool, Vec<Key>) {
    let waits = news.confirm.then_some(rumor.id.origin);
    let mut is_news = false;
    for entry in &news.entries {
        is_news |= state.handle_entry(at.now, entry.clone(), waits);
    }
    if is_news {
        state.in_contact(at, from);
    }
    let lacking = news.large.iter().filter(|name| state.lacks(name));
    let lacking: Vec<Key> = lacking.copied().collect();
    for name in &lacking {
        state.await_large(*name, rumor, from);
    }
    (is_news, lacking)
}

/// Handles a peer's acknowledgement that it has durably stored these writes of this node.
pub(super) fn handle_stored(state: &mut State, from: NodeId, stored: &[Key]) {
    for name in stored {
        for (ticket, written) in state.tickets.confirmed(name, from) {
            let result = Ok(written);
            let output = Output::Written { ticket, result };
            state.acts.push_back(Act::Output(output));
        }
    }
}

/// Acknowledges writes that are now durable on this node. Each ack is sent to the node that made
/// the write.
pub(super) fn confirm(state: &mut State, durable: Vec<(NodeId, Key)>) {
    let mut by_origin: BTreeMap<NodeId, Vec<Key>> = BTreeMap::new();
    for (origin, name) in durable {
        by_origin.entry(origin).or_default().push(name);
    }
    for (origin, names) in by_origin {
        send_names(state, origin, &names, |stored| section::Entries {
            stored,
            ..section::Entries::default()
        });
    }
}

/// Requests missing acknowledgements for the writes of this node. If a write has timed
/// out, reports it as unacknowledged.
pub(super) fn tend_tickets(state: &mut State, at: Moment<'_>, rng: &mut ChaCha12Rng) {
    let mut ask: BTreeMap<NodeId, Vec<Key>> = BTreeMap::new();
    for due in state.tickets.on_time(at.now.mono) {
        let missing = match due {
            Due::Ask(missing) => missing,
            Due::Over { ticket, acked } => {
                let output = Output::Unacknowledged { ticket, acked };
                state.acts.push_back(Act::Output(output));
                continue;
            }
        };
        // Ask about the current version of the key, which can be newer than the write that waits
        // for acks. If a member has stored a newer version, that also counts as an ack for the
        // write.
        let current = state.store.get(&missing.key);
        let Some(name) = current.as_ref().map(Entry::name) else {
            continue;
        };
        state.tickets.asked(missing.ticket, name);
        let by = &missing.by;
        let asked = if missing.from.is_empty() {
            let some = missing.more.saturating_add(ASK_SPARE);
            at.members.choose(some, rng, &|id| by.contains(&id))
        } else {
            missing.from
        };
        for id in asked {
            ask.entry(id).or_default().push(name);
        }
    }
    for (id, names) in ask {
        send_names(state, id, &names, |ask_stored| section::Entries {
            ask_stored,
            ..section::Entries::default()
        });
    }
}

fn send_names(
    state: &mut State,
    to: NodeId,
    names: &[Key],
    section: impl Fn(Vec<Key>) -> section::Entries,
) {
    let each = (state.room.in_packet() / NAME_BYTES).min(ITEMS_MAX);
    for some in names.chunks(each) {
        state.send_to(to, section(some.to_vec()));
    }
}
