//! Bad input: invalid data at the sockets must not stop a node, and must not remove members from
//! the node's list.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use crate::town::{PATIENCE, Town, sees};
use dui_node::core::MemberState;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Random bytes. The same seed gives the same bytes.
fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state as u8
    };
    (0..length).map(|_| next()).collect()
}

#[tokio::test]
async fn noise_on_every_socket_is_counted_and_changes_nothing() {
    let town = Town::new();
    let [ann, bo] = town.of(["ann", "bo"]).await;
    let before = ann.handle().counters().await.unwrap();
    let stranger = UdpSocket::bind("127.0.0.1:0").unwrap();
    for length in [0, 1, 3, 20, 100, 1_200, 1_500, 1_501, 9_000] {
        for seed in 0..8 {
            let packet = noise(seed, length);
            stranger.send_to(&packet, ann.peer_address()).unwrap();
        }
        // Between two bursts, wait until the node answers a request, so that the node's receive
        // buffer does not overflow.
        ann.handle().counters().await.unwrap();
    }
    for seed in 0..8 {
        let mut stream = TcpStream::connect(ann.peer_address()).await.unwrap();
        // Ignore errors, because the node may close the connection before all bytes are sent.
        let _ = stream.write_all(&noise(seed, 100_000)).await;
        let mut rest = Vec::new();
        let _ = timeout(PATIENCE, stream.read_to_end(&mut rest))
            .await
            .unwrap();
    }
    let after = ann.handle().counters().await.unwrap();
    let dropped = |c: dui_node::core::Counters| c.dropped.malformed + c.dropped.version;
    assert!(dropped(after) > dropped(before), "{after:?}");
    sees(&ann.handle(), "bo", MemberState::Alive).await;
    sees(&bo.handle(), "ann", MemberState::Alive).await;
    assert_eq!(ann.handle().members().await.unwrap().len(), 2);
}

/// Sends packets to a port, faster than any node can read them. The sending stops when this value
/// is dropped.
struct Flood {
    ends: Arc<AtomicBool>,
    floods: Option<JoinHandle<()>>,
}

impl Flood {
    fn of(to: SocketAddr, packet: Vec<u8>) -> Self {
        let ends = Arc::new(AtomicBool::new(false));
        let ended = ends.clone();
        let floods = std::thread::spawn(move || {
            let stranger = UdpSocket::bind("127.0.0.1:0").unwrap();
            while !ended.load(Ordering::Relaxed) {
                // Ignore errors. It does not matter if the kernel drops some of these packets.
                let _ = stranger.send_to(&packet, to);
            }
        });
        Self {
            ends,
            floods: Some(floods),
        }
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Relaxed);
        self.floods.take().unwrap().join().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_packets_keeps_nobody_from_handles_and_streams() {
    let town = Town::new();
    let ann = town.start("ann").await;
    let address = ann.peer_address();
    // The first packet looks encrypted, and the second looks like a packet from a node
    // without a key.
    let mut in_clear = [7; 80];
    in_clear[..5].copy_from_slice(&[1, 0, 0, 0, 0]);
    for packet in [[1; 80], in_clear] {
        let flood = Flood::of(address, packet.to_vec());
        for _ in 0..50 {
            let members = timeout(PATIENCE, ann.handle().members()).await.unwrap();
            assert_eq!(members.unwrap().len(), 1);
        }
        let mut probe = TcpStream::connect(address).await.unwrap();
        probe.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
        let closed = timeout(PATIENCE, probe.read(&mut [0])).await.unwrap();
        assert!(matches!(closed, Ok(0) | Err(_)), "{closed:?}");
        drop(flood);
    }
}

#[tokio::test]
async fn a_crowd_of_silent_connections_is_sent_away_and_the_node_answers() {
    let town = Town::new();
    let [ann, _bo] = town.of(["ann", "bo"]).await;
    let mut crowd = Vec::new();
    for _ in 0..300 {
        crowd.push(TcpStream::connect(ann.peer_address()).await.unwrap());
    }
    for silent in &mut crowd {
        let mut nothing = [0; 1];
        let ended = timeout(PATIENCE, silent.read(&mut nothing)).await.unwrap();
        assert!(matches!(ended, Ok(0) | Err(_)), "{ended:?}");
    }
    sees(&ann.handle(), "bo", MemberState::Alive).await;
}
