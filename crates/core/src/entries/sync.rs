//! Sync: finds the entries that differ between two nodes, and sends them.
//!
//! One packet in each direction shows whether two nodes have different entries. If only a few
//! entries differ, the nodes send these entries in packets. If many entries differ, one node opens
//! a stream and sends one request at a time (see [`Exchange`]). The other node answers from the
//! entries that it holds at that moment. A node searches for differences with one peer at a time.
//! Otherwise a new node would receive all entries from every peer that it meets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::answer::{self, is_opening, lacks_most_of};
use super::exchange::{Ask, Exchange};
use super::state::{Act, Moment, Source, State};
use crate::clock::Mono;
use crate::entry::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::id::NodeId;
use crate::reconcile::{self, KEYS_MAX, Key, Range};
use crate::types::StreamId;
use crate::wire::{self, Contact, Part, Path, Span, section};

/// Maximum number of exchanges that this node has open.
const EXCHANGES_MAX: usize = 8;
/// Maximum length of the encoding of a large entry.
const ENCODING_MAX: usize = VALUE_BYTES_MAX + KEY_BYTES_MAX + 1_024;
/// The maximum total size, in bytes, of entries that are not yet stored on disk. Above this limit,
/// the node sends no further requests on its open exchanges.
const UNSTORED_MAX: u64 = 16 << 20;
/// Minimum time between the starts of two reconciliations with the same peer.
const OPEN_AGAIN: Duration = Duration::from_millis(800);
const OPENED_MAX: usize = 256;
/// If a node has no free memory, it requests entries only once in this interval.
const ASK_OVERFULL: Duration = Duration::from_secs(5);

/// This node's open exchanges. An exchange is a sequence of requests that fetches entries from one
/// peer.
#[derive(Debug, Default)]
pub(super) struct Sync {
    open: BTreeMap<StreamId, Exchange>,
    /// Exchanges whose stream is not open yet.
    opening: Vec<Exchange>,
    /// When the latest comparison with each peer began. The flag is `true` if this node
    /// began the comparison.
    begun: BTreeMap<NodeId, (Mono, bool)>,
    /// The time of the last request that this node sent while its memory was full.
    asked_overfull: Option<Mono>,
    /// When [`Self::fetch_all`] last began an exchange.
    fetched_at: Option<Mono>,
    /// The latest peer of which this node is known to have had all entries.
    pub(super) matched: Option<NodeId>,
}

impl Sync {
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.open.values().filter_map(Exchange::deadline).min()
    }

    // --- comparing ---

    /// Starts a comparison with the peer `with` by sending it a fingerprint of all our
    /// entries.
    pub(super) fn begin_with(&mut self, state: &mut State, at: Moment<'_>, with: NodeId) {
        let busy = self.searches_elsewhere(with)
            || self.begun(at.now.mono, with).is_some()
            || self.with(with).is_some_and(|one| one.searches());
        if busy || !state.shares_with(at, with) {
            return;
        }
        self.begin(at.now.mono, with, true);
        let section = section::Entries {
            ranges: vec![answer::whole(state)],
            lost_contacts: state.lost_contacts(at.now),
            ..section::Entries::default()
        };
        state.send_to(with, section);
    }

    /// Fetches all entries of `from` that this node lacks, and sets `matched` at the end. Does
    /// nothing while another search runs.
    pub(super) fn fetch_all(&mut self, state: &mut State, at: Moment<'_>, from: NodeId) {
        let mut all = self.open.values().chain(&self.opening);
        let busy = all.any(|one| one.searches() || one.covers_all);
        let is_early = self
            .fetched_at
            .is_some_and(|last| at.now.mono < last + OPEN_AGAIN);
        if busy || is_early {
            return;
        }
        self.fetched_at = Some(at.now.mono);
        let whole = answer::whole(state);
        self.ask_for(state, at, from, |exchange| {
            exchange.compare([whole]);
            exchange.covers_all = true;
        });
    }

    /// Handles the entries section of a message from a live member. The acks in the
    /// section are handled elsewhere.
    pub(super) fn handle_section(
        &mut self,
        state: &mut State,
        at: Moment<'_>,
        source: Source,
        section: section::Entries,
    ) {
        let Source { from, path, asks } = source;
        let now = at.now;
        if let Some(stream) = path.stream()
            && let Some(exchange) = self.open.get_mut(&stream)
        {
            exchange.heard(now.mono);
            state.acts.push_back(Act::Use(stream));
        }
        let (own, others): (Vec<Contact>, Vec<Contact>) = section
            .lost_contacts
            .into_iter()
            .partition(|contact| contact.id == from);
        if let [Contact { at_ms, .. }] = own[..] {
            let now_ms = state.gate.sober_ms(now);
            state.parting.decided(now_ms, from, at_ms);
        }
        if !state.shares_with(at, from) {
            return;
        }
        for contact in others {
            state.parting.inherit(contact);
        }
        state.in_contact(at, from);
        for entry in section.records {
            state.handle_entry(now, entry, None);
        }
        if let Some(part) = section.part {
            self.handle_part(state, at, path, &part);
        }
        self.handle_names(state, at, source, section.large, section.offers);
        if !section.ranges.is_empty() {
            let opens = section.given.is_none() && is_opening(&section.ranges);
            self.compare(state, at, source, &section.ranges, opens);
        }
        if !section.want.is_empty() {
            let names = section.want.iter().copied().collect();
            answer::give_named(state, now, source, &names, asks);
        }
        if let Some(span) = section.want_span
            && asks
        {
            answer::give_span(state, now, source, span);
        }
        if let Some(of) = section.want_part
            && asks
        {
            answer::give_parts(state, source, of);
        }
        if let (Some(given), Some(stream)) = (section.given, path.stream())
            && let Some(exchange) = self.open.get_mut(&stream)
        {
            if let Some(span) = exchange.given(given.next) {
                // This node has now received all entries in `span`. Compare `span` again to find
                // any remaining differences.
                exchange.compare([answer::describe(state, span)]);
            }
            if exchange.is_idle() && std::mem::take(&mut exchange.covers_all) {
                self.matched = Some(from);
            }
        }
    }

    /// Handles a peer's announcement of entries, given as names or as ranges of names. This node
    /// might not have these entries yet.
    fn handle_names(
        &mut self,
        state: &mut State,
        at: Moment<'_>,
        source: Source,
        large: Vec<Key>,
        offers: Vec<Span>,
    ) {
        let Source { from, path, .. } = source;
        let on_exchange = self.is_ours(path);
        let lacking: Vec<Key> = large.into_iter().filter(|name| state.lacks(name)).collect();
        if !lacking.is_empty() {
            self.ask_for(state, at, from, |exchange| {
                // The peer has sent only the names of these entries, because the entries are too
                // large.
                // - If the names came on an exchange stream, the entries are too large for a frame.
                //   Request them in parts.
                // - In all other cases, the entries might be too large for a packet but fit into a
                //   frame. Request the whole entries.
                if on_exchange {
                    exchange.want_large(lacking);
                } else {
                    exchange.want(lacking);
                }
            });
        }
        if !offers.is_empty() && !self.searches_elsewhere(from) {
            self.ask_for(state, at, from, |exchange| {
                offers.into_iter().for_each(|span| exchange.want_span(span));
            });
        }
    }

    /// Compares the ranges from a peer with our entries. Decides which entries to send,
    /// which entries to request, and which ranges to compare further.
    fn compare(
        &mut self,
        state: &mut State,
        at: Moment<'_>,
        source: Source,
        ranges: &[Range],
        opens: bool,
    ) {
        let (Source { from, path, asks }, now) = (source, at.now);
        let asked_by_us = self.is_ours(path);
        // `by_packet` is also true if the message came over a stream that serves as a replacement
        // for UDP packets.
        let by_packet = !asked_by_us && !asks;
        if by_packet && opens {
            // If both nodes started a comparison at the same time, only the request of
            // the node with the lower id is answered.
            if self.begun(now.mono, from) == Some(true) && state.me < from {
                return;
            }
            self.begin(now.mono, from, false);
        }
        let elsewhere = self.searches_elsewhere(from);
        // If this node has very few entries in a range and the peer has many, request the
        // whole range. A search for the differences would take longer.
        let (much, ranges): (Vec<&Range>, Vec<&Range>) =
            ranges.iter().partition(|range| lacks_most_of(state, range));
        let ranges: Vec<Range> = ranges.into_iter().cloned().collect();
        let much: Vec<Span> = much
            .into_iter()
            .map(|Range { lo, hi, .. }| Span { lo: *lo, hi: *hi })
            .collect();
        let answer = reconcile::answer(state.store.names(), &ranges);
        let mut wanted: Vec<Key> = answer.ours_missing;
        wanted.retain(|name| state.lacks(name));

        if !much.is_empty() && !elsewhere {
            self.ask_for(state, at, from, |exchange| {
                much.into_iter().for_each(|span| exchange.want_span(span));
            });
        }
        let missing: BTreeSet<Key> = answer.theirs_missing.into_iter().collect();
        answer::give_named(state, now, source, &missing, false);
        let offers = answer.cut_off.into_iter().map(|(lo, hi)| Span { lo, hi });
        let section = section::Entries {
            offers: offers.collect(),
            ..section::Entries::default()
        };
        let bytes: usize = answer.reply.iter().map(wire::range_len).sum();
        if asked_by_us || by_packet && bytes > state.room.in_packet() {
            if asked_by_us || !elsewhere {
                self.ask_for(state, at, from, |exchange| {
                    exchange.compare(answer.reply);
                    exchange.want(wanted);
                });
            }
            if !section.offers.is_empty() {
                state.send(path, from, section);
            }
            return;
        }
        if by_packet && wanted.len() > KEYS_MAX {
            let named = std::mem::take(&mut wanted);
            self.ask_for(state, at, from, |exchange| exchange.want(named));
        }
        answer::give_ranges(state, now, source, section, answer.reply, &wanted);
    }

    fn handle_part(&mut self, state: &mut State, at: Moment<'_>, path: Path, part: &Part) {
        let exchange = path.stream().and_then(|stream| self.open.get_mut(&stream));
        let whole = exchange.and_then(|exchange| exchange.take_part(part, ENCODING_MAX));
        if let Some(bytes) = whole
            && let Ok(entry) = wire::decode_entry(&bytes)
        {
            state.handle_entry(at.now, entry, None);
        }
    }

    // --- asking ---

    /// Queues requests for a peer. Opens an exchange with the peer if there is none.
    pub(super) fn ask_for(
        &mut self,
        state: &mut State,
        at: Moment<'_>,
        peer: NodeId,
        add: impl FnOnce(&mut Exchange),
    ) {
        if let Some(exchange) = self.with(peer) {
            return add(exchange);
        }
        if self.open.len() + self.opening.len() >= EXCHANGES_MAX {
            let mut open = self.open.iter();
            let idle = open.find(|(_, exchange)| exchange.is_idle());
            let Some(idle) = idle.map(|(stream, _)| *stream) else {
                return; // the next reconciliation finds the rest
            };
            self.close(state, idle);
        }
        if !at.members.is_listed(peer) {
            return;
        }
        let mut exchange = Exchange::with(peer);
        add(&mut exchange);
        let Some(ask) = exchange.ask(at.now.mono) else {
            return;
        };
        let section = section::Entries {
            lost_contacts: state.lost_contacts(at.now),
            ..question(ask)
        };
        state.acts.push_back(Act::Open(peer, Box::new(section)));
        self.opening.push(exchange);
    }

    /// Assigns a newly opened stream to the exchange that waits for a stream to `peer`. If `stream`
    /// is `None`, the stream could not be opened, and the exchange is dropped.
    pub(super) fn handle_opened(&mut self, peer: NodeId, stream: Option<StreamId>) {
        let opening = self.opening.iter().position(|one| one.peer() == peer);
        let exchange = opening.map(|place| self.opening.remove(place));
        if let (Some(stream), Some(exchange)) = (stream, exchange) {
            self.open.insert(stream, exchange);
        }
    }

    /// Drops the exchange that used this stream. Called when the stream has ended.
    pub(super) fn handle_end(&mut self, stream: StreamId) {
        self.open.remove(&stream);
    }

    /// Closes the exchanges that have timed out. Sends the next request for each
    /// remaining exchange.
    pub(super) fn on_time(&mut self, state: &mut State, now: Mono) {
        let late = |exchange: &Exchange| exchange.deadline().is_some_and(|at| at <= now);
        let open = self.open.iter();
        let late: Vec<StreamId> = open
            .filter(|(_, exchange)| late(exchange))
            .map(|(stream, _)| *stream)
            .collect();
        for stream in late {
            self.close(state, stream);
        }
        if state.pending.bytes() > UNSTORED_MAX {
            return;
        }
        // Without free memory, this node refuses most entries. The node still requests entries
        // occasionally, because some entries free memory. For example, a tombstone can replace a
        // value.
        if state.is_overfull() && !self.asks_overfull(now) {
            return;
        }
        for (stream, exchange) in &mut self.open {
            if let Some(ask) = exchange.ask(now) {
                let section = Box::new(question(ask));
                let act = Act::Ask(*stream, exchange.peer(), section);
                state.acts.push_back(act);
            }
        }
    }

    // --- helpers ---

    fn close(&mut self, state: &mut State, stream: StreamId) {
        self.open.remove(&stream);
        state.acts.push_back(Act::Close(stream));
    }

    /// Whether this path is an exchange stream on which this node sends the requests.
    fn is_ours(&self, path: Path) -> bool {
        path.stream()
            .is_some_and(|stream| self.open.contains_key(&stream))
    }

    fn with(&mut self, peer: NodeId) -> Option<&mut Exchange> {
        let mut all = self.open.values_mut().chain(&mut self.opening);
        all.find(|exchange| exchange.peer() == peer)
    }

    /// Whether this node is searching for differences with a peer other than `peer`.
    fn searches_elsewhere(&self, peer: NodeId) -> bool {
        let mut all = self.open.values().chain(&self.opening);
        all.any(|exchange| exchange.peer() != peer && exchange.searches())
    }

    /// Returns `Some` if a comparison with this peer began a short time ago. The value is
    /// `true` if this node began the comparison.
    fn begun(&self, now: Mono, with: NodeId) -> Option<bool> {
        let (at, by_us) = self.begun.get(&with)?;
        (now < *at + OPEN_AGAIN).then_some(*by_us)
    }

    /// Whether to request entries from a peer now, although this node has no free memory. Returns
    /// `true` at most once per `ASK_OVERFULL`.
    fn asks_overfull(&mut self, now: Mono) -> bool {
        let asks = self
            .asked_overfull
            .is_none_or(|at| now >= at + ASK_OVERFULL);
        if asks {
            self.asked_overfull = Some(now);
        }
        asks
    }

    fn begin(&mut self, now: Mono, with: NodeId, by_us: bool) {
        if self.begun.len() >= OPENED_MAX {
            self.begun.retain(|_, (at, _)| now < *at + OPEN_AGAIN);
        }
        if self.begun.len() < OPENED_MAX {
            self.begun.insert(with, (now, by_us));
        }
    }
}

fn question(ask: Ask) -> section::Entries {
    let mut section = section::Entries::default();
    match ask {
        Ask::Compare(ranges) => section.ranges = ranges,
        Ask::Names(names) => section.want = names,
        Ask::Span(span) => section.want_span = Some(span),
        Ask::Part(part) => section.want_part = Some(part),
    }
    section
}
