//! Service: the arguments of `dui service` and `dui services`.

use std::ffi::OsString;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand};

use super::address::Ask;
use super::values::duration;

#[derive(Debug, Args)]
pub(crate) struct ServiceArgs {
    #[command(subcommand)]
    pub(crate) command: ServiceCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ServiceCommand {
    /// Runs a command, and lists it as an instance while its port is open.
    ///
    /// The instance is listed when the port accepts connections, and is removed as soon as the
    /// command ends. On SIGTERM, the instance is removed first, and the command is stopped after
    /// --drain. SIGHUP, SIGUSR1 and SIGUSR2 are passed on. The exit code is that of the command.
    Run(RunArgs),
    /// Registers an instance at the node, or replaces the one with the same id.
    Register(RegisterArgs),
    /// Removes an instance from the node.
    Deregister(OwnArgs),
    /// Takes an instance out of all answers, or puts it back.
    Maintenance(MaintenanceArgs),
    /// Renews the TTL check of an instance.
    Heartbeat(HeartbeatArgs),
}

/// What is registered.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("runs").args(["http", "tcp", "grpc"]).multiple(true)))]
#[command(group(ArgGroup::new("check").args(["http", "tcp", "grpc", "ttl"]).multiple(true)))]
pub(crate) struct InstanceArgs {
    /// Name of the service: letters, digits and -_.: such as web.
    pub(crate) name: String,
    /// Port of the instance.
    #[arg(long)]
    pub(crate) port: Option<u16>,
    /// Id of the instance, unique on its node [default: NAME-PORT; for "run" on another host than the
    /// node's, NAME-PORT-ADDRESS].
    #[arg(long)]
    pub(crate) id: Option<String>,
    /// IP address or host name of the instance [default: the node's address; for "run" on another
    /// host, the address of that host].
    #[arg(long = "address", value_name = "HOST")]
    pub(crate) host: Option<String>,
    /// A word by which lookups can select the instance. Repeat it for more.
    #[arg(long)]
    pub(crate) tag: Vec<String>,
    /// A further fact about the instance. Repeat it for more.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) meta: Vec<(String, String)>,
    /// Its share of the requests [default: 1].
    #[arg(long, value_name = "N")]
    pub(crate) weight: Option<u16>,
    /// Checks this URL, or this path at the instance. The status 2xx passes.
    #[arg(long, value_name = "URL|PATH")]
    pub(crate) http: Option<String>,
    /// Checks that the instance accepts connections, or that this address does.
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    pub(crate) tcp: Option<String>,
    /// Asks the instance by gRPC's health protocol, or this address. /SERVICE can follow.
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    pub(crate) grpc: Option<String>,
    /// Expects "dui service heartbeat" within this time, again and again.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) ttl: Option<Duration>,
    /// Time between two checks [default: 10s].
    #[arg(long, value_name = "DURATION", requires = "runs", value_parser = duration)]
    pub(crate) interval: Option<Duration>,
    /// Longest time of one check [default: 5s].
    #[arg(long, value_name = "DURATION", requires = "runs", value_parser = duration)]
    pub(crate) timeout: Option<Duration>,
    /// Runs in a row that must fail before a check is critical [default: 1].
    #[arg(long, value_name = "N", requires = "runs")]
    pub(crate) failures_before_critical: Option<u16>,
    #[command(flatten)]
    pub(crate) ask: Ask,
}

#[derive(Debug, Args)]
#[group(skip)]
#[command(mut_arg("port", |port| port.required(true)))]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) instance: InstanceArgs,
    /// On SIGTERM: how long the command goes on after the instance is removed. Load balancers must
    /// notice within this time.
    #[arg(long, value_name = "DURATION", default_value = "3s", value_parser = duration)]
    pub(crate) drain: Duration,
    /// Time between SIGTERM and SIGKILL for the command.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    pub(crate) stop_timeout: Duration,
    /// The command, with its arguments.
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct RegisterArgs {
    #[command(flatten)]
    pub(crate) instance: InstanceArgs,
    /// Removes the instance when a check has been critical for this time.
    #[arg(long, value_name = "DURATION", requires = "check", value_parser = duration)]
    pub(crate) deregister_after: Option<Duration>,
    /// Prints JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// An instance of the node that is asked.
#[derive(Debug, Args)]
pub(crate) struct OwnArgs {
    /// Id of the instance, as "dui services" shows it.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) id: String,
    /// Prints JSON.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) ask: Ask,
}

#[derive(Debug, Args)]
pub(crate) struct MaintenanceArgs {
    #[command(flatten)]
    pub(crate) own: OwnArgs,
    /// Why, for "dui services".
    #[arg(long, value_name = "TEXT", conflicts_with = "off")]
    pub(crate) reason: Option<String>,
    /// Ends the maintenance.
    #[arg(long)]
    pub(crate) off: bool,
}

#[derive(Debug, Args)]
pub(crate) struct HeartbeatArgs {
    #[command(flatten)]
    pub(crate) own: OwnArgs,
    /// How well the instance is.
    #[arg(long, default_value = "passing", value_parser = ["passing", "warning", "critical"])]
    pub(crate) status: String,
    /// Why it does not pass.
    #[arg(long, value_name = "TEXT")]
    pub(crate) note: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ServicesArgs {
    /// Only the instances of this service.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    /// Only the instances with this tag.
    #[arg(long)]
    pub(crate) tag: Option<String>,
    /// Only the instances that get requests.
    #[arg(long)]
    pub(crate) healthy: bool,
    /// Shows the list again whenever it changes.
    #[arg(long)]
    pub(crate) watch: bool,
    /// Prints JSON.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) ask: Ask,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.into(), value.into()))
}
