//! Holdings: the routes with which a program keeps all its leases and locks at once.

use std::convert::Infallible;

use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use axum::response::sse::Event as Message;
use dui_client::holdings::{FailedLease, FailedLeases, HOLDINGS_MAX, Holdings};
use dui_client::{Code, Problem};
use dui_node::service::holding::{Failed, Failure, Holding};
use futures_util::{StreamExt, stream};

use super::call::unread;
use super::convert::{lease, lease_id, revision};
use crate::access::auth::Principal;
use crate::access::permit::Permit;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::body::Body;
use crate::exchange::in_flight::InFlight;
use crate::exchange::openapi::{AgreedReads, Always};
use crate::exchange::refusal::{Refusal, short};
use crate::server::connection::{Connection, end_of_client, end_of_server};
use crate::watch::{pulsing, too_many_watchers};

/// Has room for the most locks, with names of 750 bytes.
pub(crate) const BODY_BYTES_MAX: usize = 8 << 20;
/// Above the longest name of a lock, with the id of a lease.
const KEY_BYTES_MAX: usize = 1_024;

/// Renew up to 10,000 leases, and check that their locks are still held.
///
/// Each lease that the response does not list is renewed. A body of up to 16 KiB never waits behind
/// other requests.
#[utoipa::path(
    post, path = "/v1/leases:renew", operation_id = "renewLeases", tag = "consistent",
    request_body = Holdings,
    responses(
        (status = 200, body = FailedLeases, description = "The leases that are not renewed, or have lost their lock"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_request`, `bad_parameter`, `bad_key`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn renew(
    State(app): State<App>,
    Body(body): Body,
) -> Result<Json<FailedLeases>, Refusal> {
    let holdings = parse(&body)?;
    let failed = app.service().renew_holdings(&holdings).await;
    let failed = failed.map_err(unread)?.into_iter().map(shown).collect();
    Ok(Json(FailedLeases { failed }))
}

/// Learn at once when one of up to 10,000 locks is lost.
///
/// The response is a stream of Server-Sent Events. The node renews the leases once, and sends the
/// event `failed` for each element of the response of `POST /v1/leases:renew`. Later it sends that
/// event when the key of a lock is deleted. The stream can end at any time, so go on renewing.
#[utoipa::path(
    post, path = "/v1/leases:watch", operation_id = "watchLeases", tag = "consistent",
    request_body = Holdings,
    responses(
        (status = 200, body = String, content_type = "text/event-stream", description = "The stream"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_request`, `bad_parameter`, `bad_key`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn watch(
    State(app): State<App>,
    client: Principal,
    in_flight: InFlight,
    connection: Option<Extension<Connection>>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<impl IntoResponse, Refusal> {
    let holdings = parse(&body)?;
    drop(body);
    let slot = app.open_stream(in_flight.into_client());
    let slot = slot.map_err(too_many_watchers)?;
    let news = app.service().watch_holdings(holdings).await;
    let news = news.map_err(unread)?;
    let mut connection = connection.map(|Extension(connection)| connection);
    let stage = connection.as_ref().map(|it| it.stage.clone());
    stage.iter().for_each(|stage| stage.endless());
    let mut permit = Permit::new(&app, client);
    let end = async move {
        let _slot = slot;
        tokio::select! {
            () = end_of_server(&mut connection) => {}
            () = end_of_client(stage) => {}
            () = permit.revoked() => {}
        }
    };
    let messages = stream::unfold(news, async |mut news| {
        let failed = shown(news.next().await?.ok()?);
        let message = Message::default().event("failed").json_data(failed);
        Some((message.ok()?, news))
    });
    // The comment sends the head of the response on its way.
    let messages = stream::iter([Message::DEFAULT_KEEP_ALIVE]).chain(messages.take_until(end));
    Ok(pulsing(&headers, messages.map(Ok::<_, Infallible>)))
}

fn parse(body: &[u8]) -> Result<Vec<Holding>, Refusal> {
    let Holdings { leases } = serde_json::from_slice(body).map_err(|why| {
        let detail = format!("the body is no list of leases: {}", short(&why.to_string()));
        Refusal::new(Code::BadRequest, detail)
    })?;
    if leases.len() > HOLDINGS_MAX {
        let detail = format!("a request names at most {HOLDINGS_MAX} leases: send several");
        return Err(Refusal::new(Code::BadRequest, detail));
    }
    let holding = |it: dui_client::holdings::Holding| {
        let (key, token) = match (it.key, it.token) {
            (None, None) => Default::default(),
            (Some(key), Some(token)) if (1..=KEY_BYTES_MAX).contains(&key.len()) => (key, token),
            _ => {
                let detail = "send both the key and the token that came with the lock, or neither";
                return Err(Refusal::new(Code::BadKey, detail));
            }
        };
        Ok(Holding {
            lease: lease(&it.id)?,
            key: key.into(),
            token: revision(token),
        })
    };
    leases.into_iter().map(holding).collect()
}

fn shown((lease, failure): Failed) -> FailedLease {
    let code = match failure {
        Failure::LeaseEnded => Code::UnknownLease,
        Failure::KeyDeleted => Code::LockLost,
        Failure::Forbidden => Code::RoleTooLow,
    };
    FailedLease {
        id: lease_id(lease),
        code: code.as_str().into(),
    }
}
