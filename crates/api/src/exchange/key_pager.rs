//! Key pager: fills a page of keys from batches that its caller reads, for both kinds of entries.
//!
//! With a separator, the keys that share a *folder* (a prefix that ends in the separator) give one
//! result. The next batch begins behind the whole folder, so a page costs as much as its results,
//! however many keys the folders have.

use std::time::{Duration, Instant};

use dui_client::{Binary, Code, KeyPage};
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use crate::exchange::key_text::key_text;
use crate::exchange::listing::{self, PAGE_BYTES};
use crate::exchange::refusal::Refusal;

/// The most keys that one request examines.
const EXAMINED_MAX: usize = 50_000;
/// After this time, a page ends. On a worker, each batch is a round trip to the leader.
const TIME_MAX: Duration = Duration::from_secs(1);
const BATCH_MAX: usize = 1_000;
/// A batch has this many keys for each result of the batch before it. So batches grow among small
/// folders, and shrink among large ones, where a seek is cheaper.
const BATCH_PER_RESULT: usize = 8;
const SEPARATOR_BYTES_MAX: usize = 64;
const CONTAINS_BYTES_MAX: usize = 1_024;

/// The query parameters of a request that lists keys.
#[derive(Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct KeysQuery {
    /// List only keys that begin with this text.
    #[param(example = "config/")]
    prefix: Option<String>,
    /// Group the keys that have this text after the prefix: `prefixes` gets one element for each
    /// group, and `keys` gets the other keys. At most 64 bytes.
    #[param(example = "/")]
    separator: Option<String>,
    /// List only keys that contain this text, in upper or lower case. One request examines at most
    /// 50,000 keys, so a page can be empty and still have a cursor. Not together with `separator`.
    contains: Option<String>,
    /// The maximum number of keys and prefixes on the page, 1 to 1,000. The default is 100. A page
    /// ends earlier after 4 MiB of keys, or after a second.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 1000)]
    limit: Option<String>,
    /// The `cursor` of the previous page. Use the same `prefix`, `separator` and `contains`.
    cursor: Option<String>,
    /// Only for consistent entries, whose route describes it.
    #[param(ignore)]
    pub(crate) stale: Option<String>,
}

/// Which keys are listed. An empty text has no effect.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Filter {
    prefix: String,
    separator: String,
    /// In lower case.
    contains: String,
}

#[derive(Serialize, Deserialize)]
struct Cursor {
    filter: Filter,
    after: Binary,
}

/// Where a batch begins.
pub(crate) enum Seek<'a> {
    /// At the first key with the prefix.
    Start,
    /// Behind this key.
    AfterKey(&'a [u8]),
    /// Behind all keys that begin with these bytes. The last byte is below 255.
    AfterFolder(&'a [u8]),
}

enum Stage {
    /// The next batch has at most this many keys.
    Reading(usize),
    /// The page is complete, and more keys follow.
    Paused,
    /// No key is left.
    Ended,
}

/// A page of keys in the making.
pub(crate) struct KeyPager {
    filter: Filter,
    limit: usize,
    stage: Stage,
    /// The last key or folder that was examined.
    after: Option<Vec<u8>>,
    examined: usize,
    examined_bytes: usize,
    began: Instant,
    page: KeyPage,
}

impl KeyPager {
    pub(crate) fn new(query: KeysQuery) -> Result<Self, Refusal> {
        let limit = listing::limit(query.limit.as_deref())?;
        let separator = bounded("separator", query.separator, SEPARATOR_BYTES_MAX)?;
        let contains = bounded("contains", query.contains, CONTAINS_BYTES_MAX)?;
        if !separator.is_empty() && !contains.is_empty() {
            let detail = "contains searches all keys with the prefix: leave separator out";
            return Err(Refusal::new(Code::BadParameter, detail));
        }
        let filter = Filter {
            prefix: query.prefix.unwrap_or_default(),
            separator,
            contains: lower_case(&contains),
        };
        let after = query.cursor.map(|text| filter.place(&text)).transpose()?;
        Ok(Self {
            filter,
            limit,
            stage: Stage::Reading(BATCH_MAX.min(limit + 1)),
            after,
            examined: 0,
            examined_bytes: 0,
            began: Instant::now(),
            page: KeyPage::default(),
        })
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.filter.prefix
    }

    /// Where the next batch begins, and how many keys it needs. `None` if the page is complete.
    pub(crate) fn next_batch(&self) -> Option<(Seek<'_>, usize)> {
        let Stage::Reading(keys) = self.stage else {
            return None;
        };
        let seek = self.after.as_deref().map_or(Seek::Start, |after| {
            let folder = self.filter.folder(after);
            folder.map_or(Seek::AfterKey(after), Seek::AfterFolder)
        });
        Some((seek, keys))
    }

    /// Takes a batch of sorted keys that begin with the prefix. `more` says whether keys follow it.
    pub(crate) fn take<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>, more: bool) {
        let examined_before = self.examined;
        for key in keys {
            let folder = self.filter.folder(key);
            if folder.is_some() && folder == self.after.as_deref() {
                continue;
            }
            if self.is_full() {
                self.stage = Stage::Paused;
                return;
            }
            self.examined += 1;
            self.examined_bytes += key.len();
            let name = folder.unwrap_or(key);
            let text = key_text(name);
            if folder.is_some() {
                self.page.prefixes.push(text);
            } else if self.filter.passes(&text) {
                self.page.keys.push(text);
            }
            name.clone_into(self.after.get_or_insert_default());
        }
        let batch = (self.examined - examined_before) * BATCH_PER_RESULT;
        self.stage = match more {
            false => Stage::Ended,
            true if self.began.elapsed() > TIME_MAX => Stage::Paused,
            true if self.is_full() => Stage::Reading(1),
            true => Stage::Reading(batch.clamp(1, BATCH_MAX)),
        };
    }

    pub(crate) fn into_page(self) -> KeyPage {
        let (mut page, filter) = (self.page, self.filter);
        if let (Stage::Paused, Some(after)) = (self.stage, self.after) {
            let after = Binary(after);
            page.cursor = Some(listing::encode(&Cursor { filter, after }));
        }
        page
    }

    fn is_full(&self) -> bool {
        self.page.keys.len() + self.page.prefixes.len() == self.limit
            || self.examined == EXAMINED_MAX
            || self.examined_bytes >= PAGE_BYTES
    }
}

impl Filter {
    /// The beginning of `key`, up to and including the first separator after the prefix.
    fn folder<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let (skipped, separator) = (self.prefix.len(), self.separator.as_bytes());
        if separator.is_empty() {
            return None;
        }
        let mut parts = key.get(skipped..)?.windows(separator.len());
        let at = parts.position(|part| part == separator)?;
        Some(&key[..skipped + at + separator.len()])
    }

    fn passes(&self, key: &str) -> bool {
        self.contains.is_empty() || lower_case(key).contains(&self.contains)
    }

    /// The key or folder behind which a cursor continues.
    fn place(&self, cursor: &str) -> Result<Vec<u8>, Refusal> {
        let cursor = listing::decode(cursor).filter(|it: &Cursor| {
            it.filter == *self && it.after.0.starts_with(self.prefix.as_bytes())
        });
        cursor.map(|it| it.after.0).ok_or_else(|| {
            let detail = "the cursor does not belong to this listing: pass the same prefix, separator and contains, or start again without it";
            Refusal::new(Code::BadCursor, detail)
        })
    }
}

/// Unlike [`str::to_lowercase`], converts a letter in the same way at every place in a word.
fn lower_case(text: &str) -> String {
    match text.is_ascii() {
        true => text.to_ascii_lowercase(),
        false => text.chars().flat_map(char::to_lowercase).collect(),
    }
}

fn bounded(name: &str, text: Option<String>, bytes_max: usize) -> Result<String, Refusal> {
    let text = Some(text.unwrap_or_default()).filter(|text| text.len() <= bytes_max);
    text.ok_or_else(|| {
        let detail = format!("{name} can have at most {bytes_max} bytes");
        Refusal::new(Code::BadParameter, detail)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// One page of these sorted keys, and how many of them were read for it.
    fn page(keys: &[String], query: KeysQuery) -> (KeyPage, usize) {
        let (mut pager, mut read) = (KeyPager::new(query).unwrap(), 0);
        while let Some((seek, most)) = pager.next_batch() {
            let from = keys.partition_point(|key| match seek {
                Seek::Start => false,
                Seek::AfterKey(it) => key.as_bytes() <= it,
                Seek::AfterFolder(it) => key.as_bytes() < it || key.as_bytes().starts_with(it),
            });
            let batch = &keys[from..keys.len().min(from + most)];
            read += batch.len();
            pager.take(batch.iter().map(String::as_bytes), from + most < keys.len());
        }
        (pager.into_page(), read)
    }

    fn folders() -> Vec<String> {
        let key = |n| format!("{:02}/{:04}", n / 3_000, n % 3_000);
        (0..60_000).map(key).collect()
    }

    #[test]
    fn a_page_of_folders_reads_few_of_their_keys() {
        let query = KeysQuery {
            separator: Some("/".into()),
            limit: Some("20".into()),
            ..KeysQuery::default()
        };
        let (page, read) = page(&folders(), query);
        assert_eq!((page.prefixes.len(), page.cursor), (20, None));
        assert!(read < 200, "{read}");
    }

    #[test]
    fn a_search_pauses_after_a_bounded_number_of_keys_and_goes_on_there() {
        let search = |cursor| KeysQuery {
            contains: Some("19/2999".into()),
            cursor,
            ..KeysQuery::default()
        };
        let (first, read) = page(&folders(), search(None));
        assert!(first.keys.is_empty() && read <= EXAMINED_MAX + BATCH_MAX);
        let (second, _) = page(&folders(), search(first.cursor));
        assert_eq!((second.keys, second.cursor), (vec!["19/2999".into()], None));
    }

    #[test]
    fn a_cursor_cannot_lead_out_of_its_prefix() {
        let filter = || Filter {
            prefix: "b/".into(),
            separator: String::new(),
            contains: String::new(),
        };
        let cursor = |after: &str| {
            let (filter, after) = (filter(), Binary(after.into()));
            listing::encode(&Cursor { filter, after })
        };
        assert!(filter().place(&cursor("b/1")).is_ok());
        assert!(filter().place(&cursor("a")).is_err());
    }
}
