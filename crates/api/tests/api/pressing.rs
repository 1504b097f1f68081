//! Pressing: tests that a misbehaving client does not affect other clients. Such a
//! client stalls in the middle of a request, does not read, or sends too much.

use dui_client::{Batch, Operation, WriteOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::nodes::{TestNode, eventually};

const MIB: usize = 1 << 20;

/// Starts a node with the given memory budget for requests and responses.
async fn small(bytes: usize) -> TestNode {
    TestNode::start_with("ann", &[], |options| {
        options.request_bytes_max = bytes as u64;
    })
    .await
}

/// Connects to the node's client port, and sends this text.
async fn saying(node: &TestNode, text: &[u8]) -> TcpStream {
    let address = node.client.this().await.unwrap().client_address;
    let mut stream = TcpStream::connect(address).await.unwrap();
    // The write may fail, because the node stops reading when it refuses a request.
    let _ = stream.write_all(text).await;
    stream
}

async fn answer(mut stream: TcpStream) -> String {
    let mut text = Vec::new();
    stream.read_to_end(&mut text).await.unwrap();
    String::from_utf8_lossy(&text).into_owned()
}

fn put(key: &str, length: usize, sent: usize) -> Vec<u8> {
    let head = format!(
        "PUT /v1/shared/{key} HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n"
    );
    [head.into_bytes(), vec![b'v'; sent]].concat()
}

#[tokio::test]
async fn what_is_sent_by_halves_makes_others_wait_until_it_is_given_up() {
    let ann = small(2 * MIB).await;
    let budget = ann.node.handle().budget().clone();
    let half = saying(&ann, &put("half", MIB, MIB - 1)).await;
    eventually("it counts", async || budget.used() > MIB / 2).await;
    let mut late = saying(&ann, &put("late", MIB, 20_000)).await;
    // Small requests are still served, although the budget has no room for a large one.
    let options = WriteOptions::default();
    ann.client.put("small", "value", &options).await.unwrap();
    assert!(budget.used() <= MIB, "the late one has got no memory");
    drop(half);
    late.write_all(&vec![b'v'; MIB - 20_000]).await.unwrap();
    let taken = answer(late).await;
    assert!(taken.starts_with("HTTP/1.1 201"), "{taken}");
    eventually("it is given back", async || budget.used() == 0).await;
}

#[tokio::test]
async fn a_body_that_is_too_large_is_told_the_limit() {
    let ann = small(MIB).await;
    let refused = answer(saying(&ann, &put("large", MIB + 1, MIB + 1)).await).await;
    assert!(refused.contains("accepts (1048576 bytes)"), "{refused}");
}

#[tokio::test]
async fn the_largest_request_and_answer_fit_a_small_budget_alone() {
    let ann = small(MIB).await;
    let put = |number: usize| Operation::put(format!("large/{number}"), vec![b'v'; MIB]);
    let options = WriteOptions::default();
    let puts = (0..7).map(put).collect();
    let results = ann.client.batch(puts, &options).await.unwrap();
    assert!(results.iter().all(|result| result.status == 201));
    let gets = (0..14).map(|number| Operation::get(format!("large/{}", number % 7)));
    let results = ann.client.batch(gets.collect(), &options).await.unwrap();
    assert!(results.iter().all(|result| result.status == 200));
    let budget = ann.node.handle().budget().clone();
    eventually("all is given back", async || budget.used() == 0).await;
}

#[tokio::test]
async fn an_answer_that_nobody_reads_counts_until_the_client_is_gone() {
    let ann = small(4 * MIB).await;
    let budget = ann.node.handle().budget().clone();
    let options = WriteOptions::default();
    let value = vec![b'v'; MIB];
    ann.client.put("large", value, &options).await.unwrap();
    let operations = vec![Operation::get("large"); 16];
    let batch = serde_json::to_vec(&Batch { operations }).unwrap();
    let head = format!(
        "POST /v1/batch HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: {}\r\n\r\n",
        batch.len()
    );
    let unread = saying(&ann, &[head.into_bytes(), batch].concat()).await;
    eventually("it counts", async || budget.used() > 15 * MIB).await;
    let operations = vec![Operation::get("large"); 4];
    let mut waiting = Box::pin(ann.client.batch(operations, &options));
    tokio::select! {
        biased;
        early = &mut waiting => panic!("it has not waited: {:?}", early.err()),
        written = ann.client.put("other", vec![b'v'; MIB], &options) => written.unwrap(),
    };
    drop(unread);
    assert!(waiting.await.unwrap().iter().all(|it| it.status == 200));
    eventually("it is given back", async || budget.used() == 0).await;
}

#[tokio::test]
async fn a_client_that_closes_its_side_gets_its_whole_answer() {
    let ann = small(MIB).await;
    for path in ["/v1/self", "/openapi.json"] {
        let request = format!("GET {path} HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n");
        let mut stream = saying(&ann, request.as_bytes()).await;
        stream.shutdown().await.unwrap();
        let text = answer(stream).await;
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        let length = format!("content-length: {}", body.len());
        assert!(head.starts_with("HTTP/1.1 200"), "{path}: {head}");
        assert!(
            head.contains(&length),
            "{path}: {head}, {} bytes",
            body.len()
        );
    }
}

#[tokio::test]
async fn a_head_that_cannot_be_read_is_told_why_and_the_next_one_is_served() {
    let ann = small(MIB).await;
    let cookie = "c".repeat(40_000);
    let headers: String = (0..150).map(|n| format!("x-{n}: v\r\n")).collect();
    for (text, status, code) in [
        (
            format!("GET / HTTP/1.1\r\ncookie: {cookie}\r\n\r\n"),
            431,
            "head_too_large",
        ),
        (
            format!("GET / HTTP/1.1\r\n{headers}\r\n"),
            431,
            "head_too_large",
        ),
        ("this is no request\r\n\r\n".into(), 400, "bad_request"),
    ] {
        let text = answer(saying(&ann, text.as_bytes()).await).await;
        assert!(text.starts_with(&format!("HTTP/1.1 {status} ")), "{text}");
        assert!(
            text.contains(code) && text.contains("connection: close"),
            "{text}"
        );
    }
    // Also send a malformed request on a connection that has already served a valid one.
    let request = b"GET / HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n";
    let mut stream = saying(&ann, request).await;
    let mut first = [0; 12];
    stream.read_exact(&mut first).await.unwrap();
    assert_eq!(&first, b"HTTP/1.1 200");
    stream.write_all(b"nonsense\r\n\r\n").await.unwrap();
    let rest = answer(stream).await;
    assert!(
        rest.contains("HTTP/1.1 400") && rest.contains("bad_request"),
        "{rest}"
    );
}
