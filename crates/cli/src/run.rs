//! Run: `dui run` is flags, signals and [`Server::start`].
//!
//! This module adds only what belongs to the whole process: the log, the limit of open files,
//! commands of the user, and the supervisor. A read can hang, as that of a pipe without a writer.
//! So files are read in other threads, and the process always reacts to signals.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use clap::CommandFactory;
use dui::files::managers_key;
use dui::{ALWAYS, Config, Error, Program, Server};
use dui_node::FILES_REMEDY;
use futures_util::future::{LocalBoxFuture, OptionFuture};
use nix::sys::signal::Signal;
use tokio::time::timeout;

use crate::allocator::give_memory_back;
use crate::args::{Cli, RunArgs};
use crate::failure::{CONFIG, FAILED, Failure};
use crate::log::{Log, is_node_named, name_node};
use crate::parent::{end_with, raise_own_file_limit};
use crate::screen::Screen;
use crate::settings::{self, Loaded, LogFormat, Settings, as_variables, load_for};
use crate::signals::{Children, Signals};
use crate::version::version;
use crate::{handler, host_node, service, stderr, supervisor};

/// How long a start may go on after a signal, so that the node can leave.
const START_GRACE: Duration = Duration::from_secs(2);
/// How long the end waits for the commands of `--handler`.
const HANDLER_GRACE: Duration = Duration::from_secs(1);

/// Gets the address of the client port. If it fails, the node stops.
pub(crate) type Then = Box<dyn FnOnce(SocketAddr) -> LocalBoxFuture<'static, Result<(), Failure>>>;

/// Runs a node until it must stop. `then` follows its start. Returns the exit code.
pub(crate) async fn run(args: RunArgs, then: Option<Then>) -> Result<u8, Failure> {
    let mut signals = Signals::install(Children::Orphans)?;
    stderr::start().map_err(|error| Failure::failed(format!("cannot write a log: {error}")))?;
    if let Some(parent) = args.start.parent {
        end_with(parent, Signal::SIGTERM)?;
    }
    let (mut then, mut log) = (then, None);
    tokio::spawn(give_memory_back());
    loop {
        let mut starting = pin!(start(&args, &mut log));
        let started = tokio::select! {
            biased;
            started = &mut starting => started,
            // A node gets its name just before it first speaks. Until then, it has nobody to tell.
            () = signals.leave() => match is_node_named() {
                true => timeout(START_GRACE, starting).await.unwrap_or(Ok(None)),
                false => Ok(None),
            },
        };
        let Some((server, command)) = started? else {
            return Ok(0);
        };
        supervisor::ready(server.node().clone());
        let answer =
            |command| handler::answer_queries(server.node().clone(), command, signals.clone());
        let handler = command.map(answer).map(tokio::spawn);
        let code = serve(server, signals.clone(), then.take()).await?;
        if let Some(handler) = handler {
            _ = timeout(HANDLER_GRACE, handler).await;
        }
        if let Some(code) = code {
            return Ok(code);
        }
    }
}

/// Returns the node and its `--handler`. With `--print-config`, there is no node. The first start
/// sets `log`.
async fn start(
    args: &RunArgs,
    log: &mut Option<Log>,
) -> Result<Option<(Server, Option<String>)>, Failure> {
    let (flags, file) = (args.flags.clone(), args.start.config.clone());
    let load = move || load_for(&flags, file.as_deref(), Cli::command).map_err(|it| it.join("\n"));
    let loaded = read(load.clone()).await?;
    if args.start.print_config {
        return print_config(&loaded).await.map(|()| None);
    }
    let log = log.get_or_insert_with(|| prepare_process(&loaded)).clone();
    if let Some(reason) = &loaded.disk_error {
        return Err(refused(&loaded.settings, reason.clone()));
    }
    let command = loaded.settings.handler.value.clone();
    // The nodes of `dui up` have a parent, and are meant to be a new cluster.
    if loaded.settings.data_dir.value.is_none() && args.start.parent.is_none() {
        warn_of_host_node(loaded.config.clone()).await?;
    }
    let config = loaded.config.clone().program(Program {
        build: version(),
        run_command: Some(service::run_command),
        on_name: name_node,
    });
    let server = Server::start(config.waiting(tell_awaited)).await;
    let mut server = server.map_err(|error| not_started(&loaded.settings, &error))?;
    let set_level = move |level| log.set_level(level);
    settings::follow(
        &mut server,
        args.start.config.clone(),
        loaded,
        load,
        set_level,
    );
    Ok(Some((server, command)))
}

async fn warn_of_host_node(config: Config) -> Result<(), Failure> {
    let remedy = read(move || Ok((!config.is_enrolled()?).then(host_node::remedy)));
    if let Some(remedy) = remedy.await?.flatten() {
        tracing::warn!(
            target: ALWAYS, event = "not_the_hosts_node", remedy,
            reason = "this host is in a cluster of \"dui init\", but this node is not: it has none of its data, keys or tokens",
        );
    }
    Ok(())
}

pub(crate) fn tell_awaited(reason: &str) {
    tracing::warn!(
        target: ALWAYS, event = "address_awaited", reason,
        remedy = "the node starts when the network is there; if it never will be, stop the node, and pass another --bind or --dns-bind",
    );
    supervisor::waiting(reason);
}

/// Returns the exit code, or `None` if the node must start again. It logs each of its failures itself.
async fn serve(
    server: Server,
    mut signals: Signals,
    then: Option<Then>,
) -> Result<Option<u8>, Failure> {
    let then = OptionFuture::from(then.map(|it| it(server.client_address())));
    let mut hang_ups = signals.clone();
    let reloads = async {
        loop {
            hang_ups.reload().await;
            _ = server.reload().await;
        }
    };
    tokio::select! {
        () = signals.leave() => {}
        () = reloads => {}
        why = server.stopped() => return Ok(Some(if why == Error::Stopped { FAILED } else { CONFIG })),
        () = server.node().needs_restart() => {
            // Its cluster is gone, so nobody may confirm that it leaves.
            _ = server.shutdown().await;
            return Ok(None);
        }
        Some(Err(failure)) = then => return Err(failure),
    }
    supervisor::leaving();
    Ok(Some(server.shutdown().await.map_or(FAILED, |()| 0)))
}

fn prepare_process(loaded: &Loaded) -> Log {
    let settings = &loaded.settings;
    let log = Log::new(settings.log_format.value, settings.log_level.value);
    log.install();
    if let Err(error) = raise_own_file_limit() {
        tracing::warn!(
            target: "dui", event = "file_limit_not_raised", %error, remedy = FILES_REMEDY,
        );
    }
    for (variable, remedy) in &loaded.unknown {
        tracing::warn!(target: "dui", event = "unknown_variable", variable, remedy);
    }
    for reason in &loaded.tildes {
        tracing::warn!(target: "dui", event = "tilde_is_a_directory", reason);
    }
    log
}

async fn print_config(loaded: &Loaded) -> Result<(), Failure> {
    let config = loaded.config.clone();
    let keys = read(move || config.read_keys()).await?;
    if let Some(path) = loaded.settings.managers_key_file.value.clone() {
        read(move || managers_key::read(&path)).await?;
    }
    let page = settings::print(loaded, &keys);
    let location = match loaded.config.options(keys) {
        Ok(options) => options.locate().await.map_err(|error| error.to_string()),
        Err(problem) => Err(problem),
    };
    let page = page + &settings::print_location(&location);
    Ok(Screen::stdout().write(page.as_bytes())?)
}

async fn read<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, Failure> {
    match tokio::task::spawn_blocking(read).await {
        Ok(read) => read.map_err(Failure::config),
        Err(error) => Err(Failure::failed(format!("cannot read settings: {error}"))),
    }
}

/// A supervisor does not start a node again after [`CONFIG`], so a cause that can pass has another code.
pub(crate) fn not_started(settings: &Settings, error: &Error) -> Failure {
    let failure = refused(settings, error.to_string());
    match error {
        Error::Unconfirmed(_) => Failure::no_answer(failure.text),
        _ => failure,
    }
}

/// Reports why a node cannot start.
fn refused(settings: &Settings, problem: String) -> Failure {
    let remedy = as_variables(settings, &problem);
    match (settings.log_format.value, remedy) {
        (LogFormat::Text, None) => Failure::config(problem),
        (LogFormat::Text, Some(remedy)) => Failure::config(format!("{problem}\n{remedy}")),
        (LogFormat::Json, remedy) => {
            // A program might parse the log as JSON. So log the whole error as one JSON line, and
            // print no plain text.
            tracing::error!(target: ALWAYS, event = "start_failed", reason = problem, remedy);
            Failure::config("")
        }
    }
}
