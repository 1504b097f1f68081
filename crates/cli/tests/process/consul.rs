//! Consul: its routes on real nodes, and the rights to services on these routes and on ours.

use serde_json::json;

use crate::cluster::{Cluster, dui, eventually, output, stdout};
use crate::lookup::{DNS, http, resolves, response, send};

#[test]
fn a_blocking_query_takes_its_index_to_any_node_and_ends_with_a_change() {
    let cluster = Cluster::new("consul");
    let (ann, bo) = (cluster.start("ann", &[]), cluster.start("bo", &DNS));
    let register = |name: &str, port: u16| {
        let body = json!({"name": name, "ID": format!("{name}/a"), "port": port, "check": {"ttl": "100.0s"}});
        assert_eq!(
            http(&ann, "PUT /v1/agent/service/register", &body.to_string()).0,
            200
        );
        assert_eq!(
            http(
                &ann,
                &format!("PUT /v1/agent/check/pass/service:{name}/a"),
                ""
            )
            .0,
            200
        );
        resolves(&bo, &format!("{name}.service.consul"), &[port]);
    };
    let index = |text: &str| {
        Some(
            text.split_once("x-consul-index: ")?
                .1
                .lines()
                .next()?
                .to_owned(),
        )
    };
    let number = |index: &str| index.parse::<u64>().unwrap();
    register("web", 1);
    for (path, port) in [
        ("health/service/WEB?passing=1", 2),
        ("health/state/any?stale=", 3),
    ] {
        let known = eventually("ann is ready", || {
            index(&http(&ann, &format!("GET /v1/{path}"), "").1)
        });
        // bo cannot know that the answer is the same, so its first wait may raise the index.
        let waited = |known: &str| {
            let request = format!("GET /v1/{path}&index={known}&wait=10ms");
            index(&http(&bo, &request, "").1).unwrap()
        };
        let (first, known) = (number(&known), waited(&known));
        assert!(number(&known) >= first && number(&known) as u16 == first as u16);
        assert_eq!(waited(&known), known);
        let request = format!("GET /v1/{path}&index={known}");
        let waiting = send(&bo, &request, "", "");
        if port == 2 {
            register("other", 9);
        }
        register("web", port);
        let (status, text) = response(waiting);
        assert!(
            status == 200 && number(&index(&text).unwrap()) > number(&known),
            "{text}"
        );
        assert!(port == 3 || text.contains(r#""Port":2"#), "{text}");
    }
    for (request, status, text) in [
        ("GET /v1/health/service/none", 200, "[]"),
        (
            "GET /v1/catalog/services?index=0",
            200,
            r#"{"other":[],"web":[]}"#,
        ),
        (
            "GET /v1/services:prometheus",
            200,
            r#""targets":["127.0.0.1:3"]"#,
        ),
        ("GET /v1/catalog/services?index=x", 400, "Invalid index"),
        ("GET /v1/catalog/services?filter=a", 400, "'filter'"),
        ("GET /v1/catalog/services?dc=dc2", 500, "only dc1"),
        ("GET /v1/acl/tokens", 501, "dui"),
        ("PUT /v1/agent/check/pass/none", 500, "nothing with this id"),
        (
            "PUT /v1/agent/maintenance?enable=True&reason=new+disk",
            200,
            "",
        ),
        ("GET /v1/health/state/critical", 200, "new disk"),
        ("PUT /v1/agent/service/deregister/web/a", 200, ""),
        ("PUT /v1/agent/service/deregister/web/a", 200, ""),
        ("GET /v1/catalog/services", 200, r#"{"other":[]}"#),
    ] {
        let answer = http(&ann, request, "");
        assert!(
            answer.0 == status && answer.1.contains(text),
            "{request}: {answer:?}"
        );
    }
}

#[test]
fn a_token_for_one_service_neither_sees_nor_changes_another() {
    let (cluster, dir) = (Cluster::new("rights"), tempfile::tempdir().unwrap());
    let generate = |flags: &str| {
        stdout(&output(
            dui().args(["token", "generate"]).args(flags.split(' ')),
        ))
    };
    let made = [
        "--role=write --name=all",
        "--role=write --name=web --service=Web",
        "--role=read --name=reader",
    ]
    .map(generate);
    let [all, web, reader] = made.each_ref().map(|it| it.lines().nth(1).unwrap());
    let path = dir.path().join("tokens");
    std::fs::write(
        &path,
        made.each_ref()
            .map(|it| it.lines().next().unwrap())
            .join("\n"),
    )
    .unwrap();
    let ann = cluster.start(
        "ann",
        &["--dns-port=0", "--token-file", path.to_str().unwrap()],
    );
    let ask = |token, request: &str, body| response(send(&ann, request, token, body));
    assert_eq!(
        ask(
            all,
            "POST /v1/services",
            r#"{"name": "web2", "id": "db", "port": 2, "checks": [{"ttl": "1h"}]}"#
        )
        .0,
        200
    );
    assert_eq!(
        ask(web, "POST /v1/services", r#"{"name": "web", "port": 1}"#).0,
        200
    );
    resolves(&ann, "web.service.dui", &[1]);
    let forge = format!("PUT /v1/shared/dui/catalog/{}/0", ann.field("id"));
    for (token, request, body) in [
        (web, "POST /v1/services", r#"{"name": "web2"}"#),
        (
            web,
            "POST /v1/services:hold",
            r#"{"name": "web", "id": "db"}"#,
        ),
        (
            web,
            "PUT /v1/agent/service/register",
            r#"{"name": "web", "id": "db"}"#,
        ),
        (web, "DELETE /v1/instances/db", ""),
        (web, "PUT /v1/instances/db/maintenance", ""),
        (web, "DELETE /v1/instances/db/maintenance", ""),
        (web, "POST /v1/instances/db/heartbeat", ""),
        (web, "PUT /v1/agent/service/deregister/db", ""),
        (web, "PUT /v1/agent/service/maintenance/db?enable=1", ""),
        (web, "PUT /v1/agent/check/pass/service:db", ""),
        (web, "PUT /v1/agent/maintenance?enable=1", ""),
        (web, "GET /v1/services/web2", ""),
        (web, "GET /v1/health/service/web2", ""),
        (reader, "PUT /v1/agent/service/deregister/web-1", ""),
        (all, &forge, ""),
        (web, "PUT /v1/consistent/dui/services/web/a", ""),
        (web, "PUT /v1/shared/dui/services/web/a", ""),
        (web, "POST /v1/events/dui%2Fservices%2Fweb%2Fa", ""),
        (web, "POST /v1/leases?ttl=1h", ""),
    ] {
        let (status, text) = ask(token, request, body);
        assert_eq!(status, 403, "{request}");
        let has_named = request.contains("web2") || body.contains("web2");
        assert_eq!(text.contains("web2"), has_named, "{request}: {text}");
    }
    for path in [
        "services",
        "services:prometheus",
        "catalog/services",
        "health/state/any",
        "agent/services",
        "agent/checks",
    ] {
        let request = format!("GET /v1/{path}");
        let shows = |token| ask(token, &request, "").1.contains("web2");
        assert!(
            shows(reader) && !shows(web) && ask("", &request, "").0 == 401,
            "{path}"
        );
    }
}
