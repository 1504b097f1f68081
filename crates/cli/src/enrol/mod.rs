//! Enrol: `dui init` and `dui join`. Both are `dui run` with one more setting.

mod install;
mod sandbox;
mod systemd;

use std::env;
use std::fs::File;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::CommandFactory;
use dui::Config;
use dui::files::access::unreadable;
use dui::files::text_file;
use dui::host::awaits_backup;
use dui::host::home::Home;
use dui_client::{Client, Error, NewInvitation};
use dui_trust::join_token::{BadJoinToken, JoinToken, Kind};
use futures_util::FutureExt;
use tokio::time::sleep;
use zeroize::Zeroizing;

use crate::args::{Address, Cli, InitArgs, JoinArgs, RunArgs};
use crate::failure::Failure;
use crate::run::{Then, run};
use crate::screen::Screen;
use crate::settings::{Way, load_for};
use crate::text::Text;
use crate::{ask, backup, stderr};

const FILE_BYTES_MAX: u64 = 64 << 10;
const PAUSE: Duration = Duration::from_millis(100);

/// What `--restore` begins with.
struct Saved {
    file: PathBuf,
    no_shared: bool,
    has_secrets: bool,
}

pub(crate) async fn init(args: InitArgs) -> Result<u8, Failure> {
    if let Some(dir) = args.prepare {
        return prepare(&dir, args.run).map(|()| 0);
    } else if let (Some(secrets), None) = (&args.secrets, &args.restore) {
        // Its output goes to a log, so it prints no lines.
        return start(
            args.run,
            Way::Prepared(secrets.clone()),
            "manager",
            args.systemd,
        )
        .await;
    }
    let way = if args.restore.is_some() {
        Way::Restore(args.secrets)
    } else {
        Way::Init
    };
    let backup = args.restore.map(|file| Saved {
        has_secrets: matches!(way, Way::Restore(Some(_))),
        file,
        no_shared: args.no_shared,
    });
    let then: Then = Box::new(move |at| welcome(at, backup, args.systemd).boxed_local());
    match args.systemd {
        true => then(systemd::hand_over(args.run.flags, way, "manager").await?)
            .await
            .map(|()| 0),
        false => run(by(args.run, way), Some(then)).await,
    }
}

pub(crate) async fn join(args: JoinArgs) -> Result<u8, Failure> {
    let given = args.token.filter(|it| !it.is_empty());
    let token = match (given.as_deref(), &args.join_token_file) {
        (Some("-"), _) => read(Path::new("stdin"), Ok(io::stdin()))?,
        (Some(token), _) => Zeroizing::new(token.into()),
        (None, Some(path)) => read(path, File::open(path))?,
        (None, None) => {
            return Err(Failure::usage(
                "there is no token: run the line that \"dui invite\" prints on a manager",
            ));
        }
    };
    let parsed = token.parse::<JoinToken>();
    if let Err(mut problems) = Config::new().join_token(&token).check() {
        if parsed == Err(BadJoinToken::Foreign) {
            problems.push(
                "in a cluster with its own key files, pass an address to \"dui run --join HOST\""
                    .into(),
            );
        }
        return Err(Failure::usage(problems.join("\n")));
    }
    if let (Some(typed), Ok(parsed)) = (given.filter(|it| it != "-"), &parsed) {
        let Err(error) = hide(&typed, parsed);
        return Err(Failure::failed(format!(
            "cannot hide the token from other users: {error}; pass it with --join-token-file"
        )));
    }
    let role = if parsed.is_ok_and(|it| it.kind == Kind::Manager) {
        "manager"
    } else {
        "worker"
    };
    start(args.run, Way::Join(token), role, args.systemd).await
}

async fn start(args: RunArgs, way: Way, role: &str, is_service: bool) -> Result<u8, Failure> {
    match is_service {
        true => systemd::hand_over(args.flags, way, role).await.map(|_| 0),
        false => run(by(args, way), None).await,
    }
}

fn prepare(dir: &Path, args: RunArgs) -> Result<(), Failure> {
    let loaded = load_for(
        &args.flags.by(Way::Init),
        args.start.config.as_deref(),
        Cli::command,
    );
    let loaded = loaded.map_err(|it| Failure::config(it.join("\n")))?;
    dui::host::prepare(dir, &loaded.config).map_err(Failure::failed)?;
    let join = loaded
        .texts()
        .find(|it| it.0 == "join" && !it.2.is_empty())
        .map_or("MANAGERS", |it| it.2);
    let lines = [
        &format!("{} has the files of the cluster:", dir.display()),
        &format!(
            "    dui.secrets  only for managers: dui init --secrets dui.secrets --join {join}"
        ),
        "    worker.join  for workers: dui join --join-token-file worker.join",
        "    ca.pem       for clients",
        "Keep a copy of dui.secrets: a restore needs it. Whoever reads it owns the cluster.",
    ];
    Ok(Screen::stdout().print(&lines.into_iter().map(Text::line).collect())?)
}

fn by(args: RunArgs, way: Way) -> RunArgs {
    RunArgs {
        flags: args.flags.by(way),
        ..args
    }
}

/// The file may have the whole line of `dui invite`, and comments.
fn read(path: &Path, file: io::Result<impl io::Read>) -> Result<Zeroizing<String>, Failure> {
    let text = file.and_then(|it| text_file::read(it, FILE_BYTES_MAX));
    let text = text.map_err(|error| {
        Failure::usage(format!(
            "cannot read {}: {}",
            path.display(),
            unreadable(path, &error)
        ))
    })?;
    let lines = text
        .split(['\n', '\r'])
        .filter_map(|it| it.split('#').next());
    let words = lines
        .flat_map(str::split_whitespace)
        .filter(|it| !["sudo", "dui", "join", "--systemd"].contains(it));
    let token = Some(Zeroizing::new(String::from_iter(words))).filter(|it| !it.is_empty());
    token.ok_or_else(|| {
        Failure::usage(format!(
            "{} has no token: \"dui invite\" prints one",
            path.display()
        ))
    })
}

/// Starts this process anew, with the token on stdin. `ps` shows the arguments to everybody, and
/// the commands of the node would inherit a variable.
fn hide(typed: &str, join_token: &JoinToken) -> io::Result<std::convert::Infallible> {
    let (stdin, mut pipe) = io::pipe()?;
    pipe.write_all(join_token.text().as_bytes())?;
    drop(pipe);
    let mut args = env::args_os();
    let name = args.next().unwrap_or_default();
    let mut command = Command::new(env::current_exe().unwrap_or_else(|_| name.clone().into()));
    command
        .arg0(name)
        .args(args.filter(|it| it != typed))
        .arg("-");
    Err(command.env_remove("DUI_JOIN_TOKEN").stdin(stdin).exec())
}

/// Restores the backup, and prints the lines for other hosts. A restart prints no secret.
async fn welcome(
    mut at: SocketAddr,
    backup: Option<Saved>,
    is_service: bool,
) -> Result<(), Failure> {
    if !at.ip().is_loopback() {
        at = (Ipv4Addr::LOCALHOST, at.port()).into();
    }
    // The node may run in this very thread, which must not wait for it or for a file.
    let apart = tokio::task::spawn_blocking(move || {
        dui::runtime()?.block_on(greet(at, backup, is_service))
    });
    apart
        .await
        .map_err(|error| Failure::failed(error.to_string()))?
}

async fn greet(at: SocketAddr, mut backup: Option<Saved>, is_service: bool) -> Result<(), Failure> {
    let client = ask::client_at(&[at.to_string()], &Address::default(), None)?;
    if let Some(saved) = &backup {
        let dir = Home::at(Some(at)).map(|it| it.dir);
        let awaits = dir.as_deref().map(awaits_backup).transpose();
        // The same line restarts the node, also if the file is gone by then.
        if awaits.map_err(Failure::failed)? != Some(false) {
            backup::restore_at(&client, &saved.file, saved.no_shared).await?;
            if !saved.has_secrets {
                // Not on stderr, where the log may be JSON. A closed stdout must not end the node.
                _ = Screen::stdout().print(&shut_out(dir, is_service));
            }
        } else {
            stderr::write(
                "dui: this data directory is restored already, so the backup is not read\n",
            );
            backup = None;
        }
    }
    let printed = loop {
        match lines(&client, backup.as_ref(), is_service).await {
            Ok(text) => break Screen::stdout().print(&text).map_err(|it| it.to_string()),
            Err(error) if error.may_pass() && !is_service => sleep(PAUSE).await,
            Err(error) => break Err(error.to_string()),
        }
    };
    if let Err(why) = printed {
        let line = format!("dui: no lines for other hosts ({why}): \"dui invite\" prints them");
        stderr::write(Text::line(line).as_str());
    }
    Ok(())
}

/// What a restore without `--secrets` means. It is right after a theft or a migration, and otherwise a slip.
fn shut_out(dir: Option<PathBuf>, is_service: bool) -> Text {
    let dir = dir.unwrap_or_else(|| "its data directory".into());
    let stop = if is_service {
        "stop dui.service"
    } else {
        "stop this node"
    };
    let lines = [
        "Without --secrets, this cluster has new secrets. If the backup is of a cluster of \"dui init\",",
        "all its hosts are shut out, its clients do not trust the new CA, and its admin tokens are revoked.",
        "If you have the file of \"dui backup --secrets\", and no manager was stolen, go back now:",
        &format!(
            "    {stop}, remove {}, and run this line again with --secrets FILE",
            dir.display()
        ),
        "Otherwise, let each host join again with an empty data directory, and give clients \"dui tls ca\".",
    ];
    lines.into_iter().map(Text::line).collect()
}

async fn lines(client: &Client, restored: Option<&Saved>, is_service: bool) -> Result<Text, Error> {
    let made = client.invitations().await?;
    if restored.is_none() && made.invitations.len() as u64 + made.ended >= 2 {
        return Ok(Text::line(
            "This cluster exists already. \"dui invite\" prints a line for a new host.",
        ));
    }
    let line = async |role: &str| {
        let mut new = NewInvitation::default();
        new.role = Some(role.into());
        let made = ask::patiently(async || client.invite(&new).await).await?;
        let token = made.token.unwrap_or_default();
        Ok::<_, Error>(format!(
            "    dui join {token}{}",
            if is_service { " --systemd" } else { "" }
        ))
    };
    let lines = [
        "To add a manager, run this on its host. With three managers, one can fail:",
        &line("manager").await?,
        "To add a worker:",
        &line("worker").await?,
        "Both lines are secrets, and last 24 hours. \"dui invite\" prints new ones.",
    ];
    let mut text: Text = lines.into_iter().map(Text::line).collect();
    if restored.is_none_or(|it| !it.has_secrets) {
        text.push(Text::line(
            "No backup has the secrets of the cluster. Keep a copy away from the managers:",
        ));
        text.push(Text::line("    dui backup --secrets dui.secrets"));
    }
    if let Some(saved) = restored {
        let notes = [
            "The backup is restored. It has no services: repeat \"dui service register\" on lost hosts.",
            "The tokens are those of the backup: see \"dui token list\", and revoke again what you had",
            match saved.has_secrets {
                true => {
                    "revoked since. If a worker does not return by itself, run the line for workers there."
                }
                false => "revoked since. Run one of the lines above on each other host.",
            },
        ];
        text.push(notes.into_iter().map(Text::line).collect());
    }
    Ok(text)
}
