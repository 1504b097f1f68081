//! Registry: the file `services` in the data directory, with the registrations of this node.
//!
//! Its first line is `dui-services 1 HASH`, with the BLAKE3 hash of the rest, which is JSON. Only
//! registrations and maintenance rewrite it. Heartbeats and results of checks do not.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use dui_catalog::Saved;
use dui_node::{SmallFiles, boot_id};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use crate::state::State;

const FILE: &str = "services";
const PUT_ASIDE: &str = "services.damaged";
const FORMAT: &str = "dui-services 1";
/// More than the largest file that a node writes.
const FILE_BYTES_MAX: u64 = 40 << 20;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Contents {
    /// The boot of the host during which the file was written.
    boot: Option<String>,
    saved: Saved,
}

/// The registrations of the earlier run, and whether the host has rebooted since.
///
/// A damaged file is put aside. The node has more to offer than these instances, so it starts.
pub(crate) async fn read(files: SmallFiles) -> io::Result<Option<(Saved, bool)>> {
    spawn_blocking(move || {
        let Some(bytes) = files.read(FILE, FILE_BYTES_MAX)? else {
            return Ok(None);
        };
        let contents = decode(&bytes);
        if contents.is_none() {
            files.put_aside(FILE, PUT_ASIDE)?;
            tracing::error!(
                target: "dui", event = "services_file_damaged", kept_as = PUT_ASIDE,
                remedy = "the file is damaged or from a newer release: register this node's instances again",
            );
        }
        Ok(contents.map(|it| (it.saved, it.boot != boot_id())))
    })
    .await?
}

/// Saves whatever changes. Never returns.
pub(crate) async fn save(state: &State) {
    let warn = |error: &str| {
        tracing::warn!(
            target: "dui", event = "services_not_saved", error,
            remedy = "a restart would lose the latest registrations: check the data directory; the node keeps trying",
        );
    };
    let on_disk = AtomicU64::new(0);
    state.saving.work(|| round(state, &on_disk), warn).await;
}

async fn round(state: &State, on_disk: &AtomicU64) -> Result<(), String> {
    let (edition, saved, files) = {
        let (agent, files) = (state.agent(), state.node.small_files());
        match files.filter(|_| agent.owner.edition() != on_disk.load(Relaxed)) {
            Some(files) => (agent.owner.edition(), agent.owner.saved(), files),
            None => return Ok(()),
        }
    };
    let written = spawn_blocking(move || {
        let boot = boot_id();
        files.replace(FILE, encode(&Contents { boot, saved })?)
    });
    let written = written.await.unwrap_or_else(|error| Err(error.into()));
    written.map_err(|error| format!("the file '{FILE}' in the data directory: {error}"))?;
    on_disk.store(edition, Relaxed);
    Ok(())
}

fn encode(contents: &Contents) -> io::Result<Vec<u8>> {
    let json = serde_json::to_string(contents)?;
    Ok(format!("{FORMAT} {}\n{json}", blake3::hash(json.as_bytes())).into())
}

fn decode(bytes: &[u8]) -> Option<Contents> {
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
        let file = format!("dui-services 1 {}\n{JSON}", blake3::hash(JSON.as_bytes())).into_bytes();
        assert_eq!(encode(&decode(&file).unwrap()).unwrap(), file);
        for at in 0..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 1;
            assert_eq!((decode(&damaged), decode(&file[..at])), (None, None));
        }
    }
}
