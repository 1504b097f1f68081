//! Node: starts a node from its options, and stops it.

use std::net::SocketAddr;
use std::sync::Arc;

use dui_core::{
    Config, Entry, Fatal, ManagersKeys, Member, Peer, Role, RunId, SharedConfig, Tuning,
};
use dui_flow::budget::Budget;
use dui_leader::Policy;
use dui_managers::manager::Setup;
use dui_managers::voters::Rules as Voting;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use crate::consistent::Replica;
use crate::discovery::Discovery;
use crate::error::StartError;
use crate::event_loop::alarm::Alarm;
use crate::event_loop::core_handle::CoreHandle;
use crate::event_loop::driver::Driver;
use crate::event_loop::moving::Home;
use crate::event_loop::shell::{DataDir, Shell};
use crate::handle::Handle;
use crate::health::{HealthService, Monitor};
use crate::history::History;
use crate::host::host_ip::without_zone;
use crate::host::interfaces::Watch;
use crate::host::names;
use crate::host::sizing::Needs;
use crate::identity::remember;
use crate::kit::Kit;
use crate::location::follow::Follower;
use crate::location::{Location, Rules};
use crate::managers::{ManagersState, RaftService, Runner};
use crate::options::{CLOCK_AHEAD_MAX_MIN, Options};
use crate::own::managers_keys;
use crate::own::tags::check_tags;
use crate::query::{Desk, ProxyService, QueryService};
use crate::rpc::{Prover, RpcClient, RpcServer, runs_at};
use crate::service::roster::TokenListService;
use crate::storage::small_files::SmallFiles;
use crate::storage::{Reckoning, StorageError, Store, Writer, off_thread};
use crate::streams::{Security, Streams};
use crate::{clock, entries, service, tasks};

/// A running node. If this value is dropped, the node stops at once, without telling the cluster
/// that it is leaving. [`Node::stop`] does the same.
#[derive(Debug)]
pub struct Node {
    member: Member,
    handle: Handle,
    bound: watch::Receiver<SocketAddr>,
    stop: oneshot::Sender<()>,
    driver: JoinHandle<Option<Fatal>>,
    /// The task of the manager. The data directory stays locked until this task has ended.
    managers: Option<JoinHandle<()>>,
    /// The result of the node's main task; `None` while the task is running.
    outcome: Option<Option<Fatal>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Part {
    Examiner,
    Member,
    Enrolled,
}

impl Node {
    /// Binds the sockets, loads the data directory, and starts the node's main task. The current
    /// tokio runtime must have time and I/O enabled. When this function returns, the node's sockets
    /// accept connections, but the node might not have found other nodes yet.
    ///
    /// # Errors
    /// [`StartError`]. After an error, no part of the node is running. Every error message suggests
    /// a remedy.
    pub async fn start(options: Options) -> Result<Node, StartError> {
        Self::start_with(options, ManagersKeys::default()).await
    }

    /// The same as [`Node::start`], in a cluster with a managers' key. A manager needs the private
    /// half in `keys`, and a worker only the public half.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start_with(options: Options, keys: ManagersKeys) -> Result<Node, StartError> {
        if tokio::runtime::Handle::try_current().is_err() {
            return Err(StartError::NoRuntime);
        }
        let location = options.locate().await?;
        Self::start_at_with(location, options, keys).await
    }

    /// The same as [`Node::start`], with the addresses that [`Options::locate`] has
    /// returned.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start_at(location: Location, options: Options) -> Result<Node, StartError> {
        Self::start_at_with(location, options, ManagersKeys::default()).await
    }

    /// The same as [`Node::start_with`], with the addresses that [`Options::locate`] has returned.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start_at_with(
        location: Location,
        options: Options,
        keys: ManagersKeys,
    ) -> Result<Node, StartError> {
        Ok(Self::prepare(location, options, keys, false).await?.go())
    }

    /// Does all of a start that can fail. A node that `is_enrolled` is in the roster of a cluster, so
    /// not even on loopback does it create another one unasked.
    #[doc(hidden)]
    pub async fn prepare(
        location: Location,
        options: Options,
        keys: ManagersKeys,
        is_enrolled: bool,
    ) -> Result<Launch, StartError> {
        keys.fit(options.role, &options.keys)?;
        managers_keys::warn_if_mute(options.role, &keys);
        check_tags(&options.tags).map_err(StartError::Tags)?;
        if options.clock_ahead_max < CLOCK_AHEAD_MAX_MIN {
            return Err(StartError::ClockAheadMax(options.clock_ahead_max));
        }
        let part = if is_enrolled {
            Part::Enrolled
        } else {
            Part::Member
        };
        Self::launch(location, options, keys, part).await
    }

    /// Starts a node that only examines the network, and joins no cluster. See
    /// [`Peer::examiner`].
    pub(crate) async fn examiner(options: Options) -> Result<Node, StartError> {
        let location = options.locate().await?;
        Ok(
            Self::launch(location, options, ManagersKeys::default(), Part::Examiner)
                .await?
                .go(),
        )
    }

    async fn launch(
        location: Location,
        options: Options,
        keys: ManagersKeys,
        part: Part,
    ) -> Result<Launch, StartError> {
        if tokio::runtime::Handle::try_current().is_err() {
            return Err(StartError::NoRuntime);
        }
        let (takes_part, is_enrolled) = (part != Part::Examiner, part == Part::Enrolled);
        let rules = Rules::of(&options);
        rules.allow(&location)?;
        let manager = options.role == Role::Manager;
        if !location.bind().ip().is_loopback() {
            options.check_disk()?;
        }
        let home = Home::open(location.clone(), options.peer_port)?;
        let bound = home.bound();
        let address = home.advertised();
        let (mut state, store, written) = match &options.data_dir {
            Some(dir) => off_thread(dir, move |dir| remember(Some(dir), manager, address)).await?,
            None => remember(None, manager, address)?,
        };
        let id = state.id;
        let store = store.map(Arc::new);
        let security = Arc::new(Security::new(options.cluster.clone(), options.keys.clone()));
        security.managers.send_replace(keys.clone());
        let (core, requests) = CoreHandle::new();
        let prover = Prover {
            me: id,
            security: security.clone(),
            core: core.clone(),
        };
        if let Some(store) = &store
            && let Some(other) = state.address.replace(address).filter(|it| *it != address)
        {
            let is_own_socket = listens_at(*bound.borrow(), other);
            if !is_own_socket && runs_at(&prover, &options.cluster, location.bind(), other).await {
                return Err(StartError::Copied(Fatal::Copied { id, other }));
            }
            let (kept, moved) = (store.clone(), state.clone());
            off_thread(store.dir(), move |_| kept.save_at_start(&moved)).await?;
        }
        let small_files = store.as_ref().map(Arc::downgrade).map(SmallFiles);
        let (data_dir, kept) = match store.clone() {
            Some(store) => {
                let (entries, kept) = load(&store).await?;
                let state = Writer::start(store, &state);
                (Some(DataDir { state, entries }), kept)
            }
            None => (None, Vec::new()),
        };

        let shared_syncs = data_dir.as_ref().map(|dir| dir.entries.syncs());
        let progress = data_dir.as_ref().map(|dir| dir.entries.progress());
        let (had_log, expects) = (written.group.is_some(), options.expect.is_some());
        let (kit, needs) = (Kit::of(&options, is_enrolled), Needs::of(&options));
        let known = state.known.iter().map(|it| it.address);
        dui_core::mutex::lock(&kit.former).insert("known", known.collect());
        let setup = Setup {
            me: id,
            cluster: options.cluster.clone(),
            manager,
            expect: options.expect,
            loopback: location.bind().ip().is_loopback() && !is_enrolled,
            ephemeral: store.is_none(),
            rules: Voting {
                voters_max: options.voters_max,
                ..Voting::default()
            },
            seed: clock::entropy().map_err(StartError::Entropy)?,
        };
        let config = Config {
            cluster: options.cluster,
            name: options.name.unwrap_or_else(|| names::of(id)),
            role: options.role,
            version: env!("CARGO_PKG_VERSION").into(),
            id,
            run: RunId(clock::fresh_u128().map_err(StartError::Entropy)?),
            incarnation: state.incarnation,
            address,
            keys: options.keys,
            known: state.known.clone(),
            forgotten: state.forgotten,
            probe_interval: options.probe_interval,
            shared: SharedConfig {
                bytes_max: options.shared_bytes_max,
                tombstone_bytes_max: options.tombstone_bytes_max,
                tombstone_life: options.tombstone_life,
                ahead_max: options.clock_ahead_max,
                contacts: state.contacts,
                reckoned_ms: state.reckoning.as_ref().and_then(Reckoning::now_ms),
            },
        };
        let alarm = Alarm::new().map_err(|source| StartError::Timer { source })?;
        let seed = clock::entropy().map_err(StartError::Entropy)?;
        let mut peer = Box::new(match takes_part {
            true => Peer::with_managers_keys(config, keys, &Tuning::default(), clock::now(), seed),
            false => Peer::examiner(config, clock::now(), seed),
        });
        peer.load(clock::now(), kept);

        let interface = location.interface();
        let discovery_port = options.discovery_port.number;
        let discovery = Discovery::start(&options.discovery, interface, discovery_port);
        let board = discovery.board();
        let links = board.read();
        let links = links.iter().filter(|line| line.error.is_none());
        peer.set_links(&links.map(|line| line.name).collect::<Vec<_>>());
        let is_first =
            options.discovery.is_empty() && options.peer_port.number == 0 && state.known.is_empty();
        let budget = Budget::new(usize::try_from(options.request_bytes_max).unwrap_or(usize::MAX));
        let rpc_server = RpcServer::new(setup.cluster.clone(), prover.clone(), budget.clone());
        let rpc_server = Arc::new(rpc_server);
        let (tunnels, port) = (rpc_server.tunnels(), rpc_server.port().clone());
        let monitor = Monitor::new(had_log, expects, progress.unwrap_or_default(), port);
        let (streams, stream_events) =
            Streams::new(location.bind(), security.clone(), rpc_server.clone());
        let history = Arc::new(History::default());
        let (stop, stopping) = oneshot::channel();
        let member = peer.this().member;
        history
            .timeline()
            .note(&dui_core::Event::MemberAlive(member.clone()));
        let shell = Shell::new(
            peer,
            home.udp.socket().clone(),
            streams,
            discovery,
            data_dir,
            history.clone(),
            options.leave_timeout,
        );
        shell.know(&state.known);
        let (known, situation) = (shell.known(), shell.discovery.situation());
        let driver = Box::new(Driver {
            // On loopback, the address never changes, so the node needs no `Follower`.
            follower: (!interface.ip().is_loopback())
                .then(|| Follower::start(rules, location, watch_network(), known, situation)),
            shell,
            home,
            alarm,
            stream_events,
            requests,
            stop: stopping,
        });
        let policy = Policy::new(
            options.quota_bytes,
            options.manual_alarm,
            options.compaction,
        );
        let (managers, messages) = ManagersState::new(Replica::new(id, policy));
        let mut runner = None;
        let rpc = takes_part.then(|| {
            let cluster = setup.cluster.clone();
            RpcClient::new(cluster, prover.clone(), budget.clone(), bound.clone())
        });
        let desk = Arc::new(Desk::default());
        if let Some(rpc) = rpc.clone() {
            let (core, history) = (core.clone(), history.clone());
            let managers = (managers.clone(), messages);
            let task = Runner::new(setup, (store, written), core, rpc, managers, history);
            runner = Some(Box::new(task));
        }
        let handle = Handle {
            service: service::State::new(&managers, rpc.clone()),
            core,
            history,
            providers: board,
            kit: Arc::new(kit),
            examining: Arc::default(),
            managers,
            monitor: Arc::new(monitor),
            rpc,
            tunnels,
            desk,
            security,
            budget,
            shared_syncs,
            small_files,
            leave_timeout: options.leave_timeout,
            is_first,
        };
        Ok(Launch {
            member,
            handle,
            bound,
            stop,
            driver,
            runner,
            rpc_server,
            prover,
            needs,
        })
    }

    /// This node's member record at the time of the start. [`Handle::this`] returns the current
    /// data.
    pub fn member(&self) -> &Member {
        &self.member
    }

    /// A handle to this node. A node can have any number of handles.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// The local address of the sockets that communicate with other nodes. UDP and TCP use the same
    /// port number.
    pub fn peer_address(&self) -> SocketAddr {
        without_zone(*self.bound.borrow())
    }

    /// Returns a channel that contains the current [`Node::peer_address`] and reports each change.
    /// The address can change if the node is bound to an interface, or if it uses
    /// [`Place::Auto`](crate::Place::Auto). After a change, the program may have to bind its own
    /// sockets to the new address as well.
    pub fn bound(&self) -> watch::Receiver<SocketAddr> {
        self.bound.clone()
    }

    /// Waits until the node stops by itself. Returns `Some` if the cause was a fatal error. A
    /// program should then exit with code 78. Safe to cancel. Further calls return the same result.
    pub async fn stopped(&mut self) -> Option<Fatal> {
        if self.outcome.is_none() {
            let joined = (&mut self.driver).await;
            self.outcome = Some(joined.unwrap_or_else(|error| {
                tracing::error!(target: "dui", event = "driver_died", %error);
                None
            }));
        }
        self.outcome.clone().flatten()
    }

    /// Stops the node at once, without leaving the cluster, and unlocks the data directory. Other
    /// nodes then detect this node as failed.
    pub async fn stop(self) {
        let Self {
            stop,
            driver,
            managers,
            outcome,
            ..
        } = self;
        drop(stop);
        if outcome.is_none() {
            // Wait until the node's main task has ended. Its result is no longer needed.
            let _ = driver.await;
        }
        if let Some(managers) = managers {
            let _ = managers.await;
        }
    }
}

impl Options {
    /// Whether a node beyond loopback has the data directory that it needs.
    #[doc(hidden)]
    pub fn check_disk(&self) -> Result<(), StartError> {
        let needs_disk = self.role == Role::Manager && self.data_dir.is_none() && !self.ephemeral;
        match self.expect {
            Some(expect @ 2..) if needs_disk => Err(StartError::NoDisk { expect }),
            _ => Ok(()),
        }
    }
}

/// A node that has its sockets and its data, but neither sends nor reads yet. Whatever is set
/// through its handle now holds for the first request.
#[doc(hidden)]
pub struct Launch {
    member: Member,
    handle: Handle,
    bound: watch::Receiver<SocketAddr>,
    stop: oneshot::Sender<()>,
    driver: Box<Driver>,
    /// `None` if the node only examines the network.
    runner: Option<Box<Runner>>,
    rpc_server: Arc<RpcServer>,
    prover: Prover,
    needs: Option<Needs>,
}

impl Launch {
    pub fn member(&self) -> &Member {
        &self.member
    }

    /// Its async methods wait for [`Self::go`].
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    pub fn peer_address(&self) -> SocketAddr {
        without_zone(*self.bound.borrow())
    }

    /// Starts the tasks of the node.
    pub fn go(self) -> Node {
        if self.runner.is_some() {
            let rest = QueryService {
                desk: self.handle.desk.clone(),
                rest: RaftService {
                    managers: self.handle.managers.clone(),
                    prover: self.prover,
                },
            };
            let node = self.handle.clone();
            let is_manager = self.member.role == dui_core::Role::Manager;
            let rest = ProxyService::new(node.rpc.clone().filter(|_| is_manager), rest);
            let rest = TokenListService::new(is_manager.then(|| node.service()), rest);
            self.rpc_server.open(Arc::new(HealthService { node, rest }));
        }
        let (driver, managers) = (self.driver.spawn(), self.runner.map(Runner::spawn));
        if managers.is_some() {
            tasks::start(&self.handle, self.member.id, &self.rpc_server, self.needs);
        }
        Node {
            member: self.member,
            handle: self.handle,
            bound: self.bound,
            stop: self.stop,
            driver,
            managers,
            outcome: None,
        }
    }
}

/// Whether a connection to `address` would reach the socket that is bound to `bound`.
fn listens_at(bound: SocketAddr, address: SocketAddr) -> bool {
    let is_local = || std::net::UdpSocket::bind((address.ip(), 0)).is_ok();
    bound == address || bound.ip().is_unspecified() && bound.port() == address.port() && is_local()
}

/// Subscribes to the kernel's notifications about network changes, if possible.
fn watch_network() -> Option<Watch> {
    let watch = Watch::new();
    if let Err(error) = &watch {
        tracing::warn!(
            target: "dui", event = "network_not_watched", %error,
            remedy = "a change of the network is noticed within a minute",
        );
    }
    watch.ok()
}

/// Reads the entries of the data directory, and starts the writer for new entries.
async fn load(store: &Arc<Store>) -> Result<(entries::Writer, Vec<Entry>), StartError> {
    let shared = store.clone();
    off_thread(store.dir(), move |dir| {
        // The core copies small entries and frees the originals. mimalloc reuses the memory of
        // another thread only after that thread has ended, and a thread of the pool lives on.
        let store = shared.clone();
        let reader = std::thread::Builder::new().spawn(move || entries::load(&store));
        let read = reader
            .map_err(|source| StorageError::of(dir, source))?
            .join();
        let kept = read.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        let writer = entries::Writer::start(kept, shared);
        Ok(writer.map_err(|source| StorageError::of(dir, source))?)
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn outside_of_a_runtime_a_start_fails_without_a_panic() {
        let mut start = std::pin::pin!(Node::start(Options::default()));
        let mut context = Context::from_waker(Waker::noop());
        let Poll::Ready(started) = start.as_mut().poll(&mut context) else {
            panic!("nothing to wait for");
        };
        assert!(matches!(started, Err(StartError::NoRuntime)));
    }
}
