//! Agent: the catalog's state machine on one node.
//!
//! It writes an entry only where its own catalog differs from its own list. That one rule publishes
//! changes, keeps heartbeats silent, and repairs entries that somebody else has written or that have
//! expired.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use dui_core::{Change, Entry, EntryKey, Event, Member, Mono, NodeId, Now};

use crate::catalog::Catalog;
use crate::news::{self, News, statuses};
use crate::owner::{Owner, Saved};
use crate::record::{ENTRY_LIFE, Instance, PREFIX, Status, key_of, place_of};

/// Each node renews its entries up to this much earlier, by its id. Nodes that have started together
/// would otherwise all tell one another in the same second.
const RENEW_SPREAD: Duration = Duration::from_secs(3_600);

/// A write of a shared entry that the node must make.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Publication {
    /// The key of the entry.
    pub key: EntryKey,
    /// The value, with the ttl [`ENTRY_LIFE`]. `None` deletes the entry.
    pub value: Option<Vec<u8>>,
    /// Whether the instance should get requests. If not, no entry is better than the old one.
    pub is_healthy: bool,
}

/// The own instances of a node, and its catalog of all instances.
///
/// Call [`Self::load`] and [`Self::restore`] first. After each input, call [`Self::take_writes`],
/// and [`Self::tick`] at [`Self::deadline`].
#[derive(Debug)]
pub struct Agent {
    me: NodeId,
    /// The instances of this node.
    pub owner: Owner,
    catalog: Catalog,
    renew_at: Mono,
    /// Whether the next writes include the entries that are right.
    renews: bool,
    /// About the instances of other nodes.
    news: VecDeque<(NodeId, News)>,
}

impl Agent {
    /// The agent of the node `me`.
    pub fn new(me: NodeId) -> Self {
        Self {
            me,
            owner: Owner::default(),
            catalog: Catalog::default(),
            renew_at: Mono::ZERO,
            renews: false,
            news: VecDeque::new(),
        }
    }

    #[doc(hidden)]
    pub fn in_zone(mut self, zone: &str) -> Self {
        (self.owner.zone, self.catalog.zone) = (zone.into(), zone.into());
        self
    }

    /// The instances of all nodes.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Whether [`Self::handle_event`] needs this event.
    pub fn wants(event: &Event) -> bool {
        match event {
            Event::SharedChanged { entry, .. } => entry.key().starts_with(PREFIX),
            Event::MemberAlive(_) | Event::MemberSuspect(_) | Event::MemberFailed(_) => true,
            Event::MemberLeft(_) | Event::MemberForgotten { .. } => true,
            _ => false,
        }
    }

    /// Replaces the catalog: at the start, and after events were missed.
    pub fn load(&mut self, now: Now, members: &[Member], entries: &[Entry]) {
        self.owner.set_clock(now);
        self.catalog.clear();
        members
            .iter()
            .for_each(|it| self.catalog.set_member(now, it));
        entries
            .iter()
            .for_each(|it| self.set_entry(it.key(), Some(it.value())));
        let own: Vec<_> = self.owner.slots().collect();
        self.owner.dirty.extend(own);
    }

    /// Takes over the instances of the node's earlier run.
    pub fn restore(&mut self, now: Mono, saved: Saved, has_rebooted: bool) {
        let published = |slot| self.catalog.get((self.me, slot));
        self.owner
            .restore(now, saved, (!has_rebooted).then_some(published));
    }

    /// Follows an event of the node.
    pub fn handle_event(&mut self, now: Now, event: &Event) {
        self.owner.set_clock(now);
        match event {
            Event::MemberAlive(member)
            | Event::MemberSuspect(member)
            | Event::MemberFailed(member)
            | Event::MemberLeft(member) => {
                self.catalog.set_member(now, member);
            }
            Event::MemberForgotten { member, reason } => self.catalog.forget(now, member, *reason),
            Event::SharedChanged { change, entry } => {
                self.set_entry(entry.key(), (*change == Change::Put).then(|| entry.value()));
            }
            _ => {}
        }
    }

    /// Makes [`Self::take_writes`] compare this entry again. Call it after a write that may have
    /// failed, or may have lost against another without an event.
    pub fn check_again(&mut self, key: &EntryKey) {
        self.owner
            .dirty
            .extend(place_of(key.as_str()).map(|(_, slot)| slot));
    }

    /// Whether [`Self::take_writes`] may have something.
    pub fn has_writes(&self) -> bool {
        !self.owner.dirty.is_empty()
    }

    /// The writes that make the node's entries equal to its list.
    pub fn take_writes(&mut self) -> Vec<Publication> {
        let renews = std::mem::take(&mut self.renews);
        let writes = std::mem::take(&mut self.owner.dirty)
            .into_iter()
            .filter_map(|slot| {
                let wanted = self.owner.record(slot);
                wanted.as_ref().inspect(|it| self.owner.tell(slot, it));
                (renews || wanted.as_ref() != self.catalog.get((self.me, slot))).then(|| {
                    Publication {
                        key: key_of(self.me, slot),
                        value: wanted.as_ref().map(Instance::to_value),
                        is_healthy: wanted.is_some_and(|it| it.status() != Status::Critical),
                    }
                })
            });
        writes.collect()
    }

    /// What has happened to instances, each with its node.
    #[doc(hidden)]
    pub fn take_news(&mut self) -> Vec<(NodeId, News)> {
        let own = std::mem::take(&mut self.owner.news).into_iter();
        own.map(|it| (self.me, it))
            .chain(std::mem::take(&mut self.news))
            .collect()
    }

    /// The services that have changed, in lower case. `None` stands for all.
    #[doc(hidden)]
    pub fn take_touched(&mut self) -> Option<BTreeSet<String>> {
        self.catalog.touched.replace(BTreeSet::new())
    }

    /// When [`Self::tick`] is due.
    pub fn deadline(&self) -> Mono {
        let others = [self.owner.deadline(), self.catalog.deadline()];
        others.into_iter().flatten().fold(self.renew_at, Mono::min)
    }

    /// Ends what has run out.
    pub fn tick(&mut self, now: Mono) {
        self.owner.tick(now);
        self.catalog.tick(now);
        if now >= self.renew_at {
            let own: Vec<_> = self.owner.slots().collect();
            let early = Duration::from_secs(self.me.0 as u64 % RENEW_SPREAD.as_secs());
            (self.renew_at, self.renews) = (now + (ENTRY_LIFE / 3 - early), !own.is_empty());
            self.owner.dirty.extend(own);
        }
    }

    fn set_entry(&mut self, key: &str, value: Option<&[u8]>) {
        let Some((node, slot)) = place_of(key) else {
            return;
        };
        let new = value.and_then(Instance::from_value);
        if node == self.me {
            self.owner.dirty.insert(slot);
        } else if let Some(old) = self.catalog.get((node, slot)) {
            let news = match new.as_ref().filter(|new| new.id == old.id) {
                Some(new) => (statuses(new) != statuses(old)).then(|| News::changed(new)),
                None => Some(News::removed(old, "")),
            };
            if let Some(news) = news {
                news::push(&mut self.news, (node, news));
            }
        }
        self.catalog.set_instance((node, slot), new);
    }
}
