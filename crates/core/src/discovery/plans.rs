//! Plans: the next scheduled step for each address, and the time when it is due.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::clock::Mono;

/// Maximum number of addresses with a plan.
const PLANS_MAX: usize = 1_024;

/// Plans, indexed by address and by time.
#[derive(Debug)]
pub(super) struct Plans<Plan> {
    by_address: BTreeMap<SocketAddr, (Mono, Plan)>,
    by_time: BTreeSet<(Mono, SocketAddr)>,
}

impl<Plan> Default for Plans<Plan> {
    fn default() -> Self {
        Self {
            by_address: BTreeMap::new(),
            by_time: BTreeSet::new(),
        }
    }
}

impl<Plan> Plans<Plan> {
    pub(super) fn get(&self, address: SocketAddr) -> Option<&Plan> {
        self.by_address.get(&address).map(|(_, plan)| plan)
    }

    /// Adds a plan, which replaces an earlier plan for this address. If there
    /// are too many plans, the new plan is dropped.
    pub(super) fn insert(&mut self, address: SocketAddr, at: Mono, plan: Plan) {
        if self.by_address.len() < PLANS_MAX || self.by_address.contains_key(&address) {
            self.remove(address);
            self.by_address.insert(address, (at, plan));
            self.by_time.insert((at, address));
        }
    }

    pub(super) fn remove(&mut self, address: SocketAddr) -> Option<Plan> {
        let (at, plan) = self.by_address.remove(&address)?;
        self.by_time.remove(&(at, address));
        Some(plan)
    }

    /// When the first plan is due.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes and returns the plans that are due now.
    pub(super) fn take_due(&mut self, now: Mono) -> Vec<(SocketAddr, Plan)> {
        let mut due = Vec::new();
        while let Some((at, address)) = self.by_time.first().copied()
            && at <= now
        {
            due.extend(self.remove(address).map(|plan| (address, plan)));
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(n: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, (n >> 8) as u8, n as u8], 7781))
    }

    #[test]
    fn an_address_has_one_plan_and_each_comes_in_its_turn() {
        let mut plans = Plans::default();
        plans.insert(at(1), Mono::from_secs(3), "late");
        plans.insert(at(2), Mono::from_secs(2), "second");
        plans.insert(at(1), Mono::from_secs(1), "first");
        assert_eq!(plans.deadline(), Some(Mono::from_secs(1)));
        let due = plans.take_due(Mono::from_secs(5));
        assert_eq!(due, [(at(1), "first"), (at(2), "second")]);
        assert_eq!(plans.deadline(), None);
    }

    #[test]
    fn plans_are_bounded() {
        let mut plans = Plans::default();
        for n in 0..2 * PLANS_MAX as u16 {
            plans.insert(at(n), Mono::ZERO, ());
        }
        assert_eq!(plans.take_due(Mono::ZERO).len(), PLANS_MAX);
    }
}
