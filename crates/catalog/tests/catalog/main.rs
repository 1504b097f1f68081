//! Tests of the catalog: alone, through DNS, and on simulated nodes.

#![allow(clippy::unwrap_used)]

mod checks;
mod dns;
mod nodes;
mod owner;
mod sessions;
mod simulated;
mod site;
