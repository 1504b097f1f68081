//! Keys: the routes that list and count the keys of shared entries, without their values.

use axum::extract::State;
use dui_client::{Code, KeyCount, KeyPage, Problem};
use dui_node::core::entry::KEY_BYTES_MAX;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::access::auth::Principal;
use crate::access::permission::check_prefix;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::extract::Query;
use crate::exchange::key_pager::{KeyPager, KeysQuery, Seek};
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;

/// A page of the keys of shared entries, without their values.
///
/// With `separator`, the cost depends on the size of the page, and not on the number of keys.
#[utoipa::path(
    get, path = "/v1/shared:keys", operation_id = "listSharedKeys", tag = "shared", params(KeysQuery),
    responses(
        (status = 200, body = KeyPage, description = "A page of keys and prefixes"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    Query(query): Query<KeysQuery>,
    client: Principal,
) -> Result<Json<KeyPage>, Refusal> {
    if query.stale.is_some() {
        let detail = "stale: only for consistent entries, leave it out";
        return Err(Refusal::new(Code::BadParameter, detail));
    }
    let mut pager = KeyPager::new(query)?;
    check_prefix(&app, &client, pager.prefix())?;
    while let Some((seek, most)) = pager.next_batch() {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let after = match seek {
            Seek::Start => None,
            Seek::AfterKey(key) => Some(text(key)),
            // No key in the folder sorts after this text, because none is as long.
            Seek::AfterFolder(it) => Some(text(it) + &"\u{10ffff}".repeat(KEY_BYTES_MAX / 4)),
        };
        let keys = ask(app.handle().shared_keys(pager.prefix().into(), after, most)).await?;
        pager.take(keys.iter().map(String::as_bytes), keys.len() == most);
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
}

/// The number of shared entries.
#[utoipa::path(
    get, path = "/v1/shared:count", operation_id = "countShared", tag = "shared", params(CountQuery),
    responses(
        (status = 200, body = KeyCount, description = "The number of entries"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        Always,
    )
)]
pub(crate) async fn count(
    State(app): State<App>,
    Query(query): Query<CountQuery>,
    client: Principal,
) -> Result<Json<KeyCount>, Refusal> {
    let prefix = query.prefix.unwrap_or_default();
    check_prefix(&app, &client, &prefix)?;
    let (mut answer, mut after) = (KeyCount::default(), None);
    loop {
        let (count, last) = ask(app.handle().count_shared(prefix.clone(), after)).await?;
        answer.count += count as u64;
        after = last;
        if after.is_none() {
            return Ok(Json(answer));
        }
    }
}
