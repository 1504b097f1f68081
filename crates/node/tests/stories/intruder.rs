//! Intruder: a program that has the cluster key, and speaks to the peer port of a test's node.

use dui_node::Node;
use dui_node::core::wire::Packet;
use dui_node::core::{ClusterName, Key, NodeId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::town::PATIENCE;

/// An encrypted stream to a node.
pub(crate) struct Intruder {
    socket: TcpStream,
    noise: snow::TransportState,
    cluster: ClusterName,
    to: NodeId,
}

impl Intruder {
    pub(crate) async fn connect(node: &Node, key: &Key) -> Self {
        let cluster = node.handle().this().await.unwrap().cluster;
        let mut socket = TcpStream::connect(node.peer_address()).await.unwrap();
        let (pattern, secret) = ("Noise_NNpsk0_25519_AESGCM_SHA256", key.stream_secret());
        let builder = snow::Builder::new(pattern.parse().unwrap());
        let mut noise = builder.psk(0, &secret).unwrap().build_initiator().unwrap();
        let mut message = [0; 256];
        let length = noise
            .write_message(cluster.as_str().as_bytes(), &mut message)
            .unwrap();
        let first = [
            &[1][..],
            &key.fingerprint().0,
            &[0, length as u8],
            &message[..length],
        ];
        socket.write_all(&first.concat()).await.unwrap();
        assert_eq!(socket.read_u8().await.unwrap(), 1, "accepted");
        let mut answer = vec![0; socket.read_u16().await.unwrap().into()];
        socket.read_exact(&mut answer).await.unwrap();
        noise.read_message(&answer, &mut message).unwrap();
        let (noise, to) = (noise.into_transport_mode().unwrap(), node.member().id);
        Self {
            socket,
            noise,
            cluster,
            to,
        }
    }

    /// Opens a connection for calls in the name of `from`. Returns the callee's proof, or `None` if
    /// the callee has closed the stream.
    pub(crate) async fn hello(&mut self, from: NodeId, proof: &[u8]) -> Option<Vec<u8>> {
        let (from, to) = (from.to_bytes(), self.to.to_bytes());
        let mut frame = vec![0, 1];
        for (number, bytes) in (1..).zip([self.cluster.as_str().as_bytes(), &from, &to, proof]) {
            frame.extend([number << 3 | 2, bytes.len() as u8]);
            frame.extend(bytes);
        }
        frame.extend([5 << 3, 1]);
        self.send(&frame).await;
        self.receive().await
    }

    pub(crate) async fn call(&mut self, request: &[u8]) -> Vec<u8> {
        self.send(&[&[0, 0, 0, 0, 1], request].concat()).await;
        self.receive().await.unwrap().split_off(5)
    }

    pub(crate) async fn gossip(&mut self, packet: &Packet) {
        self.send(&packet.encode(&self.cluster)).await;
    }

    async fn send(&mut self, frame: &[u8]) {
        let mut sealed = vec![0; frame.len() + 16];
        self.noise.write_message(frame, &mut sealed).unwrap();
        let length = (sealed.len() as u32).to_be_bytes();
        self.socket
            .write_all(&[&length[..], &sealed].concat())
            .await
            .unwrap();
    }

    async fn receive(&mut self) -> Option<Vec<u8>> {
        let length = timeout(PATIENCE, self.socket.read_u32())
            .await
            .unwrap()
            .ok()?;
        let mut sealed = vec![0; length as usize];
        self.socket.read_exact(&mut sealed).await.unwrap();
        let mut frame = vec![0; sealed.len() - 16];
        self.noise.read_message(&sealed, &mut frame).unwrap();
        Some(frame)
    }
}
