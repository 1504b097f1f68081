//! UI: serves the files of the dashboard, which are in the binary.
//!
//! The files are the same on every node and contain no data, so they need no token. The page gets
//! its data from the public API, with the rights of its user.

use axum::Router;
use axum::extract::Request;
use axum::http::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, REFERRER_POLICY, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderValue, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use dui_client::Code;

use crate::exchange::refusal::{Refusal, short};

/// Only the page's own files run, it talks only to its node, and no other page can frame it.
/// With `trusted-types 'none'`, the browser refuses to parse any string of a script as markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

macro_rules! files {
    ($($name:literal)+) => { &[$(($name, include_str!(concat!("../ui/", $name)))),+] };
}

const FILES: &[(&str, &str)] = files! {
    "frame.css" "icon.svg" "index.html" "main.js" "parts.css"
    "lib/api.js" "lib/dialog.js" "lib/diff.js" "lib/dom.js" "lib/format.js" "lib/live.js"
    "lib/parts.js" "lib/route.js" "lib/value.js"
    "state/cluster.js" "state/entries.js" "state/rights.js" "state/samples.js"
    "views/access.js" "views/chart.js" "views/editor.js" "views/entries.js" "views/entry.js"
    "views/history.js"
    "views/events.js" "views/issuing.js" "views/jobs.js"
    "views/locks.js" "views/login.js" "views/map.js" "views/members.js" "views/overview.js"
    "views/removal.js" "views/services.js" "views/timeline.js" "views/top.js" "views/tree.js"
    "views/value.js"
};

pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    Router::new()
        .route("/ui", get(async || redirect()))
        .route("/ui/", get(file))
        .route("/ui/{*name}", get(file))
}

/// The location is relative, so that a proxy can serve the node under a path.
pub(crate) fn redirect() -> Response {
    (StatusCode::FOUND, [(LOCATION, "ui/"), (VARY, "accept")]).into_response()
}

/// Whether a browser asks for `/`.
pub(crate) fn is_browser_at_root(request: &Request) -> bool {
    let is_page = |it: &HeaderValue| it.to_str().is_ok_and(|text| text.contains("text/html"));
    request.uri().path() == "/"
        && request.method().is_safe()
        && request.headers().get_all(ACCEPT).iter().any(is_page)
}

/// Whether a request needs no token, because it only leads a browser to the login.
pub(crate) fn is_open(request: &Request) -> bool {
    let path = request.uri().path();
    let is_file = path == "/ui" || path.starts_with("/ui/");
    is_file && request.method().is_safe() || is_browser_at_root(request)
}

async fn file(uri: Uri) -> Result<Response, Refusal> {
    let name = match uri.path().strip_prefix("/ui/") {
        None | Some("") => "index.html",
        Some(name) => name,
    };
    let Some((_, text)) = FILES.iter().find(|(known, _)| *known == name) else {
        let detail = format!("the dashboard has no file {}: it is at /ui/", short(name));
        return Err(Refusal::new(Code::UnknownPath, detail));
    };
    let content_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let headers = [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        // After an upgrade, a cached module would not fit the new ones.
        (CACHE_CONTROL, "no-cache"),
    ];
    Ok((headers, *text).into_response())
}
