//! Checkpoints: how far a manager has come with its checks (`group::checks`). The state machine, the
//! network and the task that compares share this.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_managers::state::State;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::rpc::call::Digest;
use crate::types::Membership;
use crate::waiting::until;

/// How long the last part of a snapshot waits for a blank record, and then for the comparison. The
/// record may need the receiver to be committed. The receiver drops a transfer after 30 s.
const COMMIT_MAX: Duration = Duration::from_millis(500);
const VOUCH_MAX: Duration = Duration::from_secs(20);

/// The state and the managers after a blank record.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    pub(crate) index: u64,
    pub(crate) state: Arc<State>,
    pub(crate) membership: Membership,
}

/// The checks of one manager.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(crate) progress: Mutex<Progress>,
    pub(crate) begun: Notify,
    /// Asks the leader for a check before its time.
    pub(crate) wanted: Notify,
}

#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The state after the last blank record, until it is hashed.
    pub(crate) unhashed: Option<Checkpoint>,
    pub(crate) digest: Digest,
    /// The voters with another hash, until a majority confirms this manager's.
    pub(crate) differing: Vec<NodeId>,
}

impl Checks {
    /// Takes the state after a blank record. A check that still waits is dropped.
    pub(crate) fn begin(&self, checkpoint: Checkpoint) {
        let mut progress = lock(&self.progress);
        (progress.digest.begun, progress.unhashed) = (checkpoint.index, Some(checkpoint));
        self.begun.notify_one();
    }

    pub(crate) fn digest(&self) -> Digest {
        lock(&self.progress).digest.clone()
    }

    pub(crate) fn differing(&self) -> Vec<NodeId> {
        lock(&self.progress).differing.clone()
    }

    pub(crate) fn begun(&self) -> u64 {
        lock(&self.progress).digest.begun
    }

    /// Asks for a check, because this manager has begun to send its state.
    pub(crate) fn request(&self) {
        self.wanted.notify_one();
    }

    /// Waits for a check after this record, and returns whether no voter contradicts this manager.
    /// A snapshot of a wrong state would make a majority for it.
    pub(crate) async fn vouch(&self, index: u64) -> bool {
        if timeout(COMMIT_MAX, until(|| self.begun() > index))
            .await
            .is_ok()
        {
            let _ = timeout(VOUCH_MAX, until(|| self.digest().compared > index)).await;
        }
        self.differing().is_empty()
    }
}
