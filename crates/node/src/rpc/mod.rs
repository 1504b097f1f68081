//! Rpc: sends requests and responses between nodes. These messages can be larger than one packet.
//!
//! An RPC connection is an ordinary encrypted stream between two nodes. Its first frame begins with
//! a zero byte. No packet of the peer protocol begins with this byte, so the receiver can tell the
//! two protocols apart.
//!
//! The first frame contains the ids of the caller and of the called node. If any other node
//! receives this frame, that node closes the connection. The frames have these formats, with sizes
//! in bytes:
//!
//! ```text
//!   hello     0 · kind 1 · cluster name, caller's id, id of the called node, proof
//!   request   number 4 · last 1 · bytes     (several frames, if it is long)
//!   response  number 4 · last 1 · bytes     (in any order)
//! ```
//!
//! Because of the ids in the first frame, the caller knows which node has answered, even if
//! addresses have changed. If the connection has the kind [`Kind::Tunnel`], its later frames are
//! the bytes of a [`Tunnel`](crate::consistent::Tunnel).

mod assembly;
mod client;
mod connection;
mod echo;
mod original;
mod proof;
mod race;
mod relay;
mod server;
mod silence;
mod tunnels;

use std::time::Duration;

use dui_core::{ClusterName, NodeId};
use dui_flow::peer_port::Purpose;
use prost::Message;

pub(crate) use client::{RpcClient, Traffic};
pub(crate) use echo::LinkFault;
pub(crate) use original::runs_at;
pub(crate) use proof::Prover;
pub(crate) use race::first_success;
pub(crate) use server::{Caller, RpcServer, Service, is_hello};
pub(crate) use tunnels::Tunnels;

/// The maximum size of a request or a response, in bytes.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The longest time that a connection can be idle. After this time, the node that opened
/// the connection closes it.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// The maximum number of concurrent requests on one connection.
const OPEN_MAX: usize = 64;
/// The maximum number of queued frames in each direction of a connection. These queues are short,
/// because they do not count towards the node's memory budget. Further data waits in other buffers,
/// which count towards the budget.
const QUEUE_FRAMES_MAX: usize = 4;
/// The size of a frame's header: 4 bytes for the message number, and 1 byte that marks the last
/// frame of a message.
const HEAD_BYTES: usize = 5;
const PART_BYTES_MAX: usize = dui_core::wire::FRAME_BYTES_MAX - HEAD_BYTES;

/// Messages up to this size, in bytes, do not count towards the node's memory budget. Heartbeats
/// and votes are smaller, so they never have to wait for free memory.
const UNCOUNTED_BYTES: usize = 4 << 10;

const MARK: u8 = 0;

/// The first byte that a node sends on a link: it accepts the link, or its port is too full.
pub(crate) const LINK_ACCEPTED: u8 = 1;
pub(crate) const LINK_REFUSED: u8 = 2;

/// The purpose of a connection. A node closes any connection of an unknown kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The connection carries requests and responses.
    Rpc = 1,
    /// The connection carries a stream of bytes between two programs.
    Tunnel = 2,
    /// The connection is a tunnel that carries the forwarded requests of clients.
    Link = 3,
    /// The hello has the only request, and one frame answers it. See [`echo`].
    Echo = 4,
    /// All later bytes are those of a stream to another node. See [`relay`].
    Relay = 5,
}

/// The contents of the first frame of a connection.
#[derive(Clone, PartialEq, Message)]
struct Hello {
    #[prost(string, tag = "1")]
    cluster: String,
    #[prost(bytes = "vec", tag = "2")]
    from: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    to: Vec<u8>,
    /// The caller's [`proof`]; empty if it has none.
    #[prost(bytes = "vec", tag = "4")]
    proof: Vec<u8>,
    /// Whether the caller waits for the callee's proof.
    #[prost(bool, tag = "5")]
    wants_proof: bool,
    /// Why the caller opens a link.
    #[prost(enumeration = "Purpose", tag = "6")]
    purpose: i32,
    /// The request of an echo, or the id of the node to which a relay leads.
    #[prost(bytes = "vec", tag = "7")]
    body: Vec<u8>,
    #[prost(bytes = "vec", tag = "8")]
    padding: Vec<u8>,
}

impl Hello {
    fn new(cluster: &ClusterName, from: NodeId, to: NodeId) -> Self {
        Self {
            cluster: cluster.as_str().into(),
            from: from.to_bytes().into(),
            to: to.to_bytes().into(),
            ..Self::default()
        }
    }

    fn frame(&self, kind: Kind) -> Vec<u8> {
        [&[MARK, kind as u8][..], &self.encode_to_vec()].concat()
    }
}

/// Reads the first frame of a connection, with its kind and the caller. Returns `None` if the frame
/// is for another cluster, or for a node other than `me`.
fn caller(frame: &[u8], cluster: &ClusterName, me: NodeId) -> Option<(Kind, NodeId, Hello)> {
    let [MARK, kind, body @ ..] = frame else {
        return None;
    };
    let mut kinds = [Kind::Rpc, Kind::Tunnel, Kind::Link, Kind::Echo, Kind::Relay].into_iter();
    let kind = kinds.find(|known| *known as u8 == *kind)?;
    let hello = Hello::decode(body).ok()?;
    let meant = hello.cluster == cluster.as_str() && NodeId::from_slice(&hello.to) == Some(me);
    let from = NodeId::from_slice(&hello.from).filter(|_| meant)?;
    Some((kind, from, hello))
}

/// Reads the message number of a frame.
fn number_of(frame: &[u8]) -> Option<u32> {
    frame.first_chunk().copied().map(u32::from_be_bytes)
}

/// Splits a message into frames. Each frame is created only when it is needed.
fn parts(number: u32, message: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    // Even an empty message is sent as one frame.
    let count = message.len().div_ceil(PART_BYTES_MAX).max(1);
    (0..count).map(move |index| {
        let end = message.len().min((index + 1) * PART_BYTES_MAX);
        let part = &message[index * PART_BYTES_MAX..end];
        let mut frame = Vec::with_capacity(HEAD_BYTES + part.len());
        frame.extend(number.to_be_bytes());
        frame.push(u8::from(index + 1 == count));
        frame.extend(part);
        frame
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const ANN: NodeId = NodeId(1);
    const BO: NodeId = NodeId(2);

    #[test]
    fn a_proof_only_adds_fields_to_the_hello_of_older_releases() {
        let plain = Hello::new(&"g".parse().unwrap(), ANN, BO);
        let (ann, bo) = (ANN.to_bytes(), BO.to_bytes());
        let older = [&[0, 1, 0x0a, 1, b'g', 0x12, 16][..], &ann, &[0x1a, 16], &bo].concat();
        assert_eq!(plain.frame(Kind::Rpc), older);
        let proven = Hello {
            proof: vec![7; 68],
            wants_proof: true,
            ..plain
        };
        let added = [&older[..], &[0x22, 68], &[7; 68], &[0x28, 1]].concat();
        assert_eq!(proven.frame(Kind::Rpc), added);
    }

    #[test]
    fn only_the_node_that_is_named_accepts_a_caller() {
        let green: ClusterName = "green".parse().unwrap();
        let blue: ClusterName = "blue".parse().unwrap();
        for kind in [Kind::Rpc, Kind::Tunnel, Kind::Link] {
            let hello = Hello::new(&green, ANN, BO);
            let mut frame = hello.frame(kind);
            assert!(is_hello(&frame));
            assert_eq!(caller(&frame, &green, BO), Some((kind, ANN, hello)));
            assert_eq!(caller(&frame, &green, ANN), None);
            assert_eq!(caller(&frame, &blue, BO), None);
            assert_eq!(caller(&frame[..9], &green, BO), None);
            // A later version of dui might have more kinds of connections. A frame with an unknown
            // kind must be refused.
            frame[1] = 99;
            assert_eq!(caller(&frame, &green, BO), None);
        }
    }
}
