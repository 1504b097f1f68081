//! Small disk: clients write far more than the disks of two managers can hold.
//!
//! Two rules are checked. `space`: no write to a disk ever fails for lack of space. `deletes`: a
//! full store serves reads and deletions, and takes writes again afterwards.

use std::sync::Arc;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_kv::{Change, DeleteRangeRequest, PutRequest};
use dui_raft::simulation::spawn;
use tokio::task::JoinHandle;

use crate::process::Failure;
use crate::record::Broken;
use crate::theme::Theme;
use crate::waiting::{broken, until};
use crate::world::World;

const WRITERS: usize = 4;
/// All keys together do not fit onto a small disk.
const KEYS: u64 = 200;
const VALUE_BYTES_MAX: u64 = 48 << 10;
/// The longest pause of a client between two writes.
const THINK_MS: u64 = 200;

/// Checks the rule `space` for the disk of one process.
pub(crate) fn check(world: &World, id: NodeId, disk: &Memory) {
    if world.theme == Theme::SmallDisk && disk.was_full() {
        let what = format!("{} has filled its disk", id.0);
        world.record().complain("space", what);
    }
}

/// Fills the store, and starts the clients that keep it nearly full.
pub(crate) async fn begin(world: &Arc<World>) -> Result<Vec<JoinHandle<()>>, Broken> {
    fill(world).await?;
    Ok((0..WRITERS).map(|_| spawn(work(world.clone()))).collect())
}

/// Checks both rules after the faults.
pub(crate) async fn finish(world: &World) -> Result<(), Broken> {
    fill(world).await?;
    let reads = async || match world.leader() {
        Some(leader) => leader.read().await.is_some(),
        None => false,
    };
    let deletes = async || delete(world, 0, KEYS).await;
    let is_clear = async || world.leader().is_some_and(|it| !it.copy().is_full());
    let writes = async || put(world, 0).await.is_ok();
    let recovers = async {
        until("a full store is read", reads).await?;
        until("a full store deletes", deletes).await?;
        until("the alarm clears", is_clear).await?;
        until("the store takes writes again", writes).await
    };
    recovers.await.map_err(|it| broken("deletes", it.what))?;
    check_all(world);
    Ok(())
}

fn check_all(world: &World) {
    for process in world.processes() {
        check(world, process.id, &process.disk);
    }
}

async fn fill(world: &World) -> Result<(), Broken> {
    let is_refused = async || {
        check_all(world);
        let written = put(world, world.below(KEYS)).await;
        matches!(written, Err(Failure::Refused)) || world.record().is_broken()
    };
    until("the store is full", is_refused).await
}

/// Overwrites one key, and adds others. Deletes some keys when the store is full.
async fn work(world: Arc<World>) {
    while !world.is_over() {
        world.wait(THINK_MS).await;
        let key = world.below(2) * world.below(KEYS);
        if let Err(Failure::Refused) = put(&world, key).await {
            let first = world.below(KEYS);
            delete(&world, first, first + KEYS / 3).await;
        }
    }
}

async fn put(world: &World, key: u64) -> Result<(), Failure> {
    let put = PutRequest {
        key: name_of(key),
        value: vec![7; world.below(VALUE_BYTES_MAX) as usize],
        ..PutRequest::default()
    };
    write(world, Change::Put(put)).await
}

async fn delete(world: &World, first: u64, end: u64) -> bool {
    let delete = DeleteRangeRequest {
        key: name_of(first),
        range_end: name_of(end),
        prev_kv: false,
    };
    let deleted = write(world, Change::Delete(delete)).await;
    if let Err(Failure::Refused) = deleted {
        let what = "a deletion is refused".into();
        world.record().complain("deletes", what);
    }
    deleted.is_ok()
}

async fn write(world: &World, change: Change) -> Result<(), Failure> {
    let leader = world.leader().ok_or(Failure::Undone)?;
    leader.write(change).await.map(drop)
}

fn name_of(key: u64) -> Vec<u8> {
    format!("large/{key:03}").into()
}
