//! HTTP/2: tests that one port serves both HTTP/2 and HTTP/1.1, even if clients send
//! their first bytes slowly.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{Method, Request, Response, StatusCode, Version};
use dui_api::{App, Port, Tls, Tokens, serve};
use dui_client::{Client, WatchFilter};
use futures_util::stream::{self, StreamExt};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::certificates::{Authority, Identity};
use crate::nodes::{DEADLINE, TestNode, eventually};

/// The first bytes of a client that uses HTTP/2: the preface, and empty settings.
pub(crate) const BEGINNING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// A connection for HTTP/2.
#[derive(Clone)]
pub(crate) struct Http2(SendRequest<Body>);

impl Http2 {
    /// Opens a connection without TLS.
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        Self::over(TcpStream::connect(address).await.unwrap()).await
    }

    async fn over(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        let connecting = Builder::new(TokioExecutor::new())
            // Use a small flow-control window. If a response is larger than the window,
            // the rest stays at the node until the client reads.
            .initial_stream_window_size(65_535_u32)
            .handshake(TokioIo::new(stream));
        let (client, connection) = connecting.await.unwrap();
        tokio::spawn(connection);
        Self(client)
    }

    pub(crate) async fn send(&self, request: Request<Body>) -> Response<Incoming> {
        self.0.clone().send_request(request).await.unwrap()
    }

    async fn get(&self, path: &str) -> Response<Incoming> {
        let request = Request::get(format!("http://127.0.0.1{path}"));
        self.send(request.body(Body::empty()).unwrap()).await
    }
}

/// Creates a client for HTTP/2 that trusts this authority, and has this
/// certificate.
#[expect(
    deprecated,
    reason = "other providers are large, and ring is here anyway"
)]
fn connector(authority: &Authority, client: Option<&Identity>) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    let root = CertificateDer::from_pem_slice(authority.pem.as_bytes());
    roots.add(root.unwrap()).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider);
    let config = config.with_protocol_versions(&[&TLS13]).unwrap();
    let config = config.with_root_certificates(roots);
    let mut config = match client {
        None => config.with_no_client_auth(),
        Some(client) => {
            let certificate = CertificateDer::from_pem_slice(client.certificate.as_bytes());
            let key = PrivateKeyDer::from_pem_slice(client.key.as_bytes());
            let chain = vec![certificate.unwrap()];
            config.with_client_auth_cert(chain, key.unwrap()).unwrap()
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    TlsConnector::from(Arc::new(config))
}

/// Opens a connection for HTTP/2 with TLS.
async fn encrypted(address: SocketAddr, authority: &Authority, client: Option<&Identity>) -> Http2 {
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    let connecting = connector(authority, client).connect(name, stream);
    Http2::over(connecting.await.unwrap()).await
}

/// Sends `text` in chunks of `size` bytes. After each chunk, another client sends a
/// request and waits for the response. This makes sure that the node has read each
/// chunk before the next chunk is sent.
async fn slowly(node: &TestNode, text: &[u8], size: usize) -> TcpStream {
    let address = node.settings.client_address;
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    for part in text.chunks(size) {
        stream.write_all(part).await.unwrap();
        node.client.this().await.unwrap();
    }
    stream
}

#[tokio::test]
async fn a_port_without_tls_speaks_both_versions() {
    let ann = TestNode::start("ann", &[]).await;
    let http2 = Http2::connect(ann.settings.client_address).await;
    for _ in 0..3 {
        let answer = http2.get("/v1/self").await;
        assert_eq!(answer.version(), Version::HTTP_2);
        assert_eq!(answer.status(), StatusCode::OK);
        assert_eq!(ann.client.this().await.unwrap().member.name, "ann");
    }
    let page = Request::get("http://evil.example/v1/self").body(Body::empty());
    let refused = http2.send(page.unwrap()).await;
    assert_eq!(refused.status(), StatusCode::FORBIDDEN);
}

/// A response to HEAD must have no body. An HTTP/2 client would treat a body as a
/// connection error.
#[tokio::test]
async fn a_refused_request_for_the_head_gets_no_body() {
    let ann = TestNode::start("ann", &[]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let port = Port::clients(ann.app.clone());
    tokio::spawn(serve(listener, port, std::future::pending()));
    let http2 = Http2::connect(address).await;
    for path in ["/v1/self", "/v3/kv/range"] {
        let head = Request::head(format!("http://evil.example{path}")).body(Body::empty());
        let refused = http2.send(head.unwrap()).await;
        assert_eq!(refused.status(), StatusCode::FORBIDDEN, "{path}");
        let body = refused.into_body().collect().await.unwrap();
        assert!(body.to_bytes().is_empty(), "{path}");
    }
}

#[tokio::test]
async fn a_port_with_tls_speaks_the_version_that_the_client_chooses() {
    let ann = TestNode::start("ann", &[]).await;
    let authority = Authority::new("ours");
    let identity = authority.sign("ann", &["localhost"]);
    let (certificate, key) = (identity.certificate.as_bytes(), identity.key.as_bytes());
    let app = App::new(ann.node.handle(), ann.settings);
    app.use_tls(Tls::new(certificate, key, None).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener, Port::clients(app), std::future::pending()));

    let http2 = encrypted(address, &authority, None).await;
    assert_eq!(http2.get("/v1/self").await.status(), StatusCode::OK);

    let http1 = Client::new(&format!("https://localhost:{}", address.port())).unwrap();
    let http1 = http1.with_ca(authority.pem.as_bytes()).unwrap();
    assert_eq!(http1.this().await.unwrap().member.name, "ann");
}

#[tokio::test]
async fn connections_end_when_the_authority_of_their_client_is_removed() {
    let ann = TestNode::start("ann", &[]).await;
    let [ours, theirs] = ["ours", "theirs"].map(Authority::new);
    let identity = ours.sign("ann", &["localhost"]);
    let (certificate, key) = (identity.certificate.as_bytes(), identity.key.as_bytes());
    let app = App::new(ann.node.handle(), ann.settings);
    let accept = |authorities: &str| {
        let tls = Tls::new(certificate, key, Some(authorities.as_bytes()));
        app.use_tls(tls.unwrap());
    };
    accept(&[&*ours.pem, &*theirs.pem].concat());
    let lines = "read:bo:cert\nread:cy:cert";
    app.require_tokens(Some(Tokens::parse(lines).unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let port = Port::clients(app.clone());
    tokio::spawn(serve(listener, port, std::future::pending()));

    let [bo, cy] = [ours.sign("bo", &[]), theirs.sign("cy", &[])];
    let stays = encrypted(address, &ours, Some(&bo)).await;
    let ends = encrypted(address, &ours, Some(&cy)).await;
    let stream = ends.get("/v1/watch").await;
    assert_eq!(stream.status(), StatusCode::OK);
    // Open TCP connections, but do not start TLS yet. The node accepts connections in order, and
    // the watch below connects later. So when the watch starts, the node has already accepted all
    // these connections. They use the old CAs.
    let mut begun = Vec::new();
    for _ in 0..20 {
        begun.push(TcpStream::connect(address).await.unwrap());
    }
    let http1 = Client::new(&format!("https://localhost:{}", address.port())).unwrap();
    let http1 = http1.with_ca(ours.pem.as_bytes()).unwrap();
    let http1 = http1.with_certificate(cy.certificate.as_bytes(), cy.key.as_bytes());
    let watch = http1.unwrap().watch(&WatchFilter::all(), None).await;
    let mut watch = watch.unwrap();

    accept(&ours.pem);
    let ended = async {
        while let Some(Ok(_)) = watch.next().await {}
        assert!(stream.into_body().collect().await.is_err());
    };
    timeout(DEADLINE, ended).await.unwrap();
    eventually("the connection ends", async || ends.0.is_closed()).await;
    assert_eq!(stays.get("/v1/self").await.status(), StatusCode::OK);

    let client = connector(&ours, Some(&cy));
    for stream in begun {
        let client = client.with_alpn(vec![b"http/1.1".to_vec()]);
        let name = ServerName::try_from("localhost").unwrap();
        // Send the request together with the client certificate. The node no longer trusts the CA
        // that signed this certificate.
        let connecting = client.connect_with(name, stream, |tls| {
            let request = b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n";
            std::io::Write::write_all(&mut tls.writer(), request).unwrap();
        });
        let mut answer = Vec::new();
        if let Ok(mut stream) = connecting.await {
            let _ = stream.read_to_end(&mut answer).await;
        }
        assert!(answer.is_empty());
    }
}

#[tokio::test]
async fn a_beginning_that_arrives_in_parts_is_still_that_of_http_2() {
    let ann = TestNode::start("ann", &[]).await;
    for size in [1, 5, 13, 20, BEGINNING.len()] {
        let mut stream = slowly(&ann, BEGINNING, size).await;
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.unwrap();
        assert_eq!(head[3], 4, "the node sends its settings, too: {size}");
    }
}

#[tokio::test]
async fn a_request_of_http_1_that_begins_as_http_2_does_is_served() {
    let ann = TestNode::start("ann", &[]).await;
    for (method, path, status) in [
        ("PUT", "/v1/shared/k", "20"),
        ("POST", "/v1/events/deploy", "201"),
        ("PATCH", "/v1/self", "405"),
        ("PRI", "/", "405"),
    ] {
        let text = format!(
            "{method} {path} HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 1\r\nconnection: close\r\n\r\nv"
        );
        for size in [1, text.len()] {
            let mut stream = slowly(&ann, text.as_bytes(), size).await;
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.unwrap();
            let head = format!("HTTP/1.1 {status}");
            assert!(answer.starts_with(&head), "{text}: {answer}");
        }
    }
}

#[tokio::test]
async fn one_connection_has_room_for_hundreds_of_streams_and_they_end_with_the_server() {
    let ann = TestNode::start("ann", &[]).await;
    let http2 = Http2::connect(ann.settings.client_address).await;
    let mut streams = Vec::new();
    for _ in 0..250 {
        let answer = http2.get("/v1/watch").await;
        assert_eq!(answer.status(), StatusCode::OK);
        streams.push(answer.into_body());
    }
    ann.stop_serving().await;
    for stream in streams {
        let events = stream.collect().await.unwrap().to_bytes();
        assert!(events.ends_with(b"event: leaving\ndata: {}\n\n"));
    }
    eventually("the connection ends", async || http2.0.is_closed()).await;
}

#[tokio::test]
async fn an_answer_of_http_2_that_nobody_reads_counts_until_it_is_given_up() {
    let ann = TestNode::start("ann", &[]).await;
    let budget = ann.node.handle().budget().clone();
    let http2 = Http2::connect(ann.settings.client_address).await;
    let put = Request::builder().method(Method::PUT);
    let put = put.uri("http://127.0.0.1/v1/shared/large");
    let put = put.body(Body::from(vec![b'v'; 1 << 20])).unwrap();
    assert_eq!(http2.send(put).await.status(), StatusCode::CREATED);
    let unread = http2.get("/v1/shared/large").await;
    assert!(budget.used() > 1 << 19);
    drop(unread);
    eventually("it is given back", async || budget.used() == 0).await;
}

#[tokio::test]
async fn small_bodies_count_if_their_connection_has_many_open_requests() {
    const REQUESTS: usize = 100;
    const BYTES: usize = 15 << 10;
    let ann = TestNode::start("ann", &[]).await;
    let budget = ann.node.handle().budget().clone();
    let http2 = Http2::connect(ann.settings.client_address).await;
    let mut requests = JoinSet::new();
    for _ in 0..REQUESTS {
        let part = stream::iter([Ok::<_, Infallible>(vec![b'v'; BYTES])]);
        let unfinished = Body::from_stream(part.chain(stream::pending()));
        let put = Request::put("http://127.0.0.1/v1/shared/key").body(unfinished);
        requests.spawn(http2.0.clone().send_request(put.unwrap()));
    }
    eventually("they count", async || budget.used() > REQUESTS * BYTES).await;
}

/// Authorities that clients of etcd send, and that `h2` refuses.
const INVALID_AUTHORITIES: [&str; 3] = [
    "http://localhost:2379",
    "127.0.0.1:2379,127.0.0.2:2379",
    "#initially=[127.0.0.1:2379]",
];

/// Asks for `/v1/self` with these fields on a new connection. Returns the first part of the body.
async fn ask_with(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    fields: &[(&str, &str)],
) -> String {
    let usual = [
        (":method", "GET"),
        (":scheme", "http"),
        (":path", "/v1/self"),
    ];
    let mut head = Vec::new();
    for (name, value) in usual.iter().chain(fields) {
        // A header field that is not added to the HPACK table (RFC 7541, section 6.2.2).
        head.push(0);
        for text in [name, value] {
            head.push(u8::try_from(text.len()).unwrap());
            head.extend(text.as_bytes());
        }
    }
    // A HEADERS frame for stream 1, with the flags `END_HEADERS` and `END_STREAM`.
    let length = u8::try_from(head.len()).unwrap();
    let frame = [0, 0, length, 1, 5, 0, 0, 0, 1];
    let request = [BEGINNING, &frame, &head].concat();
    stream.write_all(&request).await.unwrap();
    loop {
        let mut frame = [0; 9];
        stream.read_exact(&mut frame).await.unwrap();
        let length = u32::from_be_bytes([0, frame[0], frame[1], frame[2]]);
        let mut body = vec![0; length as usize];
        stream.read_exact(&mut body).await.unwrap();
        assert_ne!(frame[3], 3, "a reset for {fields:?}");
        if frame[3] == 0 {
            return String::from_utf8(body).unwrap();
        }
    }
}

#[tokio::test]
async fn an_invalid_authority_never_passes_the_host_check() {
    let ann = TestNode::start("ann", &[]).await;
    let ask = async |fields: &[(&str, &str)]| {
        let stream = TcpStream::connect(ann.settings.client_address).await;
        ask_with(stream.unwrap(), fields).await
    };
    let served = ask(&[(":authority", "localhost")]).await;
    assert!(served.contains(r#""ann""#), "{served}");
    for invalid in INVALID_AUTHORITIES {
        let fields = [(":authority", invalid), ("host", "localhost")];
        for fields in [&fields[..1], &fields] {
            let refused = ask(fields).await;
            assert!(refused.contains("forbidden_host"), "{refused}");
        }
    }
}

#[tokio::test]
async fn a_port_with_tls_serves_an_invalid_authority() {
    let ann = TestNode::start("ann", &[]).await;
    let ours = Authority::new("ours");
    let identity = ours.sign("ann", &["localhost"]);
    let (certificate, key) = (identity.certificate.as_bytes(), identity.key.as_bytes());
    let app = App::new(ann.node.handle(), ann.settings);
    app.use_tls(Tls::new(certificate, key, None).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener, Port::clients(app), std::future::pending()));
    for invalid in INVALID_AUTHORITIES {
        let stream = TcpStream::connect(address).await.unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        let stream = connector(&ours, None).connect(name, stream).await.unwrap();
        let served = ask_with(stream, &[(":authority", invalid)]).await;
        assert!(served.contains(r#""ann""#), "{served}");
    }
}
