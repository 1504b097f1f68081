//! Checks: single checks that clients add and remove, as Consul's programs do.

use dui_core::Mono;

use super::{Origin, Owner, Refused, Registered, Serial};
use crate::check::Check;
use crate::definition::Definition;
use crate::record::CheckResult;

#[doc(hidden)]
impl Owner {
    /// Registers a client's instance. The checks that `definition` does not replace stay.
    pub fn register_keeping_checks(
        &mut self,
        now: Mono,
        mut definition: Definition,
    ) -> Result<Serial, Refused> {
        definition.validate()?;
        definition.fix_check_ids();
        if let Some(earlier) = self.get(&definition.id()) {
            let mut merged = Definition::clone(&earlier.definition);
            merged.fix_check_ids();
            definition
                .checks
                .drain(..)
                .for_each(|it| merged.add_check(it));
            definition.checks = merged.checks;
        }
        self.register(now, definition, Origin::Client)
    }

    /// Adds a check with an id to an instance, or without an `instance` to the node.
    pub fn add_check(
        &mut self,
        now: Mono,
        instance: Option<&str>,
        check: Check,
    ) -> Result<(), Refused> {
        let definition = match instance {
            None => Definition::of_node(check),
            Some(id) => {
                let mut it = amendable(self.get(id))?;
                it.add_check(check);
                it
            }
        };
        self.admit(now, definition, Origin::Client).map(drop)
    }

    /// Removes a check of an instance or of the node.
    pub fn remove_check(&mut self, now: Mono, id: &str) -> Result<(), Refused> {
        let mut it = amendable(self.of_check(id))?;
        if it.check_of_node().is_some() {
            return self.deregister(&it.id()).map(drop);
        }
        it.fix_check_ids();
        it.checks.retain(|check| check.id.as_deref() != Some(id));
        self.register(now, it, Origin::Client).map(drop)
    }

    /// The checks of the node itself.
    pub fn checks_of_node(&self) -> impl Iterator<Item = CheckResult> {
        self.of_node
            .iter()
            .flat_map(|slot| self.own[slot].results())
    }

    /// Gives a check the status that its runs have. A supervisor would restart a held back process.
    pub fn unhold(&self, check: &mut CheckResult) {
        if let Some((slot, at)) = self.checks.get(&check.id) {
            let (status, reason) = self.own[slot].checks[*at].real();
            (check.status, check.reason, check.held_back) = (status.into(), reason.into(), None);
        }
    }
}

/// An instance whose holder is away must not become a client's, which would stay for good.
fn amendable(registered: Option<&Registered>) -> Result<Definition, Refused> {
    match registered.ok_or(Refused::Unknown)? {
        it if it.origin == Origin::Holder => Err(Refused::Held),
        it => Ok(Definition::clone(&it.definition)),
    }
}
