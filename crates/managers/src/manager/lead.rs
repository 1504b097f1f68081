//! Lead: carries out the decisions of [`leadership`](crate::leadership).

use super::{Manager, Output};
use crate::ids::ClusterId;
use crate::leadership::{LeaderAction, LeaderFacts, Leadership, Round};

impl Manager {
    /// Does all work of a leader that is due.
    pub(super) fn lead(&mut self) {
        if self.leadership.is_none() || !self.look_back() {
            return;
        }
        let disputed = self.disputed();
        let (Some(group), Some(leadership)) = (&self.facts.group, &mut self.leadership) else {
            return;
        };
        if !group.raft.leads {
            return;
        }
        let gives_up = self.setup.ephemeral || self.leaving.given_up;
        let facts = LeaderFacts {
            me: self.setup.me,
            cluster: group.cluster,
            raft: &group.raft,
            state: &group.state,
            rules: &self.setup.rules,
            ephemeral: self.setup.ephemeral,
            wall_ms: self.now.wall_ms,
            departing: self.leaving.departing,
            gives_up,
            abandons: self.recovery.abandons == Some(group.cluster),
            disputed,
        };
        let observed = &self.facts.observed;
        let actions = leadership.next_actions(&facts, &self.bootstrap, &self.join, observed);
        let (term, others) = (leadership.term(), group.raft.voters.len() > 1);
        let rewound = leadership.rewind.found.take();
        self.group.holds_back = leadership.rewind.is_open(&group.state);
        if leadership.is_prepared() && std::mem::take(&mut self.leaving.prepares) {
            self.push(Output::Prepared);
        }
        if let Some(rewound) = rewound {
            self.report_rewind(rewound);
        }
        for action in actions {
            match action {
                LeaderAction::WakeIn(wait) => self.wake_in(wait),
                LeaderAction::Write(round, command) => {
                    self.push(Output::Record(round, term, command))
                }
                LeaderAction::Take(step) => self.push(Output::Step(term, step)),
                LeaderAction::Publish => self.publish_news(),
                LeaderAction::Ask(ids) => self.ask_statuses(ids),
                LeaderAction::HandOver(successor) => self.push(Output::HandOver(successor)),
            }
        }
        if others {
            self.doubt();
            if let Some(group) = &self.facts.group {
                let trouble = &mut self.group.trouble;
                trouble.report_slow(self.now.mono, &group.store);
            }
        }
    }

    /// Handles the end of a round that began in `term`. `worked` says whether the round
    /// succeeded.
    pub(super) fn handle_round(&mut self, round: Round, term: u64, worked: bool) {
        // Ignore rounds of an earlier term.
        let leadership = self.leadership.as_mut();
        let Some(leadership) = leadership.filter(|leadership| leadership.term() == term) else {
            return;
        };
        let wait = leadership.handle_done(round, worked);
        if wait.is_zero() {
            self.lead();
        } else {
            self.wake_in(wait);
        }
    }

    /// Logs when this manager begins or ceases to act as the leader. Raft keeps a leader in office
    /// until it sees a later term. But a leader without a majority or without a log leads nothing.
    pub(super) fn report_lead(&mut self) {
        let has_begun = |it: &&Leadership| it.is_claimed() || self.reported.lead == Some(it.term());
        let leadership = self.leadership.as_ref().filter(|_| !self.group.doubts);
        let term = leadership.filter(has_begun).map(Leadership::term);
        let before = std::mem::replace(&mut self.reported.lead, term);
        if before == term {
            return;
        }
        if let Some(term) = before {
            tracing::info!(target: "dui", event = "lead_lost", term);
        }
        if let Some(term) = term {
            tracing::info!(target: "dui", event = "lead_taken", term);
        }
    }

    /// Publishes the newest leader news to all nodes, if this manager leads.
    pub(super) fn publish_news(&mut self) {
        let group = self.facts.group.as_ref();
        let Some(news) = group.and_then(|group| group.news.clone()) else {
            return;
        };
        // Publish only after this process has written its own `Elected` record.
        let claimed = |own: &Leadership| own.is_claimed() && own.term() == news.term;
        let leads = news.leader == self.setup.me && self.leadership.as_ref().is_some_and(claimed);
        if !leads || self.reported.news.as_ref() == Some(&news) {
            return;
        }
        if !news.is_decodable() {
            return self.explain(
                "the revision of this cluster is too high for any node: restore an earlier backup \
                 on a new manager (\"dui restore\"), or run \"dui recover --reset\" on each \
                 manager and start a new cluster",
            );
        }
        self.reported.news = Some(news.clone());
        self.join.note(&self.bootstrap, Some(&news));
        self.push(Output::PublishLeader(news));
    }

    /// Compares this leader's last published news with the leader news that other nodes have sent
    /// for this cluster. If their news is newer, returns the highest revision in their news.
    fn disputed(&self) -> Option<u64> {
        let reported = self.reported.news.as_ref()?;
        self.group_of(ClusterId(reported.cluster_id))?;
        let observed = &self.facts.observed;
        let held = observed.news.iter();
        let held = held.filter(|news| news.cluster_id == reported.cluster_id);
        let near = observed.claims.iter().filter(|news| news.is_near(reported));
        let known = held.chain(near).filter(|news| news.is_newer_than(reported));
        known.map(|news| news.revision).max()
    }
}
