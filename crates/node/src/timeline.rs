//! Timeline: the latest changes of the members and of the leader, as this node has seen them.
//!
//! The [history](crate::history) has these changes too, but a busy client pushes them out of it
//! within seconds. The timeline has a ring of its own, which only these changes enter. The changes
//! of instances have a second one.

use std::collections::{BTreeSet, VecDeque};

use dui_core::{Event, Member, NodeId, Role};

use crate::clock;
use crate::managers::LeaderStatus;

/// How many events each ring keeps.
const EVENTS_MAX: usize = 512;

/// A change of a member, of the leader or of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimelineEvent {
    /// The number of the event. After each start of the node, the numbers begin at 1.
    pub sequence: u64,
    /// When this node saw the change, by its wall clock, in ms since the Unix epoch.
    pub at_ms: u64,
    /// `joined`, `alive`, `suspect`, `failed`, `left`, `forgotten`, `leader` or `no_leader`; or
    /// `instance_` with `passing`, `warning`, `critical` or `removed`.
    pub kind: &'static str,
    /// The id and the name of the member. `None` for `no_leader`.
    pub member: Option<(NodeId, String)>,
    /// The service, if the change is that of an instance. `member` is then its node.
    #[doc(hidden)]
    pub service: Option<String>,
    /// More about the change, for people.
    pub detail: String,
}

#[derive(Debug, Default)]
pub(crate) struct Timeline {
    events: VecDeque<TimelineEvent>,
    of_instances: VecDeque<TimelineEvent>,
    sequence: u64,
    /// The members that have had an event. Any other member that becomes alive has joined.
    members: BTreeSet<NodeId>,
    /// The cluster id, the term and the id of the leader, while there is one.
    leader: Option<(u128, u64, NodeId)>,
    /// The newest event of the history when `leader` was read.
    leader_read_at: u64,
}

impl Timeline {
    pub(crate) fn events(&self) -> Vec<TimelineEvent> {
        let mut all: Vec<_> = self
            .events
            .iter()
            .chain(&self.of_instances)
            .cloned()
            .collect();
        all.sort_by_key(|it| it.sequence);
        all
    }

    pub(crate) fn note_instance(
        &mut self,
        kind: &'static str,
        node: (NodeId, String),
        service: Option<String>,
        detail: String,
    ) {
        let event = TimelineEvent {
            service,
            ..self.next(kind, Some(node), detail)
        };
        keep(&mut self.of_instances, event);
    }

    /// Notes an event of the core, if it is about a member.
    pub(crate) fn note(&mut self, event: &Event) {
        let (kind, member) = match event {
            Event::MemberAlive(member) if self.members.contains(&member.id) => ("alive", member),
            Event::MemberAlive(member) => ("joined", member),
            Event::MemberSuspect(member) => ("suspect", member),
            Event::MemberFailed(member) => ("failed", member),
            Event::MemberLeft(member) => ("left", member),
            Event::MemberForgotten { member, reason } => {
                self.members.remove(&member.id);
                return self.push("forgotten", Some(member), reason.as_str().into());
            }
            _ => return,
        };
        self.members.insert(member.id);
        let role = match member.role {
            Role::Manager => "manager",
            Role::Worker => "worker",
        };
        self.push(kind, Some(member), format!("{role} at {}", member.address));
    }

    /// Notes the leader, if it has changed. `read_at` is the newest event that `status` reflects.
    pub(crate) fn note_leader(&mut self, status: &LeaderStatus, read_at: u64) {
        // Threads read the leader concurrently. A late, older status must not undo a newer one.
        if read_at < self.leader_read_at {
            return;
        }
        self.leader_read_at = read_at;
        let led = status.leader.as_ref().zip(status.news.as_ref());
        let leader = led.map(|(member, news)| (news.cluster_id, news.term, member.id));
        if std::mem::replace(&mut self.leader, leader) == leader {
            return;
        }
        match led {
            Some((member, news)) => {
                self.push("leader", Some(member), format!("term {}", news.term))
            }
            None => self.push("no_leader", None, status.why.clone().unwrap_or_default()),
        }
    }

    fn push(&mut self, kind: &'static str, member: Option<&Member>, detail: String) {
        let event = self.next(kind, member.map(|it| (it.id, it.name.to_string())), detail);
        keep(&mut self.events, event);
    }

    fn next(
        &mut self,
        kind: &'static str,
        member: Option<(NodeId, String)>,
        detail: String,
    ) -> TimelineEvent {
        self.sequence += 1;
        TimelineEvent {
            sequence: self.sequence,
            at_ms: clock::wall_ms(),
            kind,
            member,
            service: None,
            detail,
        }
    }
}

fn keep(ring: &mut VecDeque<TimelineEvent>, event: TimelineEvent) {
    if ring.len() == EVENTS_MAX {
        ring.pop_front();
    }
    ring.push_back(event);
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_core::{ForgetReason, Incarnation, LeaderNews, MemberState, MessageCounter, RunId};

    use super::*;
    use crate::managers::LeaderState;

    fn ann() -> Member {
        Member {
            id: NodeId(1),
            run: RunId(1),
            name: "ann".parse().unwrap(),
            role: Role::Manager,
            address: "127.0.0.1:7781".parse().unwrap(),
            state: MemberState::Alive,
            crashed: false,
            incarnation: Incarnation(1),
            messages: MessageCounter(0),
            version: "0.1.0".into(),
            rtt: None,
            since_ms: 0,
        }
    }

    fn led(term: Option<u64>) -> LeaderStatus {
        LeaderStatus {
            state: term.map_or(LeaderState::Electing, |_| LeaderState::Led),
            leader: term.map(|_| ann()),
            news: term.map(|term| LeaderNews {
                cluster_id: 1,
                revision: 1,
                leader: NodeId(1),
                term,
                elected_at: 1,
                view: 1,
                voters: Vec::new(),
                ephemeral: true,
            }),
            why: None,
        }
    }

    fn kinds(timeline: &Timeline) -> Vec<&str> {
        timeline.events.iter().map(|it| it.kind).collect()
    }

    #[test]
    fn a_member_joins_once_unless_it_was_forgotten() {
        let mut timeline = Timeline::default();
        let (member, reason) = (ann(), ForgetReason::Reaped);
        for event in [
            Event::MemberAlive(ann()),
            Event::MemberSuspect(ann()),
            Event::MemberAlive(ann()),
            Event::MemberForgotten { member, reason },
            Event::MemberAlive(ann()),
        ] {
            timeline.note(&event);
        }
        let expected = ["joined", "suspect", "alive", "forgotten", "joined"];
        assert_eq!(kinds(&timeline), expected);
    }

    #[test]
    fn only_a_change_of_the_leader_is_an_event_and_a_late_status_is_none() {
        let mut timeline = Timeline::default();
        let read = [None, Some(1), Some(1), None, None, Some(2), Some(3)];
        for (read_at, term) in (0..).zip(read) {
            timeline.note_leader(&led(term), read_at);
        }
        timeline.note_leader(&led(None), 4);
        let expected = ["leader", "no_leader", "leader", "leader"];
        assert_eq!(kinds(&timeline), expected);
    }

    #[test]
    fn the_oldest_events_make_room() {
        let mut timeline = Timeline::default();
        for _ in 0..EVENTS_MAX + 2 {
            timeline.note(&Event::MemberAlive(ann()));
        }
        assert_eq!(timeline.events.len(), EVENTS_MAX);
        for _ in 0..2 * EVENTS_MAX {
            timeline.note_instance(
                "instance_removed",
                (NodeId(1), "ann".into()),
                None,
                String::new(),
            );
        }
        let all = timeline.events();
        assert_eq!((all.len(), all[0].sequence), (2 * EVENTS_MAX, 3));
    }
}
