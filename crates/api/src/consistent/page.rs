//! Pages: lists consistent entries page by page. All pages show the same revision.

use dui_client::{Binary, Code, ConsistentList};
use dui_kv::{RangeRequest, prefix_range};
use serde::{Deserialize, Serialize};

use super::call::unread;
use super::convert::{entry, json_bytes, number};
use crate::app::App;
use crate::exchange::in_flight::InFlight;
use crate::exchange::listing::{self, PAGE_BYTES};
use crate::exchange::refusal::Refusal;

/// The maximum number of entries in one range request. The limit is low, because each entry can be
/// as large as 1.5 MiB, and the whole response is in memory.
const READ_MAX: usize = 32;

/// The parameters of a listing.
pub(super) struct Wanted {
    pub(super) prefix: String,
    pub(super) limit: Option<String>,
    pub(super) cursor: Option<String>,
    /// The revision to read. 0 means the newest one.
    pub(super) revision: i64,
    pub(super) stale: bool,
}

/// The position at which the next page begins.
#[derive(Serialize, Deserialize)]
struct Cursor {
    prefix: String,
    revision: i64,
    /// The last key of the previous page.
    after: Binary,
}

/// Reads the requested page.
pub(super) async fn page(
    app: &App,
    wanted: Wanted,
    in_flight: &InFlight,
) -> Result<ConsistentList, Refusal> {
    let limit = listing::limit(wanted.limit.as_deref())?;
    let (mut range, prefix) = first_range(wanted)?;
    let (mut entries, mut bytes) = (Vec::new(), 0);
    let service = in_flight.counting(&app.service());
    let after = loop {
        range.limit = READ_MAX.min(limit - entries.len()) as i64;
        let (read, revision) = service.range(range.clone()).await.map_err(unread)?;
        if range.revision == 0 {
            range.revision = revision;
        }
        let mut more = read.more;
        for kv in read.kvs {
            if bytes >= PAGE_BYTES {
                more = true;
                break;
            }
            let size = json_bytes(&kv);
            in_flight.answer_more(size).await?;
            bytes += size;
            kv.key().clone_into(&mut range.key);
            entries.push(entry(kv));
        }
        if !more {
            break None;
        }
        if bytes >= PAGE_BYTES || entries.len() == limit {
            break Some(range.key);
        }
        // Appending a zero byte gives the smallest key after the last key that was read.
        range.key.push(0);
    };
    let revision = range.revision;
    let cursor = after.map(|after| Cursor {
        prefix,
        revision,
        after: Binary(after),
    });
    Ok(ConsistentList {
        entries,
        revision: number(revision),
        cursor: cursor.as_ref().map(listing::encode),
    })
}

/// Builds the first range request for the page. Also returns the prefix of the listing.
fn first_range(wanted: Wanted) -> Result<(RangeRequest, String), Refusal> {
    let (key, range_end) = prefix_range(wanted.prefix.as_bytes());
    let mut range = RangeRequest {
        key,
        range_end,
        revision: wanted.revision,
        serializable: wanted.stale,
        ..RangeRequest::default()
    };
    if let Some(text) = wanted.cursor {
        let cursor: Option<Cursor> = listing::decode(&text);
        let cursor = cursor.filter(|cursor| cursor.prefix == wanted.prefix);
        let cursor = cursor.filter(|it| [0, it.revision].contains(&wanted.revision));
        let cursor = cursor.ok_or_else(|| {
            let detail = "the cursor does not belong to this listing: pass the same prefix and rev, or start again without it";
            Refusal::new(Code::BadCursor, detail)
        })?;
        range.revision = cursor.revision;
        range.key = cursor.after.0;
        range.key.push(0);
    }
    Ok((range, wanted.prefix))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn wanted(prefix: &str, revision: i64, cursor: Option<String>) -> Wanted {
        Wanted {
            prefix: prefix.into(),
            limit: None,
            cursor,
            revision,
            stale: false,
        }
    }

    #[test]
    fn a_cursor_leads_on_at_its_revision_and_in_no_other_listing() {
        let cursor = Cursor {
            prefix: "a/".into(),
            revision: 7,
            after: Binary(b"a/b".into()),
        };
        let cursor = Some(listing::encode(&cursor));
        for revision in [0, 7] {
            let (range, _) = first_range(wanted("a/", revision, cursor.clone())).unwrap();
            assert_eq!((range.revision, &*range.key), (7, &b"a/b\0"[..]));
            assert_eq!(range.range_end, b"a0");
        }
        for (prefix, revision, cursor) in [
            ("b/", 0, cursor.clone()),
            ("a/", 8, cursor),
            ("a/", 0, Some("garbage".into())),
        ] {
            let refusal = first_range(wanted(prefix, revision, cursor)).unwrap_err();
            assert!(refusal.problem().is(Code::BadCursor), "{prefix} {revision}");
        }
    }
}
