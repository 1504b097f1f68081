//! History: the route that says who changed what and when, and what was there before.

use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dui_client::history::{HistoryPage, PastVersion};
use dui_client::{Binary, Code, ConsistentEntry, Problem, parse_duration, rfc3339};
use dui_kv::history::{Ask, Cause, Gap, LIMIT_MAX, Moment, Page, Version};
use serde::Deserialize;
use utoipa::IntoParams;

use super::call::unread;
use super::convert::{lease_id, number};
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::extract::Query;
use crate::exchange::in_flight::InFlight;
use crate::exchange::key_text::key_text;
use crate::exchange::openapi::{AgreedReads, Always};
use crate::exchange::refusal::Refusal;
use crate::exchange::target::MaybeTarget;
use crate::shared::entry_json::value_bytes;

const LIMIT: u32 = 20;
/// The JSON of a version without its key and its value.
const REST_BYTES: usize = 512;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct HistoryQuery {
    /// Only this key.
    #[expect(dead_code, reason = "decoded by `target`, byte for byte")]
    key: Option<String>,
    /// Only keys that begin with this text.
    prefix: Option<String>,
    /// List the entries of one moment instead: a revision (0 is the newest), `@` and a Unix time in
    /// ms, or a duration before now, such as `10m`. For further pages, pass the `revision` of the first.
    at: Option<String>,
    /// The maximum number of versions on the page. The default is 20. A page ends earlier at 1 MiB.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 1000)]
    limit: Option<String>,
    /// The `cursor` of the previous page.
    cursor: Option<String>,
}

/// The changes of a key or a prefix, newest first, with time and caller.
///
/// A client gets the changes of those keys that it may read. With `at`, it must be allowed to read all.
#[utoipa::path(
    get, path = "/v1/consistent:history", operation_id = "listHistory", tag = "consistent", params(HistoryQuery),
    responses(
        (status = 200, body = HistoryPage, description = "A page of versions"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_key`, `bad_parameter`, `bad_cursor`"),
        (status = 410, body = Problem, content_type = "application/problem+json", description = "`compacted`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    MaybeTarget(key): MaybeTarget,
    Query(query): Query<HistoryQuery>,
    in_flight: InFlight,
) -> Result<Json<HistoryPage>, Refusal> {
    let bad = |detail| Refusal::new(Code::BadParameter, detail);
    if key.is_some() && query.prefix.is_some() {
        return Err(bad("pass either key or prefix"));
    }
    let forms = "at must be a revision, @ and a Unix time in ms, or a duration such as 10m";
    let at = query.at.map(|it| moment(&it).ok_or_else(|| bad(forms)));
    let limit = query.limit.map_or(Some(LIMIT), |it| it.parse().ok());
    let limit = limit.filter(|it| (1..=LIMIT_MAX).contains(it));
    let cursor = URL_SAFE_NO_PAD
        .decode(query.cursor.unwrap_or_default())
        .ok();
    let cursor = cursor
        .filter(|it| at.is_some() || it.is_empty() || dui_kv::history::place_of(it).is_some());
    let ask = Ask {
        is_prefix: key.is_none(),
        key: key
            .map(|it| it.as_str().into())
            .or(query.prefix)
            .unwrap_or_default(),
        at: at.transpose()?,
        limit: limit.ok_or_else(|| bad("limit must be a number from 1 to 1000"))?,
        cursor: cursor
            .ok_or_else(|| Refusal::new(Code::BadCursor, "pass the cursor of the previous page"))?,
    };
    let page = in_flight
        .counting(&app.service())
        .history(ask)
        .await
        .map_err(unread)?;
    let size = |it: &Version| REST_BYTES + value_bytes(&it.key) + value_bytes(&it.value);
    in_flight
        .answer_more(page.versions.iter().map(size).sum())
        .await?;
    history_page(page)
        .map(Json)
        .map_err(|(code, detail)| Refusal::new(code, detail))
}

fn moment(text: &str) -> Option<Moment> {
    Some(match (text.strip_prefix('@'), text.parse()) {
        (Some(ms), _) => Moment::UnixMs(ms.parse().ok()?),
        (None, Ok(revision @ 0..)) => Moment::Revision(revision),
        _ => Moment::AgoMs(parse_duration(text)?.as_millis().try_into().ok()?),
    })
}

/// A page of a node or of a backup as this API shows it, or why its moment cannot be read.
pub fn history_page(page: Page) -> Result<HistoryPage, (Code, String)> {
    if page.gap.is_some() {
        return Err(explain(&page));
    }
    Ok(HistoryPage {
        versions: page.versions.into_iter().map(version).collect(),
        revision: number(page.revision),
        cursor: Some(URL_SAFE_NO_PAD.encode(page.cursor)).filter(|it| !it.is_empty()),
        oldest_revision: number(page.oldest),
    })
}

fn explain(page: &Page) -> (Code, String) {
    let Page {
        oldest, revision, ..
    } = page;
    let times = page.oldest_ms.map_or("it has no times".into(), |it| {
        format!("its times to {}", rfc3339(it))
    });
    let past = match oldest {
        1 => "the older changes have no times: choose a revision of \"dui history\"".into(),
        _ => format!(
            "the history reaches back only to revision {oldest}, and {times}: choose a revision of \
             \"dui history\", or use an older backup with \"dui revert --from BACKUP\""
        ),
    };
    let future = format!("that is in the future: the newest revision is {revision}");
    let clocks = "a leader's clock was wrong, so later changes have earlier times: choose a \
                  revision of \"dui history\"";
    match page.gap() {
        Gap::Past => (Code::Compacted, past),
        Gap::Future => (Code::BadParameter, future),
        Gap::Clocks => (Code::BadParameter, clocks.into()),
    }
}

fn version(it: Version) -> PastVersion {
    let cause = match it.cause() {
        Cause::Write => "write",
        Cause::LeaseRevoked => "lease_revoked",
        Cause::LeaseExpired => "lease_expired",
    };
    PastVersion {
        key_base64: str::from_utf8(&it.key)
            .is_err()
            .then(|| Binary(it.key.to_vec())),
        entry: ConsistentEntry {
            key: key_text(&it.key),
            value: it.value.to_vec().into(),
            revision: number(it.revision),
            create_revision: number(it.create_revision),
            version: number(it.version),
            lease: (it.lease != 0).then(|| lease_id(it.lease)),
        },
        at: it.at_ms.map(rfc3339),
        by: Some(it.caller).filter(|it| !it.is_empty()),
        cause: it.at_ms.map(|_| cause.into()),
        flags: it.flags.map(|it| it.to_string()),
        held: it.is_held,
    }
}
