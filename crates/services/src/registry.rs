//! Registry: the file `services` in the data directory, with the registrations of this node.
//!
//! Its first line is `dui-services 1 HASH`, with the BLAKE3 hash of the rest, which is JSON. Only
//! registrations and maintenance rewrite it. Heartbeats and results of checks do not.
//!
//! A node with many instances writes only `services.recent`, in the same form: all that differs
//! from one version of `services`. It names that version, so it is void once `services` is replaced.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use dui_catalog::{Amendments, Saved};
use dui_node::{SmallFiles, boot_id};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use crate::state::State;

const FILE: &str = "services";
const RECENT: &str = "services.recent";
const FORMAT: &str = "dui-services 1";
/// More than the largest file that a node writes.
const FILE_BYTES_MAX: u64 = 40 << 20;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Contents {
    /// The boot of the host during which the file was written.
    boot: Option<String>,
    saved: Saved,
}

#[derive(Serialize, Deserialize)]
struct Recent {
    /// The hash of the file that it amends.
    of: String,
    amendments: Amendments,
}

/// What this run has written.
#[derive(Default)]
struct OnDisk {
    edition: u64,
    /// The file `services`, and its hash.
    base: Option<(Saved, String)>,
}

/// The registrations of the earlier run, and whether the host has rebooted since.
///
/// A damaged file is put aside. The node has more to offer than these instances, so it starts.
pub(crate) async fn read(files: SmallFiles) -> io::Result<Option<(Saved, bool)>> {
    spawn_blocking(move || {
        let Some((Contents { boot, mut saved }, hash)) = read_one(&files, FILE)? else {
            return Ok(None);
        };
        if let Some((Recent { of, amendments }, _)) = read_one(&files, RECENT)?
            && of == hash
        {
            saved.amend(amendments);
        }
        Ok(Some((saved, boot != boot_id())))
    })
    .await?
}

fn read_one<T: DeserializeOwned>(
    files: &SmallFiles,
    name: &'static str,
) -> io::Result<Option<(T, String)>> {
    let Some(bytes) = files.read(name, FILE_BYTES_MAX)? else {
        return Ok(None);
    };
    let contents = decode(&bytes);
    if contents.is_none() {
        let kept_as = format!("{name}.damaged");
        files.put_aside(name, &kept_as)?;
        tracing::error!(
            target: "dui", event = "services_file_damaged", kept_as,
            remedy = "the file is damaged or from a newer release: register this node's instances again",
        );
    }
    Ok(contents.map(|it| (it, blake3::hash(&bytes).to_string())))
}

/// Saves whatever changes. Never returns.
pub(crate) async fn save(state: &State) {
    let warn = |error: &str| {
        tracing::warn!(
            target: "dui", event = "services_not_saved", error,
            remedy = "a restart would lose the latest registrations: check the data directory; the node keeps trying",
        );
    };
    let on_disk = Arc::default();
    state
        .saving
        .work(
            state.node.duty("save its instances"),
            || round(state, &on_disk),
            warn,
        )
        .await;
}

async fn round(state: &State, on_disk: &Arc<Mutex<OnDisk>>) -> Result<(), String> {
    let mut on_disk = on_disk.clone().lock_owned().await;
    if state.saves_whole.load(Relaxed) {
        on_disk.base = None;
    }
    let must_fold = on_disk.base.is_none() && state.is_amended.load(Relaxed);
    let (edition, saved, files) = {
        let (agent, files) = (state.agent(), state.node.small_files());
        match files.filter(|_| must_fold || agent.owner.edition() != on_disk.edition) {
            Some(files) => (agent.owner.edition(), agent.owner.saved(), files),
            None => return Ok(()),
        }
    };
    let written = spawn_blocking(move || {
        on_disk
            .write(&files, saved)
            .inspect(|_| on_disk.edition = edition)
    });
    let written = written.await.unwrap_or_else(|error| Err(error.into()));
    written
        .map(|it| state.is_amended.store(it, Relaxed))
        .map_err(|error| format!("the file '{FILE}' in the data directory: {error}"))
}

impl OnDisk {
    /// Returns whether it has written only amendments.
    fn write(&mut self, files: &SmallFiles, saved: Saved) -> io::Result<bool> {
        if let Some((base, hash)) = &self.base
            && let Some(amendments) = saved.since(base)
        {
            let of = hash.clone();
            files.replace(RECENT, encode(&Recent { of, amendments })?)?;
            return Ok(true);
        }
        // After an error, the disk can have either version.
        self.base = None;
        let contents = Contents {
            boot: boot_id(),
            saved,
        };
        let bytes = encode(&contents)?;
        let hash = blake3::hash(&bytes).to_string();
        files.replace(FILE, bytes)?;
        files.remove(RECENT)?;
        self.base = Some((contents.saved, hash));
        Ok(false)
    }
}

fn encode(contents: &impl Serialize) -> io::Result<Vec<u8>> {
    let json = serde_json::to_string(contents)?;
    Ok(format!("{FORMAT} {}\n{json}", blake3::hash(json.as_bytes())).into())
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (head, json) = str::from_utf8(bytes).ok()?.split_once('\n')?;
    let is_whole = head == format!("{FORMAT} {}", blake3::hash(json.as_bytes()));
    is_whole.then(|| serde_json::from_str(json).ok())?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const JSON: &str = r#"{"boot":"b","saved":{"instances":{"3":{"definition":{"name":"web","port":80,"checks":[{"ttl":"90s"}]},"origin":"client","maintenance":"why"}},"maintenance":null}}"#;

    #[test]
    fn format_1_is_read_and_written_and_any_changed_byte_is_noticed() {
        let decode = decode::<Contents>;
        let file = format!("dui-services 1 {}\n{JSON}", blake3::hash(JSON.as_bytes())).into_bytes();
        assert_eq!(encode(&decode(&file).unwrap()).unwrap(), file);
        for at in 0..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 1;
            assert_eq!((decode(&damaged), decode(&file[..at])), (None, None));
        }
    }
}
