//! Waking: checks a node that has just resumed after a stall. For one second, the node must not
//! accuse a member just because the node's own probe of this member has failed.

use std::time::Duration;

use dui_core::Event;

use super::rule::{Check, Truth};
use crate::world::{News, World};

/// The shortest stall that a node always notices. A node notices a shorter stall only if its timer
/// expired near the beginning of the stall.
const SLEPT: Duration = Duration::from_millis(2_600);
/// The time after a stall during which the node must not accuse a member.
const QUIET: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Waking;

impl Check for Waking {
    fn rule(&self) -> &'static str {
        "waking"
    }

    fn hear(&mut self, world: &World, truth: &Truth, news: &News) -> Result<(), String> {
        let (Event::MemberSuspect(member) | Event::MemberFailed(member)) = &news.event else {
            return Ok(());
        };
        let Some((woken, slept)) = truth.woken.get(&news.place) else {
            return Ok(());
        };
        let just_woken = *slept >= SLEPT && news.at - *woken < QUIET;
        let host = world.host(news.place);
        let why = host.peer().and_then(|peer| peer.why(member.id));
        let by_itself = why.is_some_and(|why| {
            why.story
                .last()
                .is_some_and(|line| line.by == Some(host.id))
        });
        if just_woken && by_itself {
            return Err(format!("{} woke and accuses {}", host.name, member.name));
        }
        Ok(())
    }
}
