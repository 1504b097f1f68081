//! Peers: the diagnosis rules that apply to a single peer.

use super::judge::{HEADER_BYTES, HIDDEN, Judge, MTU_MIN, clock_remedy, in_use, label, near};
use super::text::{link_remedy, of_link};
use super::{Code, Examination, LINKS, Local, PeerSeen, StreamSeen, TurnedAway};
use crate::types::{Refusal, UNREACHABLE_REMEDY};
use crate::wire::{Way, Ways};

impl Judge {
    pub(super) fn peer(&mut self, seen: &Examination, local: &Local, peer: &PeerSeen) {
        let label = label(peer);
        if seen.is_foreign(peer) {
            // The peer belongs to an intentionally separate cluster, so its other
            // problems do not matter.
            return match &peer.refusal {
                Some(Refusal::OtherCluster { theirs, .. }) => self.foreign(&label, theirs),
                _ => self.foreign_by_key(&label),
            };
        }
        if peer.denied {
            self.find(
                Code::UdpBlocked,
                label.clone(),
                "this host's own firewall blocks outgoing packets to it",
                udp_remedy(seen, peer),
            );
        }
        if let Some(refusal) = &peer.refusal {
            self.refused(&label, refusal);
        }
        if peer.answered() {
            self.pass("answers", label.clone());
            // The peer has answered, so three checks pass: cluster name, key and version. A peer of
            // another cluster can also answer. In that case, `refused` has added a finding above.
            // That finding overrides the passed check.
            for check in ["cluster", "key", "version"] {
                self.pass(check, label.clone());
            }
            self.packets(seen, local, peer, &label);
            self.streams(seen, peer, &label);
            self.links(seen, local, peer, &label);
            self.address(seen, peer, &label);
        } else if peer.refusal.is_some() {
            if let Some(told) = peer.turned_away {
                self.turned_away(seen, peer, told, &label);
            }
            let hidden = format!("{label} refuses to talk to this node");
            for check in HIDDEN {
                self.skip(check, hidden.clone());
            }
        } else if peer.expected {
            self.silence(peer, label);
        }
    }

    /// Adds a note about a peer whose cluster is intentionally separate. `theirs` is the
    /// name of that cluster.
    pub(super) fn foreign(&mut self, label: &str, theirs: &str) {
        let detail = format!("it belongs to another cluster, '{theirs}'");
        self.note(Code::OtherCluster, label, detail, APART);
    }

    /// Adds a note about a peer whose cluster is intentionally separate and has a different key. We
    /// cannot read the name of such a cluster.
    fn foreign_by_key(&mut self, label: &str) {
        let detail = "it belongs to a cluster with another name and another key";
        self.note(Code::OtherCluster, label, detail, APART);
    }

    pub(super) fn refused(&mut self, label: &str, refusal: &Refusal) {
        let detail = refusal.to_string();
        let (code, remedy) = match refusal {
            Refusal::OtherCluster { .. } => (Code::OtherCluster, cluster_remedy()),
            Refusal::OtherKey { .. } | Refusal::NotSealed { .. } => (
                Code::OtherKey,
                "give both the same --key-file: compare the fingerprints",
            ),
            Refusal::Unsigned { .. } => (Code::OtherKey, "compare the keys with \"dui keys\""),
            Refusal::OtherVersion { .. } => (Code::OtherVersion, "upgrade the older one"),
            Refusal::OtherProtocol { .. } => {
                (Code::Unknown, "point it at the port that is meant for it")
            }
            Refusal::ClockAhead { .. }
            | Refusal::TimestampAhead { .. }
            | Refusal::NotForgotten { .. } => (Code::ClockOff, clock_remedy()),
        };
        self.find(code, label, detail, remedy);
    }

    /// Diagnoses a peer that has refused this node because the cluster keys differ. The peer's
    /// answer (`told`) can also reveal other problems.
    fn turned_away(&mut self, seen: &Examination, peer: &PeerSeen, told: TurnedAway, label: &str) {
        if told.same_name {
            self.pass("cluster", label);
        } else {
            self.find(
                Code::OtherCluster,
                label,
                "it has another cluster key, and also another cluster name",
                cluster_remedy(),
            );
        }
        let (packets, streams) = (told.by.contains(Way::Packet), told.by.contains(Way::Stream));
        if packets {
            self.pass("udp", label);
        } else if !peer.denied {
            let what = "it reports the key mismatch on streams, but does not answer packets";
            self.find(Code::UdpBlocked, label, what, udp_remedy(seen, peer));
        }
        // If the peer has no cluster key, it reports the key mismatch only in a UDP packet. So
        // expect a report over a TCP stream only if the peer has a key.
        let keyed = matches!(peer.refusal, Some(Refusal::OtherKey { .. }));
        if keyed && !streams {
            let what = "it reports the key mismatch by packet, but does not answer on streams";
            self.find(Code::TcpBlocked, label, what, tcp_remedy(seen, peer));
        }
    }

    fn packets(&mut self, seen: &Examination, local: &Local, peer: &PeerSeen, label: &str) {
        let there = peer.there.contains(Way::Packet);
        let back = peer.back.contains(Way::Packet);
        let what = match (there, back) {
            (true, true) => {
                self.pass("udp", label);
                None
            }
            (false, false) => Some("no packet gets through in either direction, but streams work"),
            (false, true) => Some("packets from here do not arrive there; those from there do"),
            (true, false) => Some("packets from here arrive there; those from there do not"),
        };
        // If our own firewall blocks the packets, `peer()` has already reported that.
        if let Some(what) = what.filter(|_| !peer.denied) {
            self.find(Code::UdpBlocked, label, what, udp_remedy(seen, peer));
        }
        let cut = |ways: Ways| {
            let small = ways.contains(Way::Packet);
            let through = Way::PACKETS
                .into_iter()
                .rev()
                .find(|way| ways.contains(*way));
            through.filter(|way| small && *way != Way::Packet1200)
        };
        let told = local.mtu.is_some_and(|mtu| mtu < MTU_MIN);
        let ways = [
            (cut(peer.there), "from here"),
            (cut(peer.back).filter(|_| !told), "from there"),
        ];
        let mut whole = true;
        for (largest, direction) in ways {
            let Some(largest) = largest else {
                continue;
            };
            whole = false;
            let passes = largest.packet_bytes().max(100) as u32 + HEADER_BYTES;
            let next = Way::PACKETS
                .into_iter()
                .find(|way| way.packet_bytes() > largest.packet_bytes());
            let stuck = next.map_or(MTU_MIN, |way| way.packet_bytes() as u32 + HEADER_BYTES);
            self.find(
                Code::Mtu,
                label,
                format!(
                    "packets {direction} of up to {passes} bytes arrive, those of {stuck} do not: \
                     some link on the way has an MTU between the two"
                ),
                format!(
                    "raise the MTU of that link, most likely an interface or tunnel of one of the \
                     two hosts (`ip link`), to 1,500, or at least {MTU_MIN}"
                ),
            );
        }
        if there && back && whole && !told {
            self.pass("packet_size", label);
        } else if !there && !back {
            self.skip("packet_size", "packets do not get through at all");
        }
    }

    fn streams(&mut self, seen: &Examination, peer: &PeerSeen, label: &str) {
        let back = peer.back.contains(Way::StreamBack);
        let there = peer.stream == StreamSeen::Answered;
        let remedy = tcp_remedy(seen, peer);
        match peer.stream {
            StreamSeen::Answered => {}
            StreamSeen::Refused => self.find(
                Code::TcpBlocked,
                label,
                "streams from here are rejected, though its packets show that it runs: a firewall \
                 rejects them",
                remedy.clone(),
            ),
            StreamSeen::Silent => self.find(
                Code::TcpBlocked,
                label,
                "streams from here connect, and then nothing comes back on them",
                remedy.clone(),
            ),
            StreamSeen::Broken | StreamSeen::Untried => self.find(
                Code::TcpBlocked,
                label,
                "streams from here do not get through; packets do",
                remedy.clone(),
            ),
        }
        if !back {
            self.find(
                Code::TcpBlocked,
                label,
                "streams from there do not get through to here",
                remedy,
            );
        }
        if there && back {
            self.pass("tcp", label);
        }
    }

    fn links(&mut self, seen: &Examination, local: &Local, peer: &PeerSeen, label: &str) {
        for link in LINKS {
            let (check, code) = of_link(link);
            if !in_use(local, check) {
                continue;
            }
            if !near(seen, local, peer) {
                self.skip(check, format!("{label} is on another network"));
                continue;
            }
            if !peer.links.contains(link) {
                self.skip(check, format!("{label} does not use it"));
                continue;
            }
            let what = match (peer.there.contains(link), peer.back.contains(link)) {
                (true, true) => {
                    self.pass(check, label);
                    continue;
                }
                (false, false) => "beacons are heard neither there nor here",
                (false, true) => "beacons from here are not heard there",
                (true, false) => "beacons from there are not heard here",
            };
            self.find(code, label, what, link_remedy(link));
        }
    }

    fn address(&mut self, seen: &Examination, peer: &PeerSeen, label: &str) {
        match peer.seen {
            Some(at) if at != seen.own => self.find(
                Code::Nat,
                label,
                format!(
                    "it sees this node at {at}, but this node advertises {}",
                    seen.own
                ),
                "pass --advertise with the address at which others reach this node, or let \
                 packets between them pass untranslated",
            ),
            Some(_) => self.pass("address", label),
            None => self.skip("address", "no answer by packet"),
        }
    }

    /// Diagnoses a peer that is expected to answer but is silent.
    fn silence(&mut self, peer: &PeerSeen, label: String) {
        match peer.stream {
            _ if peer.speaks => self.find(
                Code::Unreachable,
                label,
                "its own packets arrive here, but traffic to its address is refused or gets no \
                 answer: it advertises a wrong address, or its firewall blocks incoming traffic",
                UNREACHABLE_REMEDY,
            ),
            _ if peer.refused || peer.stream == StreamSeen::Refused => self.find(
                Code::NotRunning,
                label,
                "it refuses: nobody listens there, or a firewall rejects both packets and streams",
                format!(
                    "start dui there, or let UDP and TCP pass to port {}; if it is gone for good, \
                     take it off the list, or remove it with \"dui forget\"",
                    peer.address.port()
                ),
            ),
            StreamSeen::Broken | StreamSeen::Untried | StreamSeen::Refused => self.find(
                Code::Unreachable,
                label,
                "neither packets nor streams get an answer: the host is down, its address is \
                 wrong, or a firewall drops everything",
                format!(
                    "check that the host is up and the address is right (`ping {}`), and let UDP \
                     and TCP pass to port {}",
                    peer.address.ip(),
                    peer.address.port()
                ),
            ),
            // The method `unexplained` reports these cases.
            StreamSeen::Silent | StreamSeen::Answered => {}
        }
    }
}

/// The remedy for a peer that belongs to an intentionally separate cluster.
const APART: &str = "if the two clusters are separate, do nothing; if not, start both nodes with \
    the same --cluster and --key-file";

fn cluster_remedy() -> &'static str {
    "start both with the same --cluster, or leave them apart"
}

fn udp_remedy(seen: &Examination, peer: &PeerSeen) -> String {
    pass_remedy("UDP", seen, peer)
}

fn tcp_remedy(seen: &Examination, peer: &PeerSeen) -> String {
    pass_remedy("TCP", seen, peer)
}

fn pass_remedy(what: &str, seen: &Examination, peer: &PeerSeen) -> String {
    format!(
        "let {what} pass to port {} there, and to port {} here, in every firewall between the \
         two hosts",
        peer.address.port(),
        seen.own.port()
    )
}
