//! Client: sends requests to other nodes. Its connections stay open for further
//! requests.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dui_core::{ClusterName, EndOfStream, NodeId};
use dui_raft::group::{Lane, ResponseFuture, Transport, Unreached};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::timeout;

use super::connection::{Connection, Ended, lock};
use super::silence::Standing;
use super::{Kind, hello};
use crate::event_loop::core_handle::CoreHandle;
use crate::limits::budget::Budget;
use crate::streams::{Sealing, Security, Tunnel, Unsecured, connect};

/// Sends requests to other nodes. Clones are cheap.
#[derive(Clone, Debug)]
pub(crate) struct RpcClient(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    cluster: ClusterName,
    me: NodeId,
    core: CoreHandle,
    budget: Budget,
    /// The address of this node. It is the source address of outgoing connections.
    bound: watch::Receiver<SocketAddr>,
    security: Arc<Security>,
    slots: Mutex<HashMap<(NodeId, Lane), Slot>>,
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

impl RpcClient {
    pub(crate) fn new(
        cluster: ClusterName,
        me: NodeId,
        core: CoreHandle,
        budget: Budget,
        bound: watch::Receiver<SocketAddr>,
        security: Arc<Security>,
    ) -> Self {
        Self(Arc::new(Shared {
            cluster,
            me,
            core,
            budget,
            bound,
            security,
            slots: Mutex::default(),
            made: AtomicU64::default(),
            runtime: Handle::current(),
        }))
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
    /// the tunnel.
    pub(crate) async fn tunnel(&self, kind: Kind, to: NodeId) -> Result<Tunnel, Unreached> {
        let shared = self.0.clone();
        let hello = hello(kind, &shared.cluster, shared.me, to);
        let ends = shared.ends(to).await?;
        let (socket, sealing) = shared.open(to, ends).await?;
        let key = sealing.key();
        let (mut tunnel, dropped) = Tunnel::new(to, socket, sealing);
        tokio::spawn(async move {
            tokio::select! {
                _ = dropped => {}
                () = shared.security.removed(key) => {}
                () = shared.core.stopped() => {}
            }
        });
        let closed = |error| Unreached(format!("{to} closed the connection: {error}"));
        // Write the *hello* message with a single call, so that it is sent as one frame.
        tunnel.write_all(&hello).await.map_err(closed)?;
        tunnel.flush().await.map_err(closed)?;
        Ok(tunnel)
    }

    async fn ask(self, to: NodeId, lane: Lane, call: Vec<u8>) -> Result<Vec<u8>, Unreached> {
        let slot = lock(&self.0.slots).entry((to, lane)).or_default().clone();
        let mut again = true;
        loop {
            let connection = self.connection(&slot, to).await?;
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

    async fn connection(&self, slot: &Slot, to: NodeId) -> Result<Connection, Unreached> {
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
        let connecting = self.0.runtime.spawn(self.0.clone().connect(to, ends));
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
    async fn ends(&self, to: NodeId) -> Result<(SocketAddr, SocketAddr), Unreached> {
        let known = self.core.ask(move |peer, _| peer.member(to)).await;
        let member = known.map_err(|stopped| Unreached(stopped.to_string()))?;
        let member = member.ok_or_else(|| Unreached(format!("{to} is not a member")))?;
        Ok((*self.bound.borrow(), member.address))
    }

    async fn connect(
        self: Arc<Self>,
        to: NodeId,
        ends: (SocketAddr, SocketAddr),
    ) -> Result<Connection, Unreached> {
        let (socket, sealing) = self.open(to, ends).await?;
        let (key, security) = (sealing.key(), self.security.clone());
        let key_removed = async move { security.removed(key).await };
        let hello = hello(Kind::Rpc, &self.cluster, self.me, to);
        let budget = self.budget.clone();
        Ok(Connection::new(socket, sealing, hello, budget, key_removed))
    }

    /// Opens an encrypted stream.
    async fn open(
        &self,
        to: NodeId,
        (source, address): (SocketAddr, SocketAddr),
    ) -> Result<(TcpStream, Sealing), Unreached> {
        let mut socket = connect(source.into(), address).await.map_err(|how| {
            let what = match how {
                EndOfStream::Refused => "no node listens there",
                _ => "it cannot be reached",
            };
            Unreached(format!("{to} at {address}: {what}"))
        })?;
        let sealing = self.security.open(&mut socket, address).await;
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
        self.0.made.fetch_add(1, Ordering::Relaxed);
        let calls = self.clone();
        Box::pin(async move {
            let asked = timeout(limit, calls.ask(to, lane, call)).await;
            asked
                .unwrap_or_else(|_| Err(Unreached(format!("no answer from {to} within {limit:?}"))))
        })
    }
}
