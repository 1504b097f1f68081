//! Client URLs: where clients reach this node and the voters, as far as this node knows.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, OnceLock};

use dui_node::core::NodeId;
use dui_node::core::mutex::lock;

/// The longest URL that a node remembers, in bytes.
const URL_BYTES_MAX: usize = 512;

/// The client URLs that a node knows.
#[derive(Debug, Default)]
pub(crate) struct ClientUrls {
    /// The URL of this node, if its operator has named one.
    pub(crate) advertised: OnceLock<String>,
    of_voters: Mutex<BTreeMap<NodeId, String>>,
}

impl ClientUrls {
    pub(crate) fn note(&self, id: NodeId, url: &[u8]) {
        if let (1..=URL_BYTES_MAX, Ok(url)) = (url.len(), str::from_utf8(url)) {
            self.of_voters().insert(id, url.into());
        }
    }

    pub(crate) fn is_news(&self, id: NodeId, url: &[u8]) -> bool {
        !url.is_empty()
            && self
                .of_voters()
                .get(&id)
                .is_none_or(|it| it.as_bytes() != url)
    }

    pub(crate) fn of_voters(&self) -> MutexGuard<'_, BTreeMap<NodeId, String>> {
        lock(&self.of_voters)
    }
}
