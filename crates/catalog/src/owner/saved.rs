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
