//! Services: the Rust client registers, holds and lists instances.

use dui_client::{Client, Code, Error, Registration, ServiceQuery};
use dui_services::catalog::Definition;
use dui_services::{Options, Services};
use serde_json::json;

use crate::nodes::{DEADLINE, TestNode};

async fn start() -> [TestNode; 2] {
    let nodes = TestNode::start_all(["ann", "bo"]).await;
    for node in &nodes {
        let services = Services::start(node.node.handle(), Options::default())
            .await
            .unwrap();
        services.ready().await.unwrap();
        node.app.use_services(services);
    }
    nodes
}

/// Waits by the index until these are the ids of the healthy instances of `web`.
async fn lists(node: &TestNode, ids: &[&str]) {
    let mut query = ServiceQuery::healthy("web");
    loop {
        let list = node.client.services(&query).await.unwrap();
        if list.instances.iter().map(|it| &it.id).eq(ids) {
            return;
        }
        let before = query.after.replace((list.index, DEADLINE));
        assert_ne!(before, query.after, "never {ids:?}");
    }
}

#[tokio::test]
async fn each_change_at_one_node_ends_the_wait_at_another() {
    let [ann, bo] = start().await;
    let web = json!({"name": "web", "id": "a/b", "checks": [{"ttl": "1h"}]});
    let registered = ann
        .client
        .register(&serde_json::from_value(web).unwrap())
        .await
        .unwrap();
    assert!(!registered.is_healthy() && registered.node == "ann");
    ann.client
        .heartbeat("a/b", "warning", "slow")
        .await
        .unwrap();
    lists(&bo, &["a/b"]).await;
    let out = ann.client.begin_maintenance("a/b", "a & b").await.unwrap();
    assert_eq!(out.why.unwrap(), "maintenance: a & b");
    lists(&bo, &[]).await;
    let back = ann.client.end_maintenance("a/b").await.unwrap();
    assert_eq!(back.why.unwrap(), "ttl check: slow");
    assert!(
        bo.client
            .deregister("a/b")
            .await
            .unwrap_err()
            .is(Code::UnknownInstance)
    );
    ann.client.deregister("a/b").await.unwrap();

    let held = ann
        .client
        .hold(&Registration::new("web", 80))
        .await
        .unwrap();
    lists(&bo, &[&held.instance().id]).await;
    assert!(
        ann.metrics()
            .await
            .contains("dui_instances{status=\"passing\"} 1\n")
    );
    drop(held);
    lists(&bo, &[]).await;

    let either = Client::of(&[ann.client.address(), bo.client.address()]).unwrap();
    let refusal = either.register(&Registration::new("web", 80)).await;
    assert!(
        matches!(refusal, Err(Error::BadAddress { .. })),
        "{refusal:?}"
    );
}

#[test]
fn the_client_and_the_catalog_have_the_same_fields() {
    let all = json!({
        "name": "a", "port": 1, "id": "b", "address": "c", "tags": ["d"], "meta": {"e": "f"}, "weight": 2,
        "warning_weight": 3, "checks": [{
            "id": "g", "http": "/", "tcp": "", "ttl": "1s", "interval": "2s", "timeout": "3s", "method": "GET",
            "headers": {"h": "i"}, "status": "warning", "deregister_after": "4s", "grpc": "/j",
            "body": "k", "disable_redirects": true, "tls": true, "tls_server_name": "l", "tls_verify": true,
            "failures_before_warning": 5, "failures_before_critical": 6, "successes_before_passing": 7,
        }],
    });
    assert_eq!(
        json!(serde_json::from_value::<Registration>(all.clone()).unwrap()),
        all
    );
    assert_eq!(
        json!(serde_json::from_value::<Definition>(all.clone()).unwrap()),
        all
    );
}
