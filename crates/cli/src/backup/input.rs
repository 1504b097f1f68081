//! Input: opens a file that is a backup of dui or a snapshot of etcd. Its first bytes tell which.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::time::SystemTime;

use dui::backup::Title;
use dui_etcd::{SnapshotContent, SnapshotFile, is_snapshot};
use dui_node::consensus::backup::{Backup, Loading, is_backup};
use dui_node::core::Entry;
use dui_node::kv::Store;

use super::progress::show;
use crate::bar::Bar;
use crate::failure::Failure;

/// Enough bytes to tell the kind of a file.
const BEGINNING_BYTES: u64 = 512;
/// How many keys a message names.
const KEYS_MAX: usize = 5;

/// An open file.
pub(super) enum Input {
    /// A backup of dui, from its first byte.
    Backup(Box<dyn Read + Send>),
    /// What a snapshot of etcd holds, and when its file was written.
    Snapshot(Box<SnapshotContent>, SystemTime),
}

/// The entries of a file, after all of it was checked.
pub(crate) struct Contents {
    pub(crate) consistent: Store,
    /// Those that were alive, by key.
    pub(crate) shared: Vec<Entry>,
    pub(crate) made_ms: u64,
    /// Of such a snapshot, only the newest state is read.
    pub(crate) is_of_etcd: bool,
}

pub(crate) fn contents(path: &Path) -> Result<Contents, Failure> {
    let input = open(path)?;
    let is_of_etcd = matches!(input, Input::Snapshot(..));
    let (consistent, mut shared, made_ms) = match input {
        Input::Snapshot(content, _) => (content.store, Vec::new(), 0),
        Input::Backup(file) => {
            let (backup, shared) = load(file, path)?;
            (
                backup.state.kv().clone(),
                shared.unwrap_or_default(),
                backup.made_ms,
            )
        }
    };
    shared.retain(|it| it.is_live(made_ms));
    shared.sort_by(|one, other| one.key().cmp(other.key()));
    Ok(Contents {
        consistent,
        shared,
        made_ms,
        is_of_etcd,
    })
}

/// Opens `path`, the newest backup in it, or stdin for "-". A snapshot is read whole.
pub(super) fn open(path: &Path) -> Result<Input, Failure> {
    let path = &*super::directory::newest(path)?;
    let name = path.display();
    let failed = |what: &str, error| Failure::failed(format!("cannot {what} {name}: {error}"));
    let file = match path.as_os_str() == "-" {
        true => None,
        false => Some(File::open(path).map_err(|error| failed("open", error))?),
    };
    let mut rest: Box<dyn Read + Send> = match &file {
        Some(file) => Box::new(file.try_clone().map_err(|error| failed("open", error))?),
        None => Box::new(io::stdin()),
    };
    let mut beginning = Vec::new();
    let read = rest
        .by_ref()
        .take(BEGINNING_BYTES)
        .read_to_end(&mut beginning);
    read.map_err(|error| failed("read", error))?;
    let is_ours = is_backup(&beginning);
    if !is_ours && !is_snapshot(&beginning) {
        return Err(Failure::failed(format!("{name}: {}", foreign(&beginning))));
    }
    let mut whole = Cursor::new(beginning).chain(rest);
    if is_ours {
        return Ok(Input::Backup(Box::new(whole)));
    }
    // The pages of a snapshot are in no order, so a pipe is first copied to a file.
    let found = file.as_ref().map(File::metadata).transpose();
    let found = found.map_err(|error| failed("read", error))?;
    let found = found.filter(|it| it.file_type().is_file());
    let written = found.as_ref().and_then(|it| it.modified().ok());
    let written = written.unwrap_or_else(SystemTime::now);
    let file = match file.filter(|_| found.is_some()) {
        Some(file) => file,
        None => tempfile::tempfile()
            .and_then(|mut copy| io::copy(&mut whole, &mut copy).map(|_| copy))
            .map_err(|error| failed("make a temporary copy of", error))?,
    };
    let mut bar = Bar::new();
    let content = SnapshotFile(file).read(|done| bar.show("reading", done, ""));
    bar.clear();
    let content = content.map_err(|bad| Failure::failed(format!("{name}: {bad}")))?;
    Ok(Input::Snapshot(Box::new(content), written))
}

/// Reads a whole backup, with its shared entries if its format has them.
pub(super) fn load(
    mut file: impl Read,
    path: &Path,
) -> Result<(Backup, Option<Vec<Entry>>), Failure> {
    let name = path.display();
    let (mut loading, mut title, mut bar) = (Loading::default(), Title::default(), Bar::new());
    let mut buffer = vec![0; 256 << 10];
    let read = loop {
        match file.read(&mut buffer) {
            Ok(0) => {
                break loading
                    .finish_with_shared()
                    .map_err(|bad| format!("{name}: {bad}"));
            }
            Ok(bytes) => {
                loading.read(&buffer[..bytes]);
                title.read(&buffer[..bytes]);
                show(&title, &mut bar, "reading");
            }
            Err(error) => break Err(format!("cannot read {name}: {error}")),
        }
    };
    bar.clear();
    let (backup, shared) = read.map_err(Failure::failed)?;
    Ok((backup, title.has_shared().then_some(shared)))
}

/// Says what a file is that cannot be restored, and what to do.
fn foreign(beginning: &[u8]) -> String {
    let is_packed = [
        &b"\x1f\x8b"[..],
        b"PK\x03\x04",
        b"\x28\xb5\x2f\xfd",
        b"\xfd7zXZ",
        b"BZh",
    ]
    .iter()
    .any(|magic| beginning.starts_with(magic))
        || beginning.get(257..262) == Some(b"ustar");
    let remedy = match beginning.first() {
        None => "it is empty",
        _ if is_packed => "it is compressed or an archive, so unpack it first",
        Some(b'{' | b'[') => "it looks like JSON, which \"dui import\" reads",
        _ => "pass a file of \"dui backup\" or \"etcdctl snapshot save\"",
    };
    format!("this is no backup of dui and no snapshot of etcd: {remedy}")
}

/// What a snapshot lacks, for people.
pub(super) fn caveats(content: &SnapshotContent) -> impl Iterator<Item = String> {
    let hash = "the file has no hash, so damaged values cannot be noticed";
    let auth = "users are enabled in this snapshot: after the restore, clients must log in";
    let caveats = [(!content.has_hash, hash), (content.has_auth, auth)];
    caveats
        .into_iter()
        .filter_map(|(holds, it)| holds.then_some(it.to_owned()))
        .chain(orphans(&content.orphans))
}

/// Counts the keys whose lease is missing, and names the first ones.
fn orphans(keys: &[Vec<u8>]) -> Option<String> {
    let count = match keys.len() {
        0 => return None,
        1 => "1 key".into(),
        count => format!("{count} keys"),
    };
    let named = keys.iter().take(KEYS_MAX);
    let named: Vec<_> = named.map(|key| String::from_utf8_lossy(key)).collect();
    let more = if keys.len() > KEYS_MAX { ", …" } else { "" };
    Some(format!(
        "the file lacks the lease of {count} ({}{more}): such a key never expires, so delete it \
         after the restore if no program owns it",
        named.join(", ")
    ))
}
