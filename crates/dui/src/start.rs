//! Start: puts a node together from its settings.
//!
//! Files are read and ports are opened first, so a mistake there stops a node that no other has
//! heard of. The node gets its limits, roles and tokens before it reads its first packet.

use std::time::Duration;

use dui_node::core::{Keyring, ManagersKeys};
use dui_node::kv::Limits;
use dui_node::{Handle, HostIp, Node, Provider, StartError};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, OptionFuture};
use tokio::time::{sleep, timeout};
use tracing::field::display;

use crate::address::locate;
use crate::config::Config;
use crate::error::{Error, NotStarted};
use crate::reload::Reloader;
use crate::rotation::Rotation;
use crate::server::{LAST_WRITE, Server};
use crate::{catalog, http, tasks};

/// The target of the log events that `dui run` shows at every level.
pub const ALWAYS: &str = "dui::always";
/// The pause before the next start on a full disk.
const SPACE_AGAIN: Duration = Duration::from_secs(1);

impl Server {
    /// Starts a node on the current tokio runtime. Returns when all ports accept connections, with
    /// every setting in force. The node may know no other yet: see [`Self::ready`].
    ///
    /// # Errors
    /// [`Error::Config`], or [`Error::Unconfirmed`] if no manager has admitted a new host in time. No
    /// part of the node runs then.
    pub async fn start(config: Config) -> Result<Self, Error> {
        boxed(config).await.map_err(|it| it.error)
    }

    /// Founds or joins a cluster, but leaves it to another process to run the node.
    #[doc(hidden)]
    pub async fn set_up(config: Config) -> Result<(), Error> {
        set_up(config).await.map_err(|it| it.error)
    }
}

async fn set_up(mut config: Config) -> Result<(), NotStarted> {
    config.check().map_err(|problems| problems.join("\n"))?;
    if let Some(host) = http::Host::find(&mut config).await? {
        let location = locate(&config, Keyring::default(), &ManagersKeys::default()).await?;
        host.settle(&mut config, &location).await?;
    }
    Ok(())
}

/// A future is compiled in the crate that polls it. With the box, that is not every caller's.
#[inline(never)]
fn boxed(config: Config) -> BoxFuture<'static, Result<Server, NotStarted>> {
    let starting = async move {
        let mut has_told = false;
        loop {
            let mut bind = None;
            let started = start(config.clone(), &mut bind).await;
            if let Err(why) = &started
                && why.lacks_space
                && config.on_wait.is_some()
            {
                if !std::mem::replace(&mut has_told, true) {
                    tracing::error!(
                        target: ALWAYS, event = "space_awaited", reason = %why.error,
                        remedy = "free some space, or enlarge the disk: the node then starts by itself",
                    );
                }
                sleep(SPACE_AGAIN).await;
                continue;
            }
            // An address can go again before all ports are open, as when DHCP gives a new lease.
            let is_gone = |it: HostIp| !it.ip().is_loopback() && it.is_absent();
            if started.is_ok() || config.on_wait.is_none() || !bind.is_some_and(is_gone) {
                return started;
            }
        }
    };
    starting.boxed()
}

/// Sets `bind` as soon as the address is chosen.
async fn start(mut config: Config, bind: &mut Option<HostIp>) -> Result<Server, NotStarted> {
    tokio::runtime::Handle::try_current().map_err(|_| StartError::NoRuntime.to_string())?;
    config.check().map_err(|problems| problems.join("\n"))?;
    if let Some(zone) = config.zone.clone() {
        config.node.tags.entry("zone".into()).or_insert(zone);
    }
    let mut host = http::Host::find(&mut config).await?;
    let (key_file, keys) = Rotation::<Keyring>::open(config.key_file.clone()).await?;
    let (managers_key_file, managers_keys) =
        Rotation::<ManagersKeys>::open(config.managers_key_file.clone()).await?;
    let location = locate(&config, keys.clone(), &managers_keys).await?;
    *bind = Some(location.bind());
    let early = host
        .take_if(|it| it.is_waiting())
        .map(|it| it.settle(&mut config, &location));
    let early = OptionFuture::from(early).await.transpose()?;
    let http = http::Opened::open(&config, location.bind()).await?;
    let catalog = catalog::Opened::open(&config).await?;

    let host = OptionFuture::from(host.map(|it| it.settle(&mut config, &location)))
        .await
        .transpose()?
        .or(early);
    let managers_keys = host
        .as_ref()
        .map_or(managers_keys, |it| it.managers_keys.clone());
    let options = config.options(keys)?;
    let discovery = describe(&options.discovery);
    let launch = Node::prepare(location, options, managers_keys, host.is_some()).await?;
    let handle = launch.handle();
    let mut ports = http.ports();
    ports.extend(catalog.address().map(|at| ("dns", at)));
    ports.push(("peer", launch.peer_address()));
    (config.program.on_name)(launch.member().name.as_str());
    tune(&handle, &config);
    if let Some(zone) = &config.zone {
        // A leader without the API would hand over again.
        handle.set_zone(
            zone.clone(),
            cfg!(feature = "http") && config.leader_zone == config.zone,
        );
    }
    let mut reloader = Reloader::new(handle.clone());
    key_file.follow(&handle, &mut reloader);
    managers_key_file.follow(&handle, &mut reloader);
    let mut http = http.guard(&config, host, &handle, &mut reloader).await?;
    let backups = tasks::spawn(&config, &handle, &mut http);

    let node = launch.go();
    let own_ports = ports.iter().map(|(_, at)| at.port()).collect();
    let catalog = match catalog
        .start(&config, &handle, own_ports, &mut reloader)
        .await
    {
        Ok(catalog) => catalog,
        Err(problem) => {
            _ = timeout(LAST_WRITE, node.stop()).await;
            return Err(problem.into());
        }
    };
    let http = http.serve(&node, &catalog.services);

    let at = |what: &str| Some(ports.iter().find(|(name, _)| *name == what)?.1);
    for (port, wanted) in config.tcp_ports().chain([("peer", config.node.peer_port)]) {
        let (from, to) = (wanted.number, at(port).map(|it| it.port()));
        if from != 0 && to != Some(from) {
            tracing::info!(target: "dui", event = "port_moved", port, from, to);
        }
    }
    let (member, at) = (node.member(), |what| at(what).map(display));
    tracing::info!(
        target: ALWAYS, event = "ready", member = %member.name, id = %member.id,
        address = %member.address, client = at("client"), health = at("health"), etcd = at("etcd"),
        consul = at("consul"), dns = at("dns"), discovery, cluster = %config.node.cluster,
        incarnation = member.incarnation.0, dashboard = http.dashboard(&config),
    );
    Ok(Server {
        node: node.into(),
        handle,
        catalog,
        http,
        reloader,
        backups,
        leave_timeout: config.node.leave_timeout,
    })
}

/// Applies the settings for which [`dui_node::Options`] has no field, and cannot get one.
fn tune(node: &Handle, config: &Config) {
    node.set_request_limits(Limits::new(config.max_request_bytes, config.max_txn_ops));
    node.set_watch_progress_interval(config.watch_progress_interval);
    if let Some(role) = config.forwarded_role {
        node.set_forwarded_role(role);
    }
    if config.hold_version {
        node.hold_version();
    }
}

/// The discovery providers, in the form that `--discovery` accepts.
fn describe(providers: &[Provider]) -> String {
    let names = providers.iter().map(|provider| match provider {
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
