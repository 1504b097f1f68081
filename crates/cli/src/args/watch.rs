//! Watch: the arguments of `dui watch`.

use std::time::Duration;

use clap::Args;

use super::address::Ask;
use super::times::Times;
use super::values::{duration, number};

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Shows changes of members. Other changes are shown only if you set their
    /// flags.
    #[arg(long)]
    pub(crate) members: bool,
    /// Shows changes of the leader and of the views. Other changes are shown only
    /// if you set their flags.
    #[arg(long)]
    pub(crate) leader: bool,
    /// Shows events. With NAME, shows only events with this name. Other changes are shown only if
    /// you set their flags.
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "")]
    pub(crate) event: Option<String>,
    /// Shows changes of shared entries. With PREFIX, shows only keys that begin with PREFIX. Other
    /// changes are shown only if you set their flags.
    #[arg(long, value_name = "PREFIX", num_args = 0..=1, default_missing_value = "")]
    pub(crate) shared: Option<String>,
    /// Shows changes of consistent entries. With PREFIX, shows only keys that begin with PREFIX.
    /// You cannot combine this flag with --members, --leader, --event or --shared.
    #[arg(
        long,
        value_name = "PREFIX",
        num_args = 0..=1,
        default_missing_value = "",
        conflicts_with_all = ["members", "leader", "event", "shared"]
    )]
    pub(crate) consistent: Option<String>,
    /// With --consistent: begins with the changes of this revision.
    #[arg(
        long,
        value_name = "REVISION",
        requires = "consistent",
        value_parser = number::<u64, 1, { i64::MAX }>
    )]
    pub(crate) rev: Option<u64>,
    /// With --consistent: begins with the present entries. --exec runs once for all of them,
    /// even if there are none.
    #[arg(long, requires = "consistent", conflicts_with_all = ["rev", "no_follow"])]
    pub(crate) initial: bool,
    /// Shows the present instances of this service, or of all, and then their changes. You can repeat
    /// this flag, and combine it with the others.
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "", conflicts_with = "no_follow")]
    pub(crate) service: Vec<String>,
    /// Exits when the watched node stops. Without this flag, the command switches to another node
    /// from --addr, or to another node on this host.
    #[arg(long)]
    pub(crate) no_follow: bool,
    #[command(flatten)]
    pub(crate) handlers: ExecArgs,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints one JSON object per line.
    #[arg(long, conflicts_with = "exec")]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExecArgs {
    /// Runs this command with `sh -c` for each event, one after another. The command gets the event
    /// as JSON on stdin. The variable DUI_EVENT contains the kind of the event. DUI_EVENT_NAME
    /// contains the name of the member, event or service, or the key of the entry.
    #[arg(long, value_name = "COMMAND")]
    pub(crate) exec: Option<String>,
    /// With --exec: runs up to N commands at the same time.
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        requires = "exec",
        value_parser = number::<usize, 1, 1_000>
    )]
    pub(crate) parallel: usize,
    /// With --exec: collects events for this time, and runs the command once for all of them. The
    /// command gets one line for each event on stdin.
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "0s",
        hide_default_value = true,
        requires = "exec",
        value_parser = duration
    )]
    pub(crate) window: Duration,
    /// With --exec: stops a command that takes longer than this.
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "10m",
        requires = "exec",
        value_parser = duration
    )]
    pub(crate) exec_timeout: Duration,
}
