//! Trust: how the hosts of a cluster that `dui init` has made get their keys, certificates and
//! tokens, and how an expelled host loses them.
//!
//! ```text
//!   host ── join request ──▶ issuer (any manager) ── visit ──▶ roster (in dui-kv, on the leader)
//!        ◀── credentials ───                                     │
//!        ◀─────────────── edition of the token list ──────── rollout (on the leader)
//! ```
//!
//! `host`, `issuer` and `rollout` are state machines without I/O. Time and random bytes are
//! arguments, so the node and the simulator in `tests` drive the same code.
//!
//! This crate is a part of `dui`, and promises no interface of its own.

mod bugs;
#[cfg(feature = "ca")]
#[doc(hidden)]
pub mod ca;
#[doc(hidden)]
pub mod certificate;
#[doc(hidden)]
pub mod expulsion;
#[doc(hidden)]
pub mod host;
#[doc(hidden)]
pub mod issuer;
#[doc(hidden)]
pub mod join_token;
#[doc(hidden)]
pub mod messages;
#[doc(hidden)]
pub mod rollout;
#[doc(hidden)]
pub mod secrets;
#[cfg(test)]
mod tests;
