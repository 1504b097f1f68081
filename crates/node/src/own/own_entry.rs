//! Own entry: a shared entry in which a node publishes data about itself.
//!
//! The key of the entry ends with the node's id. Like every shared entry, this entry spreads to all
//! nodes, is durable, and may be larger than a packet. The entry expires after a day, but a running
//! node renews the entry before it expires. So if a node never comes back with the same id, its
//! entry disappears by itself.

use std::time::Duration;

use dui_core::{Acks, EntryKey, NodeId};
use tokio::time::sleep;

use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::health::Duty;
use crate::shared::{SharedWrite, WriteFailure};

const LIFE: Duration = Duration::from_secs(24 * 3_600);
/// When the remaining lifetime of the node's own shared entry is shorter than this, the node renews
/// the entry. If the entry has expired while the machine was suspended, the node writes the entry
/// again soon after the machine wakes up.
const RENEW_BELOW: Duration = Duration::from_secs(16 * 3_600);
/// Each node renews up to this much earlier. Nodes that have started or changed their keys together
/// would otherwise all tell one another in the same seconds, three times a day.
const RENEW_SPREAD: Duration = Duration::from_secs(2 * 3_600);
/// How often a node checks whether it must renew its own shared entry.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(60);
/// The delay before a refused write is retried.
const RETRY: Duration = Duration::from_secs(5);

/// A kind of data that each node publishes about itself in a shared entry, such as its tags.
pub(crate) struct Kind {
    /// The prefix of the entry's key. The rest of the key is the node's id.
    pub(crate) prefix: &'static str,
    /// The name of the event that is logged if the entry cannot be written.
    pub(crate) not_stored: &'static str,
    /// The remedy text for the log event `not_stored`. It explains the consequence of the failure,
    /// and what to do.
    pub(crate) remedy: &'static str,
}

/// A shared entry in which this node publishes one kind of data about itself, such as its tags.
pub(crate) struct OwnEntry<'a> {
    handle: &'a Handle,
    duty: Duty,
    kind: &'static Kind,
    key: EntryKey,
    renew_below: Duration,
}

/// The currently stored entry.
pub(crate) struct Present {
    pub(crate) value: Vec<u8>,
    is_due: bool,
}

impl Kind {
    /// The key under which the node `id` publishes this kind of data.
    pub(crate) fn key_of(&self, id: NodeId) -> String {
        format!("{}{id}", self.prefix)
    }
}

impl Present {
    /// Whether the entry must be written again.
    pub(crate) fn is_due(&self) -> bool {
        self.is_due
    }
}

impl<'a> OwnEntry<'a> {
    /// Creates the accessor for this node's entry of the given kind.
    pub(crate) async fn of(
        handle: &'a Handle,
        duty: Duty,
        kind: &'static Kind,
    ) -> Result<Self, HandleError> {
        let id = handle.this().await?.member.id;
        let key = EntryKey::new(&kind.key_of(id)).expect("prefix and id are a key");
        Ok(Self {
            handle,
            duty,
            kind,
            key,
            renew_below: renew_below(id),
        })
    }

    /// Reads the entry; `None` if there is none.
    pub(crate) async fn read(&self) -> Result<Option<Present>, HandleError> {
        let present = self.handle.entry(self.key.to_string()).await?;
        Ok(present.map(|present| {
            let end_ms = present.entry.expires_ms().unwrap_or(0);
            let left = Duration::from_millis(end_ms.saturating_sub(present.at_ms));
            Present {
                value: present.entry.value().to_vec(),
                is_due: left < self.renew_below,
            }
        }))
    }

    /// Writes the entry. Its value is JSON.
    pub(crate) async fn put(&self, value: Vec<u8>) -> Result<(), HandleError> {
        self.store(SharedWrite::Put {
            key: self.key.clone(),
            value,
            content_type: Some(b"application/json".to_vec()),
            ttl: Some(LIFE),
        })
        .await
    }

    /// Removes the entry.
    pub(crate) async fn delete(&self) -> Result<(), HandleError> {
        let key = self.key.clone();
        self.store(SharedWrite::Delete { key }).await
    }

    /// Carries out the write, and repeats it until it is accepted. Writes might be refused
    /// temporarily, for example because a clock is wrong or a disk is full.
    async fn store(&self, write: SharedWrite) -> Result<(), HandleError> {
        let mut told = false;
        loop {
            let done = self.handle.write(vec![write.clone()], Acks::Here, RETRY);
            let done = done.await?;
            let error = match done.first() {
                Some(Err(WriteFailure::Unknown)) | Some(Ok(_)) | None => {
                    self.duty.rest();
                    return Ok(());
                }
                Some(Err(error)) => error,
            };
            self.duty.report(&Err::<(), _>(error));
            if !told {
                tracing::warn!(
                    target: "dui", event = self.kind.not_stored, %error, remedy = self.kind.remedy,
                );
                told = true;
            }
            sleep(RETRY).await;
        }
    }
}

/// The remaining lifetime below which this node renews its entries. Ids are random.
fn renew_below(id: NodeId) -> Duration {
    RENEW_BELOW + Duration::from_secs(id.0 as u64 % RENEW_SPREAD.as_secs())
}
