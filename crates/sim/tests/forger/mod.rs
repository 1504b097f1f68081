//! Forger: a test helper for amplification attacks. It sends short requests that ask for large
//! answers. Each request has a forged sender.

#![allow(clippy::unwrap_used, unreachable_pub)]

use std::net::SocketAddr;

use dui_core::reconcile::{Fingerprint, HIGHEST, LOWEST, Range, RangeBody};
use dui_core::wire::{Greeting, Packet, RumorIds, Span};
use dui_core::{Input, MessageCounter, NodeId, Output};
use dui_sim::{Town, secs};

use crate::shelf;

/// Starts nodes without a key, and fills them with events and shared entries.
pub fn fill(town: &mut Town, names: &[&str]) {
    for name in names {
        town.move_in(name);
    }
    town.run(secs(3));
    shelf::fill(town, names[0], 400, 900);
    for _ in 0..300 {
        town.with(names[0], |peer, now| peer.publish(now, "news", &[7; 900]))
            .unwrap();
    }
    town.run(secs(10));
}

/// Sends several forged requests to the node whose name is `from`, and measures the size of its
/// answers. Returns the largest ratio of answer size to request size, and the name of the request
/// with this ratio. `sender` is the forged id and source address of the requests.
pub fn drawn(town: &mut Town, from: &str, sender: (NodeId, SocketAddr)) -> (f64, &'static str) {
    let this = town.peer(from).record().info;
    let told = RumorIds {
        origin: this.id,
        run: this.run,
        counters: (0..200).map(MessageCounter).collect(),
        large: Vec::new(),
    };
    let (mut peer, now) = town.take_out(from);
    // Run the node's timers now. The timers may send packets that are not answers to a forged
    // request. The loop below discards these packets before it sends the first request.
    peer.handle(now, Input::Timeout);
    let mut most = (0.0, "");
    for (what, mut packet) in questions(told) {
        packet.from = sender.0;
        let mut asked = vec![1, 0, 0, 0, 0];
        asked.extend(packet.encode(&"town".parse().unwrap()));
        while peer.poll_output().is_some() {}
        let datagram = Input::Datagram {
            from: sender.1,
            bytes: &asked,
        };
        peer.handle(now, datagram);
        let mut answered = 0;
        while let Some(output) = peer.poll_output() {
            if let Output::Send { bytes, .. } = output {
                answered += bytes.len();
            }
        }
        let ratio = answered as f64 / asked.len() as f64;
        if ratio > most.0 {
            most = (ratio, what);
        }
    }
    most
}

/// Returns the requests that a new node could send before it has any data. `told` contains the ids
/// of rumors that the receiver might store.
fn questions(told: RumorIds) -> Vec<(&'static str, Packet)> {
    let all = |body| {
        vec![Range {
            lo: LOWEST,
            hi: HIGHEST,
            body,
        }]
    };
    let empty = || all(RangeBody::Keys(Vec::new()));
    let other = || all(RangeBody::Fingerprint(Fingerprint { count: 1, sum: 1 }));
    let question = |what, fill: &dyn Fn(&mut Packet)| {
        let mut packet = Packet::new(NodeId(0));
        fill(&mut packet);
        (what, packet)
    };
    vec![
        question("nothing", &|_| {}),
        question("ping", &|packet| packet.probe.ping = Some(7)),
        question("another view", &|packet| {
            packet.probe.ping = Some(7);
            packet.digest = Some(7);
        }),
        question("challenge", &|packet| packet.challenge = Some(7)),
        question("hello", &|packet| {
            packet.meeting.greeting = Some(Greeting::Hello);
        }),
        question("events", &|packet| packet.events.ranges = empty()),
        question("members", &|packet| packet.members.ranges = empty()),
        question("entries", &|packet| packet.entries.ranges = empty()),
        question("fingerprints", &|packet| {
            packet.events.ranges = other();
            packet.entries.ranges = other();
        }),
        question("a span", &|packet| {
            packet.entries.want_span = Some(Span {
                lo: LOWEST,
                hi: HIGHEST,
            });
        }),
        question("rumors", &|packet| packet.gossip.pull = vec![told.clone()]),
    ]
}
