//! Rewind: which news can show a leader that its log has gone back in time.
//!
//! The remedy compacts the history of the entries, so false evidence must not cause it. Clones of
//! the managers can write news that is ahead, and without the managers' key any node can. But a log
//! goes back only while its managers are stopped. So news counts once, and only just after the
//! first election that a restarted manager sees.

use std::time::Duration;

use dui_core::LeaderNews;

use super::Manager;
use crate::bugs::Bug;
use crate::leadership::Rewound;

/// For how long after that election news counts as evidence.
const EVIDENCE_MAX: Duration = Duration::from_secs(10);
/// For how long after its start a leader waits for the news of nodes that have run on. Its own
/// records would overtake that news.
const NEWS_MAX: Duration = Duration::from_millis(500);
/// For how long a rewind is reported.
const REPORTED_FOR: Duration = Duration::from_secs(3_600);

/// What a node needs beyond [`Input`](super::Input) and [`Output`](super::Output).
#[doc(hidden)]
impl Manager {
    /// Whether this manager leads in `term`, and has found that its log may serve.
    pub fn serves(&self, term: u64) -> bool {
        let leadership = self.leadership.as_ref();
        leadership.is_some_and(|it| it.term() == term) && !self.group.holds_back
    }

    /// For an operator: what shows that the log has gone back in time, if it has.
    pub fn rewind(&self) -> Option<&str> {
        self.reported.rewind.as_ref().map(|(_, text)| text.as_str())
    }
}

impl Manager {
    /// Notes that a leader has written to this manager's log. The log's own state cannot tell that,
    /// because it names a leader from before the restart.
    pub(super) fn note_led(&mut self) {
        if let Some(group) = &self.facts.group
            && group.log > *self.group.first_log.get_or_insert(group.log)
        {
            self.group.led_at.get_or_insert(self.now.mono);
        }
    }

    /// Gives the leader the evidence. Returns `false` if it must not act at all.
    pub(super) fn look_back(&mut self) -> bool {
        let Some(group) = &self.facts.group else {
            return false;
        };
        let (now, observed) = (self.now.mono, &self.facts.observed);
        let is_own = |news: &&LeaderNews| news.cluster_id == group.cluster.0;
        let news = || observed.news.iter().chain(&observed.claims).filter(is_own);
        let is_restarted = self.group.inherited == Some(group.cluster);
        let counts = is_restarted
            && self.group.led_at.is_none_or(|at| now < at + EVIDENCE_MAX)
            && self.reported.rewind.is_none()
            && !self.join.bugs.has(Bug::IgnoresRewind)
            || self.join.bugs.has(Bug::BelievesClones);
        let heard = news().map(|news| news.revision).max().filter(|_| counts);
        let mut members = group.state.members().keys();
        let has_others = members.any(|id| !group.raft.voters.contains(id));
        let waits = is_restarted && has_others && now < NEWS_MAX && news().next().is_none();
        let is_ahead = |news: &&LeaderNews| is_restarted && news.revision > group.state.revision();
        let ahead = news().filter(is_ahead).max_by_key(|news| news.revision);
        let ahead = ahead.cloned();
        let stands_still = waits || ahead.is_some_and(|news| self.is_outlived(&news, counts));
        if let Some(leadership) = &mut self.leadership {
            leadership.rewind.heard = heard.unwrap_or(0);
        }
        if stands_still {
            self.group.holds_back = true;
            self.wake_in(if waits { NEWS_MAX - now } else { NEWS_MAX });
        }
        !stands_still
    }

    /// Whether the voters in `news` run the cluster without this group. Then only this group has
    /// gone back: it consists of old volumes. If `is_early`, a voter counts until it has answered.
    fn is_outlived(&mut self, news: &LeaderNews, is_early: bool) -> bool {
        let Some(group) = &self.facts.group else {
            return false;
        };
        let others = self.live_voters(news);
        if others.len() <= news.voters.len() / 2 {
            return false;
        }
        self.rivals.ask(self.now.mono, others.clone());
        let runs_on = others.iter().filter(|(id, cluster)| {
            let answer = self.rivals.answer(*id);
            answer.map_or(is_early, |it| {
                // An older manager is beyond this log if it has become a voter after its end.
                let is_beyond = it.is_beyond(*cluster, group.state.revision());
                is_beyond.unwrap_or_else(|| !group.raft.voters.contains(id))
            })
        });
        runs_on.count() > news.voters.len() / 2
    }

    pub(super) fn report_rewind(&mut self, rewound: Rewound) {
        let Rewound {
            heard,
            logged,
            entries,
            above,
        } = rewound;
        let state = self.facts.group.as_ref().map(|group| &group.state);
        let is_raised = state.is_some_and(|state| state.kv().revision().unsigned_abs() > entries);
        let remedy = match is_raised {
            true => format!("Revisions go on above {above}"),
            false => "Revisions of entries can repeat, because a manager is too old".into(),
        };
        let text = format!(
            "a node has seen decision {heard} of the managers, but their log ends at {logged}: \
             their data has gone back in time, and all writes after revision {entries} are lost. \
             {remedy}"
        );
        tracing::error!(target: "dui", event = "log_went_back", reason = text);
        self.reported.rewind = Some((self.now.mono, text));
        self.wake_in(Duration::ZERO);
    }

    pub(super) fn forget_rewind(&mut self) {
        let (now, rewind) = (self.now.mono, &mut self.reported.rewind);
        rewind.take_if(|(at, _)| now >= *at + REPORTED_FOR);
        if let Some((at, _)) = rewind {
            let wait = *at + REPORTED_FOR - now;
            self.wake_in(wait);
        }
    }
}
