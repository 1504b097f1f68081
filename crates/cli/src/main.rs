//! The `dui` binary: turns processes into a cluster.
//!
//! Commands write their data to stdout, and everything else to stderr. The exit codes are:
//!
//! - 0: success
//! - 1: a request was refused, or the node left the cluster without a confirmation
//! - 2: the command line is wrong
//! - 3: no node answers
//! - 78: the configuration is wrong
//! - 128 + n: the process got the signal n for the second time

mod allocator;
mod args;
mod ask;
mod backup;
mod bar;
#[cfg(feature = "measure")]
mod bench;
mod bug_report;
mod command_guard;
mod completion;
mod context;
mod descendants;
mod doctor;
mod enrol;
mod etcd_json;
mod exec;
mod failure;
mod free_files;
mod glob;
mod handler;
mod host_node;
mod local;
mod log;
mod migrate;
mod orphans;
mod pages;
mod parent;
mod run;
mod screen;
mod self_signed;
mod service;
mod settings;
mod signals;
#[cfg(feature = "measure")]
mod sim;
mod stderr;
mod supervisor;
mod table;
mod tenure;
mod text;
mod time;
mod token;
mod ui;
mod up;
mod version;
mod words;

use std::path::PathBuf;
use std::time::Duration;

use args::{
    Command, KeysCommand, LeaseCommand, MigrateCommand, TlsCommand, TokenCommand, TokenRights,
};
use dui::files::{keys, managers_key};
use failure::Failure;
use text::Text;

/// How long to wait until the last lines of the log are written.
const LAST_LINES: Duration = Duration::from_secs(1);

fn main() {
    completion::answer();
    let command = args::parse().command;
    if let Err(failure) = free_files::check(&command) {
        end(Err(failure));
    }
    match dui::runtime() {
        // The process exits inside `end`, so the runtime is never dropped. Dropping the
        // runtime would wait for file operations, which may never finish.
        Ok(runtime) => end(runtime.block_on(dispatch(command))),
        Err(error) => end(Err(Failure::failed(format!("cannot start: {error}")))),
    }
}

fn end(outcome: Result<u8, Failure>) -> ! {
    let code = outcome.unwrap_or_else(|failure| {
        for line in failure.text.lines() {
            stderr::write(Text::line(format!("dui: {line}")).as_str());
        }
        failure.code
    });
    stderr::finish(LAST_LINES);
    std::process::exit(code.into())
}

async fn dispatch(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Run(args) => return Box::pin(run::run(args, None)).await,
        Command::Init(args) => return Box::pin(enrol::init(args)).await,
        Command::Join(args) => return Box::pin(enrol::join(args)).await,
        Command::Invite(args) => ask::invite(args).await,
        Command::Expel(args) => ask::expel(args).await,
        Command::Ui(args) => ui::ui(args).await,
        Command::Up(args) => return Box::pin(up::up(args)).await,
        Command::Status(args) => return ask::status(args).await,
        Command::Members(args) => while_read(args.watch, ask::members(args)).await,
        Command::Leader(args) => return while_read(args.watch, ask::leader(args)).await,
        Command::Views(args) => while_read(args.watch, ask::views(args)).await,
        Command::Managers(args) => ask::managers(args).await,
        Command::Why(args) => ask::why(args).await,
        Command::Timeline(args) => ask::timeline(args).await,
        Command::Top(args) => ask::top(args).await,
        Command::Endpoints(args) => ask::endpoints(args).await,
        Command::Watch(args) => {
            // With --exec, do not exit when stdout is closed. In this mode, the watch itself prints
            // nothing, and it must continue to run the user's commands.
            let writes = args.handlers.exec.is_none();
            while_read(writes, ask::watch(args)).await
        }
        Command::Event(args) => ask::event(args).await,
        Command::Events(args) => while_read(args.watch, ask::events(args)).await,
        Command::Query(args) => return ask::query(args).await,
        Command::Put(args) => ask::put(args).await,
        Command::Get(args) => ask::get(args).await,
        Command::Delete(args) => ask::delete(args).await,
        Command::List(args) => ask::list(args).await,
        Command::Export(args) => ask::export(args).await,
        Command::Import(args) => ask::import(args).await,
        Command::Txn(args) => return ask::txn(args).await,
        Command::Revert(args) => ask::revert(args).await,
        Command::History(args) => ask::history(args).await,
        Command::Lease(args) => {
            let endless = matches!(args.command, LeaseCommand::KeepAlive(_));
            while_read(endless, ask::lease(args.command)).await
        }
        Command::Lock(args) => return Box::pin(ask::lock(args)).await,
        Command::Elect(args) => return Box::pin(ask::elect(args)).await,
        Command::Locks(args) => ask::locks(args).await,
        Command::Elections(args) => ask::elections(args).await,
        Command::Service(args) => return Box::pin(service::service(args.command)).await,
        Command::Services(args) => while_read(args.watch, service::services(args)).await,
        Command::Migrate(args) => {
            let MigrateCommand::Etcd(args) = args.command;
            Box::pin(migrate::etcd(args)).await
        }
        Command::Compact(args) => ask::compact(args).await,
        Command::Leave(args) => ask::leave(args).await,
        Command::Forget(args) => ask::forget(args).await,
        Command::Recover(args) => ask::recover(args).await,
        Command::Backup(args) => backup::backup(args).await,
        Command::Restore(args) => backup::restore(args).await,
        Command::Health(args) => ask::health(args).await,
        #[cfg(feature = "measure")]
        Command::Sim(args) => sim::sim(&args),
        #[cfg(feature = "measure")]
        Command::Bench(args) => Box::pin(bench::bench(args)).await,
        Command::Doctor(args) => return doctor::doctor(args).await,
        Command::Keys(args) => match args.command {
            Some(command) => make_key(command).await,
            None => ask::keys(&args.ask, args.json).await,
        },
        Command::Context(args) => context::context(args.command),
        Command::Token(args) => match args.command {
            TokenCommand::Create(args) => ask::create_token(args).await,
            TokenCommand::List(args) => ask::tokens(args).await,
            TokenCommand::Revoke(args) => ask::revoke_token(args).await,
            TokenCommand::Generate { rights, out } => generate_token(rights, out),
        },
        Command::Rights(args) => ask::rights(args).await,
        Command::Tls(args) => match args.command {
            TlsCommand::Ca(ask) => ask::ca(&ask).await,
            TlsCommand::SelfSigned { names, out } => {
                Ok(screen::Screen::stdout().print(&self_signed::make(&names, &out)?)?)
            }
        },
        Command::Completions { shell } => pages::completions(shell),
        Command::Man { dir } => pages::man(dir.as_deref()),
    }?;
    Ok(0)
}

/// Runs a command. `endless` is `true` for a command that prints output continuously. Such a
/// command is stopped without an error when the reader of stdout closes the pipe.
async fn while_read<T: Default>(
    endless: bool,
    command: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        done = command => done,
        () = screen::abandoned(), if endless => Ok(T::default()),
    }
}

async fn make_key(command: KeysCommand) -> Result<(), Failure> {
    let made = match command {
        KeysCommand::Rotate(ask) => return ask::rotate(&ask).await,
        KeysCommand::Generate {
            managers: false,
            out,
            ..
        } => keys::generate(out.as_deref()),
        KeysCommand::Generate { optional, out, .. } => {
            managers_key::generate(optional, out.as_deref())
        }
        KeysCommand::Public { file, out } => managers_key::public(file.as_deref(), out.as_deref()),
    };
    match made.map_err(Failure::failed)? {
        Some(key) => Ok(screen::Screen::stdout().write(key.as_bytes())?),
        None => Ok(()),
    }
}

fn generate_token(rights: TokenRights, out: Option<PathBuf>) -> Result<(), Failure> {
    let lines = token::generate(rights, out.as_deref())?;
    let screen = screen::Screen::stdout();
    screen.write(lines.as_bytes())?;
    if screen.is_a_terminal() {
        stderr::write(match out {
            Some(_) => "Add this line to the --token-file of each node.\n",
            None => {
                "Add the first line to the --token-file of each node.\n\
                 The second line is the secret token: give it only to the client.\n"
            }
        });
    }
    Ok(())
}
