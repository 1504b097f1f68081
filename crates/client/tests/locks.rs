//! Tests: how a client handles different answers while it waits for a lock.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use dui_client::{Client, Code, LockOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

const HELD: &str = r#"{"name":"a","key":"a/1","token":7,"lease":"1"}"#;
const UNKNOWN_LEASE: &str = r#"{"type":"about:blank","title":"There is no such lease","status":404,
    "detail":"it has ended","code":"unknown_lease"}"#;
const UNKNOWN_PATH: &str = r#"{"type":"about:blank","title":"No such path","status":404,
    "detail":"see /openapi.json","code":"unknown_path"}"#;
const NOT_READY: &str = r#"{"type":"about:blank","title":"Not ready","status":503,
    "detail":"it starts","code":"not_ready"}"#;

/// Starts a test server, and returns a client for it. The server grants a lease, but refuses to
/// renew it. The server then answers the client's lock requests with `answers`.
async fn client_of(answers: &'static [(&'static str, &'static str)], ttl_ms: u32) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    // The server answers lock requests only when `is_refused` is true. With a short lease, this
    // flag becomes true when the server refuses a renewal. A long lease is not renewed during the
    // test, so in that case the flag is true from the start.
    let (is_refused, _) = watch::channel(ttl_ms > 4_000);
    tokio::spawn(async move {
        let mut answers = answers.iter();
        loop {
            let (stream, request) = next_request(&listener).await;
            let is_refused = is_refused.clone();
            if request.starts_with("POST /v1/leases") {
                let lease = format!(r#"{{"id":"1","ttl_ms":{ttl_ms}}}"#);
                answer(stream, "200 OK", &lease).await;
            } else if request.starts_with("POST") {
                let (status, body) = answers.next().unwrap();
                tokio::spawn(async move {
                    let mut refused = is_refused.subscribe();
                    let _ = refused.wait_for(|is_refused| *is_refused).await;
                    answer(stream, status, body).await;
                });
            } else {
                answer(stream, "404 Not Found", UNKNOWN_LEASE).await;
                is_refused.send_replace(true);
            }
        }
    });
    Client::new(&address.to_string()).unwrap()
}

/// The head of the next request.
async fn any_request(listener: &TcpListener) -> (TcpStream, String) {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n")
        && let Ok(byte) = stream.read_u8().await
    {
        head.push(byte);
    }
    let head = String::from_utf8(head).unwrap();
    let length = head
        .lines()
        .find_map(|it| it.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
    let _ = stream.read_exact(&mut body).await;
    (stream, head)
}

/// The head of the next request that a node of release 0.4.0 knows.
async fn next_request(listener: &TcpListener) -> (TcpStream, String) {
    loop {
        let (stream, head) = any_request(listener).await;
        if !head.starts_with("POST /v1/leases:") && !head.contains("/enter?") {
            return (stream, head);
        }
        answer(stream, "404 Not Found", UNKNOWN_PATH).await;
    }
}

/// Sends an answer. Returns when the client has read it.
async fn answer(mut stream: TcpStream, status: &str, body: &str) {
    let length = body.len();
    let head =
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
    let _ = stream.write_all((head + body).as_bytes()).await;
    let _ = stream.read(&mut [0]).await;
}

#[tokio::test]
async fn a_lock_that_may_be_lost_when_its_client_learns_of_it_is_not_returned() {
    let client = client_of(&[("200 OK", HELD), ("404 Not Found", UNKNOWN_LEASE)], 4_000).await;
    let lost = client.lock("a", &LockOptions::default()).await.unwrap_err();
    assert!(lost.is(Code::UnknownLease), "{lost:?}");
}

#[tokio::test]
async fn a_client_that_waits_for_some_time_does_not_give_up_at_the_first_error() {
    let client = client_of(
        &[("503 Service Unavailable", NOT_READY), ("200 OK", HELD)],
        60_000,
    );
    let options = LockOptions::default().wait(Duration::from_secs(10));
    let lock = client.await.lock("a", &options).await.unwrap();
    assert_eq!(lock.token(), 7);
}

#[tokio::test]
async fn an_older_node_at_its_limit_is_not_asked_again_for_the_route_that_it_lacks() {
    const LEASE: &str = r#"{"id":"1","ttl_ms":60000}"#;
    const LIMITED: &str = r#"{"type":"about:blank","title":"Too many requests","status":429,
        "detail":"wait","code":"too_many_requests"}"#;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
    let next = async || any_request(&listener).await;
    let node = async {
        answer(next().await.0, "404 Not Found", UNKNOWN_PATH).await;
        answer(next().await.0, "429 Too Many Requests", LIMITED).await;
        loop {
            let (stream, head) = next().await;
            assert!(!head.contains("/enter?"), "{head}");
            let is_lock = head.contains("/acquire?");
            answer(stream, "200 OK", if is_lock { HELD } else { LEASE }).await;
        }
    };
    let options = LockOptions::default();
    tokio::select! {
        () = node => {}
        lock = client.lock("a", &options) => assert_eq!(lock.unwrap().token(), 7),
    }
}

#[tokio::test]
async fn a_lease_whose_grant_was_slow_is_renewed_before_its_lock_is_returned() {
    const LEASE: &str = r#"{"id":"1","ttl_ms":3000}"#;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
    let (renewal, is_renewed) = watch::channel(false);
    tokio::spawn(async move {
        loop {
            let (stream, request) = next_request(&listener).await;
            if request.starts_with("POST /v1/leases") {
                // The slow link.
                tokio::time::sleep(Duration::from_millis(1_600)).await;
            } else if request.starts_with("PUT") {
                renewal.send_replace(true);
            }
            let body = if request.contains("/v1/leases") {
                LEASE
            } else {
                HELD
            };
            answer(stream, "200 OK", body).await;
        }
    });
    let _lock = client.lock("a", &LockOptions::default()).await.unwrap();
    assert!(*is_renewed.borrow());
}

#[tokio::test]
async fn a_lease_whose_grant_took_longer_than_its_time_to_live_is_not_lost() {
    const LEASE: &str = r#"{"id":"1","ttl_ms":2000}"#;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
    tokio::spawn(async move {
        let (grant, _) = next_request(&listener).await;
        // The slow link.
        tokio::time::sleep(Duration::from_millis(2_100)).await;
        answer(grant, "200 OK", LEASE).await;
        loop {
            answer(next_request(&listener).await.0, "200 OK", LEASE).await;
        }
    });
    let lease = client.keep_lease(Duration::from_secs(2)).await.unwrap();
    tokio::select! {
        biased;
        () = lease.lost() => panic!("the lease is lost"),
        () = std::future::ready(()) => {}
    }
}

#[tokio::test]
async fn a_renewal_counts_although_the_next_one_was_sent_before_its_answer() {
    const LEASE: &str = r#"{"id":"1","ttl_ms":4000}"#;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
    let next = async || next_request(&listener).await.0;
    let node = async {
        answer(next().await, "200 OK", LEASE).await;
        let mut slow = next().await;
        // These take longer than the time to live.
        for _ in 0..6 {
            answer(std::mem::replace(&mut slow, next().await), "200 OK", LEASE).await;
        }
    };
    let lost = async {
        client
            .keep_lease(Duration::from_secs(4))
            .await
            .unwrap()
            .lost()
            .await
    };
    tokio::select! {
        () = node => {}
        () = lost => panic!("the lease is lost"),
    }
}
