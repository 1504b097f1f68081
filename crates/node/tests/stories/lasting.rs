//! Lasting: tests that a cluster without data directories always gets a new leader, without the
//! help of an operator. In these tests, the voters stop one by one or all at once.

use crate::agreement::{agree, id};
use crate::town::{Town, sees};
use dui_node::Node;
use dui_node::core::{LeaderNews, MemberState, NodeId};

/// Finds the first node for which `wanted(id)` is `true`. Removes this node from the list, and
/// returns it.
async fn take(nodes: &mut Vec<Node>, wanted: impl Fn(NodeId) -> bool) -> Node {
    for place in 0..nodes.len() {
        if wanted(id(&nodes[place]).await) {
            return nodes.remove(place);
        }
    }
    panic!("nobody is left");
}

/// Stops a node without notifying the other nodes, like `kill -9`.
async fn kill(node: Node, seen_by: &[Node]) {
    let name = node.handle().this().await.unwrap().member.name.to_string();
    node.stop().await;
    for other in seen_by {
        sees(&other.handle(), &name, MemberState::Failed).await;
    }
}

async fn three(nodes: &[Node]) -> LeaderNews {
    let all: Vec<&Node> = nodes.iter().collect();
    agree(&all, "three vote", |news| news.voters.len() == 3).await
}

#[tokio::test]
async fn the_seat_of_a_voter_that_was_killed_goes_to_a_stand_by_at_once() {
    let town = Town::new();
    let mut nodes: Vec<Node> = town.of(["ann", "bo", "cy", "di"]).await.into();
    let before = three(&nodes).await;
    let votes = |id| id != before.leader && before.voters.contains(&id);
    let killed = take(&mut nodes, votes).await;
    let gone = id(&killed).await;
    kill(killed, &nodes).await;
    // The stand-by manager becomes a voter at once, because there is proof that the old voter is
    // dead. Without such proof, the replacement would take a minute.
    let all: Vec<&Node> = nodes.iter().collect();
    let seated = |news: &LeaderNews| news.voters.len() == 3 && !news.voters.contains(&gone);
    let after = agree(&all, "the stand-by votes", seated).await;
    assert_eq!(after.cluster_id, before.cluster_id);
}

#[tokio::test]
async fn one_that_was_killed_and_a_leader_that_leaves_leave_a_leader_behind() {
    let town = Town::new();
    let mut nodes: Vec<Node> = town.of(["ann", "bo", "cy"]).await.into();
    let before = three(&nodes).await;
    let killed = take(&mut nodes, |id| id != before.leader).await;
    kill(killed, &nodes).await;
    let leader = take(&mut nodes, |id| id == before.leader).await;
    leader.handle().leave().await.unwrap();
    leader.stop().await;
    let last = id(&nodes[0]).await;
    let alone = |news: &LeaderNews| news.leader == last && news.voters == [last];
    let after = agree(&[&nodes[0]], "the last one leads", alone).await;
    assert_eq!(after.cluster_id, before.cluster_id, "nothing was lost");
    nodes.push(town.start("di").await);
    nodes.push(town.start("eve").await);
    let again = three(&nodes).await;
    assert_eq!(again.cluster_id, before.cluster_id);
    assert!(again.elected_at >= after.elected_at && after.elected_at > before.elected_at);
}

/// Kills two of three managers at the same time, and checks that the remaining manager creates a
/// new cluster from its data.
async fn the_last_one_goes_on(leader_survives: bool) {
    let town = Town::new();
    let mut nodes: Vec<Node> = town.of(["ann", "bo", "cy"]).await.into();
    let before = three(&nodes).await;
    let last = take(&mut nodes, |id| (id == before.leader) == leader_survives).await;
    for node in nodes {
        node.stop().await;
    }
    let me = id(&last).await;
    let goes_on = |news: &LeaderNews| news.leader == me && news.cluster_id != before.cluster_id;
    let after = agree(&[&last], "the last one leads", goes_on).await;
    assert!(after.elected_at > before.revision, "tokens never go back");
    assert!(after.view >= before.view, "it has what was agreed on");
    let nodes = [last, town.start("di").await, town.start("eve").await];
    let joined = three(&nodes).await;
    assert_eq!(joined.cluster_id, after.cluster_id);
}

#[tokio::test]
async fn a_leader_that_loses_both_others_goes_on_as_a_new_cluster() {
    the_last_one_goes_on(true).await;
}

#[tokio::test]
async fn a_follower_that_loses_both_others_goes_on_as_a_new_cluster() {
    the_last_one_goes_on(false).await;
}

#[tokio::test]
async fn two_of_five_that_are_left_agree_which_of_them_goes_on() {
    let town = Town::new();
    let names = ["ann", "bo", "cy", "di", "eve"];
    let mut nodes: Vec<Node> = town.of(names).await.into();
    let all: Vec<&Node> = nodes.iter().collect();
    let before = agree(&all, "five vote", |news| news.voters.len() == 5).await;
    let dead: Vec<Node> = nodes.drain(..3).collect();
    for node in dead {
        tokio::spawn(node.stop());
    }
    let left: Vec<&Node> = nodes.iter().collect();
    let after = agree(&left, "one leads", |news| {
        news.cluster_id != before.cluster_id
    })
    .await;
    assert!(after.elected_at > before.revision, "tokens never go back");
}
