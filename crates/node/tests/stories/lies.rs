//! Lies: tests that forged packets do no harm.

use std::net::UdpSocket;

use dui_node::Node;
use dui_node::core::wire::{Body, Packet, Rumor, RumorId};
use dui_node::core::{ClusterName, LeaderNews, Member, MessageCounter, NodeId, RunId};
use tokio::time::timeout;

use crate::agreement::{agree, leads, until};
use crate::town::{PATIENCE, Town};

const LIAR: NodeId = NodeId(0x11a4);

/// Sends a packet that is not encrypted. Nodes without a key also send such packets on loopback.
fn send(socket: &UdpSocket, to: &Member, cluster: &ClusterName, packet: &Packet) {
    let mut bytes = vec![1, 0, 0, 0, 0];
    bytes.extend(packet.encode(cluster));
    socket.send_to(&bytes, to.address).unwrap();
}

/// Asks the node `of` for the cookie that this socket must include in its packets. A node ignores
/// packets without the cookie.
async fn cookie(socket: &UdpSocket, of: &Member, cluster: &ClusterName) -> Option<u64> {
    send(socket, of, cluster, &Packet::new(LIAR));
    let socket = tokio::net::UdpSocket::from_std(socket.try_clone().unwrap()).unwrap();
    let mut bytes = [0; 1_500];
    let length = timeout(PATIENCE, socket.recv(&mut bytes)).await.unwrap();
    let answer = Packet::decode(&bytes[5..length.unwrap()], cluster).unwrap();
    answer.challenge
}

/// Sends a forged gossip message about the leader to each of these nodes.
async fn gossip(nodes: &[&Node], lie: &LeaderNews, counter: u64) {
    for node in nodes {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_nonblocking(true).unwrap();
        let this = node.handle().this().await.unwrap();
        let mut packet = Packet::new(LIAR);
        packet.echo = cookie(&socket, &this.member, &this.cluster).await;
        packet.rumors.push(Rumor {
            id: RumorId {
                origin: LIAR,
                run: RunId(1),
                counter: MessageCounter(counter),
            },
            body: Body::Leader(lie.clone()),
        });
        send(&socket, &this.member, &this.cluster, &packet);
    }
}

#[tokio::test]
async fn news_of_a_leader_that_never_was_leave_the_leader_and_recovery_as_they_are() {
    let town = Town::new();
    let [ann, bo, cy] = town.of(["ann", "bo", "cy"]).await;
    let nodes = [&ann, &bo, &cy];
    let before = agree(&nodes, "all three vote", |news| news.voters.len() == 3).await;
    let far = LeaderNews {
        revision: 1 << 62,
        leader: LIAR,
        voters: vec![LIAR],
        ..before.clone()
    };
    let stranger = LeaderNews {
        cluster_id: u128::MAX,
        ..far.clone()
    };
    gossip(&nodes, &far, 1).await;
    gossip(&nodes, &stranger, 2).await;
    // Now forge messages whose revision is only a little too high. The nodes accept such a message,
    // and the real leader reacts by moving to an even higher revision. This reaction proves that
    // forged messages reach the nodes. So the two forged messages above have also reached them.
    let mut above = before.revision;
    for counter in 3..6 {
        let near = LeaderNews {
            revision: above + 50,
            ..far.clone()
        };
        gossip(&nodes, &near, counter).await;
        let risen = agree(&nodes, "the leader is above the lie", |news| {
            news.leader == before.leader && news.elected_at > near.revision
        })
        .await;
        above = risen.revision;
    }
    assert!(above < before.revision + 1_000, "{above}");

    let refounded = cy.handle().recover_quorum(true).await.unwrap();
    assert!(refounded.revision < 1 << 53, "{refounded:?}");
    // The others still have a majority, so they stay.
    let new = refounded.cluster.to_string();
    until("others hear of the new cluster", async || {
        let conditions = ann.handle().health().await.unwrap().conditions;
        let mut conditions = conditions.into_iter();
        conditions.find(|it| it.name == "two_clusters" && it.cause.contains(&new))
    })
    .await;
    let stays = leads(&ann.handle(), "the old cluster has a leader", |_| true).await;
    assert_eq!(stays.cluster_id, before.cluster_id);
}
