//! Handler: checks that the client has the required role, and then forwards its request to etcd's
//! API.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use dui_client::Code;
use dui_etcd::{Access, Caller, Etcd, Length, in_json};
use dui_node::{Buffer, Priority};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::answer::{Answer, Client, Slots};
use super::call::{Call, Protocol};
use super::received::Received;
use crate::access::auth::{Principal, Role};
use crate::access::permission::check_role;
use crate::access::sender::{client, identity, peer};
use crate::app::App;
use crate::exchange::body;
use crate::exchange::in_flight::InFlight;
use crate::exchange::refusal::Refusal;
use crate::server::connection::Connection;
use crate::watch::too_many_watchers;

/// How long a request to the JSON gateway waits for a free slot if too many requests are open.
const TURN_MAX: Duration = Duration::from_secs(10);

/// Answers this request.
pub(crate) async fn handle(
    app: &App,
    mut call: Call,
    request: Request,
) -> Result<Response, Refusal> {
    let request = match may_narrow(&call, &request)? {
        // This is rare, so its future must not enlarge that of every call.
        true => Box::pin(narrow(&mut call, request)).await?,
        false => request,
    };
    let Call {
        protocol,
        access,
        length,
        priority,
        ..
    } = call;
    let command = match needs(access) {
        Some(role) => check_role(app, role, (role == Role::Admin).then_some("etcd"), &request)?,
        None => None,
    };
    let client = (length != Length::Short).then(|| Client {
        app: app.clone(),
        principal: request.extensions().get::<Principal>().cloned(),
        connection: request.extensions().get::<Connection>().cloned(),
    });
    let in_flight = InFlight::of(request.extensions());
    let mut slots = Slots::default();
    let is_limited = protocol == Protocol::Json && priority == Priority::Normal;
    if is_limited
        && access != Access::Anyone
        && let Some(turns) = app.gateway()
    {
        slots.request = Some(turn(turns.clone()).await?);
    }
    // `Etcd` needs the client for its share of the memory, and the address for a login.
    let consumer = in_flight.clone().and_then(InFlight::into_client);
    let address = peer(&request);
    let etcd = app.etcd().for_caller(Caller { consumer, address });
    let etcd = etcd
        .acting_for(identity(request.extensions()))
        .with_priority(priority);
    let bytes_max = app.handle().request_limits().message_bytes();
    let request = request.map(|body| Received::new(body, call, in_flight.clone(), bytes_max));
    let answering = async {
        match protocol {
            Protocol::Grpc => etcd.grpc(request).await,
            Protocol::Json => Box::pin(etcd.json(request)).await,
        }
    };
    let response = match (length, &client) {
        // Cancel the request if the client disconnects. Otherwise the request could
        // later acquire a lock for a client that is gone.
        (Length::Long, Some(client)) => tokio::select! {
            response = answering => response,
            why = client.clone().end() => match protocol {
                Protocol::Grpc => why.into_http(),
                Protocol::Json => in_json(&why),
            },
        },
        _ => answering.await,
    };
    if let Some(command) = command {
        command.ended(result(&response));
    }
    let is_stream = length == Length::Stream && response.body().size_hint().exact().is_none();
    let Some(client) = client.filter(|_| is_stream) else {
        return Ok(response.map(Body::new));
    };
    // The response is a stream. With HTTP/1.1, each stream occupies a connection. So a
    // stream of the JSON gateway counts towards the limit for open streams, unless it renews.
    if let Some(consumer) = in_flight.clone().map(InFlight::into_client) {
        let slot = match is_limited {
            true => app.open_stream(consumer),
            false => app.open_grpc_stream(consumer),
        };
        slots.stream = Some(slot.map_err(too_many_watchers)?);
    }
    // If the request may have changed something, the client must get the response, even
    // a very large one. So only responses to reads are charged to the memory budget.
    let in_flight = in_flight.filter(|_| call.reads() && client.principal.is_some());
    Ok(response.map(|body| {
        let answer = Answer::new(body, protocol, in_flight, client, slots);
        Body::new(answer)
    }))
}

/// Whether the client's role is too low for the method, but the request may change nothing.
fn may_narrow(call: &Call, request: &Request) -> Result<bool, Refusal> {
    let Some(role) = needs(call.access) else {
        return Ok(false);
    };
    let is_allowed = client(request.extensions())?.role() >= role;
    // If a method is a write even with an empty body, it is a write with every body.
    Ok(!is_allowed && Etcd::only_reads(request.uri().path(), &Bytes::new()))
}

/// Reads the body, and lowers the required role to `read` if this request changes nothing.
async fn narrow(call: &mut Call, request: Request) -> Result<Request, Refusal> {
    let (head, body) = request.into_parts();
    let in_flight = InFlight::of(&head.extensions);
    let mut parts = body::Parts::of(Request::from_parts(head.clone(), body));
    let mut sent = Buffer::default();
    // This client cannot write, so it gets no turn among the writes.
    while let Some(part) = parts.next().await? {
        if let Some(in_flight) = &in_flight {
            in_flight.body_now(sent.len() + part.len())?;
        }
        sent.push(&part);
    }
    let body = Bytes::from(sent.into_vec());
    if Etcd::only_reads(head.uri.path(), &body) {
        call.access = Access::Read;
    }
    Ok(Request::from_parts(head, body.into()))
}

fn needs(access: Access) -> Option<Role> {
    match access {
        Access::Anyone => None,
        Access::Read => Some(Role::Read),
        Access::Write => Some(Role::Write),
        Access::Admin => Some(Role::Admin),
    }
}

/// Waits until the JSON gateway can accept another request.
async fn turn(turns: Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Refusal> {
    let turn = timeout(TURN_MAX, turns.acquire_owned()).await;
    turn.ok().and_then(Result::ok).ok_or_else(|| {
        let detail = "the JSON gateway has as many requests open as --max-concurrent-streams allows: close some, or use gRPC";
        Refusal::new(Code::TooManyRequests, detail)
    })
}

/// Describes the result of a command for the audit log.
fn result<B>(response: &Response<B>) -> String {
    let code = response.headers().get("grpc-status");
    match code.and_then(|code| code.to_str().ok()) {
        Some(code) if code != "0" => format!("grpc_{code}"),
        _ if response.status().is_success() => "done".into(),
        _ => format!("http_{}", response.status().as_u16()),
    }
}
