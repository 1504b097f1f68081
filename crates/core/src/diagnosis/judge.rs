//! Judge: the rules that turn observations into findings.
//!
//! The peer's own report is the strongest evidence. For example, a peer can report over TCP that
//! our UDP packets do not arrive. If a peer does not answer, this node can observe only three
//! things: a TCP reset, an ICMP *port unreachable* message, or silence. If one problem makes other
//! checks impossible, this module does not guess their results. It marks these checks as skipped.

use std::collections::BTreeMap;

use super::text::{broadcast_remedy, crowd, link_remedy, list, multicast_remedy, of_link, span};
use super::{CLOCK_OFF, Check, CheckState, Code, Diagnosis, Examination, Finding, LINKS, Local};
use super::{PeerSeen, StreamSeen};
use crate::types::{MemberState, Refusal};
use crate::wire::{PACKET_BYTES_MAX, Way};

/// The total size of the IPv4 and UDP headers, in bytes.
pub(super) const HEADER_BYTES: u32 = 28;
/// The MTU, in bytes, that an interface needs for the longest packets of dui.
pub(super) const MTU_MIN: u32 = PACKET_BYTES_MAX as u32 + HEADER_BYTES;

/// Every check in display order, with its description.
const CHECKS: &[(&str, &str)] = &[
    ("sockets", "this node's ports and settings"),
    ("names", "names and lists of peers"),
    ("answers", "expected peers answer"),
    ("cluster", "the same cluster name"),
    ("key", "the same cluster key, or none"),
    ("version", "the same wire version"),
    ("udp", "packets, both ways"),
    ("packet_size", "1,200-byte packets, both ways"),
    ("tcp", "streams, both ways"),
    ("multicast", "multicast heard, both ways"),
    ("broadcast", "broadcast heard, both ways"),
    ("clock", "wall clocks within a minute"),
    ("address", "own address as others see it"),
];

const OURSELVES: &str = "this node";

/// These checks are skipped for a peer if this node refuses the peer, or if the peer refuses this
/// node.
pub(super) const HIDDEN: [&str; 7] = [
    "udp",
    "packet_size",
    "tcp",
    "multicast",
    "broadcast",
    "clock",
    "address",
];

/// Finds problems in the examination results (`seen`) and in the facts about this host (`local`).
pub fn diagnose(seen: &Examination, local: &Local) -> Diagnosis {
    let mut judge = Judge::default();
    for (check, why) in &local.skipped {
        judge.skip(check, why);
    }
    judge.local(local);
    judge.own_mtu(seen, local);
    for peer in &seen.peers {
        judge.peer(seen, local, peer);
    }
    judge.strangers(seen);
    judge.silent_links(seen, local);
    judge.clocks(seen);
    judge.unexplained(seen);
    judge.verdict(seen)
}

/// A finding without its subjects (the peers or ports that it is about). If several subjects have
/// the same `Point`, they are reported in one finding.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Clone)]
struct Point {
    code: Code,
    detail: String,
    remedy: String,
}

/// A list of findings. Each finding has a list of its subjects, such as peers or ports.
type Points = Vec<(Point, Vec<String>)>;

#[derive(Debug, Default)]
pub(super) struct Judge {
    points: Points,
    notes: Points,
    passed: BTreeMap<&'static str, Vec<String>>,
    skipped: BTreeMap<&'static str, String>,
}

impl Judge {
    pub(super) fn find(
        &mut self,
        code: Code,
        subject: impl Into<String>,
        detail: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        let point = Point {
            code,
            detail: detail.into(),
            remedy: remedy.into(),
        };
        add(&mut self.points, point, subject.into());
    }

    /// Adds a note about a condition that the operator may have intended.
    pub(super) fn note(
        &mut self,
        code: Code,
        subject: impl Into<String>,
        detail: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        let point = Point {
            code,
            detail: detail.into(),
            remedy: remedy.into(),
        };
        add(&mut self.notes, point, subject.into());
    }

    pub(super) fn pass(&mut self, check: &'static str, subject: impl Into<String>) {
        self.passed.entry(check).or_default().push(subject.into());
    }

    pub(super) fn skip(&mut self, check: &'static str, why: impl Into<String>) {
        self.skipped.entry(check).or_insert_with(|| why.into());
    }

    // --- this host ---

    fn local(&mut self, local: &Local) {
        for text in &local.unusable {
            self.find(
                Code::Configuration,
                OURSELVES,
                text.clone(),
                "fix this and start again",
            );
        }
        for taken in &local.taken {
            let holder = taken.holder.as_deref().unwrap_or("another program");
            let port = taken.address.port();
            self.find(
                Code::PortTaken,
                format!("{} port {}", taken.what, taken.address),
                format!("{holder} uses this port, so no node can start there"),
                format!(
                    "stop that program (`ss -lntup sport = :{port}` shows it), or choose another \
                     port with --{}-port",
                    taken.what
                ),
            );
        }
        if local.unusable.is_empty() && local.taken.is_empty() {
            self.pass("sockets", OURSELVES);
        }
        for provider in &local.providers {
            let subject = format!("{} ({})", provider.name, provider.detail);
            match (provider.name.as_str(), &provider.error) {
                ("static" | "dns", Some(error)) => self.find(
                    Code::NameUnresolved,
                    subject,
                    error.clone(),
                    "follow the advice in the error, or name the peer by an address that this \
                     node can send to",
                ),
                ("file", Some(error)) => self.find(
                    Code::FileUnreadable,
                    subject,
                    error.clone(),
                    "write one IP[:PORT] per line into a file that this node can read",
                ),
                ("multicast", Some(error)) => self.find(
                    Code::MulticastBlocked,
                    "this host",
                    error.clone(),
                    multicast_remedy(),
                ),
                ("broadcast", Some(error)) if error.starts_with("cannot send") => self.find(
                    Code::BroadcastBlocked,
                    "this host",
                    error.clone(),
                    broadcast_remedy(),
                ),
                ("broadcast", Some(error)) => self.skip("broadcast", error.clone()),
                ("static" | "dns" | "file", None) => self.pass("names", provider.detail.clone()),
                _ => {}
            }
        }
        self.skip("names", "there is no name to look up");
        for link in ["multicast", "broadcast"] {
            if !local.providers.iter().any(|provider| provider.name == link) {
                self.skip(link, "this node does not use it");
            }
        }
    }

    fn own_mtu(&mut self, seen: &Examination, local: &Local) {
        if let Some(mtu) = local.mtu.filter(|mtu| *mtu < MTU_MIN) {
            self.find(
                Code::Mtu,
                "this host",
                format!(
                    "the interface of {} takes packets of at most {mtu} bytes (its MTU), but \
                     dui's packets have up to {MTU_MIN}: large packets from other nodes do not \
                     arrive",
                    seen.own.ip()
                ),
                format!(
                    "raise its MTU to 1,500, or at least {MTU_MIN}: ip link set DEVICE mtu 1500"
                ),
            );
        }
    }

    /// Reports the nodes that this node has refused recently, but has not examined.
    fn strangers(&mut self, seen: &Examination) {
        let mut told = Vec::new();
        for refusal in &seen.refusals {
            // Only one kind of refusal has no sender address: a timestamp that was too far ahead.
            // The clock check reports that problem.
            let Some(from) = refusal.from() else {
                continue;
            };
            let known = seen.peers.iter().any(|peer| {
                peer.address.ip() == from.ip() && (peer.answered() || peer.refusal.is_some())
            });
            // The source port differs for each stream and each beacon. So compare only the IP
            // address. Each host is then reported only once.
            let kind = (from.ip(), std::mem::discriminant(refusal));
            if known || told.contains(&kind) {
                continue;
            }
            told.push(kind);
            let label = from.ip().to_string();
            match refusal {
                Refusal::OtherCluster { theirs, .. } if seen.has_friends() => {
                    self.foreign(&label, theirs);
                }
                _ => self.refused(&label, refusal),
            }
        }
    }

    /// Checks whether multicast and broadcast work. The check applies if no peer answers, but this
    /// node has refused some nodes on the local network. The refused nodes send beacons by
    /// multicast and by broadcast. So beacons should arrive by both methods. If a method delivers
    /// no beacon, that method does not work.
    fn silent_links(&mut self, seen: &Examination, local: &Local) {
        let strangers: Vec<&PeerSeen> = seen
            .peers
            .iter()
            .filter(|peer| peer.refusal.is_some() && near(seen, local, peer))
            .collect();
        if strangers.is_empty() || seen.peers.iter().any(PeerSeen::answered) {
            return;
        }
        for link in LINKS {
            let (check, code) = of_link(link);
            if !in_use(local, check) {
                continue;
            }
            if seen.heard.contains(link) {
                self.pass(check, "this host hears");
                continue;
            }
            for peer in &strangers {
                let what = "this host received no beacon from any node";
                self.find(code, label(peer), what, link_remedy(link));
            }
        }
    }

    fn clocks(&mut self, seen: &Examination) {
        let ours = seen.peers.iter().filter(|peer| !seen.is_foreign(peer));
        let told = ours.filter_map(|peer| Some((peer, peer.clock_ahead_ms?)));
        let mut told: Vec<(&PeerSeen, i64)> = told.collect();
        // If a node has a different cluster key, the time that it sends is not authenticated. So
        // prefer the clocks of the peers that have answered our requests, if there are such peers.
        if told.iter().any(|(peer, _)| peer.answered()) {
            told.retain(|(peer, _)| peer.answered());
        }
        if told.is_empty() {
            return;
        }
        let off = |ms: i64| ms.unsigned_abs() > CLOCK_OFF.as_millis() as u64;
        let direction = |ms: i64| if ms > 0 { "ahead of" } else { "behind" };
        if let [(peer, ahead)] = told[..] {
            if off(ahead) {
                self.find(
                    Code::ClockOff,
                    label(peer),
                    format!(
                        "its clock is {} {} this node's, and there is no third node to show \
                         which clock is wrong",
                        span(ahead.unsigned_abs()),
                        direction(ahead)
                    ),
                    clock_remedy(),
                );
            } else {
                self.pass("clock", label(peer));
            }
            return;
        }
        let mut all: Vec<i64> = told.iter().map(|(_, ahead)| *ahead).collect();
        all.push(0);
        all.sort_unstable();
        let median = all[(all.len() - 1) / 2];
        let mut judge = |subject: String, ahead: i64| {
            if off(ahead) {
                let detail = format!(
                    "its clock is {} {} most others",
                    span(ahead.unsigned_abs()),
                    direction(ahead)
                );
                self.find(Code::ClockOff, subject, detail, clock_remedy());
            } else if subject != OURSELVES {
                self.pass("clock", subject);
            }
        };
        judge(OURSELVES.into(), -median);
        for (peer, ahead) in told {
            judge(label(peer), ahead - median);
        }
    }

    /// Reports problems that no other rule explains.
    fn unexplained(&mut self, seen: &Examination) {
        let explained = |judge: &Self, label: &String| {
            judge
                .points
                .iter()
                .any(|(_, subjects)| subjects.contains(label))
        };
        for peer in &seen.peers {
            let label = label(peer);
            if explained(self, &label) || peer.refusal.is_some() {
                continue;
            }
            let (what, remedy) = if peer.answered() {
                let found = !seen.member || peer.state == Some(MemberState::Alive);
                if found {
                    continue;
                }
                (
                    "it answers all checks, but this node does not list it as an alive member",
                    format!("\"dui why\" and the logs of both may tell more; restart {label}"),
                )
            } else if peer.expected && peer.stream == StreamSeen::Silent {
                (
                    "its port accepts connections, but neither streams nor packets get an \
                     answer: the process may be stopped, hung or overloaded, or it is not dui",
                    format!(
                        "look at the process that has port {} there",
                        peer.address.port()
                    ),
                )
            } else {
                continue;
            };
            let ruled_out = self.ruled_out();
            self.find(
                Code::Unknown,
                label,
                format!("{what}; ruled out: {ruled_out}"),
                remedy,
            );
        }
    }

    /// Lists the causes that the diagnosis has ruled out. They include a closed port and a
    /// disconnected network. Each successful check also rules out one cause.
    fn ruled_out(&self) -> String {
        let failed = |check: &str| self.points.iter().any(|(it, _)| it.code.check() == check);
        let mut out = vec!["a closed port there".to_owned(), "a cut network".to_owned()];
        out.extend(
            CHECKS
                .iter()
                .filter(|(check, _)| self.passed.contains_key(check) && !failed(check))
                .map(|(check, about)| match *check {
                    "sockets" | "names" => (*about).to_owned(),
                    _ => format!("{about} (with others)"),
                }),
        );
        out.join(", ")
    }

    // --- result ---

    fn verdict(mut self, seen: &Examination) -> Diagnosis {
        let expected = seen.peers.iter().any(|peer| peer.expected);
        let nobody = if expected {
            "nobody answered"
        } else {
            "no other node was found"
        };
        self.points.sort_by_key(|(point, _)| point.code);
        let mut checks = Vec::new();
        for (name, about) in CHECKS {
            let wrong: Vec<String> = self
                .points
                .iter()
                .filter(|(point, _)| point.code.check() == *name)
                .flat_map(|(_, subjects)| subjects.iter().cloned())
                .collect();
            let passed = self.passed.get(name).map(Vec::as_slice).unwrap_or_default();
            let check = |state, subject: &[String], detail: String| Check {
                name,
                subject: crowd(subject),
                state,
                detail,
            };
            checks.push(if !wrong.is_empty() {
                check(CheckState::Wrong, &wrong, (*about).to_owned())
            } else if !passed.is_empty() {
                check(CheckState::Ok, passed, (*about).to_owned())
            } else {
                let why = self.skipped.get(name).map_or(nobody, String::as_str);
                check(CheckState::Skipped, &[], why.to_owned())
            });
        }
        if seen.left_out > 0
            && let Some(answers) = checks.iter_mut().find(|check| check.name == "answers")
        {
            answers.detail = format!("{}; {} others left out", answers.detail, seen.left_out);
        }
        Diagnosis {
            findings: findings(self.points),
            notes: findings(self.notes),
            checks,
        }
    }
}

/// Adds `subject` (such as a peer or a port) to the finding `point`. Equal findings are merged, so
/// the report shows each finding once, with all of its subjects.
fn add(points: &mut Points, point: Point, subject: String) {
    match points.iter_mut().find(|(known, _)| *known == point) {
        Some((_, subjects)) if subjects.contains(&subject) => {}
        Some((_, subjects)) => subjects.push(subject),
        None => points.push((point, vec![subject])),
    }
}

fn findings(points: Points) -> Vec<Finding> {
    let findings = points.into_iter().map(|(point, subjects)| Finding {
        code: point.code,
        subject: list(&subjects),
        detail: point.detail,
        remedy: point.remedy,
    });
    findings.collect()
}

impl PeerSeen {
    /// Whether the peer answered in any way.
    pub fn answered(&self) -> bool {
        // A beacon is not an answer.
        let by = [Way::Packet, Way::Packet1200, Way::StreamBack];
        self.stream == StreamSeen::Answered
            || !self.there.is_empty()
            || by.into_iter().any(|way| self.back.contains(way))
    }
}

pub(super) fn label(peer: &PeerSeen) -> String {
    match &peer.name {
        Some(name) => format!("{name} ({})", peer.address),
        None => peer.address.to_string(),
    }
}

/// Whether the peer is on our local network, so that beacons can reach it.
pub(super) fn near(seen: &Examination, local: &Local, peer: &PeerSeen) -> bool {
    let (own, theirs) = (seen.own.ip(), peer.address.ip());
    own.is_loopback() && theirs.is_loopback()
        || local
            .network
            .is_some_and(|network| network.contains(theirs))
}

/// Whether the discovery provider `link` (multicast or broadcast) is configured and has
/// reported no error.
pub(super) fn in_use(local: &Local, link: &str) -> bool {
    let mut providers = local.providers.iter();
    providers.any(|provider| provider.name == link && provider.error.is_none())
}

pub(super) fn clock_remedy() -> &'static str {
    "correct the clock and keep it synchronized: run chrony, systemd-timesyncd or another NTP \
     client"
}
