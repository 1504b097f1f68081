//! Run: `dui run` starts a node, and runs it until it has left the cluster.
//!
//! The order of the steps matters. At startup, the process first sets up signal handling. Then it
//! reads the settings, opens the sockets, starts the node, and starts the API. `ready` is logged
//! after all ports accept connections. At shutdown, the node is first marked as not ready. Then the
//! node waits for the time that is set with `--drain`. After that, the node leaves the cluster.
//! Meanwhile, open streams and requests can finish. Finally, the node closes its ports.
//!
//! File I/O can hang: a file may be a pipe without a writer, or its disk might not respond. So
//! files are read and written in separate threads, and the shutdown waits for disk writes only for
//! a limited time. As a result, the process always reacts to signals.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use clap::CommandFactory;
use dui::http::listeners::{self, Listeners, Mover};
use dui::http::owner;
use dui_api::{Tls, Tokens};
use dui_node::core::{Keyring, ManagersKeys};
use dui_node::kv::Limits;
use dui_node::{
    Descriptors, FILES_REMEDY, Handle, HostIp, LeaveOutcome, Location, Node, Options, Port,
    Provider,
};
use dui_services::catalog::Definition;
use dui_services::{Dns, Services};
use futures_util::future::join_all;
use nix::sys::signal::Signal;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tracing::field::display;

use crate::allocator::give_memory_back;
use crate::args::{Cli, RunArgs};
use crate::backup::Schedule;
use crate::failure::{CONFIG, FAILED, Failure};
use crate::log::{ALWAYS, Log, name_node};
use crate::parent::{end_with, raise_own_file_limit};
use crate::screen::Screen;
use crate::settings::{Loaded, LogFormat, Settings, as_variables, load_for, print, print_location};
use crate::signals::{Children, Signals};
use crate::tls_files::TlsFiles;
use crate::token_file::TokenFile;
use crate::version::version;
use crate::{handler, keys, managers_key, plan, rotation, service, stderr, supervisor};

/// The shutdown waits for the node to leave the cluster. It waits at most `--leave-timeout` plus
/// this margin. With the default settings, the whole shutdown should take at most 10 s, because
/// Docker kills a container 10 s after SIGTERM.
const LEAVE_MARGIN: Duration = Duration::from_millis(500);
/// The longest time that the shutdown waits for the last disk writes. The shutdown also waits at
/// most this long for the task that runs the `--handler` command.
const LAST_WRITE: Duration = Duration::from_secs(1);

/// Runs a node until it must stop. Returns the exit code.
pub(crate) async fn run(args: RunArgs) -> Result<u8, Failure> {
    let mut signals = Signals::install(Children::Orphans)?;
    stderr::start().map_err(|error| Failure::failed(format!("cannot write a log: {error}")))?;
    if let Some(parent) = args.start.parent {
        end_with(parent, Signal::SIGTERM)?;
    }
    let args = Arc::new(args);
    let opened = tokio::select! {
        biased;
        opened = open(&args) => opened?,
        // A signal arrived during startup. The node has not contacted other nodes yet, so the
        // process can exit without leaving the cluster.
        () = signals.leave() => return Ok(0),
    };
    let Some((mut node, settings, log)) = opened else {
        return Ok(0);
    };
    let services = node.start_services(&settings).await;
    let services = services.map_err(|problem| refused(&settings, problem))?;
    let node = Running::start(node, services.clone(), &settings, &signals);
    supervisor::ready(node.handle.clone());
    if let Some(path) = settings.key_file.value.clone() {
        tokio::spawn(rotation::follow::<Keyring>(
            node.handle.clone(),
            path,
            signals.clone(),
        ));
    }
    if let Some(path) = settings.managers_key_file.value.clone() {
        tokio::spawn(rotation::follow::<ManagersKeys>(
            node.handle.clone(),
            path,
            signals.clone(),
        ));
    }
    tokio::spawn(reload(args, log, services, signals.clone()));
    tokio::spawn(give_memory_back());
    let handler = settings.handler.value.clone().map(|command| {
        let answers = handler::answer_queries(node.handle.clone(), command, signals.clone());
        tokio::spawn(answers)
    });
    let code = node.serve(&mut signals, &settings).await;
    if let Some(handler) = handler {
        // Wait briefly for the task that runs the `--handler` command. Normally, this task has
        // already finished. But if the node stopped by itself, the task might still be running.
        let _ = tokio::time::timeout(LAST_WRITE, handler).await;
    }
    code
}

/// Reads the settings, and opens the sockets and files. With `--print-config`, only prints the
/// settings and returns `None`.
async fn open(args: &Arc<RunArgs>) -> Result<Option<(Opened, Settings, Log)>, Failure> {
    let loaded = settings(args).await?;
    let with_keys = move || keyring(&loaded).map(|keys| (loaded, keys));
    let (loaded, (keys, warning)) = read(with_keys).await?;
    let path = loaded.settings.managers_key_file.value.clone();
    let file = move || {
        path.as_deref()
            .map(managers_key::read)
            .transpose()
            .map_err(Failure::config)
    };
    let (managers_keys, managers_warning) = read(file).await?.unwrap_or_default();
    if args.start.print_config {
        let mut page = print(&loaded, &keys);
        page.push_str(&print_location(&locate(&loaded.settings, keys).await));
        Screen::stdout().write(page.as_bytes())?;
        return Ok(None);
    }
    let mut settings = loaded.settings;
    if loaded.key.is_some() {
        // The node uses the keys from `DUI_KEY`. Clear the setting `key_file`, so that a change of
        // the key file does not replace these keys.
        settings.key_file.value = None;
    }
    let log = Log::new(settings.log_format.value, settings.log_level.value);
    log.install();
    if let Err(error) = raise_own_file_limit() {
        tracing::warn!(
            target: "dui", event = "file_limit_not_raised", %error, remedy = FILES_REMEDY,
        );
    }
    for warning in warning.into_iter().chain(managers_warning) {
        tracing::warn!(target: "dui", event = "key_file_open", reason = warning);
    }
    for (variable, remedy) in loaded.unknown {
        tracing::warn!(target: "dui", event = "unknown_variable", variable, remedy);
    }
    for reason in loaded.tildes {
        tracing::warn!(target: "dui", event = "tilde_is_a_directory", reason);
    }
    tell_open(&settings, &keys);
    match Opened::open(&settings, loaded.instances, keys, managers_keys).await {
        Ok(opened) => {
            name_node(opened.node.member().name.as_str());
            Ok(Some((opened, settings, log)))
        }
        Err(problem) => Err(refused(&settings, problem)),
    }
}

/// The maximum number of client connections that watches can occupy. The other connections are
/// reserved for short requests.
fn watchers_max(connections: usize) -> usize {
    connections / 3 * 2
}

/// Logs a warning for each flag that disables a security protection.
fn tell_open(settings: &Settings, keys: &Keyring) {
    if settings.insecure.value && keys.primary().is_none() {
        tracing::warn!(
            target: "dui", event = "insecure", remedy = "pass --key-file",
            reason = "--insecure: anybody on the network can join this cluster and read everything",
        );
    }
    if settings.api_insecure.value {
        tracing::warn!(
            target: "dui", event = "api_insecure", remedy = "pass --token-file instead",
            reason = "--api-insecure: every host that reaches the client port can control this node",
        );
    }
}

async fn settings(args: &Arc<RunArgs>) -> Result<Loaded, Failure> {
    let args = args.clone();
    read(move || loaded(&args)).await
}

/// Loads settings in a separate thread, because reading a file might hang.
async fn read<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let read = tokio::task::spawn_blocking(read).await;
    read.unwrap_or_else(|error| Err(Failure::failed(format!("cannot read settings: {error}"))))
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

fn loaded(args: &RunArgs) -> Result<Loaded, Failure> {
    load_for(&args.flags, args.start.config.as_deref(), Cli::command)
        .map_err(|problems| Failure::config(problems.join("\n")))
}

/// Loads the cluster keys. If the permissions of the key file are unsafe, also returns a warning.
pub(crate) fn keyring(loaded: &Loaded) -> Result<(Keyring, Option<String>), Failure> {
    if loaded.key.is_some() || loaded.settings.key_file.value.is_some() {
        keys::guard();
    }
    match (&loaded.key, &loaded.settings.key_file.value) {
        (Some(text), _) => Keyring::parse(text)
            .map(|keys| (keys, None))
            .map_err(|(line, problem)| Failure::config(format!("DUI_KEY, line {line}: {problem}"))),
        (None, Some(path)) => keys::read(path).map_err(Failure::config),
        (None, None) => Ok((Keyring::default(), None)),
    }
}

/// A node with open ports. It does not answer requests yet.
struct Opened {
    node: Node,
    clients: Listeners,
    /// More client ports, for the clients of etcd and of Consul.
    further: Vec<Listeners>,
    probes: Listeners,
    dns: Option<Dns>,
    dns_address: Option<SocketAddr>,
    /// The instances in the settings file.
    instances: Vec<Definition>,
    /// The discovery providers, as text for people.
    discovery: String,
    /// The token file, and its tokens. The inner `Option` is `None` if the file is not valid.
    tokens: Option<(TokenFile, Option<Tokens>)>,
    /// The TLS files, and the TLS configuration that was loaded from them.
    tls: Option<(TlsFiles, Tls)>,
}

impl Opened {
    /// Opens all ports and starts the node. It is safe to cancel this function, because the node
    /// contacts no other node until the function has returned.
    async fn open(
        settings: &Settings,
        instances: Vec<Definition>,
        keys: Keyring,
        managers_keys: ManagersKeys,
    ) -> Result<Self, String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        if let Some(reason) = settings.handler.value.as_ref().and(handler::refusal()) {
            return Err(reason.into());
        }
        let mut options = planned(settings, keys)?;
        options.name = options.name.or_else(plan::name_of_container);
        let tokens = match settings.token_file.value.clone() {
            Some(path) => Some(TokenFile::open(path).await),
            None => None,
        };
        let tls = TlsFiles::open(settings).await?;
        let location = options.locate().await.map_err(|error| text(&error))?;
        for reason in location.skipped() {
            tracing::warn!(
                target: "dui", event = "address_rule_skipped", reason,
                address = %location.advertise(), instead = location.reason(),
            );
        }
        let bind = location.bind();
        let clients = listen("client", bind, plan::port(&settings.client_port))?;
        let further = plan::further_ports(settings).map(|(what, port)| listen(what, bind, port));
        let further = further.collect::<Result<_, _>>()?;
        let dns = service::open_dns(settings).await?;
        let probes = listen("health", bind, plan::port(&settings.health_port))?;
        let (discovery, peer_port) = (describe(&options), options.peer_port);
        let node = Node::start_at_with(location, options, managers_keys).await;
        let node = node.map_err(|error| text(&error))?;
        tell_move("peer", peer_port, node.peer_address());
        Ok(Self {
            node,
            clients,
            further,
            probes,
            dns_address: dns.as_ref().map(Dns::address),
            dns,
            instances,
            discovery,
            tokens,
            tls,
        })
    }

    /// Starts the catalog, and the DNS server if there is one.
    async fn start_services(&mut self, settings: &Settings) -> Result<Services, String> {
        let listeners = [&self.clients, &self.probes]
            .into_iter()
            .chain(&self.further);
        let own = listeners
            .map(|it| it.address)
            .chain([self.node.peer_address()]);
        let ports = own.chain(self.dns_address).map(|it| it.port()).collect();
        let instances = std::mem::take(&mut self.instances);
        let services = service::start(self.node.handle(), settings, instances, ports).await?;
        if let Some(dns) = self.dns.take() {
            let served = dns.serve(services.clone());
            served.map_err(|error| format!("cannot start the DNS server: {error}"))?;
        }
        Ok(services)
    }
}

/// Serves a port at the node's address, and also on loopback. `end` creates a future,
/// and the server stops when that future resolves.
async fn serve<E: Future<Output = ()>>(
    port: dui_api::Port,
    at: Listeners,
    moves: mpsc::Receiver<TcpListener>,
    end: impl Fn() -> E,
) {
    let at_home = async {
        if let Some(home) = at.home {
            dui_api::serve(home, port.clone(), end()).await;
        }
    };
    tokio::join!(
        at_home,
        dui_api::serve_moving(at.first, moves, port.clone(), end())
    );
}

/// A node that serves its ports.
struct Running {
    node: Node,
    handle: Handle,
    app: dui_api::App,
    /// The servers of the client port. They end when `close` is set.
    clients: JoinSet<()>,
    close: watch::Sender<bool>,
    /// The servers of the health port, and the task that reopens the ports when the node's address
    /// changes. The health port answers until the process ends.
    _health: JoinSet<()>,
}

impl Running {
    /// Starts serving all ports immediately, without waiting for other nodes. A health check needs
    /// an answer even if the node has not found any other nodes yet.
    fn start(opened: Opened, services: Services, settings: &Settings, signals: &Signals) -> Self {
        let Opened {
            node,
            clients,
            further,
            probes,
            dns_address,
            discovery,
            tokens,
            tls,
            ..
        } = opened;
        let handle = node.handle();
        let (bytes, operations) = (settings.max_request_bytes.value, settings.max_txn_ops.value);
        handle.set_request_limits(Limits::new(bytes.0, operations.0));
        handle.set_watch_progress_interval(settings.watch_progress_interval.value.0);
        if let Some(role) = settings.forwarded_role.value {
            handle.set_forwarded_role(role);
        }

        let api = dui_api::Settings {
            open: settings.api_insecure.value,
            metrics_token: settings.metrics_token.value,
            insecure: settings.insecure.value,
            requests_per_second: settings.requests_per_second.value,
            max_concurrent_streams: settings.max_concurrent_streams.value,
            client_address: clients.address,
            health_address: probes.address,
            drain: settings.drain.value,
        };
        let watchers_max = watchers_max(Descriptors::of_process().clients);
        let app = dui_api::App::with_watchers(handle.clone(), api, watchers_max);
        app.set_build(version());
        app.use_services(services);
        if let Some(url) = settings.advertise_client_url.value.clone() {
            app.advertise_client_url(url.0);
        }
        if let Some(schedule) = Schedule::of(settings) {
            tokio::spawn(schedule.run(handle.clone(), app.clone()));
        }
        tokio::spawn(dui_api::tell_status(app.clone()));
        tokio::spawn(app.clone().serve_tunnels());
        if let Some((file, tokens)) = tokens {
            app.require_tokens(tokens);
            owner::serve(app.clone(), api.client_address);
            tokio::spawn(file.follow(app.clone(), signals.clone()));
        }
        let dashboard = dashboard(api.client_address, tls.is_some());
        if let Some((files, tls)) = tls {
            app.use_tls(tls);
            tokio::spawn(files.follow(app.clone(), signals.clone()));
        }
        let mut running = Self {
            node,
            handle,
            app,
            clients: JoinSet::new(),
            close: watch::Sender::new(false),
            _health: JoinSet::new(),
        };
        let address_of = |what| Some(display(further.iter().find(|it| it.what == what)?.address));
        let (etcd, consul) = (address_of("etcd"), address_of("consul"));
        running.serve_ports(clients, further, probes);
        let member = running.node.member();
        tracing::info!(
            target: ALWAYS, event = "ready", member = %member.name, id = %member.id,
            address = %member.address, client = %api.client_address,
            health = %api.health_address, etcd, consul, dns = dns_address.map(display), discovery,
            cluster = %settings.cluster.value,
            incarnation = member.incarnation.0, dashboard,
        );
        running
    }

    /// Spawns the servers of the ports, and the task that reopens the ports when the node's address
    /// changes.
    fn serve_ports(&mut self, clients: Listeners, further: Vec<Listeners>, probes: Listeners) {
        let (client, moved_clients) = Mover::of(&clients);
        let (health, moved_probes) = Mover::of(&probes);
        let (movers, moved_further): (Vec<_>, Vec<_>) = further.iter().map(Mover::of).unzip();
        let closing = self.close.subscribe();
        let closed = move || {
            let mut closing = closing.clone();
            async move {
                // An error means that the sender is gone, because the node has
                // stopped.
                let _ = closing.wait_for(|closing| *closing).await;
            }
        };
        // Each task below creates its HTTP router when the task first runs. That happens after
        // `ready` is logged. Until then, new connections wait in the listen backlog of the socket.
        let app = self.app.clone();
        self.clients.spawn(async move {
            let port = dui_api::Port::clients(app);
            let all = [(clients, moved_clients)]
                .into_iter()
                .chain(further.into_iter().zip(moved_further));
            join_all(all.map(|(at, moves)| serve(port.clone(), at, moves, &closed))).await;
        });
        let app = self.app.clone();
        self._health.spawn(async move {
            let port = dui_api::Port::health(app);
            let never = std::future::pending;
            serve(port, probes, moved_probes, never).await;
        });
        let (app, bound) = (self.app.clone(), self.node.bound());
        let moved = move |client, health| app.moved(client, health);
        self._health
            .spawn(listeners::follow(bound, client, health, movers, moved));
    }

    /// Serves requests until the node must stop. Returns the exit code.
    async fn serve(mut self, signals: &mut Signals, settings: &Settings) -> Result<u8, Failure> {
        tokio::select! {
            () = signals.leave() => {}
            fatal = self.node.stopped() => {
                // The node stopped by itself, and has already logged the reason. So the returned
                // `Failure` needs no message.
                let code = if fatal.is_some() { CONFIG } else { FAILED };
                return Err(Failure { code, text: String::new() });
            }
        }
        supervisor::leaving();
        Ok(self.goodbye(settings.leave_timeout.value).await)
    }

    /// Marks the node as not ready, waits as long as `--drain` specifies, and then makes the node
    /// leave the cluster. Returns the exit code.
    async fn goodbye(mut self, leave_timeout: Duration) -> u8 {
        self.app.drain().await;
        let finish = async {
            self.close.send_replace(true);
            while self.clients.join_next().await.is_some() {}
        };
        let leave = async {
            let status = self.handle.status().await;
            let already = status.is_ok_and(|status| status.leaving);
            (already, self.handle.leave().await)
        };
        // The node applies `leave_timeout` itself. But the node might be blocked by a
        // disk that hangs, so there is a second timeout here.
        let left = async { tokio::join!(leave, finish).0 };
        let left = tokio::time::timeout(leave_timeout + LEAVE_MARGIN, left).await;
        // Write everything that is not on disk yet. The disk might hang, so there is a timeout.
        let _ = tokio::time::timeout(LAST_WRITE, self.node.stop()).await;
        match left {
            // The node was already leaving because of an earlier request. The sender of that
            // request gets the result, so this code does not report it.
            Ok((true, Ok(_))) => 0,
            Ok((_, Ok(LeaveOutcome { acked: 0, wanted }))) if wanted > 0 => {
                tracing::warn!(target: "dui", event = "leave_incomplete", wanted);
                FAILED
            }
            Ok((_, Ok(_))) => 0,
            Ok((_, Err(error))) => {
                tracing::error!(target: "dui", event = "leave_failed", reason = %error);
                FAILED
            }
            Err(_) => {
                let reason =
                    "the node could not leave in time: check the load and the disk of this host";
                tracing::error!(target: "dui", event = "leave_failed", reason);
                FAILED
            }
        }
    }
}

/// The options of a node with these settings.
pub(crate) fn planned(settings: &Settings, keys: Keyring) -> Result<Options, String> {
    let pod_ip = std::env::var_os("POD_IP").map(|text| text.to_string_lossy().into_owned());
    plan::options(settings, keys, pod_ip.as_deref())
}

/// Determines the addresses that a node with these settings would bind and advertise if it started
/// now.
async fn locate(settings: &Settings, keys: Keyring) -> Result<Location, String> {
    let options = planned(settings, keys)?;
    options.locate().await.map_err(|error| error.to_string())
}

/// Reads the settings again on each reload request (SIGHUP). Only the log level and the
/// instances of services can change while a node runs.
async fn reload(args: Arc<RunArgs>, log: Log, services: Services, mut signals: Signals) {
    loop {
        signals.reload().await;
        match settings(&args).await {
            Ok(loaded) => {
                let level = loaded.settings.log_level.value;
                log.set_level(level);
                services.configure(loaded.instances);
                tracing::info!(target: "dui", event = "reloaded", log_level = %level);
            }
            Err(failure) => {
                tracing::error!(target: "dui", event = "reload_failed", reason = failure.text);
            }
        }
    }
}

/// The URL of the dashboard, for a browser on this host.
fn dashboard(mut address: SocketAddr, has_tls: bool) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(std::net::Ipv4Addr::LOCALHOST.into());
    }
    let scheme = if has_tls { "https" } else { "http" };
    format!("{scheme}://{address}/ui/")
}

fn listen(what: &'static str, bind: HostIp, port: Port) -> Result<Listeners, String> {
    let listeners = Listeners::open(what, bind, port)?;
    tell_move(what, port, listeners.address);
    Ok(listeners)
}

/// Logs the port that the node really uses, if it is not the configured port. Without this log
/// line, users would look for the node at the wrong port.
fn tell_move(what: &str, port: Port, bound: SocketAddr) {
    if port.number != 0 && bound.port() != port.number {
        tracing::info!(
            target: "dui", event = "port_moved", port = what, from = port.number, to = bound.port(),
        );
    }
}

/// The discovery providers, in the form that `--discovery` accepts.
fn describe(options: &Options) -> String {
    let names = options.discovery.iter().map(|provider| match provider {
        Provider::Multicast => "multicast".to_owned(),
        Provider::Broadcast => "broadcast".to_owned(),
        Provider::Dns(place) => format!("dns:{place}"),
        Provider::File(path) => format!("file:{}", path.display()),
        Provider::Static(_) => "static".to_owned(),
    });
    match names.collect::<Vec<_>>().as_slice() {
        [] => "none".into(),
        names => names.join(","),
    }
}

#[cfg(test)]
mod tests {
    use dui_node::{Consumer, Shares};

    use super::*;

    #[test]
    fn one_principal_can_have_ten_thousand_watches() {
        // 16,384 is the maximum number of client connections. It applies with `ulimit -n 20000` or
        // higher.
        let limit = watchers_max(16_384);
        let (mut shares, ann) = (Shares::default(), Consumer::Named("ann".into()));
        assert!((0..10_000).all(|_| shares.take(Some(&ann), 1, limit).is_ok()));
    }
}
