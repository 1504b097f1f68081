//! Rings: choose the members to which a node sends a rumor.
//!
//! Every member has a position on several rings. Each ring sorts the ids by a different hash
//! function. On each of three rings, a node sends a rumor to both of its neighbours, but not back
//! to the sender. So each node sends the rumor five times. The neighbours form a random regular
//! graph of degree six. The graph stays connected even if some members are dead, and its diameter
//! is about log(N) to base 5, for N members. There are six further rings. On each of these rings, a
//! node later sends the rumor's id, without the content, to the next node on the ring (the
//! successor). If the successor lacks the rumor, it requests the rumor.
//!
//! A node stores only its own neighbours on each ring. When a member joins, the node checks whether
//! this member is nearer than a current neighbour. When a neighbour is gone, the node searches the
//! whole member list for a replacement.

use crate::id::NodeId;
use crate::tuning::Tuning;

/// Number of rings on which the first rumor of a new node (an *arrival*) is sent.
const FEW_RINGS: usize = 2;

/// The neighbours of this node on each ring.
#[derive(Debug)]
pub(crate) struct Rings {
    me: NodeId,
    /// This node's neighbours on each ring. The first `full_rings` rings are for complete rumors,
    /// which go to both neighbours. The remaining rings are for rumor ids, which go only to the
    /// successor.
    next: Vec<Next>,
    full_rings: usize,
    /// Number of live members at the last call of [`Rings::look`].
    members: usize,
    /// Whether a neighbour has failed or left since the last search for neighbours.
    outdated: bool,
    full: Vec<NodeId>,
    /// How many members at the start of `full` are neighbours on the first
    /// [`FEW_RINGS`] rings.
    few: usize,
}

impl Rings {
    /// The rings of a node that knows no member yet.
    pub(crate) fn new(me: NodeId, tuning: &Tuning) -> Self {
        Self {
            me,
            next: vec![Next::default(); tuning.full_rings + tuning.repair_rings],
            full_rings: tuning.full_rings,
            members: 0,
            outdated: false,
            full: Vec::new(),
            few: 0,
        }
    }

    /// Handles a member that has become alive. On each ring, the member replaces the
    /// current neighbour if the member is nearer to this node.
    pub(crate) fn joined(&mut self, id: NodeId) {
        let mut nearer = false;
        for (ring, next) in self.next.iter_mut().enumerate() {
            nearer |= next.consider(ring, self.me, id) && ring < self.full_rings;
        }
        if nearer {
            self.list_full();
        }
    }

    /// Records that a member is no longer alive. If the member was a neighbour, the next call of
    /// `look` finds a replacement.
    pub(crate) fn gone(&mut self, id: NodeId) {
        self.outdated |= self.next.iter().any(|next| next.has(id));
    }

    /// Searches for new neighbours if a neighbour is gone. `live` contains the ids of the
    /// live members.
    pub(crate) fn look(&mut self, live: &[NodeId]) {
        self.members = live.len();
        if !self.outdated {
            return;
        }
        self.outdated = false;
        self.next.fill(Next::default());
        for id in live {
            for (ring, next) in self.next.iter_mut().enumerate() {
                next.consider(ring, self.me, *id);
            }
        }
        self.list_full();
    }

    /// Number of live members at the last call of [`Rings::look`], including
    /// this node.
    pub(crate) fn members(&self) -> usize {
        self.members
    }

    /// The members to which this node sends complete rumors. The list has at most six members, and
    /// no duplicates. These members also send their rumors to this node.
    pub(crate) fn full(&self) -> &[NodeId] {
        &self.full
    }

    /// The neighbours on the first two rings, at most four. The first rumor of a new node is sent
    /// only to these neighbours.
    pub(crate) fn few(&self) -> &[NodeId] {
        &self.full[..self.few]
    }

    /// Returns the member that receives a rumor's id in the given step of the repair phase. (The
    /// repair phase delivers rumors that members have missed.) Each step uses a different ring. The
    /// first step is 0.
    pub(crate) fn repair(&self, step: usize) -> Option<NodeId> {
        self.next
            .get(self.full_rings + step)?
            .after
            .map(|(_, id)| id)
    }

    fn list_full(&mut self) {
        self.full.clear();
        for (ring, next) in self.next[..self.full_rings].iter().enumerate() {
            for (_, id) in next.before.into_iter().chain(next.after) {
                if !self.full.contains(&id) {
                    self.full.push(id);
                }
            }
            if ring < FEW_RINGS {
                self.few = self.full.len();
            }
        }
    }
}

/// The predecessor and the successor on one ring, each with its distance.
#[derive(Clone, Copy, Debug, Default)]
struct Next {
    before: Option<(u64, NodeId)>,
    after: Option<(u64, NodeId)>,
}

impl Next {
    /// Makes a member a neighbour if it is nearer than the current neighbour.
    /// Returns `true` if the member became a neighbour.
    fn consider(&mut self, ring: usize, me: NodeId, id: NodeId) -> bool {
        if id == me {
            return false;
        }
        let ahead = place(ring, id).wrapping_sub(place(ring, me));
        let behind = ahead.wrapping_neg();
        let nearer =
            |held: Option<(u64, NodeId)>, way: u64| held.is_none_or(|(nearest, _)| way < nearest);
        let (is_after, is_before) = (nearer(self.after, ahead), nearer(self.before, behind));
        if is_after {
            self.after = Some((ahead, id));
        }
        if is_before {
            self.before = Some((behind, id));
        }
        is_after || is_before
    }

    fn has(&self, id: NodeId) -> bool {
        let is = |held: Option<(u64, NodeId)>| held.is_some_and(|(_, held)| held == id);
        is(self.before) || is(self.after)
    }
}

/// The position of an id on a ring: a hash of the id, made with the finalizer
/// of MurmurHash3.
fn place(ring: usize, id: NodeId) -> u64 {
    let mut z = (id.0 as u64) ^ ((id.0 >> 64) as u64).rotate_left(32);
    z ^= (ring as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    z = (z ^ (z >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    z ^ (z >> 33)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn town(size: u128) -> Vec<NodeId> {
        (1..=size)
            .map(|n| NodeId(n * 0x1234_5678_9abc_def1))
            .collect()
    }

    fn rings_of(who: NodeId, live: &[NodeId]) -> Rings {
        let mut rings = Rings::new(who, &Tuning::default());
        for id in live {
            rings.joined(*id);
        }
        rings
    }

    fn full_neighbours(who: NodeId, live: &[NodeId]) -> Vec<NodeId> {
        rings_of(who, live).full
    }

    /// Spreads a rumor from the first node, over the rings that carry complete rumors. Returns the
    /// number of nodes reached, and the number of hops.
    fn flood(live: &[NodeId], dead: &BTreeSet<NodeId>) -> (usize, usize) {
        let mut reached = BTreeSet::from([live[0]]);
        let mut front = vec![live[0]];
        let mut hops = 0;
        while !front.is_empty() {
            let mut next = Vec::new();
            for id in front {
                for to in full_neighbours(id, live) {
                    if !dead.contains(&to) && reached.insert(to) {
                        next.push(to);
                    }
                }
            }
            front = next;
            hops += 1;
        }
        (reached.len(), hops)
    }

    #[test]
    fn a_rumor_reaches_everybody_in_few_hops() {
        for size in [2, 3, 10, 100, 1_024] {
            let live = town(size);
            let (reached, hops) = flood(&live, &BTreeSet::new());
            assert_eq!(reached, live.len());
            assert!(hops <= 9, "{hops} hops at {size}");
        }
    }

    #[test]
    fn two_percent_unknown_dead_cut_nobody_off() {
        let live = town(1_000);
        for round in 0..20 {
            let dead: BTreeSet<_> = live.iter().skip(1 + round).step_by(50).copied().collect();
            let (reached, _) = flood(&live, &dead);
            assert_eq!(reached, live.len() - dead.len(), "round {round}");
        }
    }

    #[test]
    fn who_looks_again_only_when_a_neighbour_goes_knows_the_same_as_who_always_does() {
        let mut live = town(60);
        let (me, mut rings) = (live[7], rings_of(live[7], &live));
        let mut looks = 0;
        for step in 0..50 {
            let gone = live.remove((step * 7) % live.len());
            if gone == me {
                live.push(me);
                continue;
            }
            rings.gone(gone);
            looks += usize::from(rings.outdated);
            rings.look(&live);
            let fresh = rings_of(me, &live);
            assert_eq!(rings.full, fresh.full, "step {step}");
            for step in 0..6 {
                assert_eq!(rings.repair(step), fresh.repair(step));
            }
        }
        assert!(looks > 0 && looks < 50, "{looks} looks");
    }

    #[test]
    fn neighbourhood_is_mutual() {
        let live = town(50);
        for id in &live {
            for other in full_neighbours(*id, &live) {
                assert!(full_neighbours(other, &live).contains(id));
            }
        }
    }

    #[test]
    fn a_small_town_has_no_neighbour_twice() {
        let live = town(3);
        assert_eq!(full_neighbours(live[0], &live).len(), 2);
        assert!(full_neighbours(live[0], &live[..1]).is_empty());
    }
}
