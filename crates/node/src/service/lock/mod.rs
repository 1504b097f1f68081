//! Lock: locks and elections. Both are queues, in which the client that has waited longest is next.

pub(super) mod arrivals;
pub(super) mod election;
pub(super) mod entry;
pub(super) mod held_lock;
pub mod holding;
mod lead;
pub(super) mod order;
pub(super) mod queue;
mod reach;
mod reading;
pub(super) mod rounds;
pub(super) mod shown;
mod withdrawal;
