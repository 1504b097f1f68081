//! TLS: tests which certificates of nodes and clients are trusted, and which errors are reported.

use std::net::SocketAddr;

use axum::body::Body;
use axum::http::Request;
use dui_api::{App, BadTls, Port, Settings, Tls, Tokens, health_router, serve};
use dui_client::{Client, Code, Error, WatchFilter, WriteOptions};
use tokio::net::TcpListener;

use crate::certificates::{Authority, Identity, self_signed};
use crate::nodes::{TestNode, answer, eventually};
use crate::rights;

const HERE: [&str; 2] = ["127.0.0.1", "localhost"];

/// Serves the client port of a node, as `dui run` does, and returns the port number.
async fn port_of(app: &App) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let clients = Port::clients(app.clone());
    tokio::spawn(serve(listener, clients, std::future::pending()));
    port
}

fn tls(node: &Identity, clients: Option<&Authority>) -> Tls {
    let clients = clients.map(|authority| authority.pem.as_bytes());
    Tls::new(node.certificate.as_bytes(), node.key.as_bytes(), clients).unwrap()
}

/// Creates a client that trusts this authority.
fn client(host: &str, port: u16, authority: &Authority) -> Client {
    let client = Client::new(&format!("https://{host}:{port}")).unwrap();
    client.with_ca(authority.pem.as_bytes()).unwrap()
}

/// Reads the page with the metrics.
async fn metrics(app: &App) -> String {
    let request = Request::get("/metrics").body(Body::empty()).unwrap();
    let page = answer(health_router(app.clone()), request).await;
    String::from_utf8(page.body).unwrap()
}

fn why(error: Error) -> String {
    match error {
        Error::Untrusted { why, .. } => why,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_client_believes_a_node_by_its_authority_and_its_name() {
    let ann = TestNode::start("ann", &[]).await;
    let app = App::new(ann.node.handle(), ann.settings);
    let [ours, theirs] = ["ours", "theirs"].map(Authority::new);
    app.use_tls(tls(&ours.sign("ann", &HERE), None));
    let port = port_of(&app).await;
    for host in HERE {
        let client = client(host, port, &ours);
        assert_eq!(client.this().await.unwrap().member.name, "ann");
    }
    let value = vec![b'v'; 1 << 20];
    let client_here = client("localhost", port, &ours);
    let options = WriteOptions::default();
    client_here.put("k", value.clone(), &options).await.unwrap();
    let read = client_here.entry("k").await.unwrap().unwrap();
    assert_eq!(read.value.as_bytes(), value);

    let refused = client("localhost", port, &theirs).this().await.unwrap_err();
    assert!(why(refused).contains("--ca-file"));
    let believes_nobody = Client::new(&format!("https://localhost:{port}")).unwrap();
    let refused = believes_nobody.this().await.unwrap_err();
    assert!(why(refused).contains("--ca-file"));

    // New connections get the new certificate.
    app.use_tls(tls(&ours.sign("ann", &["ann.example"]), None));
    let refused = client("localhost", port, &ours).this().await.unwrap_err();
    assert!(why(refused).contains("ann.example"));
    client_here.this().await.unwrap();
}

#[tokio::test]
async fn a_self_signed_certificate_is_its_own_authority_for_its_names_and_dates() {
    let ann = TestNode::start("ann", &[]).await;
    let app = App::new(ann.node.handle(), ann.settings);
    let port = port_of(&app).await;
    let ask = async |node: &Identity, believed: &str, host: &str| {
        app.use_tls(tls(node, None));
        let client = Client::new(&format!("https://{host}:{port}")).unwrap();
        let client = client.with_ca(believed.as_bytes()).unwrap();
        client.this().await.map(drop).map_err(why)
    };
    let (now, later) = ([2_000, 3_000], [2_900, 3_000]);
    for (name, hosts, years, host, refusal) in [
        ("localhost", &[][..], now, "localhost", None),
        ("127.0.0.1", &[], now, "127.0.0.1", None),
        ("ann", &HERE, now, "127.0.0.1", None),
        (
            "localhost",
            &[],
            now,
            "127.0.0.1",
            Some("valid for localhost"),
        ),
        ("localhost", &["ann"], now, "localhost", Some("ann")),
        ("localhost", &["::1"], now, "localhost", Some("::1")),
        ("127.0.0.1", &["ann"], now, "127.0.0.1", Some("ann")),
        ("localhost", &[], later, "localhost", Some("not valid yet")),
    ] {
        let node = self_signed(name, hosts, years);
        match (ask(&node, &node.certificate, host).await, refusal) {
            (Ok(()), None) => {}
            (Err(why), Some(word)) if why.contains(word) => {}
            other => panic!("{name} {hosts:?} as {host}: {other:?}"),
        }
    }
    let [node, twin] = [(); 2].map(|()| self_signed("localhost", &[], now));
    let refused = ask(&node, &twin.certificate, "localhost").await;
    assert!(refused.unwrap_err().contains("--ca-file"));
    // An authority signs common names for clients too, so such a name is not that of a host.
    let ours = Authority::new("ours");
    let refused = ask(&ours.sign("localhost", &[]), &ours.pem, "localhost").await;
    assert!(refused.unwrap_err().contains("use a name"));
}

#[tokio::test]
async fn a_client_may_show_the_self_signed_certificate_that_is_in_the_file_of_authorities() {
    let ann = TestNode::start("ann", &[]).await;
    let (ours, now) = (Authority::new("ours"), [2_000, 3_000]);
    let [listed, twin, old] = [now, now, [2_000, 2_001]].map(|it| self_signed("ops", &[], it));
    let (node, given) = (
        ours.sign("ann", &HERE),
        listed.certificate.clone() + &old.certificate,
    );
    let tls = Tls::new(
        node.certificate.as_bytes(),
        node.key.as_bytes(),
        Some(given.as_bytes()),
    );
    ann.app.use_tls(tls.unwrap());
    ann.app.require_tokens(Tokens::parse("read:ops:cert").ok());
    let port = port_of(&ann.app).await;
    for (shown, is_served) in [(listed, true), (twin, false), (old, false)] {
        let client = client("localhost", port, &ours);
        let client = client.with_certificate(shown.certificate.as_bytes(), shown.key.as_bytes());
        assert_eq!(client.unwrap().this().await.is_ok(), is_served);
    }
}

#[tokio::test]
async fn a_certificate_that_is_not_valid_yet_is_refused_on_both_sides() {
    let ann = TestNode::start("ann", &[]).await;
    let app = App::new(ann.node.handle(), ann.settings);
    let ours = Authority::new("ours");
    app.use_tls(tls(&ours.sign_early("ann", &HERE), None));
    let port = port_of(&app).await;
    let refused = client("localhost", port, &ours).this().await.unwrap_err();
    assert!(why(refused).contains("compare the clocks"));

    app.use_tls(tls(&ours.sign("ann", &HERE), Some(&ours)));
    let Identity { certificate, key } = ours.sign_early("ops", &[]);
    let early = client("localhost", port, &ours);
    let early = early.with_certificate(certificate.as_bytes(), key.as_bytes());
    let refused = early.unwrap().this().await.unwrap_err();
    assert!(why(refused).contains("client's certificate"));
}

#[tokio::test]
async fn the_user_of_a_certificate_is_its_last_common_name_and_never_a_dns_name() {
    let [ann, _] = rights::pair().await;
    let leader = ann.service();
    rights::users(&leader, &leader).await;
    let ours = Authority::new("ours");
    ann.app.use_tls(tls(&ours.sign("ann", &HERE), Some(&ours)));
    ann.app.require_tokens(Tokens::parse("read:ops:cert").ok());
    let port = port_of(&ann.app).await;
    for (shown, name) in [
        (ours.sign_twice_named("root", "cy"), Some("cy")),
        (ours.sign_twice_named("Users", "cy"), Some("cy")),
        (ours.sign_twice_named("ops", "root"), Some("ops")),
        (ours.sign("", &["root"]), None),
    ] {
        let client = client("localhost", port, &ours);
        let client = client.with_certificate(shown.certificate.as_bytes(), shown.key.as_bytes());
        let rights = client.unwrap().rights().await.ok();
        assert_eq!(rights.and_then(|it| it.name).as_deref(), name);
    }
}

#[tokio::test]
async fn a_client_that_is_wrong_about_tls_is_told_so() {
    let ann = TestNode::start("ann", &[]).await;
    let authority = Authority::new("ours");
    let tls = tls(&authority.sign("ann", &HERE), None);
    let with_tls = App::new(ann.node.handle(), ann.settings);
    with_tls.use_tls(tls.clone());
    let port = port_of(&with_tls).await;
    let plain = Client::new(&format!("127.0.0.1:{port}")).unwrap();
    let refused = plain.this().await.unwrap_err();
    assert!(refused.is(Code::TlsNeeded), "{refused:?}");

    let plain_port = ann.settings.client_address.port();
    let refused = client("localhost", plain_port, &authority).this().await;
    assert!(why(refused.unwrap_err()).contains("http://"));

    // If the address of the client port is not a loopback address, the node also accepts plain HTTP
    // from its own host.
    let settings = Settings {
        client_address: SocketAddr::from(([10, 0, 0, 7], 7777)),
        ..ann.settings
    };
    let elsewhere = App::new(ann.node.handle(), settings);
    elsewhere.use_tls(tls);
    let port = port_of(&elsewhere).await;
    let plain = Client::new(&format!("127.0.0.1:{port}")).unwrap();
    plain.this().await.unwrap();
    client("localhost", port, &authority).this().await.unwrap();
}

#[tokio::test]
async fn a_client_certificate_has_the_role_of_its_line_as_long_as_that_is_there() {
    let ann = TestNode::start("ann", &[]).await;
    let settings = Settings {
        metrics_token: false,
        ..ann.settings
    };
    let app = App::new(ann.node.handle(), settings);
    let [ours, theirs] = ["ours", "theirs"].map(Authority::new);
    app.use_tls(tls(&ours.sign("ann", &HERE), Some(&ours)));
    let lines = |text: &str| app.require_tokens(Some(Tokens::parse(text).unwrap()));
    lines("read:grafana:cert\nadmin:ops:cert");
    let port = port_of(&app).await;
    let with = |identity: Identity| {
        let (certificate, key) = (identity.certificate, identity.key);
        let client = client("localhost", port, &ours);
        client.with_certificate(certificate.as_bytes(), key.as_bytes())
    };

    let grafana = with(ours.sign("grafana", &[])).unwrap();
    grafana.this().await.unwrap();
    let options = WriteOptions::default();
    let refused = grafana.put("k", "v", &options).await.unwrap_err();
    assert!(refused.is(Code::RoleTooLow), "{refused:?}");
    let ops = with(ours.sign("ops", &[])).unwrap();
    ops.put("k", "v", &options).await.unwrap();

    let nobody = client("localhost", port, &ours).this().await.unwrap_err();
    assert!(nobody.is(Code::NoToken), "{nobody:?}");
    assert!(nobody.to_string().contains("--client-cert"), "{nobody}");
    let stranger = with(ours.sign("cy", &[])).unwrap().this().await;
    let stranger = stranger.unwrap_err();
    assert!(stranger.is(Code::UnknownCertificate), "{stranger:?}");
    assert!(stranger.to_string().contains("role:cy:cert"), "{stranger}");
    for invalid in [theirs.sign("ops", &[]), ours.sign_expired("ops", &[])] {
        let refused = with(invalid).unwrap().this().await.unwrap_err();
        assert!(why(refused).contains("client's certificate"));
    }
    let counted = "dui_auth_failures_total{reason=\"bad_certificate\"} 2\n";
    let is_counted = async || metrics(&app).await.contains(counted);
    eventually("both are counted", is_counted).await;

    lines("admin:ops:cert");
    let refused = grafana.this().await.unwrap_err();
    assert!(refused.is(Code::UnknownCertificate), "{refused:?}");
    ops.this().await.unwrap();
}

#[tokio::test]
async fn a_stream_with_tls_ends_with_its_client() {
    let ann = TestNode::start("ann", &[]).await;
    let settings = Settings {
        metrics_token: false,
        ..ann.settings
    };
    let app = App::new(ann.node.handle(), settings);
    let authority = Authority::new("ours");
    app.use_tls(tls(&authority.sign("ann", &HERE), None));
    let client = client("localhost", port_of(&app).await, &authority);
    let watch = client.watch(&WatchFilter::all(), None).await.unwrap();
    assert!(metrics(&app).await.contains("dui_watchers 1\n"));
    drop((watch, client));
    eventually("the stream ends", async || {
        metrics(&app).await.contains("dui_watchers 0\n")
    })
    .await;
}

#[test]
fn files_that_cannot_be_used_are_named_with_the_reason() {
    let authority = Authority::new("ours");
    let [one, other] = ["one", "other"].map(|name| authority.sign(name, &HERE));
    let expired = authority.sign_expired("old", &HERE);
    let refused = |certificate: &str, key: &str, clients: &str| {
        let clients = Some(clients.as_bytes());
        let refused = Tls::new(certificate.as_bytes(), key.as_bytes(), clients);
        refused.err().unwrap()
    };
    let ca = &*authority.pem;
    for (bad, is, word) in [
        (
            refused(&one.certificate, &other.key, ca),
            BadTls::Key as fn(String) -> BadTls,
            "does not match",
        ),
        (refused(&one.certificate, ca, ca), BadTls::Key, "no key"),
        (refused(&one.certificate, "\n", ca), BadTls::Key, "is empty"),
        (
            refused(&one.certificate, &one.key[..80], ca),
            BadTls::Key,
            "cut off",
        ),
        (
            refused(&[ca, &one.certificate].concat(), &one.key, ca),
            BadTls::Certificate,
            "belongs to certificate 2",
        ),
        (
            refused(&expired.certificate, &expired.key, ca),
            BadTls::Certificate,
            "expired on",
        ),
        (
            refused(&one.key, &one.key, ca),
            BadTls::Certificate,
            "BEGIN",
        ),
        (
            refused(&one.certificate, &one.key, "nobody"),
            BadTls::ClientCa,
            "BEGIN",
        ),
    ] {
        let text = bad.to_string();
        assert!(text.contains(word), "{bad:?}");
        assert_eq!(bad, is(text));
    }
    let chain = [&*one.certificate, ca].concat();
    assert!(Tls::new(chain.as_bytes(), one.key.as_bytes(), None).is_ok());
}
