//! Types: the inputs and outputs of a [`Peer`](crate::Peer).

mod config;
mod event;
mod histogram;
mod info;
mod leader;
mod member;
mod port;
mod refusal;
mod unsigned;

pub use config::*;
pub use event::*;
pub use histogram::Histogram;
pub use info::*;
pub use leader::{LEADER_NUMBER_MAX, LeaderNews, VOTERS_MAX};
pub use member::*;
pub use port::*;
pub(crate) use refusal::Cause;
pub use refusal::{Fatal, ForgetError, PublishError, Refusal};
pub use unsigned::Unsigned;
