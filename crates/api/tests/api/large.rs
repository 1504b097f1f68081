//! Large: tests answers and bodies that do not fit the memory budget.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::http::{Request, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_client::TxnResult;
use dui_kv::{DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp, TxnRequest};
use futures_util::future::join_all;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use prost::Message;
use serde_json::Value;
use tokio::time::timeout;

use crate::etcd::call;
use crate::http2::Http2;
use crate::nodes::{DEADLINE, TestNode, eventually};

const MIB: usize = 1 << 20;
const KEYS: u8 = 12;

/// Starts a leader and a worker with this memory budget.
async fn pair(budget: usize) -> [TestNode; 2] {
    let ann = TestNode::start_with("ann", &[], |it| it.request_bytes_max = budget as u64).await;
    let bo = TestNode::start_with("bo", &[ann.node.peer_address()], |options| {
        options.request_bytes_max = budget as u64;
        options.role = dui_node::core::Role::Worker;
    })
    .await;
    let is_led = async || bo.client.leader().await.unwrap().name.is_some();
    eventually("ann leads", is_led).await;
    [ann, bo]
}

async fn ask(http2: &Http2, method: &str, request: impl Message) -> Response<Incoming> {
    let length = u32::try_from(request.encoded_len()).unwrap().to_be_bytes();
    let body = [&[0], &length[..], &request.encode_to_vec()].concat();
    let path = format!("/etcdserverpb.KV/{method}");
    http2.send(call(&path, None, body.into())).await
}

/// The message of a call that must succeed.
async fn message(response: Response<Incoming>) -> Bytes {
    assert_eq!(response.headers().get("grpc-message"), None);
    let body = response.into_body().collect().await.unwrap();
    assert_eq!(body.trailers().unwrap()["grpc-status"], "0");
    let mut prefix = body.to_bytes();
    let message = prefix.split_off(5);
    assert_eq!(prefix[1..], (message.len() as u32).to_be_bytes());
    message
}

async fn put(http2: &Http2, key: u8, bytes: usize) {
    let put = PutRequest {
        key: vec![key],
        value: vec![key; bytes],
        ..PutRequest::default()
    };
    message(ask(http2, "Put", put).await).await;
}

async fn filled(node: &TestNode) -> Http2 {
    let http2 = Http2::connect(node.settings.client_address).await;
    for key in 0..KEYS {
        put(&http2, key, MIB / 2).await;
    }
    http2
}

fn all() -> RangeRequest {
    RangeRequest {
        key: vec![0],
        range_end: vec![0],
        ..RangeRequest::default()
    }
}

#[tokio::test]
async fn a_large_answer_that_is_read_late_needs_little_memory_and_shows_its_own_revision() {
    let nodes = pair(4 * MIB).await;
    let used = || nodes.iter().map(|it| it.node.handle().budget().used());
    for node in &nodes {
        for method in ["Range", "Txn", "DeleteRange"] {
            let http2 = filled(node).await;
            let (request, mut txn) = (Some(Operation::Range(all())), TxnRequest::default());
            txn.success.push(RequestOp { request });
            let delete = DeleteRangeRequest {
                key: vec![0],
                range_end: vec![0],
                prev_kv: true,
            };
            let unread = match method {
                "Range" => ask(&http2, method, all()).await,
                "Txn" => ask(&http2, method, txn).await,
                _ => ask(&http2, method, delete).await,
            };
            for key in 0..KEYS {
                put(&http2, key, 20_000).await;
            }
            assert!(used().all(|bytes| bytes < 2 * MIB), "{method}");
            assert!(node.node.handle().budget().used() > MIB / 2, "{method}");
            assert_eq!(message(unread).await.len() / (MIB / 2), usize::from(KEYS));
            eventually("it is given back", async || used().all(|it| it == 0)).await;
        }
    }
}

#[tokio::test]
async fn the_gateway_sends_a_large_answer_in_pieces() {
    for node in &pair(4 * MIB).await {
        let http2 = filled(node).await;
        let all = Body::from(r#"{"key":"AA==","range_end":"AA=="}"#);
        let range = Request::post("http://127.0.0.1/v3/kv/range").body(all);
        let unread = http2.send(range.unwrap()).await;
        assert!(node.node.handle().budget().used() < 2 * MIB);
        let json = unread.into_body().collect().await.unwrap().to_bytes();
        let json: Value = serde_json::from_slice(&json).unwrap();
        for key in 0..KEYS {
            assert!(json["kvs"][usize::from(key)]["value"] == STANDARD.encode(vec![key; MIB / 2]));
        }
    }
}

#[tokio::test]
async fn more_reads_and_writes_than_fit_the_budget_take_turns_on_one_connection() {
    let [ann, bo] = pair(16 * MIB).await;
    let http2 = Http2::connect(ann.settings.client_address).await;
    let puts = join_all((0..30).map(|number| put(&http2, number % 2, MIB)));
    timeout(DEADLINE, puts).await.unwrap();
    for node in [&ann, &bo] {
        let http2 = Http2::connect(node.settings.client_address).await;
        let reads = (0..30).map(async |_| message(ask(&http2, "Range", all()).await).await.len());
        let lengths = timeout(DEADLINE, join_all(reads)).await.unwrap();
        assert!(lengths.iter().all(|length| length / MIB == 2));
    }
}

#[tokio::test]
async fn a_native_transaction_sends_a_large_answer_in_pieces() {
    for node in &pair(16 * MIB).await {
        let http2 = Http2::connect(node.settings.client_address).await;
        for key in *b"abc" {
            put(&http2, key, MIB / 2).await;
        }
        let txn = r#"{"success":[{"op":"get","key":"a"},{"op":"delete","key":"c"},{"op":"get","key":"b"}]}"#;
        let txn = Request::post("http://127.0.0.1/v1/consistent:txn").body(Body::from(txn));
        let (head, body) = http2.send(txn.unwrap()).await.into_parts();
        assert_eq!(head.headers.get("content-length"), None);
        let json = body.collect().await.unwrap().to_bytes();
        let done: TxnResult = serde_json::from_slice(&json).unwrap();
        assert!(serde_json::to_vec(&done).unwrap() == json);
        assert_eq!(done.results[1].deleted, Some(1));
        let entries = done.results[2].entries.as_ref().unwrap();
        assert!(entries[0].value.as_bytes() == vec![b'b'; MIB / 2]);
    }
}

#[tokio::test]
async fn a_worker_counts_a_typed_result_and_does_not_wait_for_its_own_claim() {
    let [ann, bo] = pair(MIB).await;
    let http2 = Http2::connect(ann.settings.client_address).await;
    put(&http2, 1, MIB).await;
    let claim = Arc::new(bo.node.handle().budget().reading(None));
    let service = bo.service().counting_in(claim.clone(), DEADLINE);
    for reads in 1..=2 {
        service.range(all()).await.unwrap();
        assert_eq!(claim.bytes() / MIB, reads);
    }
}
