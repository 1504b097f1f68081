//! Tests with real nodes on loopback: a manager, and a worker that forwards requests to it.

#![allow(clippy::unwrap_used)]

use std::io::{Cursor, Read};
use std::net::SocketAddr;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use dui_etcd::{
    ClientPort, Etcd, LIST, LOOK, Login, Looked, Queue, Queues, Settings, SnapshotFile, Standing,
    WAIT, Wanted,
};
use dui_kv::{
    AuthError, LeaseRevokeRequest, Level, Operation, PutRequest, RangeRequest, RequestId,
    RequestOp, TxnRequest,
};
use dui_node::consensus::backup::Backup;
use dui_node::core::Role;
use dui_node::service::Error;
use dui_node::{Node, Options, Port, Provider};
use flate2::Compression;
use flate2::read::GzEncoder;
use futures_util::TryStreamExt;
use http::Request;
use http_body_util::{BodyExt, Full};
use prost::Message;
use tokio::time::timeout;

/// The timeout for each step of these tests. It is long enough even on a busy machine.
const DEADLINE: Duration = Duration::from_secs(20);

/// A node and its API.
struct TestNode {
    node: Node,
    etcd: Etcd,
}

impl TestNode {
    async fn start(cluster: &str, join: &[SocketAddr], change: impl FnOnce(&mut Options)) -> Self {
        Self::serving(Self::without_api(cluster, join, change).await)
    }

    async fn without_api(
        cluster: &str,
        join: &[SocketAddr],
        change: impl FnOnce(&mut Options),
    ) -> Node {
        let join = join.iter().copied().map(Into::into);
        let mut options = Options {
            cluster: format!("etcd-{cluster}-{}", std::process::id())
                .parse()
                .unwrap(),
            peer_port: Port {
                number: 0,
                asked: true,
            },
            discovery: vec![Provider::Static(join.collect())],
            ..Options::default()
        };
        change(&mut options);
        Node::start(options).await.unwrap()
    }

    fn serving(node: Node) -> Self {
        let settings = Settings {
            client_port: Box::new(|| ClientPort {
                number: 7_777,
                has_tls: false,
            }),
            login: Box::new(|name, token, _| match (name, token) {
                ("ann", "secret") => Login::Accepted,
                _ => Login::Refused,
            }),
        };
        let etcd = Etcd::new(node.handle(), settings);
        tokio::spawn(etcd.clone().serve_tunnels());
        Self { node, etcd }
    }

    /// Starts a manager that leads, and a worker that knows this manager.
    async fn pair(cluster: &str) -> [Self; 2] {
        let manager = Self::start(cluster, &[], |_| {}).await;
        let worker = Self::worker_of(cluster, &manager.node).await;
        [manager, worker]
    }

    /// Starts a worker, and waits until `manager` answers it.
    async fn worker_of(cluster: &str, manager: &Node) -> Self {
        let join = [manager.peer_address()];
        let worker = Self::start(cluster, &join, |options| options.role = Role::Worker).await;
        let range = RangeRequest {
            key: b"foo".into(),
            ..RangeRequest::default()
        };
        let range = Bytes::from(range.encode_to_vec());
        let is_led = async {
            // Each request waits for a leader, so this loop needs no pause.
            let path = "/etcdserverpb.KV/Range";
            while worker.etcd.unary(path, range.clone()).await.is_err() {}
        };
        timeout(DEADLINE, is_led).await.expect("a leader in time");
        worker
    }

    /// Sends a request to the JSON gateway, and returns the response.
    async fn post(&self, path: &str, json: &'static str) -> String {
        let request = Request::post(path).body(Full::new(Bytes::from(json)));
        let response = self.etcd.json(request.unwrap()).await;
        let body = response.into_body().collect().await.unwrap();
        String::from_utf8(body.to_bytes().into()).unwrap()
    }
}

/// Calls a method that etcd does not have.
async fn ask<T: Message + Default>(node: &TestNode, path: &str, request: &impl Message) -> T {
    let response = node.etcd.unary(path, request.encode_to_vec().into()).await;
    T::decode(response.unwrap()).unwrap()
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part} in {text}");
}

#[tokio::test]
async fn a_worker_serves_clients_as_the_leader_does() {
    let nodes = TestNode::pair("worker").await;
    for (node, revision) in nodes.iter().zip(["\"2\"", "\"3\""]) {
        let put = r#"{"key":"Zm9v","value":"YmFy"}"#;
        let put = node.post("/v3/kv/put", put).await;
        assert_has(&put, &format!(r#""revision":{revision}"#));
    }
    for node in &nodes {
        for range in [r#"{"key":"Zm9v"}"#, r#"{"key":"Zm9v","serializable":true}"#] {
            let range = node.post("/v3/kv/range", range).await;
            assert_has(&range, r#""version":"2","value":"YmFy""#);
        }
        let status = node.post("/v3/maintenance/status", "{}").await;
        assert_has(&status, r#""dbSize":""#);
        let members = node.post("/v3/cluster/member/list", "{}").await;
        assert_has(&members, r#""clientURLs":["http://127.0.0.1:7777"]"#);
    }
}

/// Starts a leader without the API, with more data than a link buffers, and its worker.
async fn embedded_pair(cluster: &str) -> (Node, TestNode) {
    let leader = TestNode::without_api(cluster, &[], |_| {}).await;
    let worker = TestNode::worker_of(cluster, &leader).await;
    let service = leader.handle().service().with_timeout(DEADLINE);
    for key in 1..=10_u8 {
        service.put([key], vec![key; 200 << 10]).await.unwrap();
    }
    (leader, worker)
}

#[tokio::test]
async fn a_leader_without_the_api_answers_the_maintenance_calls() {
    let (leader, worker) = embedded_pair("maintenance").await;
    let store = leader.handle().consistent().copy().unwrap();
    let hash = store.hash(0).unwrap().hash;
    for path in ["/v3/maintenance/hash", "/v3/maintenance/hashkv"] {
        assert_has(&worker.post(path, "{}").await, &format!(r#""hash":{hash}"#));
    }

    let pieces: Vec<_> = worker
        .etcd
        .backup()
        .await
        .unwrap()
        .try_collect()
        .await
        .unwrap();
    assert!(pieces.iter().all(|piece| piece.len() < 500_000));
    let backup = Backup::decode(&pieces.concat()).unwrap();
    assert_eq!(backup.state.kv().hash(0).unwrap().hash, hash);

    let mut file = Vec::new();
    for line in worker.post("/v3/maintenance/snapshot", "{}").await.lines() {
        let response: serde_json::Value = serde_json::from_str(line).unwrap();
        let blob = response["result"]["blob"].as_str().unwrap();
        file.extend(BASE64_STANDARD.decode(blob).unwrap());
    }
    let snapshot = SnapshotFile(Cursor::new(file)).read(drop).unwrap();
    assert!(snapshot.has_hash);
    assert_eq!(snapshot.store.revision(), store.revision());

    let moved = worker.post("/v3/maintenance/transfer-leadership", r#"{"targetID":"1"}"#);
    assert_has(&moved.await, "etcdserver: bad leader transferee");
}

#[tokio::test]
async fn a_leader_without_the_api_judges_the_maintenance_calls() {
    let (leader, worker) = embedded_pair("judged").await;
    let (service, denied) = (
        worker.etcd.service(),
        Some(Error::Denied(AuthError::Forbidden)),
    );
    leader.handle().set_forwarded_role(Level::Write);
    assert_eq!(service.backup().await.err(), denied);
    assert_eq!(service.snapshot().await.err(), denied);
    assert_eq!(service.move_leader(Default::default()).await.err(), denied);
    leader.handle().set_forwarded_role(Level::Read);
    service.hash_kv(Default::default()).await.unwrap();
    leader.handle().set_forwarded_role(Level::None);
    let refused = service.hash_kv(Default::default()).await.unwrap_err();
    assert!(refused.denial().is_some(), "{refused}");
}

#[tokio::test]
async fn an_unread_backup_delays_nobody_and_fails_if_the_leader_stops() {
    let (leader, worker) = embedded_pair("unread-backup").await;
    let service = worker.etcd.service();
    let unread = service.backup().await.unwrap();
    let other = service.backup().await.unwrap().try_collect::<Vec<_>>();
    timeout(DEADLINE, other).await.unwrap().unwrap();
    service.put("k", "v").await.unwrap();
    leader.stop().await;
    // The file is cut off, because the leader has not sent far ahead of the reader.
    let rest = timeout(DEADLINE, unread.try_collect::<Vec<_>>()).await;
    assert_eq!(rest.unwrap().err(), Some(Error::ConnectionLost));
}

#[tokio::test]
async fn watchers_that_never_read_stop_no_other_client_of_a_worker() {
    let [manager, worker] = TestNode::pair("unread").await;
    let watch = async |json: &'static str| {
        let request = Request::post("/v3/watch").body(Full::new(Bytes::from(json)));
        let mut events = worker.etcd.json(request.unwrap()).await.into_body();
        events.frame().await.expect("the watch is created").unwrap();
        events
    };
    let mut unread = Vec::new();
    for _ in 0..8 {
        unread.push(watch(r#"{"create_request":{"key":"Zm9v"}}"#).await);
    }
    let mut read = watch(r#"{"create_request":{"key":"YmFy"}}"#).await;
    let large = PutRequest {
        key: b"foo".into(),
        value: vec![7; 256 << 10],
        ..PutRequest::default()
    };
    for _ in 0..16 {
        let () = ask(&manager, "/etcdserverpb.KV/Put", &large).await;
    }
    let put = worker.post("/v3/kv/put", r#"{"key":"YmFy"}"#).await;
    assert_has(&put, r#""revision":"18""#);
    let event = timeout(DEADLINE, read.frame()).await.expect("an event");
    let event = event.unwrap().unwrap().into_data().unwrap();
    assert_has(str::from_utf8(&event).unwrap(), r#""mod_revision":"18""#);
}

#[tokio::test]
async fn a_transaction_that_would_stop_the_managers_never_reaches_their_log() {
    let [manager, worker] = TestNode::pair("visits").await;
    let txn = |operations: Vec<Operation>| TxnRequest {
        success: operations
            .into_iter()
            .map(Some)
            .map(|request| RequestOp { request })
            .collect(),
        ..TxnRequest::default()
    };
    let put = |number: u32| {
        Operation::Put(PutRequest {
            key: format!("k{number}").into(),
            ..PutRequest::default()
        })
    };
    let path = "/etcdserverpb.KV/Txn";
    for first in (0..2_000).step_by(100) {
        let () = ask(
            &manager,
            path,
            &txn((first..first + 100).map(put).collect()),
        )
        .await;
    }
    let all = Operation::Range(RangeRequest {
        key: b"k".into(),
        range_end: b"l".into(),
        ..RangeRequest::default()
    });
    let heavy = txn([vec![all; 127], vec![put(0)]].concat());
    let heavy = Bytes::from(heavy.encode_to_vec());
    let id = RequestId {
        series: 7,
        number: 1,
    };
    let plain = worker.etcd.unary(path, heavy.clone()).await;
    for response in [plain, worker.etcd.unary_once(path, heavy, id).await] {
        assert_has(response.map(drop).unwrap_err().message(), "too many keys");
    }
    let range = manager.post("/v3/kv/range", r#"{"key":"azA="}"#).await;
    assert_has(&range, r#""version":"1""#);
}

#[tokio::test]
async fn errors_of_the_leader_reach_the_clients_of_a_worker() {
    let [_manager, worker] = TestNode::pair("errors").await;
    let revoke = LeaseRevokeRequest { id: 7 }.encode_to_vec().into();
    let path = "/etcdserverpb.Lease/LeaseRevoke";
    let refused = worker.etcd.unary(path, revoke).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::NotFound);
    assert_eq!(refused.message(), "etcdserver: requested lease not found");
}

#[tokio::test]
async fn a_write_with_an_id_is_done_once_at_whatever_node_it_comes_again() {
    let nodes = TestNode::pair("once").await;
    let put = PutRequest {
        key: b"foo".into(),
        ..PutRequest::default()
    };
    let txn = TxnRequest {
        success: vec![RequestOp {
            request: Some(Operation::Put(put)),
        }],
        ..TxnRequest::default()
    };
    let txn = Bytes::from(txn.encode_to_vec());
    let mut responses = Vec::new();
    for (node, number) in [(0, 1), (1, 1), (1, 2)] {
        let id = RequestId { series: 7, number };
        let path = "/etcdserverpb.KV/Txn";
        let response = nodes[node].etcd.unary_once(path, txn.clone(), id).await;
        responses.push(response.unwrap());
    }
    assert_eq!(responses[0], responses[1]);
    let range = nodes[0].post("/v3/kv/range", r#"{"key":"Zm9v"}"#).await;
    assert_has(&range, r#""version":"2""#);
}

#[tokio::test]
async fn each_request_to_renew_a_lease_has_a_response() {
    let [_manager, worker] = TestNode::pair("leases").await;
    let grant = worker.post("/v3/lease/grant", r#"{"ID":7,"TTL":60}"#).await;
    assert_has(&grant, r#""ID":"7","TTL":"60""#);
    let renewed = worker
        .post("/v3/lease/keepalive", r#"{"ID":7}{"ID":8}"#)
        .await;
    let lines: Vec<_> = renewed.lines().collect();
    assert_eq!(lines.len(), 2, "{renewed}");
    assert_has(lines[0], r#""ID":"7","TTL":"60""#);
    // Lease 8 does not exist, so its time to live is 0. The response has no field `TTL`, because
    // the gateway omits fields that are 0.
    assert_has(lines[1], r#""ID":"8"}"#);
}

#[tokio::test]
async fn each_alarm_of_a_client_stays_until_a_client_ends_it() {
    let [manager, worker] = TestNode::pair("alarms").await;
    let alarm = "/v3/maintenance/alarm";
    let set = r#"{"action":"ACTIVATE","alarm":"NOSPACE"}"#;
    assert_has(&worker.post(alarm, set).await, r#"[{"alarm":"NOSPACE"}]"#);
    let set = r#"{"action":"ACTIVATE","memberID":"5","alarm":"NOSPACE"}"#;
    assert_has(&worker.post(alarm, set).await, r#"[{"memberID":"5""#);
    let both = r#""alarms":[{"alarm":"NOSPACE"},{"memberID":"5","alarm":"NOSPACE"}]"#;
    assert_has(&manager.post(alarm, "{}").await, both);
    let put = r#"{"key":"Zm9v"}"#;
    let full = "etcdserver: mvcc: database space exceeded";
    assert_has(&manager.post("/v3/kv/put", put).await, full);

    let end = r#"{"action":"DEACTIVATE","alarm":"NOSPACE"}"#;
    manager.post(alarm, end).await;
    let other = r#""alarms":[{"memberID":"5","alarm":"NOSPACE"}]"#;
    assert_has(&manager.post(alarm, "{}").await, other);
    let end = r#"{"action":"DEACTIVATE","memberID":"5","alarm":"NOSPACE"}"#;
    assert_has(&manager.post(alarm, end).await, other);
    assert_has(&manager.post("/v3/kv/put", put).await, r#""revision":"2""#);
}

#[tokio::test]
async fn a_client_that_stops_waiting_for_a_lock_leaves_no_lease() {
    let [manager, worker] = TestNode::pair("lock").await;
    let name = r#"{"name":"bG9jaw=="}"#;
    assert_has(&manager.post("/v3/lock/lock", name).await, r#""key""#);
    let leases = async |wanted: usize| {
        let count = async || {
            let leases = manager.post("/v3/lease/leases", "{}").await;
            leases.matches(r#""ID""#).count()
        };
        let changing = async { while count().await != wanted {} };
        timeout(DEADLINE, changing).await.unwrap();
    };
    tokio::select! {
        locked = worker.post("/v3/lock/lock", name) => panic!("two have it: {locked}"),
        () = leases(2) => {}
    }
    leases(1).await;
}

#[tokio::test]
async fn the_name_of_a_lock_can_have_any_bytes() {
    let [manager, worker] = TestNode::pair("bytes").await;
    // The names are in base64. The first name has the bytes 00, ff and "/". The second name
    // has the bytes 00, ff and ff.
    for name in [r#"{"name":"AP8v"}"#, r#"{"name":"AP//"}"#] {
        let locked = timeout(DEADLINE, worker.post("/v3/lock/lock", name)).await;
        assert_has(&locked.unwrap(), r#""key":"AP"#);
    }
    let listed: Queues = ask(&manager, LIST, &()).await;
    assert_eq!(listed.queues.len(), 2);
}

#[tokio::test]
async fn a_client_that_waits_in_rounds_keeps_its_place_at_any_node() {
    let [manager, worker] = TestNode::pair("rounds").await;
    for lease in [
        r#"{"ID":1,"TTL":60}"#,
        r#"{"ID":2,"TTL":60}"#,
        r#"{"ID":3,"TTL":60}"#,
    ] {
        manager.post("/v3/lease/grant", lease).await;
    }
    let wanted = |lease, wait_ms| Wanted {
        name: b"lock".into(),
        lease,
        value: format!("client {lease}").into(),
        slots: 1,
        wait_ms,
    };
    let first: Standing = ask(&manager, WAIT, &wanted(1, 0)).await;
    assert!(first.is_held && first.key == b"lock/1", "{first:?}");
    // A late duplicate of an earlier request must not change the newer value that the client has
    // announced.
    let late = Wanted {
        value: b"earlier".into(),
        ..wanted(1, 0)
    };
    assert_eq!(ask::<Standing>(&worker, WAIT, &late).await, first);
    let second: Standing = ask(&worker, WAIT, &wanted(2, 0)).await;
    assert!(!second.is_held && second.first == b"client 1", "{second:?}");
    let third: Standing = ask(&worker, WAIT, &wanted(3, 50)).await;
    assert!(!third.is_held, "{third:?}");

    let waiting = wanted(2, 60_000);
    let known = Looked {
        name: b"lock".into(),
        known: first.revision,
        wait_ms: 60_000,
    };
    let (held, seen, _) = tokio::join!(
        ask::<Standing>(&manager, WAIT, &waiting),
        ask::<Queue>(&worker, LOOK, &known),
        manager.post("/v3/lease/revoke", r#"{"ID":1}"#),
    );
    assert!(held.is_held && held.revision == second.revision, "{held:?}");
    assert_eq!(seen.places[0].value, b"client 2");
    let Queues { queues } = ask(&worker, LIST, &()).await;
    assert_eq!((queues.len(), queues[0].count), (1, 2));
}

#[tokio::test]
async fn a_client_logs_in_with_the_name_of_its_token() {
    let [manager, _worker] = TestNode::pair("login").await;
    let path = "/v3/auth/authenticate";
    let known = r#"{"name":"ann","password":"secret"}"#;
    assert_has(&manager.post(path, known).await, r#""token":"secret""#);
    let unknown = r#"{"name":"bo","password":"secret"}"#;
    assert_has(&manager.post(path, unknown).await, "authentication failed");
}

#[tokio::test]
async fn a_client_that_wants_a_leader_is_refused_if_none_is_elected() {
    let alone = TestNode::start("alone", &[], |options| options.expect = Some(3)).await;
    let request = Request::post("/etcdserverpb.KV/Range").header("hasleader", "true");
    let request = request
        .body(Full::new(Bytes::from_static(&[0; 5])))
        .unwrap();
    let response = alone.etcd.grpc(request).await;
    assert_eq!(response.headers()["grpc-status"], "14");
    let request = Request::post("/v3/watch").header("Grpc-Metadata-hasleader", "true");
    let request = request.body(Full::new(Bytes::new())).unwrap();
    let response = alone.etcd.json(request).await;
    assert_eq!(response.status(), 503);
}

#[tokio::test]
async fn a_message_that_is_too_long_is_refused_as_by_etcd() {
    let alone = TestNode::start("long", &[], |options| options.expect = Some(3)).await;
    for path in ["/etcdserverpb.KV/Put", "/etcdserverpb.Lease/LeaseKeepAlive"] {
        // Send only a gRPC prefix that announces a huge message. The node must refuse the
        // message before its content arrives.
        let message = Bytes::from_static(b"\0\x7f\0\0\0");
        let request = Request::post(path).body(Full::new(message)).unwrap();
        let response = alone.etcd.grpc(request).await;
        let headers = response.headers().clone();
        let end = response.into_body().collect().await.unwrap();
        let status = headers.get("grpc-status");
        let status = status.or_else(|| end.trailers()?.get("grpc-status"));
        assert_eq!(status.unwrap(), "8", "{path}");
    }
}

#[tokio::test]
async fn all_renewals_that_have_arrived_share_a_log_record() {
    let nodes = TestNode::pair("batch").await;
    nodes[0]
        .post("/v3/lease/grant", r#"{"ID":7,"TTL":60}"#)
        .await;
    let records = || nodes[0].node.handle().group().unwrap().status.last;
    for node in &nodes {
        let before = records();
        let renewals = Full::new(Bytes::from(b"\0\0\0\0\x02\x08\x07".repeat(10_000)));
        let request = Request::post("/etcdserverpb.Lease/LeaseKeepAlive").body(renewals);
        let responses = node.etcd.grpc(request.unwrap()).await.into_body();
        let responses = responses.collect().await.unwrap().to_bytes();
        let renewed = responses.windows(4).filter(|it| it == b"\x10\x07\x18\x3c");
        assert_eq!(renewed.count(), 10_000);
        // The leader also writes a few records of its own.
        assert!(records() - before < 10);
    }
}

#[tokio::test]
async fn a_small_compressed_request_cannot_take_much_memory() {
    let compressed = |message: Vec<u8>| {
        let mut gzip = Vec::new();
        let mut encoder = GzEncoder::new(&message[..], Compression::default());
        encoder.read_to_end(&mut gzip).unwrap();
        Bytes::from([&[1][..], &(gzip.len() as u32).to_be_bytes(), &gzip].concat())
    };
    let read = |key_bytes| {
        let range = RangeRequest {
            key: vec![1; key_bytes],
            ..RangeRequest::default()
        };
        let request = Some(dui_kv::Operation::Range(range));
        let txn = dui_kv::TxnRequest {
            success: vec![dui_kv::RequestOp { request }],
            ..dui_kv::TxnRequest::default()
        };
        compressed(txn.encode_to_vec())
    };
    let only_reads = |key_bytes| Etcd::only_reads("/etcdserverpb.KV/Txn", &read(key_bytes));
    assert!(only_reads(1 << 20) && !only_reads(3 << 20));

    let alone = TestNode::start("gzip", &[], |options| options.expect = Some(3)).await;
    for path in [
        "/etcdserverpb.Auth/Authenticate",
        "/etcdserverpb.Lease/LeaseKeepAlive",
    ] {
        let request = Request::post(path).header("grpc-encoding", "gzip");
        let request = request.body(Full::new(read(1 << 20))).unwrap();
        let response = alone.etcd.grpc(request).await;
        let headers = response.headers().clone();
        let end = response.into_body().collect().await.unwrap();
        let status = headers.get("grpc-status");
        let status = status.or_else(|| end.trailers()?.get("grpc-status"));
        assert_eq!(status.unwrap(), "8", "{path}");
    }
}
