//! Host file: reads the file of a host, and the file with saved secrets. All of this waits for the disk.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use dui_node::limited;
use dui_trust::host::{HostFile, file};
use dui_trust::messages::Credentials;
use nix::unistd::{getegid, getgroups};

use crate::config::HOST_FILE;
use crate::files::access::{others_write, permissions, unreadable};
use crate::files::text_file;

const BYTES_MAX: u64 = 1 << 20;

pub(super) fn read(dir: &Path) -> Result<Option<HostFile>, String> {
    let path = dir.join(HOST_FILE);
    let place = path.display();
    let failed = |error| format!("cannot read {place}: {}", unreadable(&path, &error));
    let file = match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file.map_err(failed)?,
    };
    // The kubelet opens all files of a volume to the group of the pod. The start takes that back.
    let found = file.metadata().map_err(failed)?;
    let mut groups = getgroups().into_iter().flatten().chain([getegid()]);
    let of_group = 0o070 * u32::from(groups.any(|it| it.as_raw() == found.gid()));
    if permissions(&found).is_some_and(|it| others_write(it & !of_group)) {
        return Err(format!(
            "other users can write {place}, which has the keys of this node: run chmod 600 {place}"
        ));
    }
    let mut bytes = Vec::new();
    limited(file, BYTES_MAX)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    HostFile::from_bytes(&bytes).map(Some).ok_or_else(|| {
        format!(
            "{place} is damaged, or of a newer dui: put back a copy of this file, however \
             old, or join again with an empty data directory"
        )
    })
}

/// Whether `dui init --restore` has not finished in this data directory.
pub fn awaits_backup(dir: &Path) -> Result<bool, String> {
    let file = read(dir)?.ok_or_else(|| format!("{} is gone", dir.join(HOST_FILE).display()))?;
    Ok(!file.is_listed)
}

/// The text of a file with the secrets in a manager's data directory.
pub fn saved_secrets(dir: &Path) -> Result<String, String> {
    let word = read(dir)?.and_then(|it| it.saved_secrets());
    let word = word.ok_or("only managers have the secrets: run this on the host of one")?;
    Ok(secrets_text(&word))
}

pub(super) fn secrets_text(word: &str) -> String {
    format!("# For \"dui init --secrets FILE\". Whoever reads this owns the cluster.\n{word}\n")
}

/// The inverse of [`saved_secrets`].
pub(super) fn read_secrets(path: &Path) -> Result<Credentials, String> {
    let place = path.display();
    let text = File::open(path).and_then(|it| text_file::read(it, BYTES_MAX));
    let text =
        text.map_err(|error| format!("cannot read {place}: {}", unreadable(path, &error)))?;
    file::read_secrets(&text)
        .ok_or_else(|| format!("{place} is damaged, or is no file of \"dui backup --secrets\" or \"dui init --prepare\""))
}
