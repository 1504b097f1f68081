//! Node: the catalog and the DNS server of `dui run`.

use std::future::pending;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use dui_node::Handle;
use dui_services::catalog::{Definition, Status};
use dui_services::{Dns, Options, Outcome, Services};

use crate::exec::{End, Job};
use crate::settings::Settings;
use crate::{parent, token};

/// Opens the ports for DNS, if the settings ask for them.
pub(crate) async fn open_dns(settings: &Settings) -> Result<Option<Dns>, String> {
    let Some(port) = settings.dns_port.value else {
        return Ok(None);
    };
    let path = settings.dns_token_file.value.clone();
    let token =
        tokio::task::spawn_blocking(move || path.as_deref().map(token::of_file).transpose());
    let token = token.await.map_err(|error| error.to_string())?;
    let token = token.map_err(|failure| format!("--dns-token-file: {}", failure.text))?;
    let at = SocketAddr::new(settings.dns_bind.value, port.0);
    let dns = Dns::bind(at).map_err(|error| {
        format!("cannot open {at} for DNS: {error}: choose another --dns-port or --dns-bind")
    })?;
    Ok(Some(
        dns.with_rate(settings.dns_rate.value)
            .with_records_max(settings.dns_records.value.and_then(|it| it.try_into().ok()))
            .with_token(token.map(|it| it.to_string())),
    ))
}

/// Starts the catalog. No check of a client may reach `own_ports`.
pub(crate) async fn start(
    node: Handle,
    settings: &Settings,
    instances: Vec<Definition>,
    own_ports: Vec<u16>,
) -> Result<Services, String> {
    let mut options = Options::default();
    options.instances = instances;
    options.targets.subnets = settings.check_subnets.value.clone();
    options.targets.own_ports = own_ports;
    options.datacenter = Some(settings.datacenter.value.0.clone());
    options.run_command = Some(run_command);
    Services::start(node, options)
        .await
        .map_err(|error| error.to_string())
}

/// The exit codes are those of Nagios' plugins.
fn run_command(
    command: String,
    time_max: Duration,
) -> Pin<Box<dyn Future<Output = Outcome> + Send>> {
    let job = Job {
        command: parent::of_node(&format!("exec >/dev/null 2>&1\n{command}")),
        variables: Vec::new(),
        input: Vec::new(),
        time_max,
    };
    Box::pin(async move {
        match job.run(pending()).await {
            Ok(End::Code(0)) => (Status::Passing, String::new()),
            Ok(end @ End::Code(1)) => (Status::Warning, end.to_string()),
            Ok(end) => (Status::Critical, end.to_string()),
            Err(error) => (Status::Critical, format!("cannot start: {error}")),
        }
    })
}
