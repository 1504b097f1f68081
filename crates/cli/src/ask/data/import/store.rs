//! Store: writes imported records as shared entries or as consistent entries.
//!
//! Consistent entries go through etcd's API, because only there can a key be any bytes, and a new
//! lease have a given id.

use std::collections::BTreeMap;
use std::sync::Once;

use dui_client::{Binary, Client, Error, Operation, WriteOptions};
use dui_node::core::EntryKey;
use dui_node::core::entry::CONTENT_TYPE_BYTES_MAX;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::record::{Losses, Record};
use crate::ask::common::patience::{is_busy, patiently};
use crate::ask::common::size;
use crate::etcd_json::Lease;
use crate::failure::Failure;
use crate::stderr;

/// What a leader of any release takes in one transaction of Consul.
const OPS_MAX: usize = 64;
/// The limit for the keys and values of a request that has several entries.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The most entries in one request: what a node accepts by default.
const SHARED_MAX: usize = 1_000;
const CONSISTENT_MAX: usize = 128;
/// The most leases for one request. The first lease must not end while the others are granted.
const LEASES_MAX: usize = 8;

/// The gRPC codes for a request that is too large or has too many operations.
const TOO_LARGE: [i32; 2] = [3, 8];
/// The gRPC code for a lease that exists already.
const EXISTS: i32 = 9;
const UNIMPLEMENTED: i32 = 12;

/// The kind of entries that an import writes.
pub(super) enum Store {
    Shared(WriteOptions),
    Consistent,
}

/// A failure, with the index of the first record that may not be written.
pub(super) type Stopped = (usize, Failure);

impl Store {
    /// The limit for a record in the file. Every valid entry fits, because JSON needs at most six
    /// characters for a byte.
    pub(super) fn record_bytes_max(&self) -> usize {
        match self {
            Self::Shared(_) => 8 << 20,
            Self::Consistent => 64 << 20,
        }
    }

    /// Checks a record before it is sent, so that the import stops at the first invalid one. A node
    /// would still write the later shared entries of the same request.
    pub(super) fn check(&self, record: &Record, losses: &mut Losses) -> Result<(), String> {
        if let Self::Consistent = self {
            if record.content_type.is_some() {
                losses.field("content_type");
            }
            if record.key.is_empty() {
                return Err("its key is empty".into());
            }
            return size::check_value(record.value.len() as u64, true);
        }
        losses.of_consul |= record.flags.is_some();
        if record.flags > Some(0) {
            losses.field("flags");
        }
        let key = str::from_utf8(&record.key);
        let key = key.map_err(|_| "the key of a shared entry must be UTF-8: use --consistent")?;
        EntryKey::new(key).map_err(|problem| problem.to_string())?;
        size::check_value(record.value.len() as u64, false)?;
        match record.content_type.as_ref().map_or(0, String::len) {
            0..=CONTENT_TYPE_BYTES_MAX => Ok(()),
            bytes => Err(format!(
                "content_type can have at most {CONTENT_TYPE_BYTES_MAX} bytes, this one has {bytes}"
            )),
        }
    }

    /// Whether `next` can be sent in one request with `batch`, which has `bytes` bytes.
    pub(super) fn has_room(&self, batch: &[Record], bytes: usize, next: &Record) -> bool {
        let fits = match self {
            Self::Shared(_) => batch.len() < SHARED_MAX,
            // A transaction must not write a key twice.
            Self::Consistent => {
                batch.len() < CONSISTENT_MAX && batch.iter().all(|record| record.key != next.key)
            }
        };
        fits && bytes + bytes_of(next) <= BATCH_BYTES_MAX
    }

    pub(super) async fn write(&self, client: &Client, batch: Vec<Record>) -> Result<(), Stopped> {
        match self {
            Self::Shared(options) => write_shared(client, batch, options).await,
            Self::Consistent => write_consistent(client, &batch).await,
        }
    }
}

pub(super) fn bytes_of(record: &Record) -> usize {
    record.key.len() + record.value.len() + record.content_type.as_ref().map_or(0, String::len)
}

async fn write_shared(
    client: &Client,
    batch: Vec<Record>,
    options: &WriteOptions,
) -> Result<(), Stopped> {
    let writes = batch.into_iter().map(|record| Operation {
        content_type: record.content_type,
        ttl_ms: record.ttl_ms,
        ..Operation::put(String::from_utf8_lossy(&record.key), record.value)
    });
    let writes = Vec::from_iter(writes);
    let results = patiently(async || client.batch(writes.clone(), options).await).await;
    let results = results.map_err(|error| (0, error.into()))?;
    let mut results = results.into_iter().enumerate();
    match results.find_map(|(index, result)| Some((index, result.problem?))) {
        Some((index, problem)) => Err((index, Error::Problem(Box::new(problem)).into())),
        None => Ok(()),
    }
}

async fn write_consistent(client: &Client, batch: &[Record]) -> Result<(), Stopped> {
    let (mut done, mut count_max) = (0, batch.len());
    while done < batch.len() {
        let next = &batch[done..batch.len().min(done + count_max)];
        match transact(client, next).await {
            Ok(count) => done += count,
            Err(error) if is_busy(&error) => return Err((done, error.into())),
            // The node's limits are settings, so they may be lower than those of a batch.
            Err(Error::Etcd { code, .. }) if TOO_LARGE.contains(&code) && next.len() > 1 => {
                count_max = next.len() / 2;
            }
            Err(Error::Etcd { code, why, .. }) if TOO_LARGE.contains(&code) => {
                let bytes = next[0].key.len() + next[0].value.len();
                let text = format!(
                    "the node refuses an entry of {bytes} bytes ({why}): its limits are \
                     --max-request-bytes, by default 1.5 MiB, and --quota-bytes"
                );
                return Err((done, Failure::failed(text)));
            }
            Err(error) => return Err((done, error.into())),
        }
    }
    Ok(())
}

/// Writes the first records in one transaction, and returns their number.
async fn transact(client: &Client, records: &[Record]) -> Result<usize, Error> {
    let ops: Vec<_> = records
        .iter()
        .take(OPS_MAX)
        .map_while(as_of_consul)
        .collect();
    let mut has_consul = true;
    if !ops.is_empty() {
        match patiently(async || client.consul_txn(&ops).await).await {
            Err(Error::Etcd {
                code: UNIMPLEMENTED,
                ..
            }) => has_consul = false,
            done => return done.map(|()| ops.len()),
        }
    }
    static WARNING: Once = Once::new();
    if !has_consul && records.iter().any(|it| it.flags > Some(0)) {
        WARNING.call_once(|| {
            stderr::write("dui: warning: 'flags' are ignored until all nodes are upgraded\n")
        });
    }
    let (mut leases, mut puts) = (BTreeMap::new(), Vec::new());
    for record in records
        .iter()
        .take_while(|it| !has_consul || as_of_consul(it).is_none())
    {
        let mut lease = 0;
        if let Some(ttl_ms) = record.ttl_ms {
            let wanted = (record.lease, ttl_ms.div_ceil(1_000));
            lease = match leases.get(&wanted) {
                Some(granted) => *granted,
                None if leases.len() == LEASES_MAX => break,
                None => grant(client, wanted).await?,
            };
            leases.insert(wanted, lease);
        }
        let (key, value) = (Binary(record.key.clone()), Binary(record.value.clone()));
        puts.push(json!({"request_put": {"key": key, "value": value, "lease": lease}}));
    }
    let count = puts.len();
    let request = json!({"success": puts});
    let _: IgnoredAny = patiently(async || client.gateway("kv/txn", &request).await).await?;
    Ok(count)
}

/// Only Consul's API sets flags.
fn as_of_consul(record: &Record) -> Option<Value> {
    let (flags, key) = (record.flags?, str::from_utf8(&record.key).ok()?);
    Some(
        json!({"KV": {"Verb": "set", "Key": key, "Value": Binary(record.value.clone()), "Flags": flags}}),
    )
}

/// Grants a lease for some seconds, and returns its id. A lease that exists is left as it is.
async fn grant(client: &Client, (id, seconds): (Option<i64>, u64)) -> Result<i64, Error> {
    let request = json!({"ID": id.unwrap_or_default(), "TTL": seconds});
    let granted = patiently(async || client.gateway::<Lease>("lease/grant", &request).await);
    match (granted.await, id) {
        (Err(Error::Etcd { code: EXISTS, .. }), Some(id)) => Ok(id),
        (granted, _) => Ok(granted?.id),
    }
}
