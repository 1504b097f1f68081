//! Links: opens this node's links to the leader, and finds out whether the leader is too old.
//!
//! Renewals have a link of their own. On a thin network, they would otherwise wait in the socket's
//! buffer behind large values, while their leases expire.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use dui_core::NodeId;
use tokio::io::AsyncReadExt;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::link::Link;
use super::method::Method;
use super::older::OlderLeader;
use crate::consistent::{Place, Replica};
use crate::rpc::{Kind, RpcClient};
use crate::service::error::Error;
use crate::streams::Tunnel;

/// How long a harmless request still waits for the old leader when another node leads. If the old
/// leader's host has vanished, the link fails only after seconds.
pub(crate) const FORMER_LEADER_MAX: Duration = Duration::from_millis(100);
/// The byte with which a node accepts a link.
pub(super) const GREETING: u8 = 1;
const GREETING_MAX: Duration = Duration::from_secs(5);
/// How long a node that has refused a link counts as older.
const OLDER_FOR: Duration = Duration::from_secs(60);

/// The way to the leader.
pub(crate) enum Path {
    Link(Arc<Link>),
    Older(NodeId, Arc<dyn OlderLeader>),
}

#[derive(Clone)]
enum Stage {
    Connecting,
    Open(Arc<Link>),
    Older,
    Failed(String),
}

/// A node, and whether the link is the one for renewals.
type Key = (NodeId, bool);

pub(crate) struct Links {
    replica: Arc<Replica>,
    rpc: Option<RpcClient>,
    runtime: Handle,
    /// An entry counts while the task that sends its stages runs.
    all: Mutex<BTreeMap<Key, watch::Receiver<Stage>>>,
    adapters: Mutex<Vec<Weak<dyn OlderLeader>>>,
}

impl Links {
    pub(crate) fn new(replica: Arc<Replica>, rpc: Option<RpcClient>) -> Self {
        Self {
            replica,
            rpc,
            runtime: Handle::current(),
            all: Mutex::default(),
            adapters: Mutex::default(),
        }
    }

    pub(crate) fn add_adapter(&self, adapter: Weak<dyn OlderLeader>) {
        let mut adapters = lock(&self.adapters);
        adapters.retain(|adapter| adapter.strong_count() > 0);
        adapters.push(adapter);
    }

    /// The link to `to`, if it is open.
    pub(crate) fn open(&self, to: NodeId, method: Method) -> Option<Arc<Link>> {
        match &*lock(&self.all).get(&key(to, method))?.borrow() {
            Stage::Open(link) if !link.is_closed() => Some(link.clone()),
            _ => None,
        }
    }

    /// Connects to `to`. Concurrent callers share one attempt, which outlives them.
    pub(crate) async fn reach(&self, to: NodeId, method: Method) -> Result<Path, Error> {
        let mut stages = self.stages(key(to, method));
        let stage = stages.wait_for(|stage| !matches!(stage, Stage::Connecting));
        let stage = stage.await.map_err(|_| Error::Stopped)?.clone();
        match stage {
            Stage::Open(link) => Ok(Path::Link(link)),
            Stage::Failed(why) => Err(Error::NoLeader(why)),
            _ => self.older(to, method).await.inspect_err(|_| {
                // A node that starts or stops also refuses links. So ask it again.
                lock(&self.all).retain(|_, known| !known.same_channel(&stages));
            }),
        }
    }

    async fn older(&self, to: NodeId, method: Method) -> Result<Path, Error> {
        let adapter = lock(&self.adapters).iter().find_map(Weak::upgrade);
        let adapter = adapter.ok_or_else(|| {
            Error::NoLeader(format!(
                "the leader {to} accepts no link: if it runs an older release, upgrade it"
            ))
        })?;
        adapter.reach(to, method).await?;
        Ok(Path::Older(to, adapter))
    }

    fn stages(&self, key: Key) -> watch::Receiver<Stage> {
        let mut all = lock(&self.all);
        all.retain(|_, stages| stages.has_changed().is_ok());
        let start = || {
            let (stage, stages) = watch::channel(Stage::Connecting);
            self.runtime
                .spawn(run(self.rpc.clone(), self.replica.clone(), key.0, stage));
            stages
        };
        all.entry(key).or_insert_with(start).clone()
    }
}

fn key(to: NodeId, method: Method) -> Key {
    (to, method == Method::Renew)
}

async fn run(
    rpc: Option<RpcClient>,
    replica: Arc<Replica>,
    to: NodeId,
    stage: watch::Sender<Stage>,
) {
    // A node that starts, or whose keys change, can also close a stream. An older one always does.
    let connected = match connect(rpc.clone(), to).await {
        Ok(None) => connect(rpc, to).await,
        connected => connected,
    };
    match connected {
        Ok(Some(tunnel)) => {
            let link = Link::new();
            stage.send_replace(Stage::Open(link.clone()));
            let following = async {
                loop {
                    replica.other_leader(Some(Place::There(to))).await;
                    sleep(FORMER_LEADER_MAX).await;
                    link.abandon();
                    replica.leader(Some(to)).await;
                }
            };
            tokio::select! {
                () = link.run(tunnel, None) => {}
                _ = following => {}
            }
        }
        Ok(None) => {
            stage.send_replace(Stage::Older);
            let _ = timeout(OLDER_FOR, stage.closed()).await;
        }
        Err(why) => {
            tracing::debug!(%to, %why, "no link for requests of clients");
            stage.send_replace(Stage::Failed(why));
        }
    }
}

/// Returns `None` if `to` closes the stream. No request is sent before the greeting, because a
/// write that is sent into a closed stream has an unknown outcome.
async fn connect(rpc: Option<RpcClient>, to: NodeId) -> Result<Option<Tunnel>, String> {
    let rpc = rpc.ok_or("this node only diagnoses")?;
    let mut tunnel = rpc.tunnel(Kind::Link, to).await.map_err(|it| it.0)?;
    let greeting = timeout(GREETING_MAX, tunnel.read_u8()).await;
    let greeting = greeting.map_err(|_| format!("the leader {to} does not answer"))?;
    match greeting {
        Ok(_) => Ok(Some(tunnel)),
        // No older release has the managers' key.
        Err(error) if tunnel.peer_is_manager() => Err(format!("the leader {to} hangs up: {error}")),
        Err(_) => Ok(None),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
