//! Side: the source or the destination of a migration. A side is either etcd or a dui cluster. Both
//! serve the same HTTP API, etcd's JSON gateway.

use dui_client::Error;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::batch::Batch;
use super::gateway::Gateway;
use super::watch::Watch;
use super::wire::{Entry, Header, Lease, Leases, Ranged, Transacted, decoded, encoded};
use crate::etcd_json::prefix_range;

/// The prefix of the keys that store the progress markers (notes) of migrations. These keys are
/// never copied.
const NOTES: &str = "dui/migration/";
/// The gRPC code `FAILED_PRECONDITION`.
const REFUSED: i32 = 9;
/// The gRPC code `RESOURCE_EXHAUSTED`: the answer would be too large.
pub(super) const TOO_LARGE: i32 = 8;

/// One of the two stores of a migration. Keys that do not begin with `prefix` are ignored.
pub(super) struct Side {
    pub(super) gateway: Gateway,
    prefix: String,
    /// The name of this store in messages to the user: `etcd` or `dui`.
    pub(super) name: &'static str,
    /// Whether entries keep their revisions when they are written here. Only dui can do that.
    pub(super) adopts: bool,
    /// A random id for this process. Each progress marker that this process writes contains this
    /// id.
    by: u64,
}

/// The progress marker of a migration. It says where the entries come from, and which
/// changes are already copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Note {
    /// The id of the cluster from which the entries come.
    pub(super) from: String,
    /// A revision of the source. All changes up to this revision are copied. The value is 0 until
    /// the first full copy is complete.
    pub(super) revision: i64,
    /// Whether the entries have kept their revisions.
    #[serde(default)]
    pub(super) adopted: bool,
}

/// A progress marker (`Note`) in its stored form, with the id of its writer.
#[derive(Serialize, Deserialize)]
struct Signed {
    /// The random id of the process that wrote the progress marker.
    #[serde(default)]
    by: u64,
    #[serde(flatten)]
    note: Note,
}

/// Some entries, sorted by key.
pub(super) struct Page {
    pub(super) entries: Vec<Entry>,
    /// The key at which the next page begins. `None` after the last page.
    pub(super) next: Option<Vec<u8>>,
    /// The size in bytes of the largest entry on this page. The value is at least 1.
    pub(super) bytes: usize,
}

impl Side {
    pub(super) fn new(gateway: Gateway, prefix: &str, name: &'static str) -> Self {
        Self {
            gateway,
            prefix: prefix.into(),
            name,
            adopts: false,
            by: getrandom::u64().unwrap_or_default(),
        }
    }

    /// Whether the migration moves this key.
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        key.starts_with(self.prefix.as_bytes()) && !key.starts_with(NOTES.as_bytes())
    }

    /// Whether the migration moves all keys.
    pub(super) fn is_whole(&self) -> bool {
        self.prefix.is_empty()
    }

    /// Reads the id of the cluster, and its newest revision.
    pub(super) async fn header(&self) -> Result<Header, Error> {
        let request = json!({"key": encoded([0]), "count_only": true});
        Ok(self.range(&request).await?.header)
    }

    /// Counts the keys that begin with `prefix` and exist at `revision`. The count includes keys
    /// with a lease.
    pub(super) async fn count(&self, revision: i64) -> Result<i64, Error> {
        let request = json!({
            "key": encoded(self.begin()), "range_end": encoded(self.end()), "revision": revision,
            "count_only": true,
        });
        Ok(self.range(&request).await?.count)
    }

    /// Reads a page of entries at `revision`, beginning with the key `from`. Revision 0 means the
    /// newest revision.
    pub(super) async fn page(
        &self,
        from: &[u8],
        revision: i64,
        limit: usize,
    ) -> Result<Page, Error> {
        let request = json!({
            "key": encoded(from), "range_end": encoded(self.end()), "revision": revision,
            "limit": limit,
        });
        let answered = self.range(&request).await?;
        let last = answered.kvs.last().filter(|_| answered.more);
        let next = last.map(|last| [&last.key[..], b"\0"].concat());
        let bytes = answered.kvs.iter().map(|kv| kv.key.len() + kv.value.len());
        Ok(Page {
            next,
            bytes: bytes.max().unwrap_or_default().max(1),
            entries: answered
                .kvs
                .into_iter()
                .filter(|it| self.covers(&it.key))
                .collect(),
        })
    }

    /// The start of the migrated key range: the smallest possible key that begins with `prefix`.
    pub(super) fn begin(&self) -> Vec<u8> {
        prefix_range(self.prefix.as_bytes()).0.0
    }

    /// The progress marker that an earlier migration has written to this store. `None` if there is
    /// none.
    pub(super) async fn note(&self) -> Result<Option<Note>, Error> {
        let request = json!({"key": encoded(self.note_key())});
        let there = self.range(&request).await?.kvs.into_iter().next();
        let signed = there.as_ref().and_then(signed);
        Ok(signed.map(|signed| signed.note))
    }

    /// The ids of all leases.
    pub(super) async fn leases(&self) -> Result<Vec<i64>, Error> {
        let all: Leases = self.gateway.ask("lease/leases", &json!({})).await?;
        Ok(all.leases.iter().map(|lease| lease.id).collect())
    }

    /// The state of a lease, with the keys that the migration moves. `None` if it has ended.
    pub(super) async fn lease(&self, id: i64) -> Result<Option<Lease>, Error> {
        let request = json!({"ID": id.to_string(), "keys": true});
        let mut lease: Lease = self.gateway.ask("lease/timetolive", &request).await?;
        (lease.keys).retain(|key| decoded(key).is_some_and(|key| self.covers(&key)));
        Ok((lease.left >= 0).then_some(lease))
    }

    /// Reads the entries of at most 128 keys, which are encoded as base64.
    pub(super) async fn entries(&self, keys: &[&String]) -> Result<Vec<Entry>, Error> {
        let ranges = keys
            .iter()
            .map(|key| json!({"request_range": {"key": key}}));
        let request = json!({"success": ranges.collect::<Vec<_>>()});
        match self.gateway.ask::<Transacted>("kv/txn", &request).await {
            Err(Error::Etcd { code, .. }) if code == TOO_LARGE && keys.len() > 1 => {
                let (first, second) = keys.split_at(keys.len() / 2);
                let mut entries = Box::pin(self.entries(first)).await?;
                entries.extend(Box::pin(self.entries(second)).await?);
                Ok(entries)
            }
            read => Ok(read?.found().collect()),
        }
    }

    /// Writes the changes in `batch` and the progress marker `note` in one transaction. If `note`
    /// is `None`, the transaction deletes the stored marker.
    ///
    /// `noted` is the revision at which this migration last wrote its marker. If the stored marker
    /// has a different revision, nothing is written. This check prevents a delayed request or an
    /// earlier migration from overwriting newer changes.
    pub(super) async fn write(
        &self,
        batch: &Batch,
        note: Option<&Note>,
        noted: &mut Option<i64>,
    ) -> Result<(), Error> {
        let (by, key) = (self.by, encoded(self.note_key()));
        let noting = match note.cloned() {
            Some(note) => {
                let value = encoded(serde_json::to_vec(&Signed { by, note }).unwrap_or_default());
                json!({"request_put": {"key": key, "value": value}})
            }
            None => json!({"request_delete_range": {"key": key}}),
        };
        loop {
            let is_last = |revision: &i64| {
                let revision = revision.to_string();
                json!({"key": key, "target": "MOD", "mod_revision": revision})
            };
            let txn = json!({
                "compare": noted.iter().map(is_last).collect::<Vec<_>>(),
                "success": [noting],
                "failure": [{"request_range": {"key": key}}],
            });
            let written = match self.adopts {
                true => self.adopt(batch, txn).await?,
                false => self.put(batch, txn).await?,
            };
            if written.succeeded {
                *noted = Some(written.header.revision);
                return Ok(());
            }
            match written.found().next() {
                // An earlier attempt has already removed the progress marker, but the response to
                // that attempt was lost. So the write is done.
                None if note.is_none() => return Ok(()),
                // This process wrote the stored progress marker, but the response to that write was
                // lost. Retry with the revision of the stored marker.
                Some(there) if signed(&there).is_some_and(|signed| signed.by == by) => {
                    *noted = Some(there.mod_revision);
                }
                _ => return Err(self.refusal()),
            }
        }
    }

    async fn adopt(&self, batch: &Batch, txn: Value) -> Result<Transacted, Error> {
        let entries: Vec<_> = batch.entries().map(Entry::as_adopted).collect();
        let leases: Vec<_> = batch.leases().map(Lease::as_adopted).collect();
        let above = batch.above;
        let adoption = json!({"above": above, "entries": entries, "leases": leases, "txn": txn});
        self.gateway.ask("dui/adopt", &adoption).await
    }

    /// Writes `batch` with etcd's own methods. A lease then begins with its whole time.
    async fn put(&self, batch: &Batch, mut txn: Value) -> Result<Transacted, Error> {
        for lease in batch.leases() {
            let grant = json!({"ID": lease.id.to_string(), "TTL": lease.ttl});
            match self.gateway.ask::<IgnoredAny>("lease/grant", &grant).await {
                Ok(_) => {}
                // The lease exists, and may be about to end.
                Err(Error::Etcd { code: REFUSED, .. }) => {
                    self.gateway
                        .ask::<IgnoredAny>("lease/keepalive", &json!({"ID": lease.id.to_string()}))
                        .await?;
                }
                Err(error) => return Err(error),
            }
        }
        if let Some(operations) = txn["success"].as_array_mut() {
            operations.extend(batch.entries().map(Entry::as_operation));
        }
        self.gateway.ask("kv/txn", &txn).await
    }

    fn refusal(&self) -> Error {
        Error::Etcd {
            address: self.gateway.address().into(),
            code: REFUSED,
            why: "another \"dui migrate\" has written here, and this command would undo \
                its changes: run only one migration at a time"
                .into(),
        }
    }

    /// Starts a watch that reports the changes in `revision` and in all later revisions.
    pub(super) async fn watch(&self, revision: i64) -> Result<Watch, Error> {
        // Watch all keys, not only the keys that begin with `prefix`. Each revision changes at
        // least one key, so such a watch reports every revision.
        //
        // Allow etcd to split a message into fragments. When a watch catches up after an
        // interruption, etcd sends a thousand revisions in one message. Without fragments, such a
        // message can be too large for etcd's gateway and for this client.
        let create = json!({
            "key": encoded([0]), "range_end": encoded([0]), "start_revision": revision,
            "fragment": true,
        });
        let request = json!({"create_request": create});
        let messages = self.gateway.stream("watch", &request).await?;
        Ok(Watch::new(messages, self.gateway.address()))
    }

    async fn range(&self, request: &Value) -> Result<Ranged, Error> {
        self.gateway.ask("kv/range", request).await
    }

    /// The exclusive end of the migrated key range. This range contains all keys that begin with
    /// `prefix`.
    fn end(&self) -> Vec<u8> {
        prefix_range(self.prefix.as_bytes()).1.0
    }

    fn note_key(&self) -> String {
        format!("{NOTES}{}", self.prefix)
    }
}

fn signed(entry: &Entry) -> Option<Signed> {
    serde_json::from_slice(&decoded(&entry.value)?).ok()
}
