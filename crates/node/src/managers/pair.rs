//! Pair: two managers in one process, for tests. One of them leads.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dui_core::NodeId;
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_raft::group::{Group, Lane, ResponseFuture, Transport, Unreached};
use dui_raft::past::Past;
use dui_raft::rpc::{Call, Request};
use tokio::time::{sleep, timeout};

const CLUSTER: ClusterId = ClusterId(7);
const BOTH: [NodeId; 2] = [NodeId(1), NodeId(2)];

/// Two managers, and the network between them.
pub(crate) struct Pair {
    pub(crate) leader: Group,
    pub(crate) follower: Group,
    network: Arc<Network>,
}

/// The network between the two managers.
#[derive(Default)]
struct Network {
    groups: Mutex<BTreeMap<NodeId, Group>>,
    is_cut: AtomicBool,
    loses_appends_of: Mutex<Option<NodeId>>,
}

/// Sends the requests of one manager to the other.
struct TestTransport(NodeId, Arc<Network>);

impl Transport for TestTransport {
    fn call(&self, to: NodeId, _: Lane, call: Vec<u8>, limit: Duration) -> ResponseFuture {
        let Self(from, network) = self;
        let (from, group) = (*from, network.groups.lock().unwrap().get(&to).cloned());
        let group = group.filter(|_| !network.is_cut.load(Ordering::Relaxed));
        let is_lost = *network.loses_appends_of.lock().unwrap() == Some(from)
            && matches!(Request::decode(&call), Ok(Some((_, Request::Append(_)))));
        let group = group.filter(|_| !is_lost);
        Box::pin(async move {
            let answering = async {
                let call = Call::decode(&call).ok()??;
                Some(group?.serve(from, call).await)
            };
            let answer = timeout(limit, answering).await.ok().flatten();
            answer.ok_or_else(|| Unreached("it does not answer".into()))
        })
    }
}

impl Pair {
    pub(crate) async fn start() -> Self {
        let network = Arc::<Network>::default();
        let mut groups = Vec::new();
        for me in BOTH {
            let transport = Arc::new(TestTransport(me, network.clone()));
            let floor = Duration::ZERO;
            let group = Group::start(CLUSTER, me, None, Past::Unknown, transport, floor);
            let group = group.await.unwrap();
            network.groups.lock().unwrap().insert(me, group.clone());
            groups.push(group);
        }
        for group in &groups {
            let kind = ManagerKind { ephemeral: true };
            group.begin(&BOTH, kind).await.unwrap();
        }
        let leads = |group: &Group| group.watch_status().status().leads;
        let leader = loop {
            match groups.iter().position(leads) {
                Some(leader) => break groups.remove(leader),
                None => sleep(Duration::from_millis(10)).await,
            }
        };
        Self {
            leader,
            follower: groups.remove(0),
            network,
        }
    }

    /// From now on, the managers cannot reach each other.
    pub(crate) fn cut(&self) {
        self.network.is_cut.store(true, Ordering::Relaxed);
    }

    /// This manager can still win an election, but its records and heartbeats are lost.
    pub(crate) fn lose_appends_of(&self, id: Option<NodeId>) {
        *self.network.loses_appends_of.lock().unwrap() = id;
    }

    pub(crate) fn heal(&self) {
        self.network.is_cut.store(false, Ordering::Relaxed);
    }

    pub(crate) async fn stop(self) {
        self.leader.stop().await;
        self.follower.stop().await;
    }
}
