//! Shared: the entries that every node holds, and that spread by gossip.

use std::time::Duration;

use dui_node::core::{Acks, Entry, EntryKey};
use dui_node::{Handle, SharedWrite, WriteFailure};

use crate::error::Error;

/// How long a write waits for the disk.
const WRITE_MAX: Duration = Duration::from_secs(5);
const TTL_MAX: Duration = Duration::from_hours(100 * 365 * 24);
/// How many entries the node's loop copies in one step.
const PAGE: usize = 1_000;

/// The shared entries at one node. Clones are cheap.
///
/// A key has 1 to 1,024 bytes, and a value at most 1 MiB. The keys under `dui/` are those of the
/// nodes themselves. A write returns when this node has stored it.
#[derive(Clone, Debug)]
pub struct Shared(pub(crate) Handle);

impl Shared {
    /// The entry with this key.
    pub async fn get(&self, key: &str) -> Result<Option<Entry>, Error> {
        let found = self.0.entry(key.into()).await.map_err(Error::of)?;
        Ok(found.map(|it| it.entry))
    }

    /// The entries whose keys begin with `prefix`, sorted by key.
    pub async fn list(&self, prefix: &str) -> Result<Vec<Entry>, Error> {
        let mut all: Vec<Entry> = Vec::new();
        loop {
            let after = all.last().map(|last| last.key().into());
            let page = self.0.page(prefix.into(), after, PAGE).await;
            match page.map_err(Error::of)?.entries {
                entries if entries.is_empty() => return Ok(all),
                entries => all.extend(entries),
            }
        }
    }

    /// Sets the value of a key.
    pub async fn put(&self, key: &str, value: impl Into<Vec<u8>>) -> Result<(), Error> {
        self.write(put(key, value.into(), None)?).await.map(drop)
    }

    /// Sets a value that expires after `ttl`, or after 100 years if that is sooner.
    pub async fn put_for(
        &self,
        key: &str,
        value: impl Into<Vec<u8>>,
        ttl: Duration,
    ) -> Result<(), Error> {
        let write = put(key, value.into(), Some(ttl.min(TTL_MAX)))?;
        self.write(write).await.map(drop)
    }

    /// Deletes an entry. Returns whether this node had it.
    pub async fn delete(&self, key: &str) -> Result<bool, Error> {
        self.write(SharedWrite::Delete { key: valid(key)? }).await
    }

    async fn write(&self, write: SharedWrite) -> Result<bool, Error> {
        let results = self.0.write(vec![write], Acks::Here, WRITE_MAX).await;
        match results.map_err(Error::of)?.pop().ok_or(Error::Stopped)? {
            Ok(_) => Ok(true),
            Err(WriteFailure::Unknown) => Ok(false),
            Err(late @ WriteFailure::Timeout { .. }) => Err(Error::Unconfirmed(late.to_string())),
            Err(refused) => Err(Error::Refused(refused.to_string())),
        }
    }
}

fn put(key: &str, value: Vec<u8>, ttl: Option<Duration>) -> Result<SharedWrite, Error> {
    Ok(SharedWrite::Put {
        key: valid(key)?,
        value,
        content_type: None,
        ttl,
    })
}

fn valid(key: &str) -> Result<EntryKey, Error> {
    EntryKey::new(key).map_err(|problem| Error::Refused(problem.to_string()))
}
