//! Rivals: the other clusters with this node's name and key, and what their voters and ours say.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use dui_core::{LeaderNews, NodeId};

use crate::ids::ClusterId;
use crate::join::Observed;
use crate::standing::Standing;

/// Anybody can gossip about clusters that do not exist, so their number is limited.
const RIVALS_MAX: usize = 4;
/// The pause between two rounds of questions doubles from the first of these times to the second.
/// Thousands of workers may ask, for as long as an operator leaves two clusters running.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Another cluster of which this node has heard.
#[derive(Clone, Debug)]
pub(crate) struct Rival {
    /// Its newest news, which nobody may have confirmed.
    pub(crate) news: LeaderNews,
    pub(crate) heard_at: Duration,
    /// The latest moment at which it seemed to run.
    pub(crate) seen_at: Duration,
    /// When one of its voters first said that it runs the cluster, and the latest such answer.
    pub(crate) proof: Option<(Duration, Standing)>,
    /// Whether this manager's cluster is a copy that has come later than the rival.
    pub(crate) is_senior: bool,
    /// Whether this node has logged it.
    pub(crate) is_reported: bool,
}

impl Rival {
    pub(crate) fn id(&self) -> ClusterId {
        ClusterId(self.news.cluster_id)
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Rivals {
    pub(crate) known: BTreeMap<ClusterId, Rival>,
    /// The clusters that have run beside a majority of this node's cluster, and so do not replace
    /// it. The latest comes last.
    pub(crate) beside: Vec<ClusterId>,
    /// For how long the managers of this node's cluster were running before this process.
    pub(crate) head_start: Duration,
    /// The answers since the latest rival appeared.
    answers: BTreeMap<NodeId, Standing>,
    /// Whom the next round asks. Several parts of the manager add to it.
    wanted: BTreeMap<NodeId, ClusterId>,
    pending: BTreeSet<NodeId>,
    /// Whom the caller has to ask, and of which cluster that manager is a voter.
    pub(crate) questions: VecDeque<(NodeId, ClusterId)>,
    ask_at: Duration,
    pause: Duration,
    /// Whether a round of questions has begun since the last attempt to follow a rival.
    pub(crate) may_try: bool,
}

impl Rivals {
    // --- getters ---

    pub(crate) fn answer(&self, id: NodeId) -> Option<&Standing> {
        self.answers.get(&id)
    }

    /// The answers of the live voters in `news` that run its cluster.
    pub(crate) fn running<'a>(
        &'a self,
        news: &'a LeaderNews,
        observed: &'a Observed,
    ) -> impl Iterator<Item = &'a Standing> {
        let here = news.voters.iter().filter(|id| observed.is_here(**id));
        let answers = here.filter_map(|id| self.answers.get(id));
        answers.filter(|it| it.runs(ClusterId(news.cluster_id)))
    }

    pub(crate) fn has_asked(&self) -> bool {
        !self.ask_at.is_zero()
    }

    pub(crate) fn have_all_answered(&self) -> bool {
        self.pending.is_empty()
    }

    // --- events ---

    pub(crate) fn note_beside(&mut self, id: ClusterId) {
        if !self.beside.contains(&id) {
            self.beside
                .drain(..self.beside.len().saturating_sub(RIVALS_MAX - 1));
            self.beside.push(id);
        }
    }

    /// Notes news of another cluster.
    pub(crate) fn hear(&mut self, now: Duration, news: &LeaderNews) {
        let id = ClusterId(news.cluster_id);
        if let Some(rival) = self.known.get_mut(&id) {
            if news.is_newer_than(&rival.news) {
                let has_other_voters = rival.news.voters != news.voters;
                rival.news = news.clone();
                if has_other_voters {
                    self.hurry();
                }
            }
            return;
        }
        if self.known.len() >= RIVALS_MAX {
            let rank = |it: &&Rival| (it.proof.is_some(), it.heard_at);
            let least = self.known.values().min_by_key(rank).map(Rival::id);
            self.known.retain(|id, _| Some(*id) != least);
        }
        let rival = Rival {
            news: news.clone(),
            heard_at: now,
            seen_at: now,
            proof: None,
            is_senior: false,
            is_reported: false,
        };
        self.known.insert(id, rival);
        self.answers.clear();
        self.hurry();
    }

    /// Notes the answer of a voter; `None` if none came.
    pub(crate) fn handle(&mut self, id: NodeId, standing: Option<Standing>) {
        self.pending.remove(&id);
        self.answers.remove(&id);
        self.answers.extend(standing.map(|standing| (id, standing)));
    }

    // --- commands ---

    /// Makes the next round of questions due, because its answers may differ.
    pub(crate) fn hurry(&mut self) {
        self.ask_at = self
            .ask_at
            .saturating_sub(self.pause.saturating_sub(PAUSE_MIN));
        self.pause = Duration::ZERO;
    }

    /// Asks these voters in the next round, which may begin now. Returns the time until another.
    pub(crate) fn ask(&mut self, now: Duration, voters: Vec<(NodeId, ClusterId)>) -> Duration {
        self.wanted.extend(voters);
        if self.ask_at <= now {
            let voters = std::mem::take(&mut self.wanted);
            self.answers.retain(|id, _| voters.contains_key(id));
            let new = voters
                .into_iter()
                .filter(|(id, _)| self.pending.insert(*id));
            self.questions.extend(new);
            self.pause = (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
            self.ask_at = now + self.pause;
            self.may_try = true;
        }
        self.ask_at - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_asks_and_remembers_the_voters_of_every_caller() {
        let (ours, theirs) = ((NodeId(1), ClusterId(1)), (NodeId(2), ClusterId(2)));
        let mut rivals = Rivals::default();
        for round in 0..3 {
            rivals.ask(PAUSE_MAX * round, vec![theirs]);
            rivals.ask(PAUSE_MAX * round, vec![ours]);
            while let Some((id, cluster)) = rivals.questions.pop_front() {
                rivals.handle(id, Some(Standing::of_older(Some(cluster))));
            }
        }
        rivals.ask(PAUSE_MAX * 3, vec![theirs]);
        assert!(rivals.answer(ours.0).is_some() && rivals.answer(theirs.0).is_some());
    }
}
