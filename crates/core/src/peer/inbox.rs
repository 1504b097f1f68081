//! Inbox: decrypts received packets, and checks that they are not replays.
//!
//! A sender derives its packet key from a random *salt*. The receiver keeps one replay window for
//! each salt. If the receiver has no window for a packet's salt, the packet may be a replay. So the
//! receiver drops the packet, and sends a *challenge* that contains a random number (the *cookie*).
//! The sender echoes the cookie to prove that its packets are fresh.
//!
//! The echo does not prove that the dropped packet was fresh. An attacker may have replayed that
//! packet from the sender's address. So the receiver must not save the packet for later. If the
//! dropped packet was a hello, the sender repeats the hello together with the echo. Probes are
//! repeated anyway.

use std::net::SocketAddr;

use super::Peer;
use super::signatures::Offer;
use crate::bugs::Bug;
use crate::clock::Now;
use crate::id::NodeId;
use crate::seal::{Channel, OpenError, Opened, Standing, Unproven};
use crate::wire::{Beacon, DecodeError, PACKET_BYTES_MAX, Packet, Path, Way};

impl Peer {
    /// Whether to drop a packet because of its first bytes. This check allocates no
    /// memory, so a flood of invalid packets does not stop the node.
    pub(super) fn drops(&mut self, now: Now, from: SocketAddr, bytes: &[u8]) -> bool {
        let Err(error) = self.outbox.seal.screen(bytes) else {
            return self.drops_flood(now, from);
        };
        if let OpenError::Key(_) = error {
            self.turn_away(now, from, bytes);
        }
        self.refuse_unopened(now, from, error);
        true
    }

    /// Whether to drop a multicast or broadcast packet because of its first bytes. See
    /// [`Peer::drops`].
    pub(super) fn drops_beacon(&mut self, now: Now, from: SocketAddr, bytes: &[u8]) -> bool {
        if let Err(error) = self.outbox.seal.screen(bytes) {
            self.refuse_unopened(now, from, error);
            return true;
        }
        self.drops_flood(now, from)
    }

    fn drops_flood(&mut self, now: Now, from: SocketAddr) -> bool {
        let over = !self.outbox.limits.packets.admit(now.mono, from);
        self.outbox.counters.dropped.rate += u64::from(over);
        over
    }

    /// Decrypts, decodes and handles a received packet or frame.
    pub(super) fn receive(&mut self, now: Now, path: Path, bytes: &[u8]) {
        if matches!(path, Path::Stream(..)) && self.drops_flood(now, path.address()) {
            return;
        }
        // Drop a packet that is too long. No dui node sends such a packet, and our answer
        // might exceed the size limit, too.
        if matches!(path, Path::Packet(_)) && bytes.len() > PACKET_BYTES_MAX {
            self.outbox.counters.dropped.malformed += 1;
            return;
        }
        let opened = match path {
            // The I/O layer has already decrypted this stream frame.
            Path::Stream(..) => Opened {
                plain: bytes.to_vec(),
                standing: Standing::Clear,
            },
            _ => match self.outbox.seal.open(Channel::Packet, bytes) {
                Ok(opened) => opened,
                Err(error) => {
                    let from = path.address();
                    if let OpenError::TurnedAway(by) = error {
                        self.turned_away(now, from, Way::Packet, by);
                    }
                    return self.refuse_unopened(now, from, error);
                }
            },
        };
        let mut packet = match Packet::decode(&opened.plain, &self.config.cluster) {
            Ok(packet) => packet,
            Err(DecodeError::OtherCluster(theirs)) if self.config.bugs().has(Bug::ClusterBlind) => {
                match theirs
                    .parse()
                    .map(|theirs| Packet::decode(&opened.plain, &theirs))
                {
                    Ok(Ok(packet)) => packet,
                    _ => return,
                }
            }
            Err(error) => return self.refuse_undecoded(now, path.address(), error),
        };
        if packet.brief {
            // A packet in the `brief` format has only the first half of the sender's id, so look up
            // the full id. If no member matches, the sender is unknown and gets a hello.
            let known = self.membership.table().by_prefix(packet.from);
            packet.from = known.unwrap_or(packet.from);
        }
        let offer = self.outbox.signatures.offered_in(&opened.plain);
        match (opened.standing, path) {
            (Standing::Clear, Path::Packet(from)) => {
                self.handle_in_clear(now, from, bytes.len(), &mut packet);
            }
            (Standing::Clear | Standing::Proven, _) => {
                self.handle_packet(now, path, &mut packet, offer);
            }
            (Standing::Unproven(proof), _) => self.prove(now, path, &mut packet, offer, proof),
        }
    }

    /// Handles the ICMP message *port unreachable*: no process uses the peer's port. Any host can
    /// forge such a message. So this node accepts the message only if it quotes one of our own
    /// packets.
    pub(super) fn handle_unreachable(&mut self, now: Now, peer: SocketAddr, quoted: &[u8]) {
        if !self.outbox.seal.has_sent(now.mono, peer, quoted)
            && !self.config.bugs().has(Bug::AnyRefusal)
        {
            self.outbox.counters.dropped.unreachable += 1;
            return;
        }
        self.examinations.handle_unreachable(peer);
        self.leave.handle_refusal(peer);
        self.handle_refusal(now, peer);
    }

    /// Handles a beacon or a multicast rumor that has arrived on a discovery socket.
    pub(super) fn receive_beacon(
        &mut self,
        now: Now,
        from: SocketAddr,
        bytes: &[u8],
        provider: &'static str,
    ) {
        let own = |error: &OpenError| *error == OpenError::Own;
        let opened = match self.outbox.seal.open(Channel::Beacon, bytes) {
            Ok(Opened { plain, standing }) => match Beacon::decode(&plain, &self.config.cluster) {
                Ok(beacon) => {
                    // This replay check is only for beacons. Multicast rumors arrive on
                    // the same link, but have their own replay check.
                    if self.outbox.seal.is_old_beacon(provider, bytes) {
                        self.outbox.counters.dropped.replay += 1;
                        return;
                    }
                    self.outbox.counters.beacons_received += 1;
                    self.outbox.seal.heard_beacon(provider, &standing);
                    return self.handle_beacon(now, beacon, provider);
                }
                // `dui doctor` may send beacons with another cluster name. Do not report this
                // mismatch, because that process exits soon.
                Err(DecodeError::OtherCluster(_)) if Beacon::is_examination(&plain) => return,
                Err(error @ DecodeError::OtherCluster(_)) => {
                    return self.refuse_undecoded(now, from, error);
                }
                // Without a cluster key, `open` cannot distinguish a beacon from a multicast rumor.
                // The bytes are not a valid beacon, so try to read them as a rumor.
                Err(_) => self.outbox.seal.open(Channel::Packet, bytes),
            },
            Err(OpenError::Forged) => self.outbox.seal.open(Channel::Packet, bytes),
            Err(error) => Err(error),
        };
        match opened {
            Ok(Opened { plain, standing }) => {
                match Packet::decode(&plain, &self.config.cluster) {
                    // Ignore a multicast rumor if its sender has not echoed our cookie yet. Do not
                    // send a challenge, because the sender would get challenges from many receivers
                    // at the same time. The same rumors also arrive by gossip.
                    Ok(mut packet) if self.believes_all(&standing, packet.from) => {
                        let offer = self.outbox.signatures.offered_in(&plain);
                        self.handle_packet(now, Path::Multicast(from), &mut packet, offer);
                    }
                    Ok(_) => {}
                    Err(error) => self.refuse_undecoded(now, from, error),
                }
            }
            Err(error) if own(&error) => {}
            Err(error) => self.refuse_unopened(now, from, error),
        }
    }

    /// Whether to accept a multicast rumor from the node `from`. Without a cluster key, the sender
    /// must be a live member. With a cluster key, the sender must have proven that its packets are
    /// not replays.
    fn believes_all(&self, standing: &Standing, from: NodeId) -> bool {
        match standing {
            Standing::Clear => self.membership.is_live(from),
            Standing::Proven => true,
            Standing::Unproven(_) => false,
        }
    }

    /// Accepts the packet if it echoes our cookie. The echo proves that the packet is not a replay.
    /// If the echo is missing or wrong, sends a challenge.
    fn prove(&mut self, now: Now, path: Path, packet: &mut Packet, offer: Offer, proof: Unproven) {
        if packet.echo == Some(self.outbox.seal.cookie()) {
            let cookie = self.outbox.seal.cookie();
            if self.outbox.seal.admit(proof, cookie, &mut self.rng) {
                self.after_admission(cookie);
                self.handle_packet(now, path, packet, offer);
            } else {
                self.outbox.counters.dropped.replay += 1;
            }
            return;
        }
        self.challenge(now, path, packet);
    }

    /// Drops a packet, and tells its sender which cookie to echo.
    pub(super) fn challenge(&mut self, now: Now, path: Path, packet: &Packet) {
        self.outbox.counters.dropped.unproven += 1;
        let from = path.address();
        if !self.outbox.limits.challenges.admit(now.mono, from) {
            return;
        }
        let mut answer = self.outbox.packer.empty();
        if self.outbox.seal.keyed() {
            answer.challenge = Some(self.outbox.seal.cookie());
        } else if let Some(seq) = packet.probe.ping {
            // Without a cluster key, answer the ping although the sender has not proven its
            // address. The ack reveals only the id of this node, which any node may ask for.
            answer = self.answer_to_ping(now, packet.from, seq, false);
        }
        // The other node may have sent a challenge, too. Echoing its cookie costs nothing.
        answer.echo = packet.challenge;
        self.send_both_ways(path, packet.from, answer);
    }

    /// If our cookie differs from `before`, copies the new cookie into our member record. The
    /// cookie changes when this node discards a replay window to make room for a new window.
    fn after_admission(&mut self, before: u64) {
        if self.outbox.seal.cookie() != before {
            self.membership.set_cookie(self.outbox.seal.cookie());
        }
    }

    /// Handles an unencrypted packet. `bytes` is the length of the packet.
    fn handle_in_clear(&mut self, now: Now, from: SocketAddr, bytes: usize, packet: &mut Packet) {
        let path = Path::Packet(from);
        let echoes = |echo| echo == self.outbox.seal.cookie_for(from);
        let answers = |seq| self.outbox.reach.has_asked(seq, from);
        if packet.echo.is_some_and(echoes) || packet.probe.ack.is_some_and(answers) {
            self.outbox.reach.prove(now.mono, from);
        }
        let trusting = self.examinations.examiner || self.config.bugs().has(Bug::OpenHanded);
        if trusting || self.outbox.reach.is_proven(from) {
            return self.handle_packet(now, path, packet, Offer::default());
        }
        if !self.membership.table().is_listed_at(from) {
            return self.challenge(now, path, packet);
        }
        self.outbox.reach.limit(bytes);
        self.handle_packet(now, path, packet, Offer::default());
        if self.outbox.reach.left_out() {
            // Some answers were dropped, because this node sends only a limited number of bytes to
            // an unverified address. Send an empty packet; `send_packet` adds our cookie to it.
            // After the other node has echoed the cookie, the limit no longer applies.
            let packet = self.outbox.packer.empty();
            self.send_packet(from, None, packet);
        }
        self.outbox.reach.end_limit();
    }
}
