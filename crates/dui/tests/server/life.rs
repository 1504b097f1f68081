//! Life: a server starts with all its settings, and leaves nothing behind.

use std::time::Duration;

use dui::consistent::Error::{Denied, Refused};
use dui::{Config, Error, Event, Level, Role, Server};

use crate::place::{Place, eventually};

#[tokio::test]
async fn wrong_settings_are_named_together() {
    let config = Config::new().isolated().expect(0).expect(1);
    let config = config.voters_max(2).backup_keep(0).drain(Duration::MAX);
    let config = config
        .datacenter("node")
        .key("hunter2")
        .tls_cert("alone.pem");
    let text = Server::start(config).await.unwrap_err().to_string();
    let named: Vec<_> = text
        .lines()
        .filter_map(|it| it.split([':', ',', ' ']).next())
        .collect();
    assert_eq!(
        named.join(" "),
        "--backup-keep --datacenter --drain DUI_KEY --voters-max --tls-cert"
    );
    assert!(!text.contains("hunter2"), "{text}");
}

#[tokio::test]
async fn the_role_of_workers_and_the_limits_hold() {
    let config = Config::new().isolated();
    let strict = config
        .clone()
        .forwarded_role(Level::Read)
        .max_request_bytes(1_024);
    let manager = Server::start(strict).await.unwrap();
    let seed = manager.member().await.unwrap().address.into();
    let worker = tokio::spawn(Server::start(config.role(Role::Worker).join([seed])));
    let worker = worker.await.unwrap().unwrap();
    worker.ready().await.unwrap();
    assert!(matches!(
        worker.consistent().put("k", "v").await,
        Err(Denied(_))
    ));
    assert!(matches!(
        manager.consistent().put("k", [0; 2_000]).await,
        Err(Refused(_))
    ));
    assert!(worker.consistent().get("k").await.unwrap().is_none());
    tokio::spawn(worker.shutdown()).await.unwrap().unwrap();
}

#[tokio::test]
async fn after_a_shutdown_the_same_ports_and_data_serve_again() {
    let place = Place::new();
    // At an address of its own, no other test can take the ports in between.
    let [_, a, b, c] = std::process::id().to_be_bytes();
    let ip = [127, 128 | a, b, c].into();
    let config = Config::new()
        .isolated()
        .bind(dui::Place::Address(ip))
        .dns_bind(ip);
    let config = config
        .peer_port(17_781)
        .client_port(17_777)
        .health_port(18_888);
    let config = config.dns_port(18_600).data_dir(place.path("data"));
    for life in 0..3 {
        let server = Server::start(config.clone()).await.unwrap();
        server.ready().await.unwrap();
        assert!(matches!(
            Server::start(config.clone()).await,
            Err(Error::Config(_))
        ));
        let (store, mut events) = (server.consistent(), server.events());
        assert_eq!(store.list("life/").await.unwrap().0.len(), life);
        store.put(format!("life/{life}"), "").await.unwrap();
        server.shutdown().await.unwrap();
        while events.next().await.is_some() {}
        let tasks = tokio::runtime::Handle::current().metrics();
        eventually("no task is left", async || tasks.num_alive_tasks() == 0).await;
    }
}

#[tokio::test]
async fn a_server_saves_backups_by_itself() {
    let place = Place::new();
    let config = Config::new()
        .isolated()
        .backup_interval(Duration::from_secs(1));
    let server = Server::start(config.backup_dir(place.path("")))
        .await
        .unwrap();
    server.ready().await.unwrap();
    server.consistent().put("k", "precious").await.unwrap();
    eventually("a backup has the entry", async || {
        let files = place
            .path("")
            .read_dir()
            .unwrap()
            .map(|it| it.unwrap().path());
        let done = files.filter(|it| it.extension().unwrap() == "backup");
        done.flat_map(std::fs::read)
            .any(|it| it.windows(8).any(|it| it == b"precious"))
    })
    .await;
}

#[tokio::test]
async fn shared_entries_are_listed_deleted_and_expire() {
    let server = Server::start(Config::new().isolated()).await.unwrap();
    let shared = server.shared();
    for number in 0..1_002 {
        shared.put(&format!("k/{number}"), "").await.unwrap();
    }
    assert_eq!(shared.delete("k/0").await, Ok(true));
    assert_eq!(shared.delete("k/0").await, Ok(false));
    assert!(matches!(shared.put("", "").await, Err(Error::Refused(_))));
    let mut events = server.events();
    shared.put_for("k/long", "", Duration::MAX).await.unwrap();
    shared
        .put_for("k/brief", "", Duration::from_millis(500))
        .await
        .unwrap();
    while events.next().await.unwrap() != Event::SharedRemoved("k/brief".into()) {}
    assert_eq!(shared.list("k/").await.unwrap().len(), 1_002);
}
