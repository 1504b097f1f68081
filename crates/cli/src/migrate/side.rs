//! Side: the source or the destination of a migration. A side is either etcd or a dui cluster. Both
//! serve the same HTTP API, etcd's JSON gateway.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_client::{Client, Error, Messages};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::batch::Batch;

/// The prefix of the keys that store the progress markers (notes) of migrations. These keys are
/// never copied.
const NOTES: &str = "dui/migration/";
/// The gRPC code `FAILED_PRECONDITION`.
const REFUSED: i32 = 9;
/// The retry delay after a transient error.
pub(super) const PAUSE: Duration = Duration::from_millis(500);
/// The maximum total time for retrying a request. It is long enough for the store to elect a new
/// leader.
const REPEAT_MAX: Duration = Duration::from_secs(10);

/// One of the two stores of a migration. Keys that do not begin with `prefix` are ignored.
#[derive(Clone, Debug)]
pub(super) struct Side {
    client: Client,
    prefix: String,
    /// The name of this store in messages to the user: `etcd` or `dui`.
    pub(super) name: &'static str,
    /// A random id for this process. Each progress marker that this process writes contains this
    /// id.
    by: u64,
}

/// An entry without a lease. Its value is still encoded as base64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) key: Vec<u8>,
    pub(super) value: String,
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

/// The id of a cluster, and its revision.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Header {
    #[serde(default)]
    pub(super) cluster_id: String,
    #[serde(default, deserialize_with = "number")]
    pub(super) revision: i64,
}

#[derive(Deserialize)]
struct Answered {
    #[serde(default)]
    header: Header,
    #[serde(default)]
    kvs: Vec<Kv>,
    #[serde(default)]
    more: bool,
    #[serde(default, deserialize_with = "number")]
    count: i64,
}

#[derive(Deserialize)]
struct Written {
    header: Header,
    #[serde(default)]
    succeeded: bool,
    #[serde(default)]
    responses: Vec<Found>,
}

#[derive(Deserialize)]
struct Found {
    response_range: Option<Answered>,
}

#[derive(Clone, Debug, Deserialize)]
struct Kv {
    #[serde(deserialize_with = "bytes")]
    key: Vec<u8>,
    #[serde(default)]
    value: String,
    #[serde(default, deserialize_with = "number")]
    lease: i64,
    #[serde(default, deserialize_with = "number")]
    mod_revision: i64,
}

/// Some entries, sorted by key.
pub(super) struct Page {
    pub(super) entries: Vec<Entry>,
    /// The key at which the next page begins. `None` after the last page.
    pub(super) next: Option<Vec<u8>>,
    /// The size in bytes of the largest entry on this page. The value is at least 1.
    pub(super) bytes: usize,
}

/// A change of one key. `value` is `None` if the key was deleted. It is also `None` if the key now
/// has a lease, because such keys are not migrated.
pub(super) struct Changed {
    pub(super) revision: i64,
    pub(super) key: Vec<u8>,
    pub(super) value: Option<String>,
}

/// An open watch, which reports all changes of a store.
pub(super) struct Watch {
    messages: Messages,
    prefix: String,
    /// The buffered changes of a revision that has arrived only partly. The next message may have
    /// more changes of that revision.
    incomplete: Vec<Event>,
}

/// The content of one message from a watch.
pub(super) enum Told {
    /// The changes of the migrated keys, and a revision. All changes up to that revision have
    /// arrived. If this message completes no revision, the revision is 0.
    Changes(Vec<Changed>, i64),
    /// The watch cannot continue, because the store has compacted the next revisions.
    Compacted,
}

#[derive(Deserialize)]
struct Watched {
    result: Option<Events>,
}

#[derive(Deserialize)]
struct Events {
    #[serde(default)]
    canceled: bool,
    /// The oldest revision that the store still has. This field is set only if the watch asked for
    /// an older revision.
    #[serde(default, deserialize_with = "number")]
    compact_revision: i64,
    /// Whether this message is incomplete. If so, the next message contains more of its changes.
    #[serde(default)]
    fragment: bool,
    #[serde(default)]
    events: Vec<Event>,
}

#[derive(Deserialize)]
struct Event {
    #[serde(default, rename = "type")]
    kind: String,
    kv: Kv,
}

impl Side {
    pub(super) fn new(client: Client, prefix: &str, name: &'static str) -> Self {
        let prefix = prefix.into();
        Self {
            client,
            prefix,
            name,
            by: getrandom::u64().unwrap_or_default(),
        }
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
    /// newest revision. Entries with a lease are not migrated. The programs that own such entries
    /// will write them again at the destination.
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
            entries: answered.kvs.into_iter().filter_map(Kv::entry).collect(),
        })
    }

    /// The start of the migrated key range: the smallest possible key that begins with `prefix`.
    pub(super) fn begin(&self) -> Vec<u8> {
        match self.prefix.is_empty() {
            true => vec![0],
            false => self.prefix.as_bytes().into(),
        }
    }

    /// The progress marker that an earlier migration has written to this store. `None` if there is
    /// none.
    pub(super) async fn note(&self) -> Result<Option<Note>, Error> {
        let request = json!({"key": encoded(self.note_key())});
        let there = self.range(&request).await?.kvs.into_iter().next();
        let signed = there.and_then(|there| there.signed());
        Ok(signed.map(|signed| signed.note))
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
        let (by, key) = (self.by, self.note_key());
        let text = note.map(|note| {
            let note = note.clone();
            encoded(serde_json::to_vec(&Signed { by, note }).unwrap_or_default())
        });
        let mut operations: Vec<_> = batch.changes().map(operation).collect();
        operations.push(operation((key.as_bytes(), text.as_deref())));
        let key = encoded(key);
        loop {
            let is_last = |revision: &i64| {
                let revision = revision.to_string();
                json!({"key": key, "target": "MOD", "mod_revision": revision})
            };
            let txn = json!({
                "compare": noted.iter().map(is_last).collect::<Vec<_>>(),
                "success": operations,
                "failure": [{"request_range": {"key": key}}],
            });
            let written: Written = self.ask("kv/txn", &txn).await?;
            if written.succeeded {
                *noted = Some(written.header.revision);
                return Ok(());
            }
            match written.there() {
                // An earlier attempt has already removed the progress marker, but the response to
                // that attempt was lost. So the write is done.
                None if note.is_none() => return Ok(()),
                // This process wrote the stored progress marker, but the response to that write was
                // lost. Retry with the revision of the stored marker.
                Some(there) if there.signed().is_some_and(|signed| signed.by == by) => {
                    *noted = Some(there.mod_revision);
                }
                _ => return Err(self.refusal()),
            }
        }
    }

    fn refusal(&self) -> Error {
        Error::Etcd {
            address: self.client.address().into(),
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
        Ok(Watch {
            messages: self.client.gateway_stream("watch", &request).await?,
            prefix: self.prefix.clone(),
            incomplete: Vec::new(),
        })
    }

    async fn range(&self, request: &serde_json::Value) -> Result<Answered, Error> {
        self.ask("kv/range", request).await
    }

    /// Sends a request, and retries it after a transient error, such as a leader
    /// change. All requests of a migration are safe to retry.
    async fn ask<T: DeserializeOwned>(
        &self,
        method: &str,
        request: &serde_json::Value,
    ) -> Result<T, Error> {
        let began = Instant::now();
        loop {
            match self.client.gateway(method, request).await {
                // If the store is unreachable, the address is most likely wrong. So report the
                // error at once, without a retry.
                Err(error @ Error::Unreachable { .. }) => return Err(error),
                Err(error) if error.may_pass() && began.elapsed() < REPEAT_MAX => {
                    sleep(PAUSE).await;
                }
                answer => return answer,
            }
        }
    }

    /// The exclusive end of the migrated key range. This range contains all keys that begin with
    /// `prefix`.
    fn end(&self) -> Vec<u8> {
        let mut end = self.prefix.as_bytes().to_vec();
        match end.last_mut() {
            // The addition cannot overflow, because UTF-8 never contains the byte 255.
            Some(last) => *last += 1,
            None => end.push(0),
        }
        end
    }

    fn note_key(&self) -> String {
        format!("{NOTES}{}", self.prefix)
    }
}

impl Watch {
    /// Waits for the next message of the watch. Returns `None` if the watch has ended. This method
    /// is cancellation safe.
    pub(super) async fn next(&mut self) -> Result<Option<Told>, Error> {
        let watched: Option<Watched> = self.messages.next().await?;
        let Some(Events {
            canceled,
            compact_revision,
            fragment,
            events,
        }) = watched.and_then(|watched| watched.result)
        else {
            return Ok(None);
        };
        if canceled {
            return Ok((compact_revision > 0).then_some(Told::Compacted));
        }
        let last = |events: &[Event]| events.last().map_or(0, |event| event.kv.mod_revision);
        self.incomplete.extend(events);
        let mut events = std::mem::take(&mut self.incomplete);
        if fragment {
            // The last revision in this fragment may continue in the next message. So keep the
            // changes of that revision in `incomplete` for now.
            let last = last(&events);
            let whole = events.partition_point(|event| event.kv.mod_revision < last);
            self.incomplete = events.split_off(whole);
        }
        let last = last(&events);
        let wanted = events.into_iter().map(Event::changed);
        let wanted = wanted.filter(|change| {
            change.key.starts_with(self.prefix.as_bytes()) && !is_note(&change.key)
        });
        Ok(Some(Told::Changes(wanted.collect(), last)))
    }
}

impl Written {
    /// Returns the stored progress marker. The response contains the marker only if the
    /// transaction's comparison failed.
    fn there(self) -> Option<Kv> {
        let mut found = self.responses.into_iter();
        let found = found.find_map(|found| found.response_range)?;
        found.kvs.into_iter().next()
    }
}

impl Kv {
    fn signed(&self) -> Option<Signed> {
        let text = STANDARD.decode(&self.value).ok()?;
        serde_json::from_slice(&text).ok()
    }

    fn entry(self) -> Option<Entry> {
        let Self {
            key, value, lease, ..
        } = self;
        (lease == 0 && !is_note(&key)).then_some(Entry { key, value })
    }
}

impl Event {
    fn changed(self) -> Changed {
        let is_there = self.kind != "DELETE" && self.kv.lease == 0;
        Changed {
            revision: self.kv.mod_revision,
            key: self.kv.key,
            value: is_there.then_some(self.kv.value),
        }
    }
}

fn is_note(key: &[u8]) -> bool {
    key.starts_with(NOTES.as_bytes())
}

fn operation((key, value): (&[u8], Option<&str>)) -> serde_json::Value {
    let key = encoded(key);
    match value {
        Some(value) => json!({"request_put": {"key": key, "value": value}}),
        None => json!({"request_delete_range": {"key": key}}),
    }
}

fn encoded(bytes: impl AsRef<[u8]>) -> String {
    STANDARD.encode(bytes)
}

/// Reads a 64-bit integer. etcd's JSON gateway encodes such integers as strings.
fn number<'de, D: Deserializer<'de>>(from: D) -> Result<i64, D::Error> {
    let text = String::deserialize(from)?;
    text.parse().map_err(serde::de::Error::custom)
}

fn bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(from)?;
    STANDARD.decode(text).map_err(serde::de::Error::custom)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn answers_of_etcd_are_read_and_entries_with_a_lease_are_left_out() {
        let answered: Answered = serde_json::from_str(
            r#"{"header":{"cluster_id":"14841639068965178418","revision":"7","raft_term":"2"},
            "kvs":[{"key":"YQ==","create_revision":"2","mod_revision":"7","version":"3","value":"MQ=="},
            {"key":"Yg==","mod_revision":"5"},{"key":"Yw==","lease":"7587","value":"MQ=="},
            {"key":"ZHVpL21pZ3JhdGlvbi8=","value":"MQ=="}],"count":"4"}"#,
        )
        .unwrap();
        assert_eq!(answered.header.revision, 7);
        let entries: Vec<Entry> = answered.kvs.into_iter().filter_map(Kv::entry).collect();
        let entry = |key: &[u8], value: &str| Entry {
            key: key.into(),
            value: value.into(),
        };
        assert_eq!(entries, [entry(b"a", "MQ=="), entry(b"b", "")]);
    }

    #[test]
    fn a_key_that_gets_a_lease_is_no_longer_copied() {
        let changed = |text: &str| {
            let event: Event = serde_json::from_str(text).unwrap();
            event.changed().value
        };
        let put = r#"{"kv":{"key":"YQ==","mod_revision":"7","value":"MQ=="}}"#;
        assert_eq!(changed(put).as_deref(), Some("MQ=="));
        let leased = r#"{"kv":{"key":"YQ==","mod_revision":"7","value":"MQ==","lease":"9"}}"#;
        assert_eq!(changed(leased), None);
        let deleted = r#"{"type":"DELETE","kv":{"key":"YQ==","mod_revision":"7"}}"#;
        assert_eq!(changed(deleted), None);
    }
}
