//! Linearizability: checks whether the answers for each key could have come from a
//! single atomic register.
//!
//! A history is linearizable if each operation could have taken effect at one moment between its
//! call and its answer. In such a history, no read returned a stale value, no acknowledged write
//! was lost, and no write was applied twice. Each key can be checked separately (Herlihy and Wing,
//! "Linearizability", 1990, theorem 1).

mod history;
mod operation;
mod search;

pub use history::{BadLine, History};
pub use operation::{Action, Operation, Value};
pub use search::{Verdict, check};
