//! Renewal: recognizes the requests that keep a lease, a session or a check alive.
//!
//! A client that has used up a limit can repeat any other request later. A refused renewal costs it
//! a lock. So each limit has room for renewals that other requests cannot take.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::Method;
use dui_node::Consumer;

/// The routes with `PUT` that renew, without the id at their end.
const PUTS: [&str; 6] = [
    "/v1/leases/",
    "/v1/session/renew/",
    "/v1/agent/check/pass/",
    "/v1/agent/check/warn/",
    "/v1/agent/check/fail/",
    "/v1/agent/check/update/",
];

pub(crate) fn renews(request: &Request) -> bool {
    let path = request.uri().path();
    match *request.method() {
        Method::PUT => PUTS.iter().any(|route| path.starts_with(route)),
        Method::POST => {
            path == "/v1/leases:renew"
                || path == "/etcdserverpb.Lease/LeaseKeepAlive"
                || path.starts_with("/v3") && path.ends_with("/lease/keepalive")
                || path.starts_with("/v1/instances/") && path.ends_with("/heartbeat")
        }
        _ => false,
    }
}

/// The name under which the renewals of `client` count as a client of their own. No token has a
/// colon.
pub(super) fn renewer(client: &Consumer) -> Arc<str> {
    format!("renewals:{}", client.to_label()).into()
}
