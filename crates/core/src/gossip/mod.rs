//! Gossip: sends rumors to all nodes quickly, and resends lost rumors.
//!
//! The members form several rings, each in a different pseudo-random order. The node that creates a
//! rumor immediately sends the complete rumor to its neighbours on three rings. Each node that
//! receives the rumor for the first time forwards it in the same way. Later (after 10 ms, 20 ms, 40
//! ms and so on), each node sends the id of the rumor to its successors on six further rings. If a
//! successor lacks the rumor, it requests (*pulls*) the rumor. This second phase is called
//! *repair*. There is no periodic gossip, so an idle cluster sends only probes.
//!
//! An *arrival* is the first rumor of a node that has just started. An arrival is sent to fewer
//! neighbours, and has no repair phase. Each node still gets several copies. If a node misses an
//! arrival, a later probe shows that the member lists differ. While members join one after another,
//! several arrivals [share a packet](batching).
//!
//! Sources: Kermarrec, Massoulié, Ganesh (TPDS 2003), for flooding on random regular graphs.
//! Leitão, Pereira, Rodrigues (SRDS 2007), for the later sending of ids, which Plumtree calls lazy
//! push.

mod batching;
mod events;
mod rings;
mod window;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::bugs::{Bug, Bugs};
use crate::clock::{Mono, Now};
use crate::id::{Incarnation, MessageCounter, NodeId};
use crate::tuning::Tuning;
use crate::types::Timer;
use crate::wire::{Body, Rumor, RumorId};
use batching::Batching;
pub(crate) use events::EventLog;
use rings::Rings;
pub(crate) use window::JUMP_MAX;
use window::Windows;

/// How long a node keeps a rumor, so that other nodes can request the rumor.
const KEPT: Duration = Duration::from_secs(5);
/// Maximum number of kept rumors, and their maximum total size in bytes. The oldest
/// rumors are dropped first.
const KEPT_MAX: usize = 1_024;
const KEPT_BYTES_MAX: usize = 8 << 20;
/// How many times an unanswered request for a rumor (a pull) is repeated. The node that did not
/// answer might be behind a firewall, or reachable only by stream. So each repeated request goes to
/// the next node that has announced the rumor's id.
const PULLS_AGAIN: u32 = 4;
/// For each missing rumor, this node remembers at most this many other nodes that it can ask next.
const NAMERS_MAX: usize = 6;
/// The timeout for a pull (a request for a missing rumor) that is sent by stream. After the
/// timeout, the node can pull the rumor from another node.
const PULL_BY_STREAM: Duration = Duration::from_millis(500);
const PULLS_MAX: usize = 4_096;
/// The rate limit for sending complete rumors: bytes per second, and the maximum bytes in
/// one burst.
const BUDGET_PER_SECOND: f64 = 8e6;
const BUDGET_MAX: f64 = 2e6;

/// A rumor that is kept because other nodes might still request it.
#[derive(Debug)]
struct Held {
    rumor: Rumor,
    bytes: usize,
    /// Members that are known to have the rumor.
    had_by: Vec<NodeId>,
}

/// Rumors for one member.
#[derive(Debug, PartialEq)]
pub(crate) struct Delivery {
    pub(crate) to: NodeId,
    pub(crate) rumors: Vec<RumorId>,
    pub(crate) what: What,
}

/// The contents of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum What {
    /// The complete contents of the rumors.
    Full,
    /// Only the ids of the rumors. The member pulls the rumors that it lacks.
    Ids,
    /// A repeated request for these rumors, because the previous request got no answer.
    Pull,
}

/// A request for a missing rumor (a *pull*) that has no answer yet.
#[derive(Debug)]
struct Pull {
    of: NodeId,
    /// Other nodes that have announced the rumor's id. The next request goes to the first node in
    /// the list.
    others: VecDeque<NodeId>,
    wait: Duration,
    again_at: Mono,
    left: u32,
}

/// The rumors that this node holds, and the schedule for sending them.
#[derive(Debug)]
pub(crate) struct Gossip {
    tuning: Tuning,
    rings: Rings,
    windows: Windows,
    held: BTreeMap<RumorId, Held>,
    bytes: usize,
    by_age: VecDeque<(Mono, RumorId)>,
    fresh: Vec<RumorId>,
    flush_at: Option<Mono>,
    repairs: BTreeMap<(Mono, RumorId), usize>,
    pulls: BTreeMap<RumorId, Pull>,
    /// The time at which each pending pull is repeated or abandoned.
    pulls_due: BTreeSet<(Mono, RumorId)>,
    batching: Batching,
    budget: f64,
    budget_at: Mono,
    bugs: Bugs,
}

impl Gossip {
    pub(crate) fn new(now: Mono, me: NodeId, tuning: &Tuning, bugs: Bugs) -> Self {
        Self {
            tuning: *tuning,
            rings: Rings::new(me, tuning),
            windows: Windows::new(bugs),
            held: BTreeMap::new(),
            bytes: 0,
            by_age: VecDeque::new(),
            fresh: Vec::new(),
            flush_at: None,
            repairs: BTreeMap::new(),
            pulls: BTreeMap::new(),
            pulls_due: BTreeSet::new(),
            batching: Batching::new(tuning.storm_batch),
            budget: BUDGET_MAX,
            budget_at: now,
            bugs,
        }
    }

    // --- getters ---

    /// Returns the number of kept rumors, their size in bytes, and the number of
    /// duplicate-detection windows.
    pub(crate) fn held(&self) -> (usize, usize, usize) {
        (self.held.len(), self.bytes, self.windows.len())
    }

    /// Whether a rumor was received before.
    pub(crate) fn knows(&self, id: RumorId) -> bool {
        self.windows.contains(id)
    }

    /// A rumor that is still kept.
    pub(crate) fn get(&self, id: RumorId) -> Option<&Rumor> {
        self.held.get(&id).map(|held| &held.rumor)
    }

    /// The encoded size of a kept rumor, in bytes.
    pub(crate) fn bytes_of(&self, id: RumorId) -> usize {
        self.held.get(&id).map_or(0, |held| held.bytes)
    }

    /// Whether the live member `id` is a neighbour that gets complete rumors from this node.
    pub(crate) fn is_neighbour(&mut self, id: NodeId, live: &[NodeId]) -> bool {
        self.rings.look(live);
        self.rings.full().contains(&id)
    }

    /// If many nodes are joining one after another, returns the batching delay for their first
    /// rumors. Otherwise returns `None`.
    pub(crate) fn wave(&self, now: Mono) -> Option<Duration> {
        self.batching.wave(now, self.rings.members())
    }

    /// How long a node that has just started might be too busy to answer. The time is above zero
    /// only if many nodes have recently joined one after another. Such nodes are slow if they share
    /// one machine, because each node must process the whole member list.
    pub(crate) fn busy_start(&self, now: Mono) -> Duration {
        self.batching.busy_start(now)
    }

    /// Whether nodes are now starting at a medium rate: from about eight to about 250 nodes per
    /// second.
    pub(crate) fn many_start(&self, now: Mono) -> bool {
        self.batching.many_start(now)
    }

    /// Whether at least a few nodes have started recently. If so, `many_start` might return `true`
    /// on another node that has seen more starts.
    pub(crate) fn several_start(&self, now: Mono) -> bool {
        self.batching.several_start(now)
    }

    // --- members ---

    /// Adds a member to the gossip rings. Called when the member has become alive.
    pub(crate) fn joined(&mut self, id: NodeId) {
        self.rings.joined(id);
    }

    /// Called when this node learns of a new member from another node. `incarnation` is the
    /// incarnation of that member.
    pub(crate) fn named(&mut self, now: Now, incarnation: Incarnation) {
        self.batching.appeared(now, incarnation);
    }

    /// Removes a member from the gossip rings. Called when the member is no longer alive.
    pub(crate) fn gone(&mut self, id: NodeId) {
        self.rings.gone(id);
    }

    // --- rumors ---

    /// Records that a rumor has arrived. Returns `false` if the rumor is a duplicate.
    pub(crate) fn receive(&mut self, id: RumorId, from: NodeId) -> bool {
        if let Some(pull) = self.pulls.remove(&id) {
            self.pulls_due.remove(&(pull.again_at, id));
        }
        self.had(id, from);
        self.windows.insert(id)
    }

    /// Schedules a rumor for sending. `from` is the node that sent us the rumor, or
    /// `None` if this node has created the rumor.
    pub(crate) fn spread(&mut self, now: Mono, rumor: Rumor, from: Option<NodeId>) {
        let id = rumor.id;
        let bytes = rumor.encoded_len();
        let arrives = is_arrival(&rumor);
        self.windows.insert(id);
        let held = Held {
            rumor,
            bytes,
            had_by: from.into_iter().collect(),
        };
        if self.held.insert(id, held).is_some() {
            return;
        }
        self.bytes += bytes;
        self.by_age.push_back((now, id));
        self.drop_outdated(id);
        self.fresh.push(id);
        self.schedule_flush(now, arrives);
        // The first rumor of a new node (an arrival) is not resent. If a node has missed this
        // rumor, the next probe shows that the member lists differ.
        if !arrives {
            self.repairs.insert((now + self.tuning.repair_first, id), 0);
        }
        self.trim(now);
    }

    /// Drops a kept rumor.
    pub(crate) fn discard(&mut self, id: RumorId) {
        if let Some(held) = self.held.remove(&id) {
            self.bytes -= held.bytes;
        }
    }

    /// Records that the member `who` has this rumor. Call this when the member has sent
    /// us the rumor or its id.
    pub(crate) fn had(&mut self, id: RumorId, who: NodeId) {
        if let Some(held) = self.held.get_mut(&id)
            && !held.had_by.contains(&who)
        {
            held.had_by.push(who);
        }
    }

    /// Whether the caller must request (pull) this rumor now. That is the case if the rumor is
    /// missing and was not requested yet. An unanswered pull is repeated after `wait`. `wait` is
    /// `None` for a pull over a stream. Streams are reliable, so such a pull is not repeated.
    pub(crate) fn wants(
        &mut self,
        now: Mono,
        id: RumorId,
        of: NodeId,
        wait: Option<Duration>,
    ) -> bool {
        if let Some(pull) = self.pulls.get_mut(&id) {
            let known = pull.of == of || pull.others.contains(&of);
            if !known && pull.others.len() < NAMERS_MAX {
                pull.others.push_back(of);
            }
            return false;
        }
        if self.pulls.len() >= PULLS_MAX || self.knows(id) {
            return false;
        }
        let pull = Pull {
            of,
            others: VecDeque::new(),
            wait: wait.unwrap_or(PULL_BY_STREAM),
            again_at: now,
            left: wait.map_or(0, |_| PULLS_AGAIN),
        };
        self.await_pull(now, id, pull);
        true
    }

    // --- time ---

    /// When the next call of [`Gossip::on_time`] is due, and for which timer.
    pub(crate) fn deadline(&self) -> Option<(Mono, Timer)> {
        let flush = self.flush_at.map(|at| (at, Timer::Gossip));
        let repair = self
            .repairs
            .first_key_value()
            .map(|((at, _), _)| (*at, Timer::Repair));
        let pull = self.pulls_due.first().map(|(at, _)| (*at, Timer::Repair));
        flush.into_iter().chain(repair).chain(pull).min()
    }

    /// The deliveries that are due now.
    pub(crate) fn on_time(&mut self, now: Mono, live: &[NodeId]) -> Vec<Delivery> {
        self.trim(now);
        let flush = self.flush_at.is_some_and(|at| at <= now);
        let repair = self
            .repairs
            .first_key_value()
            .is_some_and(|((at, _), _)| *at <= now);
        let mut deliveries = Vec::new();
        self.pull_again(now, &mut deliveries);
        if !flush && !repair {
            return deliveries;
        }
        self.rings.look(live);
        if flush {
            self.flush(now, &mut deliveries);
        }
        if repair {
            self.repair(now, &mut deliveries);
        }
        deliveries
    }

    // --- helpers ---

    /// The send queue can contain several `Alive` or `Left` rumors of the same member. If `newer`
    /// is such a rumor, this method drops that member's older `Alive` and `Left` rumors from the
    /// queue.
    fn drop_outdated(&mut self, newer: RumorId) {
        let about_itself = |id: RumorId| {
            let body = self.held.get(&id).map(|held| &held.rumor.body);
            matches!(body, Some(Body::Alive(_) | Body::Left(_)))
        };
        if !about_itself(newer) {
            return;
        }
        let outdated: Vec<RumorId> = self
            .fresh
            .iter()
            .copied()
            .filter(|id| {
                (id.origin, id.run) == (newer.origin, newer.run)
                    && id.counter < newer.counter
                    && about_itself(*id)
            })
            .collect();
        if outdated.is_empty() {
            return;
        }
        self.fresh.retain(|id| !outdated.contains(id));
        self.repairs.retain(|(_, id), _| !outdated.contains(id));
    }

    /// Schedules the sending of a new rumor, together with all other queued rumors. `arrives` is
    /// true if the new rumor is an arrival (the first rumor of a new node).
    fn schedule_flush(&mut self, now: Mono, arrives: bool) {
        let at = now + self.batching.wait(now, arrives, self.rings.members());
        self.flush_at = Some(self.flush_at.map_or(at, |planned| planned.min(at)));
    }

    fn flush(&mut self, now: Mono, deliveries: &mut Vec<Delivery>) {
        let earned = now.saturating_sub(self.budget_at).as_secs_f64() * BUDGET_PER_SECOND;
        self.budget = (self.budget + earned).min(BUDGET_MAX);
        self.budget_at = now;
        self.flush_at = None;
        let fresh = std::mem::take(&mut self.fresh);
        for (place, id) in fresh.iter().enumerate() {
            if self.budget <= 0.0 {
                // The rate limit allows no more bytes now. The remaining rumors stay in the queue,
                // and are sent later.
                self.fresh = fresh[place..].to_vec();
                self.flush_at = Some(now + self.tuning.storm_batch);
                break;
            }
            let Some(held) = self.held.get(id) else {
                continue;
            };
            let to = if is_arrival(&held.rumor) {
                self.rings.few()
            } else {
                self.rings.full()
            };
            for to in to {
                if !held.had_by.contains(to) {
                    self.budget -= held.bytes as f64;
                    deliver(deliveries, *to, *id, What::Full);
                }
            }
        }
    }

    fn repair(&mut self, now: Mono, deliveries: &mut Vec<Delivery>) {
        while let Some(((at, id), step)) = self.repairs.pop_first() {
            if at > now {
                self.repairs.insert((at, id), step);
                break;
            }
            let Some(held) = self.held.get(&id) else {
                continue;
            };
            if let Some(to) = self.rings.repair(step)
                && !held.had_by.contains(&to)
            {
                deliver(deliveries, to, id, What::Ids);
            }
            if step + 1 < self.tuning.repair_rings {
                let wait = self.tuning.repair_first * (1 << step);
                self.repairs.insert((at + wait, id), step + 1);
            }
        }
    }

    fn pull_again(&mut self, now: Mono, deliveries: &mut Vec<Delivery>) {
        while let Some((at, id)) = self.pulls_due.first().copied()
            && at <= now
        {
            self.pulls_due.remove(&(at, id));
            let Some(mut pull) = self.pulls.remove(&id) else {
                continue;
            };
            // If no retries are left, stop requesting the rumor. If another node announces the
            // rumor's id later, this node requests the rumor from that node.
            if pull.left > 0 {
                pull.left -= 1;
                if let Some(next) = pull.others.pop_front() {
                    pull.others.push_back(std::mem::replace(&mut pull.of, next));
                }
                deliver(deliveries, pull.of, id, What::Pull);
                self.await_pull(now, id, pull);
            }
        }
    }

    fn await_pull(&mut self, now: Mono, id: RumorId, mut pull: Pull) {
        pull.again_at = now + pull.wait;
        self.pulls_due.insert((pull.again_at, id));
        self.pulls.insert(id, pull);
    }

    fn trim(&mut self, now: Mono) {
        if self.bugs.has(Bug::Hoard) {
            return;
        }
        while let Some((heard, id)) = self.by_age.front().copied() {
            let over = self.held.len() > KEPT_MAX || self.bytes > KEPT_BYTES_MAX;
            if !over && now <= heard + KEPT {
                break;
            }
            self.by_age.pop_front();
            self.discard(id);
        }
    }
}

/// Whether this is the first rumor of a node that has just started.
fn is_arrival(rumor: &Rumor) -> bool {
    matches!(rumor.body, Body::Alive(_)) && rumor.id.counter == MessageCounter(1)
}

fn deliver(deliveries: &mut Vec<Delivery>, to: NodeId, id: RumorId, what: What) {
    match deliveries
        .iter_mut()
        .find(|delivery| delivery.to == to && delivery.what == what)
    {
        Some(delivery) => delivery.rumors.push(id),
        None => deliveries.push(Delivery {
            to,
            rumors: vec![id],
            what,
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::id::RunId;
    use crate::types::Role;
    use crate::wire::{MemberInfo, Subject};

    const WAIT: Duration = Duration::from_millis(10);
    const BO: NodeId = NodeId(2);

    fn rumor() -> RumorId {
        RumorId {
            origin: NodeId(3),
            run: RunId(1),
            counter: MessageCounter(1),
        }
    }

    fn gossip() -> Gossip {
        Gossip::new(Mono::ZERO, NodeId(1), &Tuning::default(), Bugs::default())
    }

    /// A `Gossip` in a cluster of this many members, and the ids of the members.
    fn gossip_among(members: u128) -> (Gossip, Vec<NodeId>) {
        let live: Vec<NodeId> = (1..=members).map(NodeId).collect();
        let mut gossip = gossip();
        live.iter().for_each(|id| gossip.joined(*id));
        (gossip, live)
    }

    /// The arrival rumor of the member with the id `n`.
    fn arrival(n: u128) -> Rumor {
        let id = RumorId {
            origin: NodeId(n),
            run: RunId(n),
            counter: MessageCounter(1),
        };
        let info = MemberInfo {
            id: id.origin,
            run: id.run,
            incarnation: Incarnation(1),
            name: "ann".parse().expect("a name"),
            role: Role::Worker,
            address: SocketAddr::from(([127, 0, 0, 1], 7781)),
            version: "".into(),
            cookie: 0,
            messages: id.counter,
        };
        let body = Body::Alive(info);
        Rumor { id, body }
    }

    /// Each packet wakes up its receiver, so fewer packets are better.
    #[test]
    fn members_that_arrive_one_after_another_share_packets_in_a_large_cluster() {
        // In the large cluster, 13 members arrive during one batching delay, so their
        // rumors are sent together.
        for (members, sent) in [(30, 7 + 78), (600, 7 + 78 / 13)] {
            let (mut gossip, live) = gossip_among(members);
            let mut now = Mono::ZERO;
            let mut times = 0;
            // Batching begins with the eighth new member, so the rumors of the first seven members
            // are sent separately.
            for n in 0..7 + 78 {
                now += Duration::from_millis(25);
                gossip.spread(now, arrival(1_000 + n), None);
                times += usize::from(!gossip.on_time(now, &live).is_empty());
            }
            assert_eq!(times, sent, "{members} members");
        }
    }

    #[test]
    fn an_arrival_does_not_wait_for_ever_and_no_other_rumor_waits_with_it() {
        let (mut gossip, live) = gossip_among(600);
        let mut now = Mono::ZERO;
        for n in 0..8 {
            now += Duration::from_millis(25);
            gossip.spread(now, arrival(1_000 + n), None);
            gossip.on_time(now, &live);
        }
        let longest = Tuning::default().storm_batch * batching::BATCHES_MAX as u32;
        assert_eq!(gossip.deadline(), Some((now + longest, Timer::Gossip)));
        let id = rumor();
        let body = Body::Left(Subject {
            id: id.origin,
            incarnation: Incarnation(1),
        });
        now += Duration::from_millis(25);
        gossip.spread(now, Rumor { id, body }, None);
        assert_eq!(gossip.deadline(), Some((now, Timer::Gossip)));
    }

    #[test]
    fn a_single_arrival_does_not_wait_however_many_other_rumors_come() {
        let (mut gossip, live) = gossip_among(600);
        let mut now = Mono::ZERO;
        for n in 1..=20 {
            let counter = MessageCounter(n);
            let id = RumorId { counter, ..rumor() };
            let body = Body::Suspect(Vec::new());
            gossip.spread(now, Rumor { id, body }, None);
            gossip.on_time(now, &live);
            now += Duration::from_millis(25);
        }
        gossip.spread(now, arrival(1_000), None);
        assert_eq!(gossip.flush_at, Some(now));
    }

    #[test]
    fn a_pull_that_got_lost_is_repeated_and_in_the_end_left_to_whoever_names_it_next() {
        let mut gossip = gossip();
        assert!(gossip.wants(Mono::ZERO, rumor(), BO, Some(WAIT)));
        let mut asked = 0;
        while let Some((at, _)) = gossip.deadline() {
            for delivery in gossip.on_time(at, &[]) {
                assert_eq!((delivery.to, delivery.what), (BO, What::Pull));
                asked += 1;
            }
        }
        assert_eq!(asked, PULLS_AGAIN);
        assert!(gossip.wants(Mono::from_secs(1), rumor(), NodeId(4), Some(WAIT)));
    }

    #[test]
    fn a_pull_is_repeated_by_turns_to_all_who_have_named_it() {
        let mut gossip = gossip();
        assert!(gossip.wants(Mono::ZERO, rumor(), BO, Some(WAIT)));
        for other in [NodeId(4), BO, NodeId(5), NodeId(4)] {
            assert!(!gossip.wants(Mono::ZERO, rumor(), other, Some(WAIT)));
        }
        let mut asked = Vec::new();
        while let Some((at, _)) = gossip.deadline() {
            let deliveries = gossip.on_time(at, &[]);
            asked.extend(deliveries.into_iter().map(|delivery| delivery.to));
        }
        assert_eq!(asked, [NodeId(4), NodeId(5), BO, NodeId(4)]);
    }

    #[test]
    fn what_came_is_not_asked_for_again() {
        let mut gossip = gossip();
        assert!(gossip.wants(Mono::ZERO, rumor(), BO, Some(WAIT)));
        assert!(gossip.receive(rumor(), BO));
        assert_eq!(gossip.deadline(), None);
        assert!(!gossip.wants(Mono::ZERO, rumor(), BO, Some(WAIT)));
    }
}
