//! Locking: only one client at a time can have a lock or lead an election.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use dui_client::{Client, Code, ConsistentOptions, Lock, LockOptions, LockPlace};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::nodes::{DEADLINE, TestNode, answer, eventually};
use crate::rights;

/// Starts two managers, and waits until both know the leader. Also returns a client that uses both
/// managers.
async fn pair() -> ([TestNode; 2], Client) {
    let nodes = TestNode::start_all(["ann", "bo"]).await;
    eventually("both know the leader", async || {
        let leaders = [
            nodes[0].client.leader().await,
            nodes[1].client.leader().await,
        ];
        leaders.into_iter().all(|it| it.unwrap().name.is_some())
    })
    .await;
    let addresses = nodes.each_ref().map(|node| node.client.address());
    let client = Client::of(&addresses).unwrap();
    (nodes, client)
}

async fn soon<T>(waiting: impl Future<Output = T>) -> T {
    timeout(DEADLINE, waiting).await.expect("it takes too long")
}

/// Returns the descriptions of the clients that hold the lock, and the number of
/// waiting clients.
async fn holders(client: &Client, name: &str) -> (Vec<String>, u64) {
    let locks = client.locks().await.unwrap();
    let lock = locks.into_iter().find(|lock| lock.name == name);
    lock.map_or_else(Default::default, |lock| {
        let who = |place: &LockPlace| String::from_utf8(place.value.as_bytes().into()).unwrap();
        (lock.holders.iter().map(who).collect(), lock.waiting_count)
    })
}

#[tokio::test]
async fn clients_get_a_lock_one_after_the_other_and_each_has_a_higher_token() {
    let (_nodes, client) = pair().await;
    let options = |who: &str| LockOptions::default().who(who);
    let first = client.lock("a/b c", &options("ann")).await.unwrap();
    // The key of the lock must have the format that etcd clients use.
    let lease = first.lease().trim_start_matches('0');
    assert_eq!(first.key(), format!("a/b c/{lease}"));
    let tried = client.try_lock("a/b c", &options("bo")).await.unwrap();
    assert!(tried.is_none());
    let brief = options("bo").wait(Duration::from_millis(100));
    let late = client.lock("a/b c", &brief).await.unwrap_err();
    assert!(late.is(Code::LockHeld), "{late:?}");
    assert!(late.to_string().contains("'ann' holds 'a/b c'"), "{late}");
    let alone = (vec!["ann".to_owned()], 0);
    assert_eq!(holders(&client, "a/b c").await, alone);

    let (token, next) = (first.token(), options("cy"));
    let waiting = client.lock("a/b c", &next);
    let release = async {
        eventually("cy waits", async || holders(&client, "a/b c").await.1 == 1).await;
        first.release().await.unwrap();
    };
    let (next, ()) = soon(async { tokio::join!(waiting, release) }).await;
    let next = next.unwrap();
    assert!(next.token() > token);
    drop(next);
    eventually("a dropped lock is free", async || {
        holders(&client, "a/b c").await == Default::default()
    })
    .await;
}

#[tokio::test]
async fn a_write_is_refused_once_its_client_has_lost_the_lock() {
    let (_nodes, client) = pair().await;
    let lock = client.lock("job", &LockOptions::default()).await.unwrap();
    let guarded = |lock: &Lock| ConsistentOptions::default().guarded(lock.key(), lock.token());
    let old = guarded(&lock);
    client.put_consistent("result", "1", &old).await.unwrap();
    // Revoke the lease, as if it had expired while the client was paused.
    client.revoke_lease(lock.lease()).await.unwrap();
    let next = client.lock("job", &LockOptions::default()).await.unwrap();
    let refused = client
        .put_consistent("result", "2", &old)
        .await
        .unwrap_err();
    assert!(refused.is(Code::LockLost), "{refused:?}");
    let refused = client.delete_consistent("result", &old).await.unwrap_err();
    assert!(refused.is(Code::LockLost), "{refused:?}");
    let exists = guarded(&next).if_absent();
    let refused = client.put_consistent("result", "2", &exists).await;
    assert!(refused.unwrap_err().is(Code::ConditionFailed));
    client
        .put_consistent("result", "2", &guarded(&next))
        .await
        .unwrap();
    soon(lock.lost()).await;
    let lost = lock.release().await.unwrap_err();
    assert!(lost.is(Code::UnknownLease), "{lost:?}");
}

#[tokio::test]
async fn several_clients_have_a_lock_with_several_slots() {
    let (_nodes, client) = pair().await;
    let options = LockOptions::default().slots(2);
    let [first, _second] = [
        client.lock("s", &options).await.unwrap(),
        client.lock("s", &options).await.unwrap(),
    ];
    assert!(client.try_lock("s", &options).await.unwrap().is_none());
    first.release().await.unwrap();
    let third = client.try_lock("s", &options).await.unwrap();
    assert!(third.is_some());
    assert_eq!(holders(&client, "s").await.0.len(), 2);
}

#[tokio::test]
async fn all_learn_what_each_leader_announces() {
    let (_nodes, client) = pair().await;
    let options = LockOptions::default();
    let mut observed = client.observe("db");
    let mut next = async || {
        let leader = soon(observed.next()).await.unwrap();
        leader.map(|leader| String::from_utf8(leader.value.as_bytes().into()).unwrap())
    };
    assert_eq!(next().await, None);
    let first = client.campaign("db", "ann:1", &options).await.unwrap();
    assert_eq!(next().await.as_deref(), Some("ann:1"));
    first.proclaim("ann:2").await.unwrap();
    assert_eq!(next().await.as_deref(), Some("ann:2"));
    let elections = client.elections().await.unwrap();
    assert_eq!((elections.len(), elections[0].holders.len()), (1, 1));
    assert_eq!(client.locks().await.unwrap(), []);
    let token = first.token();
    let (second, resigned) =
        soon(async { tokio::join!(client.campaign("db", "bo:1", &options), first.resign()) }).await;
    resigned.unwrap();
    assert!(second.unwrap().token() > token);
    let empty = client.campaign("db", "", &options).await.unwrap_err();
    assert!(empty.is(Code::BadRequest), "{empty:?}");
}

/// The status, and the code of the problem or of each failed lease.
async fn renew(node: &TestNode, token: &str, body: Value) -> (u16, Vec<String>) {
    let request = Request::post("/v1/leases:renew")
        .header("host", "localhost")
        .header("authorization", format!("Bearer {token}"));
    let request = request.body(Body::from(body.to_string())).unwrap();
    let answer = answer(node.router(), request).await;
    let body: Value = serde_json::from_slice(&answer.body).unwrap();
    let coded = body["failed"].as_array().cloned().unwrap_or(vec![body]);
    let code = |it: &Value| it["code"].as_str().unwrap().to_owned();
    let mut codes = Vec::from_iter(coded.iter().map(code));
    codes.sort();
    (answer.status, codes)
}

#[tokio::test]
async fn one_renewal_judges_each_lease_and_its_lock_alone() {
    let [ann, bo] = rights::pair().await;
    ann.app.require_tokens(Some(rights::tokens()));
    bo.app.require_tokens(Some(rights::tokens()));
    let (admin, plain) = (rights::with(&ann, "admin"), ConsistentOptions::default());
    let mut locks = Vec::new();
    for name in ["shop/a", "shop/b", "shop/c", "shop/d", "other"] {
        locks.push(admin.lock(name, &LockOptions::default()).await.unwrap());
    }
    let [kept, deleted, made_again, revoked, _foreign] = &locks[..] else {
        unreachable!()
    };
    for lock in [deleted, made_again] {
        admin.delete_consistent(lock.key(), &plain).await.unwrap();
    }
    let again = admin.put_consistent(made_again.key(), "", &plain);
    again.await.unwrap();
    admin.revoke_lease(revoked.lease()).await.unwrap();

    let item = |it: &Lock| json!({"id": it.lease(), "key": it.key(), "token": it.token()});
    let all = json!({"leases": Vec::from_iter(locks.iter().map(item))});
    for node in [&ann, &bo] {
        let (status, codes) = renew(node, "shop", all.clone()).await;
        let expected = ["lock_lost", "lock_lost", "role_too_low", "unknown_lease"];
        assert_eq!((status, codes), (200, expected.map(String::from).into()));
        let good = json!({"leases": [item(kept), {"id": kept.lease()}]});
        assert_eq!(renew(node, "shop", good).await, (200, vec![]));
    }

    let one = json!({"id": kept.lease()});
    for (leases, code) in [
        (json!(7), "bad_request"),
        (json!(vec![one; 10_001]), "bad_request"),
        (json!([{"id": "no id"}]), "bad_parameter"),
        (json!([{"id": kept.lease(), "key": "shop/a"}]), "bad_key"),
    ] {
        let refused = renew(&bo, "shop", json!({"leases": leases})).await;
        assert_eq!(refused, (400, vec![code.into()]));
    }
}
