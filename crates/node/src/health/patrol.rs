//! Patrol: whom the leader visits, and what it has found. No I/O; see `visits`.
//!
//! A visit tests the link to a member, and fetches its conditions. The leader makes one routine visit
//! in each round, however large the cluster is. A member with a problem *rings*, and is then visited
//! often until it is well. The routine finds those that cannot ring.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use dui_core::{Mono, NodeId};

use super::condition::Condition;
use crate::rpc::LinkFault;

pub(super) const ROUND: Duration = Duration::from_secs(1);
/// The shortest time between two routine visits of a member.
const TOUR_MIN: Duration = Duration::from_secs(10);
/// So many members with problems are followed. A worse case replaces a milder one.
const CASES_MAX: usize = 32;
const AGAIN: Duration = Duration::from_secs(2);
/// A host that has died is suspect sooner. Its links are not the problem.
const BROKEN_MIN: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Found {
    /// What is wrong with the leader's own link to the member.
    pub(super) fault: Option<LinkFault>,
    /// The problems that the member has told, if need be through a voter.
    pub(super) told: Vec<Condition>,
}

#[derive(Debug, Default)]
pub(super) struct Patrol {
    tour: VecDeque<NodeId>,
    next_tour: Mono,
    under_way: BTreeSet<NodeId>,
    cases: BTreeMap<NodeId, Case>,
}

#[derive(Debug, Default)]
struct Case {
    /// Zero until its first visit.
    due: Mono,
    broken_since: Option<Mono>,
    link: Option<Condition>,
    told: Vec<Condition>,
}

impl Case {
    fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.link.iter().chain(&self.told)
    }
}

impl Patrol {
    pub(super) fn needs_tour(&self, now: Mono) -> bool {
        self.tour.is_empty() && now >= self.next_tour
    }

    pub(super) fn begin_tour(&mut self, now: Mono, members: impl Iterator<Item = NodeId>) {
        (self.tour, self.next_tour) = (members.collect(), now + TOUR_MIN);
    }

    pub(super) fn handle_ring(&mut self, from: NodeId) {
        // One more than are kept: it may be worse than those.
        if self.cases.len() <= CASES_MAX {
            self.cases.entry(from).or_default();
        }
    }

    /// The members to visit now.
    pub(super) fn round(&mut self, now: Mono) -> Vec<NodeId> {
        let due = self
            .cases
            .iter()
            .filter(|it| it.1.due <= now)
            .map(|it| *it.0);
        let all = due.chain(self.tour.pop_front());
        all.filter(|id| self.under_way.insert(*id)).collect()
    }

    /// `describe` names the link of this member.
    pub(super) fn handle_visit(
        &mut self,
        now: Mono,
        id: NodeId,
        found: Found,
        describe: impl FnOnce(LinkFault) -> Condition,
    ) {
        self.under_way.remove(&id);
        let mut case = self.cases.remove(&id).unwrap_or_default();
        case.told = found.told;
        match found.fault {
            None if case.told.is_empty() => return,
            None => (case.link, case.broken_since) = (None, None),
            Some(fault) => {
                let lasted = now - *case.broken_since.get_or_insert(now);
                case.link = (lasted >= BROKEN_MIN).then(|| Condition {
                    lasted,
                    ..describe(fault)
                });
            }
        }
        case.due = now + AGAIN;
        self.cases.insert(id, case);
        let visited = self.cases.iter().filter(|it| !it.1.due.is_zero());
        if visited.clone().count() > CASES_MAX {
            let mildest = visited.min_by_key(|it| it.1.conditions().map(|it| it.severity).max());
            self.cases.remove(&mildest.map_or(id, |it| *it.0));
        }
    }

    /// What the member has told last.
    pub(super) fn known(&self, id: NodeId) -> Vec<Condition> {
        self.cases.get(&id).map_or(Vec::new(), |it| it.told.clone())
    }

    pub(super) fn findings(&self) -> impl Iterator<Item = &Condition> {
        self.cases.values().flat_map(Case::conditions)
    }
}

#[cfg(test)]
mod tests {
    use super::super::condition::{Kind, Severity};
    use super::*;

    /// Plays these seconds, and returns the number of visits.
    fn play(
        patrol: &mut Patrol,
        members: u128,
        seconds: std::ops::Range<u32>,
        found: impl Fn(u128) -> Found,
    ) -> usize {
        let mut visits = 0;
        for now in seconds.map(|it| it * ROUND) {
            if patrol.needs_tour(now) {
                patrol.begin_tour(now, (0..members).map(NodeId));
            }
            for id in patrol.round(now) {
                visits += 1;
                patrol.handle_visit(now, id, found(id.0), |_| {
                    Kind::LinkBroken.of(Severity::Warning, "")
                });
            }
        }
        visits
    }

    fn ill(is_ill: bool) -> Found {
        Found {
            fault: None,
            told: Vec::from_iter(is_ill.then(|| Kind::DiskFull.of(Severity::Warning, ""))),
        }
    }

    #[test]
    fn healthy_members_cost_one_visit_a_second_and_one_that_rings_is_seen_at_once() {
        for members in [100, 10_000] {
            let patrol = &mut Patrol::default();
            assert_eq!(play(patrol, members, 0..60, |_| ill(false)), 60);
            patrol.handle_ring(NodeId(7));
            play(patrol, members, 60..61, |id| ill(id == 7));
            assert_eq!(patrol.findings().count(), 1);
            play(patrol, members, 61..63, |_| ill(false));
            assert_eq!(patrol.findings().count(), 0);
        }
    }

    #[test]
    fn a_problem_of_all_members_has_a_bounded_cost_and_hides_no_worse_one() {
        let patrol = &mut Patrol::default();
        (0..10_000).for_each(|id| patrol.handle_ring(NodeId(id)));
        assert!(play(patrol, 10_000, 0..60, |_| ill(true)) <= 60 + 30 * CASES_MAX);
        assert_eq!(patrol.findings().count(), CASES_MAX);
        let worse = Kind::DiskHangs.of(Severity::Critical, "");
        patrol.handle_ring(NodeId(999));
        play(patrol, 10_000, 60..70, |id| {
            if id == 999 {
                Found {
                    fault: None,
                    told: vec![worse.clone()],
                }
            } else {
                ill(true)
            }
        });
        assert!(patrol.findings().any(|it| *it == worse));
    }

    #[test]
    fn only_a_link_that_stays_broken_is_reported() {
        let patrol = &mut Patrol::default();
        for (seconds, count) in [(0..3, 0), (3..5, 1)] {
            play(patrol, 1, seconds, |_| cut(false));
            assert_eq!(patrol.findings().count(), count);
        }
    }

    #[test]
    fn a_broken_link_hides_no_problem_of_the_member() {
        let patrol = &mut Patrol::default();
        play(patrol, 1, 0..5, |_| cut(true));
        assert_eq!(patrol.findings().count(), 2);
        play(patrol, 1, 5..8, |_| ill(true));
        assert!(patrol.findings().all(|it| it.is_any(&[Kind::DiskFull])));
    }

    fn cut(is_ill: bool) -> Found {
        Found {
            fault: Some(LinkFault::Broken),
            ..ill(is_ill)
        }
    }
}
