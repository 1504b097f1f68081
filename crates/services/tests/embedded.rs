//! Embedded: a program that runs its own node registers and finds instances without HTTP.

#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dui_node::{Node, Port, Provider};
use dui_services::catalog::{Check, Definition, Forbidden, Listed};
use dui_services::{Error, Options, Services};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

async fn start() -> (Node, Services) {
    start_in(None, Vec::new()).await
}

async fn start_in(data_dir: Option<&Path>, discovery: Vec<Provider>) -> (Node, Services) {
    let options = dui_node::Options {
        data_dir: data_dir.map(Path::to_owned),
        discovery,
        peer_port: Port {
            number: 0,
            asked: true,
        },
        ..dui_node::Options::default()
    };
    let node = Node::start(options).await.unwrap();
    let services = Services::start(node.handle(), Options::default())
        .await
        .unwrap();
    (node, services)
}

async fn has_healthy(services: &Services, count: usize) {
    let healthy = |all: Vec<Listed>| all.iter().filter(|it| it.is_healthy()).count();
    let wait = services.wait(|catalog| healthy(catalog.look_up("web", |_| true)) == count);
    timeout(Duration::from_secs(20), wait)
        .await
        .unwrap()
        .unwrap();
}

#[tokio::test]
async fn no_list_is_empty_for_lack_of_knowledge_and_a_held_instance_ends_with_its_value() {
    let (node, services) = start().await;
    assert_eq!(services.look_up("web"), Err(Error::Starting));
    services.ready().await.unwrap();
    let held = services.hold(Definition::new("web", 80)).await.unwrap();
    assert_eq!(services.look_up("web").unwrap()[0].address(), "127.0.0.1");
    drop(held);
    has_healthy(&services, 0).await;
    node.stop().await;
    assert_eq!(services.wait(|_| false).await, Err(Error::Stopped));
    assert_eq!(
        services.register(Definition::new("web", 80)).await,
        Err(Error::Stopped)
    );
}

#[tokio::test]
async fn the_first_list_of_a_restarted_node_has_the_holders_that_are_back() {
    // Alone, the node would search for peers for as long as it waits for holders.
    let ((peer, _), dir) = (start().await, tempfile::tempdir().unwrap());
    let place = peer.member().address.to_string().parse().unwrap();
    let join = vec![Provider::Static(vec![place])];
    let (node, services) = start_in(Some(dir.path()), join.clone()).await;
    for port in [80, 81] {
        let held = services.hold(Definition::new("web", port)).await.unwrap();
        held.keep_for_restart();
    }
    node.stop().await;
    drop(services);

    let (_node, services) = start_in(Some(dir.path()), join).await;
    let _back = services.hold(Definition::new("web", 80)).await.unwrap();
    services.ready().await.unwrap();
    let mut first = services.look_up("web").unwrap();
    first.retain(Listed::is_healthy);
    assert_eq!(Vec::from_iter(first.iter().map(Listed::why)), [None]);
}

#[tokio::test]
async fn a_check_of_another_host_is_refused_before_anything_is_sent() {
    let (_node, services) = start().await;
    let (mut elsewhere, mut check) = (Definition::new("web", 80), Check::default());
    check.tcp = Some(String::new());
    // No host has an address of this range, which is kept for documents.
    (elsewhere.address, elsewhere.checks) = (Some("2001:db8::1".into()), vec![check]);
    let refusal = services.register(elsewhere).await;
    assert!(
        matches!(refusal, Err(Error::Forbidden(Forbidden::Elsewhere(_)))),
        "{refusal:?}"
    );
    assert!(services.own("web-80").is_err());
}

#[tokio::test]
#[expect(deprecated, reason = "the node has this cryptography already")]
async fn a_check_speaks_tls_and_sends_its_method_and_headers() {
    let made = rcgen::generate_simple_self_signed(["other.example".into()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let config =
        ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let config = config
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
    let acceptor = TlsAcceptor::from(Arc::new(
        config
            .with_single_cert(vec![made.cert.der().clone()], key)
            .unwrap(),
    ));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();

    let (_node, services) = start().await;
    let (mut web, mut check) = (Definition::new("web", 80), Check::default());
    check.http = Some(format!("https://{}/up?a", listener.local_addr().unwrap()));
    (check.method, check.headers) = (
        Some("HEAD".into()),
        [("host".into(), "web.example".into())].into(),
    );
    web.checks = vec![check];
    services.register(web).await.unwrap();

    let mut stream = BufReader::new(
        acceptor
            .accept(listener.accept().await.unwrap().0)
            .await
            .unwrap(),
    );
    let mut request = String::new();
    while stream.read_line(&mut request).await.unwrap() > 2 {}
    assert!(
        request.starts_with("HEAD /up?a HTTP/1.1\r\n")
            && request.ends_with("host: web.example\r\n\r\n"),
        "{request}"
    );
    assert!(!request.contains("Host"));
    stream
        .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
        .await
        .unwrap();
    stream.flush().await.unwrap();
    services.ready().await.unwrap();
    has_healthy(&services, 1).await;
}
