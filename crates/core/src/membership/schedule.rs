//! Schedule: chooses the member to probe in each round, so that each member is probed
//! once per round.
//!
//! The view (the list of live members) is sorted by id. In round `r`, the member at index `i`
//! probes the member at index `(i + offset(r)) mod N`. All members with the same view and round use
//! the same offset. So in each round, each member is probed by exactly one other member. In the
//! original SWIM, each node shuffles its member list independently, so by chance some members are
//! not probed for a long time.
//!
//! The offsets are a shuffle of `1..N`. So in `N - 1` rounds, a member probes all other members of
//! the view, each exactly once. This is true even if the members have different views or round
//! numbers. In that case, the result is the same as SWIM's shuffled round robin.
//!
//! Source: SWIM (Das et al., DSN 2002), section 4.3, with a common order for
//! all members.

/// Chooses the member to probe in each round. In one *cycle* of rounds, this node probes all other
/// members, each of them once.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    cycle: u64,
    offsets: Vec<u32>,
}

impl Schedule {
    /// The index of the member to probe in `round`. `mine` is the index of this
    /// node. Returns `None` if there is no other member.
    pub(crate) fn target(&mut self, round: u64, mine: usize, members: usize) -> Option<usize> {
        let others = members.checked_sub(1).filter(|others| *others > 0)?;
        let cycle = round / others as u64;
        if self.offsets.len() != others || self.cycle != cycle {
            self.cycle = cycle;
            self.offsets = shuffled(cycle, others);
        }
        let offset = self.offsets[(round % others as u64) as usize] as usize;
        Some((mine + offset) % members)
    }
}

/// `1..=others`, shuffled in the same order on every member (Fisher–Yates).
fn shuffled(cycle: u64, others: usize) -> Vec<u32> {
    let mut order: Vec<u32> = (1..=others as u32).collect();
    let mut state = cycle ^ (others as u64) << 48;
    for last in (1..others).rev() {
        let pick = split_mix(&mut state) % (last as u64 + 1);
        order.swap(last, pick as usize);
    }
    order
}

/// The random numbers of SplitMix64 (Steele, Lea, Flood, OOPSLA 2014). They are
/// the same on all nodes.
fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut z = *state;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn in_every_round_everybody_is_probed_by_exactly_one_other() {
        for members in [2, 3, 10, 101] {
            for round in 0..300 {
                let targets: BTreeSet<_> = (0..members)
                    .map(|mine| {
                        let target = Schedule::default().target(round, mine, members);
                        let target = target.expect("not alone");
                        assert_ne!(target, mine, "nobody probes itself");
                        target
                    })
                    .collect();
                assert_eq!(targets.len(), members, "round {round} of {members}");
            }
        }
    }

    /// SWIM, section 4.3: a failure is noticed within 2N - 1 rounds.
    #[test]
    fn every_pair_meets_once_in_each_cycle() {
        let members = 23;
        let mut schedule = Schedule::default();
        for cycle in 0..5 {
            let met: BTreeSet<_> = (0..22)
                .map(|step| schedule.target(cycle * 22 + step, 7, members))
                .collect();
            assert_eq!(met.len(), 22);
        }
    }

    #[test]
    fn a_node_alone_probes_nobody() {
        assert_eq!(Schedule::default().target(5, 0, 1), None);
    }
}
