//! Directory: lists the backups of a directory, and chooses the newest. An image has no `ls`.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use dui::backup::{Title, backups_in};
use dui_client::rfc3339;
use dui_node::consensus::ids::ClusterId;

use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::table::{Cell, Table};
use crate::text::Text;

/// The title ends with the first entries, far before this.
const TITLE_BYTES_MAX: u64 = 256 << 20;

struct Found {
    path: PathBuf,
    made_ms: u64,
    cluster: ClusterId,
    revision: i64,
    bytes: u64,
}

impl Found {
    fn read(path: &Path) -> Result<Self, String> {
        let mut file = File::open(path).map_err(|it| it.to_string())?;
        let bytes = file.metadata().map_err(|it| it.to_string())?.len();
        let (mut title, mut buffer) = (Title::default(), vec![0; 64 << 10]);
        while !title.is_read() && title.bytes < TITLE_BYTES_MAX {
            match file.read(&mut buffer).map_err(|it| it.to_string())? {
                0 => break,
                count => title.read(&buffer[..count]),
            }
        }
        let (cluster, made_ms) = title.origin().ok_or("it is no backup of dui")?;
        title.bytes = bytes;
        let found = Self {
            path: path.into(),
            made_ms,
            cluster,
            revision: title.entries_revision(),
            bytes,
        };
        let found = title.is_complete().then_some(found);
        found.ok_or_else(|| "it is not whole".into())
    }
}

/// The oldest first. It warns of each file that it leaves out.
fn all_in(dir: &Path) -> Result<Vec<Found>, Failure> {
    let place = dir.display();
    let paths = backups_in(dir);
    let paths = paths.map_err(|why| Failure::failed(format!("cannot read {place}: {why}")))?;
    let mut all = Vec::new();
    for path in paths {
        match Found::read(&path) {
            Ok(found) => all.push(found),
            Err(why) => say(format!("warning: {} is left out: {why}", path.display())),
        }
    }
    all.sort_by_key(|it| it.made_ms);
    Ok(all)
}

/// Runs `dui backup --list`.
pub(super) fn list(dir: &Path) -> Result<(), Failure> {
    let mut table = Table::new(&["FILE", "MADE", "REVISION", "BYTES"]);
    for it in all_in(dir)? {
        let (path, made) = (it.path.display().to_string(), rfc3339(it.made_ms));
        let cells = [path, made, it.revision.to_string(), it.bytes.to_string()];
        table.row(cells.map(Cell::from).into());
    }
    let screen = Screen::stdout();
    Ok(screen.print(&table.render(screen.layout()))?)
}

/// `path` itself, or the newest backup if it is a directory.
///
/// Revisions rise through restores too, and no wrong clock changes them. If a cluster has begun empty
/// beside older backups, only an operator knows which is meant.
pub(super) fn newest(path: &Path) -> Result<PathBuf, Failure> {
    match path.metadata() {
        Ok(found) if found.file_type().is_dir() && path != "-" => {}
        // Whoever opens the path reports its errors.
        _ => return Ok(path.into()),
    }
    let (all, dir) = (all_in(path)?, path.display());
    let Some((fullest, latest)) = all.iter().max_by_key(|it| it.revision).zip(all.last()) else {
        return Err(Failure::failed(format!("{dir} has no backup")));
    };
    let chosen = fullest.path.display();
    let is_heir = latest.cluster.is_successor() && fullest.cluster == latest.cluster;
    if let Some(other) = all.iter().rfind(|it| it.cluster != latest.cluster)
        && !is_heir
    {
        return Err(Failure::failed(format!(
            "{dir} has backups of two clusters, and the later one may have begun empty: name {} for that one, or {} for the earlier one",
            latest.path.display(),
            other.path.display()
        )));
    }
    say(format!("the newest backup is {chosen}"));
    Ok(fullest.path.clone())
}

fn say(text: String) {
    stderr::write(Text::line(format!("dui: {text}")).as_str());
}
