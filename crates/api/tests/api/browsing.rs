//! Browsing: lists and counts keys, and shows versions and leases, on every kind of node.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use dui_api::{Role, Token, Tokens};
use dui_client::{
    Client, Code, ConsistentOptions, Error, KeyPage, KeyQuery, Operation, WriteOptions,
};
use dui_node::core::Role as Part;
use tower::ServiceExt;

use crate::nodes::{TestNode, answer, eventually};

const MINUTE: Duration = Duration::from_secs(60);

/// A leader, a follower and a worker.
async fn cluster() -> [TestNode; 3] {
    let ann = TestNode::start("ann", &[]).await;
    let seed = [ann.node.peer_address()];
    eventually("ann leads", async || {
        ann.client.leader().await.unwrap().name.is_some()
    })
    .await;
    let bo = TestNode::start("bo", &seed).await;
    // The number of voters is odd, so bo votes only together with cy.
    let cy = TestNode::start("cy", &seed).await;
    let di = TestNode::start_with("di", &seed, |it| it.role = Part::Worker).await;
    eventually("bo has a copy, and di knows the leader", async || {
        let is_led = di.client.leader().await.unwrap().name.is_some();
        is_led && bo.node.handle().consistent().has_copy()
    })
    .await;
    tokio::spawn(async move {
        let _runs = cy;
        std::future::pending::<()>().await;
    });
    [ann, bo, di]
}

/// Writes each key as a shared and as a consistent entry.
async fn put_both(client: &Client, keys: &[&str]) {
    for key in keys {
        let (shared, consistent) = (WriteOptions::default(), ConsistentOptions::default());
        client.put(key, "x", &shared).await.unwrap();
        client.put_consistent(key, "x", &consistent).await.unwrap();
    }
}

async fn page(
    client: &Client,
    is_consistent: bool,
    query: &KeyQuery,
    cursor: Option<&str>,
) -> Result<KeyPage, Error> {
    match is_consistent {
        true => client.consistent_keys(query, cursor).await,
        false => client.shared_keys(query, cursor).await,
    }
}

/// The keys and the prefixes of all pages, each joined by spaces.
async fn all(client: &Client, is_consistent: bool, query: &KeyQuery, limit: u16) -> [String; 2] {
    let (mut keys, mut prefixes, mut cursor) = (Vec::new(), Vec::new(), None::<String>);
    let query = query.clone().limit(limit);
    loop {
        let page = page(client, is_consistent, &query, cursor.as_deref());
        let page = page.await.unwrap();
        assert!(page.keys.len() + page.prefixes.len() <= limit.into());
        keys.extend(page.keys);
        prefixes.extend(page.prefixes);
        cursor = page.cursor;
        if cursor.is_none() {
            return [keys.join(" "), prefixes.join(" ")];
        }
    }
}

#[tokio::test]
async fn keys_are_grouped_and_searched_alike_on_every_node_and_with_every_page_size() {
    let nodes = cluster().await;
    let keys = "k/ k/a k/a/ k/a//x k/a/1 k/a/\u{10ffff}z k/a0 k/b/c/d k/Ü→1 k/Ü→2 k0";
    put_both(&nodes[0].client, &keys.split(' ').collect::<Vec<_>>()).await;
    let under = KeyQuery::prefix;
    for node in &nodes {
        eventually("the shared entries arrive", async || {
            node.client.count_shared("k").await.unwrap().count == 11
        })
        .await;
        let count = node.client.count_consistent("k/a", false).await.unwrap();
        assert_eq!(count.count, 6);
        for (query, expected) in [
            (under("k"), [keys, ""]),
            (under("k").separator("/"), ["k0", "k/"]),
            (
                under("k/").separator("/"),
                ["k/ k/a k/a0 k/Ü→1 k/Ü→2", "k/a/ k/b/"],
            ),
            (
                under("k/a/").separator("/"),
                ["k/a/ k/a/1 k/a/\u{10ffff}z", "k/a//"],
            ),
            (under("k/Ü").separator("→"), ["", "k/Ü→"]),
            (under("k/b").separator("c/"), ["", "k/b/c/"]),
            (under("k").contains("ü→"), ["k/Ü→1 k/Ü→2", ""]),
            (under("k").contains("A0"), ["k/a0", ""]),
            (under("none").separator("/"), ["", ""]),
        ] {
            for (is_consistent, limit) in
                [(true, 1), (true, 3), (true, 99), (false, 1), (false, 99)]
            {
                let found = all(&node.client, is_consistent, &query, limit).await;
                assert_eq!(found, expected, "{query:?} {is_consistent} {limit}");
            }
        }
    }
}

#[tokio::test]
async fn a_cursor_survives_a_compaction_and_keys_that_are_no_text() {
    let [ann, _bo, di] = cluster().await;
    let service = ann.service();
    for key in [&b"\xfe/1"[..], b"\xfe/2", b"\xff", b"\xff\xff/1"] {
        service.put(key, "x").await.unwrap();
    }
    let query = KeyQuery::default().separator("/").limit(1);
    let expected = ["\u{fffd}ff", "\u{fffd}fe/ \u{fffd}ff\u{fffd}ff/"];
    assert_eq!(all(&di.client, true, &query, 1).await, expected);

    let first = di.client.consistent_keys(&query, None).await.unwrap();
    service.put("a", "1").await.unwrap();
    let newest = service.put("a", "2").await.unwrap();
    ann.client.compact(newest as u64).await.unwrap();
    let cursor = first.cursor.as_deref();
    let second = di.client.consistent_keys(&query, cursor).await.unwrap();
    assert_eq!(second.keys, ["\u{fffd}ff"]);
    let other = KeyQuery::default();
    let refused = di.client.consistent_keys(&other, cursor).await;
    assert!(refused.unwrap_err().is(Code::BadCursor));
}

#[tokio::test]
async fn the_count_of_shared_entries_has_no_deleted_or_expired_ones() {
    let ann = TestNode::start("ann", &[]).await;
    let (client, options) = (&ann.client, WriteOptions::default());
    for batch in 0..9 {
        let puts = (0..1_000).map(|n| Operation::put(format!("n/{batch}/{n}"), "x"));
        client.batch(puts.collect(), &options).await.unwrap();
    }
    client.delete("n/0/0", &options).await.unwrap();
    let brief = WriteOptions::default().ttl(Duration::from_secs(1));
    client.put("n/brief", "x", &brief).await.unwrap();
    eventually("the entry expires", async || {
        client.entry("n/brief").await.unwrap().is_none()
    })
    .await;
    assert_eq!(client.count_shared("n/").await.unwrap().count, 8_999);
}

#[tokio::test]
async fn versions_go_back_to_the_creation_or_to_a_compaction() {
    let nodes = cluster().await;
    let service = nodes[0].service();
    service.put("k", "earlier life").await.unwrap();
    service.delete("k").await.unwrap();
    let mut revisions = Vec::new();
    for value in ["1", "2", "3", "4"] {
        revisions.push(service.put("k", value).await.unwrap() as u64);
        service.put("other", value).await.unwrap();
    }
    let read = async |node: &TestNode, limit, before| {
        let page = node.client.versions("k", Some(limit), before).await;
        let page = page.unwrap().unwrap();
        let values = page.versions.iter().flat_map(|it| it.value.as_bytes());
        let values = String::from_utf8(values.copied().collect()).unwrap();
        (values, page.more, page.compacted)
    };
    for node in &nodes {
        assert_eq!(read(node, 4, None).await, ("4321".into(), false, false));
        assert_eq!(read(node, 3, None).await, ("432".into(), true, false));
        let [first, third] = [0, 2].map(|at| Some(revisions[at]));
        assert_eq!(read(node, 9, third).await, ("21".into(), false, false));
        assert_eq!(read(node, 9, first).await, (String::new(), false, false));
        assert_eq!(node.client.versions("none", None, None).await, Ok(None));
    }
    nodes[0].client.compact(revisions[2] + 1).await.unwrap();
    for node in &nodes {
        assert_eq!(read(node, 2, None).await, ("43".into(), false, true));
    }
    for _ in 0..6 {
        service.put("k", vec![b'x'; 1 << 20]).await.unwrap();
    }
    let (values, more, _) = read(&nodes[2], 100, None).await;
    assert_eq!((values.len(), more), (4 << 20, true));
}

#[tokio::test]
async fn a_lease_shows_its_first_keys_and_is_not_renewed_by_that() {
    let [ann, _bo, di] = cluster().await;
    let id = ann.client.grant_lease(10 * MINUTE).await.unwrap().id;
    let leased = ConsistentOptions::default().lease(&id);
    for n in (100..203).rev() {
        let key = format!("k{n}");
        ann.client.put_consistent(&key, "", &leased).await.unwrap();
    }
    let lease = di.client.lease(&id).await.unwrap();
    assert_eq!((&lease.id, lease.ttl_ms), (&id, 600_000));
    assert_eq!((lease.keys.len(), lease.key_count), (100, 103));
    assert_eq!([&lease.keys[0], &lease.keys[99]], ["k100", "k199"]);
    eventually("the time runs out", async || {
        let left_ms = di.client.lease(&id).await.unwrap().remaining_ms;
        left_ms + 500 < lease.remaining_ms
    })
    .await;
    ann.client.revoke_lease(&id).await.unwrap();
    let ended = di.client.lease(&id).await.unwrap_err();
    assert!(ended.is(Code::UnknownLease), "{ended}");
}

#[tokio::test]
async fn a_token_with_a_prefix_learns_nothing_about_other_keys() {
    let nodes = cluster().await;
    let mut leases = Vec::new();
    for key in ["shop/a", "shop"] {
        let client = &nodes[0].client;
        let id = client.grant_lease(MINUTE).await.unwrap().id;
        let leased = ConsistentOptions::default().lease(&id);
        client.put_consistent(key, "x", &leased).await.unwrap();
        leases.push(id);
    }
    let token = Token::new(Role::Read, "shop", "shop").unwrap();
    let token = token.with_prefixes(vec!["shop/".into()]).unwrap();
    for node in &nodes {
        let tokens = Tokens::parse(&token.to_string()).unwrap();
        node.app.require_tokens(Some(tokens));
        let shop = node.client.clone().with_token("shop").unwrap();
        let cases = [("shop/a", None), ("shop", Some("role_too_low"))];
        for ((key, expected), lease) in cases.into_iter().zip(&leases) {
            let query = KeyQuery::prefix(key);
            let errors = [
                shop.shared_keys(&query, None).await.err(),
                shop.consistent_keys(&query, None).await.err(),
                shop.consistent_keys(&query.stale(), None).await.err(),
                shop.count_shared(key).await.err(),
                shop.count_consistent(key, false).await.err(),
                shop.versions(key, None, None).await.err(),
                shop.lease(lease).await.err(),
            ];
            for error in &errors {
                assert_eq!(error.as_ref().and_then(Error::code), expected, "{errors:?}");
            }
        }
    }
}

#[tokio::test]
async fn bad_parameters_are_refused_by_name() {
    let ann = TestNode::start("ann", &[]).await;
    let long = format!("consistent:keys?separator={}", "x".repeat(65));
    for (path, code) in [
        (&*long, "bad_parameter"),
        ("consistent:keys?limit=1001", "bad_parameter"),
        ("consistent:keys?separator=/&contains=a", "bad_parameter"),
        ("consistent:keys?cursor=x", "bad_cursor"),
        ("consistent:count?stale=maybe", "bad_parameter"),
        ("consistent:versions", "bad_key"),
        ("consistent:versions?key=a&limit=101", "bad_parameter"),
        ("consistent:versions?key=a&before=0", "bad_parameter"),
        ("shared:keys?stale=true", "bad_parameter"),
        ("shared:count?prefix=%ff", "bad_parameter"),
        ("leases/x", "bad_parameter"),
        ("endpoints?role=boss", "bad_parameter"),
        ("endpoints?member=nobody", "unknown_member"),
    ] {
        let request = Request::get(format!("/v1/{path}")).header("host", "localhost");
        let refused = answer(ann.router(), request.body(Body::empty()).unwrap()).await;
        assert_eq!(refused.code().as_deref(), Some(code), "{path}");
    }
}

#[tokio::test]
async fn only_a_browser_is_sent_to_the_dashboard() {
    let ann = TestNode::start("ann", &[]).await;
    for (accept, status, location) in [("text/html,*/*", 302, Some("ui/")), ("*/*", 200, None)] {
        let local: std::net::SocketAddr = "127.0.0.1:50000".parse().unwrap();
        let request = Request::get("/").extension(axum::extract::ConnectInfo(local));
        let request = request.header("host", "localhost").header("accept", accept);
        let response = ann.router().oneshot(request.body(Body::empty()).unwrap());
        let response = response.await.unwrap();
        let sent_to = response.headers().get("location");
        assert_eq!(response.status(), status);
        assert_eq!(sent_to.map(|it| it.to_str().unwrap()), location);
    }
}

#[tokio::test]
async fn every_node_knows_the_client_urls_and_the_lag() {
    let [ann, bo, di] = cluster().await;
    di.app.advertise_client_url("https://di.example:1".into());
    eventually("all tell their URLs", async || {
        let list = di.client.endpoints(None, None).await.unwrap();
        list.endpoints
            .iter()
            .map(|it| &it.name)
            .eq(["ann", "bo", "cy", "di"])
    })
    .await;
    for (name, url) in [("bo", bo.client.address()), ("di", "https://di.example:1")] {
        let list = di.client.endpoints(Some(name), None).await.unwrap();
        assert!(
            list.endpoints.iter().map(|it| &it.url).eq([url]),
            "{list:?}"
        );
    }
    let managers = di.client.endpoints(None, Some(dui_client::Role::Manager));
    assert_eq!(managers.await.unwrap().endpoints.len(), 3);

    for node in [&ann, &bo, &di] {
        eventually("nobody lags", async || {
            let managers = node.client.lag().await.unwrap().managers;
            let lags = managers.iter().map(|it| (&*it.name, it.lag));
            lags.eq(["ann", "bo", "cy"].map(|name| (name, Some(0))))
        })
        .await;
    }
    bo.node.stop().await;
    put_both(&ann.client, &["a", "b", "c"]).await;
    let managers = di.client.lag().await.unwrap().managers;
    assert!(managers[1].lag >= Some(3), "{managers:?}");
}

#[tokio::test]
async fn the_timeline_has_members_and_leaders_however_much_is_written() {
    let ann = TestNode::start("ann", &[]).await;
    let seed = [ann.node.peer_address()];
    let bo = TestNode::start_with("bo", &seed, |it| it.role = Part::Worker).await;
    let seen = async || -> Vec<String> {
        let events = bo.client.timeline().await.unwrap().events.into_iter();
        let lines = events.map(|it| format!("{} {}", it.kind, it.name.unwrap_or_default()));
        lines.collect()
    };
    eventually("ann leads", async || {
        bo.client.leader().await.unwrap().name.is_some()
    })
    .await;
    let first = ["joined bo", "joined ann", "leader ann"];
    assert_eq!(seen().await[..3], first);
    for batch in 0..17 {
        let puts = (0..1_000).map(|n| Operation::put(format!("{batch}/{n}"), "x"));
        let options = WriteOptions::default();
        bo.client.batch(puts.collect(), &options).await.unwrap();
    }
    ann.client.leave().await.unwrap();
    eventually("ann has left, and nobody leads", async || {
        let seen = seen().await;
        ["left ann", "no_leader "]
            .iter()
            .all(|line| seen.iter().any(|it| it == line))
    })
    .await;
    assert_eq!(seen().await[..3], first);
}
