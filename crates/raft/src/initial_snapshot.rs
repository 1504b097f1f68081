//! Initial snapshot: a group that begins with a state instead of an empty log.
//!
//! After a cluster is lost, a single manager creates a new cluster from its own copy of the agreed
//! state, or from a backup. The state is written as a snapshot, and the log begins after the
//! snapshot. The manager syncs the snapshot and the log to disk, and then saves its membership in
//! the new cluster. The snapshot and the log are used only after this last step. Managers that join
//! later receive the snapshot in the usual way.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use dui_core::NodeId;
use dui_disk::Directory;
use dui_managers::ids::ManagerKind;
use dui_managers::state::State;
use openraft::storage::RaftLogStorage;

use crate::state_machine::{Agreed, save};
use crate::store::{self, Opened, StoreError, failed_at};
use crate::types::{LogId, Membership, RaftId, StoredMembership, Vote};

/// The term of the initial state.
const TERM: u64 = 1;
/// The log index of the initial snapshot. The first record of the new log has the next index.
const INDEX: u64 = 1;

/// Writes the initial state of a group to `directory`, which must be unused. `me` is the only
/// voter. The data is durable when this function returns.
///
/// # Errors
/// [`StoreError`]. After an error, the contents of `directory` are useless.
pub async fn on_disk(directory: Directory, me: NodeId, state: State) -> Result<(), StoreError> {
    let dir = directory.path().to_owned();
    let opened = off_the_runtime(&dir, move || store::open(directory)).await??;
    let written = write_to(&opened, &dir, me, ManagerKind { ephemeral: false }, state).await;
    let log = opened.log.clone();
    off_the_runtime(&dir, move || log.close()).await?;
    written
}

/// The same as [`on_disk`], for a manager without a disk.
///
/// # Errors
/// The same as for [`on_disk`].
pub async fn in_memory(me: NodeId, state: State) -> Result<Opened, StoreError> {
    let opened = store::in_memory();
    let kind = ManagerKind { ephemeral: true };
    write_to(&opened, Path::new(""), me, kind, state).await?;
    Ok(opened)
}

async fn write_to(
    opened: &Opened,
    dir: &Path,
    me: NodeId,
    kind: ManagerKind,
    state: State,
) -> Result<(), StoreError> {
    let failed = failed_at(dir);
    let leader_id = openraft::impls::leader_id_adv::LeaderId {
        term: TERM,
        node_id: RaftId(me),
    };
    let id = LogId::new(leader_id, INDEX);
    let voters = vec![BTreeSet::from([RaftId(me)])];
    let membership = Membership::new(voters, BTreeMap::from([(RaftId(me), kind)]));
    let membership = membership.map_err(|wrong| failed(io::Error::other(wrong)))?;
    let agreed = Agreed {
        is_emptied: false,
        state: state.into(),
        applied: Some(id),
        membership: StoredMembership::new(Some(id), membership),
    };
    // Save the snapshot before the log, because the log is invalid without the snapshot.
    let snapshots = opened.snapshots.clone();
    off_the_runtime(dir, move || save(&snapshots, &agreed))
        .await?
        .map_err(failed)?;
    let mut log = opened.log.clone();
    log.purge(id).await.map_err(failed)?;
    log.save_committed(Some(id)).await.map_err(failed)?;
    // `save_vote` waits for its sync. The log is written in order, so the purge and the
    // commit above are then durable too.
    let vote = Vote::new_committed(TERM, RaftId(me));
    log.save_vote(&vote).await.map_err(failed)
}

async fn off_the_runtime<T: Send + 'static>(
    dir: &Path,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StoreError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(io::Error::other).map_err(failed_at(dir))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;
    use std::time::Duration;

    use dui_managers::bootstrap::Decision;
    use dui_managers::ids::ClusterId;
    use dui_managers::state::{Command, RAISE, ViewMember};

    use super::*;
    use crate::group::{Group, Lane, ResponseFuture, Transport, Unreached};
    use crate::past::Past;

    const ANN: NodeId = NodeId(1);
    const OLD: ClusterId = ClusterId(7);
    const NEW: ClusterId = ClusterId(8);
    const WALL_MS: u64 = 1_795_000_000_000;

    struct NoPeers;

    impl Transport for NoPeers {
        fn call(&self, _: NodeId, _: Lane, _: Vec<u8>, _: Duration) -> ResponseFuture {
            Box::pin(async { Err(Unreached("there is nobody else".into())) })
        }
    }

    fn old() -> State {
        let mut state = State::default();
        state.apply(&Command::Decide {
            decision: Decision::Created,
            base: 40,
        });
        state.apply(&Command::Elected {
            leader: NodeId(2),
            term: 9,
            above: 0,
        });
        state.apply(&Command::View {
            joined: vec![ViewMember {
                id: ANN,
                name: "ann".into(),
                address: "127.0.0.1:7781".into(),
                manager: true,
            }],
            gone: Vec::new(),
        });
        state
    }

    fn continued() -> State {
        let old = old();
        let revision = old.raised(0, WALL_MS).unwrap();
        old.continued(ANN, OLD, revision)
    }

    async fn leads(group: &Group) {
        let mut watch = group.watch_status();
        while !watch.status().leads {
            assert!(watch.changed().await, "the group runs");
        }
    }

    /// Checks that a group with an initial snapshot works after a start. Returns a
    /// new fencing token.
    async fn goes_on(group: &Group, term: u64) -> u64 {
        leads(group).await;
        group.confirm().await.unwrap();
        let agreed = group.agreed().borrow().clone();
        assert_eq!(agreed.voters(), [ANN]);
        assert_eq!(agreed.state.origins(), [OLD]);
        assert_eq!(agreed.state.members().len(), 1, "nothing is lost");
        assert!(Some(agreed.state.revision()) >= dui_managers::state::revision_after(0, WALL_MS));
        let elected = Command::Elected {
            leader: ANN,
            term,
            above: 0,
        };
        group.write(elected).await.unwrap().revision
    }

    #[tokio::test]
    async fn a_group_continues_from_its_initial_snapshot_with_one_voter() {
        let state = continued();
        let opened = in_memory(ANN, state).await.unwrap();
        let group = Group::start_on(NEW, ANN, opened, Arc::new(NoPeers), Duration::ZERO).await;
        let group = group.unwrap();
        assert!(goes_on(&group, 1).await > 43 + RAISE);
        assert!(group.agreed().borrow().is_ephemeral());
        group.stop().await;
    }

    #[tokio::test]
    async fn the_data_on_disk_is_the_same_after_any_number_of_starts() {
        let dir = tempfile::tempdir().unwrap();
        on_disk(Directory::new(dir.path()), ANN, continued())
            .await
            .unwrap();
        let mut last = 0;
        for term in 1..4 {
            let place = Some(Directory::new(dir.path()));
            let transport = Arc::new(NoPeers);
            let group =
                Group::start(NEW, ANN, place, Past::Written, transport, Duration::ZERO).await;
            let group = group.unwrap();
            let token = goes_on(&group, term).await;
            assert!(token > last, "{token} after {last}");
            last = token;
            group.stop().await;
        }
        // The snapshot replaces the records before the start of the log. If it is missing, these
        // records are lost. So the group must refuse to start.
        std::fs::remove_file(dir.path().join("snapshot")).unwrap();
        let place = Some(Directory::new(dir.path()));
        let transport = Arc::new(NoPeers);
        let group = Group::start(NEW, ANN, place, Past::Written, transport, Duration::ZERO).await;
        let refused = group.map(drop).unwrap_err().to_string();
        assert!(refused.contains("snapshot is missing"), "{refused}");
    }
}
