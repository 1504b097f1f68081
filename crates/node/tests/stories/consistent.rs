//! Consistent entries: tests that only the leader writes, and that the voters replicate the writes.
//! Also tests that every node can reach the leader.

use dui_kv::{Change, PutRequest, RangeRequest, Store};
use dui_node::consistent::{Consistent, Failure, Place, Tunnel};
use dui_node::core::{Key, Keyring, MemberState, Role};
use dui_node::{Node, Options};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::agreement::{agree, id, until};
use crate::town::{PATIENCE, Town, sees};

fn put(value: &str) -> Change {
    Change::Put(PutRequest {
        key: b"color".into(),
        value: value.into(),
        ..PutRequest::default()
    })
}

fn has_color(store: &Store) -> bool {
    let range = RangeRequest {
        key: b"color".into(),
        ..RangeRequest::default()
    };
    let found = store.range(&range).unwrap();
    matches!(found.body, dui_kv::Body::Range(range) if range.count == 1)
}

/// Waits until this manager's own copy of the entries has the key `color`.
async fn follows(manager: &Consistent) {
    let mut changes = until("it votes", async || manager.changes()).await;
    let following = async {
        while !manager.copy().is_some_and(|copy| has_color(&copy)) {
            changes.changed().await.unwrap();
        }
    };
    timeout(PATIENCE, following).await.unwrap();
}

#[tokio::test]
async fn every_node_finds_the_leader_which_alone_writes_and_every_voter_follows() {
    let town = Town::new();
    let managers = town.of(["ann", "bo", "cy"]).await;
    let worker = Options {
        role: Role::Worker,
        ..town.options("will")
    };
    let will = Node::start(worker).await.unwrap();
    let all: Vec<&Node> = managers.iter().chain([&will]).collect();
    let news = agree(&all, "three vote", |news| news.voters.len() == 3).await;
    for node in all {
        let entries = node.handle().consistent();
        let leads = id(node).await == news.leader;
        let place = match leads {
            true => Place::Here,
            false => Place::There(news.leader),
        };
        assert_eq!(entries.leader(PATIENCE).await, Ok(place));
        let written = entries.write(put("red")).await;
        match leads {
            true => assert!(has_color(&entries.read().await.unwrap())),
            false => assert_eq!(written, Err(Failure::NotLeader)),
        }
        let header = entries.header().await.unwrap();
        assert_eq!(header.cluster_id, (news.cluster_id >> 64) as u64);
        assert_eq!(header.raft_term, news.term);
    }
    for manager in &managers {
        let entries = manager.handle().consistent();
        let read = until("it reads", async || entries.read_here().await.ok()).await;
        assert!(has_color(&read));
        let is_follower = id(manager).await != news.leader;
        assert_eq!(entries.follower_reads(), u64::from(is_follower));
        follows(&entries).await;
    }
    let entries = will.handle().consistent();
    assert_eq!(entries.read_here().await, Err(Failure::NotLeader));
    assert!(!entries.has_copy() && entries.copy().is_none() && entries.changes().is_none());
}

#[tokio::test]
async fn a_leader_hands_over_and_the_next_one_has_all_entries() {
    let town = Town::new();
    let managers = town.of(["ann", "bo", "cy"]).await;
    let all: Vec<&Node> = managers.iter().collect();
    let news = agree(&all, "three vote", |news| news.voters.len() == 3).await;
    let mut others = Vec::new();
    for node in all {
        let entries = node.handle().consistent();
        match id(node).await == news.leader {
            true => {
                entries.leader(PATIENCE).await.unwrap();
                entries.write(put("red")).await.unwrap();
            }
            false => others.push((id(node).await, entries)),
        }
    }
    let (heir, entries) = others.remove(0);
    entries.hand_over(heir).await.unwrap();
    assert_eq!(entries.leader(PATIENCE).await, Ok(Place::Here));
    assert!(has_color(&entries.read().await.unwrap()));
}

/// Starts two nodes with a key, and opens a tunnel between them.
async fn tunnel() -> (Vec<Node>, Vec<Tunnel>) {
    let town = Town::new();
    let key = Key::from_slice(&[1; 32]).unwrap();
    let start = async |name: &str| {
        let options = Options {
            keys: Keyring::new(vec![key.clone()]).unwrap(),
            ..town.options(name)
        };
        Node::start(options).await.unwrap()
    };
    let (ann, bo) = (start("ann").await, start("bo").await);
    sees(&ann.handle(), "bo", MemberState::Alive).await;
    sees(&bo.handle(), "ann", MemberState::Alive).await;
    let ids = [id(&ann).await, id(&bo).await];
    let (from, to) = (ann.handle().consistent(), bo.handle().consistent());
    let both = async { tokio::join!(from.connect(ids[1]), to.accept()) };
    let (opened, accepted) = timeout(PATIENCE, both).await.unwrap();
    let (opened, accepted) = (opened.unwrap(), accepted.unwrap());
    assert_eq!([accepted.peer(), opened.peer()], ids);
    (vec![ann, bo], vec![opened, accepted])
}

async fn has_ended(tunnel: &mut Tunnel) -> bool {
    timeout(PATIENCE, tunnel.read_u8()).await.unwrap().is_err()
}

#[tokio::test]
async fn a_tunnel_carries_bytes_both_ways_and_ends_on_both_sides() {
    let (_nodes, mut sides) = tunnel().await;
    let (mut other, mut one) = (sides.pop().unwrap(), sides.pop().unwrap());
    // Send more data than fits into one frame, and more than the buffers of the sockets can hold.
    let sent: Vec<u8> = (0..8_000_000_u32).map(|byte| byte as u8).collect();
    let mut received = vec![0; sent.len()];
    let exchange = async {
        let sending = async {
            one.write_all(&sent).await?;
            one.flush().await
        };
        tokio::try_join!(sending, other.read_exact(&mut received))?;
        other.write_all(b"thanks").await?;
        other.shutdown().await?;
        let mut answer = String::new();
        one.read_to_string(&mut answer).await?;
        std::io::Result::Ok(answer)
    };
    let answer = timeout(PATIENCE, exchange).await.unwrap().unwrap();
    assert!(received == sent && answer == "thanks");
    drop(one);
    assert!(has_ended(&mut other).await);
}

#[tokio::test]
async fn a_tunnel_ends_when_one_of_its_nodes_stops() {
    for stopped in [0, 1] {
        let (mut nodes, mut sides) = tunnel().await;
        nodes.remove(stopped).stop().await;
        let mut side = sides.remove(stopped);
        assert!(has_ended(&mut side).await);
        drop(side);
        assert!(has_ended(&mut sides[0]).await);
    }
}
