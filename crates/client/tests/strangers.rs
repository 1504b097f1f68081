//! Tests: the server is not a dui node, or it disconnects in the middle of its
//! response.

#![allow(clippy::unwrap_used)]

use dui_client::{Client, Error, WatchEvent, WatchFilter};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// A client of a test server. The server answers one request with these bytes, and
/// closes the connection.
async fn client_of(answer: &'static str) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap());
        }
        stream.write_all(answer.as_bytes()).await.unwrap();
    });
    Client::new(&address.to_string()).unwrap()
}

#[tokio::test]
async fn a_web_server_is_not_taken_for_a_node() {
    for answer in [
        "HTTP/1.1 404 Not Found\r\ncontent-length: 13\r\n\r\n<html></html>",
        "HTTP/1.1 200 OK\r\ncontent-length: 13\r\n\r\n<html></html>",
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}",
    ] {
        let error = client_of(answer).await.this().await.unwrap_err();
        assert!(
            matches!(error, Error::NotUnderstood { .. }),
            "{answer}: {error:?}"
        );
        assert!(error.to_string().contains("check the address"), "{error}");
    }
}

#[tokio::test]
async fn an_answer_that_is_too_long_is_refused_before_it_is_read() {
    let answer = "HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n{";
    let error = client_of(answer).await.this().await.unwrap_err();
    assert!(matches!(error, Error::NotUnderstood { .. }), "{error:?}");
}

#[tokio::test]
async fn an_answer_that_breaks_off_is_not_taken_for_one() {
    for answer in [
        "",
        "HTTP/1.1 200",
        "HTTP/1.1 200 OK\r\ncontent-length: 99\r\n\r\n{\"members\":",
    ] {
        let error = client_of(answer).await.members(&[]).await.unwrap_err();
        assert!(matches!(error, Error::Broken { .. }), "{answer}: {error:?}");
    }
}

#[tokio::test]
async fn a_problem_keeps_its_code_even_one_of_the_future() {
    let answer = "HTTP/1.1 409 Conflict\r\n\r\n\
        {\"type\":\"about:blank\",\"title\":\"Moon\",\"status\":409,\
        \"detail\":\"wait for the new moon\",\"code\":\"full_moon\"}";
    let error = client_of(answer).await.this().await.unwrap_err();
    assert_eq!(error.code(), Some("full_moon"), "{error:?}");
    assert_eq!(error.to_string(), "wait for the new moon");
}

#[tokio::test]
async fn a_watch_that_breaks_off_fails_and_one_with_a_goodbye_ends() {
    const HEAD: &str = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\n";
    let everything = WatchFilter::all();

    let cut = format!("{HEAD}event: reset\nid: r-1\ndata: {{\"members\":[]}}\n\nevent: mem");
    let mut watch = client_of(cut.leak())
        .await
        .watch(&everything, None)
        .await
        .unwrap();
    let reset = watch.next().await.unwrap().unwrap();
    assert_eq!(reset.id.as_deref(), Some("r-1"));
    assert!(matches!(reset.event, WatchEvent::Reset(_)));
    let error = watch.next().await.unwrap().unwrap_err();
    assert!(matches!(error, Error::Broken { .. }), "{error:?}");
    assert_eq!(watch.next().await, None);

    let whole = format!("{HEAD}event: eclipse\ndata: {{}}\n\nevent: leaving\ndata: {{}}\n\n");
    let mut watch = client_of(whole.leak())
        .await
        .watch(&everything, None)
        .await
        .unwrap();
    assert_eq!(
        watch.next().await.unwrap().unwrap().event,
        WatchEvent::Leaving
    );
    assert_eq!(watch.next().await, None);
}

#[tokio::test]
async fn a_write_that_may_be_done_is_not_repeated_with_another_token() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let broken = client_of("").await.address().to_owned();
    let client = Client::of(&[broken, listener.local_addr().unwrap().to_string()]);
    let client = client.unwrap().in_order().with_token("old").unwrap();
    let client = client.with_token_source(|| Some("new".into()));
    let (tell, requests) = std::sync::mpsc::channel();
    tokio::spawn(async move {
        let refusal = r#"{"type":"","title":"","status":401,"detail":"","code":"wrong_token"}"#;
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = String::new();
            while !request.ends_with("\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap().into());
            }
            tell.send(request.contains("Bearer new")).unwrap();
            let answer = format!("HTTP/1.1 401 No\r\n\r\n{refusal}");
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    for is_later in [false, true] {
        let result = client.delete_consistent("a", &Default::default()).await;
        assert_eq!(Vec::from_iter(requests.try_iter()), [is_later]);
        assert_eq!(matches!(result, Err(Error::Broken { .. })), !is_later);
    }
}
