//! Strangers: tests that a client without a token cannot use up a node's memory over
//! HTTP/2.

use std::net::SocketAddr;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use dui_api::{Port, Role, serve};
use http_body_util::BodyExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::etcd::call;
use crate::http2::{BEGINNING, Http2};
use crate::nodes::{DEADLINE, TestNode};
use crate::tokens::tokens;

// Kinds and flags of frames (RFC 9113, section 6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

async fn listen(port: Port) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener, port, std::future::pending()));
    address
}

/// Starts a node that requires tokens. Returns the node and its client port.
async fn guarded() -> (TestNode, SocketAddr) {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let address = listen(Port::clients(ann.app.clone())).await;
    (ann, address)
}

fn frame(kind: u8, flags: u8, stream: u32, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), body].concat()
}

/// A client that never increases its flow-control window.
struct Stranger {
    socket: TcpStream,
    next_stream: u32,
}

impl Stranger {
    /// Connects with an initial flow-control window of `window` bytes. So the node can
    /// send only this many bytes of each response body.
    async fn connect(address: SocketAddr, window: u8) -> Self {
        let mut socket = TcpStream::connect(address).await.unwrap();
        socket.set_nodelay(true).unwrap();
        let settings = frame(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, window]);
        let beginning = [BEGINNING, &settings].concat();
        socket.write_all(&beginning).await.unwrap();
        Self {
            socket,
            next_stream: 1,
        }
    }

    /// Sends a GET, or a gRPC call with this body. If `ends` is false, the request stream
    /// stays open.
    async fn ask(&mut self, path: &str, body: Option<&[u8]>, ends: bool) {
        let request = self.request(path, body, ends);
        // Ignore a write error. If the node has closed the connection, the next read
        // detects it.
        let _ = self.socket.write_all(&request).await;
    }

    /// The frames that [`Self::ask`] sends.
    fn request(&mut self, path: &str, body: Option<&[u8]>, ends: bool) -> Vec<u8> {
        let (method, content_type) = match body {
            Some(_) => ("POST", "application/grpc"),
            None => ("GET", "text/plain"),
        };
        let mut head = Vec::new();
        for (name, value) in [
            (":method", method),
            (":scheme", "http"),
            (":path", path),
            (":authority", "localhost"),
            ("content-type", content_type),
        ] {
            head.push(0);
            for text in [name, value] {
                head.push(u8::try_from(text.len()).unwrap());
                head.extend(text.as_bytes());
            }
        }
        let (stream, end) = (self.next_stream, if ends { END_STREAM } else { 0 });
        self.next_stream += 2;
        let flags = END_HEADERS | if body.is_none() { end } else { 0 };
        let mut request = frame(HEADERS, flags, stream, &head);
        for part in body.unwrap_or_default().chunks(16 << 10) {
            request.extend(frame(DATA, end, stream, part));
        }
        request
    }

    /// Reads until a frame of this kind arrives. Returns `false` if the node has
    /// closed the connection.
    async fn hears(&mut self, kind: u8) -> bool {
        let heard = async {
            loop {
                let mut head = [0; 9];
                self.socket.read_exact(&mut head).await?;
                let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
                self.socket
                    .read_exact(&mut vec![0; length as usize])
                    .await?;
                if head[3] == kind {
                    return std::io::Result::Ok(());
                }
            }
        };
        timeout(DEADLINE, heard).await.unwrap().is_ok()
    }

    /// Whether the node still answers a ping.
    async fn is_open(&mut self) -> bool {
        let _ = self.socket.write_all(&frame(PING, 0, 0, &[0; 8])).await;
        self.hears(PING).await
    }
}

#[tokio::test]
async fn a_stranger_that_keeps_many_requests_open_loses_its_connection() {
    let (ann, address) = guarded().await;
    let empty = Some(&[0_u8; 5][..]);
    // If the flow-control window is one byte, the task that handles a request finishes, but the
    // rest of the response stays in the node's memory.
    for (window, path, body, ends) in [
        (0, "/v1/self", None, true),
        (1, "/v1/self", None, true),
        (0, "/version", None, true),
        (1, "/grpc.health.v1.Health/Check", empty, true),
        (0, "/etcdserverpb.Auth/Authenticate", empty, false),
    ] {
        let mut stranger = Stranger::connect(address, window).await;
        while stranger.is_open().await {
            assert!(stranger.next_stream < 2_000, "{path}, window {window}");
            assert_eq!(ann.node.handle().budget().used(), 0, "{path}");
            for _ in 0..50 {
                stranger.ask(path, body, ends).await;
            }
        }
    }
}

#[tokio::test]
async fn small_answers_that_a_known_client_does_not_read_count_in_the_budget() {
    let ann = TestNode::start("ann", &[]).await;
    let mut client = Stranger::connect(ann.settings.client_address, 1).await;
    // Each request has finished before the next one begins. Only its response stays in
    // memory.
    for _ in 0..101 {
        client.ask("/v1/self", None, true).await;
        assert!(client.hears(DATA).await);
    }
    assert!(ann.node.handle().budget().used() >= 100 * (4 << 10));
}

#[tokio::test]
async fn a_stranger_that_reads_its_refusals_keeps_its_connection() {
    let (_ann, address) = guarded().await;
    let http2 = Http2::connect(address).await;
    let refused = async || {
        let this = Request::get("http://127.0.0.1/v1/self").body(Body::empty());
        let answer = http2.send(this.unwrap()).await;
        assert_eq!(answer.status(), StatusCode::UNAUTHORIZED);
        answer.into_body().collect().await.unwrap();
        let watch = call("/etcdserverpb.Watch/Watch", None, Body::empty());
        assert_eq!(http2.send(watch).await.headers()["grpc-status"], "3");
    };
    for _ in 0..20 {
        futures_util::future::join_all((0..50).map(|_| refused())).await;
    }
}

#[tokio::test]
async fn a_large_login_takes_nothing_from_the_budget_of_other_clients() {
    let (ann, address) = guarded().await;
    let mut stranger = Stranger::connect(address, 0).await;
    let mut body = vec![0; 60_000];
    // Set the gRPC length prefix to one mebibyte, which is more than the client sends.
    body[2] = 0x10;
    let path = "/etcdserverpb.Auth/Authenticate";
    stranger.ask(path, Some(&body), false).await;
    for _ in 0..10 {
        assert!(stranger.is_open().await);
        assert_eq!(ann.node.handle().budget().used(), 0);
    }
}

#[tokio::test]
async fn the_health_port_has_few_open_requests_on_a_connection() {
    let ann = TestNode::start("ann", &[]).await;
    let address = listen(Port::health(ann.app.clone())).await;
    let mut stranger = Stranger::connect(address, 0).await;
    for _ in 0..8 {
        stranger.ask("/metrics", None, true).await;
        assert!(stranger.hears(HEADERS).await);
    }
    stranger.ask("/metrics", None, true).await;
    assert!(stranger.hears(RESET).await);
}

#[tokio::test]
async fn a_known_client_that_cancels_many_calls_at_once_keeps_its_connection() {
    const CANCEL: [u8; 4] = [0, 0, 0, 8];
    let ann = TestNode::start("ann", &[]).await;
    let mut client = Stranger::connect(ann.settings.client_address, 255).await;
    for _ in 0..10 {
        let mut round = Vec::new();
        for _ in 0..200 {
            let stream = client.next_stream;
            round.extend(client.request("/etcdserverpb.KV/Range", Some(&[0; 5]), true));
            round.extend(frame(RESET, 0, stream, &CANCEL));
        }
        client.socket.write_all(&round).await.unwrap();
        assert!(client.is_open().await);
    }
}

#[tokio::test]
async fn a_known_client_that_fills_its_window_with_renewals_keeps_its_connection() {
    const RENEWAL: &[u8] = b"\0\0\0\0\x02\x08\x01";
    let ann = TestNode::start("ann", &[]).await;
    let mut client = Stranger::connect(ann.settings.client_address, 0).await;
    // The node's window applies when the client has acknowledged the node's settings.
    assert!(client.hears(SETTINGS).await);
    client
        .socket
        .write_all(&frame(SETTINGS, 1, 0, &[]))
        .await
        .unwrap();
    client
        .ask("/etcdserverpb.Lease/LeaseKeepAlive", Some(RENEWAL), false)
        .await;
    assert!(client.hears(HEADERS).await);
    let renewals = frame(DATA, 0, 1, RENEWAL).repeat(37_000);
    client.socket.write_all(&renewals).await.unwrap();
    assert!(client.is_open().await);
}
