//! Client: sends requests to other nodes. Its connections stay open for further
//! requests.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dui_core::managers_key::Side;
use dui_core::mutex::lock;
use dui_core::{ClusterName, EndOfStream, NodeId, Unsigned};
use dui_flow::budget::Budget;
use dui_flow::peer_port::Purpose;
use dui_raft::group::{Lane, ResponseFuture, Transport, Unreached};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::timeout;

use super::connection::{Connection, Ended};
use super::proof::{Prover, Shown};
use super::silence::Standing;
use super::{Hello, Kind};
use crate::streams::{Sealing, Tunnel, Unsecured, connect, hear, say};

/// After this time without an answer, [`RpcClient::ensure_connection`] gives up an open connection.
const PING_MAX: Duration = Duration::from_millis(500);

/// Each kind of traffic to a node has a connection of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Traffic {
    Lane(Lane),
    /// To a voter that asks others for this node. Such requests are slow, and must not delay Raft.
    Proxy,
}

/// Sends requests to other nodes. Clones are cheap.
#[derive(Clone, Debug)]
pub(crate) struct RpcClient(pub(super) Arc<Shared>);

#[derive(Debug)]
pub(super) struct Shared {
    cluster: ClusterName,
    prover: Prover,
    budget: Budget,
    /// The address of this node. It is the source address of outgoing connections.
    bound: watch::Receiver<SocketAddr>,
    slots: Mutex<HashMap<(NodeId, Traffic), Slot>>,
    made: AtomicU64,
    /// The node's runtime. Connections live there, because the runtime of a caller may end.
    runtime: Handle,
}

/// The connection to one node, if there is one. A caller holds the mutex while it opens the
/// connection.
type Slot = Arc<tokio::sync::Mutex<Option<Open>>>;

/// An open connection, with the addresses of this node and of the other node.
#[derive(Debug)]
struct Open {
    connection: Connection,
    ends: (SocketAddr, SocketAddr),
}

/// A stream whose hello was sent.
struct Greeted {
    socket: TcpStream,
    sealing: Sealing,
    shown: Shown,
}

impl RpcClient {
    pub(crate) fn new(
        cluster: ClusterName,
        prover: Prover,
        budget: Budget,
        bound: watch::Receiver<SocketAddr>,
    ) -> Self {
        Self(Arc::new(Shared {
            cluster,
            prover,
            budget,
            bound,
            slots: Mutex::default(),
            made: AtomicU64::default(),
            runtime: Handle::current(),
        }))
    }

    /// A client whose connections come from another address.
    pub(crate) fn at(&self, source: IpAddr) -> Self {
        let (own, (_, bound)) = (&self.0, watch::channel((source, 0).into()));
        Self::new(
            own.cluster.clone(),
            own.prover.clone(),
            own.budget.clone(),
            bound,
        )
    }

    /// The number of requests that this node has made, including requests that got no response.
    pub(crate) fn made(&self) -> u64 {
        self.0.made.load(Ordering::Relaxed)
    }

    /// Makes all later requests open new connections. This is needed after a change of the keys,
    /// because the old connections are encrypted with a key that will soon be removed. Each old
    /// connection is closed after its last request.
    pub(crate) fn reconnect(&self) {
        lock(&self.0.slots).clear();
    }

    /// Closes the connections to a node that is gone.
    pub(crate) fn forget(&self, id: NodeId) {
        lock(&self.0.slots).retain(|(to, _), _| *to != id);
    }

    /// Opens a tunnel to another node. If no program on that node accepts tunnels, that node closes
    /// the tunnel. Tunnels carry the tokens of clients, so under a demand they lead only to managers.
    pub(crate) async fn tunnel(
        &self,
        kind: Kind,
        purpose: Purpose,
        to: NodeId,
        via: Option<NodeId>,
    ) -> Result<Tunnel, Unreached> {
        let shared = self.0.clone();
        let ends = shared.ends(to).await?;
        let has_signed = shared.prover.security.managers.borrow().signer().is_some();
        let Greeted {
            socket,
            sealing,
            shown,
        } = shared.greet((kind, purpose), (to, via), ends, true).await?;
        let key = sealing.key();
        let (tunnel, dropped) = Tunnel::new(to, shown.is_manager(), socket, sealing);
        tokio::spawn(async move {
            let prover = &shared.prover;
            tokio::select! {
                _ = dropped => {}
                () = prover.security.removed(key) => {}
                () = prover.outdated(shown, true) => {}
                // The other side takes this node for a worker as long as the tunnel lasts.
                () = prover.can_sign(), if !has_signed => {}
                () = prover.core.stopped() => {}
            }
        });
        Ok(tunnel)
    }

    /// Sends a request, and waits at most `limit` for its response.
    pub(crate) fn call_on(
        &self,
        to: NodeId,
        traffic: Traffic,
        call: Vec<u8>,
        limit: Duration,
    ) -> ResponseFuture {
        self.0.made.fetch_add(1, Ordering::Relaxed);
        let calls = self.clone();
        Box::pin(async move {
            let asked = timeout(limit, calls.ask(to, traffic, call)).await;
            asked
                .unwrap_or_else(|_| Err(Unreached(format!("no answer from {to} within {limit:?}"))))
        })
    }

    /// Makes sure that the next request has a connection that has just worked. An open one may be
    /// older than a cut, so it must answer `ping`. Otherwise a new one replaces it.
    pub(crate) async fn ensure_connection(
        &self,
        to: NodeId,
        traffic: Traffic,
        ping: &[u8],
    ) -> Result<(), Unreached> {
        let slot = self.slot(to, traffic);
        let open = slot.lock().await.as_ref().map(|it| it.connection.clone());
        if let Some(open) = open.filter(|it| it.standing() != Standing::Ended) {
            if let Ok(Ok(_)) = timeout(PING_MAX, open.ask(ping)).await {
                return Ok(());
            }
            slot.lock().await.take_if(|it| it.connection.is(&open));
        }
        self.connection(&slot, to, traffic).await.map(drop)
    }

    fn slot(&self, to: NodeId, traffic: Traffic) -> Slot {
        lock(&self.0.slots)
            .entry((to, traffic))
            .or_default()
            .clone()
    }

    async fn ask(self, to: NodeId, traffic: Traffic, call: Vec<u8>) -> Result<Vec<u8>, Unreached> {
        let slot = self.slot(to, traffic);
        let mut again = true;
        loop {
            let connection = self.connection(&slot, to, traffic).await?;
            match connection.ask(&call).await {
                Ok(answer) => return Ok(answer),
                // The connection was closed before the whole request was sent. This happens if the
                // connection has just been closed because it was idle. So try once more, with a new
                // connection.
                Err(Ended { sent: false }) if std::mem::take(&mut again) => {}
                Err(_) => return Err(Unreached(format!("{to} closed the connection"))),
            }
        }
    }

    async fn connection(
        &self,
        slot: &Slot,
        to: NodeId,
        traffic: Traffic,
    ) -> Result<Connection, Unreached> {
        let mut slot = slot.lock().await;
        if let Some(open) = &*slot {
            match open.connection.standing() {
                Standing::Works => return Ok(open.connection.clone()),
                Standing::Doubtful => {}
                Standing::Ended => *slot = None,
            }
        }
        let ends = self.0.ends(to).await?;
        // The last request on this connection got no response. A new connection can help only if
        // one of the two nodes has a new address. If both addresses are unchanged, keep the
        // connection.
        if let Some(open) = &*slot
            && open.ends == ends
        {
            return Ok(open.connection.clone());
        }
        *slot = None;
        let connecting = self
            .0
            .runtime
            .spawn(self.0.clone().connect(to, traffic, ends));
        let connection = connecting
            .await
            .map_err(|stopped| Unreached(stopped.to_string()))??;
        *slot = Some(Open {
            connection: connection.clone(),
            ends,
        });
        Ok(connection)
    }
}

impl Shared {
    /// The addresses of this node and of the other node.
    pub(super) async fn ends(&self, to: NodeId) -> Result<(SocketAddr, SocketAddr), Unreached> {
        let known = self.prover.core.ask(move |peer, _| peer.member(to)).await;
        let member = known.map_err(|stopped| Unreached(stopped.to_string()))?;
        let member = member.ok_or_else(|| Unreached(format!("{to} is not a member")))?;
        Ok((*self.bound.borrow(), member.address))
    }

    async fn connect(
        self: Arc<Self>,
        to: NodeId,
        traffic: Traffic,
        ends: (SocketAddr, SocketAddr),
    ) -> Result<Connection, Unreached> {
        // Queries go to any node. All other traffic goes to managers.
        let to_manager = traffic != Traffic::Lane(Lane::Program);
        let Greeted {
            socket,
            sealing,
            shown,
        } = self
            .greet((Kind::Rpc, Purpose::Untold), (to, None), ends, to_manager)
            .await?;
        let (key, prover) = (sealing.key(), self.prover.clone());
        let key_removed = async move {
            tokio::select! {
                () = prover.security.removed(key) => {}
                () = prover.outdated(shown, to_manager) => {}
            }
        };
        Ok(Connection::new(
            socket,
            sealing,
            self.budget.clone(),
            key_removed,
        ))
    }

    /// Opens a stream and sends the hello. Under a demand, a stream `to_manager` fails unless the
    /// callee proves the managers' key.
    async fn greet(
        &self,
        (kind, purpose): (Kind, Purpose),
        (to, via): (NodeId, Option<NodeId>),
        ends: (SocketAddr, SocketAddr),
        to_manager: bool,
    ) -> Result<Greeted, Unreached> {
        let (prover, address) = (&self.prover, ends.1);
        let failed = |what: &str| Unreached(format!("{to} at {address}: {what}"));
        let needed = to_manager && prover.demands();
        let wants_proof = needed || (to_manager && self.has_signed(to).await);
        let (socket, mut sealing) = self.open(to, via.zip(Some(purpose)), ends).await?;
        let hello = Hello {
            proof: prover.prove(&sealing, Side::Caller),
            wants_proof,
            purpose: purpose.into(),
            ..self.hello(to)
        };
        let said = say(&socket, &mut sealing, hello.frame(kind)).await;
        said.map_err(|error| failed(&format!("it closed the connection: {error}")))?;
        let mut proof = Vec::new();
        if wants_proof {
            let heard = hear(&socket, &mut sealing).await;
            proof = heard.ok_or_else(|| failed("it did not answer the request for its proof"))?;
        }
        let refused = match prover.check(&sealing, Side::Callee, to, &proof) {
            Some(shown) if shown.is_manager() || !needed => {
                return Ok(Greeted {
                    socket,
                    sealing,
                    shown,
                });
            }
            Some(_) => Unsigned::Callee,
            None => Unsigned::Signature,
        };
        prover.refuse(refused, address).await;
        Err(failed(
            "it has not proven the managers' key: see \"dui keys\"",
        ))
    }

    async fn has_signed(&self, id: NodeId) -> bool {
        let Prover { security, core, .. } = &self.prover;
        let has_keys = !security.managers.borrow().is_empty();
        has_keys && core.ask(move |peer, _| peer.is_proven_manager(id)).await == Ok(true)
    }

    pub(super) fn hello(&self, to: NodeId) -> Hello {
        Hello::new(&self.cluster, self.prover.me, to)
    }

    /// Opens an encrypted stream, directly or through the [relay](super::relay) `via`.
    pub(super) async fn open(
        &self,
        to: NodeId,
        via: Option<(NodeId, Purpose)>,
        ends: (SocketAddr, SocketAddr),
    ) -> Result<(TcpStream, Sealing), Unreached> {
        let Some((via, purpose)) = via else {
            return self.dial(to, ends).await;
        };
        let (socket, mut sealing) = self.dial(via, self.ends(via).await?).await?;
        let hello = Hello {
            body: to.to_bytes().into(),
            purpose: purpose.into(),
            ..self.hello(via)
        };
        let is_said = say(&socket, &mut sealing, hello.frame(Kind::Relay))
            .await
            .is_ok();
        if !is_said || hear(&socket, &mut sealing).await.is_none() {
            return Err(Unreached(format!("{via} does not relay to {to}")));
        }
        self.secure(socket, to, ends.1).await
    }

    async fn dial(
        &self,
        to: NodeId,
        (source, address): (SocketAddr, SocketAddr),
    ) -> Result<(TcpStream, Sealing), Unreached> {
        let socket = connect(source.into(), address).await.map_err(|how| {
            let what = match how {
                EndOfStream::Refused => "no node listens there",
                _ => "it cannot be reached",
            };
            Unreached(format!("{to} at {address}: {what}"))
        })?;
        self.secure(socket, to, address).await
    }

    async fn secure(
        &self,
        mut socket: TcpStream,
        to: NodeId,
        address: SocketAddr,
    ) -> Result<(TcpStream, Sealing), Unreached> {
        let sealing = self.prover.security.open(&mut socket, address).await;
        let sealing = sealing.map_err(|why| match why {
            Unsecured::Refused(refusal, _) => Unreached(refusal.to_string()),
            Unsecured::Broken => Unreached(format!(
                "{to} at {address}: no secure stream could be established"
            )),
        })?;
        Ok((socket, sealing))
    }
}

impl Transport for RpcClient {
    fn call(&self, to: NodeId, lane: Lane, call: Vec<u8>, limit: Duration) -> ResponseFuture {
        self.call_on(to, Traffic::Lane(lane), call, limit)
    }
}
