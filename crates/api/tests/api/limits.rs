//! Limits: tests the per-client limits for open streams and for the request rate, and the room
//! that all limits leave for renewals.

use std::num::NonZeroU32;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use dui_api::{App, Role, Settings, client_router, serve};
use dui_client::{Client, Code, WatchFilter};
use dui_node::Consumer;
use http_body_util::BodyExt;
use serde_json::json;
use tokio::net::TcpListener;

use crate::etcd::call;
use crate::http2::Http2;
use crate::nodes::{TestNode, answer_to};
use crate::tokens::tokens;

/// Serves this app at a new port, and returns a client for it.
async fn client_of(app: &App) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = client_router(app.clone());
    tokio::spawn(serve(listener, router, std::future::pending()));
    Client::new(&address.to_string()).unwrap()
}

#[tokio::test]
async fn a_client_with_many_streams_leaves_one_for_the_next() {
    let ann = TestNode::start("ann", &[]).await;
    let app = App::with_watchers(ann.node.handle(), ann.settings, 16);
    app.require_tokens(Some(tokens(&Role::ALL)));
    let client = client_of(&app).await;
    let [greedy, other] = ["read", "write"].map(|token| client.clone().with_token(token).unwrap());
    let filter = WatchFilter::all();
    let mut streams = Vec::new();
    let refused = loop {
        match greedy.watch(&filter, None).await {
            Ok(stream) => streams.push(stream),
            Err(refused) => break refused,
        }
    };
    assert!(refused.is(Code::TooManyWatchers), "{refused:?}");
    assert!(refused.to_string().contains("this client"), "{refused}");
    assert_eq!(streams.len(), 15);
    other.watch(&filter, None).await.unwrap();
}

#[tokio::test]
async fn requests_are_counted_for_each_token_and_on_this_host_not_at_all() {
    let ann = TestNode::start("ann", &[]).await;
    let settings = Settings {
        // The limit is so low that the test exceeds it even on a slow machine.
        requests_per_second: NonZeroU32::new(1),
        ..ann.settings
    };
    let app = App::new(ann.node.handle(), settings);
    let client = client_of(&app).await;
    for _ in 0..20 {
        client.this().await.unwrap();
    }
    app.require_tokens(Some(tokens(&Role::ALL)));
    let [one, other] = ["read", "write"].map(|token| client.clone().with_token(token).unwrap());
    let mut refused = None;
    for _ in 0..100 {
        if let Err(error) = one.this().await {
            refused = Some(error);
            break;
        }
    }
    let refused = refused.expect("a hundred requests take no hundred seconds");
    assert!(refused.is(Code::TooManyRequests), "{refused:?}");
    other.this().await.unwrap();
}

#[tokio::test]
async fn another_host_cannot_try_tokens_faster_than_it_may_ask() {
    let ann = TestNode::start("ann", &[]).await;
    let settings = Settings {
        requests_per_second: NonZeroU32::new(1),
        ..ann.settings
    };
    let app = App::new(ann.node.handle(), settings);
    app.require_tokens(Some(tokens(&Role::ALL)));
    let mut codes = Vec::new();
    for _ in 0..100 {
        let request = Request::get("/v1/self").header("authorization", "Bearer guess");
        let request = request.body(Body::empty()).unwrap();
        let stranger = "10.1.2.3:40000".parse().unwrap();
        let answer = answer_to(client_router(app.clone()), request, stranger).await;
        codes.extend(answer.code());
    }
    assert_eq!(codes[0], "wrong_token");
    assert!(
        codes.iter().any(|code| code == "too_many_requests"),
        "{codes:?}"
    );
}

/// A request with the token `write`.
fn as_writer(method: &str, path: &str, body: serde_json::Value) -> Request<Body> {
    let request = Request::builder().method(method);
    let request = request.uri(format!("http://127.0.0.1{path}"));
    let request = request.header("authorization", "Bearer write");
    request.body(Body::from(body.to_string())).unwrap()
}

async fn connection_to(app: App) -> Http2 {
    app.require_tokens(Some(tokens(&Role::ALL)));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener, client_router(app), std::future::pending()));
    Http2::connect(address).await
}

#[tokio::test]
async fn renewals_have_a_rate_of_their_own() {
    let ann = TestNode::start("ann", &[]).await;
    ann.service().put("led", "").await.unwrap();
    let settings = Settings {
        requests_per_second: NonZeroU32::new(1),
        ..ann.settings
    };
    let http2 = connection_to(App::new(ann.node.handle(), settings)).await;
    for (method, path) in [("GET", "/v1/self"), ("PUT", "/v1/leases/1")] {
        let mut statuses = Vec::new();
        for _ in 0..20 {
            let request = as_writer(method, path, json!({}));
            statuses.push(http2.send(request).await.status());
        }
        assert_ne!(statuses[0], StatusCode::TOO_MANY_REQUESTS, "{path}");
        assert!(statuses.contains(&StatusCode::TOO_MANY_REQUESTS), "{path}");
    }
}

#[tokio::test]
async fn a_client_that_has_used_up_its_streams_and_its_memory_can_renew() {
    let ann = TestNode::start("ann", &[]).await;
    ann.service().put("led", "").await.unwrap();
    let http2 = connection_to(App::with_watchers(ann.node.handle(), ann.settings, 1)).await;
    let watch = json!({"create_request": {"key": "aw=="}});
    let watch = || as_writer("POST", "/v3/watch", watch.clone());
    let first = http2.send(watch()).await;
    assert_eq!(first.status(), StatusCode::OK);
    assert_ne!(http2.send(watch()).await.status(), StatusCode::OK);

    let budget = ann.node.handle().budget().clone();
    let writer = || Some(Consumer::Named("write".into()));
    let accounts = [budget.request(writer()), budget.request(writer())];
    while accounts.iter().all(|it| it.take(1 << 10).is_ok()) {}
    let put = as_writer("PUT", "/v1/consistent/key", json!({}));
    let put = http2.send(put).await;
    assert_eq!(put.status(), StatusCode::SERVICE_UNAVAILABLE);

    let renewal = as_writer("POST", "/v3/lease/keepalive", json!({"ID": 1}));
    assert_eq!(http2.send(renewal).await.status(), StatusCode::OK);
    let (path, id) = ("/etcdserverpb.Lease/LeaseKeepAlive", [0, 0, 0, 0, 2, 8, 1]);
    let renewal = call(path, Some(("token", "write")), id.to_vec().into());
    let renewed = http2.send(renewal).await.collect().await.unwrap();
    assert_eq!(renewed.trailers().unwrap()["grpc-status"], "0");
}
