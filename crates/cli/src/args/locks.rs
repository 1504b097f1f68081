//! Locks: the arguments of the commands for locks and elections.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::address::Ask;
use super::times::Times;
use super::values::{duration, number};

#[derive(Debug, Args)]
pub(crate) struct LockArgs {
    /// Name of the lock.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: String,
    /// How many processes can have the lock at the same time. Pass the same number to every process
    /// that uses this lock. With this flag, each holder gets its own number from 0 to N-1 in the
    /// variable DUI_SLOT [default: 1].
    #[arg(long, value_name = "N", value_parser = number::<u32, 1, 100>)]
    pub(crate) slots: Option<u32>,
    /// Skips the command, quietly and with exit code 0, if a run with --cooldown and this name began
    /// within this time on the cluster's clock. A failed run counts too. Pass the same time everywhere.
    /// "dui locks NAME" shows the last runs.
    #[arg(long, value_name = "DURATION", requires = "command", value_parser = duration)]
    pub(crate) cooldown: Option<Duration>,
    #[command(flatten)]
    pub(crate) hold: HoldArgs,
    /// The id of the parent process. With this flag, this process replaces itself with the command
    /// (`exec`), and is killed when the parent exits. See the module `parent`.
    #[arg(long, hide = true, value_name = "PID", requires = "command")]
    pub(crate) parent: Option<i32>,
    /// With --parent or --guard: the soft limit of open files for the command.
    #[arg(long, hide = true, value_name = "N", requires = "command")]
    pub(crate) files: Option<u64>,
    /// Runs this process as the guard, which kills the command of a lock at a deadline. The value
    /// is the file descriptor of the pipe with the deadlines. See the module `command_guard`.
    #[arg(long, hide = true, value_name = "FD", requires = "command")]
    pub(crate) guard: Option<i32>,
    /// With --guard: all output of the command goes to stderr.
    #[arg(long, hide = true, requires = "guard")]
    pub(crate) to_stderr: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ElectArgs {
    /// Name of the election.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) hold: HoldArgs,
}

/// How a process waits for the lock, and what it does after that.
#[derive(Debug, Args)]
pub(crate) struct HoldArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Longest wait for the lock. With 0s, fails at once if the lock is not free [default: no
    /// limit].
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) wait: Option<Duration>,
    /// Stops the command if it takes longer than this.
    #[arg(long, value_name = "DURATION", requires = "command", value_parser = duration)]
    pub(crate) timeout: Option<Duration>,
    /// How long the lock stays held after its last renewal; at least 2s. If this process or its
    /// host fails, the next process gets the lock after this time.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    pub(crate) ttl: Duration,
    /// Ends the lock as soon as this process and the command have died, instead of after --ttl. This
    /// needs a direct connection to the node, without a proxy or NAT.
    #[arg(long, env = "DUI_TIED_LEASES", value_parser = switch)]
    pub(crate) tied: bool,
    /// Text that other processes can read, such as the address of the leader
    /// [default: the name of this host, and the id of this process].
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) value: Option<String>,
    /// Without a command: prints JSON, in the form of the HTTP API.
    #[arg(long, conflicts_with = "command")]
    pub(crate) json: bool,
    /// The command and its arguments. Without a command, this process prints the fencing token, and
    /// keeps the lock until it is stopped.
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

/// Which locks or elections to list.
#[derive(Debug, Args)]
pub(crate) struct LocksArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Shows only the lock or election with this name. For a lock, also shows the last runs under
    /// --cooldown.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The clients read the variable in the same way.
fn switch(text: &str) -> Result<bool, &'static str> {
    match text {
        "true" | "1" => Ok(true),
        "false" | "0" | "" => Ok(false),
        _ => Err("use true or false"),
    }
}
