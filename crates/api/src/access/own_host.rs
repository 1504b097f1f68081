//! Own host: what a program on the node's host gets without a token.

use std::net::IpAddr;

use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{AUTHORIZATION, HOST};
use axum::http::uri::Authority;

use crate::access::auth::{Principal, Token};
use crate::access::sender::peer;
use crate::access::shown::Shown;
use crate::app::App;
use crate::etcd::Call;

/// Browsers, proxies and the checks of services send these. They act for somebody else.
const OF_OTHERS: [&str; 7] = [
    "origin",
    "sec-fetch-site",
    "forwarded",
    "via",
    "x-forwarded-for",
    "x-real-ip",
    "x-dui-check",
];
/// Consul's clients ask these without their token.
const OPEN: [&str; 2] = ["/v1/status/leader", "/v1/status/peers"];

impl App {
    /// Sets the token of the programs on this host that send none.
    #[doc(hidden)]
    pub fn use_default_token(&self, token: &str) -> Result<(), String> {
        let mut header =
            HeaderValue::try_from(format!("Bearer {token}")).map_err(|it| it.to_string())?;
        header.set_sensitive(true);
        self.trust().default_token.send_replace(Some(header));
        Ok(())
    }

    #[doc(hidden)]
    pub fn drop_default_token(&self) {
        self.trust().default_token.send_replace(None);
    }
}

pub(super) fn adopt_default_token(app: &App, call: Option<&Call>, request: &mut Request) {
    if let Some(header) = &*app.trust().default_token.borrow()
        && let Shown {
            token: None,
            certificate: None,
        } = Shown::of(call, request)
        && !call.is_some_and(Call::is_open)
        && is_program(request, call.is_some_and(Call::is_grpc))
    {
        request.headers_mut().insert(AUTHORIZATION, header.clone());
    }
}

/// A client without rights, if this request needs none.
pub(super) fn guest(request: &Request) -> Option<Principal> {
    let is_open = OPEN.contains(&request.uri().path()) && is_program(request, false);
    is_open.then(|| Principal::Token(Token::nobody().into()))
}

/// A page that has rebound its own name to this host sends that name. No page can send gRPC.
fn is_program(request: &Request, is_grpc: bool) -> bool {
    let headers = request.headers();
    let hosts = headers
        .get_all(HOST)
        .iter()
        .map(|it| Authority::try_from(it.as_bytes()).ok());
    let mut hosts = hosts.chain(request.uri().authority().cloned().map(Some));
    peer(request).is_some_and(|it| it.is_loopback())
        && !OF_OTHERS.iter().any(|it| headers.contains_key(*it))
        && (is_grpc || hosts.all(|it| it.is_some_and(|it| is_loopback(it.host()))))
}

fn is_loopback(host: &str) -> bool {
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|it| it.is_loopback())
}
