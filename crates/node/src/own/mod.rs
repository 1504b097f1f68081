//! Own: what a node publishes about itself.

pub(crate) mod managers_keys;
pub(crate) mod own_entry;
pub(crate) mod own_keys;
pub(crate) mod own_tags;
pub(crate) mod tags;
