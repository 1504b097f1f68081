//! Pages: one page of the list of shared entries.
//!
//! A client sends a *cursor* to get the next page. The cursor contains the last key of the previous
//! page. So the cursor is valid on every node, even if entries are written between two requests.
//! The cursor also contains the key prefix of the listing, and is not valid for another prefix.

use axum::response::{IntoResponse, Response};
use dui_client::Code;
use serde::{Deserialize, Serialize};

use super::entry_json::{EntryJson, json_bytes};
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::in_flight::InFlight;
use crate::exchange::listing::{self, PAGE_BYTES};
use crate::exchange::refusal::Refusal;

/// The parameters of a request that lists entries.
#[derive(Debug, Default)]
pub(crate) struct Wanted {
    pub(crate) prefix: String,
    pub(crate) limit: Option<String>,
    pub(crate) cursor: Option<String>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Cursor {
    cluster: String,
    prefix: String,
    after: String,
}

/// The page, in the JSON format of [`EntryList`](dui_client::EntryList). Each entry is
/// copied only when it is serialized.
#[derive(Serialize)]
struct Page<'a> {
    entries: Vec<EntryJson<'a>>,
    cursor: Option<String>,
}

/// Reads the requested page.
pub(crate) async fn page(
    app: &App,
    wanted: Wanted,
    in_flight: &InFlight,
) -> Result<Response, Refusal> {
    let Wanted {
        prefix,
        limit,
        cursor,
    } = wanted;
    let limit = listing::limit(limit.as_deref())?;
    let cluster = ask(app.handle().this()).await?.cluster.to_string();
    let after = match cursor {
        None => None,
        Some(text) => Some(place(&text, &cluster, &prefix)?),
    };
    // Read one entry more than `limit`, to find out whether there is another page.
    let page = ask(app.handle().page(prefix.clone(), after, limit + 1)).await?;
    let mut bytes = 0;
    let fits = page.entries.iter().take(limit).take_while(|entry| {
        let first = bytes == 0;
        bytes += entry.as_bytes().len();
        first || bytes <= PAGE_BYTES
    });
    let taken = fits.count();
    let entries = &page.entries[..taken];
    in_flight
        .answer_more(entries.iter().map(json_bytes).sum())
        .await?;
    let cursor = (taken < page.entries.len()).then(|| {
        let after = entries.last().map(|entry| entry.key().to_owned());
        let after = after.unwrap_or_default();
        listing::encode(&Cursor {
            cluster,
            prefix,
            after,
        })
    });
    let entries = entries.iter().map(|entry| EntryJson(entry, page.at_ms));
    let entries = entries.collect();
    Ok(Json(Page { entries, cursor }).into_response())
}

fn place(text: &str, cluster: &str, prefix: &str) -> Result<String, Refusal> {
    let refused = |detail: String| Refusal::new(Code::BadCursor, detail);
    let cursor: Option<Cursor> = listing::decode(text);
    let cursor =
        cursor.ok_or_else(|| refused("the cursor is not valid: start again without one".into()))?;
    if cursor.cluster != cluster {
        let of: String = cursor.cluster.chars().take(64).collect();
        return Err(refused(format!(
            "the cursor belongs to cluster '{of}', but this cluster is '{cluster}': start again \
             without it"
        )));
    }
    if cursor.prefix != prefix {
        return Err(refused(
            "the cursor belongs to another prefix: pass the same prefix as for the first page"
                .into(),
        ));
    }
    Ok(cursor.after)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_cursor_leads_on_where_it_comes_from_and_nowhere_else() {
        let cursor = Cursor {
            cluster: "blue".into(),
            prefix: "a/".into(),
            after: "a/ü\0".into(),
        };
        let text = listing::encode(&cursor);
        assert_eq!(place(&text, "blue", "a/").unwrap(), "a/ü\0");
        for (text, cluster, prefix) in [
            (&*text, "green", "a/"),
            (&text, "blue", "b/"),
            ("garbage", "blue", "a/"),
            ("", "blue", "a/"),
        ] {
            let refusal = place(text, cluster, prefix).unwrap_err();
            assert!(refusal.problem().is(Code::BadCursor), "{text}");
        }
    }
}
