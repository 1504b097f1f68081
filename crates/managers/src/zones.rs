//! Zones: spreads the voters over places that fail apart from one another.
//!
//! The usual [rules](crate::voters) come first. When they rest, one vote at a time moves from the
//! fullest zone to the emptiest that has a stand-by. Votes move only while all voters are fit, so a
//! move never takes the place of a repair, and a rolling restart causes none.

use std::collections::{BTreeMap, BTreeSet};

use dui_core::NodeId;
use prost::Message;

use crate::status::RaftStatus;
use crate::voters::{Situation, Step, has_caught_up};

/// Where a manager stands. It appends this to its status, and older managers skip these fields.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Site {
    #[prost(string, tag = "50")]
    pub zone: String,
    /// Whether it should lead, by its own settings. Such a leader never hands over, so leadership
    /// cannot go round in a circle while the settings differ.
    #[prost(bool, tag = "51")]
    pub is_favoured: bool,
    /// Whether it is level with the leader.
    #[prost(bool, tag = "52")]
    pub is_fit: bool,
}

/// A favourite gets the lead when it was fit in so many surveys in a row. So one that keeps crashing,
/// or cannot win elections, does not keep the cluster without a leader.
const FIT_SURVEYS: u32 = 5;
/// A learner that has no vote after so many surveys makes way for another stand-by.
const LEARNING_SURVEYS: u32 = 600;

/// The managers that have named a zone when the leader asked. It asks once a second.
pub type Survey = BTreeMap<NodeId, Site>;

/// The zone without which no majority of the voters is left, and how many it has.
pub fn indispensable<'a>(
    survey: &'a Survey,
    voters: &BTreeSet<NodeId>,
) -> Option<(&'a str, usize)> {
    let mut all = survey
        .values()
        .map(|it| (&*it.zone, count(survey, voters, it)));
    all.find(|(_, count)| voters.len() > 1 && 2 * count >= voters.len())
}

fn count(survey: &Survey, voters: &BTreeSet<NodeId>, site: &Site) -> usize {
    voters
        .iter()
        .filter_map(|id| survey.get(id))
        .filter(|it| it.zone == site.zone)
        .count()
}

/// What one leader has learnt from its surveys.
#[derive(Debug, Default)]
pub(crate) struct Zones {
    sites: Survey,
    tallies: BTreeMap<NodeId, Tally>,
}

#[derive(Debug, Default)]
struct Tally {
    fit: u32,
    learning: u32,
}

impl Zones {
    /// A voter or learner that has missed the survey keeps its zone, so that a transfer goes on.
    pub(crate) fn handle(&mut self, survey: Survey, raft: &RaftStatus) {
        self.sites
            .retain(|id, _| raft.voters.contains(id) || raft.learners.contains(id));
        self.sites.values_mut().for_each(|it| it.is_fit = false);
        self.sites.extend(survey);
        self.tallies.retain(|id, _| self.sites.contains_key(id));
        for (id, site) in &self.sites {
            let tally = self.tallies.entry(*id).or_default();
            tally.fit = if site.is_fit { tally.fit + 1 } else { 0 };
            tally.learning += u32::from(raft.learners.contains(id));
        }
    }

    /// The voters that should lead in place of this leader.
    pub(crate) fn favourites(&self, group: &Situation<'_>) -> BTreeSet<NodeId> {
        let yields = group.learners.is_empty()
            && self.sites.get(&group.me).is_some_and(|it| !it.is_favoured);
        let is_ready = |id: &NodeId| {
            yields
                && self.sites.get(id).is_some_and(|it| it.is_favoured)
                && self.tallies[id].fit >= FIT_SURVEYS
        };
        group.voters.iter().copied().filter(is_ready).collect()
    }

    /// Changes the `usual` step, if that leaves room for a move.
    pub(crate) fn step(&self, usual: Step, group: &Situation<'_>) -> Step {
        let Some((old, new)) = self.next_move(group) else {
            return usual;
        };
        let are_fit = group.voters.iter().all(|id| self.sites[id].is_fit);
        match usual {
            Step::Rest if are_fit && group.learners.is_empty() => {
                Step::AddLearners([(new, group.managers[&new].kind)].into())
            }
            Step::RemoveLearners(all) if all.contains(&new) => {
                match are_fit
                    && self.sites[&new].is_fit
                    && has_caught_up(group.matched.get(&new), group.last)
                {
                    true => Step::SetVoters(group.voters ^ &[old, new].into()),
                    false => Step::Rest,
                }
            }
            usual => usual,
        }
    }

    /// A voter, and the stand-by that should replace it.
    fn next_move(&self, group: &Situation<'_>) -> Option<(NodeId, NodeId)> {
        let of_voter = |id: &NodeId| {
            let (site, manager) = (self.sites.get(id)?, group.managers.get(id)?);
            manager.gone.is_none().then_some((*id, site, manager.kind))
        };
        let voters: Vec<_> = group.voters.iter().map(of_voter).collect::<Option<_>>()?;
        let count = |site| count(&self.sites, group.voters, site);
        let others = voters.iter().filter(|it| it.0 != group.me);
        let (old, from, old_kind) =
            *others.max_by_key(|it| (count(it.1), it.2.ephemeral, !it.1.is_favoured))?;
        let lacks_favourite = !voters.iter().any(|it| it.1.is_favoured);
        // A move must not take the log off a disk.
        let able = group
            .stand_bys()
            .filter(|(_, kind)| old_kind.ephemeral || !kind.ephemeral);
        let better = able
            .filter_map(|(id, _)| Some((id, self.sites.get(&id)?)))
            .filter(|(_, to)| {
                count(to) + 2 <= count(from) || count(to) == 0 && to.is_favoured && lacks_favourite
            });
        let best = better.min_by_key(|(id, to)| {
            (
                self.tallies[id].learning / LEARNING_SURVEYS,
                !group.learners.contains(id),
                count(to),
            )
        })?;
        Some((old, best.0))
    }
}
