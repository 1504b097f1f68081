//! Spread: what the leader knows about how far the token list has come.

use prost::Message;
use tokio::sync::{Notify, watch};

#[derive(Default)]
pub(crate) struct Spread {
    /// The roster has changed.
    pub(super) changed: Notify,
    /// The edition of a token list, and who lacks it.
    pub(super) progress: watch::Sender<([u8; 32], Progress)>,
}

/// The names of the members that have not confirmed the present token list.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Progress {
    /// Those that are alive.
    #[prost(string, repeated, tag = "1")]
    pub waiting: Vec<String>,
    /// Those that have failed. They may be cut off, and still serve clients.
    #[prost(string, repeated, tag = "2")]
    pub absent: Vec<String>,
}
