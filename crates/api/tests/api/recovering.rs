//! Recovering: tests the routes for recovery, backup and restore, and their errors.

use std::io;
use std::path::Path;

use axum::body::Body;
use axum::http::Request;
use dui_client::{Client, Code, ConsistentOptions, Error, LeaderState, Problem, ReadOptions};
use dui_node::core::Role;
use futures_util::stream;

use crate::nodes::{TestNode, answer, eventually};

async fn led(client: &Client) {
    eventually("somebody leads", async || {
        client.leader().await.unwrap().is_led()
    })
    .await;
}

fn refused<T: std::fmt::Debug>(result: Result<T, Error>) -> Problem {
    match result.unwrap_err() {
        Error::Problem(problem) => *problem,
        other => panic!("{other:?}"),
    }
}

async fn waits(name: &str, dir: &Path) -> TestNode {
    TestNode::start_with(name, &[], |options| {
        options.expect = Some(3);
        options.data_dir = Some(dir.join(name));
    })
    .await
}

#[tokio::test]
async fn what_cannot_be_decided_is_refused_with_its_code() {
    let ann = TestNode::start("ann", &[]).await;
    led(&ann.client).await;
    let client = &ann.client;
    let problem = refused(client.recover_quorum(false).await);
    assert!(problem.is(Code::HasQuorum), "{problem:?}");
    assert!(refused(client.recover_reset().await).is(Code::NoDataDir));
    assert!(refused(client.abandon_bootstrap().await).is(Code::NotFounding));
    for query in [
        "",
        "?quorum=true&reset=true",
        "?shared=keep&quorum=true",
        "?shared=keep&force=true",
        "?quorum=yes",
        "?all=true",
    ] {
        let request = Request::post(format!("/v1/recover{query}")).header("host", "127.0.0.1:7777");
        let answer = answer(ann.router(), request.body(Body::empty()).unwrap()).await;
        assert_eq!(answer.status, 400, "{query}");
    }
}

#[tokio::test]
async fn a_proposal_is_abandoned_by_the_earlier_name_of_the_parameter_too() {
    let ann = TestNode::start("ann", &[]).await;
    led(&ann.client).await;
    let send = async |method: &str, path: &str| {
        let request = Request::builder().method(method).uri(path);
        let request = request.header("host", "127.0.0.1:7777");
        answer(ann.router(), request.body(Body::empty()).unwrap()).await
    };
    for name in ["abandon_bootstrap", "abandon_founding"] {
        let answer = send("POST", &format!("/v1/recover?{name}=true")).await;
        assert_eq!(answer.code().as_deref(), Some("not_founding"), "{name}");
    }
    let document = send("GET", "/openapi.json").await;
    let document = String::from_utf8(document.body.clone()).unwrap();
    assert!(document.contains("abandon_bootstrap") && !document.contains("abandon_founding"));
}

#[tokio::test]
async fn a_copy_is_restored_where_there_is_no_cluster_and_nowhere_else() {
    let dirs = tempfile::tempdir().unwrap();
    let ann = TestNode::start("ann", &[]).await;
    led(&ann.client).await;
    let before = ann.client.leader().await.unwrap();
    let copy = ann.client.backup().await.unwrap();
    let problem = refused(ann.client.restore(copy.clone()).await);
    assert!(problem.is(Code::HasCluster), "{problem:?}");
    ann.node.stop().await;

    let bo = waits("bo", dirs.path()).await;
    let problem = refused(bo.client.restore(copy.slice(..copy.len() - 1)).await);
    assert!(problem.is(Code::BadBackup), "{problem:?}");
    assert!(problem.detail.contains("take another copy"), "{problem:?}");
    let half = Ok(copy.slice(..copy.len() / 2));
    let parts = stream::iter([half, Err(io::Error::other("the client is gone"))]);
    let request = Request::put("/v1/restore").header("host", "127.0.0.1:7777");
    let request = request.body(Body::from_stream(parts)).unwrap();
    let broken_off = answer(bo.router(), request).await;
    assert_eq!(broken_off.code().as_deref(), Some("bad_request"));
    let state = bo.client.leader().await.unwrap().state;
    assert_eq!(state, LeaderState::Unformed, "nothing was changed");
    let restored = bo.client.restore(copy).await.unwrap();
    assert_eq!(Some(restored.recovered_from), before.cluster_id);
    assert!((restored.revision_before + (1 << 16)..10_u64.pow(14)).contains(&restored.revision));
    let after = bo.client.leader().await.unwrap();
    assert_eq!(after.cluster_id, Some(restored.cluster_id));
    assert_eq!(after.revision, Some(restored.revision));

    let reset = bo.client.recover_reset().await.unwrap();
    assert_eq!(reset.id, bo.client.this().await.unwrap().member.id);
    assert!(reset.restart && dirs.path().join("bo/reset").exists());
}

#[tokio::test]
async fn a_backup_of_more_than_64_mib_comes_from_any_node_and_is_restored() {
    const VALUE_BYTES: usize = 1_400 << 10;
    let dirs = tempfile::tempdir().unwrap();
    let ann = TestNode::start("ann", &[]).await;
    led(&ann.client).await;
    let seed = ann.node.peer_address();
    let bo = TestNode::start_with("bo", &[seed], |options| options.role = Role::Worker).await;
    led(&bo.client).await;
    for number in 0..50_u8 {
        let (key, value) = (number.to_string(), vec![number; VALUE_BYTES]);
        let options = ConsistentOptions::default();
        let written = ann.client.put_consistent(&key, value, &options).await;
        written.unwrap();
    }
    let copy = bo.client.backup().await.unwrap();
    assert!(copy.len() > 64 << 20);
    bo.node.stop().await;
    ann.node.stop().await;

    let cy = waits("cy", dirs.path()).await;
    cy.client.restore(copy).await.unwrap();
    let options = ReadOptions::default();
    let last = cy.client.get_consistent("49", &options).await;
    let last = last.unwrap().unwrap();
    assert!(last.value.as_bytes() == vec![49; VALUE_BYTES]);
}

#[tokio::test]
async fn who_forces_it_gets_another_cluster() {
    let ann = TestNode::start("ann", &[]).await;
    led(&ann.client).await;
    let before = ann.client.leader().await.unwrap();
    let recovered = ann.client.recover_quorum(true).await.unwrap();
    assert_eq!(Some(recovered.recovered_from), before.cluster_id);
    let after = ann.client.leader().await.unwrap();
    assert_eq!(after.cluster_id, Some(recovered.cluster_id));
    assert!(after.revision > before.revision);
}
