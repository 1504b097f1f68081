//! Confirm: asks other managers whether news of a leader is true.
//!
//! The crate `dui-core` reports leader news that must be confirmed
//! ([`Event::LeaderClaimed`](dui_core::Event)). Such news is called a *claim*. If this
//! manager's own log contains the news, the claim is confirmed at once. Otherwise, this
//! node asks the managers that [`claims`] selects. It asks them one at a time, until one
//! of them confirms the news.

use std::time::Duration;

use dui_core::{LeaderNews, NodeId};

use super::views::turned;
use super::{Manager, Output};
use crate::claims;
use crate::ids::ClusterId;

impl Manager {
    /// Asks other managers to confirm the next claim (unconfirmed leader news). Does
    /// nothing while an earlier request is pending.
    pub(super) fn confirm_claims(&mut self) {
        if self.confirming.asking || self.facts.waiting.is_empty() {
            return;
        }
        for claim in std::mem::take(&mut self.facts.waiting) {
            if !self.hear_claim(&claim) {
                self.push(Output::DenyLeader(claim));
                continue;
            }
            let is_held = self.facts.observed.news.as_ref() == Some(&claim);
            if is_held {
                let is_usable = self.trusts(&self.facts);
                let wait = self.confirming.ask_about_held(self.now.mono, is_usable);
                if !wait.is_zero() {
                    self.wake_in(wait);
                    continue;
                }
            }
            self.confirm(claim, is_held);
            if self.confirming.asking {
                return;
            }
        }
    }

    /// Looks for `claim` in this manager's log, or else asks other managers about it.
    pub(super) fn confirm(&mut self, claim: LeaderNews, is_held: bool) {
        let (me, observed) = (self.setup.me, &self.facts.observed);
        let own = self.own_log(ClusterId(claim.cluster_id));
        if let Some(own) = own.filter(|own| claims::confirms(own, &claim, me)) {
            return self.handle_answer(claim, Some(own));
        }
        let here: Vec<NodeId> = observed.managers().collect();
        let mut asked = claims::witnesses(&claim, observed.confirmed(), &here, me);
        if is_held {
            // Many nodes may start at once. To spread the load, they ask the
            // voters in different orders.
            asked = turned(asked, me);
        }
        if asked.is_empty() {
            return self.handle_answer(claim, None);
        }
        self.confirming.asking = true;
        self.push(Output::AskWitnesses(claim, asked));
    }

    /// Handles the result of asking other managers to confirm `claim` (unconfirmed leader news).
    /// `message` is the news from the manager that confirmed the claim, or `None` if no manager
    /// confirmed it.
    pub(super) fn handle_claim(&mut self, claim: LeaderNews, message: Option<LeaderNews>) {
        self.confirming.asking = false;
        self.handle_answer(claim, message);
    }

    /// The newest confirmed leader news that this node has for `cluster`. News from this manager's
    /// own log counts as confirmed.
    pub(super) fn confirmed_news(&self, cluster: ClusterId) -> Option<LeaderNews> {
        let held = self.facts.observed.confirmed().cloned();
        let held = held.filter(|news| news.cluster_id == cluster.0);
        match (held, self.own_log(cluster)) {
            (Some(held), Some(own)) if own.is_newer_than(&held) => Some(own),
            (held, own) => held.or(own),
        }
    }

    /// Passes the newest confirmed leader news to `Join`. Then decides again whether this manager
    /// is allowed to start elections.
    pub(super) fn note_news(&mut self) {
        let confirmed = self.facts.observed.confirmed();
        self.join.note(&self.bootstrap, confirmed);
        self.set_campaigning();
        self.doubt();
    }

    // --- helpers ---

    /// Returns the leader news according to this manager's own log. Returns `None` if the
    /// log belongs to another cluster, or contains no election.
    fn own_log(&self, cluster: ClusterId) -> Option<LeaderNews> {
        self.group_of(cluster)?.news.clone()
    }

    fn handle_answer(&mut self, claim: LeaderNews, confirmed: Option<LeaderNews>) {
        match confirmed {
            // This node may have found its cluster while it waited for the answer.
            Some(news) if !self.hear_claim(&news) => self.push(Output::DenyLeader(claim)),
            Some(news) => self.push(Output::ConfirmLeader(news)),
            // No manager confirms this leader news. Its revision is still needed: the news may be
            // about a dead cluster, and a new cluster must use higher fencing tokens.
            None => {
                if !self.rivals.known.contains_key(&ClusterId(claim.cluster_id)) {
                    self.confirming.report(self.now.mono, &claim);
                }
                self.push(Output::DenyLeader(claim));
            }
        }
        self.wake_in(Duration::ZERO);
    }
}
