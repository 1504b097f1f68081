//! News: gossip about the leader, as the core of a node passes it to the manager.

use std::time::Duration;

use dui_core::{LeaderNews, NodeId};

use super::super::super::Input;
use super::{Envelope, Mail, Node, Town};
use crate::claims::confirms;
use crate::ids::ClusterId;
use crate::rpc::{Request, Response};

const DENIED_FOR: Duration = Duration::from_secs(5);
const DENIED_MAX: usize = 16;

/// The news that a node has received, but does not use.
#[derive(Default)]
pub(super) struct Claims {
    /// Whether the news that the node uses is confirmed.
    pub(super) is_confirmed: bool,
    waiting: Vec<LeaderNews>,
    denied: Vec<(Duration, LeaderNews)>,
}

impl Claims {
    pub(super) fn all(&self) -> impl Iterator<Item = &LeaderNews> {
        let denied = self.denied.iter().map(|(_, news)| news);
        self.waiting.iter().chain(denied)
    }

    pub(super) fn deny(&mut self, now: Duration, claim: LeaderNews) {
        if self.waiting.contains(&claim) {
            self.waiting.retain(|news| *news != claim);
            self.denied.retain(|(_, news)| *news != claim);
            self.denied.insert(0, (now, claim));
            self.denied.truncate(DENIED_MAX);
        }
    }
}

impl Node {
    pub(super) fn waiting(&self) -> Vec<LeaderNews> {
        let held = self.news.iter().filter(|_| !self.claims.is_confirmed);
        held.chain(&self.claims.waiting).cloned().collect()
    }
}

impl Town {
    /// The node `id` gets the leader news of a random node.
    pub(super) fn chat(&mut self, id: NodeId) {
        let other = self.somebody().unwrap_or(id);
        let is_deaf = self.cuts.contains(&(id, other)) || self.is_starved(id);
        if is_deaf || (!self.calm && self.chance(4) > 0) {
            return;
        }
        let Some(news) = self.nodes[&other].news.clone() else {
            return;
        };
        let node = self.nodes.get_mut(&id).unwrap();
        let (held, claims) = (node.news.as_ref(), &mut node.claims);
        let is_newer = held.is_none_or(|held| news.is_newer_than(held));
        let is_old = held.is_some_and(|held| match claims.is_confirmed {
            true => !is_newer && held.cluster_id == news.cluster_id,
            false => !is_newer && held.follows(&news, id),
        });
        let follows = !claims.is_confirmed || held.is_some_and(|held| news.follows(held, id));
        let is_denied =
            |(at, it): &(Duration, LeaderNews)| *it == news && self.now < *at + DENIED_FOR;
        if is_newer && follows {
            claims.waiting.retain(|claim| *claim != news);
            let is_confirmed = claims.is_confirmed;
            node.news = Some(news.clone());
            self.give(id, Input::News(news));
            if !is_confirmed {
                self.give(id, Input::Claimed);
            }
        } else if !is_old && !claims.waiting.contains(&news) && !claims.denied.iter().any(is_denied)
        {
            claims.waiting.push(news);
            self.give(id, Input::Claimed);
        }
    }

    /// The manager of the node `id` vouches for this news.
    pub(super) fn confirm(&mut self, id: NodeId, news: LeaderNews) {
        self.note_choice(id, ClusterId(news.cluster_id));
        let node = self.nodes.get_mut(&id).unwrap();
        let was_confirmed = std::mem::replace(&mut node.claims.is_confirmed, true);
        let waiting = &mut node.claims.waiting;
        waiting.retain(|claim| !confirms(&news, claim, id));
        let stays = node.news.as_ref().is_some_and(|held| {
            let is_later = held.cluster_id == news.cluster_id && !news.is_newer_than(held);
            is_later && (was_confirmed || held.follows(&news, id))
        });
        if !stays {
            node.news = Some(news.clone());
            self.later(id, Input::News(news));
        }
    }

    pub(super) fn ask_witnesses(&mut self, id: NodeId, claim: LeaderNews, asked: &[NodeId]) {
        let confirmed = asked.iter().find_map(|witness| {
            self.response = None;
            if !self.cuts.contains(&(id, *witness)) {
                let request = Request::News(ClusterId(claim.cluster_id));
                let (from, ticket) = (id, 0);
                self.give(
                    *witness,
                    Input::Request {
                        from,
                        request,
                        ticket,
                    },
                );
            }
            match self.response.take()? {
                Response::News(news) => news.filter(|news| confirms(news, &claim, id)),
                _ => None,
            }
        });
        self.later(id, Input::Claim(claim, confirmed));
    }

    pub(super) fn answer_question(&mut self, asker: NodeId, id: NodeId, reached: bool) {
        let standing = reached.then(|| {
            let (uptime, group) = (self.clock(id).mono, self.group_facts(id));
            self.nodes[&id].manager.standing(uptime, group.as_ref())
        });
        self.mail.push(Envelope {
            from: id,
            to: asker,
            mail: Mail::Standing(standing),
        });
    }
}
