//! Links: hosts that can send requests to the leader, while the leader cannot call them.

use std::time::Duration;

use dui_core::{Mono, NodeId, Now};
use dui_kv::roster::TokenList;
use dui_sim::Place;
use prost::Message;

use super::cluster::{Cluster, HEIR, NAMES, Stage, WORKERS};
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

    /// A worker replaces the notice by noise, by one of an edition that does not exist, or by one of
    /// the edition that it has itself.
    pub(super) fn forge_notice(&mut self, place: Place) {
        let value = match (self.dice.below(3), &self.hosts[place].stage) {
            (0, _) => self.dice.wide().to_be_bytes().into(),
            (1, Stage::Running(node)) => notice(node.token_list.edition(), &[], self.dice.draw()),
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

/// How often a host fetches and confirms in a minute in which a notice arrives every 10 ms. The
/// first has the edition `first`, and the others have `rest`.
fn work_under_a_flood(first: [u8; 32], rest: [u8; 32], names: &[u32]) -> (usize, usize) {
    let list = TokenList::default();
    let mut follower = Follower::<()>::new(Mono::ZERO, Some(list.clone().into()), None);
    let (mut fetches, mut confirmations) = (0, 0);
    for count in 0..=6_000 {
        let mono = Duration::from_millis(10 * count);
        if count > 0 {
            let edition = if count == 1 { first } else { rest };
            follower.handle_notice(mono, NodeId(1), &notice(edition, names, count));
        }
        loop {
            match follower.poll(Now { mono, wall_ms: 0 }) {
                Output::Fetch => {
                    fetches += usize::from(count > 0);
                    follower.handle_fetched(mono, Some(list.clone()));
                }
                Output::Store(_) => follower.handle_stored(mono, true),
                Output::Confirm(_) => confirmations += 1,
                Output::WakeAt(_) => break,
                Output::Use(_) | Output::Answer(..) => {}
            }
        }
    }
    (fetches, confirmations)
}

#[test]
fn a_flood_of_forged_notices_costs_a_host_little() {
    let (own, other) = (TokenList::default().edition(), [7; 32]);
    assert_eq!(work_under_a_flood(other, other, &[1]), (16, 0));
    assert_eq!(work_under_a_flood(other, other, &[2]), (11, 0));
    assert_eq!(work_under_a_flood(own, own, &[1]), (0, 60));
    assert_eq!(work_under_a_flood(other, other, &[1; 129]), (0, 0));
}

#[test]
fn notices_of_the_old_edition_cancel_no_fetch() {
    let (old, new) = (TokenList::default().edition(), [7; 32]);
    assert_eq!(work_under_a_flood(new, old, &[1]).0, 1);
    assert_eq!(work_under_a_flood(new, old, &[2]).0, 1);
}
