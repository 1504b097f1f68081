//! Join: a new host gets its first credentials.
//!
//! The shell stores the host's file first. A manager then knows the host's secret at a second try,
//! so a lost answer uses up no invitation. The join tries again while the cause can pass: hosts of
//! one deployment start in any order, and by the hundred.

use std::time::Duration;

use dui_core::{Mono, Now};
use dui_kv::roster::{Host, TokenList};

use super::file::HostFile;
use super::round::{Ask, Cause, Failure, Failures, Manager, Reply, Round, Step, own_order};
use crate::bugs::{self, Bug};
use crate::messages::{Credentials, JoinRequest};

/// Every manager passes a join on to the same leader. If that is busy, asking more only adds work.
const STAGGER: Duration = Duration::from_secs(2);
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(4);
/// How often the operator hears of a cause that stays the same.
const REPORT_EVERY: Duration = Duration::from_secs(30);
/// Members refuse a node whose clock is further ahead.
const CLOCK_OFF_MAX: Duration = Duration::from_hours(24);

/// What the operator has asked for.
pub struct Wish {
    /// The secret in the join token.
    pub invitation: [u8; 20],
    /// The name and the address of the host.
    pub host: Host,
    /// Whether nobody has chosen the name.
    pub may_rename: bool,
    pub cluster: Option<String>,
    /// After this time, no further round begins.
    pub timeout: Duration,
}

pub enum Output {
    Ask(Box<Ask>),
    /// Tell the operator why the join goes on, and for how much longer.
    Waiting(Failures, Duration),
    /// Store this file. The join is over.
    Joined(Box<HostFile>, TokenList),
    /// The join is over.
    Failed(Error),
    WakeAt(Mono),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The host's file is of no more use.
    #[error("cannot join: {0}")]
    Refused(Failures),
    /// No address leads to a manager of the token's cluster.
    #[error("cannot join: {failures}\nget a new line from \"dui invite\"")]
    Astray {
        failures: Failures,
        may_be_listed: bool,
    },
    #[error(
        "cannot join: {failures}\nrun the same line again when this host reaches a manager with a \
         leader, or get a new one from \"dui invite\"; --join-timeout sets how long it tries"
    )]
    TimedOut {
        failures: Failures,
        may_be_listed: bool,
    },
}

pub struct Join {
    file: HostFile,
    request: JoinRequest,
    until: Mono,
    stage: Stage,
    rounds: u64,
    pause: Duration,
    /// From 0.5 to 1. It keeps hosts from asking at the same moment.
    share: f64,
    /// Whether a manager may have entered this host into the roster.
    may_be_listed: bool,
    reported: Option<(Mono, String)>,
}

enum Stage {
    PausedUntil(Mono),
    Asking(Box<Round>),
}

impl Join {
    /// `is_resumed` is true if an earlier process has stored `file`.
    pub fn new(
        now: Mono,
        file: HostFile,
        is_resumed: bool,
        public_key: Vec<u8>,
        wish: Wish,
        random: u64,
    ) -> Self {
        Self {
            request: JoinRequest {
                invitation: wish.invitation.into(),
                may_rename: wish.may_rename,
                cluster: wish.cluster,
                ..file.request(wish.host, public_key)
            },
            file,
            until: now.saturating_add(wish.timeout),
            stage: Stage::PausedUntil(now),
            rounds: 0,
            pause: PAUSE_MIN,
            share: super::schedule::share(random),
            may_be_listed: is_resumed,
            reported: None,
        }
    }

    pub fn handle_reply(&mut self, now: Now, reply: Reply) {
        if let Stage::Asking(round) = &mut self.stage {
            round.handle_reply(now, reply);
        }
    }

    pub fn poll(&mut self, now: Now) -> Output {
        loop {
            let round = match &mut self.stage {
                Stage::PausedUntil(at) if now.mono < *at => return Output::WakeAt(*at),
                Stage::PausedUntil(_) => {
                    self.begin_round();
                    continue;
                }
                Stage::Asking(round) => round,
            };
            let failures = match round.poll(now.mono) {
                Step::Ask(ask) => return Output::Ask(ask),
                Step::WakeAt(at) => return Output::WakeAt(at),
                Step::Done(Ok(credentials)) => match clock_failure(&credentials, now) {
                    None => return self.joined(*credentials),
                    Some(failure) => Failures(vec![failure]),
                },
                Step::Done(Err(failures)) => failures,
            };
            if let Some(output) = self.failed(now.mono, failures) {
                return output;
            }
        }
    }

    fn begin_round(&mut self) {
        let (mut urls, id) = (self.file.addresses.clone(), self.file.id());
        urls.sort_by_cached_key(|url| own_order(&id, url));
        // A manager with a wrong clock answers, and so would hide the others.
        let first = self.rounds as usize % urls.len().max(1);
        urls.rotate_left(first);
        self.rounds += 1;
        let managers = urls.into_iter().map(Manager::At).collect();
        let round = Round::new(self.rounds, self.request.clone(), managers, STAGGER);
        self.stage = Stage::Asking(round.into());
    }

    fn joined(&mut self, mut credentials: Credentials) -> Output {
        // Only a manager with prepared secrets gets credentials that no leader has confirmed.
        let is_listed = credentials.is_confirmed();
        let token_list = credentials.token_list.take().unwrap_or_default();
        let file = HostFile {
            managers: token_list.managers.clone(),
            credentials: Some(credentials),
            is_listed,
            ..self.file.clone()
        };
        Output::Joined(file.into(), token_list)
    }

    fn failed(&mut self, now: Mono, failures: Failures) -> Option<Output> {
        self.may_be_listed |= failures.has(Cause::Passing);
        let may_be_listed = self.may_be_listed;
        if failures.has(Cause::Refused) || failures.has(Cause::Expelled) {
            return Some(Output::Failed(Error::Refused(failures)));
        } else if !failures.has(Cause::Passing) && !failures.has(Cause::Unreached) {
            return Some(Output::Failed(Error::Astray {
                failures,
                may_be_listed,
            }));
        } else if now >= self.until || bugs::has(Bug::GivesUp) {
            return Some(Output::Failed(Error::TimedOut {
                failures,
                may_be_listed,
            }));
        }
        self.stage = Stage::PausedUntil(self.until.min(now + self.pause.mul_f64(self.share)));
        self.pause = PAUSE_MAX.min(self.pause * 2);
        let text = failures.to_string();
        let is_known = |(at, told): &(Mono, String)| *told == text && now < *at + REPORT_EVERY;
        if self.reported.as_ref().is_some_and(is_known) {
            return None;
        }
        self.reported = Some((now, text));
        Some(Output::Waiting(failures, self.until - now))
    }
}

impl Error {
    /// Whether the host must keep its file, so that the next try is the same host.
    pub fn keeps_file(&self) -> bool {
        match self {
            Self::Refused(_) => false,
            Self::Astray { may_be_listed, .. } | Self::TimedOut { may_be_listed, .. } => {
                *may_be_listed
            }
        }
    }
}

fn clock_failure(credentials: &Credentials, now: Now) -> Option<Failure> {
    let off = Duration::from_millis(credentials.made_ms.abs_diff(now.wall_ms));
    (off > CLOCK_OFF_MAX).then(|| Failure {
        cause: Cause::Passing,
        text: format!(
            "this host and the manager differ by {} h: set the clock that is wrong",
            off.as_secs() / 3_600
        ),
    })
}
