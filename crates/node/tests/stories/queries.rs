//! Queries: tests that a query gets either an answer or an error from each member before
//! its timeout.

use std::time::{Duration, Instant};

use dui_node::core::NodeId;
use dui_node::{Answer, NoAnswer, Node};

use crate::agreement::id;
use crate::town::Town;

const TIME: Duration = Duration::from_secs(2);

/// Starts a program that answers every query that is called `name`. The answer is the name of
/// `node`.
fn answers(node: &Node, name: &str) {
    let text = node.member().name.to_string();
    let mut queries = node.handle().answer_queries(Some(name.into()));
    tokio::spawn(async move {
        while let Some(query) = queries.next().await {
            query.answer(text.clone().into());
        }
    });
}

async fn ask(node: &Node, members: &[NodeId], name: &str) -> Vec<Answer> {
    let asked = node.handle();
    let asked = asked.query(members.to_vec(), name.into(), b"?".to_vec(), TIME);
    asked.await.unwrap()
}

#[tokio::test]
async fn every_node_with_a_program_answers_and_the_others_say_that_they_have_none() {
    let town = Town::new();
    let nodes = town.of(["ann", "bo", "cy"]).await;
    answers(&nodes[0], "who");
    answers(&nodes[1], "who");
    let mut ids = Vec::new();
    for node in &nodes {
        ids.push(id(node).await);
    }
    let begun = Instant::now();
    let answers = ask(&nodes[0], &ids, "who").await;
    assert!(
        begun.elapsed() < TIME,
        "nobody waits for a program that is not there"
    );
    let of = |id: NodeId| {
        let answer = answers.iter().find(|answer| answer.from == id);
        answer.unwrap().payload.clone()
    };
    assert_eq!(answers.len(), 3);
    assert_eq!(of(ids[0]), Ok(b"ann".to_vec()));
    assert_eq!(of(ids[1]), Ok(b"bo".to_vec()));
    assert_eq!(of(ids[2]), Err(NoAnswer::Nobody));
}

#[tokio::test]
async fn a_program_that_hangs_and_a_node_that_is_gone_cost_the_time_and_no_more() {
    let town = Town::new();
    let [ann, bo, cy] = town.of(["ann", "bo", "cy"]).await;
    let hanging = bo.handle().answer_queries(None);
    let ids = [id(&bo).await, id(&cy).await];
    cy.stop().await;
    let begun = Instant::now();
    let answers = ask(&ann, &ids, "who").await;
    assert!(begun.elapsed() < TIME + Duration::from_secs(1));
    for Answer { from, payload, .. } in answers {
        match payload.unwrap_err() {
            NoAnswer::Late => {}
            NoAnswer::Unreached(_) if from == ids[1] => {}
            other => panic!("{other:?}"),
        }
    }
    drop(hanging);
}
