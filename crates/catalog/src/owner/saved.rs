//! Saved: what a node keeps on disk. The status of the checks is in the shared entries.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::definitions::Definitions;
use super::own::{Origin, Times};
use crate::record::Slot;

/// The registrations of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    pub(super) instances: BTreeMap<Slot, SavedInstance>,
    pub(super) maintenance: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedInstance {
    #[serde(flatten)]
    pub(super) definitions: Definitions,
    pub(super) origin: Origin,
    pub(super) maintenance: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) times: Option<Times>,
}

/// How the registrations differ from earlier ones.
#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
pub struct Amendments {
    instances: BTreeMap<Slot, Option<SavedInstance>>,
    maintenance: Option<String>,
}

/// With 1,000 instances, fewer amendments or more would write more bytes on average.
const AMENDMENTS_MAX: usize = 40;
/// So few instances are quick to save whole.
const FEW: usize = 64;

#[doc(hidden)]
impl Saved {
    /// `None` if it is better to save all.
    pub fn since(&self, base: &Self) -> Option<Amendments> {
        let (new, old) = (&self.instances, &base.instances);
        let changed = new
            .keys()
            .chain(old.keys())
            .filter(|it| new.get(it) != old.get(it));
        let instances: BTreeMap<_, _> = changed.map(|it| (*it, new.get(it).cloned())).collect();
        (old.len() > FEW && instances.len() <= AMENDMENTS_MAX).then(|| Amendments {
            instances,
            maintenance: self.maintenance.clone(),
        })
    }

    pub fn amend(&mut self, by: Amendments) {
        self.maintenance = by.maintenance;
        for (slot, it) in by.instances {
            match it {
                Some(it) => self.instances.insert(slot, it),
                None => self.instances.remove(&slot),
            };
        }
    }
}
