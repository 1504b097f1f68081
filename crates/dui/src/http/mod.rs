//! HTTP: the client port and the health port, in three stages.
//!
//! [`Opened`] has the sockets and the files. [`Guarded`] has given the tokens to the node, which
//! needs them for the requests that other nodes forward. [`Http`] serves clients.

mod default_token;
pub mod host;
mod listeners;
pub mod owner;
mod tls_files;
mod token_file;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::SystemTime;

use dui_api::{App, Port};
use dui_node::{Descriptors, Handle, HostIp, Node};
use dui_services::Services;
use futures_util::future::{OptionFuture, join_all};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

pub(crate) use self::host::Host;
use self::host::{Renewer, Settled, weigh_evidence};
use self::listeners::{Listeners, Mover};
use self::tls_files::TlsFiles;
use self::token_file::TokenFile;
use crate::config::Config;
use crate::reload::Reloader;

pub(crate) struct Opened {
    ports: Ports,
    tokens: Option<TokenFile>,
    tls: Option<TlsFiles>,
}

pub(crate) struct Guarded {
    ports: Ports,
    app: App,
    renewer: Option<Renewer>,
    is_enrolled: bool,
    expelled: watch::Sender<Option<String>>,
    addresses: watch::Sender<(SocketAddr, SocketAddr)>,
    tasks: JoinSet<()>,
}

pub(crate) struct Http {
    pub(crate) app: App,
    pub(crate) is_enrolled: bool,
    /// Gets the reason if the host is expelled.
    expelled: watch::Sender<Option<String>>,
    /// Those of the client port and of the health port.
    pub(crate) addresses: watch::Receiver<(SocketAddr, SocketAddr)>,
    /// The servers of the client ports. They end when `closing` is set.
    clients: JoinSet<()>,
    closing: watch::Sender<bool>,
    /// What runs to the very end, such as the health port.
    tasks: JoinSet<()>,
}

struct Ports {
    client: Listeners,
    health: Listeners,
    /// More client ports, for the clients of etcd and of Consul.
    further: Vec<Listeners>,
}

/// Finds a mistake in the files of TLS, before the node has an address for its ports.
pub(crate) async fn check_files(config: &Config) -> Result<(), String> {
    TlsFiles::open(&config.http).await.map(drop)
}

impl Opened {
    pub(crate) async fn open(config: &Config, bind: HostIp) -> Result<Self, String> {
        let config = &config.http;
        if config.api_insecure {
            tracing::warn!(
                target: "dui", event = "api_insecure", remedy = "pass --token-file instead",
                reason = "--api-insecure: every host that reaches the client port can control this node",
            );
        }
        let tokens = OptionFuture::from(config.token_file.clone().map(TokenFile::open)).await;
        let tls = TlsFiles::open(config).await?;
        let open = |(what, port)| Listeners::open(what, bind, port);
        let ports = Ports {
            client: open(("client", config.client_port))?,
            further: config.further_ports().map(open).collect::<Result<_, _>>()?,
            health: open(("health", config.health_port))?,
        };
        Ok(Self { ports, tokens, tls })
    }

    /// The open ports, with their names.
    pub(crate) fn ports(&self) -> Vec<(&'static str, SocketAddr)> {
        let all = [&self.ports.client, &self.ports.health].into_iter();
        let all = all.chain(&self.ports.further);
        all.map(|it| (it.what, it.address)).collect()
    }

    pub(crate) async fn guard(
        self,
        config: &Config,
        host: Option<Settled>,
        node: &Handle,
        reloader: &mut Reloader,
    ) -> Result<Guarded, String> {
        let Self { ports, tokens, tls } = self;
        let mut tasks = JoinSet::new();
        if let Some(weighing) = host
            .as_ref()
            .and_then(|it| weigh_evidence(it, config, node))
        {
            tasks.spawn(
                node.duty("look for an earlier cluster")
                    .once(weighing)
                    .run(),
            );
        }
        let settings = dui_api::Settings {
            open: config.http.api_insecure,
            metrics_token: config.http.metrics_token,
            insecure: config.node.insecure,
            requests_per_second: config.http.requests_per_second,
            max_concurrent_streams: config.http.max_concurrent_streams,
            client_address: ports.client.address,
            health_address: ports.health.address,
            drain: config.drain,
        };
        let watchers_max = watchers_max(Descriptors::of_process().clients);
        let app = App::with_watchers(node.clone(), settings, watchers_max);
        app.set_build(config.program.build);
        if let Some(url) = config.http.advertise_client_url.clone() {
            app.advertise_client_url(url);
        }
        if tokens.is_some() || host.is_some() {
            owner::serve(app.clone(), ports.client.address, &mut tasks);
        }
        let renewer = OptionFuture::from(host.map(|it| Renewer::new(it, config, &app, node)))
            .await
            .transpose()?;
        match renewer.as_ref().zip(node.data_dir()) {
            Some((renewer, dir)) => {
                host::home::serve(ports.client.address, &renewer.pin(), dir, &mut tasks)
            }
            None => app.recall_tokens(None).await,
        }
        if let Some(tokens) = tokens {
            tokens.follow(&app, reloader);
        }
        if let Some(path) = config.http.default_token_file.clone() {
            default_token::follow(path, &app, reloader).await;
        }
        if let Some(tls) = tls {
            tls.follow(&app, reloader);
        }
        Ok(Guarded {
            addresses: watch::Sender::new((ports.client.address, ports.health.address)),
            expelled: watch::Sender::default(),
            is_enrolled: renewer.is_some(),
            ports,
            app,
            renewer,
            tasks,
        })
    }
}

impl Guarded {
    /// Runs a task until [`Http::close`].
    pub(crate) fn spawn(&mut self, task: dui_node::health::Task) {
        self.tasks.spawn(task.run());
    }

    pub(crate) fn app(&self) -> App {
        self.app.clone()
    }

    /// The task that renews the credentials of an enrolled host, and notices its expulsion.
    pub(crate) fn take_renewer(&mut self) -> Option<impl Future<Output = ()> + use<>> {
        let renewing = self.renewer.take()?.run(self.addresses.subscribe());
        let expelled = self.expelled.clone();
        Some(async move {
            if let Some(reason) = renewing.await {
                tracing::error!(target: "dui", event = "expelled", reason);
                expelled.send_replace(Some(reason));
            }
        })
    }

    pub(crate) fn backup_metrics(&self) -> impl Fn(SystemTime, u64) + use<> {
        let app = self.app.clone();
        move |newest, failures| app.note_backups(newest, failures)
    }

    /// Serves at once: a probe needs an answer even if the node has found no other.
    pub(crate) fn serve(self, node: &Node, services: &Services) -> Http {
        let Self {
            ports,
            app,
            is_enrolled,
            expelled,
            addresses: at,
            mut tasks,
            ..
        } = self;
        app.use_services(services.clone());
        let (client, moved_client) = Mover::of(&ports.client);
        let (health, moved_health) = Mover::of(&ports.health);
        let (further, moved_further): (Vec<_>, Vec<_>) =
            ports.further.iter().map(Mover::of).unzip();
        let (addresses, moving) = (at.subscribe(), app.clone());
        let moved = move |client, health| {
            moving.moved(client, health);
            at.send_replace((client, health));
        };
        tasks.spawn(listeners::follow(
            node.bound(),
            client,
            health,
            further,
            moved,
        ));

        // Each task makes its router when it first runs. Connections wait in the backlog till then.
        let (closing, closed) = watch::channel(false);
        let (mut clients, serving) = (JoinSet::new(), app.clone());
        clients.spawn(async move {
            let port = Port::clients(serving);
            let all = [(ports.client, moved_client)].into_iter();
            let all = all.chain(ports.further.into_iter().zip(moved_further));
            join_all(all.map(|(at, moves)| serve(&port, at, moves, &closed))).await;
        });
        let probed = app.clone();
        tasks.spawn(async move {
            let (_never, closed) = watch::channel(false);
            serve(&Port::health(probed), ports.health, moved_health, &closed).await;
        });
        Http {
            app,
            is_enrolled,
            expelled,
            addresses,
            clients,
            closing,
            tasks,
        }
    }
}

impl Http {
    /// The URL of the dashboard, for a browser on this host.
    pub(crate) fn dashboard(&self, config: &Config) -> String {
        let mut address = self.addresses.borrow().0;
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        match self.is_enrolled || config.http.tls_cert.is_some() {
            true => format!("https://{address}/ui/"),
            false => format!("http://{address}/ui/"),
        }
    }

    pub(crate) async fn expelled(&self) -> String {
        let mut expelled = self.expelled.subscribe();
        let reason = expelled.wait_for(Option::is_some).await;
        reason.ok().and_then(|it| it.clone()).unwrap_or_default()
    }

    pub(crate) async fn drain(&self) {
        self.app.drain().await;
    }

    pub(crate) async fn finish_requests(&mut self) {
        self.closing.send_replace(true);
        while self.clients.join_next().await.is_some() {}
    }

    pub(crate) async fn close(mut self) {
        self.clients.shutdown().await;
        self.tasks.shutdown().await;
    }
}

/// Serves a port at the node's address and on loopback, until it is `closed`.
async fn serve(
    port: &Port,
    at: Listeners,
    moves: mpsc::Receiver<TcpListener>,
    closed: &watch::Receiver<bool>,
) {
    let end = || async { _ = closed.clone().wait_for(|closed| *closed).await };
    let home = at.home.map(|it| dui_api::serve(it, port.clone(), end()));
    let first = dui_api::serve_moving(at.first, moves, port.clone(), end());
    tokio::join!(OptionFuture::from(home), first);
}

/// How many connections watches can occupy. The others are kept for short requests.
fn watchers_max(connections: usize) -> usize {
    connections / 3 * 2
}

#[cfg(test)]
mod tests {
    use dui_node::{Consumer, Shares};

    use super::*;

    #[test]
    fn one_principal_can_have_ten_thousand_watches() {
        // 16,384 is the maximum number of client connections.
        let limit = watchers_max(16_384);
        let (mut shares, ann) = (Shares::default(), Consumer::Named("ann".into()));
        assert!((0..10_000).all(|_| shares.take(Some(&ann), 1, limit).is_ok()));
    }
}
