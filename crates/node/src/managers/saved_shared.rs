//! Saved shared entries: copies them for a backup, and merges them back at a restore.
//!
//! A restored entry keeps its version. So what a surviving node has written or deleted since the
//! backup wins, as long as it remembers the deletion. A second merge changes nothing.

use std::time::Duration;

use dui_core::{Entry, Peer};
use dui_managers::manager::NotDone;
use tokio::time::{Instant, sleep};

use super::recover::stopped;
use crate::handle::Handle;
use crate::shared::Copying;

/// Each node publishes its own entries under this prefix again.
const OF_NODES: &str = "dui/";
/// The main loop does other work after so many entries.
const PART_ENTRIES: usize = 1_000;
/// How many restored entries may wait for the disk.
const UNSTORED_MAX: usize = 20_000;
const DISK_WAIT_MAX: Duration = Duration::from_secs(15);
/// How long a leader that has just started gets to fetch the entries of its peers.
const PEERS_WAIT_MAX: Duration = Duration::from_secs(3);
const LOOK: Duration = Duration::from_millis(10);

impl Handle {
    /// The users' entries and tombstones.
    pub(crate) async fn copy_shared(&self) -> Result<Vec<Entry>, NotDone> {
        let began = Instant::now();
        while !self
            .core
            .ask(|peer, now| peer.sync_entries(now))
            .await
            .map_err(|_| stopped())?
        {
            if began.elapsed() > PEERS_WAIT_MAX {
                return Err(NotDone::new(
                    "busy",
                    "the leader is still fetching the shared entries",
                ));
            }
            sleep(LOOK).await;
        }
        let (mut all, mut copying) = (Vec::new(), Copying::default());
        loop {
            let next = self.core.ask(move |peer, _| (copying.part(peer), copying));
            let ((part, is_last), rest) = next.await.map_err(|_| stopped())?;
            all.extend(
                part.into_iter()
                    .filter(|it| !it.key().starts_with(OF_NODES)),
            );
            if is_last {
                return Ok(all);
            }
            copying = rest;
        }
    }

    /// Returns the entries if this node would accept them.
    pub(super) async fn check_shared(&self, entries: Vec<Entry>) -> Result<Vec<Entry>, NotDone> {
        let check = |peer: &mut Peer, now| peer.check_saved(now, &entries).map(|()| entries);
        self.core
            .ask(check)
            .await
            .map_err(|_| stopped())?
            .map_err(refused)
    }

    /// Returns when the entries are on disk. The peers get them at their next comparison.
    pub(super) async fn merge_shared(&self, entries: Vec<Entry>) -> Result<(), NotDone> {
        let mut rest = entries.into_iter();
        while rest.len() > 0 {
            let part = rest.by_ref().take(PART_ENTRIES).collect();
            let merged = self.core.ask(|peer, now| peer.merge_saved(now, part));
            merged.await.map_err(|_| stopped())?.map_err(refused)?;
            self.stored_but(rest.len().min(UNSTORED_MAX)).await?;
        }
        Ok(())
    }

    async fn stored_but(&self, unstored: usize) -> Result<(), NotDone> {
        let (mut least, mut since) = (usize::MAX, Instant::now());
        while since.elapsed() < DISK_WAIT_MAX {
            match self.shared().await.map_err(|_| stopped())?.unstored {
                left if left <= unstored => return Ok(()),
                left if left < least => (least, since) = (left, Instant::now()),
                _ => {}
            }
            sleep(LOOK).await;
        }
        let why =
            "the disk does not take the shared entries of this file: see the log of this node";
        Err(NotDone::new("storage_failed", why))
    }
}

fn refused(why: &str) -> NotDone {
    NotDone::new(
        "bad_backup",
        format!(
            "the shared entries of this file are refused, because {why}. Or leave them out with --no-shared"
        ),
    )
}
