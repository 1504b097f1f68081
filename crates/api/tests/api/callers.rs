//! Callers: tests that etcd's API identifies the client of a request, for limits and
//! for logging.

use std::fmt::{Debug, Write};
use std::sync::{Arc, Mutex};

use axum::body::Body;
use axum::http::Request;
use dui_api::Role;
use dui_kv::WatchCreateRequest;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use prost::Message;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use crate::etcd::call;
use crate::http2::Http2;
use crate::nodes::{TestNode, answer_to, eventually};
use crate::tokens::tokens;

/// Opens a stream with one watch. The watched key has `key_bytes` bytes. `None` if the
/// node refuses the watch.
async fn watch(http2: &Http2, token: &str, key_bytes: usize) -> Option<Incoming> {
    let create = WatchCreateRequest {
        key: vec![b'k'; key_bytes],
        ..WatchCreateRequest::default()
    };
    let request = [vec![0x0a], create.encode_length_delimited_to_vec()].concat();
    let length = u32::try_from(request.len()).unwrap().to_be_bytes();
    let body = Body::from([&[0][..], &length, &request].concat());
    let path = "/etcdserverpb.Watch/Watch";
    let response = http2.send(call(path, Some(("token", token)), body)).await;
    let mut responses = response.into_body();
    let first = responses.frame().await?.ok()?.into_data().ok()?;
    let is_refused = String::from_utf8_lossy(&first).contains("too many requests");
    (!is_refused).then_some(responses)
}

#[tokio::test]
async fn all_streams_of_a_client_have_one_share_of_the_watches_at_every_node() {
    let roomy = |options: &mut dui_node::Options| options.request_bytes_max = 1 << 30;
    let manager = TestNode::start_with("ann", &[], roomy).await;
    let worker = TestNode::start_with("bo", &[manager.node.peer_address()], |options| {
        roomy(options);
        options.role = dui_node::core::Role::Worker;
    })
    .await;
    let mut nodes = Vec::new();
    for node in [&manager, &worker] {
        node.app.require_tokens(Some(tokens(&Role::ALL)));
        let http2 = Http2::connect(node.settings.client_address).await;
        eventually("a watch is created", async || {
            watch(&http2, "read", 1).await.is_some()
        })
        .await;
        nodes.push(http2);
    }
    // The memory limit for all watches is 128 MiB. Each watch takes a little more than 2 MiB.
    let mut streams = Vec::new();
    while let Some(stream) = watch(&nodes[streams.len() % 2], "read", 1 << 20).await {
        streams.push(stream);
    }
    assert_eq!(streams.len(), 59);
    assert!(watch(&nodes[1], "write", 1 << 20).await.is_some());
    // Close only the streams that were opened at the worker, and keep those at the manager.
    let _at_manager: Vec<_> = streams.into_iter().step_by(2).collect();
    eventually("the share is free again", async || {
        watch(&nodes[1], "read", 1 << 20).await.is_some()
    })
    .await;
}

/// Collects the fields of all warnings.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<String>>);

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = self.0.lock().unwrap();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            write!(text, "{field}={value:?} ").unwrap();
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[tokio::test]
async fn a_failed_login_is_counted_and_logged_with_its_address() {
    let log = Log::default();
    let _logging = tracing::subscriber::set_default(log.clone());
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    for (path, body) in [
        ("authenticate", r#"{"name":"admin","password":"read"}"#),
        ("authenticate", r#"{"name":"admin","password":"guess"}"#),
        ("authenticate", r#"{"name":"read","password":"read"}"#),
        ("status", "{}"),
    ] {
        let request = Request::post(format!("/v3/auth/{path}")).body(Body::from(body));
        let from = "10.0.0.9:50000".parse().unwrap();
        answer_to(ann.router(), request.unwrap(), from).await;
    }
    let guess = Body::from(r#"{"name":"admin","password":"guess"}"#);
    let other = Request::post("/v3/auth/authenticate").body(guess).unwrap();
    answer_to(ann.router(), other, "10.0.0.8:50000".parse().unwrap()).await;
    let text = log.0.lock().unwrap().clone();
    for address in ["10.0.0.9", "10.0.0.8"] {
        let line = format!(r#"event="auth_failed" reason="wrong_token" address={address} "#);
        assert_eq!(text.matches(&line).count(), 1, "{text}");
    }
    let metrics = Request::get("/metrics").header("authorization", "Bearer read");
    let metrics = metrics.body(Body::empty()).unwrap();
    let page = crate::nodes::answer(dui_api::health_router(ann.app.clone()), metrics).await;
    let page = String::from_utf8(page.body).unwrap();
    let counted = "dui_auth_failures_total{reason=\"wrong_token\"} 3\n";
    assert!(page.contains(counted), "{page}");
}
