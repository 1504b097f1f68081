//! Tokens: tests what each token allows. The tests cover all routes, clients on other hosts, and
//! requests that address the node by a host name.

use std::convert::Infallible;

use axum::body::{Body, Bytes};
use axum::http::Request;
use dui_api::{Role, Token, Tokens};
use dui_client::{Code, Error, Operation, WatchFilter, WriteOptions};
use futures_util::stream;
use serde_json::Value;

use crate::nodes::{Answer, DEADLINE, TestNode, answer_to};

const HOSTS: [&str; 2] = ["127.0.0.1:50000", "10.0.0.9:50000"];

/// Creates a token for each role. The name of the role is both the token's name and its
/// secret.
pub(crate) fn tokens(roles: &[Role]) -> Tokens {
    let line = |role: &Role| {
        let word = role.as_str();
        Token::new(*role, word, word).unwrap().to_string()
    };
    let lines: Vec<_> = roles.iter().map(line).collect();
    Tokens::parse(&lines.join("\n")).unwrap()
}

/// Sends a request to the client port, with a service name in the `Host` header.
/// Returns the response.
async fn ask(node: &TestNode, method: &str, path: &str, token: &str, from: &str) -> Answer {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", "dui.default.svc:7777")
        .header("authorization", format!("Bearer {token}"));
    let request = request.body(Body::empty()).unwrap();
    answer_to(node.router(), request, from.parse().unwrap()).await
}

/// All routes in the OpenAPI document, with their methods and roles.
async fn routes(node: &TestNode) -> Vec<(String, String, Role)> {
    let answer = ask(node, "GET", "/openapi.json", "read", HOSTS[0]).await;
    let document: Value = serde_json::from_slice(&answer.body).unwrap();
    let mut routes = Vec::new();
    for (template, item) in document["paths"].as_object().unwrap() {
        let path = template
            .replace("{member}", "ann")
            .replace("{name}", "deploy");
        for (method, operation) in item.as_object().unwrap() {
            if let Some(role) = operation["x-dui-role"].as_str() {
                routes.push((method.to_uppercase(), path.clone(), role.parse().unwrap()));
            }
        }
    }
    routes
}

#[tokio::test]
async fn every_route_asks_for_its_role_on_this_host_and_on_others() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let routes = routes(&ann).await;
    assert!(routes.len() > 25, "{routes:?}");
    for (method, path, needed) in &routes {
        for from in HOSTS {
            let refused = async |token: &str| {
                let answer = ask(&ann, method, path, token, from).await;
                (answer.status, answer.code().unwrap_or_default())
            };
            let at = format!("{method} {path} from {from}");
            let none = answer_to(ann.router(), bare(method, path), from.parse().unwrap()).await;
            assert_eq!(none.code().as_deref(), Some("no_token"), "{at}");
            assert_eq!(refused("guess").await, (401, "wrong_token".into()), "{at}");
            for role in Role::ALL.into_iter().filter(|role| role < needed) {
                let low = (403, "role_too_low".into());
                assert_eq!(refused(role.as_str()).await, low, "{at} by {role}");
            }
        }
    }
    for (method, path, needed) in &routes {
        let served = ask(&ann, method, path, needed.as_str(), HOSTS[1]).await;
        assert!(![401, 403].contains(&served.status), "{path}: {served:?}");
    }
}

/// A request without a token.
fn bare(method: &str, path: &str) -> Request<Body> {
    let request = Request::builder().method(method).uri(path);
    let request = request.header("host", "127.0.0.1:7777");
    request.body(Body::empty()).unwrap()
}

#[tokio::test]
async fn a_stranger_is_refused_before_its_body_is_read() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let endless = || Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
    for (token, status) in [("guess", 401), ("read", 403)] {
        let request = Request::put("/v1/shared/k")
            .header("host", "dui")
            .header("authorization", format!("Bearer {token}"))
            .body(endless());
        let answer = answer_to(ann.router(), request.unwrap(), HOSTS[1].parse().unwrap());
        let answer = tokio::time::timeout(DEADLINE, answer).await;
        assert_eq!(answer.expect("an answer at once").status, status, "{token}");
    }
}

#[tokio::test]
async fn nobody_is_served_until_the_tokens_are_known_and_probes_go_on() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(None);
    for from in HOSTS {
        let answer = ask(&ann, "GET", "/v1/self", "admin", from).await;
        let code = answer.code().unwrap();
        assert_eq!((answer.status, &*code), (503, "tokens_not_read"), "{from}");
    }
    ann.health.probe(dui_client::Probe::Live).await.unwrap();
    ann.app.require_tokens(Some(tokens(&[Role::Read])));
    let answer = ask(&ann, "GET", "/v1/self", "read", HOSTS[1]).await;
    assert_eq!(answer.status, 200);
}

#[tokio::test]
async fn a_backup_that_arrives_after_its_token_was_removed_is_not_restored() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let app = ann.app.clone();
    let late = stream::once(async move {
        app.require_tokens(Some(tokens(&[Role::Read])));
        Ok::<_, Infallible>(Bytes::from_static(b"a backup"))
    });
    let request = Request::put("/v1/restore").header("authorization", "Bearer admin");
    let request = request.body(Body::from_stream(late)).unwrap();
    let answer = answer_to(ann.router(), request, HOSTS[0].parse().unwrap()).await;
    assert_eq!(answer.code().as_deref(), Some("wrong_token"));
}

#[tokio::test]
async fn no_query_is_handed_to_a_client_whose_token_was_removed() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let path = "/v1/queries/load/next?timeout=30s";
    let waiting = ask(&ann, "POST", path, "write", HOSTS[0]);
    let removing = async { ann.app.require_tokens(Some(tokens(&[Role::Read]))) };
    let both = async { tokio::join!(waiting, removing).0 };
    let answer = tokio::time::timeout(DEADLINE, both).await.unwrap();
    assert_eq!(answer.code().as_deref(), Some("wrong_token"));
}

#[tokio::test]
async fn a_stream_ends_when_its_token_is_removed() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let reader = ann.client.clone().with_token("read").unwrap();
    let admin = ann.client.clone().with_token("admin").unwrap();
    let mut watches = [
        reader.watch(&WatchFilter::all(), None).await.unwrap(),
        admin.watch(&WatchFilter::all(), None).await.unwrap(),
    ];
    ann.app.require_tokens(Some(tokens(&[Role::Admin])));
    let ended = async {
        loop {
            match watches[0].next().await {
                Some(Ok(_)) => {}
                end => break end,
            }
        }
    };
    let end = tokio::time::timeout(DEADLINE, ended).await.unwrap();
    assert!(matches!(end, Some(Err(Error::Broken { .. }))), "{end:?}");
    assert!(reader.this().await.unwrap_err().is(Code::WrongToken));

    let sent = admin.publish("still", Vec::new()).await.unwrap();
    loop {
        let next = tokio::time::timeout(DEADLINE, watches[1].next()).await;
        let event = next.unwrap().unwrap().unwrap().event;
        if event == dui_client::WatchEvent::UserEvent(sent.clone()) {
            break;
        }
    }
}

#[tokio::test]
async fn a_writer_changes_what_a_node_says_of_itself_only_there() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&Role::ALL)));
    let writer = ann.client.clone().with_token("write").unwrap();
    let admin = ann.client.clone().with_token("admin").unwrap();
    let options = WriteOptions::default();
    let id = writer.this().await.unwrap().member.id;
    let own = format!("dui/tags/{id}");
    let own_keys = format!("dui/keys/{id}");
    let foreign = format!("dui/tags/{}", "0".repeat(32));

    writer
        .put(&own, r#"{"rack":"a1"}"#, &options)
        .await
        .unwrap();
    writer.put("duo/tags", "free", &options).await.unwrap();
    for key in [&*foreign, &*own_keys, "dui/", "dui/x"] {
        let put = writer.put(key, "{}", &options).await.unwrap_err();
        assert!(put.is(Code::NotOwner), "{key}: {put:?}");
        let delete = writer.delete(key, &options).await.unwrap_err();
        assert!(delete.is(Code::NotOwner), "{key}: {delete:?}");
    }
    let both = vec![
        Operation::put(&*own, "{}"),
        Operation::put(&*foreign, "{}"),
        Operation::get(&*foreign),
    ];
    let results = writer.batch(both, &options).await.unwrap();
    let statuses: Vec<_> = results.iter().map(|result| result.status).collect();
    assert!(matches!(statuses[..], [200 | 201, 403, 404]), "{results:?}");
    admin.put(&foreign, "{}", &options).await.unwrap();
}

#[tokio::test]
async fn metrics_want_a_token_where_that_was_asked_for_and_count_who_had_none() {
    let ann = TestNode::start("ann", &[]).await;
    ann.app.require_tokens(Some(tokens(&[Role::Read])));
    let scrape = async |token: Option<&str>| {
        let mut request = Request::get("/metrics");
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.body(Body::empty()).unwrap();
        let health = dui_api::health_router(ann.app.clone());
        answer_to(health, request, HOSTS[1].parse().unwrap()).await
    };
    assert_eq!(scrape(None).await.code().as_deref(), Some("no_token"));
    assert_eq!(scrape(Some("guess")).await.status, 401);
    let page = scrape(Some("read")).await;
    let text = String::from_utf8(page.body).unwrap();
    for line in [
        "dui_auth_failures_total{reason=\"no_token\"} 1\n",
        "dui_auth_failures_total{reason=\"wrong_token\"} 1\n",
        "dui_auth_failures_total{reason=\"role_too_low\"} 0\n",
    ] {
        assert!(text.contains(line), "{text}");
    }
}
