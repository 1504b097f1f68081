//! Port: the messages between the *core* (the protocol logic in this crate) and the *shell* (the
//! calling code, which does all I/O).

use std::net::SocketAddr;

use super::config::Record;
use super::event::Event;
use super::refusal::Refusal;
use crate::clock::Mono;
use crate::entry::{Entry, Lost, Ticket, Written};
use crate::seal::Stranger;

/// Identifies a TCP stream to another node. This crate uses even numbers for the streams that it
/// opens. The I/O code that calls this crate uses odd numbers for the streams that it accepts. A
/// number is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

/// How a stream has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndOfStream {
    /// The connection attempt was answered with a TCP reset, so no process listens at the
    /// address.
    Refused,
    /// The stream was open, and the other side has closed or reset it.
    Closed,
    /// Connecting or writing took too long, a frame was too large, or there is no route to the
    /// address. Such an error does not show whether the peer is running.
    Broken,
    /// The connection was made, but the handshake failed: the answer was invalid or did not arrive
    /// in time. So the network path works, but nothing else is known about the peer.
    Silent,
}

/// An event that the I/O code (the *shell*) passes to `Peer::handle`.
#[derive(Debug)]
pub enum Input<'a> {
    /// A packet has arrived on the peer socket.
    Datagram {
        /// The source address.
        from: SocketAddr,
        /// The bytes of the packet.
        bytes: &'a [u8],
    },
    /// A packet has arrived on a discovery socket, by multicast or broadcast.
    Beacon {
        /// The source address of the packet. It differs from the address at which the sender
        /// listens.
        from: SocketAddr,
        /// The bytes of the packet.
        bytes: &'a [u8],
        /// The provider that has received the packet: `multicast` or
        /// `broadcast`.
        provider: &'static str,
    },
    /// The ICMP message *port unreachable* has arrived for a packet to `peer`. The source address
    /// of the ICMP message (the *offender* in `IP_RECVERR`) is the IP address of `peer`, but may be
    /// forged.
    Unreachable {
        /// The peer address that has refused the packet.
        peer: SocketAddr,
        /// The beginning of the refused packet, as quoted in the ICMP message. At least 24 bytes
        /// are needed to recognize the packet, so a shorter quote is ignored.
        quoted: &'a [u8],
    },
    /// The I/O code has accepted a stream.
    StreamAccepted {
        /// The id of the new stream. It must be an odd number.
        stream: StreamId,
        /// The source address.
        from: SocketAddr,
    },
    /// A complete frame has arrived on a stream.
    StreamFrame {
        /// The stream.
        stream: StreamId,
        /// The frame without its length prefix.
        bytes: &'a [u8],
    },
    /// This node has refused a stream during the handshake. `StreamEnded` follows.
    StreamRefused {
        /// Why the stream was refused.
        refusal: Refusal,
        /// The other node's description of itself. That node sends it when it refuses our stream
        /// because the cluster keys differ.
        stranger: Option<Stranger>,
    },
    /// A stream has ended. Its id is not used again.
    StreamEnded {
        /// The stream.
        stream: StreamId,
        /// How the stream has ended.
        how: EndOfStream,
    },
    /// A provider has found addresses of possible peers. This list replaces the
    /// provider's previous list.
    Candidates {
        /// `static`, `dns` or `file`.
        provider: &'static str,
        /// Peer addresses. The node's own address is ignored if it is in the list.
        addresses: Vec<SocketAddr>,
    },
    /// The node has a new peer address. The I/O code has already moved its sockets to this address.
    /// The node raises its incarnation, notifies all members, and tells the I/O code which streams
    /// to close.
    ///
    /// If a NAT hides the move, `address` may be the same as before. Then the node only reopens its
    /// streams.
    Readdressed {
        /// The new address at which other nodes reach this node.
        address: SocketAddr,
    },
    /// The process was suspended: [`Peer::slept`](crate::Peer::slept) has returned `true`. The node
    /// needs a new random seed. Otherwise a machine that is resumed from a snapshot would generate
    /// the same random numbers again.
    Thawed {
        /// 32 random bytes from the system.
        seed: [u8; 32],
    },
    /// The entries of the [`Output::Store`] with the number `batch` are durable. This input also
    /// confirms all earlier batches that have no result yet. If there is no data directory, pass
    /// this input at once.
    Stored {
        /// The sequence number of the batch.
        batch: u64,
    },
    /// The entries of the [`Output::Store`] with the number `batch` could not be made durable. All
    /// earlier batches that have no result yet count as failed, too. This node's own writes in
    /// these batches are lost. The node will try again to store the entries that came from other
    /// nodes.
    StoreFailed {
        /// The sequence number of the batch.
        batch: u64,
        /// A human-readable reason. It includes the value that caused the problem, and
        /// the remedy.
        reason: String,
        /// `true` if the disk has no free space, `false` if the disk has failed.
        full: bool,
    },
    /// The system has refused to send a packet to this address, because of this
    /// host's own firewall.
    SendDenied {
        /// The destination of the packet.
        to: SocketAddr,
    },
    /// The time that the last `WakeAt` output requested has come. It is harmless to pass this input
    /// more often than requested.
    Timeout,
}

/// An action that the I/O code (the *shell*) must perform. The shell performs the outputs in the
/// order in which it receives them.
#[derive(Debug, PartialEq)]
pub enum Output {
    /// Send a packet from the peer socket.
    Send {
        /// The destination.
        to: SocketAddr,
        /// The packet, at most 1,200 bytes.
        bytes: Vec<u8>,
    },
    /// Send this packet to all nodes: once through each discovery method that can do so, such as
    /// multicast.
    Beacon {
        /// The packet, at most 1,200 bytes.
        bytes: Vec<u8>,
    },
    /// Connect to a peer. If there is a key, encrypt the stream. Buffer frames until the
    /// connection is ready.
    StreamOpen {
        /// The id of the new stream. It is an even number.
        stream: StreamId,
        /// The destination.
        to: SocketAddr,
    },
    /// Send one frame on a stream.
    StreamSend {
        /// The stream. Ignore the frame if the stream has ended.
        stream: StreamId,
        /// The frame without its length prefix.
        bytes: Vec<u8>,
    },
    /// Close the stream after all earlier frames are sent. Do not pass the input `StreamEnded` for
    /// this stream.
    StreamClose {
        /// The stream.
        stream: StreamId,
    },
    /// Persist this record.
    Persist(Record),
    /// Make entries durable, and then pass [`Input::Stored`]. The first batch has the number 1. The
    /// caller can store several batches at once, but must keep their order. The caller can handle
    /// later outputs before the batch is durable.
    Store {
        /// The sequence number of the batch.
        batch: u64,
        /// Entries to write, in this order. If a key occurs twice, the later entry replaces the
        /// earlier one.
        entries: Vec<Entry>,
        /// Entries to remove. Remove a stored entry only if both its key and its version match an
        /// entry in this list.
        removed: Vec<Entry>,
    },
    /// A write is complete, or has failed.
    Written {
        /// The ticket from [`PendingWrite`](crate::PendingWrite).
        ticket: Ticket,
        /// The result.
        result: Result<Written, Lost>,
    },
    /// A write has timed out before enough members have stored it. The write is not
    /// undone. No other answer follows for this ticket.
    Unacknowledged {
        /// The ticket from [`PendingWrite`](crate::PendingWrite).
        ticket: Ticket,
        /// Number of members that have stored the write, including this node. It is 0 if the write
        /// is not yet stored anywhere, not even on this node.
        acked: usize,
    },
    /// Pass this event on to the application.
    Event(Event),
    /// Pass [`Input::Timeout`] at this time. This replaces any earlier
    /// `WakeAt`.
    WakeAt {
        /// The time.
        at: Mono,
        /// The reason. It makes traces easier to read.
        why: Timer,
    },
}

/// The reason for a wake-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The next probe, or the next step of a probe, is due.
    Probe,
    /// A suspicion times out.
    Suspicion,
    /// A member is being checked for a crash.
    Confirmation,
    /// Rumors are waiting to be sent.
    Gossip,
    /// The ids of recent rumors have to be sent to other members, so that these members can request
    /// missed rumors.
    Repair,
    /// The next beacon may be due.
    Beacon,
    /// A beacon has to be answered, or a hello has to be sent.
    Greeting,
    /// This node tries again to contact a node that is missing from the cluster.
    LostPeer,
    /// This node has to compare its data with the data of a peer.
    Reconcile,
    /// The idle streams, which detect crashes of neighbours, have to be opened or closed.
    Ring,
    /// Members that failed or left long ago are removed from the member list.
    Reap,
    /// This node is leaving, and waits for confirmations.
    Leave,
    /// Known peers have to be persisted.
    Persist,
    /// An entry expires, or a tombstone is dropped.
    Expiry,
    /// A diagnostic check (`dui doctor`) repeats its requests.
    Examine,
    /// A peer has claimed that an operator has removed this node. This node asks more
    /// members to confirm the claim.
    Ending,
}
