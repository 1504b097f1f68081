//! Joining: clusters that keep their own keys, and what the files of a worker are worth.

use std::fs;
use std::time::Duration;

use dui::{Config, MemberState, Role, Server};
use dui_api::trust::new_key;
use dui_client::{Client, Code, Error, NewInvitation, NewToken, WatchFilter};
use dui_node::kv::roster::{Edit, Host, Invitation};
use dui_node::service::roster::Wish;
use dui_trust::ca;
use dui_trust::certificate::{MANAGER_NAME, NODE_NAME};
use dui_trust::join_token::{JoinToken, Kind};
use dui_trust::messages::{Credentials, JoinRequest};
use prost::Message;

use crate::place::{Place, eventually};

const DAY: Duration = Duration::from_hours(24);

fn config(place: &Place, name: &str) -> Config {
    Config::new()
        .isolated()
        .name(name.parse().unwrap())
        .data_dir(place.path(name))
}

async fn ready(config: Config) -> Server {
    let server = Server::start(config).await.unwrap();
    server.ready().await.unwrap();
    server
}

async fn refusal(config: Config) -> String {
    Server::start(config).await.unwrap_err().to_string()
}

fn url(server: &Server) -> String {
    format!("https://{}", server.client_address())
}

/// It has the token for the commands of that host.
fn client(server: &Server) -> Client {
    let file = |name| fs::read_to_string(server.node().data_dir().unwrap().join(name)).unwrap();
    let client = Client::new(&url(server))
        .unwrap()
        .with_ca(file("ca.pem").as_bytes());
    client.unwrap().with_token(&file("local.token")).unwrap()
}

async fn token(admin: &Client, name: &str, ttl: Option<&str>) -> String {
    let mut new = NewToken::default();
    (new.name, new.role, new.ttl) = (name.into(), "admin".into(), ttl.map(String::from));
    let token = admin.create_token(&new).await.unwrap().token.unwrap();
    settled(admin).await;
    token
}

async fn settled(admin: &Client) {
    eventually("the rollout", async || {
        admin
            .rollout()
            .await
            .is_ok_and(|it| it.steps_left == 0 && it.waiting.is_empty())
    })
    .await;
}

async fn founded(place: &Place) -> (Server, String) {
    let first = ready(config(place, "first").init()).await;
    let line = first.invite(Role::Worker, DAY).await.unwrap();
    (first, line)
}

/// The part of `host.papers` that a thief needs.
#[derive(Message)]
#[prost(skip_debug)]
struct Stolen {
    #[prost(bytes = "vec", tag = "1")]
    secret: Vec<u8>,
    #[prost(message, required, tag = "4")]
    credentials: Credentials,
}

fn stolen(place: &Place, name: &str) -> Stolen {
    Stolen::decode(&fs::read(place.path(name).join("host.papers")).unwrap()[24..]).unwrap()
}

async fn join_request(at: &Server, join_request: JoinRequest) -> Result<Credentials, Error> {
    Ok(Credentials::decode(client(at).visit(join_request.encode_to_vec()).await?).unwrap())
}

#[tokio::test]
async fn the_files_of_a_worker_yield_nothing_of_a_manager() {
    let place = Place::new();
    let (first, line) = founded(&place).await;
    let worker = ready(config(&place, "root").join_token(&line)).await;
    let (
        Stolen {
            secret,
            credentials,
        },
        manager,
    ) = (stolen(&place, "root"), stolen(&place, "first").credentials);
    let lie = JoinRequest {
        secret,
        seal: credentials.seal.clone(),
        tls_key: ca::public_key(&new_key().unwrap()).unwrap(),
        host: Host {
            ip: "192.0.2.1".into(),
            tls_names: vec![MANAGER_NAME.into(), "db.example".into()],
            ..manager.standing.host
        },
        ..JoinRequest::default()
    };
    let anew = JoinRequest {
        secret: vec![1; 32],
        seal: Vec::new(),
        invitation: line.parse::<JoinToken>().unwrap().secret.into(),
        ..lie.clone()
    };
    for got in [
        credentials.clone(),
        join_request(&first, lie.clone()).await.unwrap(),
        join_request(&first, anew).await.unwrap(),
    ] {
        assert!(got.secrets.is_none() && !got.managers_key.contains("private"));
        let der = rustls::pki_types::CertificateDer::from(got.certificate);
        let certificate = webpki::EndEntityCert::try_from(&der).unwrap();
        let has = |name: &str| {
            certificate
                .verify_is_valid_for_subject_name(&name.try_into().unwrap())
                .is_ok()
        };
        assert_eq!(
            [NODE_NAME, MANAGER_NAME, "db.example", "192.0.2.1"].map(has),
            [true, false, false, false]
        );
    }
    let mut promoted = credentials.standing;
    promoted.host.is_manager = true;
    for seal in [
        [&credentials.seal[..32], &promoted.encode_to_vec()].concat(),
        manager.seal,
    ] {
        assert!(
            join_request(
                &first,
                JoinRequest {
                    seal,
                    ..lie.clone()
                }
            )
            .await
            .is_err_and(|it| it.is(Code::BadInvitation))
        );
    }

    // Not even with the token of an administrator who has passed through it.
    let admin = token(&client(&first), "admin", None).await;
    let through = client(&worker).with_token(&admin).unwrap();
    assert!(
        through
            .invite(&NewInvitation::default())
            .await
            .unwrap_err()
            .is(Code::NotAManager)
    );
    let invite = Some(Edit::Invite(Invitation::default()));
    assert!(
        worker
            .consistent()
            .with_token(&admin)
            .roster(invite, Wish::TokenList)
            .await
            .unwrap_err()
            .denial()
            .is_some()
    );
    assert!(
        worker
            .consistent()
            .roster(None, Wish::Invitations)
            .await
            .unwrap_err()
            .denial()
            .is_some()
    );

    // A joiner that finds the worker at a manager's address breaks off the handshake.
    let join_token: JoinToken = first
        .invite(Role::Manager, DAY)
        .await
        .unwrap()
        .parse()
        .unwrap();
    let astray = JoinToken {
        addresses: vec![url(&worker)],
        ..join_token
    }
    .text();
    assert!(
        refusal(config(&place, "new").join_token(&astray))
            .await
            .contains("gets no secret")
    );
    let forged = JoinToken {
        kind: Kind::Manager,
        ..line.parse().unwrap()
    }
    .text();
    assert_eq!(
        ready(config(&place, "new").join_token(&forged))
            .await
            .member()
            .await
            .unwrap()
            .role,
        Role::Worker
    );
}

#[tokio::test]
async fn an_expelled_host_stays_out_and_one_that_was_down_returns() {
    let place = Place::new();
    let (first, line) = founded(&place).await;
    let [thief, away] = ["thief", "away"].map(|it| config(&place, it).join_token(&line));
    ready(away.clone()).await.shutdown().await.unwrap();
    let (running, admin) = (ready(thief.clone()).await, client(&first));
    let old = admin.status().await.unwrap().key;

    assert_eq!(
        admin.expel("thief").await.unwrap().same_invitation[0].name,
        "away"
    );
    settled(&admin).await;
    assert_ne!(admin.status().await.unwrap().key, old);
    running.stopped().await;
    _ = running.shutdown().await;
    assert!(
        Server::start(thief)
            .await
            .unwrap()
            .stopped()
            .await
            .to_string()
            .contains("expelled")
    );
    assert!(
        refusal(config(&place, "wiped").join_token(&line))
            .await
            .contains("revoked")
    );
    let away = ready(away).await;
    let alive = away
        .members()
        .await
        .unwrap()
        .into_iter()
        .filter(|it| it.state == MemberState::Alive);
    assert_eq!(
        Vec::from_iter(alive.map(|it| it.name.to_string())),
        ["away", "first"]
    );
}

#[tokio::test]
async fn a_worker_judges_tokens_by_itself_and_ends_their_streams() {
    let place = Place::new();
    let (first, line) = founded(&place).await;
    let (worker, admin) = (
        ready(config(&place, "worker").join_token(&line)).await,
        client(&first),
    );
    let (kept, revoked) = (
        token(&admin, "kept", None).await,
        token(&admin, "revoked", None).await,
    );
    let mut stream = client(&worker)
        .with_token(&revoked)
        .unwrap()
        .watch(&WatchFilter::shared(""), None)
        .await
        .unwrap();
    admin.revoke_token("revoked").await.unwrap();
    while let Some(Ok(_)) = stream.next().await {}
    let brief = token(&admin, "brief", Some("2s")).await;
    worker.shutdown().await.and(first.shutdown().await).unwrap();

    let worker = Server::start(config(&place, "worker")).await.unwrap();
    let asks = async |token: &str| client(&worker).with_token(token).unwrap().this().await;
    assert_eq!(asks(&kept).await.unwrap().member.name, "worker");
    assert!(asks(&revoked).await.unwrap_err().is(Code::WrongToken));
    eventually("the expiry", async || {
        asks(&brief).await.is_err_and(|it| it.is(Code::WrongToken))
    })
    .await;
}

#[tokio::test]
async fn a_cluster_without_a_token_file_has_tokens_too() {
    let server = ready(Config::new().isolated()).await;
    let anyone = Client::new(&server.client_address().to_string()).unwrap();
    let known = anyone
        .clone()
        .with_token(&token(&anyone, "ci", None).await)
        .unwrap();
    assert_eq!(known.rights().await.unwrap().name.unwrap(), "ci");
    anyone.revoke_token("ci").await.unwrap();
    settled(&anyone).await;
    assert!(known.this().await.unwrap_err().is(Code::WrongToken));
    assert!(
        anyone
            .invite(&NewInvitation::default())
            .await
            .unwrap_err()
            .is(Code::OwnFiles)
    );
}

#[tokio::test]
async fn a_directory_stays_with_its_cluster() {
    let place = Place::new();
    let (first, line) = founded(&place).await;
    let other = ready(config(&place, "other").init()).await;
    let foreign: JoinToken = other
        .invite(Role::Worker, DAY)
        .await
        .unwrap()
        .parse()
        .unwrap();
    let astray = JoinToken {
        addresses: vec![url(&first)],
        ..foreign.clone()
    }
    .text();
    ready(config(&place, "plain"))
        .await
        .shutdown()
        .await
        .unwrap();
    ready(config(&place, "worker").join_token(&line))
        .await
        .shutdown()
        .await
        .unwrap();
    for (config, words) in [
        (config(&place, "new").join_token(&astray), "another cluster"),
        (config(&place, "new").join_token(&line[..40]), "cut off"),
        (
            config(&place, "new").join_token(&line).role(Role::Manager),
            "only be a worker",
        ),
        (
            config(&place, "worker").join_token(&foreign.text()),
            "another cluster",
        ),
        (config(&place, "worker").init(), "has joined"),
        (
            config(&place, "worker").api_insecure(true),
            "leave out --api-insecure",
        ),
        (config(&place, "plain").init(), "another cluster"),
        (config(&place, "first").init(), "in use"),
    ] {
        let why = refusal(config).await;
        assert!(why.contains(words), "{words}: {why}");
    }
    assert!(!config(&place, "new").is_enrolled().unwrap());
    settled(&client(&first)).await;
    first.shutdown().await.unwrap();
    fs::remove_file(place.path("first/host.papers")).unwrap();
    assert!(
        refusal(config(&place, "first"))
            .await
            .contains("lost its keys")
    );
    // A link to itself fails like a bad disk.
    std::os::unix::fs::symlink("local.token", place.path("plain/local.token")).unwrap();
    let why = refusal(config(&place, "plain")).await;
    assert!(why.contains("cannot tell whether"), "{why}");
}
