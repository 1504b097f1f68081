//! Save: `dui backup` writes the data of a cluster to a file, or checks such a file.

use std::io;
use std::path::Path;

use dui::backup::Title;
use dui::files::access::create;
use dui::files::save::Draft;
use dui_client::{Client, rfc3339};
use dui_node::kv::Store;

use super::directory;
use super::input::{self, Input};
use super::progress::show;
use crate::args::BackupArgs;
use crate::ask::client;
use crate::bar::Bar;
use crate::failure::Failure;
use crate::local::home;
use crate::screen::Screen;
use crate::signals::{Children, Signals};
use crate::text::Text;

/// Runs `dui backup`.
pub(crate) async fn backup(args: BackupArgs) -> Result<(), Failure> {
    let screen = Screen::stdout();
    if args.verify {
        return Ok(screen.print(&verify(&args.file)?)?);
    }
    if args.list {
        return directory::list(&args.file);
    }
    let to_stdout = args.file.as_os_str() == "-";
    if args.secrets {
        let home = home(client(&args.ask)?.address()).ok_or_else(|| {
            Failure::failed(
                "the secrets never travel to a client: run this on the host of a running manager \
                 of \"dui init\" or \"dui join\", without a context",
            )
        })?;
        let text = dui::host::saved_secrets(&home.dir).map_err(Failure::failed)?;
        if to_stdout {
            return Ok(screen.write(text.as_bytes())?);
        }
        // It must not replace a backup, or the secrets of another cluster.
        create(&args.file, &text).map_err(|why| Failure::failed(why.replace(" for --out", "")))?;
        let told = format!(
            "the secrets are in {}. Whoever reads them owns the cluster",
            args.file.display()
        );
        return Ok(screen.print(&Text::line(told))?);
    }
    if to_stdout && screen.is_a_terminal() {
        let why = "a backup is binary, not text: pipe it, or name a file instead of \"-\"";
        return Err(Failure::usage(why));
    }
    if let Some(from) = &args.from {
        return copy(from, &args.file, to_stdout);
    }
    let client = client(&args.ask)?;
    if to_stdout {
        download(&client, |piece| Ok(screen.write(piece)?)).await?;
        return Ok(());
    }
    // Handle signals, so that an interrupted backup removes its incomplete file.
    let mut signals = Signals::install(Children::Own)?;
    let text = tokio::select! {
        text = save(&client, &args.file) => text?,
        () = signals.leave() => {
            let file = args.file.display();
            return Err(Failure::failed(format!("stopped: {file} was not changed")));
        }
    };
    Ok(screen.print(&text)?)
}

/// Passes on a backup that is on this host.
fn copy(from: &Path, to: &Path, to_stdout: bool) -> Result<(), Failure> {
    let failed = |error| {
        Failure::failed(format!(
            "cannot copy {} to {}: {error}",
            from.display(),
            to.display()
        ))
    };
    let Input::Backup(mut file) = input::open(from)? else {
        return Err(Failure::failed(
            "--from takes a backup of dui, and this is a snapshot of etcd",
        ));
    };
    let mut draft = (!to_stdout)
        .then(|| Draft::new(to))
        .transpose()
        .map_err(failed)?;
    let (mut title, mut buffer) = (Title::default(), vec![0; 256 << 10]);
    while let count @ 1.. = file.read(&mut buffer).map_err(failed)? {
        let piece = &buffer[..count];
        title.read(piece);
        match &mut draft {
            Some(draft) => draft.write(piece).map_err(failed)?,
            None => Screen::stdout().write(piece)?,
        }
    }
    if !title.is_complete() {
        return Err(failed(io::Error::other("the backup is not whole")));
    }
    draft.map_or(Ok(()), Draft::finish).map_err(failed)
}

async fn download(
    client: &Client,
    mut write: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<Title, Failure> {
    let mut pieces = client.backup_in_pieces().await?;
    let (mut title, mut bar) = (Title::default(), Bar::new());
    let downloaded = async {
        while let Some(piece) = pieces.next().await? {
            write(&piece)?;
            title.read(&piece);
            show(&title, &mut bar, "saving");
        }
        Ok(())
    };
    let downloaded = downloaded.await;
    bar.clear();
    downloaded.map(|()| title)
}

/// Saves a backup to this file. Returns a message that says what the backup has, and what not.
async fn save(client: &Client, path: &Path) -> Result<Text, Failure> {
    let file = path.display();
    let failed = |error: io::Error| {
        let hint = match error.kind() {
            io::ErrorKind::InvalidInput => "; pass \"-\" to write to stdout",
            _ => "",
        };
        Failure::failed(format!(
            "cannot write {file}: {error}{hint}; nothing was changed"
        ))
    };
    let mut draft = Draft::new(path).map_err(failed)?;
    let title = download(client, |piece| draft.write(piece).map_err(failed)).await?;
    draft.finish().map_err(failed)?;
    let mut text = Text::line(format!("{} bytes in {file}", title.bytes));
    if let Some((name, revision)) = title.cluster() {
        text.push(Text::line(format!(
            "the backup has the consistent entries of cluster {name} at revision {}, and its \
             views and demoted managers up to revision {revision}",
            title.entries_revision()
        )));
    }
    text.push(Text::line(match title.has_shared() {
        true => "it also has the shared entries, but no keys, token files or settings",
        false => {
            "it has no shared entries (\"dui export\" saves them), keys, token files or settings"
        }
    }));
    Ok(text)
}

/// Reads a file as a restore would, without a node. Returns what it holds.
fn verify(path: &Path) -> Result<Text, Failure> {
    let path = &*directory::newest(path)?;
    let name = path.display();
    let file = match input::open(path)? {
        Input::Backup(file) => file,
        Input::Snapshot(content, _) => {
            let state = if content.has_hash {
                "whole"
            } else {
                "readable"
            };
            let mut text = Text::line(format!("{name} is a {state} snapshot of etcd"));
            text.push(holding(&content.store));
            input::caveats(&content).for_each(|it| text.push(Text::line(it)));
            return Ok(text);
        }
    };
    let (backup, shared) = input::load(file, path)?;
    let (cluster, made) = (backup.name, rfc3339(backup.made_ms));
    let mut text = Text::line(format!(
        "{name} is a whole backup of cluster {cluster}, from {made}"
    ));
    text.push(holding(backup.state.kv()));
    text.push(Text::line(match shared {
        Some(all) => format!(
            "and {} shared entries",
            all.iter().filter(|it| it.is_live(backup.made_ms)).count()
        ),
        None => "and no shared entries, since a manager ran release 0.2.0 or older".into(),
    }));
    Ok(text)
}

fn holding(store: &Store) -> Text {
    let (keys, leases, revision) = (store.key_count(), store.leases().count(), store.revision());
    Text::line(format!(
        "it has {keys} consistent entries and {leases} leases, at revision {revision}"
    ))
}
