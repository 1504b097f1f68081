//! Versions: the route that lists the earlier values of a key.
//!
//! The version before one with the revision N is the entry at the revision N - 1. So a page is a
//! series of ordinary reads, which a leader of any release answers and judges.

use axum::extract::State;
use dui_client::{Code, Problem, VersionList};
use dui_kv::RangeRequest;
use serde::Deserialize;
use utoipa::IntoParams;

use super::series::Series;
use super::{convert, unknown};
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::extract::Query;
use crate::exchange::in_flight::InFlight;
use crate::exchange::listing::PAGE_BYTES;
use crate::exchange::openapi::{AgreedReads, Always};
use crate::exchange::refusal::Refusal;
use crate::exchange::target::MaybeTarget;

const LIMIT: i64 = 20;
const LIMIT_MAX: i64 = 100;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct VersionsQuery {
    /// The key: 1 to 1,024 bytes of UTF-8, percent-encoded.
    #[param(value_type = String, required = true)]
    #[expect(dead_code, reason = "decoded by `target`, byte for byte")]
    key: Option<String>,
    /// The maximum number of versions on the page, 1 to 100. The default is 20. A page ends
    /// earlier if its entries exceed 4 MiB.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 100)]
    limit: Option<String>,
    /// List only versions with a lower revision. For the next page, pass the revision of the last
    /// version of this page.
    #[param(value_type = Option<u64>, minimum = 1)]
    before: Option<String>,
}

/// The versions of a key since it was last created, newest first.
#[utoipa::path(
    get, path = "/v1/consistent:versions", operation_id = "listVersions", tag = "consistent", params(VersionsQuery),
    responses(
        (status = 200, body = VersionList, description = "A page of versions"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_key`, `bad_parameter`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    MaybeTarget(key): MaybeTarget,
    Query(query): Query<VersionsQuery>,
    in_flight: InFlight,
) -> Result<Json<VersionList>, Refusal> {
    let key = key.ok_or_else(|| Refusal::new(Code::BadKey, "the key is missing: pass ?key=KEY"))?;
    let limit = number("limit", query.limit, LIMIT_MAX)?.unwrap_or(LIMIT);
    let mut before = number("before", query.before, i64::MAX)?.unwrap_or(i64::MAX);
    let mut series = Series::new(in_flight.counting(&app.service()), false);
    let at = |revision, keys_only| RangeRequest {
        revision,
        keys_only,
        ..convert::range(key.as_str(), false)
    };
    let newest = series.read(at(0, false)).await?;
    let newest = newest.and_then(|mut read| read.kvs.pop());
    let newest = newest.ok_or_else(|| unknown(&key))?;
    let created = newest.fields().create_revision;
    let mut newest = Some(newest).filter(|it| it.mod_revision() < before);
    let (mut list, mut bytes) = (VersionList::default(), 0);
    while before > created {
        let is_full = list.versions.len() as i64 == limit || bytes >= PAGE_BYTES;
        let version = match newest.take() {
            Some(newest) => Some(newest),
            None => {
                let read = series.read(at(before - 1, is_full)).await?;
                read.and_then(|mut read| read.kvs.pop())
            }
        };
        // An entry that was adopted from another store can lack versions without a compaction.
        let Some(version) = version.filter(|it| it.fields().create_revision == created) else {
            list.compacted = true;
            break;
        };
        if is_full {
            list.more = true;
            break;
        }
        let size = convert::json_bytes(&version);
        in_flight.answer_more(size).await?;
        bytes += size;
        before = version.mod_revision();
        list.versions.push(convert::entry(version));
    }
    Ok(Json(list))
}

fn number(name: &str, text: Option<String>, max: i64) -> Result<Option<i64>, Refusal> {
    let parse = |text: String| {
        let number = text.parse().ok().filter(|it| (1..=max).contains(it));
        number.ok_or_else(|| {
            let detail = format!("{name} must be a number from 1 to {max}");
            Refusal::new(Code::BadParameter, detail)
        })
    };
    text.map(parse).transpose()
}
