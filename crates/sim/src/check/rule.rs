//! Rule: the interface of all checkers, and the facts that are available to them.

use std::collections::BTreeMap;

use dui_core::{Event, Incarnation, Member, Mono, NodeId};

use crate::host::{Host, Place};
use crate::world::{News, World};

/// Facts about the history of a run. The checkers cannot read these facts from the `World`.
#[derive(Debug, Default)]
pub struct Truth {
    /// The time at which the last fault ended. `None` while a fault is active.
    pub calm_since: Option<Mono>,
    /// For each host: when its present process started, and with which incarnation.
    pub started: BTreeMap<Place, (Mono, Incarnation)>,
    /// For each host whose running process changed its address: the time of the last change.
    pub moved: BTreeMap<Place, Mono>,
    /// For each host: when its process last resumed, and how long it had been stopped.
    pub woken: BTreeMap<Place, (Mono, Mono)>,
    /// The cluster of every node that ever existed.
    pub clusters: BTreeMap<NodeId, String>,
    /// The last incarnation of each node that left gracefully while no fault was active.
    pub left_calmly: BTreeMap<NodeId, Incarnation>,
}

impl Truth {
    /// The time since the last fault ended. Zero while a fault is active.
    pub fn calm_for(&self, now: Mono) -> Mono {
        self.calm_since.map_or(Mono::ZERO, |since| now - since)
    }
}

/// One rule.
pub(super) trait Check {
    /// The name of the rule.
    fn rule(&self) -> &'static str;

    /// Checks an event that a node reported.
    fn hear(&mut self, _world: &World, _truth: &Truth, _news: &News) -> Result<(), String> {
        Ok(())
    }

    /// Checks the world. The simulation calls this once a second.
    fn look(&mut self, _world: &World, _truth: &Truth) -> Result<(), String> {
        Ok(())
    }

    /// Checks the world at the end of a run. All faults are over, all nodes agree, and each node
    /// has sent one final user event.
    fn end(&mut self, _world: &World, _truth: &Truth) -> Result<(), String> {
        Ok(())
    }
}

/// Returns a string that identifies the cluster of a node. Two nodes are in the
/// same cluster if their strings are equal.
pub fn cluster_of(host: &Host) -> String {
    format!("{}, keys {}", host.cluster, host.keys.describe())
}

/// The member that an event is about. `None` if the event is not about a member.
pub(super) fn subject(event: &Event) -> Option<&Member> {
    match event {
        Event::MemberAlive(member)
        | Event::MemberSuspect(member)
        | Event::MemberFailed(member)
        | Event::MemberLeft(member)
        | Event::MemberForgotten { member, .. } => Some(member),
        _ => None,
    }
}

/// Stores a separate checker state `T` for each process. When a host starts a new process,
/// the state of this host is reset.
#[derive(Debug)]
pub(super) struct PerLife<T>(BTreeMap<Place, (u32, T)>);

impl<T> Default for PerLife<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Default> PerLife<T> {
    pub(super) fn of(&mut self, place: Place, life: u32) -> &mut T {
        let kept = self.0.entry(place).or_default();
        if kept.0 != life {
            *kept = (life, T::default());
        }
        &mut kept.1
    }
}
