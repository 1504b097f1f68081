//! Recover: `dui recover`, `backup` and `restore`. With these commands, an operator
//! repairs a cluster, or copies the replicated state of the managers.

use std::io::{self, BufRead, IsTerminal, Write};
use std::path::Path;

use dui_client::{Client, Recovered, Refounded, SharedChoice};
use dui_node::consensus::backup::Loading;

use super::client::{client, client_of_one, open_input};
use crate::args::{BackupArgs, RecoverArgs, RestoreArgs};
use crate::failure::Failure;
use crate::save::Draft;
use crate::screen::Screen;
use crate::signals::{Children, Signals};
use crate::text::Text;

const QUORUM: &str = "\
This manager creates a new cluster from its own copy of the state. Changes that
are missing in this copy are lost. Do it only if most of the voting managers are
permanently lost: if they come back, there are two clusters.
Do it on the manager that shows the highest MATCHED for itself in \"dui managers\".";

const RESET: &str = "\
This manager drops its vote and its part of the managers' log. After a restart
it has a new id. Its shared entries stay. Do it only in one of two cases:
most managers of its cluster have permanently lost their disks, or its cluster
was recovered on another manager. Otherwise the cluster loses a vote.";

/// Runs `dui recover`: asks one node to perform a recovery action. The flags select the action.
pub(crate) async fn recover(args: RecoverArgs) -> Result<(), Failure> {
    let client = client_of_one(&args.ask)?;
    let (machine, text) = if let Some(choice) = args.shared {
        let recovered = client.recover_shared(choice).await?;
        (Text::json(&recovered)?, shared(&recovered))
    } else if args.quorum {
        ask(QUORUM, args.yes)?;
        let refounded = client.recover_quorum(args.force).await?;
        (Text::json(&refounded)?, created(&refounded))
    } else if args.reset {
        ask(RESET, args.yes)?;
        let reset = client.recover_reset().await?;
        let text = Text::line(format!(
            "the id {} is given up: start this node again now, and it gets a new id",
            reset.id
        ));
        (Text::json(&reset)?, text)
    } else {
        let abandoned = client.abandon_bootstrap().await?;
        let text = Text::line("the proposal to create a cluster is abandoned");
        (Text::json(&abandoned)?, text)
    };
    let text = if args.json { machine } else { text };
    Ok(Screen::stdout().print(&text)?)
}

fn shared(Recovered { shared, entries }: &Recovered) -> Text {
    Text::line(match shared {
        SharedChoice::Keep => {
            format!("kept {entries} shared entries; the other side will copy them")
        }
        SharedChoice::Discard => {
            format!("gave up {entries} shared entries; the entries of the other side replace them")
        }
    })
}

fn created(refounded: &Refounded) -> Text {
    let mut text = Text::line(format!(
        "this manager created cluster {}, which replaces {};",
        refounded.cluster_id, refounded.recovered_from
    ));
    text.push(Text::line(format!(
        "revisions rise from {} to {}. Start the other managers with empty data directories",
        refounded.revision_before, refounded.revision
    )));
    if refounded.records_unknown > 0 {
        text.push(Text::line(format!(
            "the last {} records of its log are kept, but a majority may never have agreed on them",
            refounded.records_unknown
        )));
    }
    text
}

/// Shows the warning `what`, and asks the user to confirm. With `--yes`, nothing is asked. Without
/// `--yes` and without a terminal, returns an error.
fn ask(what: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    let refused = |text: &str| Failure::usage(format!("{what}\n{text}"));
    if !io::stdin().is_terminal() {
        return Err(refused(
            "Cannot ask for confirmation without a terminal: if you are sure, add --yes.",
        ));
    }
    let mut stderr = io::stderr().lock();
    let asked = write!(stderr, "{what}\nGo on? [y/N] ").and_then(|()| stderr.flush());
    let mut answer = String::new();
    let read = asked.and_then(|()| io::stdin().lock().read_line(&mut answer));
    read.map_err(|error| {
        Failure::failed(format!(
            "cannot ask for confirmation: {error}; nothing was changed"
        ))
    })?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::failed("nothing was changed")),
    }
}

/// Saves the replicated state of the managers.
pub(crate) async fn backup(args: BackupArgs) -> Result<(), Failure> {
    let screen = Screen::stdout();
    let to_stdout = args.file.as_os_str() == "-";
    if to_stdout && screen.is_a_terminal() {
        let why = "a backup is binary, not text: pipe it, or name a file instead of \"-\"";
        return Err(Failure::usage(why));
    }
    let client = client(&args.ask)?;
    if to_stdout {
        let mut pieces = client.backup_in_pieces().await?;
        while let Some(piece) = pieces.next().await? {
            screen.write(&piece)?;
        }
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

/// Saves a backup to this file. Returns a message that describes what the backup
/// contains, and what it does not contain.
async fn save(client: &Client, path: &Path) -> Result<Text, Failure> {
    let file = path.display();
    let failed = |error: io::Error| {
        Failure::failed(format!("cannot write {file}: {error}; nothing was changed"))
    };
    let mut pieces = client.backup_in_pieces().await?;
    let mut draft = Draft::new(path).map_err(failed)?;
    let (mut beginning, mut title, mut bytes) = (Loading::default(), None, 0);
    while let Some(piece) = pieces.next().await? {
        draft.write(&piece).map_err(failed)?;
        bytes += piece.len();
        // Try to read the title (the cluster name and the revision) from the beginning of the
        // backup. A node with a newer version of dui might send an unknown format. In that case,
        // `title` stays `None`.
        if title.is_none() {
            beginning.read(&piece);
            title = beginning.title();
        }
    }
    draft.finish().map_err(failed)?;
    let mut text = Text::line(format!("{bytes} bytes in {file}"));
    if let Some((name, revision)) = title {
        text.push(Text::line(format!(
            "the backup has the replicated state of cluster {name} up to revision {revision}: the \
             consistent entries, the views of the members, and which managers were demoted"
        )));
    }
    text.push(Text::line(
        "it has no shared entries (\"dui export\" saves them), keys, tokens or settings",
    ));
    Ok(text)
}

/// Creates a cluster from a backup.
pub(crate) async fn restore(args: RestoreArgs) -> Result<(), Failure> {
    let file = open_input(&args.file)?;
    let refounded = client_of_one(&args.ask)?.restore_from(file).await?;
    Screen::stdout().answer(args.json, &refounded, || created(&refounded))
}
