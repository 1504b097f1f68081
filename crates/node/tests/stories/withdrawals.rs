//! Withdrawals: a wait that is cancelled or denied leaves its queue, and takes no lock with it.
//!
//! A future that nobody polls stands for a request whose end has not reached the leader yet.

use dui_kv::{
    AuthChange, Compare, CompareTarget, Membership, Operand, Operation, PutRequest, RequestOp,
    TxnRequest, User,
};
use dui_node::service::{Campaign, Error, Identity, Lock, Service, Wanted, lock_key};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::agreement::{id, until};
use crate::service::{LONG, cluster, queue_has, soon};

fn campaign<'a>(service: &'a Service, name: &str, lease: i64) -> BoxFuture<'a, ()> {
    let mut campaign = Campaign::default();
    (campaign.name, campaign.lease) = (name.into(), lease);
    service.campaign(campaign).map(drop).boxed()
}

/// Returns whether the lease has the lock.
async fn round(service: &Service, lease: i64, wait_ms: u64) -> Result<bool, Error> {
    let wanted = Wanted {
        name: "door".into(),
        lease,
        wait_ms,
        ..Wanted::default()
    };
    Ok(service.wait(wanted).await?.is_held)
}

/// How `Mutex` and `Election` of etcd's client library begin.
async fn join_as_etcds_library(service: &Service, lease: i64) {
    let key = lock_key("door", lease).into_bytes();
    let is_absent = Compare {
        target: CompareTarget::Create.into(),
        key: key.clone(),
        operand: Some(Operand::CreateRevision(0)),
        ..Compare::default()
    };
    let put = Operation::Put(PutRequest {
        key,
        lease,
        ..PutRequest::default()
    });
    let txn = TxnRequest {
        compare: vec![is_absent],
        success: vec![RequestOp { request: Some(put) }],
        failure: Vec::new(),
    };
    service.txn(txn).await.unwrap();
}

/// A holder of the lock, and the lease of its next client.
async fn held(service: &Service) -> (Lock, i64) {
    let holder = service.lock("door", LONG).await.unwrap();
    (holder, service.grant(LONG).await.unwrap().id)
}

/// Polls a request until it waits behind the holder.
async fn queued<T>(service: &Service, request: impl Future<Output = T> + Unpin) {
    let waits = async {
        queue_has(service, 2).await;
        // The request gets the answer to its own write first.
        service.put("later", "").await.unwrap();
    };
    tokio::select! {
        _ = request => panic!("it has to wait"),
        () = waits => {}
    }
}

/// Whether the lease is in the queue, after a withdrawal that began later has ended.
async fn stays(service: &Service, lease: i64) -> bool {
    let _holder = service.lock("other", LONG).await.unwrap();
    let later = service.grant(LONG).await.unwrap().id;
    let is_there = async |name, lease| service.get(lock_key(name, lease)).await.unwrap().is_some();
    let has_come = async {
        until("it waits", async || {
            is_there("other", later).await.then_some(())
        })
        .await;
        service.put("later", "").await.unwrap();
    };
    tokio::select! {
        () = campaign(service, "other", later) => panic!("it has to wait"),
        () = has_come => {}
    }
    until("it has left", async || {
        (!is_there("other", later).await).then_some(())
    })
    .await;
    is_there("door", lease).await
}

#[tokio::test]
async fn a_cancelled_campaign_gives_up_a_turn_that_nobody_has_heard_of() {
    let (_nodes, services) = cluster(["ann"]).await;
    let leader = &services[0];
    let (holder, lease) = held(leader).await;
    let mut cancelled = campaign(leader, "door", lease);
    queued(leader, &mut cancelled).await;
    holder.release().await.unwrap();
    drop(cancelled);
    queue_has(leader, 0).await;
}

#[tokio::test]
async fn a_cancelled_campaign_takes_no_lock_from_a_later_round() {
    let (_nodes, services) = cluster(["ann"]).await;
    let (leader, worker) = (&services[0], &services[1]);
    let (holder, lease) = held(leader).await;
    let mut cancelled = campaign(leader, "door", lease);
    queued(leader, &mut cancelled).await;
    holder.release().await.unwrap();
    assert_eq!(round(worker, lease, 0).await, Ok(true));
    drop(cancelled);
    assert!(stays(leader, lease).await);
}

#[tokio::test]
async fn a_cancelled_campaign_takes_no_place_from_etcds_library() {
    let (_nodes, services) = cluster(["ann"]).await;
    let (leader, worker) = (&services[0], &services[1]);
    for is_late in [true, false] {
        let (holder, lease) = held(leader).await;
        let mut cancelled = Some(campaign(leader, "door", lease));
        queued(leader, cancelled.as_mut().unwrap()).await;
        holder.release().await.unwrap();
        if !is_late {
            cancelled = None;
            tokio::task::yield_now().await;
        }
        join_as_etcds_library(if is_late { worker } else { leader }, lease).await;
        drop(cancelled);
        assert!(stays(leader, lease).await, "{is_late}");
        leader.revoke(lease).await.unwrap();
    }
}

#[tokio::test]
async fn a_campaign_that_is_cancelled_at_a_former_leader_leaves_unless_it_may_hold() {
    let (nodes, services) = cluster(["ann", "bo", "cy"]).await;
    for (from, is_first) in [(0, false), (1, true)] {
        let (former, leader) = (&services[from], &services[from + 1]);
        let (holder, lease) = held(former).await;
        let mut cancelled = campaign(former, "door", lease);
        queued(former, &mut cancelled).await;
        let (consistent, next) = (nodes[from].handle().consistent(), id(&nodes[from + 1]));
        consistent.hand_over(next.await).await.unwrap();
        if is_first {
            holder.release().await.unwrap();
            assert_eq!(round(leader, lease, 0).await, Ok(true));
            drop(cancelled);
            assert!(stays(former, lease).await);
        } else {
            drop(cancelled);
            queue_has(leader, 1).await;
            holder.release().await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_denied_round_takes_nothing_from_a_later_one_with_other_credentials() {
    let (_nodes, services) = cluster(["ann"]).await;
    let leader = &services[0];
    let add_root = async |user: &str| {
        let (user, role) = (user.to_owned(), "root".to_owned());
        let added = AuthChange::AddUser(User::new(user.clone(), None));
        for change in [added, AuthChange::GrantRole(Membership { user, role })] {
            leader.administer(change).await.unwrap();
        }
    };
    add_root("root").await;
    leader.administer(AuthChange::Enable(true)).await.unwrap();
    for is_first in [false, true] {
        add_root("cy").await;
        let cy = Identity::anonymous().with_certificate("cy");
        let cy = leader.clone().acting_for(cy.into());
        let (holder, lease) = held(leader).await;
        let mut denied = round(&cy, lease, 60_000).boxed();
        queued(leader, &mut denied).await;
        let deletion = AuthChange::DeleteUser("cy".into());
        leader.administer(deletion).await.unwrap();
        let mut holder = Some(holder);
        if let Some(holder) = holder.take_if(|_| is_first) {
            holder.release().await.unwrap();
        }
        assert_eq!(round(leader, lease, 0).await, Ok(is_first));
        assert!(matches!(soon(denied).await, Err(Error::Denied(_))));
        assert!(stays(leader, lease).await, "{is_first}");
        leader.revoke(lease).await.unwrap();
        drop(holder);
        queue_has(leader, 0).await;
    }
}
