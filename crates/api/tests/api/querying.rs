//! Querying: tests that a program on one node can answer a query from another node.

use std::time::Duration;

use dui_client::{Client, Code, QueryOptions};

use crate::nodes::{DEADLINE, TestNode};

/// Starts a task that answers all queries named `name`. Each answer is `text`, followed by the
/// payload of the query.
fn answers(client: &Client, name: &'static str, text: &'static str) {
    let client = client.clone();
    tokio::spawn(async move {
        loop {
            let query = client.next_query(name, Duration::from_secs(30)).await;
            if let Some(query) = query.unwrap() {
                let answer = [text.as_bytes(), query.payload.as_bytes()].concat();
                client.answer_query(&query.id, answer).await.unwrap();
            }
        }
    });
}

#[tokio::test]
async fn programs_answer_and_a_node_without_one_says_so() {
    let [ann, bo, _cy] = TestNode::start_all(["ann", "bo", "cy"]).await;
    answers(&ann.client, "load", "ann: ");
    answers(&bo.client, "load", "bo: ");
    let options = QueryOptions::default().timeout(DEADLINE);
    // The programs might not have asked for their first query yet. So repeat the query
    // until both programs answer.
    let told = loop {
        let told = bo.client.query("load", b"cpu".to_vec(), &options).await;
        let told = told.unwrap();
        if told.answers.len() == 2 {
            break told;
        }
    };
    let mut texts: Vec<_> = told
        .answers
        .iter()
        .map(|it| it.payload.as_bytes())
        .collect();
    texts.sort();
    assert_eq!(texts, [&b"ann: cpu"[..], b"bo: cpu"]);
    assert_eq!(told.silent.len(), 1);
    assert_eq!(told.silent[0].name, "cy");
    assert!(told.silent[0].why.contains("no program"), "{told:?}");

    let tagged = options.clone().tag("rack", "a1");
    let nobody = bo.client.query("load", Vec::new(), &tagged).await.unwrap();
    assert!(nobody.answers.is_empty() && nobody.silent.is_empty());
    let late = ann.client.answer_query("99", Vec::new()).await.unwrap_err();
    assert!(late.is(Code::UnknownQuery), "{late}");
    for name in ["dui/status", "a\nb"] {
        let refused = ann.client.query(name, Vec::new(), &options).await;
        assert!(refused.unwrap_err().is(Code::BadParameter), "{name}");
    }
}

#[tokio::test]
async fn the_status_of_the_cluster_comes_from_each_node() {
    let [ann, bo] = TestNode::start_all(["ann", "bo"]).await;
    tokio::spawn(dui_api::tell_status(ann.app.clone()));
    let told = bo.client.cluster().await.unwrap();
    let names: Vec<_> = told.nodes.iter().map(|node| &*node.name).collect();
    assert!(names.is_empty() || names == ["ann"], "{names:?}");
    tokio::spawn(dui_api::tell_status(bo.app.clone()));
    crate::nodes::eventually("both tell their status", async || {
        let told = bo.client.cluster().await.unwrap();
        told.nodes.len() == 2 && told.silent.is_empty()
    })
    .await;
}
