//! Spread: asks each live member until it has one edition of the token list.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::take;
use std::time::Duration;

use dui_core::{Member, MemberState, Mono, NodeId, RunId};
use prost::Message;

use super::notice::Notices;

/// Each query needs a connection.
const TOGETHER_MAX: usize = 64;
/// After this time, a silent member no longer holds up the others.
const TURN_MAX: Duration = Duration::from_millis(200);
const ASK_AGAIN: Duration = Duration::from_millis(250);
/// Each query to an unreached member also makes the voters try it, so those get rarer.
const UNREACHED_AGAIN_MAX: Duration = Duration::from_secs(5);
/// A member that lags for longer is a condition.
const LAG_MAX: Duration = Duration::from_secs(10);

/// The hash of a token list.
pub type Edition = [u8; 32];
/// A member that restarts is asked anew.
pub type Process = (NodeId, RunId);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Payload(Vec<u8>),
    /// The member accepts no tokens of the cluster: it has no API, or is of an older release.
    Unconcerned,
    None,
}

/// The names of the members that have not confirmed the present token list.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Progress {
    /// Those that are alive.
    #[prost(string, repeated, tag = "1")]
    pub waiting: Vec<String>,
    /// Those that have failed or left. They may be cut off, or start again with the old list.
    #[prost(string, repeated, tag = "2")]
    pub absent: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub edition: Edition,
    pub progress: Progress,
    /// Those of the waiting members that take too long.
    pub lagging: Vec<String>,
    /// The failed workers in whose place others have joined.
    pub replaced: Vec<NodeId>,
}

#[derive(Debug)]
pub(super) struct Spread {
    edition: Edition,
    confirmed: BTreeSet<Process>,
    /// The live members that lack the edition, and since when each is asked.
    waiting: BTreeMap<Process, Mono>,
    /// The members with a query that is planned or open. Each has at most one.
    asked: BTreeSet<Process>,
    planned: BTreeSet<(Mono, Process)>,
    /// The open queries that count against [`TOGETHER_MAX`], and until when.
    turns: VecDeque<(Mono, Process)>,
    notices: Notices,
}

impl Spread {
    pub(super) fn new(now: Mono, edition: Edition) -> Self {
        Self {
            edition,
            confirmed: BTreeSet::new(),
            waiting: BTreeMap::new(),
            asked: BTreeSet::new(),
            planned: BTreeSet::new(),
            turns: VecDeque::new(),
            notices: Notices::new(now, &edition),
        }
    }

    pub(super) fn waits_for(&self, node: NodeId) -> bool {
        awaited(&self.waiting, node).is_some()
    }

    pub(super) fn look(&mut self, now: Mono, members: &[Member]) -> Report {
        let (confirmed, waiting) = (take(&mut self.confirmed), take(&mut self.waiting));
        let mut report = Report {
            edition: self.edition,
            ..Report::default()
        };
        for member in members {
            let (process, name) = ((member.id, member.run), || member.name.to_string());
            match member.state {
                _ if confirmed.contains(&process) => _ = self.confirmed.insert(process),
                MemberState::Failed | MemberState::Left => report.progress.absent.push(name()),
                MemberState::Alive | MemberState::Suspect => {
                    let since = waiting.get(&process).copied().unwrap_or(now);
                    self.waiting.insert(process, since);
                    if self.asked.insert(process) {
                        self.planned.insert((now, process));
                    }
                    report.lagging.extend((now - since > LAG_MAX).then(name));
                    report.progress.waiting.push(name());
                }
            }
        }
        self.notices
            .retain(|it| awaited(&self.waiting, it).is_some());
        report
    }

    /// Its query stays planned or open, and ends there.
    pub(super) fn handle_confirmation(&mut self, from: NodeId, payload: &[u8]) {
        if self.notices.is_confirmed_by(from, payload)
            && let Some(process) = awaited(&self.waiting, from)
        {
            self.waiting.remove(&process);
            self.confirmed.insert(process);
        }
    }

    pub(super) fn handle_answer(
        &mut self,
        now: Mono,
        from: Process,
        edition: Edition,
        answer: &Answer,
    ) {
        if edition != self.edition {
            return;
        }
        self.turns.retain(|it| it.1 != from);
        let lacks_it = match answer {
            // Another edition, as opposed to what the `--handler` of an older node prints.
            Answer::Payload(theirs) => theirs.len() == edition.len() && *theirs != edition,
            Answer::Unconcerned => false,
            Answer::None => true,
        };
        if *answer == Answer::None && self.waiting.contains_key(&from) {
            self.notices.handle_unreached(from.0);
        }
        if lacks_it {
            let lasted = self
                .waiting
                .get(&from)
                .map_or(Duration::ZERO, |since| now - *since);
            let pause = match answer {
                Answer::None => (lasted / 8).clamp(ASK_AGAIN, UNREACHED_AGAIN_MAX),
                _ => ASK_AGAIN,
            };
            self.planned.insert((now + pause, from));
        } else {
            self.asked.remove(&from);
            self.waiting.remove(&from);
            self.confirmed.insert(from);
        }
    }

    /// The next notice, or else the time at which there may be one.
    pub(super) fn poll_notice(&mut self, now: Mono) -> Result<Vec<u8>, Mono> {
        self.notices.poll(now)
    }

    /// The next query, or else the time at which there may be one.
    pub(super) fn poll(&mut self, now: Mono) -> Result<(Process, Edition), Mono> {
        self.turns.retain(|it| it.0 > now);
        while let Some(&(due, process)) = self.planned.first() {
            if due > now {
                return Err(due);
            } else if self.turns.len() >= TOGETHER_MAX {
                return Err(self.turns[0].0);
            }
            self.planned.pop_first();
            if self.waiting.contains_key(&process) {
                self.turns.push_back((now + TURN_MAX, process));
                return Ok((process, self.edition));
            }
            self.asked.remove(&process);
        }
        Err(Mono::MAX)
    }
}

fn awaited(waiting: &BTreeMap<Process, Mono>, node: NodeId) -> Option<Process> {
    let runs = (node, RunId(0))..=(node, RunId(u128::MAX));
    waiting.range(runs).next().map(|it| *it.0)
}
