//! Notice: tells of an edition by gossip, if the query does not reach a member.
//!
//! A host may be able to call the managers, while no manager can call it. Gossip still reaches it, or
//! it would not count as alive. It then fetches the list and confirms it with requests of its own.
//!
//! Any member can forge or replace a notice. So a notice has no content that a host would use: it
//! only makes the host ask a manager. The leader repeats it while a confirmation is missing.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::{Mono, NodeId};
use prost::Message;

use crate::bugs::{self, Bug};

/// The key of the shared entry.
pub const NOTICE_KEY: &str = "dui/notice";
/// Its ttl.
pub const NOTICE_LIFE: Duration = Duration::from_mins(2);
/// The name of the query in which a member sends its confirmation to the leader.
pub const CONFIRMATION_QUERY: &str = "dui/confirmation";
/// So many names fit into a packet. If more members lack the edition, they are named in turn.
const NAMES_MAX: usize = 128;
/// The pause between two notices doubles. A member of an older release never confirms.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_mins(1);

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Notice {
    /// What the named members send back.
    #[prost(message, required, tag = "1")]
    pub(crate) confirmation: Confirmation,
    /// The low bits of their ids.
    #[prost(fixed32, repeated, tag = "2")]
    pub(crate) names: Vec<u32>,
    /// Makes a repetition differ.
    #[prost(uint64, tag = "3")]
    pub(crate) count: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Confirmation {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) edition: Vec<u8>,
    /// An edition can come again. A confirmation from its first time must not count then.
    #[prost(uint64, tag = "2")]
    pub(crate) series: u64,
}

/// The leader's notices of one edition.
#[derive(Debug)]
pub(super) struct Notices {
    confirmation: Confirmation,
    /// The members that lack the edition and whose query has failed.
    unreached: BTreeSet<NodeId>,
    /// Those of them that a notice has named.
    named: BTreeSet<NodeId>,
    /// The last member that a notice has named.
    cursor: NodeId,
    count: u64,
    last: Option<Mono>,
    pause: Duration,
}

impl Notice {
    /// `None` if no leader can have written it.
    pub(crate) fn read(value: &[u8]) -> Option<Self> {
        let notice = Self::decode(value).ok()?;
        let has_edition = notice.confirmation.edition.len() == size_of::<[u8; 32]>();
        (has_edition && notice.names.len() <= NAMES_MAX).then_some(notice)
    }

    pub(crate) fn names(&self, node: NodeId) -> bool {
        self.names.contains(&name_of(node))
    }
}

impl Notices {
    pub(super) fn new(now: Mono, edition: &[u8]) -> Self {
        Self {
            confirmation: Confirmation {
                edition: edition.into(),
                series: now.as_nanos() as u64,
            },
            unreached: BTreeSet::new(),
            named: BTreeSet::new(),
            cursor: NodeId(0),
            count: 0,
            last: None,
            pause: Duration::ZERO,
        }
    }

    pub(super) fn is_confirmed_by(&self, from: NodeId, payload: &[u8]) -> bool {
        self.named.contains(&from)
            && Confirmation::decode(payload).as_ref() == Ok(&self.confirmation)
    }

    pub(super) fn handle_unreached(&mut self, node: NodeId) {
        if self.unreached.insert(node) {
            self.pause = self.pause.min(PAUSE_MIN);
        }
    }

    pub(super) fn retain(&mut self, is_awaited: impl Fn(NodeId) -> bool) {
        self.unreached.retain(|it| is_awaited(*it));
        self.named.retain(|it| is_awaited(*it));
    }

    /// The value of the next notice, or else its time.
    pub(super) fn poll(&mut self, now: Mono) -> Result<Vec<u8>, Mono> {
        let is_done = bugs::has(Bug::AnnouncesOnce) && self.named == self.unreached;
        if self.unreached.is_empty() || is_done || bugs::has(Bug::OnlyQueries) {
            return Err(Mono::MAX);
        } else if let Some(due) = self.last.map(|it| it + self.pause).filter(|it| *it > now) {
            return Err(due);
        }
        (self.last, self.count) = (Some(now), self.count + 1);
        let later = self.unreached.iter().filter(|it| **it > self.cursor);
        let in_turn = later.chain(self.unreached.range(..=self.cursor));
        let names = Vec::from_iter(in_turn.copied().take(NAMES_MAX));
        self.cursor = names.last().copied().unwrap_or(self.cursor);
        self.named.extend(&names);
        self.pause = match self.named == self.unreached {
            true => (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX),
            false => PAUSE_MIN,
        };
        let notice = Notice {
            confirmation: self.confirmation.clone(),
            names: names.into_iter().map(name_of).collect(),
            count: self.count,
        };
        Ok(notice.encode_to_vec())
    }
}

/// Ids are random. If two are alike here, one member confirms without need.
fn name_of(node: NodeId) -> u32 {
    node.0 as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_members_are_named_in_turn_within_seconds() {
        let (mut notices, all) = (Notices::new(Mono::ZERO, &[7; 32]), (1..=1_000).map(NodeId));
        all.clone().for_each(|it| notices.handle_unreached(it));
        let written = (0..8).filter_map(|at| notices.poll(Mono::from_secs(at)).ok());
        let written = Vec::from_iter(written.filter_map(|it| Notice::read(&it)));
        assert!(
            all.into_iter()
                .all(|id| written.iter().any(|it| it.names(id)))
        );
    }
}
