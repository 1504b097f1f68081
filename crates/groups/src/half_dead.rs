//! Half-dead: some links of a minority lose all messages or the large ones, in one direction or in
//! both. The majority is well connected, so writes must resume while the fault lasts.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::NodeId;
use tokio::time::{sleep, timeout};

use crate::flood::ballast;
use crate::record::Broken;
use crate::waiting::{broken, seat_voters};
use crate::world::World;

const RESUME_MAX: Duration = Duration::from_secs(10);
const TRY_MAX: Duration = Duration::from_millis(800);

pub(crate) async fn happen(world: &World) -> Result<(), Broken> {
    let voters = seat_voters(world).await?;
    let Some(leader) = world.leader() else {
        return Ok(());
    };
    harm(world, leader.id, &voters);
    let resumed = timeout(RESUME_MAX, write(world)).await;
    world.end_trouble();
    resumed.map_err(|_| broken("majority", "writes do not resume within 10 s".to_owned()))
}

fn harm(world: &World, id: NodeId, voters: &BTreeSet<NodeId>) {
    for other in voters.iter().copied().filter(|it| *it != id) {
        let (out, back) = ((id, other), (other, id));
        let (kind, mut trouble) = (world.below(7), world.trouble());
        match kind {
            0 => trouble.cut.extend([out]),
            1 => trouble.cut.extend([back]),
            2 => trouble.cut.extend([out, back]),
            3 => trouble.starved.extend([id]),
            4 => trouble.narrow.extend([out]),
            _ => trouble.narrow.extend([out, back]),
        }
    }
    let trouble = format!("half-dead: {:?}", world.trouble());
    world.tell(&trouble);
}

/// Returns when a large record is committed.
async fn write(world: &World) {
    loop {
        let leaders = world.processes().into_iter().filter(|it| it.leads());
        if let Some(leader) = leaders.max_by_key(|it| it.status().term)
            && let Ok(Ok(_)) = timeout(TRY_MAX, leader.write(ballast(2_000))).await
        {
            return;
        }
        sleep(TRY_MAX / 8).await;
    }
}

#[cfg(test)]
mod tests {
    use dui_raft::simulation::{CopyBug, spawn};

    use super::*;
    use crate::link_tests::{MS, with_leader};
    use crate::trial::{Mistake, found, simulate};
    use crate::world::{FOUNDERS, Trouble};
    use dui_raft::group::Group;
    use tokio::time::Instant;

    #[test]
    fn writes_resume_beside_a_half_dead_leader_unless_it_is_stubborn() {
        let play = |seed: u64, mistake| {
            simulate(10 * seed, mistake, async |world| {
                found(&world).await?;
                happen(&world).await
            })
        };
        (0..30).for_each(|seed| assert_eq!(play(seed, None), Ok(()), "{seed}"));
        let stubborn = Some(Mistake::Copy("", CopyBug::StubbornLeader));
        assert!((0..30).any(|seed| play(seed, stubborn).is_err_and(|it| it.rule == "majority")));
    }

    /// Whether writes resume after the leader's links have become narrow, so many records have got
    /// stuck, and `then` has happened.
    fn resumes(
        bug: Option<CopyBug>,
        stuck: usize,
        then: impl AsyncFnOnce(&Group, &[NodeId]),
    ) -> bool {
        with_leader(2 * MS, bug, async |world, leader| {
            let others = Vec::from_iter(FOUNDERS.into_iter().filter(|it| *it != leader.id));
            world
                .trouble()
                .narrow
                .extend(others.iter().map(|it| (leader.id, *it)));
            for bytes in [2_000].into_iter().chain([1; 20]).take(stuck) {
                _ = timeout(10 * MS, leader.write(ballast(bytes))).await;
            }
            then(&leader.group, &others).await;
            timeout(RESUME_MAX, write(&world)).await.is_ok()
        })
    }

    #[test]
    fn a_narrow_leader_that_is_elected_again_gives_way() {
        let again = async |group: &Group, others: &[NodeId]| {
            _ = group.hand_over(others[0]).await;
            sleep(1_000 * MS).await;
        };
        assert!((1..20).all(|stuck| resumes(None, stuck, again)));
        assert!(!(1..20).all(|stuck| resumes(Some(CopyBug::ProbingLeader), stuck, again)));
    }

    #[test]
    fn a_leader_that_finds_its_links_narrow_hands_over_unless_a_record_is_stuck() {
        for stuck in [0, 1] {
            assert!(resumes(None, stuck, async |group, others| {
                let term = group.watch_status().status().term;
                group.leave_narrow_links(others).await;
                let status = group.watch_status().status();
                assert_eq!(
                    (status.leads, status.term),
                    (stuck == 1, term + 1 - stuck as u64)
                );
            }));
        }
    }

    /// The longest pause of ten writes, which begin `idle` after all messages to the leader have
    /// become late.
    fn longest_pause(bug: Option<CopyBug>, delay: Duration, idle: Duration) -> Duration {
        with_leader(2 * MS, bug, async |world, leader| {
            world.trouble().delayed.insert(leader.id, delay);
            let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
            sleep(idle).await;
            for _ in 0..10 {
                _ = timeout(RESUME_MAX, write(&world)).await;
                (longest, last) = (longest.max(last.elapsed()), Instant::now());
                sleep(100 * MS).await;
            }
            longest
        })
    }

    #[test]
    fn a_leader_whose_answers_come_too_late_is_replaced_before_locks_end() {
        // A lock with the default ttl survives a pause of 4.1 s.
        let pause_max = 4_100 * MS;
        for delay in [400, 700, 900, 1_100, 1_300, 60_000].map(|ms| ms * MS) {
            assert!(
                longest_pause(None, delay, 2_000 * MS) < pause_max,
                "{delay:?}"
            );
            // Renewals of the first election timeout still commit, if their answers come at all.
            let accepted = u32::from(delay < 1_200 * MS) * 750 * MS;
            let pause = longest_pause(None, delay, Duration::ZERO);
            assert!(pause < pause_max + accepted, "{delay:?}: {pause:?}");
        }
        let stubborn = Some(CopyBug::StubbornLeader);
        assert!(longest_pause(stubborn, 900 * MS, Duration::ZERO) >= RESUME_MAX);
    }

    /// The elections within 45 s of a fault and a write of this size.
    fn elections(bug: Option<CopyBug>, bytes: usize, fault: fn(&mut Trouble, NodeId)) -> u64 {
        with_leader(2 * MS, bug, async |world, leader| {
            let term = leader.status().term;
            fault(&mut world.trouble(), leader.id);
            spawn(async move { leader.write(ballast(bytes)).await.is_ok() });
            sleep(45_000 * MS).await;
            world.leader().expect("a leader").status().term - term
        })
    }

    #[test]
    fn a_starved_leader_hands_over_once() {
        let count = |bug| elections(bug, 1, |it, leader| it.starved = [leader].into());
        assert_eq!([None, Some(CopyBug::StubbornLeader)].map(count), [1, 0]);
    }

    #[test]
    fn what_all_managers_suffer_causes_no_election() {
        let check = |bytes, fault| {
            assert_eq!(elections(None, bytes, fault), 0);
            assert_ne!(elections(Some(CopyBug::NervousLeader), bytes, fault), 0);
        };
        check(1, |it, _| it.starved = FOUNDERS.into());
        check(1_000_000, |it, _| {
            it.thin = FOUNDERS.map(|id| (id, 2)).into()
        });
        assert_eq!(elections(None, 1, |it, _| it.sync = Some(2_800 * MS)), 0);
    }
}
