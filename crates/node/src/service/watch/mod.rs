//! Watch: sends each change of the watched keys to the clients, once and in order.
//!
//! ```text
//!   store ─▶ feed, once for each batch ─▶ streams ─▶ the clients that have something to read
//! ```
//!
//! Each voter serves watches from its own copy of the store. It keeps no event queue for a slow
//! client. Instead, it reads that client's events from the history of the store.

mod answer;
pub(super) mod feed;
pub(super) mod follower;
pub(super) mod messages;
pub(super) mod resuming;
pub(super) mod session;
mod single;
pub(super) mod sources;
mod streams;
mod tap;
pub(super) mod taps;
pub(super) mod turns;
