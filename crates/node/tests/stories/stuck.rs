//! Stuck: tests a bootstrap that cannot continue. Managers have accepted and stored a proposal to
//! create a cluster. The manager that made the proposal is lost permanently.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use prost::Message;

use crate::agreement::{agree, durable, id, leads, until};
use crate::recovery::groups;
use crate::town::{Town, sees};
use dui_node::consensus::ids::ClusterId;
use dui_node::core::{MemberState, NodeId};
use dui_node::{Handle, Node, NotDone};
use tokio::task::JoinHandle;

/// The time in which the operator's command must abandon a bootstrap proposal. Without the command,
/// the managers abandon an unconfirmed proposal five seconds after they have elected a leader. This
/// constant is shorter than five seconds, so the test passes only if the command works.
const AT_ONCE: Duration = Duration::from_secs(4);

/// The id of the manager that proposed to create the cluster, and was then lost permanently. This
/// id is lower than all other ids.
const LOST: NodeId = NodeId(1);

/// The proposal that the managers have accepted.
const PROPOSAL: ClusterId = ClusterId(7);

/// A manager's bootstrap record on disk, as `managers/record_file.rs` writes it.
#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    slot: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    slot_voters: Vec<u8>,
}

/// Writes a bootstrap record for each manager in `names`, as if the manager had accepted
/// `PROPOSAL`. The proposed voters are these managers and `LOST`. The managers do not know whether
/// `LOST` has also accepted the proposal.
async fn accepted(town: &Town, dirs: &Path, names: &[&str]) {
    let mut ids = Vec::new();
    for name in names {
        let node = Node::start(durable(town, name, dirs, 3)).await.unwrap();
        ids.push(id(&node).await);
        node.stop().await;
    }
    let voters: BTreeSet<NodeId> = ids.iter().copied().chain([LOST]).collect();
    for (name, id) in names.iter().zip(ids) {
        let record = Record {
            id: id.to_bytes().into(),
            slot: PROPOSAL.0.to_be_bytes().into(),
            slot_voters: voters.iter().flat_map(|id| id.to_bytes()).collect(),
        };
        let body = record.encode_to_vec();
        let check = blake3::hash(&body);
        let bytes = [b"duifound".as_slice(), &check.as_bytes()[..16], &body].concat();
        fs::write(dirs.join(name).join("founding"), bytes).unwrap();
    }
}

/// Starts a manager whose record was written by the function `accepted`. Returns when this manager
/// runs the Raft group that decides on the proposal.
async fn waiting(town: &Town, dirs: &Path, name: &str) -> Node {
    let node = Node::start(durable(town, name, dirs, 3)).await.unwrap();
    until("it takes part in the decision", async || {
        node.handle()
            .group()
            .filter(|group| group.cluster == PROPOSAL)
    })
    .await;
    node
}

fn abandoning(handle: Handle) -> JoinHandle<Result<(), NotDone>> {
    tokio::spawn(async move { handle.abandon_bootstrap().await })
}

#[tokio::test]
async fn at_an_operators_word_the_holders_give_up_at_once_and_found_with_another() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    accepted(&town, dirs.path(), &["bo", "cy"]).await;
    let bo = waiting(&town, dirs.path(), "bo").await;
    let cy = waiting(&town, dirs.path(), "cy").await;
    let decider = until("the holders have elected one", async || {
        bo.handle().group()?.status.leader
    })
    .await;
    // The operator can send the command to any manager. The test uses the manager that is not the
    // leader.
    let asked = if decider == id(&bo).await { &cy } else { &bo };
    let began = Instant::now();
    abandoning(asked.handle()).await.unwrap().unwrap();
    let took = began.elapsed();
    assert!(took < AT_ONCE, "they gave up by themselves, after {took:?}");

    let di = Node::start(durable(&town, "di", dirs.path(), 3))
        .await
        .unwrap();
    let all = [&bo, &cy, &di];
    let news = agree(&all, "three vote", |news| news.voters.len() == 3).await;
    assert_ne!(news.cluster_id, PROPOSAL.0);
    for (node, name) in all.iter().zip(["bo", "cy", "di"]) {
        assert!(news.voters.contains(&id(node).await));
        let groups = groups(&dirs.path().join(name));
        assert_eq!(groups, [ClusterId(news.cluster_id).to_string()], "{name}");
    }
}

#[tokio::test]
async fn an_operators_word_waits_for_a_majority_and_the_holders_join_who_founded_meanwhile() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    accepted(&town, dirs.path(), &["bo", "cy"]).await;
    let ann = Node::start(durable(&town, "ann", dirs.path(), 1))
        .await
        .unwrap();
    let formed = leads(&ann.handle(), "ann leads", |_| true).await;
    let bo = waiting(&town, dirs.path(), "bo").await;
    let abandoned = abandoning(bo.handle());
    sees(&bo.handle(), "ann", MemberState::Alive).await;
    assert!(!abandoned.is_finished(), "one of three decides nothing");

    let cy = Node::start(durable(&town, "cy", dirs.path(), 3))
        .await
        .unwrap();
    // If the managers have already decided to abandon the bootstrap, the Raft group has stopped and
    // `group()` returns `None`.
    until("the holders have elected one", async || {
        let group = bo.handle().group();
        let elected = group.is_none_or(|group| group.status.leader.is_some());
        elected.then_some(())
    })
    .await;
    let began = Instant::now();
    abandoned.await.unwrap().unwrap();
    let took = began.elapsed();
    assert!(took < AT_ONCE, "they gave up by themselves, after {took:?}");
    let all = [&ann, &bo, &cy];
    let news = agree(&all, "three vote", |news| news.voters.len() == 3).await;
    assert_eq!(news.cluster_id, formed.cluster_id);
}

#[tokio::test]
async fn where_most_who_accepted_are_destroyed_the_last_one_is_told_to_reset() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    accepted(&town, dirs.path(), &["bo", "cy"]).await;
    fs::remove_dir_all(dirs.path().join("cy")).unwrap();
    let bo = waiting(&town, dirs.path(), "bo").await;
    until("it says what it waits for", async || {
        let why = bo.handle().leader().await.unwrap().why?;
        why.contains("is being decided").then_some(())
    })
    .await;
    let old = id(&bo).await;
    let promised = fs::read(dirs.path().join("bo/founding")).unwrap();

    // Bo alone is not a majority, so Bo cannot abandon the proposal. `recover_quorum` also fails,
    // because Bo has no cluster data to recover.
    let stuck = bo.handle().abandon_bootstrap().await.unwrap_err();
    assert_eq!(stuck.code, "no_quorum", "{stuck}");
    assert!(stuck.why.contains("--reset"), "{stuck}");
    let refused = bo.handle().recover_quorum(true).await.unwrap_err();
    assert_eq!(refused.code, "no_copy", "{refused}");
    assert!(refused.why.contains("--abandon-bootstrap"), "{refused}");
    let still = fs::read(dirs.path().join("bo/founding")).unwrap();
    assert_eq!(still, promised, "what was promised stays promised");

    bo.handle().reset().await.unwrap();
    bo.stop().await;
    let mut nodes = Vec::new();
    for name in ["bo", "cy", "di"] {
        let options = durable(&town, name, dirs.path(), 3);
        nodes.push(Node::start(options).await.unwrap());
    }
    let all: Vec<&Node> = nodes.iter().collect();
    let news = agree(&all, "three vote", |news| news.voters.len() == 3).await;
    assert_ne!(news.cluster_id, PROPOSAL.0);
    assert_ne!(id(&nodes[0]).await, old, "who promised that is no more");
}
