//! Trials: simulations of a large cluster in which one fault lasts for hours.
//!
//! Examples are a partition, links that only work in one direction, and a host that loses most of
//! its packets. During the fault, the member lists of the nodes must become stable. After the
//! fault, all nodes must agree again.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::{Event, MemberState, Mono};

use crate::check::disagreement;
use crate::town::secs;
use crate::world::{Habitat, World};

/// Time between two checks of agreement.
const LOOK_EVERY: Duration = Duration::from_millis(10);
const MINUTE: Duration = Duration::from_secs(60);

/// The kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trial {
    /// One half of the nodes cannot reach the other half.
    Partition,
    /// Links that work in only one direction. One host can send to only half of the other
    /// hosts. A second host can receive from only half of the other hosts.
    OneWay,
    /// One host loses 80 % of the packets sent to it.
    Loss,
}

/// Counts of the events that the nodes reported in one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Minute {
    /// Number of suspicions.
    pub suspected: u64,
    /// Number of reports that a member failed.
    pub failed: u64,
    /// Number of times that a healthy host reported another healthy host as failed. All hosts
    /// except the first count as healthy.
    pub wronged: u64,
    /// Number of reports that a member is alive.
    pub alive: u64,
}

/// The result of a trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Time from the start until all nodes saw all others.
    pub joined_after: Duration,
    /// Time from the beginning of the fault until the last report of a failed member. `None` if
    /// there was no such report.
    pub settled_after: Option<Duration>,
    /// The number of events in each minute of the trial.
    pub minutes: Vec<Minute>,
    /// A histogram of how many live members the nodes listed at the end of the fault. The key is a
    /// number of live members. The value is the number of nodes that listed this many live members.
    pub alive: BTreeMap<usize, usize>,
    /// Time from the end of the fault until all nodes agreed. `None` if it took
    /// more than two minutes.
    pub agreed_after: Option<Duration>,
}

impl Trial {
    /// Finds a trial by its name on the command line.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "partition" => Some(Self::Partition),
            "one-way" => Some(Self::OneWay),
            "loss" => Some(Self::Loss),
            _ => None,
        }
    }

    /// Runs the trial with this many nodes. The fault lasts for `span`. Returns
    /// `None` if the nodes did not find one another within a minute.
    pub fn run(self, nodes: usize, span: Duration, seed: u64) -> Option<Outcome> {
        let mut world = World::new(seed);
        for place in 0..nodes {
            let place = world.build(Habitat::named(&format!("n{place}")));
            world.start(place);
        }
        let agree = |world: &World| disagreement(world).is_none();
        let joined_after = world.until_every(LOOK_EVERY, MINUTE, agree)?;
        world.run(secs(5));
        world.news.clear();
        self.begin(&mut world, nodes);
        let (minutes, settled_after) = endure(&mut world, span);
        let mut alive = BTreeMap::new();
        for peer in world.hosts().iter().filter_map(|host| host.peer()) {
            let members = peer.members().into_iter();
            let live = members.filter(|member| member.state == MemberState::Alive);
            *alive.entry(live.count()).or_default() += 1;
        }
        world.network.heal();
        Some(Outcome {
            joined_after,
            settled_after,
            minutes,
            alive,
            agreed_after: world.until_every(LOOK_EVERY, MINUTE * 2, agree),
        })
    }

    fn begin(self, world: &mut World, nodes: usize) {
        match self {
            Trial::Partition => {
                for place in nodes / 2..nodes {
                    world.network.nic_mut(place).group = 1;
                }
            }
            Trial::OneWay => {
                for other in (2..nodes).step_by(2) {
                    world.network.link_mut(0, other).cut = true;
                    world.network.link_mut(other, 1).cut = true;
                }
            }
            Trial::Loss => {
                world.network.nic_mut(0).loss_in_ppm = 800_000;
            }
        }
    }
}

/// Runs the world for `span`. Returns the event counts of each minute, and the time of the last
/// failure report.
fn endure(world: &mut World, span: Duration) -> (Vec<Minute>, Option<Duration>) {
    let began = world.now();
    let (mut minutes, mut last): (Vec<Minute>, Option<Mono>) = (Vec::new(), None);
    while world.now() < began + span {
        let left = began + span - world.now();
        world.run(left.min(MINUTE));
        let mut minute = Minute::default();
        for news in std::mem::take(&mut world.news) {
            match news.event {
                Event::MemberSuspect(_) => minute.suspected += 1,
                Event::MemberFailed(member) => {
                    minute.failed += 1;
                    let concerns_first = news.place == 0 || member.id == world.host(0).id;
                    minute.wronged += u64::from(!concerns_first);
                    last = Some(news.at);
                }
                Event::MemberAlive(_) => minute.alive += 1,
                _ => {}
            }
        }
        minutes.push(minute);
    }
    (minutes, last.map(|at| at - began))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_settles_in_two_halves_and_heals() {
        let outcome = Trial::Partition.run(12, secs(300), 1).expect("they meet");
        assert_eq!(outcome.alive, BTreeMap::from([(6, 12)]));
        assert!(outcome.settled_after.is_some_and(|after| after < MINUTE));
        let later = outcome.minutes[1..].iter();
        assert!(later.clone().count() == 4 && later.map(|m| m.failed).sum::<u64>() == 0);
        assert!(outcome.agreed_after.is_some_and(|after| after < secs(10)));
    }

    #[test]
    fn whom_half_of_the_others_do_not_hear_stays() {
        let outcome = Trial::OneWay.run(12, secs(300), 2).expect("they meet");
        assert_eq!(outcome.alive, BTreeMap::from([(12, 12)]));
        assert_eq!(outcome.settled_after, None, "{:?}", outcome.minutes);
        assert!(outcome.joined_after > Duration::ZERO);
    }
}
