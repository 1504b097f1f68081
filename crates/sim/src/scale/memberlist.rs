//! Memberlist: a model of HashiCorp's memberlist on the same network, for comparison.
//!
//! The model implements memberlist's gossip and suspicion protocols, with the defaults for a LAN.
//! Every 200 ms, each node sends its messages to three random nodes. The node sends each message at
//! most 4 ⌈log10(N + 1)⌉ times. Once per second, the node probes the next member of a shuffled
//! list. If no answer arrives within one second, the node suspects that member. A suspicion lasts
//! for 6 · 4 · max(1, log10 N) s. If two more nodes independently suspect the member, the suspicion
//! lasts only 4 · max(1, log10 N) s. The model ignores message sizes, joins and false suspicions.
//!
//! Source: memberlist's config.go, suspicion.go, util.go (v0.5); SWIM (Das et
//! al., DSN 2002); Lifeguard (arXiv:1707.00788).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Figures, Scale};
use crate::dice::Dice;
use crate::network::Network;
use crate::queue::{Ns, Queue};

const GOSSIP_INTERVAL_MS: u64 = 200;
const GOSSIP_NODES: usize = 3;
const RETRANSMIT_MULT: u32 = 4;
const PROBE_INTERVAL_MS: u64 = 1_000;
const SUSPICION_MULT: f64 = 4.0;
const SUSPICION_MAX_MULT: f64 = 6.0;
/// The suspicion timeout falls to its minimum when this many additional nodes suspect the member.
const CONFIRMATIONS: usize = 2;
const MS: Ns = 1_000_000;
const LIMIT: Ns = 300_000 * MS;

/// Simulates events and deaths with memberlist's protocol.
pub fn memberlist(scale: &Scale) -> Figures {
    let mut figures = Figures::of(scale);
    let mut dice = Dice::new(scale.seed ^ 0x3e3b);
    for _ in 0..scale.events {
        let mut model = Model::new(scale, dice.fork());
        model.learn(0, 0, Message::Event);
        let took = model.run(Message::Event, None);
        figures.spread_last.extend(took.last());
        figures.spread.extend(took);
        model
            .sends
            .iter()
            .for_each(|sends| figures.sends.add(*sends));
    }
    for _ in 0..scale.kill {
        let mut model = Model::new(scale, dice.fork());
        // The last node is dead from the beginning.
        let dead = scale.nodes - 1;
        figures.detect.extend(model.run(Message::Dead, Some(dead)));
    }
    figures.sort();
    figures
}

/// A message that nodes pass on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Message {
    Event,
    /// The node with this index suspects the dead node.
    Suspect(usize),
    Dead,
}

#[derive(Debug)]
enum Happening {
    Gossip(usize),
    /// A probe of the dead node got no answer.
    Suspects(usize),
    Arrival(usize, Vec<Message>),
    Timeout(usize),
}

#[derive(Debug, Default)]
struct Node {
    /// The messages that the node forwards, and the number of times that it has sent each message.
    queue: BTreeMap<Message, u32>,
    heard: BTreeSet<Message>,
    suspects_since: Option<Ns>,
}

struct Model {
    network: Network,
    dice: Dice,
    queue: Queue<Happening>,
    nodes: Vec<Node>,
    sends: Vec<u64>,
    transmits_max: u32,
    suspicion_min_ms: f64,
}

impl Model {
    fn new(scale: &Scale, dice: Dice) -> Self {
        let digits = (scale.nodes as f64 + 1.0).log10().ceil() as u32;
        let mut network = Network::default();
        network.latency = scale.latency;
        network.loss_ppm = scale.loss_ppm;
        let mut model = Self {
            network,
            dice,
            queue: Queue::new(),
            nodes: (0..scale.nodes).map(|_| Node::default()).collect(),
            sends: vec![0; scale.nodes],
            transmits_max: RETRANSMIT_MULT * digits,
            suspicion_min_ms: SUSPICION_MULT
                * (scale.nodes as f64).log10().max(1.0)
                * PROBE_INTERVAL_MS as f64,
        };
        for node in 0..scale.nodes {
            let at = model.dice.below(GOSSIP_INTERVAL_MS * MS);
            model.queue.push(at, Happening::Gossip(node));
        }
        model
    }

    /// Returns the times at which the nodes received `wanted`, in ascending order. The publisher of
    /// an event and the dead node are not included.
    fn run(&mut self, wanted: Message, dead: Option<usize>) -> Vec<Duration> {
        let others = self.nodes.len() - 1;
        if let Some(dead) = dead {
            for node in (0..self.nodes.len()).filter(|node| *node != dead) {
                // Choose when this node's probe of the dead node fails. The time depends on the
                // position of the dead node in the shuffled probe list. It also depends on the
                // offset of this node's probe timer.
                let turn = self.dice.below(others as u64);
                let phase = self.dice.below(PROBE_INTERVAL_MS * MS);
                let at = (turn + 1) * PROBE_INTERVAL_MS * MS + phase;
                self.queue.push(at, Happening::Suspects(node));
            }
        }
        let mut took = Vec::new();
        while let Some((now, happening)) = self.queue.pop() {
            if took.len() == others || now > LIMIT {
                break;
            }
            let node = match happening {
                Happening::Gossip(node) => {
                    self.gossip(now, node, dead);
                    continue;
                }
                Happening::Suspects(node) if !self.nodes[node].heard.contains(&Message::Dead) => {
                    self.learn(now, node, Message::Suspect(node));
                    node
                }
                Happening::Suspects(_) => continue,
                Happening::Arrival(node, messages) => {
                    let knew = self.nodes[node].heard.contains(&wanted);
                    for message in messages {
                        self.learn(now, node, message);
                    }
                    if knew {
                        continue;
                    }
                    node
                }
                Happening::Timeout(node) => {
                    if self.nodes[node].heard.contains(&Message::Dead)
                        || self.suspicion_ends(node).is_none_or(|at| at > now)
                    {
                        continue;
                    }
                    self.learn(now, node, Message::Dead);
                    node
                }
            };
            if self.nodes[node].heard.contains(&wanted) {
                took.push(Duration::from_nanos(now));
            }
        }
        took.resize(others, Duration::from_nanos(LIMIT));
        took
    }

    fn learn(&mut self, now: Ns, node: usize, message: Message) {
        let state = &mut self.nodes[node];
        if state.heard.contains(&Message::Dead) || !state.heard.insert(message) {
            return;
        }
        if let Message::Suspect(_) = message {
            let suspicions = state.heard.len();
            // A node counts and forwards at most `1 + CONFIRMATIONS` suspicions.
            if suspicions > 1 + CONFIRMATIONS {
                return;
            }
            state.suspects_since.get_or_insert(now);
            if let Some(at) = self.suspicion_ends(node) {
                self.queue.push(at.max(now), Happening::Timeout(node));
            }
        }
        self.nodes[node].queue.insert(message, 0);
    }

    /// Returns the time at which the suspicion times out on this node. With more accusers,
    /// the timeout falls logarithmically from the maximum to the minimum. The formula is
    /// from memberlist's suspicion.go.
    fn suspicion_ends(&self, node: usize) -> Option<Ns> {
        let state = &self.nodes[node];
        let since = state.suspects_since?;
        let confirmed = state.heard.len().saturating_sub(1).min(CONFIRMATIONS);
        let (min, max) = (
            self.suspicion_min_ms,
            self.suspicion_min_ms * SUSPICION_MAX_MULT,
        );
        let part = (confirmed as f64 + 1.0).ln() / (CONFIRMATIONS as f64 + 1.0).ln();
        let wait_ms = (max - part * (max - min)).max(min);
        Some(since + (wait_ms * MS as f64) as Ns)
    }

    fn gossip(&mut self, now: Ns, node: usize, dead: Option<usize>) {
        self.queue
            .push(now + GOSSIP_INTERVAL_MS * MS, Happening::Gossip(node));
        if dead == Some(node) {
            return;
        }
        for _ in 0..GOSSIP_NODES {
            let to = self.dice.below(self.nodes.len() as u64) as usize;
            let queue = &mut self.nodes[node].queue;
            if to == node || queue.is_empty() {
                continue;
            }
            let messages: Vec<Message> = queue.keys().copied().collect();
            queue.values_mut().for_each(|sent| *sent += 1);
            queue.retain(|_, sent| *sent < self.transmits_max);
            self.sends[node] += messages.len() as u64;
            let packet = self.network.packet(node, to, 100, &mut self.dice);
            if let Some(delay) = packet.filter(|_| dead != Some(to)) {
                self.queue
                    .push(now + delay, Happening::Arrival(to, messages));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values come from another simulator of memberlist's protocol. In that
    /// simulator, the last of 1,024 nodes received the event after 979 to 1,309 ms. No node
    /// sent the event more than 16 times.
    #[test]
    fn an_event_takes_about_a_second_to_the_last_of_a_thousand() {
        let scale = Scale {
            nodes: 1_024,
            events: 20,
            kill: 0,
            ..Scale::default()
        };
        let figures = memberlist(&scale);
        let last = figures.spread_last.last().expect("20 events");
        assert!((900..1_600).contains(&last.as_millis()), "{last:?}");
        assert!(figures.sends.max <= 16);
    }

    /// The test expects no failure report before the minimum suspicion timeout, which is 12 s for
    /// 1,000 nodes.
    #[test]
    fn a_death_is_known_after_the_suspicion_and_not_before() {
        let scale = Scale {
            nodes: 1_000,
            events: 0,
            kill: 3,
            ..Scale::default()
        };
        let detect = memberlist(&scale).detect;
        assert_eq!(detect.len(), 3 * 999);
        assert!(detect[0] > Duration::from_secs(12), "{:?}", detect[0]);
        assert!(detect[detect.len() - 1] < Duration::from_secs(40));
    }
}
