//! Rotation: replaces the keys of a running node when a key file changes: that of the
//! cluster keys, or that of the managers' keys.
//!
//! The file is read every few seconds, and its keys are compared with the previous keys. The
//! modification time of the file is ignored, because a file can be replaced without a change of
//! that time. SIGHUP makes the node read the file at once.
//!
//! Another program may be writing the file while the node reads it, and a partly written file can
//! look valid. So the node accepts a change only if two consecutive reads return the same keys. If
//! the new file cannot be used, the node keeps its current keys.

use std::path::{Path, PathBuf};
use std::time::Duration;

use dui_node::core::{Keyring, ManagersKeys};
use dui_node::{Handle, HandleError};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::keys::{self, KeyFile};
use crate::managers_key;
use crate::signals::Signals;

/// Time between two reads of the key file.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
/// How long the node waits before it reads a changed key file again. The node accepts the change
/// only if both reads return the same keys.
const SETTLE: Duration = Duration::from_millis(200);
const REMEDY: &str =
    "correct the file: the node keeps its keys, and reads the file again within seconds";

/// The contents of a key file.
pub(crate) trait Keys: PartialEq + Send + Sync + Sized + 'static {
    const READ: fn(&Path) -> KeyFile<Self>;

    fn are_used_by(&self, node: &Handle) -> bool;

    /// Makes the node use these keys, and logs the change.
    fn hand_to(&self, node: &Handle) -> impl Future<Output = Result<(), HandleError>> + Send;
}

/// Polls the key file until the node stops, and applies changed keys. Returns early if the file is
/// a pipe, because a pipe can be read only once.
pub(crate) async fn follow<K: Keys>(handle: Handle, path: PathBuf, mut signals: Signals) {
    let mut last = None;
    loop {
        tokio::select! {
            () = sleep(LOOK_INTERVAL) => {}
            // Forget the result of the last read. After SIGHUP, the user expects a log line, even
            // if the file has the same error as before.
            () = signals.reload() => last = None,
        }
        let Some(seen) = settled::<K>(&path, last.as_ref()).await else {
            return;
        };
        if last.as_ref() != Some(&seen) {
            take_over(&handle, &seen).await;
            last = Some(seen);
        }
    }
}

/// Reads the key file. If the result differs from `last`, repeats the read until two consecutive
/// reads return the same result.
async fn settled<K: Keys>(path: &Path, last: Option<&KeyFile<K>>) -> Option<KeyFile<K>> {
    let mut seen = read(path).await?;
    while last != Some(&seen) {
        sleep(SETTLE).await;
        let again = read(path).await?;
        if again == seen {
            break;
        }
        seen = again;
    }
    Some(seen)
}

/// Reads the file in another thread, because the file system might hang.
async fn read<K: Keys>(path: &Path) -> Option<KeyFile<K>> {
    let path = path.to_owned();
    let read = spawn_blocking(move || keys::read_again(&path, K::READ)).await;
    // `spawn_blocking` fails only if the process is exiting.
    read.ok().flatten()
}

async fn take_over<K: Keys>(handle: &Handle, file: &KeyFile<K>) {
    let (keys, warning) = match file {
        Ok(read) => read,
        Err(reason) => {
            tracing::error!(target: "dui", event = "keys_not_changed", reason, remedy = REMEDY);
            return;
        }
    };
    if keys.are_used_by(handle) {
        return;
    }
    if let Some(reason) = warning {
        tracing::warn!(target: "dui", event = "key_file_open", reason);
    }
    if let Err(error) = keys.hand_to(handle).await {
        tracing::error!(target: "dui", event = "keys_not_changed", reason = %error);
    }
}

impl Keys for Keyring {
    const READ: fn(&Path) -> KeyFile<Self> = keys::read;

    fn are_used_by(&self, node: &Handle) -> bool {
        node.has_keys(self)
    }

    async fn hand_to(&self, node: &Handle) -> Result<(), HandleError> {
        let lost = node.replace_keys(self.clone()).await?;
        tracing::info!(target: "dui", event = "keys_changed", keys = self.describe());
        if !lost.is_empty() {
            let names: Vec<&str> = lost.iter().map(|member| member.name.as_str()).collect();
            tracing::warn!(
                target: "dui", event = "keys_out_of_step", members = names.join(", "),
                remedy = "these members and this node cannot read each other's packets: give them the same key file; \"dui keys\" shows which key is missing where",
            );
        }
        Ok(())
    }
}

impl Keys for ManagersKeys {
    const READ: fn(&Path) -> KeyFile<Self> = managers_key::read;

    fn are_used_by(&self, node: &Handle) -> bool {
        node.managers_keys() == *self
    }

    async fn hand_to(&self, node: &Handle) -> Result<(), HandleError> {
        node.replace_managers_keys(self.clone()).await?;
        let keys: Vec<String> = self
            .fingerprints()
            .iter()
            .map(ToString::to_string)
            .collect();
        tracing::info!(
            target: "dui", event = "managers_keys_changed", keys = keys.join(", "),
            signs = self.signer().map(display), demands = self.demands_proof(),
        );
        Ok(())
    }
}
