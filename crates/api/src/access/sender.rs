//! Sender: who has sent a request.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::extract::{ConnectInfo, FromRequestParts, Request};
use axum::http::Extensions;
use axum::http::request::Parts;
use dui_client::Code;
use dui_node::service::Identity;

use crate::access::auth::Principal;
use crate::exchange::refusal::Refusal;
use crate::server::connection::Connection;

/// The client of this request, as identified by the access check.
pub(crate) fn client(extensions: &Extensions) -> Result<&Principal, Refusal> {
    let detail = "the router of this request has no guard";
    let client = extensions.get();
    client.ok_or_else(|| Refusal::new(Code::Internal, detail))
}

/// What the managers learn of the client of this request. Without a guard, it has no rights.
pub(crate) fn identity(extensions: &Extensions) -> Arc<Identity> {
    let identity = extensions.get().cloned();
    identity.unwrap_or_else(|| Identity::unknown().into())
}

/// Lets a handler take the client as an argument.
impl<S: Send + Sync> FromRequestParts<S> for Principal {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        client(&parts.extensions).cloned()
    }
}

/// All that a request says about its client, for the requests that are made on its behalf.
pub(crate) struct Sender(pub(crate) Extensions);

impl<S: Send + Sync> FromRequestParts<S> for Sender {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        let (all, mut own) = (&parts.extensions, Extensions::new());
        own.insert(client(all)?.clone());
        own.insert(identity(all));
        if let Some(connection) = all.get::<Connection>() {
            own.insert(ConnectInfo(connection.peer));
        }
        Ok(Self(own))
    }
}

/// Returns the IP address of the client, or `None` if the server has not provided one.
/// Our own server provides the address in `Connection`, and axum's server provides it
/// in `ConnectInfo`.
pub(crate) fn peer(request: &Request) -> Option<IpAddr> {
    let extensions = request.extensions();
    let peer = match extensions.get::<Connection>() {
        Some(connection) => connection.peer,
        None => extensions.get::<ConnectInfo<SocketAddr>>()?.0,
    };
    Some(peer.ip().to_canonical())
}
