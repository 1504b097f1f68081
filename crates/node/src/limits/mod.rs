//! Limits: shares out connections, open files, memory and time.

pub(crate) mod admission;
pub(crate) mod allowance;
pub(crate) mod budget;
pub(crate) mod buffer;
pub(crate) mod descriptors;
mod fair_queue;
pub(crate) mod lane;
pub(crate) mod ledger;
pub(crate) mod pace;
mod pass_turns;
pub(crate) mod passes;
pub(crate) mod peer_port;
pub(crate) mod rounds;
pub(crate) mod shares;
pub(crate) mod turns;
