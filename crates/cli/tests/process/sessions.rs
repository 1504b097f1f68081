//! Sessions: Consul's keys, transactions and locks, through a worker.

use serde_json::{Value, json};

use crate::cluster::{Cluster, Node, eventually, stdout};
use crate::lookup::{http, response, send, succeeds};

fn manager_and_worker(cluster: &Cluster) -> (Node, Node) {
    let both = (
        cluster.start("ann", &[]),
        cluster.start("bo", &["--role=worker"]),
    );
    eventually("the worker writes", || {
        (http(
            &both.1,
            "PUT /v1/kv/app/limit?flags=18446744073709551615",
            "80",
        )
        .0 == 200)
            .then_some(())
    });
    both
}

fn body((status, text): (u16, String)) -> Value {
    assert_eq!(status, 200, "{text}");
    serde_json::from_str(text.split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn session(node: &Node, fields: &Value) -> String {
    eventually("a session begins", || {
        let answer = Some(http(node, "PUT /v1/session/create", &fields.to_string()))
            .filter(|it| it.0 == 200)?;
        body(answer)["ID"].as_str().map(String::from)
    })
}

#[test]
fn keys_are_consistent_entries_and_a_query_waits_for_its_own_prefix() {
    let cluster = Cluster::new("keys");
    let (ann, bo) = manager_and_worker(&cluster);
    assert_eq!(
        stdout(&ann.ask(&["get", "app/limit", "--consistent"])).trim(),
        "80"
    );
    let index = &body(http(&bo, "GET /v1/kv/app/limit", ""))[0]["ModifyIndex"];
    let waiting = [&ann, &bo, &bo].map(|it| {
        send(
            it,
            &format!("GET /v1/kv/app/?recurse&index={index}"),
            "",
            "",
        )
    });
    succeeds(&ann, "put other 1 --consistent");
    succeeds(&ann, "put app/limit 90 --consistent");
    for pairs in waiting.map(response).map(body) {
        assert_eq!(
            (&pairs[0]["Value"], &pairs[0]["Flags"]),
            (&json!("OTA="), &json!(u64::MAX))
        );
    }
    assert_eq!(
        http(&bo, "PUT /v1/kv/app/large", &"x".repeat(1 << 20)).0,
        200
    );
    let large = |count| {
        json!(vec![
            json!({"KV": {"Verb": "get", "Key": "app/large"}});
            count
        ])
        .to_string()
    };
    let gets =
        |count| json!(vec![json!({"KV": {"Verb": "get", "Key": "none"}}); count]).to_string();
    for (request, sent, status, text) in [
        (
            "GET /v1/kv/?keys&separator=/",
            "",
            200,
            r#"["app/","other"]"#,
        ),
        ("GET /v1/kv/other?raw&stale", "", 200, "sandbox"),
        (
            "GET /v1/kv/none?index=99&wait=1ms",
            "",
            404,
            "x-consul-index",
        ),
        ("PUT /v1/kv/other?cas=0", "", 200, "false"),
        ("GET /v1/kv/a?index=x", "", 400, "Invalid index"),
        ("GET /v1/kv/a?index=1&wait=x", "", 400, "Invalid wait"),
        ("PUT /v1/kv/%ff", "", 400, "UTF-8"),
        (
            "PUT /v1/kv/a?acquire=00000000-0000-0000-0000-000000000001",
            "",
            500,
            "invalid session",
        ),
        ("PUT /v1/session/create", r#"{"ttl": "1s"}"#, 500, "10s"),
        ("PUT /v1/kv/a", &"x".repeat(3 << 19), 413, "too large"),
        ("PUT /v1/txn", &large(2), 200, "eHh4"),
        ("PUT /v1/txn", &large(16), 409, "16 MiB"),
        ("PUT /v1/txn", &gets(128), 409, r#""OpIndex":127"#),
        ("PUT /v1/txn", &gets(129), 413, "129 > 128"),
    ] {
        let answer = http(&bo, request, sent);
        assert!(
            answer.0 == status && answer.1.contains(text),
            "{request}: {answer:?}"
        );
    }
}

#[test]
fn a_failed_check_ends_a_session_and_its_lock_stays_closed_for_the_delay() {
    let cluster = Cluster::new("sessions");
    let (ann, bo) = manager_and_worker(&cluster);
    let check = r#"{"Name": "disk", "TTL": "1h", "Status": "passing"}"#;
    assert_eq!(http(&bo, "PUT /v1/agent/check/register", check).0, 200);
    let first = session(
        &bo,
        &json!({"Name": "nightly", "NodeChecks": ["disk"], "LockDelay": "60s"}),
    );
    let second = session(&ann, &json!({}));
    let acquires = |id: &str| body(http(&bo, &format!("PUT /v1/kv/job?acquire={id}"), "")) == true;
    assert!(acquires(&first) && !acquires(&second));
    assert!(stdout(&ann.ask(&["locks"])).contains("nightly at bo"));
    let index = &body(http(&bo, "GET /v1/kv/job", ""))[0]["ModifyIndex"];
    let waiting = send(&bo, &format!("GET /v1/kv/job?index={index}"), "", "");
    assert_eq!(http(&bo, "PUT /v1/agent/check/fail/disk", "").0, 200);
    assert_eq!(body(response(waiting))[0].get("Session"), None);
    assert_eq!(
        http(&bo, &format!("PUT /v1/session/renew/{first}"), "").0,
        404
    );
    assert_eq!(body(http(&bo, "GET /v1/session/list", ""))[0]["ID"], second);
    assert!(!acquires(&second));
}

#[test]
fn a_blocking_query_ends_with_its_client_or_when_its_node_has_lost_the_leader() {
    let cluster = Cluster::new("unled");
    let (ann, bo) = manager_and_worker(&cluster);
    let [waiting, abandoned] = [(); 2].map(|()| send(&bo, "GET /v1/kv/app/limit?index=99", "", ""));
    let counts = |line| {
        eventually(line, || {
            http(&bo, "GET /metrics", "").1.contains(line).then_some(())
        })
    };
    counts("dui_watchers 2\n");
    drop(abandoned);
    counts("dui_watchers 1\n");
    drop(ann);
    let (status, text) = response(waiting);
    assert!(
        status == 500 && text.contains("No cluster leader"),
        "{text}"
    );
}
