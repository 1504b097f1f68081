//! Restore: `dui restore` creates a cluster from a backup, or from a snapshot of etcd.
//!
//! This command converts a snapshot to a backup, so a node never parses etcd's files.

use std::io::{self, Cursor, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use dui::backup::Title;
use dui_client::{Client, Code, RecoveredCluster};
use dui_etcd::SnapshotContent;
use dui_node::consensus::backup::Backup;
use dui_node::consensus::ids::ClusterId;
use dui_node::consensus::state::State;
use dui_node::core::mutex::lock;
use serde::Serialize;
use serde_json::{Value, json};

use super::input::{self, Input};
use super::progress::show;
use crate::args::RestoreArgs;
use crate::ask::client_of_one;
use crate::bar::Bar;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

#[derive(Serialize)]
struct Restored {
    #[serde(flatten)]
    cluster: RecoveredCluster,
    /// The revision of the consistent entries in the file.
    entries_revision_before: i64,
    /// Their revision now. `None` if the node has not told it.
    entries_revision: Option<u64>,
}

/// Runs `dui restore`.
pub(crate) async fn restore(args: RestoreArgs) -> Result<(), Failure> {
    let client = client_of_one(&args.ask)?;
    let file = open(&args.file, args.no_shared, &client).await?;
    let progress = Arc::new(Mutex::new((Title::default(), Bar::new())));
    let file = Watched(file, progress.clone());
    let cluster = match args.rename {
        true => client.restore_renamed(file, args.min_revision).await,
        false => client.restore_above(file, args.min_revision).await,
    };
    let entries_revision_before = {
        let (title, bar) = &*lock(&progress);
        bar.clear();
        title.entries_revision()
    };
    let restored = Restored {
        cluster: cluster?,
        entries_revision_before,
        entries_revision: entries_revision(&client).await,
    };
    Screen::stdout().answer(args.json, &restored, || restored.text())?;
    if restored.entries_revision >= Some(10_u64.pow(14)) {
        let warning = "warning: the revisions have more than 14 digits, so APISIX and other users of \
                       Lua's cjson miss events. The file had such revisions, or the node runs an \
                       older release";
        let _ = writeln!(io::stderr(), "{warning}");
    }
    match args.min_revision {
        Some(least) if restored.cluster.revision <= least => Err(Failure::failed(
            "this node runs an older release, which ignores --min-revision: upgrade it, and \
             restore again with an empty data directory",
        )),
        _ => Ok(()),
    }
}

/// For `dui init --restore`.
pub(crate) async fn restore_at(
    client: &Client,
    file: &Path,
    no_shared: bool,
) -> Result<(), Failure> {
    match client
        .restore_above(open(file, no_shared, client).await?, None)
        .await
    {
        // An earlier start was killed just after its restore.
        Err(error) if error.is(Code::HasCluster) => Ok(()),
        Err(error) if error.to_string().contains("--rename") => Err(Failure::config(
            "the backup is of a cluster with another name: \"dui backup --verify\" shows it; pass it with --cluster",
        )),
        restored => Ok(restored.map(drop)?),
    }
}

async fn open(
    file: &Path,
    no_shared: bool,
    client: &Client,
) -> Result<Box<dyn Read + Send>, Failure> {
    Ok(match input::open(file)? {
        Input::Backup(read) if no_shared => Box::new(Pieces::of(input::load(read, file)?.0)),
        Input::Backup(file) => file,
        Input::Snapshot(content, written) => {
            for caveat in input::caveats(&content) {
                let warning = Text::line(format!("warning: {caveat}"));
                let _ = io::stderr().write_all(warning.as_str().as_bytes());
            }
            Box::new(as_backup(*content, written, client).await?)
        }
    })
}

/// The bytes of a backup for the cluster of `client`'s node.
async fn as_backup(
    content: SnapshotContent,
    written: SystemTime,
    client: &Client,
) -> Result<Pieces, Failure> {
    let name = client.this().await?.cluster.parse();
    // A snapshot does not name its cluster.
    let mut origin = [0; 16];
    getrandom::fill(&mut origin).map_err(|error| Failure::failed(error.to_string()))?;
    let backup = Backup {
        name: name.map_err(|_| Failure::failed("the node has told no name of a cluster"))?,
        cluster: ClusterId(u128::from_be_bytes(origin)),
        made_ms: written
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_millis() as u64,
        state: State::of_entries(content.store),
    };
    Ok(Pieces::of(backup))
}

async fn entries_revision(client: &Client) -> Option<u64> {
    let request = json!({"key": "AA==", "count_only": true});
    let answer: Value = client.gateway("kv/range", &request).await.ok()?;
    answer["header"]["revision"].as_str()?.parse().ok()
}

impl Restored {
    fn text(&self) -> Text {
        let RecoveredCluster {
            cluster_id,
            revision,
            ..
        } = &self.cluster;
        let before = self.entries_revision_before;
        let mut text = Text::line(format!(
            "this manager created cluster {cluster_id} with the entries of revision {before};"
        ));
        text.push(Text::line(format!(
            "revisions continue at {}. Start the other managers with empty data directories",
            self.entries_revision.unwrap_or(*revision)
        )));
        text
    }
}

/// Reads the pieces of a backup as one file.
struct Pieces {
    piece: Cursor<Vec<u8>>,
    rest: Box<dyn Iterator<Item = Vec<u8>> + Send>,
}

impl Pieces {
    /// The first piece takes seconds for a large store, so it is made before the request begins.
    fn of(backup: Backup) -> Self {
        let mut rest = Box::new(backup.pieces());
        let piece = Cursor::new(rest.next().unwrap_or_default());
        Self { piece, rest }
    }
}

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.position() == self.piece.get_ref().len() as u64
            && let Some(next) = self.rest.next()
        {
            self.piece = Cursor::new(next);
        }
        self.piece.read(buffer)
    }
}

/// A backup that shows how much of it is sent.
struct Watched(Box<dyn Read + Send>, Arc<Mutex<(Title, Bar)>>);

impl Read for Watched {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.0.read(buffer)?;
        let (title, bar) = &mut *lock(&self.1);
        title.read(&buffer[..bytes]);
        show(title, bar, "sending");
        Ok(bytes)
    }
}
