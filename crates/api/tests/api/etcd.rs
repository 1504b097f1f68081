//! etcd's API on the client port: which clients can use it, and the form of its
//! errors.

use std::net::SocketAddr;
use std::num::NonZeroU32;

use axum::body::{Body, Bytes};
use axum::extract::ConnectInfo;
use axum::http::{Request, StatusCode, Version};
use dui_api::{App, Role, Settings, client_router, serve};
use dui_client::ConsistentOptions;
use futures_util::{StreamExt, stream};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tonic::{Code, Status};
use tower::ServiceExt;

use crate::http2::Http2;
use crate::nodes::{TestNode, eventually};
use crate::tokens::tokens;

const HERE: &str = "127.0.0.1:50000";
const ELSEWHERE: &str = "10.0.0.9:50000";

const PUT: &str = "/etcdserverpb.KV/Put";

/// A gRPC message with one field, which contains these bytes.
fn message(text: &[u8]) -> Vec<u8> {
    let length = u8::try_from(text.len()).unwrap();
    let head = [0, 0, 0, 0, length + 2, 0x0a, length];
    [&head[..], text].concat()
}

/// A gRPC request that addresses the node by a host name.
pub(crate) fn call(path: &str, header: Option<(&str, &str)>, body: Body) -> Request<Body> {
    let request = Request::post(format!("http://dui.default.svc:2379{path}"));
    let request = request.header("content-type", "application/grpc");
    let request = match header {
        Some((name, value)) => request.header(name, value),
        None => request,
    };
    request.body(body).unwrap()
}

/// Builds a gRPC call that creates a watch from the encoded `request`. The request
/// stream stays open.
fn watch(request: &[u8]) -> Request<Body> {
    let create = Bytes::from(message(request));
    let first = stream::iter([Ok::<_, std::io::Error>(create)]);
    let body = Body::from_stream(first.chain(stream::pending()));
    call("/etcdserverpb.Watch/Watch", Some(("token", "read")), body)
}

/// Sends a gRPC request from the address `from`, and returns the error status of the response.
async fn refusal(app: &App, path: &str, header: Option<(&str, &str)>, from: &str) -> Status {
    let mut request = call(path, header, Body::empty());
    *request.version_mut() = Version::HTTP_2;
    let from: SocketAddr = from.parse().unwrap();
    request.extensions_mut().insert(ConnectInfo(from));
    let response = client_router(app.clone()).oneshot(request).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    Status::from_header_map(response.headers()).expect("a refusal")
}

#[tokio::test]
async fn a_client_without_the_right_token_is_refused_in_the_words_of_etcd() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    for (header, code, words) in [
        (
            None,
            Code::InvalidArgument,
            "etcdserver: user name is empty",
        ),
        (
            Some(("token", "guess")),
            Code::Unauthenticated,
            "etcdserver: invalid auth token",
        ),
        (
            Some(("token", "read")),
            Code::PermissionDenied,
            "etcdserver: permission denied",
        ),
        (
            Some(("authorization", "read")),
            Code::PermissionDenied,
            "etcdserver: permission denied",
        ),
        (
            Some(("authorization", "Bearer read")),
            Code::PermissionDenied,
            "etcdserver: permission denied",
        ),
    ] {
        for from in [HERE, ELSEWHERE] {
            let refusal = refusal(&ann.app, PUT, header, from).await;
            let told = (refusal.code(), refusal.message());
            assert_eq!(told, (code, words), "{header:?} from {from}");
        }
    }
}

#[tokio::test]
async fn a_client_that_may_only_read_sees_alarms_and_reads_by_transactions() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let alarm = "/v3/maintenance/alarm";
    let json = async |path: &str, body: &'static str| {
        let request = Request::post(path).header("token", "read");
        let request = request.body(Body::from(body)).unwrap();
        ann.router().oneshot(request).await.unwrap().status()
    };
    let range = r#"{"success":[{"request_range":{"key":"aw=="}}]}"#;
    eventually("alarms and entries are shown", async || {
        let statuses = [json(alarm, "{}").await, json("/v3/kv/txn", range).await];
        statuses == [StatusCode::OK; 2]
    })
    .await;
    let set = r#"{"action":"ACTIVATE","alarm":"NOSPACE"}"#;
    assert_eq!(json(alarm, set).await, StatusCode::FORBIDDEN);
    let put = r#"{"success":[{"request_put":{"key":"aw=="}}]}"#;
    assert_eq!(json("/v3/kv/txn", put).await, StatusCode::FORBIDDEN);

    let http2 = Http2::connect(ann.settings.client_address).await;
    for (message, code) in [
        (&b"\0\0\0\0\0"[..], "0"),
        (&b"\0\0\0\0\x04\x08\x01\x18\x01"[..], "7"),
    ] {
        let path = "/etcdserverpb.Maintenance/Alarm";
        let request = call(path, Some(("token", "read")), Body::from(message));
        let (head, body) = http2.send(request).await.into_parts();
        let end = body.collect().await.unwrap();
        let status = head.headers.get("grpc-status");
        let status = status.or_else(|| end.trailers()?.get("grpc-status"));
        assert_eq!(status.unwrap(), code);
    }
}

#[tokio::test]
async fn the_limits_of_the_port_hold_for_clients_of_etcd() {
    let ann = TestNode::start("ann", &[]).await;
    let remote = refusal(&ann.app, PUT, None, ELSEWHERE).await;
    assert_eq!(remote.code(), Code::PermissionDenied);
    assert!(remote.message().contains("--token-file"), "{remote}");

    let settings = Settings {
        requests_per_second: NonZeroU32::new(1),
        ..ann.settings
    };
    let app = App::new(ann.node.handle(), settings);
    app.require_tokens(Some(tokens(&Role::ALL)));
    let mut refusals = Vec::new();
    for _ in 0..100 {
        let refusal = refusal(&app, PUT, Some(("token", "read")), ELSEWHERE).await;
        refusals.push(refusal.message().to_owned());
    }
    let too_many = "etcdserver: too many requests";
    assert!(refusals.iter().any(|words| words == too_many));
}

#[tokio::test]
async fn the_json_gateway_refuses_in_its_own_form_and_tells_its_version_to_all() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let ask = async |request: Request<Body>| {
        let response = ann.router().oneshot(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, serde_json::from_slice::<Value>(&body).unwrap())
    };
    let range = Request::post("/v3/kv/range").body(Body::from(r#"{"key":"aw=="}"#));
    let (status, refusal) = ask(range.unwrap()).await;
    assert_eq!(status, StatusCode::UNAUTHORIZED);
    let words = "etcdserver: user name is empty";
    assert_eq!(
        refusal,
        json!({"error": words, "message": words, "code": 3})
    );
    let version = Request::get("/version").body(Body::empty());
    let (status, version) = ask(version.unwrap()).await;
    assert_eq!(status, StatusCode::OK);
    assert!(version["etcdserver"].is_string(), "{version}");
}

#[tokio::test]
async fn probes_need_no_token_and_the_metrics_count_a_refused_call() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let get = async |path: &str, token: &str| {
        let request = Request::get(path).header("authorization", format!("Bearer {token}"));
        let response = ann.router().oneshot(request.body(Body::empty()).unwrap());
        let response = response.await.unwrap();
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, String::from_utf8(body.into()).unwrap())
    };
    assert_eq!(get("/livez", "").await, (200, "ok\n".into()));
    let ready = async || {
        get("/readyz?verbose", "")
            .await
            .1
            .ends_with("linearizable_read ok\n[+]non_learner ok\nok\n")
    };
    eventually("the node is ready", ready).await;
    refusal(&ann.app, PUT, Some(("token", "read")), HERE).await;
    assert_eq!(get("/metrics", "guess").await.0, 401);
    let (_, page) = get("/metrics", "read").await;
    for line in [
        "etcd_server_has_leader 1\n",
        "etcd_server_leader_changes_seen_total 1\n",
        "etcd_server_quota_backend_bytes 2147483648\n",
        r#"{grpc_code="PermissionDenied",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1"#,
    ] {
        assert!(page.contains(line), "{line}: {page}");
    }
}

#[tokio::test]
async fn what_is_put_by_grpc_is_read_by_json_at_the_same_port() {
    let ann = TestNode::start("ann", &[]).await;
    let http2 = Http2::connect(ann.settings.client_address).await;
    eventually("a put succeeds", async || {
        let put = call(PUT, None, Body::from(message(b"k")));
        let response = http2.send(put).await.into_body().collect().await.unwrap();
        let trailers = response.trailers();
        trailers.is_some_and(|trailers| trailers["grpc-status"] == "0")
    })
    .await;
    let range = Request::post("http://127.0.0.1/v3/kv/range");
    let range = range.body(Body::from(r#"{"key":"aw=="}"#)).unwrap();
    let body = http2.send(range).await.into_body().collect().await.unwrap();
    let found: Value = serde_json::from_slice(&body.to_bytes()).unwrap();
    assert_eq!(found["count"], "1", "{found}");
}

#[tokio::test]
async fn a_stream_of_etcd_ends_when_its_token_is_removed() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let http2 = Http2::connect(ann.settings.client_address).await;
    let mut opened = None;
    eventually("a watch is created", async || {
        let watch = watch(b"\x0a\x01k");
        let mut responses = http2.send(watch).await.into_body();
        let first = responses.frame().await;
        let is_created = first.is_some_and(|frame| frame.is_ok_and(|frame| frame.is_data()));
        opened = is_created.then_some(responses);
        is_created
    })
    .await;
    ann.app.require_tokens(Some(tokens(&[Role::Admin])));
    let rest = opened.unwrap().collect().await.unwrap();
    let end = Status::from_header_map(rest.trailers().unwrap()).unwrap();
    assert_eq!(end.code(), Code::Unauthenticated);
}

#[tokio::test]
async fn a_stream_with_much_to_read_ends_when_its_token_is_removed() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let writer = ann.client.clone().with_token("write").unwrap();
    let options = ConsistentOptions::default();
    let put = async || {
        let value = vec![b'v'; 1 << 20];
        writer.put_consistent("k", value, &options).await.is_ok()
    };
    eventually("a put succeeds", async || put().await).await;
    for _ in 0..10 {
        assert!(put().await);
    }
    let http2 = Http2::connect(ann.settings.client_address).await;
    let from_the_first = watch(b"\x0a\x01k\x18\x02");
    let mut responses = http2.send(from_the_first).await.into_body();
    responses.frame().await.unwrap().unwrap();
    ann.app.require_tokens(Some(tokens(&[Role::Admin])));
    let rest = responses.collect().await.unwrap();
    let end = Status::from_header_map(rest.trailers().unwrap()).unwrap();
    assert_eq!(end.code(), Code::Unauthenticated);
    assert!(rest.to_bytes().len() < 5 << 20);
}

#[tokio::test]
async fn a_client_that_has_gone_does_not_wait_for_a_lock() {
    let ann = TestNode::start("ann", &[]).await;
    let address = ann.settings.client_address;
    let http2 = Http2::connect(address).await;
    let ask = async |path: &str, body: &'static str| {
        let request = Request::post(format!("http://127.0.0.1{path}"));
        let response = http2.send(request.body(Body::from(body)).unwrap()).await;
        let body = response.into_body().collect().await.unwrap().to_bytes();
        serde_json::from_slice::<Value>(&body).unwrap()
    };
    // A lock request without a lease id gets a new lease. So the number of leases shows
    // how many clients hold the lock or wait for it.
    let leases = async || {
        let leases = ask("/v3/lease/leases", "{}").await;
        leases["leases"].as_array().map_or(0, Vec::len)
    };
    let body = r#"{"name":"bG9jaw=="}"#;
    let held = ask("/v3/lock/lock", body).await;
    assert!(held["key"].is_string(), "{held}");

    let mut waiting = TcpStream::connect(address).await.unwrap();
    let length = body.len();
    let request = format!(
        "POST /v3/lock/lock HTTP/1.1\r\nhost: {address}\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    waiting.write_all(request.as_bytes()).await.unwrap();
    eventually("it waits", async || leases().await == 2).await;
    drop(waiting);
    eventually("it has gone", async || leases().await == 1).await;
}

#[tokio::test]
async fn the_json_gateway_has_as_many_requests_open_as_one_connection() {
    let ann = TestNode::start("ann", &[]).await;
    // A watch can end during the first election, and would then give up its turn.
    ann.service().put("led", "").await.unwrap();
    let settings = Settings {
        max_concurrent_streams: NonZeroU32::new(1),
        ..ann.settings
    };
    let app = App::new(ann.node.handle(), settings);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = client_router(app);
    tokio::spawn(serve(listener, router, std::future::pending()));
    let [watcher, reader] = [Http2::connect(address).await, Http2::connect(address).await];
    let post = |path: &str, body: Value| {
        let request = Request::post(format!("http://127.0.0.1{path}"));
        request.body(Body::from(body.to_string())).unwrap()
    };
    let create = json!({"create_request": {"key": "aw=="}});
    let mut opened = None;
    eventually("a watch is created", async || {
        let response = watcher.send(post("/v3/watch", create.clone())).await;
        let is_open = response.status() == StatusCode::OK;
        opened = is_open.then(|| response.into_body());
        is_open
    })
    .await;
    let range = post("/v3/kv/range", json!({"key": "aw=="}));
    let range = tokio::spawn({
        let reader = reader.clone();
        async move { reader.send(range).await.status() }
    });
    // A request for `/version` and a renewal do not count against the limit of the gateway.
    let version = Request::get("http://127.0.0.1/version").body(Body::empty());
    let version = reader.send(version.unwrap()).await;
    assert_eq!(version.status(), StatusCode::OK);
    let renewal = reader.send(post("/v3/lease/keepalive", json!({"ID": 1})));
    assert_eq!(renewal.await.status(), StatusCode::OK);
    assert!(!range.is_finished(), "it waits for its turn");
    drop(opened);
    assert_eq!(range.await.unwrap(), StatusCode::OK);
}
