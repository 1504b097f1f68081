//! Leading: tells all nodes which manager is the leader, and what the managers have decided. This
//! information is one small record, the *leader news* (see [`LeaderNews`]).
//!
//! The news spreads as a rumor. A node forwards news that is newer than its stored news, and
//! ignores older news. If a node misses the rumor, it later notices that its data differs from a
//! peer's data. The two nodes then compare their data (a reconciliation). The first message of the
//! reconciliation includes the sender's news. If the receiver has newer news, it sends that news
//! back.
//!
//! ```text
//! ann                                      bo
//! ranges from the lowest key on, news 4 ─▶   holds 5
//!                          holds 5 now  ◀─ news 5
//! ```
//!
//! After a network partition, one or two nodes on the isolated side get the news in this way. These
//! nodes start a new rumor for the other nodes on that side. A node that has just joined starts no
//! rumor, because all other nodes have the news already.
//!
//! If received news is not a plausible update of the stored news, the received news is called a
//! *claim*. The node neither uses a claim nor forwards it. The node reports the claim to the
//! application ([`Event::LeaderClaimed`]), which checks it with the managers by RPC. There is one
//! exception: a node without any news uses the first news that it receives. The node marks this
//! news as unconfirmed until a manager confirms it. Confirmed news replaces unconfirmed news, even
//! if the confirmed news has a lower revision.
//!
//! The revisions of two clusters do not tell which of them is right. So news of another cluster is
//! a claim whatever its revision, and the application decides which cluster the node follows.

use std::collections::VecDeque;
use std::time::Duration;

use super::act::{Act, Acts};
use crate::bugs::{Bug, Bugs};
use crate::clock::Mono;
use crate::id::NodeId;
use crate::reconcile::{LOWEST, Range};
use crate::types::{Event, LeaderNews};
use crate::wire::{Greeting, Packet};

/// Maximum number of claims (leader news that waits for confirmation by a manager). Further
/// claims are dropped. Peers will send the dropped claims again.
const CLAIMS_MAX: usize = 8;
/// Maximum number of denied claims that the node remembers. A claim is denied if the node has asked
/// the managers, and no manager has confirmed the claim. The node waits for [`DENIED_FOR`] before
/// it asks about a denied claim again.
const DENIED_MAX: usize = 16;
const DENIED_FOR: Duration = Duration::from_secs(5);

/// This node's information about the leader (the *leader news*), and received news that a manager
/// still has to confirm.
#[derive(Debug)]
pub(super) struct Leading {
    me: NodeId,
    bugs: Bugs,
    news: Option<LeaderNews>,
    /// Whether `news` is confirmed. Either a manager has confirmed it, or it is a plausible update
    /// of confirmed news.
    confirmed: bool,
    /// Number of elections that this node has learned of.
    changes: u64,
    /// The fingerprint of the news. It is cached, because the digest in every
    /// probe depends on it.
    fingerprint: u64,
    /// Leader news that waits for confirmation by a manager, the oldest first.
    claims: VecDeque<LeaderNews>,
    /// Denied claims, the oldest first. This node has asked the managers about this leader news,
    /// and they did not confirm it. Each item has the time of the denial.
    denied: VecDeque<(Mono, LeaderNews)>,
    pub(super) acts: Acts,
}

/// The decision about received news.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Belief {
    /// The node uses the news from now on. `confirmed` says whether the news counts as confirmed.
    Believed { confirmed: bool },
    /// The node uses the news only if a manager confirms it.
    Doubted,
    /// The received news is not newer than the stored news.
    Old,
}

impl Leading {
    /// Starts without news.
    pub(super) fn new(me: NodeId, bugs: Bugs) -> Self {
        Self {
            me,
            bugs,
            news: None,
            confirmed: false,
            changes: 0,
            fingerprint: 0,
            claims: VecDeque::new(),
            denied: VecDeque::new(),
            acts: Acts::new(),
        }
    }

    // --- getters ---

    /// The fingerprint of the news, or 0 if there is none.
    pub(super) fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    pub(super) fn news(&self) -> Option<&LeaderNews> {
        self.news.as_ref()
    }

    /// The voters according to the news.
    pub(super) fn voters(&self) -> &[NodeId] {
        self.news.as_ref().map_or(&[], |news| &news.voters)
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.confirmed
    }

    /// Number of elections that this node has learned of.
    pub(super) fn changes(&self) -> u64 {
        self.changes
    }

    /// Returns all *claims*: announcements of a leader that no manager has confirmed yet. If this
    /// node's current leader news is such a claim, that claim comes first. The other claims follow,
    /// the oldest first.
    pub(super) fn claims(&self) -> impl Iterator<Item = &LeaderNews> {
        let held = self.news.iter().filter(|_| !self.confirmed);
        held.chain(&self.claims)
    }

    /// The latest denied claims. This node has asked the managers about this leader news, and they
    /// did not confirm it.
    pub(super) fn denied(&self) -> impl Iterator<Item = &LeaderNews> {
        self.denied.iter().map(|(_, news)| news)
    }

    /// Whether any leader news on this node lists `id` as a voter. This includes unconfirmed and
    /// denied news.
    pub(super) fn counts_on(&self, id: NodeId) -> bool {
        let held = self.news.iter().chain(&self.claims);
        let mut told = held.chain(self.denied());
        told.any(|news| news.voters.contains(&id))
    }

    /// Returns the leader news to add to a reconciliation message with the ranges `members`. Only
    /// the first message carries news. The ranges of that message begin at the lowest key. For all
    /// other messages, the result is `None`.
    pub(super) fn beside(&self, members: &[Range]) -> Option<LeaderNews> {
        members.first().filter(|range| begins(range))?;
        self.news.clone()
    }

    /// Returns this node's leader news if the sender of `packet` needs this news.
    pub(super) fn lacked_by(&self, packet: &Packet) -> Option<&LeaderNews> {
        let ours = self.news.as_ref()?;
        let begins = packet.members.ranges.first().is_some_and(begins);
        let lacks = match &packet.leader {
            // If the sender begins a reconciliation with different news, send our news even if it
            // is older. The sender's newer news might be unconfirmed and wrong. In all other cases,
            // send only newer news. Without this restriction, two nodes that reject each other's
            // news would exchange it forever.
            Some(theirs) => ours.is_newer_than(theirs) || (begins && ours != theirs),
            None => packet.meeting.greeting == Some(Greeting::Welcome) || begins,
        };
        lacks.then_some(ours)
    }

    // --- inputs ---

    /// Handles news that a manager has confirmed. The node uses this news if it is newer
    /// than the current news, or if the current news is not confirmed. Returns `true` if
    /// the current news was replaced.
    pub(super) fn handle_confirmed(&mut self, news: &LeaderNews) -> bool {
        if !news.is_decodable() {
            return false;
        }
        let held = self.news.as_ref();
        let newer = held.is_none_or(|held| news.is_newer_than(held));
        // True if our stored news equals `news`, or is a plausible update of `news`.
        let backs =
            held.is_some_and(|held| held == news || (!newer && held.follows(news, self.me)));
        if backs {
            self.confirmed = true;
        }
        // A manager answers with its newest news, so the answer need not equal the claim.
        let is_settled = |claim: &LeaderNews| {
            let is_older = claim.cluster_id == news.cluster_id && !claim.is_newer_than(news);
            is_older || claim.follows(news, self.me)
        };
        self.claims.retain(|claim| !is_settled(claim));
        if backs || !(newer || !self.confirmed || self.forgets(news)) {
            return false;
        }
        self.hold(news.clone(), true);
        self.tell(Event::LeaderNews(news.clone()));
        true
    }

    /// Lets any confirmed news of this cluster replace the news of another one.
    pub(super) fn follow(&mut self, cluster_id: u128) {
        self.confirmed &= self.news().is_some_and(|it| it.cluster_id == cluster_id);
    }

    /// Whether this news has arrived as a claim, so that this node has not forwarded it.
    pub(super) fn is_claim(&self, news: &LeaderNews) -> bool {
        self.claims.contains(news) || self.denied().any(|denied| denied == news)
    }

    /// Handles news from any node. Returns `true` if this node now uses the news. If a
    /// manager has to confirm the news, the application gets a `LeaderClaimed` event.
    pub(super) fn handle_news(&mut self, now: Mono, news: &LeaderNews) -> bool {
        let mut belief = self.judge(news, self.me);
        if self.forgets(news) || (belief == Belief::Doubted && self.is_gullible(news)) {
            belief = Belief::Believed { confirmed: true };
        }
        match belief {
            Belief::Old => false,
            Belief::Doubted => {
                if self.claim(now, news) {
                    self.tell(Event::LeaderClaimed(news.clone()));
                }
                false
            }
            Belief::Believed { confirmed } => {
                self.hold(news.clone(), confirmed);
                self.tell(Event::LeaderNews(news.clone()));
                if !confirmed {
                    self.tell(Event::LeaderClaimed(news.clone()));
                }
                true
            }
        }
    }

    /// Moves `news` from the open claims to the denied claims, because no manager has
    /// confirmed it.
    pub(super) fn deny(&mut self, now: Mono, news: &LeaderNews) {
        let before = self.claims.len();
        self.claims.retain(|claim| claim != news);
        if self.claims.len() == before {
            return;
        }
        self.denied.retain(|(_, denied)| denied != news);
        if self.denied.len() >= DENIED_MAX {
            self.denied.pop_front();
        }
        self.denied.push_back((now, news.clone()));
    }

    // --- helpers ---

    fn tell(&mut self, event: Event) {
        self.acts.push_back(Act::Tell(event));
    }

    fn forgets(&self, news: &LeaderNews) -> bool {
        self.bugs.has(Bug::ForgetfulLeader) && self.news.as_ref() != Some(news)
    }

    fn is_gullible(&self, news: &LeaderNews) -> bool {
        let held = self.news.as_ref();
        let newer = held.is_none_or(|held| news.is_newer_than(held));
        newer && self.bugs.has(Bug::GullibleNews)
    }

    fn judge(&self, news: &LeaderNews, me: NodeId) -> Belief {
        let Some(held) = &self.news else {
            return match news.may_be_first() {
                true => Belief::Believed { confirmed: false },
                false => Belief::Doubted,
            };
        };
        let newer = news.is_newer_than(held);
        let known = news == held || (!newer && held.follows(news, me));
        match self.confirmed {
            true if news.cluster_id != held.cluster_id => Belief::Doubted,
            true if !newer => Belief::Old,
            true if news.follows(held, me) => Belief::Believed { confirmed: true },
            true => Belief::Doubted,
            false if known => Belief::Old,
            // Newer unconfirmed news replaces older unconfirmed news. Otherwise two nodes
            // that cannot reach a manager might keep different news.
            false if newer && news.may_be_first() => Belief::Believed { confirmed: false },
            // Older news is used only if a manager confirms it.
            false => Belief::Doubted,
        }
    }

    fn hold(&mut self, news: LeaderNews, confirmed: bool) {
        self.fingerprint = news.fingerprint();
        self.claims.retain(|claim| *claim != news);
        let election = |news: &LeaderNews| (news.cluster_id, news.leader, news.elected_at);
        if self.news.as_ref().map(election) != Some(election(&news)) {
            self.changes += 1;
        }
        self.news = Some(news);
        self.confirmed = confirmed;
    }

    /// Stores `news` until a manager confirms it. Returns `true` if `news` was added. The
    /// application must then ask a manager for the confirmation.
    fn claim(&mut self, now: Mono, news: &LeaderNews) -> bool {
        let fresh = |(at, denied): &(Mono, LeaderNews)| denied == news && now < *at + DENIED_FOR;
        let known = self.claims.contains(news) || self.denied.iter().any(fresh);
        if known || self.claims.len() >= CLAIMS_MAX {
            return false;
        }
        self.claims.push_back(news.clone());
        true
    }
}

/// Whether this is the first range of a new reconciliation. Such a range starts at the lowest key.
pub(super) fn begins(first: &Range) -> bool {
    first.lo == LOWEST
}
