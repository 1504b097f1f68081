//! Discovery: finds addresses of other nodes, and decides when to send a greeting (a first message)
//! to each address.
//!
//! Addresses come from beacons, from providers and from the list of known peers. An address is only
//! a hint: the answer to a greeting shows which node really has that address. Discovery never ends,
//! so the parts of a cluster find each other again after a partition of any length.

mod plans;
mod trickle;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use rand_chacha::ChaCha12Rng;
use rand_core::Rng;

use crate::clock::{Mono, Now};
use crate::id::NodeId;
use crate::rate::{Quota, Rate};
use crate::types::{Known, ProviderInfo, Timer};
use plans::Plans;
use trickle::Trickle;

/// Maximum number of remembered peers. The peers with the most recent contact are kept.
pub(crate) const KNOWN_MAX: usize = 1_024;
/// Average number of nodes that answer a newcomer's beacon.
const ANSWERS: u64 = 3;
/// Longest random delay before a node answers a newcomer's beacon. The delay gives other nodes a
/// chance to answer first.
const ANSWER_DELAY: Duration = Duration::from_millis(10);
/// If a member's beacon shows that its member list differs from ours, this node waits this long
/// before it compares the lists. During the wait, gossip can make the lists equal.
const DIFFERENCE_OUTLASTS: Duration = Duration::from_millis(200);
/// The wait before the first retry of an unanswered greeting. Each further wait is twice as
/// long.
const RETRY_FIRST: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(1);
/// The wait before a node repeats its greeting to a newcomer, if the node knows no other
/// live member.
const RETRY_ALONE: Duration = Duration::from_millis(250);
/// A special value for the retry delay: send the greeting one time, and do not retry.
const ONCE: Duration = Duration::MAX;
/// The interval between attempts to reach a lost peer (a known address without a live member). In
/// each interval, a node makes one attempt with the probability (number of lost peers) / (number of
/// live members).
const LOST_INTERVAL: Duration = Duration::from_secs(1);
/// On average, one in `STREAM_TRIES` attempts to reach a lost peer (a known address without a live
/// member) uses a stream in addition to a packet.
const STREAM_TRIES: u32 = 4;
/// The duration of the first search for other nodes after this node starts. The search ends even if
/// it has found no node.
pub(crate) const WINDOW: Duration = Duration::from_secs(1);
/// Number of known peers to greet after a start or a change of address.
const LATEST: usize = 8;
/// Maximum number of addresses from one provider.
const NAMED_MAX: usize = 1_024;
/// Rate limits for the greetings and the comparisons of member lists that received packets trigger.
/// The first rate is per address, and the second rate is for all addresses together.
///
/// The limits are needed because anybody can trigger greetings by replaying a recorded beacon.
/// Without a cluster key, forged beacons trigger greetings, too. The limits are high enough for a
/// normal start: a newcomer sends three beacons, and thousands of nodes can start at once.
const CAUSED: [Rate; 2] = [
    Rate {
        per_second: 2,
        burst: 8,
    },
    Rate {
        per_second: 256,
        burst: 2_048,
    },
];

/// The parts of a beacon that discovery uses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sighting {
    pub(crate) id: NodeId,
    pub(crate) address: SocketAddr,
    /// Whether the sender is a live member.
    pub(crate) known: bool,
    /// Whether the sender's member list is equal to ours.
    pub(crate) same_view: bool,
}

/// A task for the caller of this module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// Send a beacon.
    Beacon,
    /// Send a greeting (a first message) to this address.
    Greet(SocketAddr),
    /// Send a greeting over a stream, because the greetings in UDP packets got no answer.
    GreetByStream(SocketAddr),
    /// Compare our member list with the list of this member.
    Compare(NodeId),
}

#[derive(Debug)]
enum Plan {
    /// A newcomer has sent a beacon. Greet the newcomer, unless it has become a member in the
    /// meantime.
    Newcomer,
    /// A member's beacon showed that its member list differs from ours. If the lists still differ
    /// when this plan is due, compare them.
    Difference(NodeId),
    /// A provider reported the address. Repeat the greeting until a live member has this
    /// address.
    Candidate { wait: Duration },
}

#[derive(Debug, Default)]
struct Catch {
    found: BTreeSet<SocketAddr>,
    heard: u64,
    last_ms: Option<u64>,
    /// Whether this provider has found another node. Becomes `true` when an address in `found`
    /// belongs to a live member, or when a beacon arrives through this provider.
    answered: bool,
}

/// The state that this node uses to discover other nodes.
#[derive(Debug)]
pub(crate) struct Discovery {
    me: SocketAddr,
    trickle: Trickle,
    plans: Plans<Plan>,
    /// Known peers, sorted by the time of contact. The most recent peer is at the back.
    known: VecDeque<Known>,
    known_changed: bool,
    /// The addresses that each provider currently reports.
    named: BTreeMap<&'static str, BTreeSet<SocketAddr>>,
    lost_at: Mono,
    /// A cached result of `lost`: the known addresses without a live member. The number is the
    /// value of `departures` (see `on_time`) when the list was computed.
    seen_lost: Option<(u64, Vec<SocketAddr>)>,
    caught: BTreeMap<&'static str, Catch>,
    caused: Quota,
    beacon_heard: bool,
    strangers: Strangers,
    started: Mono,
}

/// Counts the beacons of unknown nodes in each second.
#[derive(Debug, Default)]
struct Strangers {
    since: Mono,
    now: usize,
    before: usize,
}

impl Strangers {
    /// Counts a beacon if its sender is unknown. Returns the higher of two counts: the
    /// count for the current second, and the count for the previous second.
    fn heard(&mut self, now: Mono, stranger: bool) -> usize {
        let seconds = now.saturating_sub(self.since).as_secs();
        if seconds > 0 {
            self.before = if seconds == 1 { self.now } else { 0 };
            (self.since, self.now) = (now, 0);
        }
        self.now += usize::from(stranger);
        self.now.max(self.before)
    }
}

impl Discovery {
    pub(crate) fn new(now: Mono, me: SocketAddr, known: Vec<Known>, rng: &mut ChaCha12Rng) -> Self {
        let jitter = Duration::from_nanos(rng.next_u64() % LOST_INTERVAL.as_nanos() as u64);
        let mut discovery = Self {
            me,
            trickle: Trickle::new(now),
            plans: Plans::default(),
            known: known.into_iter().take(KNOWN_MAX).rev().collect(),
            known_changed: false,
            named: BTreeMap::new(),
            lost_at: now + jitter,
            seen_lost: None,
            caught: BTreeMap::new(),
            caused: Quota::new(CAUSED[0], CAUSED[1]),
            beacon_heard: false,
            strangers: Strangers::default(),
            started: now,
        };
        discovery.greet_latest(now);
        discovery
    }

    // --- getters ---

    /// Whether a beacon of another node has ever arrived. If so, beacons work
    /// in this network.
    pub(crate) fn beacons_work(&self) -> bool {
        self.beacon_heard
    }

    /// Whether the first search for other nodes is over.
    pub(crate) fn window_over(&self, now: Mono) -> bool {
        now >= self.started + WINDOW
    }

    /// Returns the known peers. The peer with the most recent contact comes first.
    pub(crate) fn known(&self) -> impl Iterator<Item = &Known> {
        self.known.iter().rev()
    }

    /// Whether [`Discovery::known`] has changed since the last call.
    pub(crate) fn take_known_changed(&mut self) -> bool {
        std::mem::take(&mut self.known_changed)
    }

    /// A summary for each provider that has reported an address.
    pub(crate) fn providers(&self) -> Vec<ProviderInfo> {
        let line = |(name, catch): (&&'static str, &Catch)| ProviderInfo {
            name,
            found: catch.found.len(),
            heard: catch.heard,
            last_ms: catch.last_ms,
            answered: catch.answered,
        };
        self.caught.iter().map(line).collect()
    }

    /// Returns the lost addresses. An address is lost if it belongs to a known peer or
    /// comes from a provider, and no live member has it now.
    pub(crate) fn lost(&self, mut lives: impl FnMut(SocketAddr) -> bool) -> Vec<SocketAddr> {
        let all = self.known.iter().map(|peer| peer.address);
        let all: BTreeSet<SocketAddr> = all.chain(self.named.values().flatten().copied()).collect();
        all.into_iter()
            .filter(|address| *address != self.me && !lives(*address))
            .collect()
    }

    // --- inputs ---

    /// Handles a beacon from another node. If the sender is unknown, this method can schedule a
    /// greeting. If the sender's member list differs from ours, it can schedule a comparison of the
    /// lists.
    pub(crate) fn sighted(
        &mut self,
        now: Now,
        provider: &'static str,
        sighting: Sighting,
        members: usize,
        rng: &mut ChaCha12Rng,
    ) {
        self.catch(now, provider, [sighting.address], true);
        self.beacon_heard = true;
        let same = sighting.known && sighting.same_view;
        self.trickle.heard(now.mono, rng);
        if same {
            self.plans.remove(sighting.address);
            return;
        }
        // Only a few nodes should answer a beacon. So each receiver answers with probability 3 /
        // (number of receivers), and estimates that number from its member list. A node that has
        // just started knows few members, and would underestimate the number of receivers. So the
        // estimate also uses the number of recent beacons from unknown nodes.
        let strangers = self.strangers.heard(now.mono, !sighting.known);
        let hearers = members.max(strangers).max(1) as u64;
        let chosen = rng.next_u64() % hearers < ANSWERS;
        let planned = self.plans.get(sighting.address).is_some();
        if !chosen || planned || !self.may_greet(now.mono, sighting.address) {
            return;
        }
        if sighting.known {
            let at = now.mono + DIFFERENCE_OUTLASTS;
            self.plans
                .insert(sighting.address, at, Plan::Difference(sighting.id));
        } else {
            let spread = if members > 1 {
                ANSWER_DELAY
            } else {
                Duration::ZERO
            };
            let delay = spread.mul_f64(rng.next_u32() as f64 / u32::MAX as f64);
            self.plans
                .insert(sighting.address, now.mono + delay, Plan::Newcomer);
        }
    }

    /// Whether the rate limits allow a greeting to `address`. If so, this call uses up a part of
    /// the limits. The limits apply only if a packet from another node triggers the greeting. They
    /// do not apply when this node greets a remembered peer, or an address that an operator has
    /// configured.
    pub(crate) fn may_greet(&mut self, now: Mono, address: SocketAddr) -> bool {
        self.caused.admit(now, address)
    }

    /// Sets the new address of this node. Announces the address immediately with beacons and
    /// greetings, in the same way as at startup.
    pub(crate) fn readdressed(&mut self, now: Mono, me: SocketAddr) {
        self.me = me;
        self.trickle = Trickle::new(now);
        self.plans.remove(me);
        self.greet_latest(now);
    }

    /// Replaces the list of addresses from `provider`. The node greets new addresses, and
    /// stops greeting addresses that are no longer in the list.
    pub(crate) fn candidates(
        &mut self,
        now: Now,
        provider: &'static str,
        addresses: Vec<SocketAddr>,
        mut lives: impl FnMut(SocketAddr) -> bool,
    ) {
        let answered = addresses.iter().any(|at| *at != self.me && lives(*at));
        self.catch(now, provider, addresses.iter().copied(), answered);
        let now_named: BTreeSet<SocketAddr> = addresses.into_iter().take(NAMED_MAX).collect();
        self.seen_lost = None;
        let before = self.named.insert(provider, now_named.clone());
        let before = before.unwrap_or_default();
        for address in before.difference(&now_named) {
            if let Some(Plan::Candidate { .. }) = self.plans.get(*address) {
                self.plans.remove(*address);
            }
        }
        for address in now_named.difference(&before).copied() {
            if address != self.me && !lives(address) {
                self.plans
                    .insert(address, now.mono, Plan::Candidate { wait: RETRY_FIRST });
            }
        }
    }

    /// Records a contact with a member, and adds the member to the known peers.
    pub(crate) fn met(&mut self, peer: Known) {
        self.trickle.met();
        self.plans.remove(peer.address);
        for catch in self.caught.values_mut() {
            catch.answered = catch.answered || catch.found.contains(&peer.address);
        }
        if self.known.back() == Some(&peer) {
            return;
        }
        let same = |old: &Known| old.id == peer.id || old.address == peer.address;
        let again = self.known.iter().any(same);
        if again {
            self.known.retain(|old| !same(old));
        }
        let full = self.known.len() == KNOWN_MAX;
        if full {
            self.known.pop_front();
        }
        self.known.push_back(peer);
        self.known_changed = true;
        // `seen_lost` caches the addresses of known peers that are not alive. A new live peer does
        // not affect this cache. But if an item of `known` was replaced or dropped, the cache must
        // be computed again.
        if again || full {
            self.seen_lost = None;
        }
    }

    /// Removes a member from the known peers, so that this node stops looking for it.
    /// Called when the member has left or was forgotten.
    pub(crate) fn unmeet(&mut self, id: NodeId) {
        let before = self.known.len();
        self.known.retain(|peer| peer.id != id);
        self.known_changed |= self.known.len() != before;
        self.seen_lost = None;
    }

    // --- time ---

    /// Returns when to call [`Discovery::on_time`] next, and which timer is due then. If there are
    /// no lost peers (known addresses without a live member), ignores the timer for greeting them.
    pub(crate) fn deadline(&self, departures: u64) -> (Mono, Timer) {
        let plan = self.plans.deadline().map(|at| (at, Timer::Greeting));
        let beacon = (self.trickle.deadline(), Timer::Beacon);
        let seen = self.seen_lost.as_ref();
        let may_be_lost = seen.is_none_or(|(of, lost)| *of != departures || !lost.is_empty());
        let lost = may_be_lost.then_some((self.lost_at, Timer::LostPeer));
        plan.into_iter().chain(lost).fold(beacon, Ord::min)
    }

    /// Returns the tasks that are due now. The counter `departures` grows whenever a live member
    /// might have stopped using an address. `lives` returns whether a live member has a given
    /// address.
    pub(crate) fn on_time(
        &mut self,
        now: Mono,
        departures: u64,
        alive: usize,
        mut lives: impl FnMut(SocketAddr) -> bool,
        rng: &mut ChaCha12Rng,
    ) -> Vec<Call> {
        let mut calls = Vec::new();
        if self.trickle.on_time(now, rng) {
            calls.push(Call::Beacon);
        }
        for (address, plan) in self.plans.take_due(now) {
            match plan {
                Plan::Difference(id) => calls.push(Call::Compare(id)),
                _ if lives(address) => {}
                Plan::Newcomer => {
                    calls.push(Call::Greet(address));
                    // If we know no other member, schedule a retry, because the greeting
                    // may get lost.
                    if alive == 1 {
                        self.plans.insert(
                            address,
                            now + RETRY_ALONE,
                            Plan::Candidate {
                                wait: RETRY_ALONE * 2,
                            },
                        );
                    }
                }
                Plan::Candidate { wait } => {
                    calls.push(Call::Greet(address));
                    // When `wait` reaches `RETRY_MAX`, schedule no further retry here. From then
                    // on, `try_lost` greets this address from time to time.
                    if wait == RETRY_MAX {
                        calls.push(Call::GreetByStream(address));
                    } else if wait < RETRY_MAX {
                        let next = (wait * 2).min(RETRY_MAX);
                        self.plans
                            .insert(address, now + wait, Plan::Candidate { wait: next });
                    }
                }
            }
        }
        if now >= self.lost_at {
            // Each node calls `try_lost` at its own random offset within `LOST_INTERVAL`. Keep this
            // offset even if the current call is late. Otherwise one beacon could wake up many
            // nodes and synchronize their timers. These nodes would then all send their greetings
            // at the same time.
            let late = (now - self.lost_at).as_nanos() % LOST_INTERVAL.as_nanos();
            self.lost_at = now + LOST_INTERVAL - Duration::from_nanos(late as u64);
            calls.extend(self.try_lost(departures, alive, lives, rng));
        }
        calls
    }

    // --- helpers ---

    /// Chooses at most one lost peer (a known address without a live member) to greet. `alive` is
    /// the number of live members. Each member greets a random lost peer with probability (number
    /// of lost peers) / `alive`. So each lost peer is tried about once a second, for any cluster
    /// size.
    fn try_lost(
        &mut self,
        departures: u64,
        alive: usize,
        mut lives: impl FnMut(SocketAddr) -> bool,
        rng: &mut ChaCha12Rng,
    ) -> Vec<Call> {
        let seen = self.seen_lost.take().filter(|(of, _)| *of == departures);
        let lost = match seen {
            // No member has left or failed since the cached list was computed. So no address has to
            // be added to the list.
            Some((_, mut lost)) => {
                lost.retain(|address| !lives(*address));
                lost
            }
            None => self.lost(lives),
        };
        let chosen = rng.next_u64() % (alive.max(1) as u64) < lost.len() as u64;
        let mut calls = Vec::new();
        if chosen {
            let pick = lost[(rng.next_u64() % lost.len() as u64) as usize];
            calls.push(Call::Greet(pick));
            // Sometimes try a stream, too: a firewall might block UDP packets but allow streams.
            if rng.next_u32().is_multiple_of(STREAM_TRIES) {
                calls.push(Call::GreetByStream(pick));
            }
        }
        self.seen_lost = Some((departures, lost));
        calls
    }

    /// Greets the peers with which this node had contact most recently. They are the most
    /// likely to be still running.
    fn greet_latest(&mut self, now: Mono) {
        let latest = self.known().take(LATEST);
        let latest: Vec<SocketAddr> = latest.map(|peer| peer.address).collect();
        for address in latest {
            self.plans
                .insert(address, now, Plan::Candidate { wait: ONCE });
        }
    }

    fn catch(
        &mut self,
        now: Now,
        provider: &'static str,
        addresses: impl IntoIterator<Item = SocketAddr>,
        answered: bool,
    ) {
        let catch = self.caught.entry(provider).or_default();
        catch.answered |= answered;
        catch.heard += 1;
        catch.last_ms = Some(now.wall_ms);
        for address in addresses {
            if catch.found.len() < KNOWN_MAX {
                catch.found.insert(address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;

    use super::*;

    fn at(n: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, n], 7781))
    }

    #[test]
    fn a_provider_has_found_somebody_when_one_of_its_addresses_has_answered() {
        let mut rng = ChaCha12Rng::seed_from_u64(1);
        let mut discovery = Discovery::new(Mono::ZERO, at(1), Vec::new(), &mut rng);
        let now = Now {
            mono: Mono::ZERO,
            wall_ms: 0,
        };
        let answered = |discovery: &Discovery| -> Vec<bool> {
            let lines = discovery.providers();
            lines.iter().map(|line| line.answered).collect()
        };
        // A provider counts as `answered` only if it found another node, and not just our own
        // address.
        discovery.candidates(now, "dns", vec![at(1), at(2)], |at| at == self::at(1));
        discovery.candidates(now, "file", vec![at(3)], |_| false);
        assert_eq!(answered(&discovery), [false, false]);
        let (id, address) = (NodeId(2), at(2));
        discovery.met(Known { id, address });
        assert_eq!(answered(&discovery), [true, false]);
        discovery.candidates(now, "static", vec![at(2)], |_| true);
        assert_eq!(answered(&discovery), [true, false, true], "it lived there");
    }

    #[test]
    fn at_a_start_the_peers_that_were_met_last_are_greeted() {
        let mut rng = ChaCha12Rng::seed_from_u64(1);
        // The most recently met peer comes first, as in the data directory.
        let known = (2..60).map(|n| Known {
            id: NodeId(n.into()),
            address: at(n),
        });
        let mut discovery = Discovery::new(Mono::ZERO, at(1), known.collect(), &mut rng);
        let calls = discovery.on_time(Mono::ZERO, 1, 1, |_| false, &mut rng);
        let latest: Vec<Call> = (2..10).map(|n| Call::Greet(at(n))).collect();
        assert!(
            latest.iter().all(|greet| calls.contains(greet)),
            "{calls:?}"
        );
    }

    #[test]
    fn a_node_wakes_up_for_lost_peers_only_if_there_may_be_one() {
        let mut rng = ChaCha12Rng::seed_from_u64(1);
        let mut discovery = Discovery::new(Mono::ZERO, at(1), Vec::new(), &mut rng);
        let (id, address) = (NodeId(2), at(2));
        discovery.met(Known { id, address });
        let mut wakes_for_lost = |departures, lives| {
            let timers = (0..20).map(|_| {
                let (at, timer) = discovery.deadline(departures);
                discovery.on_time(at, departures, 2, |_| lives, &mut rng);
                timer
            });
            timers.filter(|timer| *timer == Timer::LostPeer).count()
        };
        assert_eq!(wakes_for_lost(0, true), 1, "only the first search");
        assert!(wakes_for_lost(1, false) > 4);
    }

    /// When a member joins, the cached list of lost peers must stay valid. Otherwise every node
    /// would scan its whole member list once a second while other nodes are starting.
    #[test]
    fn members_that_join_cause_no_further_search_for_lost_peers() {
        let mut rng = ChaCha12Rng::seed_from_u64(1);
        let mut discovery = Discovery::new(Mono::ZERO, at(1), Vec::new(), &mut rng);
        let mut searched = 0;
        for n in 2..100 {
            let (id, address) = (NodeId(n.into()), at(n));
            discovery.met(Known { id, address });
            let lives = |_| {
                searched += 1;
                true
            };
            discovery.on_time(Mono::from_secs(n.into()), 0, n.into(), lives, &mut rng);
        }
        assert_eq!(searched, 1, "the only search was the first one");
    }

    #[test]
    fn a_lost_address_where_a_member_joins_is_not_tried_again() {
        let mut rng = ChaCha12Rng::seed_from_u64(1);
        let mut discovery = Discovery::new(Mono::ZERO, at(1), Vec::new(), &mut rng);
        let now = Now {
            mono: Mono::ZERO,
            wall_ms: 0,
        };
        discovery.candidates(now, "dns", vec![at(2), at(3)], |_| false);
        let mut tries = |second, joined: Option<SocketAddr>| {
            let lives = |address| joined == Some(address);
            discovery.on_time(Mono::from_secs(second), 0, 1, lives, &mut rng)
        };
        tries(1, None);
        for second in 2..20 {
            let calls = tries(second, Some(at(2)));
            assert!(!calls.contains(&Call::Greet(at(2))), "{calls:?}");
        }
    }

    /// A node must drop the addresses that a provider no longer reports. Otherwise, if
    /// the addresses of a DNS name keep changing, the node would try more and more old
    /// addresses.
    #[test]
    fn what_a_provider_names_no_more_is_not_looked_for_and_others_keep_theirs() {
        let mut rng = ChaCha12Rng::seed_from_u64(1);
        let mut discovery = Discovery::new(Mono::ZERO, at(1), Vec::new(), &mut rng);
        let now = Now {
            mono: Mono::ZERO,
            wall_ms: 0,
        };
        let mut name = |provider, list: &[u8]| {
            let list = list.iter().map(|n| at(*n)).collect();
            discovery.candidates(now, provider, list, |_| false);
            discovery.lost(|_| false)
        };
        assert_eq!(name("dns", &[1, 2, 3]), [at(2), at(3)]);
        assert_eq!(name("file", &[3, 4]), [at(2), at(3), at(4)]);
        assert_eq!(name("dns", &[5]), [at(3), at(4), at(5)]);
        assert_eq!(name("dns", &[]), [at(3), at(4)]);
        let greeted = discovery.on_time(Mono::from_millis(1), 1, 1, |_| false, &mut rng);
        assert!(!greeted.contains(&Call::Greet(at(5))), "{greeted:?}");
        assert!(greeted.contains(&Call::Greet(at(4))), "{greeted:?}");
    }
}
