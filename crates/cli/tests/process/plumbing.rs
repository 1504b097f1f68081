//! Plumbing: the Rust client follows state, and keeps leases and instances, while nodes are lost.

use std::time::Duration;

use dui_client::{
    Client, Code, ConsistentFollow, ConsistentOptions, Error, ReadOptions, Registration,
    ServiceQuery, ServicesFollow, Txn, TxnOperation, Update,
};
use tokio::time::{sleep, timeout};

use crate::cluster::{Cluster, Node, PATIENCE};

/// Repeats a request until it succeeds.
async fn served<T>(mut request: impl AsyncFnMut() -> Result<T, Error>) -> T {
    let repeating = async {
        loop {
            match request().await {
                Ok(answer) => return answer,
                Err(error) => assert!(error.may_pass(), "{error}"),
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, repeating).await.unwrap()
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, waiting).await.unwrap();
}

/// An update as `+NAME`, `-NAME` or `complete`.
fn word<T>(update: Update<T>, name: fn(T) -> String) -> String {
    match update {
        Update::Put(it) => format!("+{}", name(it)),
        Update::Deleted(it) => format!("-{}", name(it)),
        _ => "complete".into(),
    }
}

async fn entries(follow: &mut ConsistentFollow, expected: &str) {
    for expected in expected.split(' ') {
        assert_eq!(
            word(served(async || follow.next().await).await, |it| it.key),
            expected
        );
    }
}

async fn instances(follow: &mut ServicesFollow, expected: &str) {
    for expected in expected.split(' ') {
        assert_eq!(
            word(served(async || follow.next().await).await, |it| it.id),
            expected
        );
    }
}

/// Puts each `+KEY` and deletes each `-KEY`, in one revision, which it returns.
async fn write(client: &Client, changes: &str) -> u64 {
    let success = changes.split(' ').map(|it| match it.split_at(1) {
        ("+", key) => TxnOperation::put(key, "v"),
        (_, key) => TxnOperation::delete(key),
    });
    let txn = Txn {
        success: success.collect(),
        ..Txn::default()
    };
    served(async || client.txn(&txn).await).await.revision
}

fn client_of(node: &Node) -> Client {
    Client::new(&node.field("client")).unwrap()
}

/// Starts a node at the address of a client.
fn start_for(client: &Client, cluster: &Cluster, flags: &[&str]) -> Node {
    let port = client.address().rsplit(':').next().unwrap();
    cluster.start("bo", &[&["--client-port", port], flags].concat())
}

#[tokio::test]
async fn a_follower_gets_the_differences_after_a_compaction_a_restore_and_in_a_new_cluster() {
    let cluster = Cluster::new("gaps");
    let ann = cluster.start("ann", &[]);
    let client = client_of(&ann);
    let all: Vec<_> = (0..1_001).map(|it| format!("+k{it:04}")).collect();
    for some in all.chunks(100) {
        write(&client, &some.join(" ")).await;
    }
    let mut listing = client.consistent_entries("k", &ReadOptions::default());
    let mut follow = client.follow_consistent("k");
    listing.next().await.unwrap();
    entries(&mut follow, "+k0000").await;
    let revision = write(&client, "-k0000 +ka +other").await;
    for key in &all[1..] {
        assert_eq!(listing.next().await.unwrap().unwrap().key, key[1..]);
    }
    assert_eq!(listing.next().await, Ok(None));
    client.compact(revision).await.unwrap();
    entries(&mut follow, &all[1..].join(" ")).await;
    entries(&mut follow, "+ka -k0000 complete").await;

    let backup = client.backup().await.unwrap();
    write(&client, "+k0001 -ka +kb").await;
    entries(&mut follow, "+k0001 -ka +kb").await;
    drop(ann);
    let bo = start_for(&client, &cluster, &["--expect", "3"]);
    client_of(&bo).restore(backup).await.unwrap();
    entries(&mut follow, "+k0001 +ka -kb complete").await;

    let mut follow = client.follow_consistent("ka");
    entries(&mut follow, "+ka complete").await;
    drop(bo);
    let _new = start_for(&client, &Cluster::new("anew"), &[]);
    entries(&mut follow, "-ka complete").await;
    write(&client, "+ka").await;
    entries(&mut follow, "+ka").await;
}

#[tokio::test]
async fn followers_go_on_at_another_node_and_a_kept_instance_returns_with_its_own() {
    let cluster = Cluster::new("followers");
    let ann = cluster.start("ann", &[]);
    let bo = cluster.start("bo", &["--role", "worker"]);
    let (at_ann, at_bo) = (client_of(&ann), client_of(&bo));
    served(async || at_bo.leases().await).await;
    served(async || at_bo.services(&ServiceQuery::default()).await).await;
    let both = Client::of(&[at_bo.address(), at_ann.address()])
        .unwrap()
        .in_order();
    let mut keys = both.follow_consistent("");
    let mut webs = both.follow_services(&ServiceQuery::healthy("web"));
    entries(&mut keys, "complete").await;
    instances(&mut webs, "complete").await;
    let kept = at_bo
        .keep_instance(&Registration::new("db", 81))
        .await
        .unwrap();
    let web = at_ann
        .keep_instance(&Registration::new("web", 80))
        .await
        .unwrap();
    instances(&mut webs, "+web-80 complete").await;

    drop(bo);
    write(&at_ann, "+a").await;
    write(&at_ann, "-a").await;
    entries(&mut keys, "+a -a").await;
    drop(web);
    instances(&mut webs, "-web-80 complete").await;
    until(async || kept.error().is_some()).await;
    let _bo = start_for(&at_bo, &cluster, &["--role", "worker"]);
    until(async || kept.error().is_none()).await;
    // A node refuses this unless it has the instance.
    at_bo.end_maintenance("db-81").await.unwrap();
}

#[tokio::test]
async fn a_kept_lease_outlives_a_plain_one_and_notices_its_end() {
    let ann = Cluster::new("kept").start("ann", &[]);
    let (client, ttl) = (client_of(&ann), Duration::from_secs(3));
    let mut follow = client.follow_consistent("");
    entries(&mut follow, "complete").await;
    let kept = client.keep_lease(ttl).await.unwrap();
    let revoked = client.keep_lease(ttl).await.unwrap();
    client.revoke_lease(revoked.id()).await.unwrap();
    let plain = client.grant_lease(ttl).await.unwrap();
    for (key, lease) in [("kept", kept.id()), ("plain", &plain.id)] {
        let options = ConsistentOptions::default().lease(lease);
        client.put_consistent(key, "", &options).await.unwrap();
    }
    entries(&mut follow, "+kept +plain -plain").await;
    kept.release().await.unwrap();
    entries(&mut follow, "-kept").await;
    timeout(PATIENCE, revoked.lost()).await.unwrap();
    assert!(revoked.release().await.unwrap_err().is(Code::UnknownLease));
}
