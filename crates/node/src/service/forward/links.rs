//! Links: opens this node's links to the leader, and finds out whether the leader is too old.
//!
//! Renewals and urgent requests have a link of their own. On a thin network, they would otherwise
//! wait in the socket's buffer behind large values. If the leader has no room for a second link, all
//! requests share the first one. So they do on a [detour](super::ways).

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_flow::peer_port::Purpose;
use dui_flow::priority::Priority;
use tokio::io::AsyncReadExt;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::link::Link;
use super::method::Method;
use super::older::OlderLeader;
use super::ways::Ways;
use crate::consistent::{Place, Replica};
use crate::rpc::{Kind, LINK_REFUSED, RpcClient};
use crate::service::error::Error;
use crate::streams::Tunnel;

/// How long a harmless request still waits for the old leader when another node leads. If the old
/// leader's host has vanished, the link fails only after seconds.
pub(crate) const FORMER_LEADER_MAX: Duration = Duration::from_millis(100);
const GREETING_MAX: Duration = Duration::from_secs(5);
/// How long a node that has refused a link counts as older.
const OLDER_FOR: Duration = Duration::from_secs(60);
/// How long a node does with one link before it asks for a second one again.
const SHARED_FOR: Duration = Duration::from_secs(600);
/// For how long after a renewal a node counts as one with leases.
const LEASED_FOR: Duration = Duration::from_secs(600);
/// How long a node leaves a full port alone. Each attempt costs the leader a handshake.
const FULL_FOR: Duration = Duration::from_millis(500);
/// The shortest pause after a failed connection.
const FAILED_FOR: Duration = Duration::from_millis(20);
const LISTEN_EVERY: Duration = Duration::from_millis(400);
/// After this silence, the node looks for another way. So it has one when the link gives up.
const DOUBT_AFTER: Duration = Duration::from_millis(1_600);
/// A link that drops large packets towards the leader still brings its pings.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(4);
/// How long the requests on a relayed link have to end, when there is a better way.
const RETIRED_FOR: Duration = Duration::from_secs(60);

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

/// A node, and whether the link is the one for renewals and urgent requests.
type Key = (NodeId, bool);

pub(crate) struct Links {
    replica: Arc<Replica>,
    rpc: Option<RpcClient>,
    ways: Arc<Ways>,
    runtime: Handle,
    /// An entry counts while the task that sends its stages runs.
    all: Mutex<BTreeMap<Key, watch::Receiver<Stage>>>,
    adapters: Mutex<Vec<Weak<dyn OlderLeader>>>,
    renewed_at: Mutex<Option<Instant>>,
}

impl Links {
    pub(crate) fn new(replica: Arc<Replica>, rpc: Option<RpcClient>, ways: Arc<Ways>) -> Self {
        Self {
            replica,
            rpc,
            ways,
            runtime: Handle::current(),
            all: Mutex::default(),
            adapters: Mutex::default(),
            renewed_at: Mutex::default(),
        }
    }

    pub(crate) fn add_adapter(&self, adapter: Weak<dyn OlderLeader>) {
        let mut adapters = lock(&self.adapters);
        adapters.retain(|adapter| adapter.strong_count() > 0);
        adapters.push(adapter);
    }

    pub(crate) fn has_leases(&self) -> bool {
        lock(&self.renewed_at).is_some_and(|at| at.elapsed() < LEASED_FOR)
    }

    /// What a first link of this node is for.
    pub(super) fn purpose(&self) -> Purpose {
        match self.has_leases() {
            true => Purpose::Renewals,
            false => Purpose::Requests,
        }
    }

    /// The link to `to`, if it is open.
    pub(crate) fn open(&self, to: NodeId, priority: Priority) -> Option<Arc<Link>> {
        if priority == Priority::Renewal {
            *lock(&self.renewed_at) = Some(Instant::now());
        }
        match &*lock(&self.all).get(&key(to, priority))?.borrow() {
            Stage::Open(link) if !link.is_closed() => Some(link.clone()),
            _ => None,
        }
    }

    /// Connects to `to`. Concurrent callers share one attempt, which outlives them.
    pub(crate) async fn reach(
        &self,
        to: NodeId,
        method: Method,
        priority: Priority,
    ) -> Result<Path, Error> {
        let mut stages = self.stages(key(to, priority));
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

    /// Connects to the API of `to`.
    pub(crate) async fn older(&self, to: NodeId, method: Method) -> Result<Path, Error> {
        let adapter = lock(&self.adapters).iter().find_map(Weak::upgrade);
        let adapter = adapter.ok_or_else(|| {
            Error::NoLeader(format!(
                "the leader {to} accepts no link for this request: if it runs an older release, upgrade it"
            ))
        })?;
        adapter.reach(to, method).await?;
        Ok(Path::Older(to, adapter))
    }

    fn stages(&self, key: Key) -> watch::Receiver<Stage> {
        let mut all = lock(&self.all);
        all.retain(|_, stages| stages.has_changed().is_ok());
        let other = all.get(&(key.0, !key.1)).cloned();
        let start = || {
            let (stage, stages) = watch::channel(Stage::Connecting);
            let (rpc, replica) = (self.rpc.clone(), self.replica.clone());
            self.runtime.spawn(run(
                rpc,
                (replica, self.ways.clone()),
                (key.0, self.purpose()),
                stage,
                other,
            ));
            stages
        };
        all.entry(key).or_insert_with(start).clone()
    }
}

fn key(to: NodeId, priority: Priority) -> Key {
    (to, priority != Priority::Normal)
}

/// `other` has the stages of the other link to the same node, if that one has begun earlier.
async fn run(
    rpc: Option<RpcClient>,
    (replica, ways): (Arc<Replica>, Arc<Ways>),
    (to, purpose): (NodeId, Purpose),
    stage: watch::Sender<Stage>,
    other: Option<watch::Receiver<Stage>>,
) {
    let first = opened(other).await;
    let purpose = first.as_ref().map_or(purpose, |_| Purpose::Second);
    let via = ways.via(to);
    let connecting = || connect(rpc.clone(), to, via, purpose);
    let greeted = match first.is_some() && via.is_some() {
        true => Ok(Greeted::Refused),
        // A node that starts, or whose keys change, can also close a stream. An older one always does.
        false => match connecting().await {
            Ok(Greeted::Closed) => connecting().await,
            greeted => greeted,
        },
    };
    let moved = || Stage::Failed(format!("the way to the leader {to} has changed"));
    match (greeted, first) {
        (Ok(Greeted::Accepted(tunnel)), _) => {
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
            let retiring = async {
                ways.moved(to, via).await;
                stage.send_replace(moved());
                drop(stage);
                if ways.via(to).is_some() {
                    link.abandon();
                }
                match via {
                    Some(_) => sleep(RETIRED_FOR).await,
                    None => std::future::pending().await,
                }
            };
            let leads = || replica.place() == Some(Place::There(to));
            tunnel.give_up_after(UNCONFIRMED_MAX);
            tokio::select! {
                () = link.run(*tunnel, None) => if leads() && !link.is_unused() {
                    ways.doubt(Duration::ZERO);
                },
                () = listen(&link, &ways, leads) => {}
                () = retiring => {}
                _ = following => {}
            }
        }
        (_, Some((link, mut stages))) => {
            stage.send_replace(Stage::Open(link));
            let _ = timeout(SHARED_FOR, stages.changed()).await;
            stage.send_replace(moved());
        }
        (Ok(Greeted::Refused), None) => {
            let why =
                format!("the peer port of the leader {to} is full: raise its limit of open files");
            stage.send_replace(Stage::Failed(why));
            sleep(FULL_FOR).await;
        }
        (Ok(Greeted::Closed), None) => {
            stage.send_replace(Stage::Older);
            let _ = timeout(OLDER_FOR, stage.closed()).await;
        }
        (Err(why), None) => {
            tracing::debug!(%to, %why, "no link for requests of clients");
            stage.send_replace(Stage::Failed(why));
            if replica.place() == Some(Place::There(to)) {
                ways.doubt(Duration::ZERO);
            }
            // If a crowd of workers was the reason, they must not all come back at once.
            let spread = getrandom::u32().unwrap_or_default() as u8;
            sleep(FAILED_FOR + Duration::from_millis(spread.into())).await;
        }
    }
}

/// Never returns. A silent link to any voter can mean that this node is cut off.
async fn listen(link: &Link, ways: &Ways, leads: impl Fn() -> bool) {
    let mut silence = Duration::ZERO;
    loop {
        sleep(LISTEN_EVERY).await;
        silence = if link.has_heard() {
            Duration::ZERO
        } else {
            silence + LISTEN_EVERY
        };
        if silence == DOUBT_AFTER {
            ways.doubt(silence);
        } else if silence.is_zero() && leads() {
            ways.note_heard();
        }
    }
}

/// Waits until a link has connected. Its stages end when it closes.
async fn opened(
    stages: Option<watch::Receiver<Stage>>,
) -> Option<(Arc<Link>, watch::Receiver<Stage>)> {
    let mut stages = stages?;
    let stage = stages.wait_for(|stage| !matches!(stage, Stage::Connecting));
    let stage = stage.await.ok()?.clone();
    match stage {
        Stage::Open(link) if !link.is_closed() => Some((link, stages)),
        _ => None,
    }
}

enum Greeted {
    Accepted(Box<Tunnel>),
    Refused,
    Closed,
}

/// No request is sent before the greeting, because a write that is sent into a closed stream has
/// an unknown outcome.
async fn connect(
    rpc: Option<RpcClient>,
    to: NodeId,
    via: Option<NodeId>,
    purpose: Purpose,
) -> Result<Greeted, String> {
    let rpc = rpc.ok_or("this node only diagnoses")?;
    let mut tunnel = rpc
        .tunnel(Kind::Link, purpose, to, via)
        .await
        .map_err(|it| it.0)?;
    let greeting = timeout(GREETING_MAX, tunnel.read_u8()).await;
    let greeting = greeting.map_err(|_| format!("the leader {to} does not answer"))?;
    match greeting {
        Ok(LINK_REFUSED) => Ok(Greeted::Refused),
        Ok(_) => Ok(Greeted::Accepted(tunnel.into())),
        // An older release closes in order, and has no managers' key. A crowded port resets.
        Err(error) if error.kind() == ErrorKind::UnexpectedEof && !tunnel.peer_is_manager() => {
            Ok(Greeted::Closed)
        }
        Err(error) => Err(format!("the leader {to} hangs up: {error}")),
    }
}
