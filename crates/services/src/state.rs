//! State: the agent of a node, as its tasks and its handles share it.

use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dui_catalog::{Agent, Forbidden, Refused, Targets};
use dui_node::core::mutex::lock;
use dui_node::core::{Mono, NodeId, Now};
use dui_node::{Handle, HandleError, own_addresses};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::job::Job;
use crate::news;
use crate::options::RunCommand;

/// How long the list of this host's addresses is used. Reading it takes a dozen system calls.
const ADDRESSES_LIFE: Duration = Duration::from_secs(2);

/// Why a call has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The change is not allowed. Nothing has changed.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// A check has a target that is not allowed. Nothing has changed.
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
    /// The change is made, but it is not durable, or other nodes do not know it.
    #[error("the change is made, but not stored yet, and the node keeps trying: {0}")]
    NotStored(String),
    /// The registrations in the data directory cannot be read.
    #[error("cannot read the registered services: {0}")]
    Unreadable(String),
    /// The node does not know all instances yet.
    #[error(
        "the node is starting, and does not know all instances yet: ask again, or ask another node"
    )]
    Starting,
    /// The node has left, or has stopped.
    #[error("the node is leaving or has stopped: ask another node")]
    Stopped,
}

impl From<HandleError> for Error {
    fn from(_: HandleError) -> Self {
        Self::Stopped
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Starting,
    Ready,
    Stopped,
}

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) node: Handle,
    pub(crate) me: NodeId,
    pub(crate) datacenter: Arc<str>,
    agent: Mutex<Agent>,
    pub(crate) run_command: Option<RunCommand>,
    targets: Targets,
    addresses: Mutex<(Mono, BTreeSet<IpAddr>)>,
    began: Instant,
    pub(crate) stage: watch::Sender<Stage>,
    /// The version of the catalog.
    pub(crate) version: watch::Sender<u64>,
    /// The services for which readers wait. A change drops the sender.
    awaited: Mutex<HashMap<String, watch::Sender<()>>>,
    /// Tells the follower that timers or checks may have changed.
    pub(crate) changed: Notify,
    /// Wakes the readers that wait for a change of this node's registrations.
    pub(crate) edited: Notify,
    pub(crate) publishing: Job,
    pub(crate) saving: Job,
    /// Whether the node is about to stop, and so saves no amendments.
    pub(crate) saves_whole: AtomicBool,
    pub(crate) is_amended: AtomicBool,
    /// How many writes the last round of `publishing` could not make.
    pub(crate) unpublished: AtomicUsize,
}

impl State {
    pub(crate) fn new(
        node: Handle,
        me: NodeId,
        datacenter: Arc<str>,
        targets: Targets,
        run_command: Option<RunCommand>,
    ) -> Self {
        Self {
            agent: Mutex::new(Agent::new(me).in_zone(node.zone())),
            node,
            me,
            datacenter,
            run_command,
            targets,
            addresses: Mutex::default(),
            began: Instant::now(),
            stage: watch::Sender::new(Stage::Starting),
            version: watch::Sender::new(0),
            awaited: Mutex::default(),
            changed: Notify::new(),
            edited: Notify::new(),
            publishing: Job::default(),
            saving: Job::default(),
            saves_whole: false.into(),
            is_amended: false.into(),
            unpublished: AtomicUsize::new(0),
        }
    }

    pub(crate) fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH);
        Now {
            mono: self.began.elapsed(),
            wall_ms: wall.map_or(0, |since| since.as_millis() as u64),
        }
    }

    pub(crate) fn instant_of(&self, at: Mono) -> Instant {
        self.began + at
    }

    /// No lock is held during I/O. Use [`Self::input`] for all that can cause work.
    pub(crate) fn agent(&self) -> MutexGuard<'_, Agent> {
        lock(&self.agent)
    }

    /// Changes the agent, and wakes the tasks and readers that this concerns.
    pub(crate) fn input<T>(&self, change: impl FnOnce(&mut Agent, Now) -> T) -> T {
        let mut agent = self.agent();
        let (edition, deadline) = (agent.owner.edition(), agent.deadline());
        let result = change(&mut agent, self.now());
        if agent.has_writes() {
            self.publishing.ask();
        }
        if agent.owner.edition() != edition {
            self.saving.ask();
            self.edited.notify_waiters();
        }
        if agent.owner.has_redefined() || agent.deadline() < deadline {
            self.changed.notify_one();
        }
        for (owner, it) in agent.take_news() {
            if owner == self.me {
                news::log(&it);
            }
            if let Some(owner) = agent.catalog().node(owner) {
                news::note(&self.node, owner, it);
            }
        }
        match agent.take_touched() {
            Some(names) => names.iter().for_each(|it| _ = self.awaited().remove(it)),
            None => self.awaited().clear(),
        }
        let version = agent.catalog().version();
        self.version
            .send_if_modified(|known| std::mem::replace(known, version) != version);
        result
    }

    /// Closes at the next change of a service.
    pub(crate) fn next_change(&self, name: &str) -> watch::Receiver<()> {
        let mut all = self.awaited();
        if all.len() == all.capacity() {
            all.retain(|_, it| !it.is_closed());
            let left = all.len();
            all.reserve(left);
        }
        all.entry(name.to_ascii_lowercase())
            .or_default()
            .subscribe()
    }

    fn awaited(&self) -> MutexGuard<'_, HashMap<String, watch::Sender<()>>> {
        lock(&self.awaited)
    }

    /// Resolves when the node has left or stopped.
    pub(crate) async fn stopped(&self) {
        let mut stage = self.stage.subscribe();
        _ = stage.wait_for(|stage| *stage == Stage::Stopped).await;
    }

    /// The address of an instance that names none.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        Some(self.agent().catalog().node(self.me)?.address.ip())
    }

    /// Decides whether a client's check may reach this address.
    pub(crate) fn allow(&self, to: SocketAddr) -> Result<(), Forbidden> {
        self.targets.allow(to, |ip| self.is_here(ip))
    }

    pub(crate) fn is_here(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || self.address() == Some(ip) || self.has_address(ip)
    }

    fn has_address(&self, ip: IpAddr) -> bool {
        let mut known = lock(&self.addresses);
        let now = self.began.elapsed();
        if now >= known.0 {
            *known = (now + ADDRESSES_LIFE, own_addresses());
        }
        known.1.contains(&ip)
    }
}
