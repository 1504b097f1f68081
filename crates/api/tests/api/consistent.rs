//! Consistent entries over HTTP: conditions, pages, transactions, leases, watches,
//! and writes that are sent twice.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use dui_client::{
    ChangeKind, Code, Compare, ConsistentOptions, LockOptions, ReadOptions, Txn, TxnOperation,
    Watch, WatchEvent, WatchFilter,
};
use futures_util::FutureExt;
use futures_util::future::join_all;
use serde_json::Value;

use crate::nodes::{Answer, TestNode, answer, eventually, next};

/// Starts a manager, and waits until it leads.
async fn leader() -> TestNode {
    let ann = TestNode::start("ann", &[]).await;
    eventually("ann leads", async || {
        let leader = ann.client.leader().await.unwrap();
        leader.name.is_some()
    })
    .await;
    ann
}

async fn ask(node: &TestNode, method: &str, path: &str, headers: &[(&str, &str)]) -> Answer {
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", "127.0.0.1:7777");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let body = if method == "PUT" { "x" } else { "" };
    answer(node.router(), request.body(Body::from(body)).unwrap()).await
}

fn json(answer: &Answer) -> Value {
    serde_json::from_slice(&answer.body).unwrap()
}

#[tokio::test]
async fn a_write_depends_on_the_revision_that_its_client_has_seen() {
    let ann = leader().await;
    let path = "/v1/consistent/a/b";
    let created = ask(&ann, "PUT", path, &[("if-none-match", "*")]).await;
    assert_eq!(created.status, 200, "{created:?}");
    let tag = format!("\"{}\"", json(&created)["revision"]);
    let entry = json(&ask(&ann, "GET", path, &[]).await);
    assert_eq!(entry["key"], "a/b");
    assert_eq!(entry["value"], "x");
    assert_eq!(entry["version"], 1);
    let same = ask(&ann, "GET", path, &[("if-none-match", &*tag)]).await;
    assert_eq!((same.status, same.body.len()), (304, 0));
    let raw = ask(&ann, "GET", path, &[("accept", "application/octet-stream")]).await;
    assert_eq!(raw.body, b"x");

    let changed = ask(&ann, "PUT", path, &[("if-match", &*tag)]).await;
    assert_eq!(changed.status, 200, "{changed:?}");
    for (method, header) in [
        ("PUT", ("if-match", &*tag)),
        ("PUT", ("if-none-match", "*")),
        ("DELETE", ("if-match", &*tag)),
    ] {
        let late = ask(&ann, method, path, &[header]).await;
        assert_eq!(late.status, 412, "{method} {header:?}");
        assert_eq!(late.code().as_deref(), Some("condition_failed"));
    }
    assert_eq!(
        ask(&ann, "DELETE", path, &[("if-match", "*")]).await.status,
        200
    );
    let gone = ask(&ann, "DELETE", path, &[]).await;
    assert_eq!(gone.code().as_deref(), Some("unknown_key"));
}

#[tokio::test]
async fn a_write_that_is_sent_twice_is_done_once() {
    let ann = leader().await;
    let id = [("dui-request-id", "7f3a9c0d5e6b4182-1")];
    let first = ask(&ann, "PUT", "/v1/consistent/a", &id).await;
    let again = ask(&ann, "PUT", "/v1/consistent/a", &id).await;
    assert_eq!(json(&first), json(&again));
    let entry = json(&ask(&ann, "GET", "/v1/consistent/a", &[]).await);
    assert_eq!(entry["version"], 1);

    let granted = ask(
        &ann,
        "POST",
        "/v1/leases?ttl=1m",
        &[("dui-request-id", "2a-1")],
    )
    .await;
    assert_eq!(
        granted.code().as_deref(),
        Some("bad_request"),
        "{granted:?}"
    );
    let id = [("dui-request-id", "000000000000002a-1")];
    let leases = [0, 1].map(|_| ask(&ann, "POST", "/v1/leases?ttl=1m", &id));
    let [first, again] = leases;
    assert_eq!(json(&first.await), json(&again.await));
    assert_eq!(ann.client.leases().await.unwrap().len(), 1);
}

#[tokio::test]
async fn all_pages_show_one_revision() {
    let ann = leader().await;
    let client = &ann.client;
    let options = ConsistentOptions::default();
    for number in 0..5 {
        let key = format!("list/{number}");
        client.put_consistent(&key, "x", &options).await.unwrap();
    }
    client.put_consistent("other", "x", &options).await.unwrap();
    let (mut keys, mut cursor) = (Vec::new(), None);
    let mut revision = None;
    loop {
        let read = ReadOptions::default();
        let page = client.list_consistent("list/", Some(2), cursor.as_deref(), &read);
        let page = page.await.unwrap();
        assert_eq!(*revision.get_or_insert(page.revision), page.revision);
        keys.extend(page.entries.into_iter().map(|entry| entry.key));
        // Delete an entry before the next page is read. The entry must still be listed, because all
        // pages show the revision of the first page.
        client.delete_consistent("list/4", &options).await.unwrap();
        cursor = page.cursor;
        if cursor.is_none() {
            break;
        }
    }
    assert_eq!(keys, ["list/0", "list/1", "list/2", "list/3", "list/4"]);
    let before = ReadOptions::default().revision(revision.unwrap());
    let old = client.get_consistent("list/4", &before).await.unwrap();
    assert!(old.is_some());
    client.compact(revision.unwrap() + 1).await.unwrap();
    let gone = client.get_consistent("list/4", &before).await.unwrap_err();
    assert!(gone.is(Code::Compacted), "{gone:?}");
}

#[tokio::test]
async fn a_transaction_does_all_or_nothing() {
    let ann = leader().await;
    let take = |who: &str| Txn {
        compare: vec![Compare::version("job", 0)],
        success: vec![
            TxnOperation::put("job", who),
            TxnOperation::put("jobs/of/".to_owned() + who, "1"),
        ],
        failure: vec![
            TxnOperation::get("job"),
            TxnOperation::get("jobs/").prefix(),
        ],
    };
    assert!(ann.client.txn(&take("ann")).await.unwrap().succeeded);
    let late = ann.client.txn(&take("bo")).await.unwrap();
    assert!(!late.succeeded);
    let [job, jobs] = &late.results[..] else {
        panic!("{late:?}");
    };
    assert_eq!(job.entries.as_ref().unwrap()[0].value.as_bytes(), b"ann");
    assert_eq!(jobs.entries.as_ref().unwrap().len(), 1);

    let twice = Txn {
        success: vec![TxnOperation::put("a", "1"), TxnOperation::delete("a")],
        ..Txn::default()
    };
    let refused = ann.client.txn(&twice).await.unwrap_err();
    assert!(refused.is(Code::BadRequest), "{refused:?}");
    let large = ConsistentOptions::default();
    let large = ann
        .client
        .put_consistent("a", vec![b'x'; 1_536 << 10], &large);
    let refused = large.await.unwrap_err();
    assert!(refused.is(Code::BodyTooLarge), "{refused:?}");
}

#[tokio::test]
async fn an_entry_ends_with_its_lease() {
    let ann = leader().await;
    let client = &ann.client;
    let lease = client.grant_lease(Duration::from_secs(2)).await.unwrap();
    assert_eq!(lease.ttl_ms, 2_000);
    let leased = ConsistentOptions::default().lease(&lease.id);
    client.put_consistent("brief", "x", &leased).await.unwrap();
    let read = ReadOptions::default();
    let entry = client.get_consistent("brief", &read).await.unwrap();
    assert_eq!(entry.unwrap().lease.as_ref(), Some(&lease.id));
    assert_eq!(client.keep_alive(&lease.id).await.unwrap(), lease);
    eventually("the entry has ended", async || {
        client
            .get_consistent("brief", &read)
            .await
            .unwrap()
            .is_none()
    })
    .await;
    for refused in [
        client.keep_alive(&lease.id).await.unwrap_err(),
        client.revoke_lease(&lease.id).await.unwrap_err(),
        client
            .put_consistent("brief", "x", &leased)
            .await
            .unwrap_err(),
    ] {
        assert!(refused.is(Code::UnknownLease), "{refused:?}");
    }

    let lease = client.grant_lease(Duration::from_secs(60)).await.unwrap();
    let leased = ConsistentOptions::default().lease(&lease.id);
    client.put_consistent("long", "x", &leased).await.unwrap();
    client.revoke_lease(&lease.id).await.unwrap();
    assert_eq!(client.get_consistent("long", &read).await.unwrap(), None);
}

/// Waits for the next change of a consistent entry. Returns the kind of the change, the
/// key and the event id.
async fn change(watch: &mut Watch) -> (ChangeKind, String, String) {
    loop {
        let watched = next(watch).await;
        if let WatchEvent::ConsistentChanged(now) = watched.event {
            return (now.change, now.entry.key, watched.id.unwrap());
        }
    }
}

#[tokio::test]
async fn a_watch_goes_on_at_any_node_where_it_was_cut() {
    let [ann, bo] = TestNode::start_all(["ann", "bo"]).await;
    eventually("both know the leader", async || {
        let leaders = [ann.client.leader().await, bo.client.leader().await];
        leaders.into_iter().all(|it| it.unwrap().name.is_some())
    })
    .await;
    let filter = WatchFilter::consistent("w/");
    let mut watch = ann.client.watch(&filter, None).await.unwrap();
    let WatchEvent::Progress(begun) = next(&mut watch).await.event else {
        panic!("it says where it begins");
    };
    let both = Txn {
        success: vec![
            TxnOperation::put("w/a", "1"),
            TxnOperation::put("other", "1"),
            TxnOperation::put("w/b", "1"),
            TxnOperation::put("w/c", "1"),
        ],
        ..Txn::default()
    };
    let revision = bo.client.txn(&both).await.unwrap().revision;
    assert!(revision > begun.revision);
    let options = ConsistentOptions::default();
    ann.client.delete_consistent("w/a", &options).await.unwrap();
    let (_, first, id) = change(&mut watch).await;
    assert_eq!(first, "w/a");
    drop(watch);

    let mut watch = bo.client.watch(&filter, Some(&id)).await.unwrap();
    for (kind, key) in [
        (ChangeKind::Put, "w/b"),
        (ChangeKind::Put, "w/c"),
        (ChangeKind::Deleted, "w/a"),
    ] {
        let (change, changed, _) = change(&mut watch).await;
        assert_eq!((change, &*changed), (kind, key));
    }

    // Now watch members too. When this watch resumes at another node, it begins with
    // the current members, but it must not miss any change of a consistent entry.
    let mixed = WatchFilter {
        members: true,
        revision: Some(revision),
        ..filter
    };
    let mut watch = ann.client.watch(&mixed, None).await.unwrap();
    let (_, _, id) = change(&mut watch).await;
    let mut watch = bo.client.watch(&mixed, Some(&id)).await.unwrap();
    assert_eq!(change(&mut watch).await.1, "w/b");
}

#[tokio::test]
async fn a_watch_that_continues_in_another_cluster_says_that_all_changes_are_missing() {
    let ann = leader().await;
    let options = ConsistentOptions::default();
    let filter = WatchFilter::consistent("");
    let mut watch = ann.client.watch(&filter, None).await.unwrap();
    ann.client.put_consistent("a", "1", &options).await.unwrap();
    ann.client.put_consistent("a", "2", &options).await.unwrap();
    change(&mut watch).await;
    let (_, _, id) = change(&mut watch).await;

    // Start a second cluster. Its revisions are lower than the revision in `id`.
    let other = TestNode::start_with("bo", &[], |options| {
        options.cluster = format!("{}-other", options.cluster).parse().unwrap();
    });
    let bo = other.await;
    eventually("bo leads", async || {
        bo.client.leader().await.unwrap().name.is_some()
    })
    .await;
    let mut watch = bo.client.watch(&filter, Some(&id)).await.unwrap();
    let first = next(&mut watch).await.event;
    assert!(matches!(first, WatchEvent::Compacted(_)), "{first:?}");
    bo.client.put_consistent("b", "1", &options).await.unwrap();
    assert_eq!(change(&mut watch).await.1, "b");
}

#[tokio::test]
async fn a_watch_says_which_changes_are_missing() {
    let ann = leader().await;
    let options = ConsistentOptions::default();
    let mut last = 0;
    for value in ["1", "2", "3"] {
        let written = ann.client.put_consistent("a", value, &options).await;
        last = written.unwrap().revision;
    }
    ann.client.compact(last).await.unwrap();
    let filter = WatchFilter {
        revision: Some(last - 2),
        ..WatchFilter::consistent("")
    };
    let mut watch = ann.client.watch(&filter, None).await.unwrap();
    let WatchEvent::Compacted(compacted) = next(&mut watch).await.event else {
        panic!("changes are missing");
    };
    assert_eq!(compacted.revision, last);
    assert_eq!(change(&mut watch).await.1, "a");
}

#[tokio::test]
async fn calls_that_wait_travel_together_and_keep_their_own_results() {
    let ann = leader().await;
    let answered = async || {
        let metrics = ann.metrics().await;
        let counts = metrics
            .lines()
            .filter(|it| it.starts_with("dui_http_requests_total{"));
        counts
            .map(|it| it.rsplit(' ').next().unwrap().parse::<usize>().unwrap())
            .sum::<usize>()
    };
    let put = async |number: usize| {
        let mut options = ConsistentOptions::default().if_absent();
        if number % 7 == 6 {
            options = options.lease("00000000000000aa");
        }
        let (key, value) = (format!("key/{number}"), [0xff, b'\n', number as u8]);
        ann.client.put_consistent(&key, value, &options).await
    };
    let before = answered().await;
    let mut puts: Vec<_> = (0..200).map(|it| Box::pin(put(it))).collect();
    for put in &mut puts {
        assert!(put.now_or_never().is_none());
    }
    // These have not left the client yet.
    puts.truncate(190);
    let written = join_all(puts).await;
    // Each batch counts too.
    let batches = answered().await - before - 190;
    assert!((1..20).contains(&batches), "{batches}");
    let get = async |it| {
        ann.client
            .get_consistent(&format!("key/{it}"), &ReadOptions::default())
            .await
    };
    for (number, entry) in join_all((0..200).map(get)).await.into_iter().enumerate() {
        match (written.get(number), entry.unwrap()) {
            (Some(Ok(written)), Some(entry)) if number % 7 != 6 => {
                assert_eq!(entry.revision, written.revision);
                assert_eq!(entry.value.as_bytes(), [0xff, b'\n', number as u8]);
            }
            (Some(Err(error)), None) if number % 7 == 6 => assert!(error.is(Code::UnknownLease)),
            (None, None) => {}
            other => panic!("{number}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn a_lock_comes_with_its_lease_and_a_grant_with_the_same_id_finds_or_bars_it() {
    let ann = leader().await;
    let [first, second, late] = [1, 2, 3].map(|it| format!("{it:016x}-1"));
    let post =
        async |path, id: &str| json(&ask(&ann, "POST", path, &[("dui-request-id", id)]).await);
    let (enter, grant) = ("/v1/locks/a/enter?ttl=1h", "/v1/leases?ttl=2s");
    let holder = post(enter, &first).await;
    assert_eq!(holder["lock"]["lease"], holder["lease"]["id"], "{holder}");
    assert_eq!(post(grant, &first).await, holder["lease"]);
    assert_eq!(post(enter, &first).await["lease"], holder["lease"]);
    let waiter = post(enter, &second).await;
    assert!(
        waiter["lease"]["id"].is_string() && waiter["lock"].is_null(),
        "{waiter}"
    );
    post(grant, &late).await;
    post(enter, &late).await;
    let [queue] = &ann.client.locks().await.unwrap()[..] else {
        panic!("there is one lock");
    };
    assert_eq!(
        (holder["lock"]["token"].as_u64(), queue.waiting_count),
        (Some(queue.holders[0].token), 1)
    );
}

#[tokio::test]
async fn a_lock_that_is_dropped_before_its_first_answer_is_given_up() {
    let ann = leader().await;
    let options = LockOptions::default().ttl(Duration::from_secs(3_600));
    // The connection is open, so the request leaves without another poll.
    ann.client.locks().await.unwrap();
    let mut locking = Box::pin(ann.client.lock("a", &options));
    assert!((&mut locking).now_or_never().is_none());
    let is_held = async || json(&ask(&ann, "GET", "/v1/locks", &[]).await)["locks"][0].is_object();
    eventually("the node has the lock", is_held).await;
    drop(locking);
    eventually("it is free", async || !is_held().await).await;
}
