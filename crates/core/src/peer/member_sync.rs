//! Member sync: detects and repairs differences between two nodes' lists of members and events.
//!
//! Probes and acks contain a *digest*: a hash of the sender's members, events, entries, leader news
//! and forgotten ids. If a peer's digest differs from ours, this node waits briefly, because a
//! rumor may still arrive. Then this node requests the digest again. If the digests still differ,
//! this node begins a reconciliation, after which both nodes have the same data. A
//! [newcomer](super::newcomer) requests digests at once, and does not wait for the next probe.
//!
//! In a *wave*, many members join one after another. All member lists then differ, because some
//! rumors are always in flight. A reconciliation would be useless, because gossip is about to
//! announce the missing members anyway. So if a node already knows nearly all members, it rarely
//! reconciles during a wave.
//!
//! This file compares members and events. Entries have a
//! [synchronization](crate::entries) of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::act::{Act, Acts};
use super::forgetting;
use super::leading::Leading;
use super::newcomer::Newcomer;
use super::pack::Packer;
use crate::bugs::{Bug, Bugs};
use crate::clock::{Mono, Now};
use crate::gossip::EventLog;
use crate::id::NodeId;
use crate::membership::{Membership, corrects, is_ahead};
use crate::reconcile::{self, Key, Range};
use crate::wire::{self, Body, MemberRecord, OldEvent, Packet, Path};

/// If a peer's digest differs from ours, this node waits this long and then requests the digest
/// again.
const OUTLASTS: Duration = Duration::from_millis(200);
/// The longest time to wait for a peer's digest (the hash of its data). After this time, the answer
/// counts as lost.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// Maximum number of members or events in the answer to one message.
const ITEMS_MAX: usize = 512;
const DIFFERING_MAX: usize = 64;
/// The shortest time between two reconciliations while many members join, as a multiple of the
/// batching delay. The batching delay is how long gossip collects rumors before it sends them.
const WAVE_WAITS: u32 = 16;
/// This node skips reconciliations only if the batching delay of gossip is at least this long. With
/// a shorter delay, few rumors are in flight, and a reconciliation finds the missing members faster
/// than gossip.
const WAVE_WAIT_MIN: Duration = Duration::from_millis(80);
/// The threshold for a nearly complete member list. The list is nearly complete if the last
/// reconciliation has added at most `1 / LACKED_SHARE` of the known members.
const LACKED_SHARE: usize = 8;
/// The encoded size of one reconciliation key in a packet, in bytes.
const KEY_BYTES: usize = 30;

#[derive(Debug, Clone, Copy)]
enum Difference {
    /// The peer's digest differs from ours. Request the digest again at `ask_at`.
    Seen { ask_at: Mono },
    /// This node has requested the peer's digest again. If the digest still differs from ours,
    /// reconcile.
    Asked { since: Mono },
}

/// Peers whose digest differs from that of this node.
#[derive(Debug)]
pub(super) struct MemberSync {
    differing: BTreeMap<NodeId, Difference>,
    /// When this node began its last reconciliation.
    opened_at: Option<Mono>,
    /// How many unknown members this node has found in the records from other nodes after the time
    /// `opened_at`.
    lacked: usize,
    pub(super) newcomer: Newcomer,
    bugs: Bugs,
    pub(super) acts: Acts,
}

/// The data of this node, for a comparison with a peer.
#[derive(Clone, Copy)]
pub(super) struct Held<'a> {
    pub(super) membership: &'a Membership,
    pub(super) events: &'a EventLog,
    pub(super) leading: &'a Leading,
    pub(super) packer: &'a Packer,
}

/// The peer in a reconciliation, and the path to it.
#[derive(Clone, Copy)]
struct With {
    id: NodeId,
    path: Path,
}

impl MemberSync {
    /// Starts without known differences.
    pub(super) fn new(bugs: Bugs) -> Self {
        Self {
            differing: BTreeMap::new(),
            opened_at: None,
            lacked: 0,
            newcomer: Newcomer::new(bugs),
            bugs,
            acts: Acts::new(),
        }
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let asks = self
            .differing
            .values()
            .filter_map(|difference| match difference {
                Difference::Seen { ask_at } => Some(*ask_at),
                Difference::Asked { .. } => None,
            });
        asks.chain(self.newcomer.deadline()).min()
    }

    // --- digests ---

    /// Handles the result of comparing a peer's digest with ours. `asks` is true if the
    /// digest came in a request. In that case, our answer contains our digest, and the peer
    /// compares the two digests itself. Returns `true` if this node has to begin a
    /// reconciliation now.
    pub(super) fn handle_digest(
        &mut self,
        now: Mono,
        from: NodeId,
        equal: bool,
        seq: u32,
        asks: bool,
    ) -> bool {
        if !asks {
            self.newcomer.answered(now, seq);
        }
        if equal {
            self.differing.remove(&from);
            self.newcomer.agrees(now);
            return false;
        }
        if asks && !self.bugs.has(Bug::Impatient) {
            return false;
        }
        if self.newcomer.is_active() {
            self.differing.remove(&from);
            return self.newcomer.differs(now, from);
        }
        match self.differing.get(&from) {
            Some(Difference::Asked { .. }) => {
                self.differing.remove(&from);
                return true;
            }
            Some(Difference::Seen { .. }) => {}
            None => {
                if self.differing.len() < DIFFERING_MAX {
                    let ask_at = now + OUTLASTS;
                    self.differing.insert(from, Difference::Seen { ask_at });
                }
            }
        }
        false
    }

    /// The peers to ask for their digests now.
    pub(super) fn on_time(&mut self, now: Mono) -> Vec<NodeId> {
        let mut ask = Vec::new();
        self.differing.retain(|id, difference| match difference {
            Difference::Seen { ask_at } if *ask_at <= now => {
                ask.push(*id);
                *difference = Difference::Asked { since: now };
                true
            }
            // After `ANSWER_MAX`, assume that the answer was lost, and drop this peer
            // from the map. The next probe will show the difference again.
            Difference::Asked { since } => now < *since + ANSWER_MAX,
            Difference::Seen { .. } => true,
        });
        ask
    }

    /// Stops all comparisons with peers, because this node is leaving.
    pub(super) fn stop(&mut self) {
        self.differing.clear();
        self.newcomer.stop();
    }

    // --- reconciliation ---

    /// Whether to skip a reconciliation, because gossip will remove the difference. `wave` is how
    /// long gossip currently delays rumors about new members, to batch them. `known` is the number
    /// of members in our view.
    pub(super) fn leaves_to_gossip(&self, now: Mono, wave: Option<Duration>, known: usize) -> bool {
        let last = self
            .opened_at
            .zip(wave.filter(|wait| *wait >= WAVE_WAIT_MIN));
        let is_recent = last.is_some_and(|(at, wait)| now < at + wait * WAVE_WAITS);
        is_recent && self.lacked <= known / LACKED_SHARE && !self.bugs.has(Bug::Impatient)
    }

    /// Called when another node has sent the record of a member that this node did not know.
    /// `known` is the number of members in our view.
    pub(super) fn named(&mut self, now: Mono, known: usize) {
        self.lacked += 1;
        self.newcomer.named(now, known);
    }

    /// Sends fingerprints of our members and events to a member.
    pub(super) fn open(&mut self, held: Held<'_>, now: Mono, with: NodeId) {
        (self.opened_at, self.lacked) = (Some(now), 0);
        let members = reconcile::open(held.membership.table());
        let events = reconcile::open(held.events.keys().as_slice());
        if let Some(entry) = held.membership.table().get(with) {
            let path = Path::Packet(entry.info.address);
            let with = With { id: with, path };
            self.send_ranges(held, with, members, events);
        }
    }

    /// Handles a reconciliation message. The message contains ranges, requested keys, or both.
    pub(super) fn handle_packet(
        &mut self,
        held: Held<'_>,
        now: Now,
        path: Path,
        from: NodeId,
        packet: &Packet,
    ) {
        let with = With { id: from, path };
        let (members, events) = (&packet.members, &packet.events);
        let says_nothing =
            members.records.is_empty() && members.ranges.is_empty() && members.want.is_empty();
        if !says_nothing {
            self.newcomer.reconciled(from);
        }
        if !members.ranges.is_empty() || !events.ranges.is_empty() {
            let members = reconcile::answer(held.membership.table(), &members.ranges);
            let events = reconcile::answer(held.events.keys().as_slice(), &events.ranges);
            if held.membership.table().get(from).is_some() {
                self.send_ranges(held, with, members.reply, events.reply);
            }
            self.give_members(
                held,
                now,
                with,
                &members.theirs_missing,
                &members.ours_missing,
            );
            self.give_events(held, now.mono, with, &events.theirs_missing);
            let wanted = events.ours_missing.iter().take(ITEMS_MAX).copied();
            self.send_keys(held, with, wanted.collect(), |packet, key| {
                packet.events.want.push(key);
            });
        }
        if !members.want.is_empty() {
            self.give_members(held, now, with, &members.want, &[]);
        }
        if !events.want.is_empty() {
            self.give_events(held, now.mono, with, &events.want);
        }
        let lacking = events.large.iter();
        let lacking = lacking.filter(|key| held.events.get(now.mono, key).is_none());
        let lacking: Vec<Key> = lacking.copied().collect();
        if !lacking.is_empty() {
            let mut ask = held.packer.empty();
            ask.events.want = lacking;
            self.acts.push_back(Act::AskByStream(from, ask));
        }
    }

    fn send_ranges(&mut self, held: Held<'_>, with: With, members: Vec<Range>, events: Vec<Range>) {
        let mut packet = held.packer.empty();
        packet.leader = held.leading.beside(&members);
        packet.members.forgotten_ranges = forgetting::beside(held.membership.forgotten(), &members);
        let tagged = members
            .into_iter()
            .map(|range| (true, range))
            .chain(events.into_iter().map(|range| (false, range)));
        let ranges: Vec<(bool, Range)> = tagged.collect();
        if ranges.is_empty() {
            return;
        }
        let len = |(_, range): &(bool, Range)| wire::range_len(range);
        self.send_list(held, with, packet, ranges, len, |packet, item| {
            let (of_members, range) = item;
            if of_members {
                packet.members.ranges.push(range);
            } else {
                packet.events.ranges.push(range);
            }
        });
    }

    /// Sends the member records that the peer lacks, and requests the records that this node lacks.
    /// In two cases, this node does not request a record:
    /// - Our record of the member is at least as new as the peer's record. This node sends our
    ///   record instead.
    /// - The member's id is forgotten. This node starts a `Forget` rumor instead.
    fn give_members(&mut self, held: Held<'_>, now: Now, with: With, give: &[Key], want: &[Key]) {
        let id = |key: &Key| wire::member_of_key(key).id;
        // Do not send our record if the peer has a newer incarnation of the member.
        // `want` is sorted, so such an incarnation is the next key after ours.
        let newer_there = |key: &Key| {
            let next = want.get(want.partition_point(|theirs| theirs <= key));
            let theirs = next.map(wire::member_of_key);
            theirs.is_some_and(|it| it.id == id(key) && !is_ahead(now, it.incarnation))
        };
        let give = give.iter().filter(|key| !newer_there(key));
        let mut ids: Vec<NodeId> = give.map(id).collect();
        let mut ask = Vec::new();
        let mut forgotten = None;
        for key in want {
            let subject = wire::member_of_key(key);
            let known = held.membership.table().get(subject.id);
            let covers =
                |ours| ours >= subject.incarnation && !corrects(now, subject.incarnation, ours);
            if held.membership.is_forgotten(subject.id) {
                forgotten = Some(subject);
            } else if known.is_some_and(|entry| covers(entry.info.incarnation)) {
                ids.push(subject.id);
            } else {
                ask.push(*key);
            }
        }
        // Start only one `Forget` rumor, even if the message contains many forgotten ids.
        if let Some(subject) = forgotten {
            self.acts.push_back(Act::Spread(Body::Forget(subject)));
        }
        ids.sort_unstable();
        ids.dedup();
        ids.truncate(ITEMS_MAX);
        ask.truncate(ITEMS_MAX);
        let records = records(held.membership, &ids);
        if !records.is_empty() {
            let first = held.packer.empty();
            let len = |record: &MemberRecord| held.packer.record_len(record);
            self.send_list(held, with, first, records, len, |packet, record| {
                packet.members.records.push(record);
            });
        }
        self.send_keys(held, with, ask, |packet, key| packet.members.want.push(key));
    }

    fn give_events(&mut self, held: Held<'_>, now: Mono, with: With, keys: &[Key]) {
        let room = held.packer.room.on(with.path);
        let (mut small, mut large) = (Vec::new(), Vec::new());
        let keys: BTreeSet<&Key> = keys.iter().take(ITEMS_MAX).collect();
        for key in keys {
            let Some((event, age)) = held.events.get(now, key) else {
                continue;
            };
            let old = OldEvent {
                event: event.clone(),
                age_ms: Some(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
            };
            if wire::event_len(&old) <= room {
                small.push(old);
            } else {
                large.push(*key);
            }
        }
        if !small.is_empty() {
            let first = held.packer.empty();
            self.send_list(
                held,
                with,
                first,
                small,
                wire::event_len,
                |packet, event| {
                    packet.events.records.push(event);
                },
            );
        }
        self.send_keys(held, with, large, |packet, key| {
            packet.events.large.push(key);
        });
    }

    fn send_keys(
        &mut self,
        held: Held<'_>,
        with: With,
        keys: Vec<Key>,
        put: impl Fn(&mut Packet, Key),
    ) {
        if !keys.is_empty() {
            let first = held.packer.empty();
            self.send_list(held, with, first, keys, |_| KEY_BYTES, put);
        }
    }

    fn send_list<Item>(
        &mut self,
        held: Held<'_>,
        with: With,
        first: Packet,
        items: Vec<Item>,
        len: impl Fn(&Item) -> usize,
        put: impl Fn(&mut Packet, Item),
    ) {
        let packets = held.packer.list(with.path, first, items, len, put);
        let sends = packets
            .into_iter()
            .map(|packet| Act::Send(with.path, Some(with.id), packet));
        self.acts.extend(sends);
    }
}

/// The records of these members.
pub(super) fn records(membership: &Membership, ids: &[NodeId]) -> Vec<MemberRecord> {
    let record = |id: &NodeId| {
        let entry = membership.table().get(*id)?;
        Some(MemberRecord {
            info: entry.info.clone(),
            state: entry.state,
        })
    };
    ids.iter().filter_map(record).collect()
}
