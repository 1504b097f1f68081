//! Check: the rules that every run must obey, one rule in each file.
//!
//! A checker gets every event that a node reports. It also inspects the world once a second
//! and at the end. A checker knows facts that no node knows: which processes run, which
//! hosts can be reached, and when the last fault ended. `tests/bugs.rs` proves that each
//! checker finds a deliberately injected bug.

mod agreement;
mod answering;
mod bounds;
mod endings;
mod incarnations;
mod leading;
mod leavers;
mod resurrection;
mod rule;
mod rumors;
mod strangers;
mod waking;

use std::fmt;

use dui_core::Mono;

use crate::world::{News, World};
pub use agreement::{VERDICT, agreed_within, disagreement};
pub use leading::LIAR;
use rule::Check;
pub use rule::{Truth, cluster_of};
pub use rumors::PROMPT;

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the rule.
    pub rule: &'static str,
    /// The true time at which the checker found the violation.
    pub at: Mono,
    /// What happened.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let secs = self.at.as_secs_f64();
        write!(f, "{} at {secs:.3} s: {}", self.rule, self.what)
    }
}

/// The checkers of all rules.
pub struct Checkers(Vec<Box<dyn Check>>);

impl Checkers {
    /// Creates one checker for each rule. Each new world needs new checkers.
    pub fn new() -> Self {
        Self(vec![
            Box::new(resurrection::Resurrection::default()),
            Box::new(incarnations::Incarnations::default()),
            Box::new(answering::Answering),
            Box::new(leavers::Leavers::default()),
            Box::new(rumors::Rumors::default()),
            Box::new(bounds::Bounds::default()),
            Box::new(strangers::Strangers),
            Box::new(waking::Waking),
            Box::new(leading::Leading::default()),
            Box::new(endings::Endings),
        ])
    }

    /// Checks one reported event against every rule.
    ///
    /// # Errors
    /// The first violation.
    pub fn hear(&mut self, world: &World, truth: &Truth, news: &News) -> Result<(), Violation> {
        self.each(world, |check| check.hear(world, truth, news))
    }

    /// Checks the current state of the world against every rule.
    ///
    /// # Errors
    /// The first violation.
    pub fn look(&mut self, world: &World, truth: &Truth) -> Result<(), Violation> {
        self.each(world, |check| check.look(world, truth))
    }

    /// Checks the state at the end of a run against every rule.
    ///
    /// # Errors
    /// The first violation.
    pub fn end(&mut self, world: &World, truth: &Truth) -> Result<(), Violation> {
        self.each(world, |check| check.end(world, truth))
    }

    fn each(
        &mut self,
        world: &World,
        mut hold: impl FnMut(&mut dyn Check) -> Result<(), String>,
    ) -> Result<(), Violation> {
        for check in &mut self.0 {
            if let Err(what) = hold(&mut **check) {
                return Err(Violation {
                    rule: check.rule(),
                    at: world.now(),
                    what,
                });
            }
        }
        Ok(())
    }
}

impl Default for Checkers {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Checkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rules = self.0.iter().map(|check| check.rule());
        f.debug_list().entries(rules).finish()
    }
}
