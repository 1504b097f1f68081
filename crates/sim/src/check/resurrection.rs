//! Resurrection: a member that has left never becomes alive again with the same
//! incarnation.
//!
//! A forgotten id never becomes alive again at all. The two rules are checked separately for each
//! node. They apply after this node has reported that the member left or was forgotten.

use std::collections::BTreeMap;

use dui_core::{Event, ForgetReason, Incarnation, NodeId};

use super::rule::{Check, PerLife, Truth};
use crate::world::{News, World};

#[derive(Debug, Default)]
pub(super) struct Resurrection {
    /// The last incarnation of each member that has left. For a forgotten member, the value is
    /// `u64::MAX`, so that the member cannot come back with any incarnation.
    gone: PerLife<BTreeMap<NodeId, Incarnation>>,
}

impl Check for Resurrection {
    fn rule(&self) -> &'static str {
        "resurrection"
    }

    fn hear(&mut self, _: &World, _: &Truth, news: &News) -> Result<(), String> {
        let gone = self.gone.of(news.place, news.life);
        match &news.event {
            Event::MemberLeft(member) => {
                gone.insert(member.id, member.incarnation);
            }
            Event::MemberForgotten {
                member,
                reason: ForgetReason::Operator,
            } => {
                gone.insert(member.id, Incarnation(u64::MAX));
            }
            Event::MemberAlive(member) if gone.get(&member.id) >= Some(&member.incarnation) => {
                return Err(format!(
                    "{} lists {} alive again at incarnation {}",
                    news.place, member.name, member.incarnation.0
                ));
            }
            _ => {}
        }
        Ok(())
    }
}
