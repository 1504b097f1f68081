//! Consul: its keys, sessions and locks, on the entries of the [`Store`](crate::Store).
//!
//! A value is an ordinary entry. What etcd has no field for is in a side table. A session is a
//! lease with a record, so it is renewed, revoked and expired like any lease. A key that it holds
//! is not attached to that lease: a put by etcd's API would take the lock away.

mod draft;
mod messages;
mod pages;
mod tables;

pub(crate) use draft::Draft;
pub use messages::{
    Failed, Fault, Listing, OPS_MAX, Op, Outcome, Pair, Request, SESSIONS_MAX, Session,
    TXN_ANSWER_BYTES_MAX, Verb,
};
pub use pages::Pages;
pub(crate) use tables::{Delay, Note, ROW_BYTES, Tables, note_in};
