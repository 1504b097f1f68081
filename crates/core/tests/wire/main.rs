//! Tests of the wire format: the exact bytes, and random input.
#![allow(clippy::unwrap_used)]

mod golden;
mod leading;
mod messages;
mod properties;
mod sharing;
mod signed;
