//! State: the data that the modules `writes`, `gossip` and `sync` share.

use std::collections::{BTreeMap, VecDeque};

use rand_chacha::ChaCha12Rng;

use super::arrivals::Arrivals;
use super::budget::Budget;
use super::clock_gate::ClockGate;
use super::contacts::Contacts;
use super::held::Cost;
use super::parting::Parting;
use super::pending::Pending;
use super::store::{Found, Merged, Store};
use super::tickets::Tickets;
use crate::clock::{Mono, Now, Timestamp};
use crate::entry::{Change, Entry, Kind, SharedConfig};
use crate::id::NodeId;
use crate::reconcile::Key;
use crate::types::{Event, Output, StreamId};
use crate::wire::{Body, EntryNews, Path, Room, Rumor, section};

/// Maximum number of names in `State::ahead`. Each name belongs to an entry that was
/// refused because its timestamp is too far ahead.
const AHEAD_MAX: usize = 4_096;
/// Maximum number of rumors whose large entry has not arrived yet.
const LARGE_MAX: usize = 1_024;

/// A task for the caller of this module.
#[derive(Debug)]
pub(crate) enum Act {
    /// Forward this output to the application, or to the code that runs the core.
    Output(Output),
    /// Tell the application that this node has stopped exchanging entries with this member.
    Parted(NodeId),
    /// Send this section to a member's address.
    SendTo(NodeId, Box<section::Entries>),
    /// Send this section to a member on this path.
    Send(Path, NodeId, Box<section::Entries>),
    /// Open a stream to this member, and send this request on it. Report the stream to
    /// [`Entries::handle_opened`](super::Entries::handle_opened).
    Open(NodeId, Box<section::Entries>),
    /// Send the next request on an open stream.
    Ask(StreamId, NodeId, Box<section::Entries>),
    /// Mark this stream as still in use.
    Use(StreamId),
    /// Close this stream, because it is no longer needed.
    Close(StreamId),
    /// Start a rumor.
    Spread(EntryNews),
    /// Forward a rumor, but not to the member that sent the rumor.
    PassOn(Rumor, NodeId),
    /// Report that a timestamp from the given node was refused, because the timestamp is too far
    /// ahead.
    RefuseAhead(NodeId, Timestamp),
    /// Persist the [record](crate::Record) soon.
    Persist,
}

/// The part of the member view that the entries module needs.
pub(crate) trait Members {
    /// All live members, sorted, this node included.
    fn live(&self) -> &[NodeId];
    /// Whether a member is alive or suspect.
    fn is_live(&self, id: NodeId) -> bool;
    /// Whether a member is listed, in any state.
    fn is_listed(&self, id: NodeId) -> bool;
    /// Chooses random live members. Excludes this node, and each member for which `skip`
    /// returns `true`.
    fn choose(
        &self,
        count: usize,
        rng: &mut ChaCha12Rng,
        skip: &dyn Fn(NodeId) -> bool,
    ) -> Vec<NodeId>;
}

/// The current time and the current members.
#[derive(Clone, Copy)]
pub(crate) struct Moment<'a> {
    pub(crate) now: Now,
    pub(crate) members: &'a dyn Members,
}

/// The sender of a message, and the path by which it came.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source {
    pub(crate) from: NodeId,
    pub(crate) path: Path,
    /// Whether the path is a stream that the peer opened for an exchange. On such a
    /// stream, the peer sends requests and this node answers.
    pub(crate) asks: bool,
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct State {
    pub(super) me: NodeId,
    pub(super) room: Room,
    pub(super) store: Store,
    pub(super) pending: Pending,
    pub(super) tickets: Tickets,
    pub(super) budget: Budget,
    pub(super) gate: ClockGate,
    pub(super) arrivals: Arrivals,
    pub(super) parting: Parting,
    pub(super) acts: VecDeque<Act>,
    /// Rumors that wait for their large entry to arrive. Each rumor is stored with the
    /// member that sent it.
    large: BTreeMap<Key, (Rumor, NodeId)>,
    /// Entries that were refused because their timestamps are too far ahead. Maps the
    /// name of each entry to its timestamp in ms.
    ahead: BTreeMap<Key, u64>,
}

impl State {
    pub(super) fn new(now: Mono, me: NodeId, config: &SharedConfig, room: Room) -> Self {
        let life_ms = config.tombstone_life.as_millis() as u64;
        let contacts = Contacts::new(me, life_ms, config.contacts.iter().copied());
        Self {
            me,
            room,
            store: Store::new(config.tombstone_life),
            pending: Pending::default(),
            tickets: Tickets::default(),
            budget: Budget::new(config.bytes_max, config.tombstone_bytes_max),
            gate: ClockGate::new(now, me, config.ahead_max),
            arrivals: Arrivals::new(now),
            parting: Parting::new(contacts),
            acts: VecDeque::new(),
            large: BTreeMap::new(),
            ahead: BTreeMap::new(),
        }
    }

    // --- acts ---

    pub(super) fn tell(&mut self, event: Event) {
        self.acts.push_back(Act::Output(Output::Event(event)));
    }

    pub(super) fn send(&mut self, path: Path, to: NodeId, section: section::Entries) {
        self.acts.push_back(Act::Send(path, to, Box::new(section)));
    }

    pub(super) fn send_to(&mut self, to: NodeId, section: section::Entries) {
        self.acts.push_back(Act::SendTo(to, Box::new(section)));
    }

    // --- time ---

    /// Whether this entry has a readable value now.
    pub(super) fn is_readable(&self, now: Now, entry: &Entry) -> bool {
        let at_ms = self.gate.life_ms_of(now, entry.version());
        self.store.is_live(at_ms, entry)
    }

    /// Checks the clock for a jump, so that no entry expires early.
    pub(super) fn examine_clock(&mut self, now: Now) {
        if self.gate.doubts(now).is_some() {
            return;
        }
        let written = self.gate.reckoning();
        if let Some(jump) = self.gate.jumped(now) {
            self.store.spare(jump);
        }
        if self.gate.reckoning() != written {
            self.acts.push_back(Act::Persist);
        }
    }

    // --- entries that arrive ---

    /// Whether an entry with this name would be new to this node.
    pub(super) fn lacks(&self, name: &Key) -> bool {
        !self.store.has(name) && !self.ahead.contains_key(name)
    }

    /// Stores a rumor that contains only the name of a large entry. The caller requests
    /// the entry. The rumor is forwarded when the entry has arrived.
    pub(super) fn await_large(&mut self, name: Key, rumor: &Rumor, told_by: NodeId) {
        if self.large.len() >= LARGE_MAX {
            self.large.pop_first();
        }
        self.large.insert(name, (rumor.clone(), told_by));
    }

    /// Handles an entry from a peer. Returns `true` if the entry is new. If `waits` names a node,
    /// that node gets an ack after this node has stored the entry durably.
    pub(super) fn handle_entry(&mut self, now: Now, entry: Entry, waits: Option<NodeId>) -> bool {
        let version = entry.version();
        let found = self.store.search(entry.key_bytes());
        let name = found.name_of(&entry);
        if self.gate.is_ahead(now, version.timestamp) {
            self.hold_ahead(now, name, &entry);
            return false;
        }
        if !self.has_room_for(now.mono, found.entry(), &entry) {
            return false;
        }
        self.gate.doubt_foreign();
        self.gate.resume(now, version.timestamp);
        let merged = self.take_in(now, found, entry);
        let news = merged != Merged::Old;
        if let Merged::News { now: kept, .. } = merged {
            self.pending.keep(kept);
            self.ahead.remove(&name);
        }
        let rumor = self.large.remove(&name);
        let waits = match (&rumor, waits) {
            (Some((rumor, _)), None) => match &rumor.body {
                Body::Entries(news) if news.confirm => Some(rumor.id.origin),
                _ => None,
            },
            (_, waits) => waits,
        };
        if let Some(origin) = waits {
            self.pending.confirm(origin, name);
        }
        if let Some((rumor, told_by)) = rumor
            && news
        {
            self.acts.push_back(Act::PassOn(rumor, told_by));
        }
        news
    }

    /// Merges an entry into the store, and reports the change to the application. `found`
    /// is the result of `Store::search` for the entry's key.
    pub(super) fn take_in(&mut self, now: Now, found: Found, entry: Entry) -> Merged {
        if entry.version().timestamp > self.store.latest() {
            self.arrivals
                .handle_highest(now.mono, entry.version().timestamp);
        }
        let at_ms = self.gate.running_out_ms(now);
        let merged = self.store.merge(at_ms, found, entry);
        if let Merged::News { now: entry, before } = &merged {
            let was_live = before
                .as_ref()
                .is_some_and(|before| before.kind() == Kind::Value);
            let change = match entry.kind() {
                Kind::Value => Change::Put,
                Kind::Tombstone => Change::Deleted,
                Kind::Expired => Change::Expired,
            };
            // Report a delete or an expiry only if the key had a value on this node.
            if change == Change::Put || was_live {
                let entry = entry.clone();
                self.tell(Event::SharedChanged { change, entry });
            }
        }
        merged
    }

    // --- which nodes share entries ---

    /// Whether this node is allowed to exchange entries with node `id`. The result is `false` if
    /// the last contact with that node was too long ago. In that case, an exchange could restore
    /// deleted entries.
    pub(super) fn shares_with(&mut self, at: Moment<'_>, id: NodeId) -> bool {
        if !self.is_parted_from(self.gate.sober_ms(at.now), id) {
            self.parting.meet(id);
            return true;
        }
        if at.members.is_listed(id) && self.parting.part(id) {
            self.acts.push_back(Act::Parted(id));
        }
        false
    }

    /// Records that this node is exchanging entries with node `id` now.
    pub(super) fn in_contact(&mut self, at: Moment<'_>, id: NodeId) {
        let at_ms = self.gate.sober_ms(at.now);
        if !self.is_parted_from(at_ms, id) {
            self.touch(at, at_ms, id);
        }
    }

    /// Handles the result of comparing our digest with the digest of node `id`. Equal digests show
    /// that both nodes have the same entries and tombstones. In that case, node `id` cannot bring
    /// deleted entries back, even after a long absence. But digests are short, and can be equal by
    /// chance. So if this node has stopped exchanging entries with `id`, it resumes the exchange
    /// only after the digests were equal twice in a row.
    pub(super) fn compares(&mut self, at: Moment<'_>, id: NodeId, equal: bool) {
        if !equal {
            return self.parting.differs(id);
        }
        let at_ms = self.gate.sober_ms(at.now);
        if !self.is_parted_from(at_ms, id) || self.parting.is_equal_again(id) {
            self.parting.agrees(id);
            self.touch(at, at_ms, id);
        }
    }

    /// Returns a report for our peers. It lists the nodes that have been out of contact for a long
    /// time.
    pub(super) fn lost_contacts(&self, now: Now) -> Vec<crate::wire::Contact> {
        self.parting.lost(self.gate.sober_ms(now))
    }

    fn is_parted_from(&self, at_ms: u64, id: NodeId) -> bool {
        self.parting.parts(at_ms, id, self.store.len() > 0)
    }

    fn touch(&mut self, at: Moment<'_>, at_ms: u64, id: NodeId) {
        if at.members.is_live(id) && self.parting.touch(at_ms, id) {
            self.acts.push_back(Act::Persist);
        }
    }

    // --- room ---

    /// Whether memory use is so high that this node refuses almost all entries from
    /// peers.
    pub(super) fn is_overfull(&self) -> bool {
        self.budget.is_overfull(self.store.cost())
    }

    /// Whether there is enough memory to replace `before` with a peer's `entry`. A full
    /// budget is reported to the application.
    fn has_room_for(&mut self, now: Mono, before: Option<&Entry>, entry: &Entry) -> bool {
        let before = before.map(Cost::of).unwrap_or_default();
        let (used, after) = (self.store.cost(), Cost::of(entry));
        let (fits, told) = self.budget.admits(now, used, before, after, entry.kind());
        if let Some(event) = told {
            self.tell(event);
        }
        fits
    }

    /// Refuses an entry whose timestamp is too far ahead. If this node accepted the entry, it would
    /// override all other writes until the clocks reach its timestamp.
    fn hold_ahead(&mut self, now: Now, name: Key, entry: &Entry) {
        let bound_ms = self.gate.bound_ms(now);
        let version = entry.version();
        self.ahead.retain(|_, at_ms| *at_ms > bound_ms);
        if self.ahead.len() < AHEAD_MAX {
            self.ahead.insert(name, version.timestamp.ms());
        }
        let refused = Act::RefuseAhead(version.origin, version.timestamp);
        self.acts.push_back(refused);
    }
}
