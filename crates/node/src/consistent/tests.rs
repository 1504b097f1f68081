//! Tests: runs the consistent entries on a leading manager, without the rest of a node.

#![allow(clippy::unwrap_used)]

use std::pin::pin;
use std::task::{Context, Waker};

use dui_kv::{DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest};
use dui_leader::Policy;
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_raft::group::{Group, Lane, ResponseFuture, Transport, Unreached};
use dui_raft::past::Past;

use super::*;
use crate::managers::pair::Pair;
use crate::service::Error;
use crate::{Node, Options, Port};

const CLUSTER: ClusterId = ClusterId(7 << 64);
const ANN: NodeId = NodeId(1 << 64);
const BO: NodeId = NodeId(2 << 64);
/// The timeout for each wait in a test. No step takes that long.
const PATIENCE: Duration = Duration::from_secs(20);

struct NoPeers;

impl Transport for NoPeers {
    fn call(&self, _: NodeId, _: Lane, _: Vec<u8>, _: Duration) -> ResponseFuture {
        Box::pin(async { Err(Unreached("there is no other manager".into())) })
    }
}

fn replica() -> Arc<Replica> {
    Arc::new(Replica::new(ANN, Policy::new(2 << 30, false, true)))
}

fn led_by(leader: NodeId, term: u64) -> Seen {
    Seen {
        cluster: Some(CLUSTER),
        term,
        leader: Some(leader),
        is_here: true,
        leads: leader == ANN,
        ..Seen::default()
    }
}

/// Starts a Raft group, and returns it together with the replica of its leader.
async fn leader() -> (Arc<Replica>, Group) {
    let group = Group::start(
        CLUSTER,
        ANN,
        None,
        Past::Unknown,
        Arc::new(NoPeers),
        Duration::ZERO,
    );
    let group = group.await.unwrap();
    let replica = replica();
    group.observe(replica.clone());
    let kind = ManagerKind { ephemeral: true };
    group.begin(&[ANN], kind).await.unwrap();
    let mut watch = group.watch_status();
    while !watch.status().leads {
        assert!(watch.changed().await, "the group runs");
    }
    replica.see(led_by(ANN, watch.status().term), Some(group.clone().into()));
    let place = timeout(PATIENCE, replica.leader(None)).await.unwrap();
    assert_eq!(place, Place::Here);
    (replica, group)
}

/// Whether the future is ready at once.
fn is_ready(future: impl Future) -> bool {
    let mut context = Context::from_waker(Waker::noop());
    pin!(future).poll(&mut context).is_ready()
}

async fn grant(replica: &Arc<Replica>, id: i64) {
    let grant = LeaseGrantRequest { ttl: 1, id };
    replica.write(Change::Grant(grant)).await.unwrap();
}

fn put(key: &str, lease: i64) -> Change {
    Change::Put(PutRequest {
        key: key.into(),
        lease,
        ..PutRequest::default()
    })
}

fn has(store: &Store, key: &str) -> bool {
    let range = RangeRequest {
        key: key.into(),
        count_only: true,
        ..RangeRequest::default()
    };
    let found = store.range(&range).unwrap();
    matches!(found.body, dui_kv::Body::Range(range) if range.count == 1)
}

#[tokio::test]
async fn the_wait_for_another_leader_ends_with_the_news_of_one() {
    let replica = replica();
    let cy = NodeId(3 << 64);
    let has_other = || is_ready(replica.other_leader(Some(Place::There(BO))));
    assert!(!has_other());
    replica.see(led_by(BO, 1), None);
    assert!(!has_other());
    replica.see(led_by(cy, 2), None);
    assert!(has_other());
}

#[tokio::test]
async fn a_manager_that_reads_its_state_learns_of_a_leader_from_the_news() {
    let options = Options {
        cluster: format!("news-{}", std::process::id()).parse().unwrap(),
        peer_port: Port {
            number: 0,
            asked: true,
        },
        discovery: Vec::new(),
        ..Options::default()
    };
    let node = Node::start(options).await.unwrap();
    let (handle, replica) = (node.handle(), replica());
    handle.consistent().leader(PATIENCE).await.unwrap();
    let cluster = handle.group().unwrap().cluster;
    tokio::select! {
        never = follow_news(&replica, cluster, &handle.core, &handle.history) => match never {},
        place = timeout(PATIENCE, replica.leader(None)) => {
            assert!(matches!(place, Ok(Place::There(_))), "{place:?}");
        }
    }
    assert!(!replica.has_copy());
}

#[tokio::test]
async fn the_leader_ends_a_lease_that_nobody_renews() {
    let (replica, group) = leader().await;
    grant(&replica, 7).await;
    for change in [put("leased", 7), put("kept", 0)] {
        replica.write(change).await.unwrap();
    }
    let mut changes = replica.changes();
    let gone = async {
        while has(&replica.read().await.unwrap(), "leased") {
            changes.changed().await.unwrap();
        }
    };
    timeout(PATIENCE, gone).await.unwrap();
    let store = replica.read().await.unwrap();
    assert!(has(&store, "kept"));
    assert_eq!(store.leases().count(), 0);
    replica.stop();
    group.stop().await;
}

#[tokio::test]
async fn calls_that_keep_leases_alive_at_the_same_time_share_a_record() {
    let (replica, group) = leader().await;
    grant(&replica, 7).await;
    grant(&replica, 8).await;
    let records = || group.watch_status().status().last;
    let before = records();
    let (first, second, unknown) = tokio::join!(
        replica.keep_alive(7),
        replica.keep_alive(8),
        replica.keep_alive(9),
    );
    assert_eq!(first, Ok(LeaseTtl { id: 7, ttl: 2 }));
    assert_eq!(second, Ok(LeaseTtl { id: 8, ttl: 2 }));
    assert_eq!(unknown, Ok(LeaseTtl { id: 9, ttl: 0 }));
    assert_eq!(records(), before + 1);
    replica.stop();
    group.stop().await;
}

#[tokio::test]
async fn a_renewal_does_not_wait_behind_large_changes() {
    let (replica, group) = leader().await;
    grant(&replica, 7).await;
    // Nobody polls these writes again, so they keep their turns.
    let large = || Box::pin(replica.write(put(&"k".repeat(1 << 20), 0)));
    let mut stuck = [Box::pin(replica.write(put("a", 0))), large(), large()];
    assert!(stuck.iter_mut().all(|it| !is_ready(it)));
    assert_eq!(replica.leader.waiting(), 1);
    let renewed = timeout(PATIENCE, replica.keep_alive(7)).await;
    assert_eq!(renewed.unwrap(), Ok(LeaseTtl { id: 7, ttl: 2 }));
    replica.stop();
    group.stop().await;
}

#[tokio::test]
async fn leases_are_renewed_after_the_runtime_of_a_caller_has_ended() {
    let (replica, group) = leader().await;
    grant(&replica, 7).await;
    let caller = replica.clone();
    let calling = std::thread::spawn(move || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build().unwrap();
        let _context = runtime.enter();
        assert!(!is_ready(caller.keep_alive(7)));
    });
    calling.join().unwrap();
    let renewed = timeout(PATIENCE, replica.keep_alive(7)).await;
    assert_eq!(renewed.unwrap(), Ok(LeaseTtl { id: 7, ttl: 2 }));
    replica.stop();
    group.stop().await;
}

#[tokio::test]
async fn a_leader_goes_on_after_a_moment_without_a_majority() {
    let pair = Pair::start().await;
    pair.follower.set_campaigning(false);
    let (replica, leader) = (replica(), &pair.leader);
    leader.observe(replica.clone());
    let status = || leader.watch_status().status();
    replica.see(led_by(ANN, status().term), Some(leader.clone().into()));
    timeout(PATIENCE, replica.leader(None)).await.unwrap();
    grant(&replica, 7).await;
    pair.cut();
    let silence = async {
        while status()
            .quorum_heard
            .is_none_or(|ago| ago < Duration::from_secs(3))
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, silence).await.unwrap();
    pair.heal();
    let mut changes = replica.changes();
    let expiry = async {
        while leader.entries().unwrap().leases().next().is_some() {
            changes.changed().await.unwrap();
        }
    };
    timeout(PATIENCE, expiry).await.unwrap();
    replica.stop();
    pair.stop().await;
}

#[tokio::test]
async fn a_request_that_no_client_may_make_writes_nothing() {
    let (replica, group) = leader().await;
    let empty = Change::Delete(DeleteRangeRequest::default());
    let refused = replica.write(empty).await;
    assert_eq!(refused, Err(Error::Refused(dui_kv::Error::EmptyKey)));
    replica.stop();
    let ended = replica.write(put("a", 0)).await;
    assert_eq!(ended, Err(Error::NotLeader));
    group.stop().await;
}

#[tokio::test]
async fn a_leader_without_a_majority_takes_no_changes() {
    let (replica, group) = leader().await;
    let term = group.watch_status().status().term;
    let doubted = Seen {
        is_doubted: true,
        ..led_by(ANN, term)
    };
    replica.see(doubted, Some(group.clone().into()));
    let refused = replica.write(put("a", 0)).await;
    assert!(matches!(refused, Err(Error::NoLeader(_))), "{refused:?}");
    replica.see(led_by(ANN, term), Some(group.clone().into()));
    replica.write(put("a", 0)).await.unwrap();
    replica.stop();
    group.stop().await;
}

#[tokio::test]
async fn a_leader_that_hands_over_to_itself_goes_on() {
    let (replica, group) = leader().await;
    group.hand_over(ANN).await.unwrap();
    replica.write(put("a", 0)).await.unwrap();
    replica.stop();
    group.stop().await;
}

#[tokio::test]
async fn a_node_follows_the_leader_and_reports_no_earlier_term() {
    let replica = replica();
    assert_eq!(replica.header(), None);
    replica.see(led_by(BO, 5), None);
    assert_eq!(replica.leader(None).await, Place::There(BO));
    assert_eq!(replica.write(put("a", 0)).await, Err(Error::NotLeader));
    replica.see(led_by(BO, 4), None);
    let header = Header {
        cluster_id: 7,
        member_id: 1,
        revision: 0,
        raft_term: 5,
    };
    assert_eq!(replica.header(), Some(header));

    // When the leader has failed or left, the replica reports that there is no leader. So no
    // requests are sent to that node.
    assert!(!is_ready(replica.leaderless()));
    replica.see_member(BO, false);
    assert!(is_ready(replica.leaderless()));
    assert!(!is_ready(replica.leader(None)));
    replica.see_member(BO, true);
    assert_eq!(replica.leader(None).await, Place::There(BO));
}

#[tokio::test]
async fn records_for_the_entries_do_not_wake_the_managers() {
    let (replica, group) = leader().await;
    let write = async || {
        for _ in 0..10 {
            replica.write(put("a", 0)).await.unwrap();
        }
    };
    write().await;
    let (mut status, mut agreed) = (group.watch_status(), group.agreed());
    while is_ready(status.changed()) {}
    agreed.mark_unchanged();
    write().await;
    assert!(!is_ready(status.changed()));
    assert!(!agreed.has_changed().unwrap());
    replica.stop();
    group.stop().await;
}
