//! Proxies: streams and the dashboard pass through a proxy, and foreign pages still do not.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::Request;
use axum::response::Response;
use dui_services::{Options, Services};
use http_body_util::BodyExt;
use tokio::time::timeout;
use tower::ServiceExt;

use crate::nodes::{TestNode, answer};
use crate::rights::pair;

/// Sends a GET, or a POST if there is a body.
async fn send(node: &TestNode, path: &str, body: &'static str) -> Response {
    let request = Request::builder()
        .method(if body.is_empty() { "GET" } else { "POST" })
        .uri(path)
        .header("host", "localhost")
        .extension(ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1))));
    let request = request.body(Body::from(body)).unwrap();
    let response = node.router().oneshot(request).await.unwrap();
    assert_eq!(response.status(), 200, "{path}");
    response
}

#[tokio::test]
async fn every_stream_tells_a_proxy_not_to_buffer_it() {
    let [ann, _bo] = pair().await;
    let services = Services::start(ann.node.handle(), Options::default());
    let services = services.await.unwrap();
    services.ready().await.unwrap();
    ann.app.use_services(services);
    for (path, body, is_stream) in [
        ("/v1/watch", "", true),
        ("/v1/backup", "", true),
        ("/v1/services:hold", r#"{"name": "web", "port": 80}"#, true),
        ("/v3/watch", r#"{"create_request": {"key": "YQ=="}}"#, true),
        ("/v3/maintenance/snapshot", "{}", true),
        ("/v1/status", "", false),
    ] {
        let response = send(&ann, path, body).await;
        let told = response.headers().get("x-accel-buffering");
        assert_eq!(told.is_some_and(|it| it == "no"), is_stream, "{path}");
    }
}

#[tokio::test]
async fn a_watch_without_news_begins_before_its_first_keep_alive() {
    let [ann, _bo] = pair().await;
    for (query, opening) in [
        ("events", ":\n\n"),
        ("consistent=none/&rev=1", ":\n\n"),
        ("members", "event: reset\n"),
    ] {
        let mut stream = send(&ann, &format!("/v1/watch?{query}"), "").await;
        let first = timeout(Duration::from_secs(10), stream.body_mut().frame()).await;
        let first = first.unwrap().unwrap().unwrap().into_data().unwrap();
        let first = String::from_utf8_lossy(&first);
        assert!(first.starts_with(opening), "{query}: {first:?}");
    }
}

#[tokio::test]
async fn a_page_of_a_proxy_passes_only_if_the_browser_calls_it_the_same_origin() {
    const PAGE: &str = "https://ops.example";
    let ann = TestNode::start("ann", &[]).await;
    let code = async |path: &str, host: &str, origin: &str, sites: &[&str]| {
        let mut request = Request::get(path).header("host", host);
        for site in sites {
            request = request.header("sec-fetch-site", *site);
        }
        let request = request.header("origin", origin).body(Body::empty());
        let answer = answer(ann.router(), request.unwrap()).await;
        answer.code().unwrap_or_else(|| answer.status.to_string())
    };
    let same = &["same-origin"][..];
    assert_eq!(code("/v1/self", "127.0.0.1", PAGE, same).await, "200");
    for (origin, sites) in [
        (PAGE, &[][..]),
        (PAGE, &["same-site"]),
        (PAGE, &["cross-site"]),
        (PAGE, &["none"]),
        (PAGE, &["same-origin", "cross-site"]),
        ("null", same),
        ("moz-extension://1234", same),
    ] {
        let code = code("/v1/self", "127.0.0.1", origin, sites).await;
        assert_eq!(code, "forbidden_origin", "{origin} {sites:?}");
    }
    assert_eq!(code("/ui/main.js", "127.0.0.1", PAGE, &[]).await, "200");
    for path in ["/v1/self", "/ui/main.js"] {
        let rebound = code(path, "evil.example", "http://evil.example", same).await;
        assert_eq!(rebound, "forbidden_host", "{path}");
    }
}
