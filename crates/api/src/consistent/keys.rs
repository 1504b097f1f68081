//! Keys: the routes that list and count the keys of consistent entries, without their values.

use axum::extract::State;
use dui_client::{KeyCount, KeyPage, Problem};
use dui_kv::{RangeRequest, Record, SortOrder, SortTarget};
use serde::Deserialize;
use utoipa::IntoParams;

use super::call::unread;
use super::convert;
use super::series::Series;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::extract::{Query, switch};
use crate::exchange::in_flight::InFlight;
use crate::exchange::key_pager::{KeyPager, KeysQuery, Seek};
use crate::exchange::openapi::{AgreedReads, Always};
use crate::exchange::refusal::Refusal;

/// A page of the keys of consistent entries, without their values.
///
/// With `separator`, the cost depends on the size of the page, and not on the number of keys. A
/// page reflects every write that was complete before the request, and maybe later ones. So a
/// cursor stays valid after a compaction.
#[utoipa::path(
    get, path = "/v1/consistent:keys", operation_id = "listConsistentKeys", tag = "consistent",
    params(KeysQuery, ("stale" = Option<bool>, Query, description = "The same as for `/v1/consistent/{key}`")),
    responses(
        (status = 200, body = KeyPage, description = "A page of keys and prefixes"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    Query(query): Query<KeysQuery>,
    in_flight: InFlight,
) -> Result<Json<KeyPage>, Refusal> {
    let stale = switch("stale", query.stale.as_deref())?;
    let mut pager = KeyPager::new(query)?;
    let mut series = Series::new(in_flight.counting(&app.service()), stale);
    while let Some((seek, most)) = pager.next_batch() {
        let mut request = RangeRequest {
            limit: most as i64,
            keys_only: true,
            ..convert::range(pager.prefix(), true)
        };
        match seek {
            Seek::Start => {}
            Seek::AfterKey(key) => request.key = [key, &[0]].concat(),
            Seek::AfterFolder(folder) => request.key = dui_kv::Span::prefix(folder).end,
        }
        // The newest revision is never compacted.
        let read = series.read(request).await?.unwrap_or_default();
        pager.take(read.kvs.iter().map(Record::key), read.more);
    }
    Ok(Json(pager.into_page()))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct CountQuery {
    /// Count only keys that begin with this text.
    #[param(example = "config/")]
    prefix: Option<String>,
    /// The same as for `/v1/consistent/{key}`.
    #[param(value_type = Option<bool>)]
    stale: Option<String>,
    /// If `true`, the response also has `revision` and `newest_revision`. A copy with the same count
    /// and the same newest revision is current. The cost grows with the number of entries.
    #[param(value_type = Option<bool>)]
    newest: Option<String>,
}

/// The number of consistent entries.
#[utoipa::path(
    get, path = "/v1/consistent:count", operation_id = "countConsistent", tag = "consistent", params(CountQuery),
    responses(
        (status = 200, body = KeyCount, description = "The number of entries"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn count(
    State(app): State<App>,
    Query(query): Query<CountQuery>,
) -> Result<Json<KeyCount>, Refusal> {
    let with_newest = switch("newest", query.newest.as_deref())?;
    let mut request = RangeRequest {
        count_only: !with_newest,
        serializable: switch("stale", query.stale.as_deref())?,
        ..convert::range(query.prefix.as_deref().unwrap_or_default(), true)
    };
    if with_newest {
        (request.limit, request.keys_only) = (1, true);
        request.set_sort_target(SortTarget::Mod);
        request.set_sort_order(SortOrder::Descend);
    }
    let (read, revision) = app.service().range(request).await.map_err(unread)?;
    let mut answer = KeyCount::default();
    answer.count = read.count as u64;
    if with_newest {
        let newest = read.kvs.first().map_or(0, Record::mod_revision);
        answer.newest_revision = Some(convert::number(newest));
        answer.revision = Some(convert::number(revision));
    }
    Ok(Json(answer))
}
