//! Rotation: replaces the keys of a running node when a key file changes: that of the
//! cluster keys, or that of the managers' keys.

use std::path::{Path, PathBuf};

use dui_node::core::{Keyring, ManagersKeys};
use dui_node::{Handle, HandleError};

use crate::files::keys::{self, KeyFile};
use crate::files::managers_key;
use crate::reload::{Files, Outcome, Reloader, User};

const REMEDY: &str =
    "correct the file: the node keeps its keys, and reads the file again within seconds";

/// The contents of a key file.
pub(crate) trait Keys: Default + Send + Sync + 'static {
    const READ: fn(&Path) -> KeyFile<Self>;

    fn are_used_by(&self, node: &Handle) -> bool;

    /// Makes the node use these keys, and logs the change.
    fn hand_to(&self, node: &Handle) -> impl Future<Output = Result<(), HandleError>> + Send;
}

/// Keys, and a warning about their file.
type Read<K> = (K, Option<String>);

/// A key file, if the settings name one.
pub(crate) struct Rotation<K>(Option<(PathBuf, Files<Read<K>>)>);

impl<K: Keys> Rotation<K> {
    /// Also returns the keys, of which there are none without a file.
    pub(crate) async fn open(path: Option<PathBuf>) -> Result<(Self, K), String> {
        let Some(path) = path else {
            return Ok((Self(None), K::default()));
        };
        let own = path.clone();
        let (file, read) = Files::open(vec![path.clone()], move || K::READ(&own)).await;
        let (keys, warning) = read?;
        warn(warning);
        Ok((Self(Some((path, file))), keys))
    }

    pub(crate) fn follow(self, node: &Handle, reloader: &mut Reloader) {
        if let Some((path, file)) = self.0 {
            let node = node.clone();
            reloader.follow(file, Holder { node, path });
        }
    }
}

struct Holder {
    node: Handle,
    path: PathBuf,
}

impl<K: Keys> User<Read<K>> for Holder {
    async fn take(&mut self, (keys, warning): Read<K>, _is_asked: bool) -> Outcome {
        if !keys.are_used_by(&self.node) {
            let handed = keys.hand_to(&self.node).await;
            handed.map_err(|error| format!("{}: {error}", self.path.display()))?;
            warn(warning);
        }
        Ok(())
    }

    fn report(&self, reason: &str) {
        tracing::error!(target: "dui", event = "keys_not_changed", reason, remedy = REMEDY);
    }
}

fn warn(warning: Option<String>) {
    if let Some(reason) = warning {
        tracing::warn!(target: "dui", event = "key_file_open", reason);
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
