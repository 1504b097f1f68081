//! Export: `dui export` prints entries as lines of JSON, for `dui import`.
//!
//! Each line has everything that is needed to write the entry. The export skips the shared entries
//! in which nodes publish data about themselves. Consistent entries are read through etcd's API,
//! because only there does a key keep its bytes if they are not UTF-8.

use std::collections::BTreeMap;

use dui_client::{Binary, Client, EntryValue, Error};
use dui_node::kv::Span;
use serde::Serialize;
use serde_json::json;
use tokio::time::timeout;

use super::entries::HINT_WAIT_MAX;
use super::prefix::{OF_NODES, is_meant};
use crate::args::ExportArgs;
use crate::ask::common::client::client;
use crate::ask::common::patience::patiently;
use crate::ask::common::progress::Progress;
use crate::backup::{Contents, contents};
use crate::etcd_json::{Answer, Kv, Lease, prefix_range};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::text::Text;

/// The most consistent entries in a page, and the size at which a page aims.
const PAGE_ENTRIES_MAX: usize = 1_000;
const PAGE_BYTES: usize = 4 << 20;

/// An entry in the exported file.
#[derive(Debug, Serialize)]
struct Exported {
    #[serde(flatten)]
    key: Key,
    #[serde(flatten)]
    value: EntryValue,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    flags: Option<u64>,
}

#[derive(Debug, Serialize)]
enum Key {
    #[serde(rename = "key")]
    Text(String),
    #[serde(rename = "key_base64")]
    Base64(Binary),
}

/// Prints the entries.
pub(crate) async fn export(args: ExportArgs) -> Result<(), Failure> {
    let screen = Screen::stdout();
    let mut progress = Progress::default();
    let mut is_empty = true;
    let print = |exported: Exported| {
        is_empty = false;
        screen.print(&Text::json(&exported)?)?;
        if !screen.is_a_terminal() {
            progress.add(1);
        }
        Ok(())
    };
    match (&args.from, args.consistent) {
        (Some(path), _) => of_backup(&contents(path)?, &args, print)?,
        (None, true) => consistent(&client(&args.ask)?, &args.prefix, print).await?,
        (None, false) => shared(&client(&args.ask)?, &args.prefix, print).await?,
    }
    progress.clear();
    if is_empty && args.from.is_none() {
        let (client, prefix) = (client(&args.ask)?, &args.prefix);
        let hint = match timeout(HINT_WAIT_MAX, has_other_kind(&client, &args)).await {
            Ok(true) if args.consistent => ", but shared ones have it: leave out --consistent",
            Ok(true) => ", but consistent ones have it: add --consistent",
            _ => "",
        };
        let kind = if args.consistent {
            "consistent"
        } else {
            "shared"
        };
        let line = format!("dui: no {kind} entry has the prefix '{prefix}'{hint}");
        stderr::write(Text::line(line).as_str());
    }
    Ok(())
}

async fn has_other_kind(client: &Client, args: &ExportArgs) -> bool {
    let count = match args.consistent {
        // The nodes have shared entries of their own.
        true if !is_meant(&args.prefix, OF_NODES) && OF_NODES.starts_with(&args.prefix) => {
            return false;
        }
        true => client.count_shared(&args.prefix).await,
        false => client.count_consistent(&args.prefix, true).await,
    };
    count.is_ok_and(|it| it.count > 0)
}

/// An entry gets the time to live that it had left when the backup was made.
fn of_backup(
    backup: &Contents,
    args: &ExportArgs,
    print: impl FnMut(Exported) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (store, span) = (&backup.consistent, Span::prefix(args.prefix.as_bytes()));
    let mut consistent =
        store
            .newest(span.keys())
            .zip(store.pairs(span.keys()))
            .map(|(record, pair)| {
                let (lease, flags) = (
                    record.fields().lease,
                    Some(pair.flags).filter(|it| *it != 0),
                );
                Exported {
                    key: pair.key.to_vec().into(),
                    // Beside `flags`, an import takes `value` for Consul's base64.
                    value: match flags {
                        Some(_) => EntryValue::Base64(Binary(pair.value.into())),
                        None => pair.value.to_vec().into(),
                    },
                    content_type: None,
                    lease: (lease != 0).then(|| format!("{lease:016x}")),
                    ttl_ms: store
                        .lease_ends_ms(lease)
                        .map(|end| end.saturating_sub(store.now_ms()).max(1)),
                    flags,
                }
            });
    let is_wanted = |key: &str| key.starts_with(&args.prefix) && is_meant(&args.prefix, key);
    let mut shared = backup
        .shared
        .iter()
        .filter(|it| is_wanted(it.key()))
        .map(|it| Exported {
            key: Key::Text(it.key().into()),
            value: it.value().to_vec().into(),
            content_type: it
                .content_type()
                .map(|it| String::from_utf8_lossy(it).into()),
            lease: None,
            ttl_ms: it
                .expires_ms()
                .map(|end| end.saturating_sub(backup.made_ms).max(1)),
            flags: None,
        });
    let other = match args.consistent {
        true => consistent
            .try_for_each(print)
            .map(|()| shared.next().and(Some("shared entries too: leave out"))),
        false => shared
            .try_for_each(print)
            .map(|()| consistent.next().and(Some("consistent entries too: add"))),
    };
    if let Some(other) = other? {
        stderr::write(&format!(
            "dui: with this prefix, the backup has {other} --consistent for them\n"
        ));
    }
    Ok(())
}

async fn shared(
    client: &Client,
    prefix: &str,
    mut print: impl FnMut(Exported) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut entries = client.entries(prefix);
    while let Some(entry) = patiently(async || entries.next().await).await? {
        if is_meant(prefix, &entry.key) {
            print(Exported {
                key: Key::Text(entry.key),
                value: entry.value,
                content_type: entry.content_type,
                lease: None,
                ttl_ms: entry.ttl_ms,
                flags: None,
            })?;
        }
    }
    Ok(())
}

/// Prints the consistent entries as they are at one revision.
async fn consistent(
    client: &Client,
    prefix: &str,
    mut print: impl FnMut(Exported) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (mut from, end) = prefix_range(prefix.as_bytes());
    let (mut revision, mut limit, mut leases) = (0, 1, BTreeMap::new());
    loop {
        let request = json!({"key": from, "range_end": end, "revision": revision, "limit": limit});
        let page: Answer =
            match patiently(async || client.gateway("kv/range", &request).await).await {
                // etcd's API limits only the number of entries, so a page can be too large to receive.
                Err(Error::NotUnderstood { .. } | Error::Timeout { .. }) if limit > 1 => {
                    limit = 1;
                    continue;
                }
                page => page?,
            };
        if revision == 0 {
            revision = page.header.revision;
        }
        let sizes = page.kvs.iter().map(|kv| kv.key.len() + kv.value.len());
        let fitting = PAGE_BYTES / sizes.max().unwrap_or_default().max(1);
        limit = fitting.clamp(1, PAGE_ENTRIES_MAX.min(4 * limit));
        let last = page.kvs.last().filter(|_| page.more);
        let next = last.map(|last| Binary([&last.key[..], b"\0"].concat()));
        for kv in page.kvs {
            if kv.lease != 0 && !leases.contains_key(&kv.lease) {
                leases.insert(kv.lease, time_left_ms(client, kv.lease).await?);
            }
            let ttl_ms = leases.get(&kv.lease).copied();
            print(exported(kv, ttl_ms))?;
        }
        match next {
            Some(next) => from = next,
            None => return Ok(()),
        }
    }
}

/// The time until a lease ends. A lease that has ended since the export began gets 1 ms.
async fn time_left_ms(client: &Client, id: i64) -> Result<u64, Error> {
    let request = json!({"ID": id});
    let lease: Lease =
        patiently(async || client.gateway("lease/timetolive", &request).await).await?;
    let seconds = u64::try_from(lease.seconds).unwrap_or_default();
    Ok(seconds.saturating_mul(1_000).max(1))
}

fn exported(kv: Kv, ttl_ms: Option<u64>) -> Exported {
    Exported {
        lease: kv.lease_id(),
        key: kv.key.into(),
        value: kv.value.into(),
        content_type: None,
        ttl_ms,
        flags: None,
    }
}

impl From<Vec<u8>> for Key {
    fn from(key: Vec<u8>) -> Self {
        match EntryValue::from(key) {
            EntryValue::Text(text) => Self::Text(text),
            EntryValue::Base64(bytes) => Self::Base64(bytes),
        }
    }
}
