//! Table: the member list of this node, and the state of each member.
//!
//! If there are two records for one id, the record with the higher incarnation wins at once. Within
//! one incarnation, a state can change only from alive to suspect, and from there to failed or
//! left. Only the member itself can make its state alive again, by announcing a higher incarnation.
//! The one exception is an incarnation from the [future](super::future).
//!
//! A member is *live* if it is alive or suspect. The live members form the *view*, and are sorted
//! by id. Each live member has a hash of its id and incarnation. The fingerprint of the view is the
//! sum of these hashes. So suspicions do not change the fingerprint, and nodes with the same view
//! have the same fingerprint.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use rand_chacha::ChaCha12Rng;
use rand_core::Rng;

use super::addresses::Addresses;
use super::entry::{Entry, is_live};
use super::story::{Fact, Line};
use crate::clock::Now;
use crate::id::{Incarnation, NodeId};
use crate::reconcile::{self, Fingerprint, Key};
use crate::types::MemberState;
use crate::wire::{MemberInfo, MemberRecord, member_key, member_of_key};

/// Maximum number of interned version strings. A cluster runs only a few versions of dui at once,
/// even during an upgrade.
const VERSIONS_SHARED: usize = 8;

/// All members, including this node.
#[derive(Debug)]
pub(crate) struct Table {
    me: NodeId,
    /// Ids of live members, sorted. At the same index, `hashes` has the hash of the member's id and
    /// incarnation, and `entries` has the member's entry.
    live: Vec<NodeId>,
    hashes: Vec<u64>,
    #[expect(
        clippy::vec_box,
        reason = "an insertion moves 8 bytes for each member behind it, not 168"
    )]
    entries: Vec<Box<Entry>>,
    /// Members that have failed or left.
    gone: BTreeMap<NodeId, Box<Entry>>,
    addresses: Addresses,
    /// Sum of `hashes`.
    fingerprint: u64,
    departures: u64,
    changes: Vec<Change>,
    versions: Vec<Arc<str>>,
}

/// A member has become alive, or is no longer alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Joined(NodeId),
    Gone(NodeId),
}

impl Table {
    /// Starts with this node as the only member.
    pub(super) fn new(now: Now, me: MemberInfo) -> Self {
        let mut table = Self {
            me: me.id,
            live: Vec::new(),
            hashes: Vec::new(),
            entries: Vec::new(),
            gone: BTreeMap::new(),
            addresses: Addresses::default(),
            fingerprint: 0,
            departures: 0,
            changes: Vec::new(),
            versions: Vec::new(),
        };
        table.put(now, me);
        table
    }

    // --- getters ---

    /// The id of this node.
    pub(super) fn me(&self) -> NodeId {
        self.me
    }

    /// This node's own record, which it announces to other nodes.
    pub(super) fn myself(&self) -> &MemberInfo {
        let entry = self.get(self.me);
        &entry.expect("the own entry is never removed").info
    }

    pub(crate) fn get(&self, id: NodeId) -> Option<&Entry> {
        match self.live.binary_search(&id) {
            Ok(place) => Some(&self.entries[place]),
            Err(_) => self.gone.get(&id).map(Box::as_ref),
        }
    }

    /// Finds the member whose id begins with the first 8 bytes of `id`. Returns `None` if
    /// there is no such member, or more than one.
    pub(crate) fn by_prefix(&self, id: NodeId) -> Option<NodeId> {
        let mut same = self.between(id, NodeId(id.0 | u128::from(u64::MAX)));
        same.next()
            .filter(|_| same.next().is_none())
            .map(|entry| entry.info.id)
    }

    /// All members: first the live ones, sorted by id, then the others, sorted
    /// by id.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.entries
            .iter()
            .chain(self.gone.values())
            .map(|entry| &**entry)
    }

    /// Members that have failed or left, sorted by id.
    pub(crate) fn gone(&self) -> impl Iterator<Item = &Entry> {
        self.gone.values().map(Box::as_ref)
    }

    pub(crate) fn len(&self) -> usize {
        self.live.len() + self.gone.len()
    }

    /// Ids of live members, sorted.
    pub(crate) fn live(&self) -> &[NodeId] {
        &self.live
    }

    /// A counter that grows whenever a member changes its address, fails, leaves or is removed. If
    /// the counter is unchanged, every member that was live is still live at the same address.
    pub(crate) fn departures(&self) -> u64 {
        self.departures
    }

    /// The fingerprint of the view.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// Members at this address, except `id`.
    pub(crate) fn others_at(&self, address: SocketAddr, id: NodeId) -> Vec<NodeId> {
        let others = self.at(address).map(|entry| entry.info.id);
        others.filter(|other| *other != id).collect()
    }

    /// Whether any member is listed at this address, in any state.
    pub(crate) fn is_listed_at(&self, address: SocketAddr) -> bool {
        self.at(address).next().is_some()
    }

    /// A live member at this address.
    pub(crate) fn live_at(&self, address: SocketAddr) -> Option<&Entry> {
        self.at(address).find(|entry| entry.is_live())
    }

    /// Returns a member at this address that is marked as failed, but whose crash is not proven.
    pub(crate) fn silent_at(&self, address: SocketAddr) -> Option<NodeId> {
        let silent = |entry: &&Entry| entry.state == MemberState::Failed && !entry.is_crashed();
        self.at(address).find(silent).map(|entry| entry.info.id)
    }

    /// Returns the member's record if the member is a suspect. The record is sent with a
    /// ping, so that the member learns of the suspicion.
    pub(super) fn accused(&self, id: NodeId) -> Option<MemberRecord> {
        let entry = self.get(id)?;
        let state = entry.state;
        (state == MemberState::Suspect).then(|| MemberRecord {
            info: entry.info.clone(),
            state,
        })
    }

    /// Returns `count` random live members. Excludes this node, and every member for which `skip`
    /// returns `true`.
    pub(super) fn sample(
        &self,
        count: usize,
        rng: &mut ChaCha12Rng,
        mut skip: impl FnMut(NodeId) -> bool,
    ) -> Vec<NodeId> {
        let live = &self.live;
        let mut found = Vec::with_capacity(count.min(live.len()));
        // A Fisher–Yates shuffle. It stores only the indices that were swapped.
        let mut swapped: BTreeMap<usize, usize> = BTreeMap::new();
        for place in 0..live.len() {
            if found.len() == count {
                break;
            }
            let pick = place + (rng.next_u64() % (live.len() - place) as u64) as usize;
            let here = swapped.get(&place).copied().unwrap_or(place);
            let drawn = swapped.insert(pick, here).unwrap_or(pick);
            let id = live[drawn];
            if id != self.me && !skip(id) {
                found.push(id);
            }
        }
        found
    }

    // --- commands ---

    /// Returns a member's entry for modification. Change only fields that do not affect the view.
    /// To change the state, incarnation or address, use [`Table::set_state`] or [`Table::put`].
    pub(crate) fn get_mut(&mut self, id: NodeId) -> Option<&mut Entry> {
        match self.live.binary_search(&id) {
            Ok(place) => Some(&mut self.entries[place]),
            Err(_) => self.gone.get_mut(&id).map(Box::as_mut),
        }
    }

    /// Returns how the list [`Table::live`] has changed since the last call.
    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes)
    }

    /// Adds or updates a member that has announced that it is alive.
    pub(crate) fn put(&mut self, now: Now, mut info: MemberInfo) {
        info.version = self.shared(info.version);
        let (id, address) = (info.id, info.address);
        let before = self.get(id).map(|entry| entry.info.address);
        if before != Some(address) {
            if let Some(before) = before {
                self.addresses.remove(before, id);
                self.departures += 1;
            }
            self.addresses.insert(address, id);
        }
        match (self.live.binary_search(&id), self.gone.remove(&id)) {
            (Ok(place), _) => {
                self.entries[place].renew(now, info);
                self.rehash(place);
            }
            (Err(place), Some(mut entry)) => {
                entry.renew(now, info);
                self.join(place, entry);
            }
            (Err(place), None) => self.join(place, Box::new(Entry::new(now, info))),
        }
    }

    /// Changes the state of a member. `incarnation` must not be lower than the
    /// current one.
    pub(crate) fn set_state(
        &mut self,
        now: Now,
        id: NodeId,
        incarnation: Incarnation,
        state: MemberState,
    ) {
        match self.live.binary_search(&id) {
            Ok(place) => {
                self.entries[place].set_state(now, incarnation, state);
                if is_live(state) {
                    self.rehash(place);
                } else {
                    let entry = self.part(place);
                    self.gone.insert(id, entry);
                }
            }
            Err(place) => {
                let Some(mut entry) = self.gone.remove(&id) else {
                    return;
                };
                entry.set_state(now, incarnation, state);
                if is_live(state) {
                    self.join(place, entry);
                } else {
                    self.gone.insert(id, entry);
                }
            }
        }
    }

    pub(crate) fn remove(&mut self, id: NodeId) -> Option<Box<Entry>> {
        let entry = match self.live.binary_search(&id) {
            Ok(place) => self.part(place),
            Err(_) => self.gone.remove(&id)?,
        };
        self.addresses.remove(entry.info.address, id);
        Some(entry)
    }

    pub(crate) fn note(&mut self, now: Now, id: NodeId, fact: Fact) {
        let at_ms = now.wall_ms;
        if let Some(entry) = self.get_mut(id) {
            entry.note(Line { at_ms, fact });
        }
    }

    // --- helpers ---

    fn join(&mut self, place: usize, entry: Box<Entry>) {
        let hash = entry.hash();
        self.changes.push(Change::Joined(entry.info.id));
        self.live.insert(place, entry.info.id);
        self.hashes.insert(place, hash);
        self.entries.insert(place, entry);
        self.fingerprint = self.fingerprint.wrapping_add(hash);
    }

    fn part(&mut self, place: usize) -> Box<Entry> {
        self.changes.push(Change::Gone(self.live.remove(place)));
        self.fingerprint = self.fingerprint.wrapping_sub(self.hashes.remove(place));
        self.departures += 1;
        self.entries.remove(place)
    }

    fn rehash(&mut self, place: usize) {
        let hash = self.entries[place].hash();
        let old = std::mem::replace(&mut self.hashes[place], hash);
        self.fingerprint = self.fingerprint.wrapping_sub(old).wrapping_add(hash);
    }

    fn at(&self, address: SocketAddr) -> impl Iterator<Item = &Entry> {
        let candidates = self.addresses.at(address);
        candidates
            .flat_map(|(lowest, highest)| self.between(lowest, highest))
            .filter(move |entry| entry.info.address == address)
    }

    fn between(&self, lowest: NodeId, highest: NodeId) -> impl Iterator<Item = &Entry> {
        let first = self.live.partition_point(|id| *id < lowest);
        let live = self.entries[first..]
            .iter()
            .take_while(move |entry| entry.info.id <= highest);
        let gone = self.gone.range(lowest..=highest).map(|(_, entry)| entry);
        live.chain(gone).map(|entry| &**entry)
    }

    /// Interns a version string, so that all members with the same version share one allocation.
    fn shared(&mut self, version: Arc<str>) -> Arc<str> {
        if let Some(known) = self.versions.iter().find(|known| **known == version) {
            return known.clone();
        }
        if self.versions.len() == VERSIONS_SHARED {
            self.versions.remove(0);
        }
        self.versions.push(version.clone());
        version
    }

    fn key(&self, place: usize) -> Key {
        member_key(self.entries[place].subject())
    }

    fn within(&self, lo: &Key, hi: &Key) -> Range<usize> {
        let (lo_id, hi_id) = (member_of_key(lo).id, member_of_key(hi).id);
        let mut start = self.live.partition_point(|id| *id < lo_id);
        if self.live.get(start) == Some(&lo_id) && self.key(start) < *lo {
            start += 1;
        }
        let mut end = self.live.partition_point(|id| *id <= hi_id);
        if end > 0 && self.live[end - 1] == hi_id && self.key(end - 1) > *hi {
            end -= 1;
        }
        start..end.max(start)
    }
}

/// The set of live members, by id and incarnation.
impl reconcile::Set for Table {
    fn fingerprint(&self, lo: &Key, hi: &Key) -> Fingerprint {
        let hashes = &self.hashes[self.within(lo, hi)];
        Fingerprint {
            count: hashes.len() as u64,
            sum: hashes.iter().fold(0, |sum, hash| sum.wrapping_add(*hash)),
        }
    }

    fn nth(&self, lo: &Key, hi: &Key, n: usize) -> Option<Key> {
        self.within(lo, hi).nth(n).map(|place| self.key(place))
    }

    fn keys(&self, lo: &Key, hi: &Key) -> impl Iterator<Item = Key> {
        self.within(lo, hi).map(|place| self.key(place))
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::tests::info;
    use super::*;
    use crate::clock::Mono;

    fn with(ids: &[u128]) -> Table {
        let now = Now {
            mono: Mono::ZERO,
            wall_ms: 0,
        };
        let mut table = Table::new(now, info(ids[0]));
        for id in &ids[1..] {
            table.put(now, info(*id));
        }
        table
    }

    #[test]
    fn half_an_id_names_a_member_unless_two_share_it() {
        let (ann, bo, twin) = (0xa << 64 | 1, 0xb << 64 | u128::from(u64::MAX), 0xb << 64);
        let half = |id: u128| NodeId(id >> 64 << 64);
        let table = with(&[ann, bo]);
        assert_eq!(table.by_prefix(half(ann)), Some(NodeId(ann)));
        assert_eq!(table.by_prefix(half(bo)), Some(NodeId(bo)));
        assert_eq!(table.by_prefix(NodeId(0xc << 64)), None);
        assert_eq!(with(&[ann, bo, twin]).by_prefix(half(bo)), None);
    }
}
