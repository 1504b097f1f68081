//! Allegiance: which cluster a node follows, if two have its name and key.
//!
//! A restored cluster has higher revisions than its origin, whether it replaces a lost cluster or
//! is a drill that somebody has plugged in. So revisions decide nothing:
//!
//! - A manager follows the cluster to which it belongs.
//! - Any other node stays with its cluster while a majority of the voters may answer. Without that
//!   majority it follows another cluster, unless it has seen both at work.
//! - A node without a cluster follows the first one that confirms its news. A copy confirms nothing
//!   once it has met its origin, if that was running before it.
//!
//! The cluster that a node follows is its *home*, and each other one is a *rival*.

use std::time::Duration;

use dui_core::{LeaderNews, NodeId};

use super::parts::Rival;
use super::{Facts, Followed, GroupFacts, Manager, Output};
use crate::bugs::Bug;
use crate::fork::Fork;
use crate::ids::ClusterId;
use crate::join::Observed;
use crate::standing::Standing;

/// After a recovery, the old and the new cluster overlap for less than this time.
const OVERLAP_MAX: Duration = Duration::from_secs(2);
/// For this long after its start, a node may not know all live voters yet.
const SEARCH_MAX: Duration = Duration::from_secs(2);
/// How long a node keeps asking about a cluster that no manager runs.
const RUMOR_KEPT: Duration = Duration::from_secs(10);

/// What a node needs beyond [`Input`](super::Input) and [`Output`].
#[doc(hidden)]
impl Manager {
    /// What a worker must remember across a restart.
    pub fn followed(&self) -> Option<Followed> {
        let beside = self.rivals.beside.clone();
        self.followed.clone().map(|news| Followed { news, beside })
    }

    /// Makes this node follow the cluster that it followed before its restart.
    pub fn remember(&mut self, followed: Followed) {
        (self.followed, self.rivals.beside) = (Some(followed.news), followed.beside);
    }

    /// Keeps this manager from founding a cluster, for this reason. It still joins one.
    pub fn bar_founding(&mut self, why: Option<String>) {
        self.join.bar = why;
    }

    /// Whether this manager must start again, to join the successor of its cluster.
    pub fn needs_restart(&self) -> bool {
        self.leaving.is_replaced
    }

    /// Whether requests may go to the leader in the news of these facts.
    pub fn trusts(&self, facts: &Facts) -> bool {
        let observed = &facts.observed;
        let news = observed.news.as_ref();
        news.is_none_or(|news| match self.home_in(observed) {
            Some(home) => home.0 == news.cluster_id,
            None => Fork::of(ClusterId(news.cluster_id)).is_none(),
        })
    }

    /// For an operator: the two clusters that this node sees, if it sees two.
    pub fn rivalry(&self) -> Option<&str> {
        self.reported.rivalry.as_deref()
    }

    /// The answer to [`standing::REQUEST`](crate::standing::REQUEST).
    pub fn standing(&self, uptime: Duration, group: Option<&GroupFacts>) -> Standing {
        Standing::new(self.membership(), group, uptime + self.rivals.head_start)
    }

    /// The next manager to ask for its standing, and the cluster in which it should vote.
    pub fn poll_question(&mut self) -> Option<(NodeId, ClusterId)> {
        self.rivals.questions.pop_front()
    }

    /// Handles the end of a question. `standing` is `None` if the manager has not answered.
    pub fn handle_standing(&mut self, id: NodeId, standing: Option<Standing>) {
        self.rivals.handle(id, standing);
        self.wake_in(Duration::ZERO);
    }
}

impl Manager {
    // --- home ---

    pub(super) fn note_followed(&mut self) {
        if let Some(news) = self.facts.observed.confirmed() {
            let before = self.followed.replace(news.clone());
            if before.is_some_and(|before| before.cluster_id != news.cluster_id) {
                self.rivals.beside.clear();
                self.rivals.head_start = Duration::ZERO;
            }
        }
    }

    fn membership(&self) -> Option<ClusterId> {
        let member = self.bootstrap.record().member;
        member.filter(|_| !self.leaving.given_up)
    }

    fn home_in(&self, observed: &Observed) -> Option<ClusterId> {
        let news = observed.confirmed().or(self.followed.as_ref());
        self.membership()
            .or(news.map(|news| ClusterId(news.cluster_id)))
    }

    fn home(&self) -> Option<ClusterId> {
        self.home_in(&self.facts.observed)
    }

    pub(super) fn home_news(&self) -> Option<LeaderNews> {
        let home = self.home()?;
        let followed = self.followed.clone();
        self.confirmed_news(home)
            .or(followed.filter(|news| news.cluster_id == home.0))
    }

    /// Whether this cluster has a rival that newcomers must follow instead.
    pub(super) fn yields(&self) -> bool {
        let mut rivals = self.rivals.known.values();
        rivals.any(|rival| rival.is_senior) && !self.join.bugs.has(Bug::CopyTakesNewcomers)
    }

    /// Whether this node may use confirmed `news` now.
    pub(super) fn may_follow(&self, news: &LeaderNews) -> bool {
        let (cluster, observed) = (ClusterId(news.cluster_id), &self.facts.observed);
        if self.home().is_none_or(|home| home == cluster) {
            return true;
        }
        let Some(home) = self.home_news().filter(|_| self.membership().is_none()) else {
            return false;
        };
        if self.join.bugs.has(Bug::FollowsHighestRevision) {
            return news.is_newer_than(&home);
        }
        // A new cluster soon raises its tokens above those of a dead one. Until then they are low.
        let rival = self.rivals.known.get(&cluster);
        let has_waited = rival.is_some_and(|it| self.now.mono >= it.heard_at + OVERLAP_MAX);
        let works = is_majority(news, |id| observed.is_here(id));
        (news.is_newer_than(&home) || has_waited)
            && (works || self.has_disbanded(&home))
            && self.may_leave_for(cluster)
    }

    /// Whether a manager without a cluster may join this one.
    pub(super) fn may_join(&self, cluster: ClusterId) -> bool {
        match self.home() {
            Some(home) => home == cluster || self.may_leave_for(cluster),
            // A copy names its cluster to anybody who asks. Only its confirmation makes it a home.
            None => Fork::of(cluster).is_none() || self.join.bugs.has(Bug::JoinsUnconfirmedCopy),
        }
    }

    /// Whether this node's cluster is so far gone that `other` may replace it.
    pub(super) fn may_leave_for(&self, other: ClusterId) -> bool {
        let (observed, is_searching) = (&self.facts.observed, self.now.mono < SEARCH_MAX);
        let Some(home) = self.home_news() else {
            return !is_searching;
        };
        let may_answer = |id| {
            let standing = self.rivals.answer(id);
            let is_unknown = is_searching && observed.member(id).is_none();
            id != self.setup.me
                && (observed.is_here(id) || is_unknown)
                && standing.is_none_or(|it| it.runs(ClusterId(home.cluster_id)))
        };
        self.has_disbanded(&home) || !(self.is_beside(other) || is_majority(&home, may_answer))
    }

    pub(super) fn is_beside(&self, other: ClusterId) -> bool {
        self.rivals.beside.contains(&other) && !self.join.bugs.has(Bug::ForgetsRivals)
    }

    pub(super) fn has_home_disbanded(&self) -> bool {
        self.home_news().is_some_and(|it| self.has_disbanded(&it))
    }

    /// Whether each voter in `news` is gone for good, or says that it has left that cluster.
    fn has_disbanded(&self, news: &LeaderNews) -> bool {
        let cluster = Some(ClusterId(news.cluster_id));
        news.voters.iter().all(|id| match self.rivals.answer(*id) {
            _ if *id == self.setup.me => self.membership() != cluster,
            Some(standing) if standing.member != cluster => true,
            _ => self.join.is_gone(*id, news.ephemeral, &self.facts.observed),
        })
    }

    // --- rivals ---

    /// Notes unconfirmed news, if it is about a rival. Returns whether it may be confirmed now.
    pub(super) fn hear_claim(&mut self, claim: &LeaderNews) -> bool {
        if self.home().is_some_and(|home| home.0 != claim.cluster_id) {
            self.rivals.hear(self.now.mono, claim);
        }
        self.may_follow(claim)
    }

    /// Asks about the rivals, and does what the answers require.
    pub(super) fn watch_rivals(&mut self) {
        self.learn_age();
        // While the rivals are judged, they must stay where the other methods find them.
        let mut rivals: Vec<Rival> = self.rivals.known.values().cloned().collect();
        rivals.retain_mut(|rival| self.judge_rival(rival));
        self.rivals.known = rivals.iter().map(|it| (it.id(), it.clone())).collect();
        let observed = &self.facts.observed;
        let runs = |it: &&Rival| self.rivals.running(&it.news, observed).next().is_some();
        let running: Vec<&Rival> = rivals.iter().filter(runs).collect();
        let newest = running.iter().map(|it| &it.news);
        self.join.rival = newest.max_by_key(|news| news.revision).cloned();
        let has_lasted = |it: &&Rival| {
            let since = it.proof.as_ref().map(|(since, _)| *since + OVERLAP_MAX);
            since.is_some_and(|at| at <= self.now.mono)
        };
        let lasting = running.iter().copied().find(has_lasted);
        let shown = rivals.iter().find(|it| it.is_senior).or(lasting);
        if lasting.is_none() && !running.is_empty() {
            self.wake_in(OVERLAP_MAX / 4);
        }
        self.report_rival(shown);
        if rivals.is_empty() {
            return;
        }
        self.ask_voters(&rivals);
        self.restore_own_news();
        if self.membership().is_some() && !self.leaving.departing {
            for rival in running {
                let group = self.facts.own_group(self.group.written);
                let (bootstrap, observed) = (&self.bootstrap, &self.facts.observed);
                let actions = self
                    .join
                    .handle_news(bootstrap, &rival.news, group, observed);
                self.follow(actions);
            }
        }
        let wanted = rivals
            .iter()
            .map(|it| &it.news)
            .filter(|it| self.may_follow(it));
        if let Some(news) = wanted.max_by_key(|news| news.revision)
            && !self.confirming.asking
            && std::mem::take(&mut self.rivals.may_try)
        {
            self.confirm(news.clone(), false);
        }
    }

    /// Draws the conclusions from the answers. Returns whether the rival must be remembered.
    fn judge_rival(&mut self, rival: &mut Rival) -> bool {
        let (now, observed) = (self.now.mono, &self.facts.observed);
        let followed = self.followed.as_ref().map(|news| news.cluster_id);
        let is_home = self.home() == Some(rival.id());
        if is_home && followed == Some(rival.news.cluster_id) {
            return false;
        }
        let running: Vec<&Standing> = self.rivals.running(&rival.news, observed).collect();
        let Some(newest) = running.iter().max_by_key(|it| it.revision) else {
            let is_kept = match rival.is_senior {
                true => !self.has_disbanded(&rival.news),
                false => now < rival.seen_at + RUMOR_KEPT,
            };
            // Older news is usually the echo of a cluster that was replaced.
            let is_newer = |held: &LeaderNews| rival.news.is_newer_than(held);
            if !is_kept && rival.proof.is_none() && observed.news.iter().all(is_newer) {
                self.confirming.report(now, &rival.news);
            }
            return is_kept;
        };
        let since = rival.proof.as_ref().map_or(now, |(since, _)| *since);
        (rival.proof, rival.seen_at) = (Some((since, (*newest).clone())), now);
        if !is_home {
            self.weigh(rival);
        }
        true
    }

    /// Compares a rival that runs with this node's cluster.
    fn weigh(&mut self, rival: &mut Rival) {
        let (now, observed) = (self.now.mono, &self.facts.observed);
        let own = self.standing(now, self.facts.group.as_ref());
        if let Some(home) = self.home_news() {
            let votes = home.voters.contains(&self.setup.me) && own.runs;
            let others = self.rivals.running(&home, observed).count();
            if others + usize::from(votes) > home.voters.len() / 2 {
                self.rivals.note_beside(rival.id());
            }
        }
        // Old volumes that start beside a restored cluster come later than it, and change nothing.
        let is_copy = own.origins.contains(&rival.id()) && own.member.and_then(Fork::of).is_some();
        let theirs = self.rivals.running(&rival.news, observed);
        let earlier = theirs.filter(|it| it.uptime > own.uptime).count();
        rival.is_senior |=
            is_copy && self.rivals.have_all_answered() && earlier > rival.news.voters.len() / 2;
    }

    /// Each manager takes over the age of its cluster from the voters, so a rolling restart does
    /// not lower it. It asks once even without a rival: a drill may be plugged in much later.
    fn learn_age(&mut self) {
        let Some(home) = self.membership().and(self.home_news()) else {
            return;
        };
        let answers = self.rivals.running(&home, &self.facts.observed);
        let age = answers.map(|it| it.uptime).max().unwrap_or_default();
        let head_start = age.saturating_sub(self.now.mono);
        self.rivals.head_start = self.rivals.head_start.max(head_start);
        if !self.rivals.has_asked() {
            let voters = self.live_voters(&home);
            if !voters.is_empty() {
                self.rivals.ask(self.now.mono, voters);
            }
        }
    }

    /// The other voters in `news` that are alive, each with its cluster.
    pub(super) fn live_voters(&self, news: &LeaderNews) -> Vec<(NodeId, ClusterId)> {
        let is_live = |id: &&NodeId| **id != self.setup.me && self.facts.observed.is_here(**id);
        let live = news.voters.iter().filter(is_live);
        live.map(|id| (*id, ClusterId(news.cluster_id))).collect()
    }

    fn ask_voters(&mut self, rivals: &[Rival]) {
        let theirs = rivals.iter().flat_map(|it| self.live_voters(&it.news));
        let mut voters: Vec<_> = theirs.collect();
        if !voters.is_empty() {
            voters.extend(self.home_news().iter().flat_map(|it| self.live_voters(it)));
        }
        let wait = self.rivals.ask(self.now.mono, voters);
        self.wake_in(wait);
    }

    /// A manager that has restarted may have heard of a rival first. It puts the news from its own
    /// log in that place, so that the nodes of the rival learn of it too.
    fn restore_own_news(&mut self) {
        let own = self.membership().filter(|_| !self.trusts(&self.facts));
        if let Some(news) = own.and_then(|own| self.confirmed_news(own)) {
            self.push(Output::ConfirmLeader(news));
        }
    }

    fn report_rival(&mut self, rival: Option<&Rival>) {
        let shown = rival.zip(self.home()).filter(|(it, home)| it.id() != *home);
        self.reported.rivalry = shown.map(|(rival, home)| self.describe(home, rival));
        if let Some((rival, own)) = shown
            && let Some(rival) = self.rivals.known.get_mut(&rival.id())
            && !std::mem::replace(&mut rival.is_reported, true)
            && self.bootstrap.record().member.is_some()
        {
            let other = rival.id();
            self.report_strangers(own, other);
        }
    }

    fn describe(&self, home: ClusterId, rival: &Rival) -> String {
        let observed = &self.facts.observed;
        let names = |news: &LeaderNews| {
            let name = |id: &NodeId| match observed.member(*id) {
                Some(member) => member.name.to_string(),
                None => id.to_string(),
            };
            // The manager that has recovered a cluster is still a voter in the news of the old one.
            let cluster = ClusterId(news.cluster_id);
            let belongs = |id: &&NodeId| match self.rivals.answer(**id) {
                _ if **id == self.setup.me => cluster == home,
                standing => standing.is_none_or(|it| it.member == Some(cluster)),
            };
            let mut names: Vec<String> = news.voters.iter().filter(belongs).map(name).collect();
            names.sort_unstable();
            format!(" (voters: {})", names.join(", "))
        };
        let news = self.home_news();
        let own = self.standing(self.now.mono, self.facts.group.as_ref());
        let others = news.iter().flat_map(|it| self.rivals.running(it, observed));
        let ours = others.chain([&own]).max_by_key(|it| it.revision);
        let theirs = rival.proof.as_ref().map(|(_, standing)| standing);
        let mut text = format!(
            "this node follows cluster {home}{}, and cluster {}{} has the same name and key",
            news.as_ref().map(names).unwrap_or_default(),
            rival.id(),
            names(&rival.news),
        );
        if let Some((ours, theirs)) = ours.zip(theirs) {
            text += &format!(". {}", ours.compare(theirs));
        }
        if rival.is_senior {
            text += &format!(". {home} has come later, and takes no new nodes");
        }
        text
    }
}

fn is_majority(news: &LeaderNews, counts: impl Fn(NodeId) -> bool) -> bool {
    news.voters.iter().filter(|id| counts(**id)).count() > news.voters.len() / 2
}
