//! Limits: tests the per-client limits for open streams and for the request rate.

use std::num::NonZeroU32;

use axum::body::Body;
use axum::http::Request;
use dui_api::{App, Role, Settings, client_router, serve};
use dui_client::{Client, Code, WatchFilter};
use tokio::net::TcpListener;

use crate::nodes::{TestNode, answer_to};
use crate::tokens::tokens;

/// Serves this app at a new port, and returns a client for it.
async fn client_of(app: &App) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = client_router(app.clone());
    tokio::spawn(serve(listener, router, std::future::pending()));
    Client::new(&address.to_string()).unwrap()
}

#[tokio::test]
async fn a_client_with_many_streams_leaves_one_for_the_next() {
    let ann = TestNode::start("ann", &[]).await;
    let app = App::with_watchers(ann.node.handle(), ann.settings, 16);
    app.require_tokens(Some(tokens(&Role::ALL)));
    let client = client_of(&app).await;
    let [greedy, other] = ["read", "write"].map(|token| client.clone().with_token(token).unwrap());
    let filter = WatchFilter::all();
    let mut streams = Vec::new();
    let refused = loop {
        match greedy.watch(&filter, None).await {
            Ok(stream) => streams.push(stream),
            Err(refused) => break refused,
        }
    };
    assert!(refused.is(Code::TooManyWatchers), "{refused:?}");
    assert!(refused.to_string().contains("this client"), "{refused}");
    assert_eq!(streams.len(), 15);
    other.watch(&filter, None).await.unwrap();
}

#[tokio::test]
async fn requests_are_counted_for_each_token_and_on_this_host_not_at_all() {
    let ann = TestNode::start("ann", &[]).await;
    let settings = Settings {
        // The limit is so low that the test exceeds it even on a slow machine.
        requests_per_second: NonZeroU32::new(1),
        ..ann.settings
    };
    let app = App::new(ann.node.handle(), settings);
    let client = client_of(&app).await;
    for _ in 0..20 {
        client.this().await.unwrap();
    }
    app.require_tokens(Some(tokens(&Role::ALL)));
    let [one, other] = ["read", "write"].map(|token| client.clone().with_token(token).unwrap());
    let mut refused = None;
    for _ in 0..100 {
        if let Err(error) = one.this().await {
            refused = Some(error);
            break;
        }
    }
    let refused = refused.expect("a hundred requests take no hundred seconds");
    assert!(refused.is(Code::TooManyRequests), "{refused:?}");
    other.this().await.unwrap();
}

#[tokio::test]
async fn another_host_cannot_try_tokens_faster_than_it_may_ask() {
    let ann = TestNode::start("ann", &[]).await;
    let settings = Settings {
        requests_per_second: NonZeroU32::new(1),
        ..ann.settings
    };
    let app = App::new(ann.node.handle(), settings);
    app.require_tokens(Some(tokens(&Role::ALL)));
    let mut codes = Vec::new();
    for _ in 0..100 {
        let request = Request::get("/v1/self").header("authorization", "Bearer guess");
        let request = request.body(Body::empty()).unwrap();
        let stranger = "10.1.2.3:40000".parse().unwrap();
        let answer = answer_to(client_router(app.clone()), request, stranger).await;
        codes.extend(answer.code());
    }
    assert_eq!(codes[0], "wrong_token");
    assert!(
        codes.iter().any(|code| code == "too_many_requests"),
        "{codes:?}"
    );
}
