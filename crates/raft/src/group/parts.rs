//! Parts: reassembles snapshots that arrive in several requests.
//!
//! Each sender sends one snapshot at a time. The parts arrive in order, because the sender waits
//! for the answer to each part. If an answer is lost, its part arrives again. A part that leaves a
//! gap is refused, and then the sender starts again.
//!
//! A manager with a disk moves the parts of a large snapshot to a [`Spool`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{io, mem};

use dui_core::NodeId;
use dui_core::mutex::lock;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::rpc::SnapshotPart;
use crate::runtime::spawn_blocking;
use crate::store::{SNAPSHOT_BYTES_MAX, Snapshots, Spool};
use crate::types::{LogId, SnapshotMeta, Vote};

/// An incomplete snapshot is dropped if no new part arrives for this long.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(60);

/// A larger snapshot goes to the disk. Tests and simulations have small states.
const MEMORY_BYTES_MAX: u64 = match cfg!(any(test, feature = "simulation")) {
    true => 4 << 10,
    false => 16 << 20,
};

/// The bytes of a snapshot: first those in the spool, and then the pieces.
#[derive(Debug, Default)]
pub(super) struct Body {
    pub(super) spool: Option<Spool>,
    pub(super) pieces: Vec<Vec<u8>>,
    /// The length of both together.
    length: u64,
}

impl Body {
    /// Moves the pieces to the spool if the snapshot is large.
    pub(super) async fn spooled(
        mut self,
        snapshots: &Snapshots,
        is_whole: bool,
    ) -> io::Result<Self> {
        if self.length <= MEMORY_BYTES_MAX {
            return Ok(self);
        }
        let snapshots = snapshots.clone();
        let write = move || {
            let mut spool = self
                .spool
                .take()
                .map_or_else(|| Spool::begin(&snapshots), Ok)?;
            spool.push(&mem::take(&mut self.pieces).concat(), is_whole)?;
            self.spool = Some(spool);
            Ok(self)
        };
        spawn_blocking(write).await?
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        if let Some((spool, runtime)) = self.spool.take().zip(Handle::try_current().ok()) {
            runtime.spawn(spawn_blocking(|| drop(spool)));
        }
    }
}

/// The incomplete snapshots that other managers are sending. See the [module](self). All clones of
/// this value share the same snapshots.
#[derive(Clone, Debug)]
pub(super) struct Parts {
    arriving: Arc<Mutex<BTreeMap<NodeId, Arriving>>>,
    /// The maximum total size of all incomplete snapshots, in bytes.
    bytes_max: u64,
}

/// The parts of one snapshot that have arrived so far.
#[derive(Debug)]
struct Arriving {
    vote: Vote,
    meta: SnapshotMeta,
    sending: u64,
    body: Body,
    /// The time when the latest part arrived.
    heard: Instant,
}

/// The snapshot that was installed last. Its sender may have missed the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Installed {
    pub(super) vote: Vote,
    pub(super) sending: u64,
    pub(super) last: Option<LogId>,
}

impl Default for Parts {
    fn default() -> Self {
        Self::up_to(SNAPSHOT_BYTES_MAX)
    }
}

impl Parts {
    fn up_to(bytes_max: u64) -> Self {
        Self {
            arriving: Arc::default(),
            bytes_max,
        }
    }

    /// Adds the part. After the last part, returns the whole snapshot.
    pub(super) fn take(
        &self,
        from: NodeId,
        vote: &Vote,
        meta: &SnapshotMeta,
        part: SnapshotPart,
    ) -> Result<Option<Body>, &'static str> {
        let mut all = lock(&self.arriving);
        let is_same =
            |it: &Arriving| (it.vote, it.sending) == (*vote, part.sending) && it.meta == *meta;
        let end = part.offset.saturating_add(part.bytes.len() as u64);
        if !part.last
            && all
                .get(&from)
                .is_some_and(|it| is_same(it) && end <= it.body.length)
        {
            return Ok(None);
        }
        if part.offset == 0 {
            // The disk has room for one snapshot, so that of an earlier leader gives way.
            all.retain(|id, it| *id == from || it.body.spool.is_none() || it.vote > *vote);
            let arriving = Arriving {
                vote: *vote,
                meta: meta.clone(),
                sending: part.sending,
                body: Body::default(),
                heard: Instant::now(),
            };
            if all.insert(from, arriving).is_none() {
                tokio::spawn(self.clone().drop_when_idle(from));
            }
        }
        let others = all.iter().filter(|(id, _)| **id != from);
        let others: u64 = others.map(|(_, arriving)| arriving.body.length).sum();
        let known = all.get_mut(&from).filter(|it| is_same(it));
        let Some(arriving) = known.filter(|known| known.body.length == part.offset) else {
            return Err("the part before this one is missing: start again");
        };
        let length = arriving.body.length + part.bytes.len() as u64;
        if others + length > self.bytes_max {
            all.remove(&from);
            return Err("the snapshot is too large");
        }
        arriving.body.length = length;
        arriving.body.pieces.push(part.bytes);
        arriving.heard = Instant::now();
        let whole = part.last.then(|| all.remove(&from)).flatten();
        Ok(whole.map(|arriving| arriving.body))
    }

    /// Moves what `from` has sent to the disk, if that is much. No part may be taken meanwhile. After an
    /// error, the snapshot is empty again.
    pub(super) async fn spool(&self, from: NodeId, snapshots: &Snapshots) -> io::Result<()> {
        let swap = |body| {
            Some(mem::replace(
                &mut lock(&self.arriving).get_mut(&from)?.body,
                body,
            ))
        };
        if let Some(body) = swap(Body::default()) {
            swap(body.spooled(snapshots, false).await?);
        }
        Ok(())
    }

    /// Drops this sender's incomplete snapshot when no part has arrived for
    /// `IDLE_MAX`. Returns when the sender has no incomplete snapshot.
    async fn drop_when_idle(self, from: NodeId) {
        loop {
            let heard = {
                let mut all = lock(&self.arriving);
                all.retain(|id, arriving| *id != from || arriving.heard.elapsed() < IDLE_MAX);
                match all.get(&from) {
                    Some(arriving) => arriving.heard,
                    None => return,
                }
            };
            tokio::time::sleep_until(heard + IDLE_MAX).await;
        }
    }
}

#[cfg(test)]
mod tests;
