//! Own: one instance of this node, with the state of its checks.

use std::sync::Arc;

use dui_core::Mono;
use serde::{Deserialize, Serialize};

use super::definitions::Definitions;
use crate::check_state::CheckState;
use crate::definition::Definition;
use crate::news::Statuses;
use crate::record::CheckResult;

/// Who has registered an instance. That decides who can end it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Origin {
    /// A client. Any client can replace or remove it.
    Client,
    /// A client that holds it. It ends when that client lets go.
    Holder,
    /// The configuration of the node.
    Config,
}

/// Tells one registration from a later one with the same id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Serial(pub(super) u64);

/// One instance of this node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Registered {
    /// What was registered.
    pub definition: Arc<Definition>,
    /// Who has registered it.
    pub origin: Origin,
    /// Which registration this is.
    pub serial: Serial,
}

/// When an instance was created and when it was last modified, in ms since 1970.
pub(super) type Times = (u64, u64);

#[derive(Debug)]
pub(super) struct Own {
    pub(super) registered: Registered,
    /// Made once, because each registration saves all instances.
    pub(super) definitions: Definitions,
    pub(super) checks: Vec<CheckState>,
    pub(super) maintenance: Option<String>,
    /// How many hold it, such as the workers of one server.
    pub(super) holders: usize,
    /// Whether its holder lets no other join.
    pub(super) is_alone: bool,
    /// Until when the holder may return. `None` if it is there, or if there is none.
    pub(super) vacant_until: Option<Mono>,
    pub(super) times: Times,
    /// What was last made known about it.
    pub(super) told: Option<Statuses>,
}

impl Own {
    pub(super) fn results(&self) -> impl Iterator<Item = CheckResult> {
        let it = &self.registered.definition;
        let checks = it.check_ids().zip(&it.checks).zip(&self.checks);
        checks.map(|((id, check), state)| CheckResult {
            id,
            kind: check.kind().into(),
            status: state.status.into(),
            reason: state.reason.clone(),
            name: check.name.clone().unwrap_or_default(),
            notes: check.notes.clone().unwrap_or_default(),
            held_back: state.held_back.map(Into::into),
            is_of_node: it.check_of_node().is_some(),
        })
    }

    pub(super) fn register(&mut self, now: Mono) {
        self.vacant_until = None;
        for (state, check) in self
            .checks
            .iter_mut()
            .zip(&self.registered.definition.checks)
        {
            state.register(now, check.ttl);
        }
    }

    pub(super) fn state_of(&self, id: &str, kind: &str) -> Option<&CheckState> {
        let definition = &self.registered.definition;
        let at = definition.check_ids().position(|own| own == id)?;
        (definition.checks[at].kind() == kind).then(|| &self.checks[at])
    }

    /// When the instance is removed, unless something happens before.
    pub(super) fn end(&self) -> Option<Mono> {
        let checks = self.registered.definition.checks.iter().zip(&self.checks);
        let ends = checks.filter_map(|(check, state)| state.end(check));
        ends.chain(self.vacant_until).min()
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let of_checks = self.checks.iter().filter_map(CheckState::deadline);
        of_checks.chain(self.end()).min()
    }
}
