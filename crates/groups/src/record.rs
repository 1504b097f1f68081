//! Record: stores the answers to the clients, and all violations of rules.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;

use dui_linearizability::{Action, Operation, Verdict, check};
use tokio::time::Instant;

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Broken {
    pub(crate) rule: &'static str,
    pub(crate) what: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.what)
    }
}

/// The start of a client operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    /// The unique id of this call.
    pub(crate) number: u64,
    /// The highest revision that any client had seen before this call.
    revision: i64,
}

/// The history of a trial.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) began: Instant,
    /// The count of calls and answers so far. The histories use this count as their clock.
    events: u64,
    /// The highest revision that any client has seen.
    revision: i64,
    histories: BTreeMap<&'static str, Vec<Operation>>,
    /// The session that works under the lock, and until when.
    holder: Option<(i64, Instant)>,
    /// The values that must have a stamp, with the times that it may have.
    pub(crate) stamped: BTreeMap<u64, RangeInclusive<u64>>,
    broken: Vec<Broken>,
    story: Vec<String>,
}

impl Record {
    pub(crate) fn new() -> Self {
        Self {
            began: Instant::now(),
            events: 0,
            revision: 0,
            histories: BTreeMap::new(),
            holder: None,
            stamped: BTreeMap::new(),
            broken: Vec::new(),
            story: Vec::new(),
        }
    }

    // --- getters ---

    /// How many operations have finished.
    pub(crate) fn operations(&self) -> usize {
        self.histories.values().map(Vec::len).sum()
    }

    /// The highest revision that any client has seen.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// Everything that has happened, in order.
    pub(crate) fn story(&self) -> &[String] {
        &self.story
    }

    /// Whether any rule has been broken so far. Some rules can only be checked at the end.
    pub(crate) fn is_broken(&self) -> bool {
        !self.broken.is_empty()
    }

    /// Checks the histories. Returns all broken rules.
    pub(crate) fn judge(&self) -> Vec<Broken> {
        let unexplained = self.histories.iter().filter_map(|(key, operations)| {
            let (rule, what) = match check(operations) {
                Verdict::Linearizable => return None,
                Verdict::Violated(place) => {
                    let answer = &operations[place];
                    (
                        "registers",
                        format!("{key}: no order explains \"{answer}\""),
                    )
                }
                Verdict::Undecided => ("undecided", format!("{key}: too much overlaps")),
            };
            Some(Broken { rule, what })
        });
        self.broken.iter().cloned().chain(unexplained).collect()
    }

    // --- events ---

    pub(crate) fn tell(&mut self, what: &str) {
        let ms = self.began.elapsed().as_millis();
        self.story.push(format!("{ms:>6} {what}"));
    }

    pub(crate) fn complain(&mut self, rule: &'static str, what: String) {
        self.tell(&format!("BROKEN {rule}: {what}"));
        self.broken.push(Broken { rule, what });
    }

    pub(crate) fn hold(&mut self, session: i64, until: Instant) {
        let now = Instant::now();
        self.tell(&format!("session {session} has the lock"));
        if until > now
            && let Some((other, end)) = self.holder.replace((session, until))
            && other != session
            && end > now
        {
            self.complain(
                "holders",
                format!("{session} and {other} both hold the lock"),
            );
        }
    }

    pub(crate) fn release(&mut self, session: i64) {
        self.holder.take_if(|it| it.0 == session);
    }

    pub(crate) fn call(&mut self) -> Call {
        self.events += 1;
        Call {
            number: self.events,
            revision: self.revision,
        }
    }

    /// Records an answer. `revision` is the revision of the entries in the answer.
    pub(crate) fn answer(&mut self, key: &'static str, call: Call, revision: i64, action: Action) {
        if revision < call.revision {
            let earlier = call.revision;
            let what = format!("{key}: revision {revision} after a client had seen {earlier}");
            self.complain("revisions", what);
        }
        self.revision = self.revision.max(revision);
        self.events += 1;
        self.add(key, call, Some(self.events), action);
    }

    /// Records an operation that got no answer. It is unknown whether the operation took effect.
    pub(crate) fn lose(&mut self, key: &'static str, call: Call, action: Action) {
        self.add(key, call, None, action);
    }

    fn add(&mut self, key: &'static str, call: Call, answered: Option<u64>, action: Action) {
        let operation = Operation {
            called: call.number,
            answered,
            action,
        };
        self.tell(&format!("{key} {operation}"));
        self.histories.entry(key).or_default().push(operation);
    }
}
