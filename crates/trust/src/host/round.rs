//! Round: asks one manager after the other for credentials, and picks the best answer.
//!
//! The next manager is asked when one has failed or is slow. The round ends at once with credentials
//! that a leader has confirmed and that fit the host's clock, or with a refusal that every manager
//! would repeat.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use dui_core::{Mono, Now};

use crate::messages::{Credentials, JoinRequest};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Manager {
    /// The issuer of this very node.
    Own,
    /// The URL of a client port. No secret may be sent before it has proven to be a manager.
    At(String),
}

/// A request to send. The shell must reply within a bounded time, and may drop the requests of
/// earlier rounds.
#[derive(Clone)]
pub struct Ask {
    pub round: u64,
    pub manager: Manager,
    pub request: JoinRequest,
}

pub struct Reply {
    pub round: u64,
    pub manager: Manager,
    pub result: Result<Credentials, Failure>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub cause: Cause,
    /// For the operator.
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Nothing was sent.
    Unreached,
    /// A later try may succeed, and this one may have changed the roster.
    Passing,
    /// This address leads to no manager of the cluster.
    WrongAddress,
    /// Every manager would refuse.
    Refused,
    Expelled,
}

/// Why no manager has given credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failures(pub Vec<Failure>);

pub(super) enum Step {
    Ask(Box<Ask>),
    Done(Result<Box<Credentials>, Failures>),
    WakeAt(Mono),
}

pub(super) struct Round {
    number: u64,
    request: JoinRequest,
    unasked: VecDeque<Manager>,
    /// How many requests have no reply yet.
    open: usize,
    /// After this time without a reply, the next manager is asked too.
    stagger: Duration,
    next_at: Mono,
    best: Option<Credentials>,
    /// Whether another node has given credentials. The round then waits for no slow manager.
    is_answered: bool,
    failures: Failures,
}

impl Round {
    pub(super) fn new(
        number: u64,
        request: JoinRequest,
        managers: Vec<Manager>,
        stagger: Duration,
    ) -> Self {
        Self {
            number,
            request,
            unasked: managers.into(),
            open: 0,
            stagger,
            next_at: Mono::ZERO,
            best: None,
            is_answered: false,
            failures: Failures::default(),
        }
    }

    pub(super) fn handle_reply(&mut self, now: Now, reply: Reply) {
        if reply.round != self.number || self.open == 0 {
            return;
        }
        self.open -= 1;
        self.next_at = match self.unasked.is_empty() {
            true => now.mono + self.stagger,
            false => now.mono,
        };
        let rank = |it: &Credentials| {
            let fits = it.validity().fits(now.wall_ms);
            (it.is_confirmed(), it.standing.step, fits)
        };
        match reply.result {
            Ok(new) => {
                self.is_answered |= reply.manager != Manager::Own;
                if let (true, _, true) = rank(&new) {
                    self.end();
                    self.best = None;
                }
                self.best = self.best.take().into_iter().chain([new]).max_by_key(rank);
            }
            Err(failure) if matches!(failure.cause, Cause::Refused | Cause::Expelled) => {
                self.end();
                (self.best, self.failures.0) = (None, vec![failure]);
            }
            Err(failure) => self.failures.0.push(failure),
        }
    }

    pub(super) fn poll(&mut self, now: Mono) -> Step {
        if self.open > 0 && now < self.next_at {
            Step::WakeAt(self.next_at)
        } else if let Some(manager) = self.unasked.pop_front() {
            self.open += 1;
            self.next_at = now + self.stagger;
            Step::Ask(Box::new(Ask {
                round: self.number,
                manager,
                request: self.request.clone(),
            }))
        } else if self.open > 0 && !self.is_answered {
            Step::WakeAt(Mono::MAX)
        } else {
            let failures = std::mem::take(&mut self.failures);
            Step::Done(self.best.take().map(Box::new).ok_or(failures))
        }
    }

    fn end(&mut self) {
        self.unasked.clear();
        self.open = 0;
    }
}

/// A number for sorting that differs from host to host. So the managers share the work.
pub(super) fn own_order(host: &str, manager: &str) -> [u8; 32] {
    blake3::hash([host, manager].concat().as_bytes()).into()
}

impl Cause {
    /// The cause behind an error code of the API, if every manager would answer with it.
    pub fn of_code(code: &str) -> Option<Self> {
        match code {
            "bad_invitation" | "roster_full" => Some(Self::Refused),
            "expelled" => Some(Self::Expelled),
            _ => None,
        }
    }
}

impl Failures {
    pub fn has(&self, cause: Cause) -> bool {
        self.0.iter().any(|it| it.cause == cause)
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut texts: Vec<_> = self.0.iter().map(|it| &*it.text).collect();
        texts.sort_unstable();
        texts.dedup();
        f.write_str(&texts.join("; "))
    }
}
