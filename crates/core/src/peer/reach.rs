//! Reach: validates the source addresses of packets in clusters that have no cluster key.
//!
//! Anybody can forge the source address of a packet. If a node answered a short packet with
//! hundreds of packets, it would flood the owner of that address. So the sender has to prove that
//! it receives packets at its address. It either echoes the cookie that this node has sent there
//! ([`Seal::cookie_for`](crate::seal::Seal::cookie_for)), or it acks a probe with a random sequence
//! number. A packet from an unproven address is handled in one of two ways:
//!
//! - If a member is listed at the address, this node acts on the packet. In reaction to the
//!   packet, it sends at most three times as many bytes as it received. The limit applies
//!   to the sum of the bytes for all destinations.
//! - If no member is listed there, this node does not act on the packet. It
//!   only sends the cookie to the sender, and answers its ping.
//!
//! ```text
//! ann ── hello, ann's cookie for bo ─▶ bo     bo does not know ann
//! ann ◀─ both cookies ──────────────── bo     ann: packets reach bo
//! ann ── hello, bo's cookie ─────────▶ bo     bo: packets reach ann
//! ann ◀─ welcome, 24 members ───────── bo
//! ```
//!
//! With a key, address validation is not necessary: the encryption proves who made a
//! packet, and the replay window proves that the packet is new. Streams need no validation
//! either, because TCP has already validated the address.
//!
//! Source: QUIC (RFC 9000, section 8.1) has the same limit for the same reason.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use crate::clock::Mono;

/// The amplification limit. For each byte that this node receives from an unvalidated address, it
/// sends at most this many bytes.
const FACTOR: usize = 3;
/// Maximum number of validated addresses that this node remembers. If an address is dropped from
/// the list, it must be validated again.
const PROVEN_MAX: usize = 8_192;
/// Maximum number of recent pings to remember. An ack validates an address only if it
/// answers one of these pings.
const ASKED_MAX: usize = 64;

/// The addresses that have proved that they receive our packets.
#[derive(Debug, Default)]
pub(super) struct Reach {
    /// Each validated address, with the time of its latest validation.
    proven: BTreeMap<SocketAddr, Mono>,
    /// The sequence numbers of recent pings, with their target addresses.
    asked: VecDeque<(u32, SocketAddr)>,
    /// How many bytes this node may still send in reaction to the current packet. It is
    /// `None` if there is no limit.
    credit: Option<Credit>,
}

#[derive(Debug)]
struct Credit {
    bytes: usize,
    /// Whether the amplification limit has blocked a packet.
    exceeded: bool,
}

impl Reach {
    /// Records a sent ping. Only the receiver learns the sequence number, so a matching
    /// ack validates the address.
    pub(super) fn asked(&mut self, seq: u32, address: SocketAddr) {
        if self.asked.len() == ASKED_MAX {
            self.asked.pop_front();
        }
        self.asked.push_back((seq, address));
    }

    /// Marks this address as validated.
    pub(super) fn prove(&mut self, now: Mono, address: SocketAddr) {
        if self.proven.len() >= PROVEN_MAX && !self.proven.contains_key(&address) {
            // The map is full. Remove the oldest eighth of the addresses at once, because each
            // search for the oldest addresses scans the whole map.
            let mut times: Vec<Mono> = self.proven.values().copied().collect();
            let (_, &mut oldest, _) = times.select_nth_unstable(PROVEN_MAX / 8);
            self.proven.retain(|_, at| *at > oldest);
        }
        self.proven.insert(address, now);
    }

    /// Whether this many bytes may be sent now. If so, they count toward the byte limit for the
    /// answers to the current packet.
    pub(super) fn pays_for(&mut self, bytes: usize) -> bool {
        let Some(credit) = &mut self.credit else {
            return true;
        };
        let pays = bytes <= credit.bytes;
        if pays {
            credit.bytes -= bytes;
        } else {
            credit.exceeded = true;
        }
        pays
    }

    /// Whether there is a limit for the answers to the current packet.
    pub(super) fn is_limited(&self) -> bool {
        self.credit.is_some()
    }

    /// Whether packets are known to reach this address.
    pub(super) fn is_proven(&self, address: SocketAddr) -> bool {
        self.proven.contains_key(&address)
    }

    /// Whether a ping with this sequence number was recently sent to this
    /// address.
    pub(super) fn has_asked(&self, seq: u32, address: SocketAddr) -> bool {
        self.asked.contains(&(seq, address))
    }

    /// Sets the limit for the answers to the current packet. `bytes` is the
    /// length of that packet.
    pub(super) fn limit(&mut self, bytes: usize) {
        self.credit = Some(Credit {
            bytes: FACTOR * bytes,
            exceeded: false,
        });
    }

    /// Whether the amplification limit has blocked an answer.
    pub(super) fn left_out(&self) -> bool {
        self.credit.as_ref().is_some_and(|credit| credit.exceeded)
    }

    /// Removes the byte limit for answers. Call this method after the current packet has been
    /// handled.
    pub(super) fn end_limit(&mut self) {
        self.credit = None;
    }
}
