//! Answering: checks that a reachable member is never reported as failed. The second check is about
//! a member that still runs at its listed address: no node is allowed to replace ("supersede") this
//! member.
//!
//! The first check begins when the time `SETTLED` has passed after the end of the last fault. By
//! then, earlier suspicions have either timed out or been refuted. If only one node suspects a
//! member, the suspicion timeout can be longer than `SETTLED`. But this node probes the member in
//! every round, so a reachable member soon learns of the suspicion and refutes it.

use std::time::Duration;

use dui_core::{Event, ForgetReason, Member};

use super::rule::{Check, Truth};
use crate::world::{News, World};

/// The longest time that a live member needs to refute a suspicion after the last fault. The value
/// is the maximum suspicion timeout for up to 1,000 members, plus the time for three probes.
const SETTLED: Duration = Duration::from_millis(6_400 + 3_000);
/// How long a node remembers that a member has claimed an address. If another member takes the
/// address during this time, the node might wrongly remove the new owner as superseded. So after a
/// member starts or moves, the checker tolerates `Superseded` until `CLAIM_KEPT` has passed.
const CLAIM_KEPT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Answering;

impl Check for Answering {
    fn rule(&self) -> &'static str {
        "answering"
    }

    fn hear(&mut self, world: &World, truth: &Truth, news: &News) -> Result<(), String> {
        let now = world.now();
        match &news.event {
            Event::MemberFailed(member)
                if truth.calm_for(now) >= SETTLED && lived_for(world, truth, member) >= SETTLED =>
            {
                Err(format!(
                    "{} fails {}, which answers",
                    news.place, member.name
                ))
            }
            Event::MemberForgotten {
                member,
                reason: ForgetReason::Superseded,
            } if lives_at_its_address(world, truth, member)
                && lived_for(world, truth, member) >= CLAIM_KEPT =>
            {
                Err(format!(
                    "{} says that another lives where {} does",
                    news.place, member.name
                ))
            }
            _ => Ok(()),
        }
    }
}

/// Finds the process for this incarnation of `member`, and returns the time since its start.
/// Returns zero if this process is not running.
fn lived_for(world: &World, truth: &Truth, member: &Member) -> Duration {
    let hosts = world.hosts().iter().enumerate();
    let lives = hosts.filter(|(_, host)| host.id == member.id && host.runs() && !host.is_leaving());
    let since = lives.filter_map(|(place, _)| truth.started.get(&place));
    let of_this_life = since.filter(|(_, incarnation)| member.incarnation >= *incarnation);
    let lived = of_this_life.map(|(since, _)| world.now() - *since);
    lived.min().unwrap_or_default()
}

fn lives_at_its_address(world: &World, truth: &Truth, member: &Member) -> bool {
    world.at(member.address).is_some_and(|place| {
        let host = world.host(place);
        let moved = truth.moved.get(&place);
        let settled = moved.is_none_or(|moved| world.now() - *moved >= CLAIM_KEPT);
        host.id == member.id && host.address == host.outer && settled
    })
}
