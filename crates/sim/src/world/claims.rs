//! Claims: simulates how a node asks a manager to confirm leader news (the announcement of a
//! leader). Unconfirmed news is called a claim.
//!
//! A real node asks a manager to confirm a claim. In the simulator, any reachable node can answer
//! instead, if its own news is confirmed.

use std::time::Duration;

use dui_core::LeaderNews;

use super::{Happening, World};
use crate::check::cluster_of;
use crate::host::Place;

/// The round-trip time of a simulated call from a node to a manager.
const CALL: Duration = Duration::from_millis(2);
/// If no manager has confirmed a node's leader news, the node repeats its request after this delay.
const AGAIN: Duration = Duration::from_secs(5);

impl World {
    /// Starts the simulated call that asks a manager to confirm `claim`. The answer comes
    /// after `CALL`.
    pub(super) fn hear_claim(&mut self, place: Place, claim: LeaderNews) {
        let life = self.hosts[place].life;
        let to = place;
        self.later(CALL, Happening::Claim { to, life, claim });
    }

    /// Answers a node's request to confirm the leader news `claim`. If the news stays unconfirmed
    /// and the node still uses it, the node repeats the request after `AGAIN`.
    pub(super) fn answer_claim(&mut self, place: Place, claim: LeaderNews) {
        let waits = self.hosts[place].peer();
        if !waits.is_some_and(|peer| peer.leader_claims().any(|waiting| *waiting == claim)) {
            return;
        }
        // A paused process cannot read the answer. It gets the answer after it has resumed.
        if !self.hosts[place].runs() {
            return self.hear_claim(place, claim);
        }
        if let Some(told) = self.confirmed(place, &claim) {
            self.call(place, |peer, now| peer.confirm_leader(now, told));
            return;
        }
        let held = self.call(place, |peer, now| {
            peer.deny_leader(now, &claim);
            peer.leader_news() == Some(&claim)
        });
        if held == Some(true) {
            let life = self.hosts[place].life;
            let to = place;
            self.later(AGAIN, Happening::Claim { to, life, claim });
        }
    }

    /// Looks for a reachable node whose leader news is already confirmed. Returns that node's news
    /// if it is at least as new as `claim`.
    fn confirmed(&self, place: Place, claim: &LeaderNews) -> Option<LeaderNews> {
        let asker = &self.hosts[place];
        let mut others = self.hosts.iter().enumerate().filter(|(other, host)| {
            let reached = self.network.passes(place, *other) && self.network.passes(*other, place);
            *other != place && reached && host.runs() && cluster_of(host) == cluster_of(asker)
        });
        others.find_map(|(_, host)| {
            let peer = host.peer().filter(|peer| peer.leader_is_confirmed())?;
            let held = peer.leader_news()?;
            let covers = held.cluster_id == claim.cluster_id && !claim.is_newer_than(held);
            covers.then(|| held.clone())
        })
    }
}
