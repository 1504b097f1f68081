//! Zones: a town whose managers start zone by zone, among crashes, cuts and elections.

use std::collections::{BTreeMap, BTreeSet};

use dui_core::NodeId;

use super::{CALM, Disk, End, Town};
use crate::zones::{Site, Survey};

/// The steps between two surveys of the leader.
const SURVEY: usize = 10;
/// It starts late, so it has no vote at first.
const FAVOURED: u128 = 2;

fn zone_of(id: NodeId) -> u128 {
    id.0 / 100
}

impl Town {
    pub(in super::super) fn live_in_zones(mut self) -> Result<(), String> {
        self.losses = 0;
        for zone in 0..3 + self.chance(2) as u128 {
            for number in 1..=if zone == 0 {
                3
            } else {
                2 + self.chance(2) as u128
            } {
                self.launch(NodeId(100 * zone + 2 * number), Disk::default());
            }
            self.pass_until(CALM, |it| it.rest() == Some(End::Led));
        }
        for _ in 0..20 {
            (0..SURVEY).for_each(|_| self.happen());
            self.pass_until(SURVEY, |_| false);
        }
        self.calm_down();
        if !self.pass_until(3 * CALM, Self::is_spread) {
            self.describe();
            self.complain("a zone keeps a majority, or the leader is elsewhere");
        }
        // With four zones, one more move can be due.
        self.pass_until(10 * SURVEY, |_| false);
        let settled = self.seats();
        if self.pass_until(30 * SURVEY, |it| it.seats() != settled) {
            self.complain("the votes keep moving");
        }
        self.wrong.map_or(Ok(()), Err)
    }

    fn seats(&self) -> Option<(NodeId, BTreeSet<NodeId>)> {
        self.groups
            .values()
            .find_map(|it| Some((it.leader?, it.voters.clone())))
    }

    fn is_spread(&self) -> bool {
        self.seats().is_some_and(|(leader, voters)| {
            let count = |zone| voters.iter().filter(|id| zone_of(**id) == zone).count();
            voters.len() == 5 && (0..4).all(|zone| count(zone) <= 2) && zone_of(leader) == FAVOURED
        })
    }

    fn pass_until(&mut self, steps: usize, is_done: impl Fn(&Self) -> bool) -> bool {
        (0..steps).any(|step| {
            self.moment();
            if step % SURVEY == 0
                && let Some((leader, _)) = self.seats()
            {
                self.survey(leader);
            }
            is_done(self)
        })
    }

    fn survey(&mut self, leader: NodeId) {
        let (mut zones, mut statuses) = (Survey::new(), BTreeMap::new());
        for (id, node) in self
            .nodes
            .iter()
            .filter(|it| !self.cuts.contains(&(leader, *it.0)))
        {
            let (zone, it) = (zone_of(*id), &node.manager);
            zones.insert(
                *id,
                Site {
                    zone: zone.to_string(),
                    is_favoured: zone == FAVOURED,
                    is_fit: node.group.is_some(),
                },
            );
            statuses.insert(*id, it.status());
        }
        if let Some(node) = self.nodes.get_mut(&leader) {
            node.manager.handle_zones(zones, statuses);
        }
    }
}
