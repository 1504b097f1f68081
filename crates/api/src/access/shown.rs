//! Shown: the token and the certificate that come with a request, and what the managers learn of them.

use axum::extract::Request;
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderValue};
use dui_kv::Auth;
use dui_node::service::Identity;

use crate::access::auth::{Credential, Policy, Principal};
use crate::etcd::{self, Call};
use crate::exchange::extract::decode;
use crate::server::connection::Connection;
use crate::server::tls::name::Names;

const CONSUL_TOKEN: &str = "x-consul-token";
const CONSUL_AREAS: [&str; 7] = [
    "/v1/kv/",
    "/v1/txn",
    "/v1/session/",
    "/v1/agent/",
    "/v1/catalog/",
    "/v1/health/",
    "/v1/status/",
];

#[derive(Clone, Copy)]
pub(super) struct Shown<'a> {
    pub(super) token: Option<&'a str>,
    /// A certificate that this node has verified.
    pub(super) certificate: Option<&'a Names>,
}

impl<'a> Shown<'a> {
    /// `call` is set if the request is for etcd's API.
    pub(super) fn of(call: Option<&Call>, request: &'a Request) -> Self {
        let (headers, connection) = (request.headers(), request.extensions().get::<Connection>());
        let certificate = connection.and_then(|connection| connection.certificate.as_deref());
        let sent = bearer(headers).or_else(|| match call {
            Some(_) => etcd::token(headers),
            None => headers
                .get(CONSUL_TOKEN)?
                .to_str()
                .ok()
                .filter(|it| !it.is_empty()),
        });
        Self {
            token: sent.or_else(|| certificate?.token.as_deref()),
            certificate: certificate.filter(|it| it.token.is_none()),
        }
    }

    /// The credential, if the token file does not admit it, but it may be that of a user.
    pub(super) fn of_user(self, policy: &Policy) -> Option<Credential> {
        let Policy::Tokens(tokens) = policy else {
            return None;
        };
        match (self.token, self.certificate) {
            (Some(token), _) if Auth::is_login(token) => Some(Credential::Login(token.into())),
            (None, Some(names)) if tokens.find_certificate(&names.line).is_none() => {
                Some(Credential::Certificate(names.user.clone()))
            }
            _ => None,
        }
    }

    /// What the managers judge. `client` is `None` for a method that needs no token.
    pub(super) fn identity(self, policy: &Policy, client: Option<&Principal>) -> Identity {
        let identity = match client {
            None => return Identity::unknown(),
            Some(Principal::Anyone) => Identity::anonymous(),
            Some(Principal::Token(token)) => Identity::admitted(token.granted()),
            Some(Principal::User(_)) => Identity::unknown(),
        };
        // A certificate with a line of its own is no user. The line for all is only a ceiling.
        let has_line = |name| matches!(policy, Policy::Tokens(it) if it.name_certificate(name));
        match (self.token.filter(|it| !it.is_empty()), self.certificate) {
            (Some(token), _) => identity.with_token(token),
            (None, Some(names)) if !has_line(&names.line) => identity.with_certificate(&names.user),
            (None, _) => identity,
        }
    }
}

/// Makes a header of `?token=`. Proxies log URLs, so only Consul's routes take it.
pub(super) fn adopt_token_of_query(request: &mut Request) {
    let uri = request.uri();
    let query = uri
        .query()
        .filter(|_| CONSUL_AREAS.iter().any(|it| uri.path().starts_with(it)));
    let token = query.and_then(|query| query.split('&').find_map(|it| it.strip_prefix("token=")));
    let token = token
        .filter(|it| !it.is_empty())
        .and_then(|it| decode(it, false));
    if let Some(token) = token.and_then(|it| HeaderValue::from_bytes(&it).ok()) {
        request.headers_mut().insert(CONSUL_TOKEN, token);
    }
}

/// The token in the header `Authorization: Bearer TOKEN`.
pub(super) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let mut all = headers.get_all(AUTHORIZATION).iter();
    let (scheme, token) = all.next()?.to_str().ok()?.split_once(' ')?;
    let is_bearer = scheme.eq_ignore_ascii_case("bearer") && all.next().is_none();
    is_bearer.then(|| token.trim())
}
