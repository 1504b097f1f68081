//! Agreed: the state that the managers agree on, as of one record.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{LeaderNews, NodeId};
use dui_managers::ids::ClusterId;
use dui_managers::state::{Command, Outcome, State};
use openraft::EntryPayload;

use crate::runtime::spawn_blocking;
use crate::types::{Entry, LogId, StoredMembership, raised_by};

/// How long a replaced state is kept. Readers drop their clones in this time, so that none of them
/// is the last owner, which has to free the state.
const REPLACED_KEPT: Duration = Duration::from_secs(1);

/// The agreed state, together with the id of the last record that was applied to it.
#[derive(Clone, Debug, Default)]
pub struct Agreed {
    /// The state after all records up to `applied`.
    pub state: Arc<State>,
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
    /// Whether the state has given up its consistent entries, to make room for those of a snapshot.
    pub(crate) is_emptied: bool,
}

impl Agreed {
    /// The voters.
    pub fn voters(&self) -> Vec<NodeId> {
        self.membership.voter_ids().map(|id| id.0).collect()
    }

    /// Whether all voters run without a disk.
    pub fn is_ephemeral(&self) -> bool {
        let membership = self.membership.membership();
        let mut voters = membership.voter_ids();
        voters.all(|id| membership.get_node(&id).is_some_and(|kind| kind.ephemeral))
    }

    /// The message that announces the current leader. Gossip spreads this message to all nodes.
    /// `None` before the first election.
    pub fn news(&self, cluster: ClusterId) -> Option<LeaderNews> {
        let election = self.state.election()?;
        Some(LeaderNews {
            cluster_id: cluster.0,
            revision: self.state.revision(),
            leader: election.leader,
            term: election.term,
            elected_at: election.revision,
            view: self.state.view(),
            voters: self.voters(),
            ephemeral: self.is_ephemeral(),
        })
    }

    /// The index of the last record that was applied, or 0 if no record was applied yet.
    pub fn index(&self) -> u64 {
        self.applied.as_ref().map_or(0, |id| id.index)
    }

    /// The [cost](dui_kv::Store::cost) of `entry`, if it is the next record.
    pub(super) fn cost(&self, entry: &Entry) -> usize {
        match &entry.payload {
            EntryPayload::Normal(Command::Kv(command)) => self.state.kv().cost(command),
            _ => 1,
        }
    }

    /// Applies the next record if its cost `fits`.
    pub(super) fn take_if(
        &mut self,
        entry: &Entry,
        fits: impl FnOnce(usize) -> bool,
    ) -> Option<Outcome> {
        let EntryPayload::Normal(Command::Kv(command)) = &entry.payload else {
            return fits(self.cost(entry)).then(|| self.take(entry.clone()));
        };
        let outcome = Arc::make_mut(&mut self.state).apply_if(command, fits)?;
        self.applied = Some(entry.log_id);
        Some(outcome)
    }

    /// Applies the next record.
    pub(crate) fn take(&mut self, entry: Entry) -> Outcome {
        let state = &mut self.state;
        let plain = |state: &State| Outcome {
            revision: state.revision(),
            ..Outcome::default()
        };
        let outcome = match entry.payload {
            EntryPayload::Normal(command) if let Some(version) = raised_by(&command) => {
                Arc::make_mut(state).raise_version(version);
                plain(state)
            }
            EntryPayload::Normal(command) => Arc::make_mut(state).apply(&command),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership);
                Arc::make_mut(state).note_voters();
                plain(state)
            }
            EntryPayload::Blank => plain(state),
        };
        self.applied = Some(entry.log_id);
        outcome
    }
}

/// Runs `work` on another thread, so that a slow disk or a large state does not block other tasks.
pub(super) async fn off_the_runtime<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let done = spawn_blocking(work).await;
    done.unwrap_or_else(|gone| Err(io::Error::other(gone)))
}

/// Drops a state on another thread. If this is the last copy, it takes time to free the
/// entries.
pub(crate) async fn free(state: Agreed) {
    // Ignore the result, because dropping the state cannot fail.
    let _ = spawn_blocking(|| drop(state)).await;
}

/// A state that readers may hold too. A while after this is dropped, another thread frees it.
pub(crate) struct Kept(pub(crate) Agreed);

impl Drop for Kept {
    fn drop(&mut self) {
        let state = std::mem::take(&mut self.0);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move {
                tokio::time::sleep(REPLACED_KEPT).await;
                free(state).await;
            });
        }
    }
}
