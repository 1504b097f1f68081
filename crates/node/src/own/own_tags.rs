//! Own tags: publishes the tags of a node in a shared entry.
//!
//! Each node with tags has an [own entry](crate::own::own_entry) with the key `dui/tags/ID`. The entry
//! contains the tags as a JSON object with string values. Any client can change the tags by writing
//! this entry. When the node restarts, it replaces the contents of the entry by the configured
//! tags.

use dui_core::NodeId;
use tokio::time::sleep;

use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::health::Duty;
use crate::own::own_entry::{Kind, LOOK_EVERY, OwnEntry};
use crate::own::tags::{Tags, parse};

const TAGS: Kind = Kind {
    prefix: "dui/tags/",
    not_stored: "tags_not_stored",
    remedy: "others see no tags of this node until its shared entries can be written; it keeps trying",
};

impl Handle {
    /// The tags of these members, in the order of `ids`. A member without tags has
    /// an empty map.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn tags(&self, ids: &[NodeId]) -> Result<Vec<Tags>, HandleError> {
        let entries = self.entries(ids.iter().map(|id| TAGS.key_of(*id)).collect());
        let tags = |entry: Option<crate::SharedEntry>| {
            entry.map_or_else(Tags::new, |it| parse(it.entry.value()))
        };
        Ok(entries.await?.into_iter().map(tags).collect())
    }
}

/// Publishes this node's tags in a shared entry, and keeps the entry up to date. Runs until the
/// node stops.
pub(crate) async fn keep(handle: Handle, duty: Duty, tags: Tags) -> Result<(), HandleError> {
    let entry = OwnEntry::of(&handle, duty, &TAGS).await?;
    if tags.is_empty() {
        // This node has no tags now. If an entry with tags exists, this node wrote it before a
        // restart. Delete the entry.
        if entry.read().await?.is_some() {
            entry.delete().await?;
        }
        return std::future::pending().await;
    }
    let mut value = serde_json::to_vec(&tags).expect("texts are JSON");
    entry.put(value.clone()).await?;
    loop {
        sleep(LOOK_EVERY).await;
        let mut is_due = true;
        if let Some(present) = entry.read().await? {
            is_due = present.is_due();
            value = present.value;
        }
        if is_due {
            entry.put(value.clone()).await?;
        }
    }
}
