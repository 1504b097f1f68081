//! Followed: what a worker remembers of its cluster, so that a restart does not take it to a copy.
//!
//! ```text
//!   number of rivals 1 │ their ids, 16 bytes each │ the leader news, as in gossip
//! ```

use dui_core::LeaderNews;
use dui_core::wire::{decode_leader_news, encode_leader_news};

use crate::ids::ClusterId;
use crate::state::format::{clusters_in, clusters_out};

/// A node's cluster, and the rivals that have run beside it.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Followed {
    pub(super) news: LeaderNews,
    pub(super) beside: Vec<ClusterId>,
}

impl Followed {
    /// Whether both would lead to the same decisions. Most news changes neither cluster nor voters.
    pub fn is_like(&self, other: &Self) -> bool {
        self.news.cluster_id == other.news.cluster_id
            && self.news.voters == other.news.voters
            && self.beside == other.beside
    }

    /// The bytes of the file.
    pub fn encode(&self) -> Vec<u8> {
        let count = vec![self.beside.len() as u8];
        [
            count,
            clusters_out(&self.beside),
            encode_leader_news(&self.news),
        ]
        .concat()
    }

    /// `None` if the bytes are damaged.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (count, rest) = bytes.split_first()?;
        let (beside, news) = rest.split_at_checked(usize::from(*count) * 16)?;
        Some(Self {
            news: decode_leader_news(news).ok()?,
            beside: clusters_in(beside).ok()?,
        })
    }
}
