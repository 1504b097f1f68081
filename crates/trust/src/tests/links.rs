//! Links: hosts that can send requests to the leader, while the leader cannot call them.

use std::time::Duration;

use dui_core::{Mono, NodeId, Now};
use dui_kv::roster::TokenList;
use dui_sim::Place;
use prost::Message;

use super::cluster::{Cluster, HEIR, NAMES, WORKERS};
use crate::host::follower::{Follower, Output};
use crate::rollout::notice::{Confirmation, Notice};

impl Cluster {
    /// Gives most workers, and perhaps one voter, a fault that leaves their requests a way.
    pub(super) fn cut_from_leader(&mut self) {
        let leader = self.leader().unwrap();
        let is_older = self.dice.below(2) == 0;
        (0..HEIR).for_each(|it| self.hosts[it].is_no_proxy = is_older);
        // Without a proxy, a host confirms nothing that it cannot send to the leader directly.
        let kinds = if is_older { 3..5 } else { 0..5 };
        for place in [(leader + 1) % HEIR]
            .into_iter()
            .chain(WORKERS..NAMES.len())
        {
            let (leader, host) = (NAMES[leader], NAMES[place]);
            let kind = kinds.start + self.dice.below(kinds.end - kinds.start);
            match kind {
                0 => _ = self.town.cut(leader, host),
                1 => _ = self.town.cut_one_way(leader, host),
                2 => _ = self.town.cut_one_way(host, leader),
                _ => {}
            }
            self.hosts[place].is_walled = place >= WORKERS && self.dice.below(2) == 0;
        }
    }

    /// A worker replaces the notice by noise, or by one of an edition that does not exist.
    pub(super) fn forge_notice(&mut self, place: Place) {
        let value = match self.dice.below(2) {
            0 => self.dice.wide().to_be_bytes().into(),
            _ => notice([7; 32], &[], self.dice.draw()),
        };
        self.announce(place, &value);
    }
}

fn notice(edition: [u8; 32], names: &[u32], count: u64) -> Vec<u8> {
    let notice = Notice {
        confirmation: Confirmation {
            edition: edition.into(),
            series: 1,
        },
        names: names.into(),
        count,
    };
    notice.encode_to_vec()
}

/// How often a host fetches in a minute in which a notice with these names arrives every 10 ms.
fn fetches_under_a_flood(names: &[u32]) -> usize {
    let (mut follower, mut fetches) = (Follower::<()>::new(Mono::ZERO, None, None), 0);
    for count in 0..6_000 {
        let mono = Duration::from_millis(10 * count);
        follower.handle_notice(mono, NodeId(1), &notice([7; 32], names, count));
        loop {
            match follower.poll(Now { mono, wall_ms: 0 }) {
                Output::Fetch => {
                    fetches += 1;
                    follower.handle_fetched(mono, Some(TokenList::default()));
                }
                Output::Store(_) => follower.handle_stored(mono, true),
                Output::Confirm(_) => panic!("it confirms a forged edition"),
                Output::WakeAt(_) => break,
                Output::Use(_) | Output::Answer(..) => {}
            }
        }
    }
    fetches
}

#[test]
fn a_flood_of_forged_notices_costs_a_fetch_a_second_and_postpones_none() {
    assert!((55..=60).contains(&fetches_under_a_flood(&[1])));
    assert!((55..=60).contains(&fetches_under_a_flood(&[])));
    assert_eq!(fetches_under_a_flood(&[2]), 11);
}
