//! Tie: revokes a lease as soon as the process of its holder has ended.
//!
//! The proof is that the holder's own kernel has closed a connection which the holder would never
//! close without a goodbye.
//!
//! ```text
//!   holder ── POST …/tie?from=its socket ──▶ node    another address: a proxy lies between
//!   holder ◀─────────── 101 ──────────────── node    its last bytes, and the end of TLS
//!   holder ── "+" ─────────────────────────▶ node    until now, any close is harmless
//!   holder ── "-", and FIN ────────────────▶ node    a goodbye: the ttl decides
//!   kernel ── FIN ─────────────────────────▶ node    the proof
//! ```
//!
//! A reset or a timeout proves nothing, because firewalls cause both. A process that dies with
//! unread bytes sends a reset too, so the node stays silent.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::header::{CONNECTION, UPGRADE};
use axum::http::{HeaderMap, StatusCode, Version};
use axum::response::IntoResponse;
use dui_client::tie::{ARM, PROTOCOL, SOURCE, keep_alive};
use dui_client::{Code, Problem};
use dui_node::Priority;
use dui_node::service::Service;
use serde::Deserialize;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use utoipa::IntoParams;

use super::convert::lease;
use super::lease::renew;
use crate::access::auth::Principal;
use crate::access::permit::Permit;
use crate::app::App;
use crate::exchange::extract::{Query, Segment};
use crate::exchange::in_flight::InFlight;
use crate::exchange::openapi::{AgreedReads, Always};
use crate::exchange::refusal::Refusal;
use crate::server::connection::Connection;
use crate::watch::too_many_watchers;

const ARM_MAX: Duration = Duration::from_secs(10);
/// For how long a revocation is repeated. Without a leader, the lease does not expire either.
const REVOKE_MAX: Duration = Duration::from_secs(60);
const REVOKE_AGAIN: Duration = Duration::from_millis(100);

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct TieQuery {
    /// The address and the port of the client's own socket.
    #[param(example = "10.0.0.9:40312")]
    from: String,
}

/// Tie a lease to the process that has opened this connection.
///
/// Use HTTP/1.1 with `Upgrade: dui-tie`. After the response, the connection carries plain bytes,
/// without TLS. Send `+`. If the connection then closes in order, the node revokes the lease. So a
/// living process must send `-` before it closes the connection. Go on renewing the lease.
#[utoipa::path(
    post, path = "/v1/leases/{id}/tie", operation_id = "tieLease", tag = "consistent",
    params(("id" = String, Path, description = "The id of the lease"), TieQuery),
    responses(
        (status = 101, description = "The node waits for `+`"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_request`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`not_direct`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn tie(
    State(app): State<App>,
    client: Principal,
    Segment(id): Segment,
    Query(query): Query<TieQuery>,
    in_flight: InFlight,
    connection: Option<Extension<Connection>>,
    (version, headers): (Version, HeaderMap),
) -> Result<impl IntoResponse, Refusal> {
    let id = lease(&id)?;
    let upgrades =
        version == Version::HTTP_11 && headers.get(UPGRADE).is_some_and(|it| it == PROTOCOL);
    let Some(Extension(connection)) = connection.filter(|_| upgrades) else {
        let detail = format!("a tie needs HTTP/1.1 and the header \"Upgrade: {PROTOCOL}\"");
        return Err(Refusal::new(Code::BadRequest, detail));
    };
    check_direct(&query.from, connection.peer)?;
    let slot = app.open_stream(in_flight.into_client());
    let slot = slot.map_err(too_many_watchers)?;
    renew(&app, id).await?;
    let (service, mut permit) = (app.service(), Permit::new(&app, client));
    let mut closing = connection.closing;
    connection.stage.upgrade(async move |socket| {
        let _slot = slot;
        let has_ended = tokio::select! {
            biased;
            has_ended = watch(socket, service.show_as_tied(id)) => has_ended.unwrap_or(false),
            () = closing.wait() => false,
            () = permit.revoked() => false,
        };
        if has_ended {
            let _ = timeout(REVOKE_MAX, revoke(service, id)).await;
        }
    });
    let headers = [(CONNECTION, "upgrade"), (UPGRADE, PROTOCOL)];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers))
}

/// Refuses a connection that may end at another socket than the client's own.
fn check_direct(from: &str, peer: SocketAddr) -> Result<(), Refusal> {
    let from: SocketAddr = from.parse().map_err(|_| {
        let detail = "from: expected IP:PORT of the client's own socket";
        Refusal::new(Code::BadParameter, detail)
    })?;
    let ip = peer.ip().to_canonical();
    let why = if (from.ip().to_canonical(), from.port()) != (ip, peer.port()) {
        format!("this node sees the client at {peer}, so a proxy or NAT lies between")
    } else if ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST {
        // Only the ports would differ, and one time in some thousands they do not.
        format!("a tunnel has {ip} at both ends, so connect from another address, such as {SOURCE}")
    } else {
        return Ok(());
    };
    let detail = format!("{why}: without a tie, the lease ends after its ttl");
    Err(Refusal::new(Code::NotDirect, detail))
}

/// Returns whether the holder has ended. `armed` runs for as long as that could be proven.
async fn watch<T>(mut socket: TcpStream, armed: impl Future<Output = T>) -> io::Result<bool> {
    keep_alive(&socket)?;
    if timeout(ARM_MAX, socket.read_u8()).await?? != ARM {
        return Ok(false);
    }
    let mut goodbye = [0];
    let read = tokio::select! {
        read = socket.read(&mut goodbye) => read?,
        _ = armed => return Ok(false),
    };
    // After a reset has been reported once, a read gives 0 too. But the socket then has no peer.
    Ok(read == 0 && socket.peer_addr().is_ok())
}

/// The leader judges this as any other revocation of the client.
async fn revoke(service: Service, id: i64) {
    let service = service.with_priority(Priority::Urgent);
    while service.revoke(id).await.is_err_and(|it| it.may_pass()) {
        sleep(REVOKE_AGAIN).await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::future::pending;

    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn only_an_orderly_end_without_a_goodbye_is_proof() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for sent in ["", "+", "+-", "-", "++"] {
            for resets in [false, true] {
                let address = listener.local_addr().unwrap();
                let mut holder = TcpStream::connect(address).await.unwrap();
                let (socket, _) = listener.accept().await.unwrap();
                holder.write_all(sent.as_bytes()).await.unwrap();
                if resets {
                    holder.set_zero_linger().unwrap();
                }
                drop(holder);
                let has_ended = watch(socket, pending::<()>()).await.unwrap_or(false);
                assert_eq!(has_ended, sent == "+" && !resets, "{sent:?}, {resets}");
            }
        }
    }

    #[test]
    fn a_connection_is_direct_if_both_ends_see_the_same_address_and_no_tunnel_has_it() {
        for (from, peer, code) in [
            ("10.0.0.9:5", "10.0.0.9:5", None),
            ("10.0.0.9:5", "[::ffff:10.0.0.9]:5", None),
            ("[fd00::9]:5", "[fd00::9]:5", None),
            ("127.100.117.105:5", "127.100.117.105:5", None),
            ("10.0.0.9:5", "10.0.0.9:6", Some(Code::NotDirect)),
            ("172.17.0.2:5", "10.0.0.9:5", Some(Code::NotDirect)),
            ("127.0.0.1:5", "127.0.0.1:5", Some(Code::NotDirect)),
            ("[::1]:5", "[::1]:5", Some(Code::NotDirect)),
            ("10.0.0.9", "10.0.0.9:5", Some(Code::BadParameter)),
        ] {
            let refusal = check_direct(from, peer.parse().unwrap()).err();
            let found = refusal.as_ref().map(|it| &*it.problem().code);
            assert_eq!(found, code.map(Code::as_str), "{from} at {peer}");
        }
    }
}
