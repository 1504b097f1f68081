//! Revoking: each kind of waiting request ends with its right, whichever way the right ends, at the
//! leader and at a worker.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::Request;
use dui_api::{Role, Token, Tokens};
use dui_kv::{AuthChange, Membership, User};
use dui_node::service::{Looked, Service};
use dui_services::{Options, Services};
use http_body_util::BodyExt;
use tokio::time::timeout;
use tower::ServiceExt;

use crate::nodes::{DEADLINE, TestNode, answer, eventually};
use crate::rights::{grant, pair, tokens, users};

/// Method, path and body. In base64, `c2hvcC9x` is `shop/q`, a queue that another client holds.
const WAITING: [(&str, &str, &str); 14] = [
    ("GET", "/v1/watch?shared=shop/", ""),
    ("GET", "/v1/watch?consistent=shop/", ""),
    ("GET", "/v1/watch?events=shop/news", ""),
    ("POST", "/v1/queries/shop%2Fa/next?timeout=60s", ""),
    ("POST", "/v1/locks/shop%2Fq/acquire?wait=60s&lease=HEX", ""),
    (
        "POST",
        "/v1/elections/shop%2Fq/campaign?wait=60s&lease=HEX",
        "me",
    ),
    ("GET", "/v1/locks/shop%2Ffree?after=0&wait=60s", ""),
    ("GET", "/v1/services/none?index=INDEX", ""),
    ("GET", "/v1/health/service/none?index=RISING", ""),
    (
        "POST",
        "/v1/services:hold",
        r#"{"name": "web", "port": 80}"#,
    ),
    (
        "POST",
        "/v3/watch",
        r#"{"create_request": {"key": "c2hvcC9x"}}"#,
    ),
    (
        "POST",
        "/v3/lock/lock",
        r#"{"name": "c2hvcC9x", "lease": LEASE}"#,
    ),
    (
        "POST",
        "/v3/election/campaign",
        r#"{"name": "c2hvcC9x", "lease": LEASE}"#,
    ),
    ("POST", "/v3/election/observe", r#"{"name": "c2hvcC9x"}"#),
];
/// How many of these requests take a place in the queue.
const QUEUED: u64 = 4;

/// Ends when the response ends, or cancels its watch. Returns the status and the body.
async fn send(
    node: &TestNode,
    token: &str,
    method: &str,
    path: &str,
    body: String,
) -> (u16, String) {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", "localhost");
    let request = request.header("authorization", format!("Bearer {token}"));
    let request = request.extension(ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1))));
    let response = node
        .router()
        .oneshot(request.body(Body::from(body)).unwrap())
        .await
        .unwrap();
    let (status, mut body, mut text) = (
        response.status().as_u16(),
        response.into_body(),
        String::new(),
    );
    while !text.contains(r#""canceled":true"#)
        && let Some(Ok(frame)) = body.frame().await
    {
        text += &String::from_utf8_lossy(&frame.into_data().unwrap_or_default());
    }
    (status, text)
}

async fn places(leader: &Service) -> u64 {
    let name = b"shop/q".into();
    leader
        .look(Looked {
            name,
            ..Looked::default()
        })
        .await
        .unwrap()
        .count
}

/// `change` is `None` if a line leaves the token file.
async fn all_end_after(change: Option<Vec<AuthChange>>) {
    let nodes = pair().await;
    let leader = nodes[0].service();
    let request = Request::get("/v1/services/none").header("host", "localhost");
    for node in &nodes {
        let services = Services::start(node.node.handle(), Options::default())
            .await
            .unwrap();
        services.ready().await.unwrap();
        node.app.use_services(services);
    }
    let empty = answer(nodes[0].router(), request.body(Body::empty()).unwrap()).await;
    let index =
        serde_json::from_slice::<serde_json::Value>(&empty.body).unwrap()["index"].to_string();
    let request = Request::get("/v1/health/service/none").header("host", "localhost");
    let request = request.extension(ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1))));
    let empty = nodes[0]
        .router()
        .oneshot(request.body(Body::empty()).unwrap());
    let rising = empty.await.unwrap().headers()["x-consul-index"]
        .to_str()
        .unwrap()
        .to_owned();
    let login = users(&leader, &leader).await;
    leader
        .administer(AuthChange::GrantPermission(grant("dui/services")))
        .await
        .unwrap();
    let line = Token::new(Role::Write, "line", "line").unwrap();
    for node in &nodes {
        node.app
            .require_tokens(Tokens::parse(&line.to_string()).ok());
    }
    let token = if change.is_some() { &login } else { "line" };
    let minute = Duration::from_secs(60);
    let _holder = leader.elect("shop/q", "first", minute).await.unwrap();

    let mut requests = Vec::new();
    for (node, (method, path, body)) in nodes.iter().flat_map(|it| WAITING.map(|kind| (it, kind))) {
        let lease = leader
            .clone()
            .with_token(token)
            .grant(minute)
            .await
            .unwrap()
            .id;
        let path = path
            .replace("HEX", &format!("{lease:x}"))
            .replace("INDEX", &index)
            .replace("RISING", &rising);
        let body = body.replace("LEASE", &lease.to_string());
        requests.push(Box::pin(async move {
            let answer = send(node, token, method, &path, body).await;
            (path, answer)
        }));
    }
    let all_wait = eventually("all wait", async || places(&leader).await == 1 + 2 * QUEUED);
    tokio::select! {
        (early, ..) = futures_util::future::select_all(&mut requests) => panic!("{early:?}"),
        () = all_wait => {}
    }
    match change {
        Some(changes) => {
            for change in changes {
                leader.administer(change).await.unwrap();
            }
        }
        None => nodes
            .iter()
            .for_each(|it| it.app.require_tokens(Some(tokens()))),
    }
    while !requests.is_empty() {
        let next = timeout(DEADLINE, futures_util::future::select_all(requests)).await;
        let ((path, (status, text)), _, rest) = next.expect("a request goes on without its right");
        let is_stream = ["watch", "hold", "observe"]
            .iter()
            .any(|it| path.contains(it));
        assert!(is_stream || status >= 400, "{path}: {status} {text}");
        requests = rest;
    }
    eventually("their places go", async || places(&leader).await == 1).await;
}

fn membership() -> Membership {
    Membership {
        user: "cy".into(),
        role: "shop".into(),
    }
}

#[tokio::test]
async fn a_removed_token_ends_every_wait() {
    all_end_after(None).await;
}

#[tokio::test]
async fn a_deleted_user_ends_every_wait() {
    all_end_after(Some(vec![AuthChange::DeleteUser("cy".into())])).await;
}

#[tokio::test]
async fn another_password_ends_every_wait() {
    all_end_after(Some(vec![AuthChange::SetPassword(User::new(
        "cy".into(),
        None,
    ))]))
    .await;
}

#[tokio::test]
async fn a_revoked_role_ends_every_wait() {
    all_end_after(Some(vec![AuthChange::RevokeRole(membership())])).await;
}

#[tokio::test]
async fn a_deleted_role_ends_every_wait() {
    all_end_after(Some(vec![AuthChange::DeleteRole("shop".into())])).await;
}

#[tokio::test]
async fn revoked_permissions_end_every_wait() {
    let revoke = |prefix| AuthChange::RevokePermission(grant(prefix));
    all_end_after(Some(["shop", "dui/services"].map(revoke).into())).await;
}

#[tokio::test]
async fn disabled_users_end_every_wait() {
    all_end_after(Some(vec![AuthChange::Enable(false)])).await;
}
