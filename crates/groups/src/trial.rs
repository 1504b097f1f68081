//! Trial: creates a group, causes faults, and waits until the group works again.
//!
//! At the end, the operations of the clients must be linearizable: some sequential order of the
//! operations must give the same answers. All leases must have expired, and all managers must have
//! the same entries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_kv::Store;
use dui_leader::Omission;
use dui_raft::simulation::{Bug, CopyBug, seeded, spawn};
use tokio::runtime::Builder;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::client::{self, KEYS, Wish};
use crate::faults;
use crate::process::{KIND, LeaderBug, Process};
use crate::record::Broken;
use crate::supervisor::supervise;
use crate::theme::Theme;
use crate::waiting::{CHANGE_MAX, broken, is_settled, until};
use crate::world::{FOUNDERS, MANAGERS, World};
use crate::{
    half_dead, held_version, holder, lessee, migrator, rolling, small_disk, tenant, upgrade,
};

const CLIENTS: usize = 4;
const LESSEES: i64 = 2;
/// The number of lease ids that are reserved for each client that takes leases (*lessee*).
const LEASES_EACH: i64 = 1_000;
/// A bug that can be injected into the managers on purpose. The command line selects it by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// A mistake in the crate `dui-raft`.
    Group(&'static str, Bug),
    /// A mistake of that crate in the care for a copy.
    Copy(&'static str, CopyBug),
    Leader(&'static str, LeaderBug),
    /// The crate `dui-leader` lacks a safeguard.
    Lacking(&'static str, Omission),
}

impl Mistake {
    pub(crate) const ALL: [Self; 23] = [
        Self::Group("skipped-read-index", Bug::SkippedReadIndex),
        Self::Group("early-acknowledgement", Bug::EarlyAcknowledgement),
        Self::Leader("lease-restart", LeaderBug::RenewsLeases),
        Self::Leader("lost-sessions", LeaderBug::EndsSessions),
        Self::Leader("lost-stamps", LeaderBug::LosesStamps),
        Self::Lacking("no-setback", Omission::Setback),
        Self::Lacking("no-pause", Omission::Pause),
        Self::Lacking("no-resumption", Omission::Resumption),
        Self::Lacking("no-sparing", Omission::Sparing),
        Self::Lacking("no-priority", Omission::Priority),
        Self::Copy("unapplied-read", CopyBug::UnappliedRead),
        Self::Copy("minority-read", CopyBug::MinorityRead),
        Self::Copy("acknowledged-window", CopyBug::AcknowledgedWindow),
        Self::Copy("trusted-tail", CopyBug::TrustedTail),
        Self::Copy("forgetful-vote", CopyBug::ForgetfulVote),
        Self::Copy("ignored-hash", CopyBug::IgnoredHash),
        Self::Copy("unchecked-snapshot", CopyBug::UncheckedSnapshot),
        Self::Copy("hasty-readiness", CopyBug::HastyReadiness),
        Self::Copy("assumed-version", CopyBug::AssumedVersion),
        Self::Copy("ignored-hold", CopyBug::IgnoredHold),
        Self::Copy("ignored-disks", CopyBug::IgnoredDisks),
        Self::Copy("refused-deletion", CopyBug::RefusedDeletion),
        Self::Copy("stubborn-leader", CopyBug::StubbornLeader),
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Group(name, _)
            | Self::Copy(name, _)
            | Self::Leader(name, _)
            | Self::Lacking(name, _) => name,
        }
    }
}

/// The result of a trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Played {
    pub(crate) operations: usize,
    pub(crate) time: Duration,
    /// Everything that has happened, in order.
    pub(crate) story: Vec<String>,
    /// All violations.
    pub(crate) broken: Vec<Broken>,
}

/// Runs `work` in virtual time, in the world of this seed.
pub(crate) fn simulate<T>(
    seed: u64,
    mistake: Option<Mistake>,
    work: impl AsyncFnOnce(Arc<World>) -> T,
) -> T {
    Bug::make(match mistake {
        Some(Mistake::Group(_, bug)) => Some(bug),
        _ => None,
    });
    CopyBug::make(match mistake {
        Some(Mistake::Copy(_, bug)) => Some(bug),
        _ => None,
    });
    Omission::make(match mistake {
        Some(Mistake::Lacking(_, omission)) => Some(omission),
        _ => None,
    });
    let leader_bug = match mistake {
        Some(Mistake::Leader(_, bug)) => Some(bug),
        _ => None,
    };
    let mut runtime = Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without sockets needs nothing");
    runtime.block_on(seeded(seed, async {
        work(Arc::new(World::new(seed, leader_bug))).await
    }))
}

/// Runs the trial of this seed.
pub(crate) fn play(seed: u64, mistake: Option<Mistake>) -> Played {
    simulate(seed, mistake, async |world| {
        let began = Instant::now();
        if let Err(broken) = run(&world).await {
            for process in world.processes() {
                world.tell(&format!(
                    "{} is {:?}: {:?}",
                    process.id.0,
                    process.group.fitness(),
                    process.status()
                ));
            }
            world.record().complain(broken.rule, broken.what);
        }
        let record = world.record();
        Played {
            operations: record.operations(),
            time: began.elapsed(),
            story: record.story().to_vec(),
            broken: record.judge(),
        }
    })
}

async fn run(world: &Arc<World>) -> Result<(), Broken> {
    if world.theme == Theme::Upgrade {
        upgrade::prepare(world);
    }
    found(world).await?;
    if world.holds_version {
        held_version::begin(world).await?;
    }
    let mut clients = start_clients(world);
    if world.theme == Theme::SmallDisk {
        clients.extend(small_disk::begin(world).await?);
    }
    if world.theme == Theme::Upgrade {
        clients.push(match world.holds_version {
            true => spawn(held_version::happen(world.clone())),
            false => spawn(upgrade::happen(world.clone())),
        });
        clients.push(spawn(migrator::work(world.clone())));
    }
    if world.theme == Theme::Rolling {
        rolling::happen(world).await?;
    } else {
        world.begin_trouble();
        faults::happen(world).await;
    }
    world.tell("everything works again");
    world.end_trouble();
    until("a leader serves reads", async || recover(world).await).await?;
    if world.theme == Theme::Plain {
        half_dead::happen(world).await?;
    }
    world.end();
    for client in clients {
        let ended = client.await;
        ended.map_err(|panic| broken("clients", panic.to_string()))?;
    }
    if world.theme == Theme::Rolling {
        rolling::corrupt(world).await?;
    }
    if world.theme == Theme::SmallDisk {
        small_disk::finish(world).await?;
    }
    for key in KEYS {
        let read = async || client::fulfil(world, key, Wish::Read).await;
        until("all keys are read", read).await?;
    }
    if matches!(world.theme, Theme::Plain | Theme::Damage) {
        tenant::happen(world).await?;
    }
    until("all leases end", async || has_no_lease(world).await).await?;
    until("the voters have all records", async || is_settled(world)).await?;
    compare(world);
    Ok(())
}

/// Starts the managers, creates the group, and waits for its first leader.
pub(crate) async fn found(world: &Arc<World>) -> Result<(), Broken> {
    for id in MANAGERS {
        spawn(supervise(world.clone(), id));
    }
    let run = async || world.processes().len() == MANAGERS.len();
    until("the managers run", run).await?;
    // The founder that begins first becomes the leader. That must not always be the smallest disk.
    let mut founders = FOUNDERS;
    founders.rotate_left(world.below(FOUNDERS.len() as u64) as usize);
    for id in founders {
        if let Some(founder) = world.process(id) {
            let begun = founder.group.begin(&FOUNDERS, KIND).await;
            begun.map_err(|error| broken("recovery", error.to_string()))?;
        }
    }
    until("there is a leader", async || world.leader().is_some()).await
}

fn start_clients(world: &Arc<World>) -> Vec<JoinHandle<()>> {
    let clients = (0..CLIENTS).map(|_| spawn(client::work(world.clone())));
    let mut clients: Vec<_> = clients.collect();
    for number in 0..LESSEES {
        let first_id = 1 + number * LEASES_EACH;
        clients.push(spawn(lessee::work(world.clone(), first_id)));
        if world.has_holders {
            clients.push(spawn(holder::work(
                world.clone(),
                first_id + LESSEES * LEASES_EACH,
            )));
        }
    }
    clients
}

// --- after the faults ---

/// Finishes an incomplete membership change. In a real cluster, a new leader does the same. Returns
/// whether the leader can serve reads.
async fn recover(world: &World) -> bool {
    let Some(leader) = world.leader() else {
        return false;
    };
    if leader.status().is_changing() {
        // Use a timeout. If the change removes this leader from the voters, `finish_change` might
        // never return.
        let finished = timeout(CHANGE_MAX, leader.group.finish_change()).await;
        if !matches!(finished, Ok(Ok(()))) {
            return false;
        }
    }
    leader.read().await.is_some()
}

async fn has_no_lease(world: &World) -> bool {
    let Some(leader) = world.leader() else {
        return false;
    };
    let store = leader.read().await;
    store.is_some_and(|store| store.leases().next().is_none())
}

/// Checks that two managers have the same entries if they have applied the same log records.
fn compare(world: &World) {
    let mut copies: BTreeMap<u64, (NodeId, Store)> = BTreeMap::new();
    for process in world.processes() {
        if !process.group.has_entries() {
            continue;
        }
        let (index, copy) = copy_of(&process);
        let (first, expected) = copies.entry(index).or_insert((process.id, copy.clone()));
        if *expected != copy {
            let (first, other) = (first.0, process.id.0);
            let what = format!("{first} and {other} differ after record {index}");
            world.record().complain("copies", what);
        }
    }
}

/// The index of the last applied record, and the store after that record.
fn copy_of(process: &Process) -> (u64, Store) {
    let agreed = process.group.agreed();
    let agreed = agreed.borrow();
    (agreed.index(), agreed.state.kv().clone())
}
