//! Entries: the data that all nodes share. Any node can write entries, and every node
//! holds all entries.
//!
//! [`Entries`] receives inputs, and returns tasks for its caller, called [acts](Act):
//!
//! ```text
//! write ────────▶ writes ──┐
//! rumor, ack ───▶ gossip ──┼─▶ state: store, pending, clock gate … ─▶ acts
//! comparison ───▶ sync ────┘
//! ```
//!
//! The module `writes` makes this node's writes durable. `gossip` sends these writes to the other
//! nodes. `sync` finds and repairs differences between nodes. These three modules change the same
//! [state].

mod answer;
mod arrivals;
mod budget;
mod clock_gate;
mod clocks;
mod contacts;
mod exchange;
mod gossip;
mod held;
mod parting;
mod pending;
mod state;
mod steady;
mod store;
mod sync;
mod tickets;
mod writes;

use std::time::Duration;

use rand_chacha::ChaCha12Rng;

use crate::clock::{Mono, Now};
use crate::entry::{
    Entry, NotParted, PendingWrite, SharedChoice, SharedConfig, SharedInfo, Wanted, Write,
    WriteError,
};
use crate::id::NodeId;
use crate::reconcile::Key;
use crate::wire::{EntryNews, Room, Rumor, section};
pub(crate) use clock_gate::ClockGate;
use gossip::Gossip;
use held::Cost;
use state::State;
pub(crate) use state::{Act, Members, Moment, Source};
use sync::Sync;

const NO_ROOM: &str = "they do not fit: raise --shared-memory or --tombstone-memory on every node";

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Entries {
    state: State,
    gossip: Gossip,
    sync: Sync,
    /// Whether this node is leaving the cluster. If so, it accepts no writes, and
    /// exchanges no entries.
    leaving: bool,
    /// Whether this node has fetched the entries that were written before its start.
    synced: bool,
}

impl Entries {
    /// Starts without entries.
    pub(crate) fn new(now: Mono, me: NodeId, config: &SharedConfig, room: Room) -> Self {
        Self {
            state: State::new(now, me, config, room),
            gossip: Gossip::default(),
            sync: Sync::default(),
            leaving: false,
            synced: false,
        }
    }

    // --- getters ---

    /// The value of a key, or `None` if it has no value now.
    pub(crate) fn get(&self, now: Now, key: &str) -> Option<Entry> {
        let entry = self.state.store.get(key)?;
        self.state.is_readable(now, &entry).then_some(entry)
    }

    /// Values in the order of their keys; see
    /// [`Peer::list`](crate::Peer::list).
    pub(crate) fn list(
        &self,
        now: Now,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<Entry> {
        let live = |entry: &Entry| self.state.is_readable(now, entry);
        self.state.store.list(live, prefix, after, limit)
    }

    /// The keys of the values that [`Self::list`] returns.
    pub(crate) fn keys<'a>(
        &'a self,
        now: Now,
        prefix: &'a str,
        after: Option<&str>,
    ) -> impl Iterator<Item = String> + use<'a> {
        let store = &self.state.store;
        // Looking a value up is much slower than reading its key, and only needed if one is due.
        let at_ms = self.life_ms(now, None);
        let none_is_due = store.due_ms().is_none_or(|due_ms| at_ms < due_ms);
        let keys = store.keys(prefix, after);
        keys.filter(move |key| none_is_due || self.get(now, key).is_some())
    }

    /// The store's own copy of a key.
    pub(crate) fn held_key(&self, key: &str) -> Option<&str> {
        self.state.store.held_key(key)
    }

    /// All entries and tombstones; see
    /// [`Peer::contents`](crate::Peer::contents).
    pub(crate) fn contents(&self, after: Option<&Key>, limit: usize) -> Vec<Entry> {
        self.state.store.contents(after, limit)
    }

    /// The time that decides when entries expire, in ms of the hybrid clock. If `entry`
    /// is given, the time is corrected for clock jumps that affect this entry.
    pub(crate) fn life_ms(&self, now: Now, entry: Option<&Entry>) -> u64 {
        let at_ms = self.state.gate.life_ms(now);
        entry.map_or(at_ms, |entry| self.state.store.time_of(at_ms, entry))
    }

    /// Returns a summary of the shared entries: counts, memory use and fingerprint.
    pub(crate) fn info(&self, now: Now) -> SharedInfo {
        let (store, budget) = (&self.state.store, &self.state.budget);
        SharedInfo {
            entries: store.live(),
            tombstones: store.len() - store.live(),
            bytes: store.cost().values,
            bytes_max: budget.values_max(),
            tombstone_bytes: store.cost().tombstones,
            tombstone_bytes_max: budget.tombstones_max(),
            fingerprint: store.fingerprint(),
            clock_ahead: self.state.gate.ahead(now),
            parted: self.state.parting.parted().iter().copied().collect(),
            unstored: self.state.pending.unstored(),
        }
    }

    /// Whether the first sync is over, or cannot go on because the memory is full.
    pub(crate) fn is_synced(&self) -> bool {
        self.synced || self.state.is_overfull()
    }

    /// The latest peer of which this node is known to have had all entries.
    pub(crate) fn matched(&self) -> Option<NodeId> {
        self.sync.matched
    }

    /// Fingerprint of all entries, or 0 if there are none.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.state.store.fingerprint()
    }

    /// Returns the time of the last exchange of entries with each peer. The caller persists this
    /// list.
    pub(crate) fn contacts(&self) -> Vec<(NodeId, u64)> {
        self.state.parting.contacts()
    }

    /// A reading of the monotonic clock, and the wall time in ms at that moment. The caller
    /// persists this pair, to detect clock jumps after a restart.
    pub(crate) fn reckoning(&self) -> Option<(Mono, u64)> {
        self.state.gate.reckoning()
    }

    /// Returns the [`ClockGate`], so that the caller can read the time.
    pub(crate) fn gate(&self) -> &ClockGate {
        &self.state.gate
    }

    /// Returns the [`ClockGate`], so that the caller can record a peer's time or create a
    /// timestamp.
    pub(crate) fn gate_mut(&mut self) -> &mut ClockGate {
        &mut self.state.gate
    }

    /// When to call [`Self::on_time`].
    pub(crate) fn deadline(&self, now: Now) -> Option<Mono> {
        let (store, gate) = (&self.state.store, &self.state.gate);
        let due = store.due_ms().map(|due_ms| {
            let wait_ms = due_ms.saturating_sub(gate.life_ms(now));
            // If the due time is more than an hour away, wake up after an hour and compute the due
            // time again.
            let at = now.mono + Duration::from_millis(wait_ms.min(3_600_000));
            gate.doubts(now).map_or(at, |until| at.max(until))
        });
        let others = [
            self.state.pending.deadline(),
            self.state.tickets.deadline(),
            self.gossip.deadline(),
            self.sync.deadline(),
        ];
        others.into_iter().flatten().chain(due).min()
    }

    // --- commands ---

    /// Loads the entries of a data directory. `reckoned_ms` is the current time, computed
    /// from a monotonic clock. It is `Some` only if that clock has kept running since the
    /// previous run of the node.
    pub(crate) fn load(&mut self, now: Now, entries: Vec<Entry>, reckoned_ms: Option<u64>) {
        let State {
            me,
            gate,
            store,
            arrivals,
            ..
        } = &mut self.state;
        let (versions, bound_ms) = (entries.iter().map(Entry::version), gate.bound_ms(now));
        for version in versions.clone() {
            arrivals.handle_loaded(version.timestamp, bound_ms);
        }
        let last_own = versions
            .filter(|version| version.origin == *me)
            .map(|version| version.timestamp)
            .max();
        if let Some(last) = last_own {
            // Advance the hybrid clock past our last stored write. Then this node never
            // uses a timestamp twice, even if the wall clock went back.
            gate.resume(now, last);
        }
        gate.loaded(last_own.unwrap_or_default());
        if let Some(ms) = reckoned_ms {
            gate.reckoned(now.mono, ms);
        } else if !entries.is_empty() {
            gate.doubt(now.mono);
        }
        store.load(entries);
    }

    /// Checks that this node would accept all entries of a backup, if it had no others.
    pub(crate) fn check_saved(&self, now: Now, entries: &[Entry]) -> Result<(), &'static str> {
        let State { gate, budget, .. } = &self.state;
        let latest = entries.iter().map(|it| it.version().timestamp).max();
        if latest.is_some_and(|it| gate.is_ahead(now, it)) {
            return Err("they are from the future: correct the clock of this host");
        }
        let cost = entries
            .iter()
            .fold(Cost::default(), |sum, it| sum + Cost::of(it));
        if budget.is_overfull(cost) {
            Err(NO_ROOM)
        } else {
            Ok(())
        }
    }

    /// Merges entries of a backup, as if a peer had sent them.
    pub(crate) fn merge_saved(
        &mut self,
        now: Now,
        entries: Vec<Entry>,
    ) -> Result<(), &'static str> {
        for entry in entries {
            if self.state.is_overfull() {
                return Err(NO_ROOM);
            }
            self.state.handle_entry(now, entry, None);
        }
        Ok(())
    }

    /// Sets or deletes the value of a key.
    ///
    /// # Errors
    /// See [`WriteError`]. After an error, nothing has changed.
    pub(crate) fn write(
        &mut self,
        now: Now,
        write: &Write<'_>,
        wanted: Wanted,
    ) -> Result<PendingWrite, WriteError> {
        if self.leaving {
            return Err(WriteError::Leaving);
        }
        writes::accept(&mut self.state, now, write, wanted)
    }

    /// Applies an operator's choice of which entries to keep, after two sides of the
    /// cluster had no contact for a long time. Returns how many entries this node kept or
    /// dropped.
    ///
    /// # Errors
    /// Returns [`NotParted`] if no choice is needed, because this node already exchanges entries
    /// with all members.
    pub(crate) fn recover(
        &mut self,
        at: Moment<'_>,
        choice: SharedChoice,
    ) -> Result<usize, NotParted> {
        let state = &mut self.state;
        if state.parting.parted().is_empty() {
            return Err(NotParted);
        }
        let held = state.store.live();
        if choice == SharedChoice::Discard {
            for entry in state.store.drain() {
                state.pending.drop(entry);
            }
        }
        let at_ms = state.gate.sober_ms(at.now);
        state.parting.settle(at_ms, choice, at.members.live());
        Ok(held)
    }

    /// Stops accepting writes and exchanging entries, because this node is leaving the
    /// cluster.
    pub(crate) fn leave(&mut self) {
        self.leaving = true;
    }

    /// Compares all entries with those of a member.
    pub(crate) fn compare_with(&mut self, at: Moment<'_>, with: NodeId) {
        self.sync.begin_with(&mut self.state, at, with);
    }

    /// Fetches all entries of a member. [`Self::matched`] tells when they have arrived.
    pub(crate) fn fetch_all(&mut self, at: Moment<'_>, from: NodeId) {
        if !self.leaving {
            self.sync.fetch_all(&mut self.state, at, from);
        }
    }

    /// Ends the first sync.
    pub(crate) fn set_synced(&mut self) {
        self.synced = true;
    }

    /// See [`ClockGate::rewind`].
    pub(crate) fn rewind(&mut self, now: Now) -> Option<u64> {
        self.state.gate.rewind(now, self.state.store.latest())
    }

    /// Gives a new timestamp to each entry whose timestamp is later than `bound_ms`.
    /// Called after the clock was [rewound](ClockGate::rewind).
    pub(crate) fn stamp_anew(&mut self, now: Now, bound_ms: u64) {
        writes::stamp_anew(&mut self.state, &mut self.gossip, now, bound_ms);
    }

    // --- inputs ---

    /// Called when `batch` and all earlier batches of disk writes have become durable.
    pub(crate) fn handle_stored(&mut self, at: Moment<'_>, batch: u64) {
        writes::handle_stored(&mut self.state, &mut self.gossip, at, batch);
    }

    /// Called when a batch of entries could not be written to disk.
    pub(crate) fn handle_store_failed(&mut self, now: Now, batch: u64, reason: &str, full: bool) {
        writes::handle_failed(&mut self.state, now.mono, batch, reason, full);
    }

    /// Handles a rumor with entries that a member has sent. Returns `true` if the rumor contained a
    /// new entry.
    pub(crate) fn handle_rumor(
        &mut self,
        at: Moment<'_>,
        from: NodeId,
        rumor: &Rumor,
        news: &EntryNews,
    ) -> bool {
        if self.leaving || !self.state.shares_with(at, from) {
            return false;
        }
        let (is_news, lacking) = gossip::handle_rumor(&mut self.state, at, from, rumor, news);
        if !lacking.is_empty() {
            let want = |exchange: &mut exchange::Exchange| exchange.want(lacking);
            self.sync.ask_for(&mut self.state, at, from, want);
        }
        is_news
    }

    /// Handles a peer's acks for writes of this node. Also handles requests in which the peer asks
    /// this node to acknowledge the peer's writes.
    pub(crate) fn handle_acks(&mut self, at: Moment<'_>, from: NodeId, said: &section::Entries) {
        gossip::handle_stored(&mut self.state, from, &said.stored);
        if self.leaving || !self.state.shares_with(at, from) {
            return;
        }
        for name in &said.ask_stored {
            if self.state.store.has(name) {
                self.state.pending.confirm(from, *name);
            }
        }
    }

    /// Handles a message in which a peer compares its entries with ours, requests
    /// entries, or sends entries.
    pub(crate) fn handle_section(
        &mut self,
        at: Moment<'_>,
        source: Source,
        said: section::Entries,
    ) {
        let asks = !said.ranges.is_empty()
            || !said.want.is_empty()
            || said.want_span.is_some()
            || said.want_part.is_some();
        let gives = !said.records.is_empty()
            || !said.large.is_empty()
            || !said.offers.is_empty()
            || said.part.is_some()
            || said.given.is_some();
        if (asks || gives) && !self.leaving && at.members.is_live(source.from) {
            self.sync.handle_section(&mut self.state, at, source, said);
        }
    }

    /// Handles the result of comparing a member's digest with the digest of this node.
    pub(crate) fn handle_digest(&mut self, at: Moment<'_>, from: NodeId, equal: bool) {
        self.state.compares(at, from, equal);
        if equal {
            self.sync.matched = Some(from);
        }
    }

    /// Whether this node is allowed to exchange entries with node `id`.
    pub(crate) fn shares_with(&mut self, at: Moment<'_>, id: NodeId) -> bool {
        self.state.shares_with(at, id)
    }

    /// Handles the result of [`Act::Open`]. `stream` is `None` if no stream could be
    /// opened.
    pub(crate) fn handle_opened(&mut self, peer: NodeId, stream: Option<crate::StreamId>) {
        self.sync.handle_opened(peer, stream);
    }

    /// Drops the exchange that used this stream. Called when the stream has ended.
    pub(crate) fn handle_stream_end(&mut self, stream: crate::StreamId) {
        self.sync.handle_end(stream);
    }

    /// Does everything that is due.
    pub(crate) fn on_time(&mut self, at: Moment<'_>, rng: &mut ChaCha12Rng) {
        let (state, now) = (&mut self.state, at.now);
        state.examine_clock(now);
        self.gossip.tell_fresh(now.mono, state);
        gossip::tend_tickets(state, at, rng);
        writes::expire(state, now);
        writes::store_next(state, now.mono);
        self.sync.on_time(state, now.mono);
    }

    /// Returns the next task for the caller. Call this method until it returns `None`.
    pub(crate) fn poll(&mut self) -> Option<Act> {
        self.state.acts.pop_front()
    }
}
