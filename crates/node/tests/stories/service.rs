//! Service: programs use entries, leases, watches, locks and elections on any node, without an API.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use dui_kv::{
    Body, Change, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestId, RequestOp,
    TxnRequest, WatchCreateRequest,
};
use dui_node::consistent::{Place, member_id};
use dui_node::core::Role;
use dui_node::service::{Campaign, Error, RENEWALS_MAX, Service, Watch};
use dui_node::{Node, Options};
use futures_util::future::{join_all, try_join_all};
use futures_util::{FutureExt, StreamExt};
use tokio::time::timeout;

use crate::agreement::{agree, id, until};
use crate::town::{PATIENCE, Town};

pub(crate) const LONG: Duration = Duration::from_secs(600);

/// Starts these managers and a worker. The leader comes first, and the worker last.
pub(crate) async fn cluster<const N: usize>(managers: [&str; N]) -> (Vec<Node>, Vec<Service>) {
    let town = Town::new();
    let mut nodes = Vec::from(town.of(managers).await);
    let worker = Options {
        role: Role::Worker,
        ..town.options("will")
    };
    nodes.push(Node::start(worker).await.unwrap());
    agree(&Vec::from_iter(&nodes), "all vote", |news| {
        news.voters.len() == N
    })
    .await;
    for at in 0..=N {
        if nodes[at].handle().consistent().leader(PATIENCE).await == Ok(Place::Here) {
            nodes.swap(0, at);
        }
    }
    let services = nodes
        .iter()
        .map(|node| node.handle().service().with_timeout(PATIENCE))
        .collect();
    (nodes, services)
}

pub(crate) async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(PATIENCE, future).await.unwrap()
}

async fn next_key(watch: &mut Watch) -> String {
    String::from_utf8(soon(watch.next()).await.unwrap().change.key().into()).unwrap()
}

fn puts(keys: impl IntoIterator<Item = String>) -> TxnRequest {
    let put = |key: String| RequestOp {
        request: Some(Operation::Put(PutRequest {
            key: key.into(),
            prev_kv: true,
            ..PutRequest::default()
        })),
    };
    TxnRequest {
        success: keys.into_iter().map(put).collect(),
        ..TxnRequest::default()
    }
}

pub(crate) async fn queue_has(service: &Service, count: u64) {
    until("the queue has its length", async || {
        let queues = service.queues().await.unwrap().queues;
        (queues.iter().map(|it| it.count).sum::<u64>() == count).then_some(())
    })
    .await;
}

#[tokio::test]
async fn every_node_gives_the_same_typed_answers_and_errors() {
    let (nodes, services) = cluster(["ann", "bo", "cy"]).await;
    for (number, service) in (1..).zip(&services) {
        let revision = service.put("color", "red").await.unwrap();
        for reader in &services {
            let entry = reader.get("color").await.unwrap().unwrap();
            assert_eq!(
                (entry.mod_revision(), entry.fields().value),
                (revision, &b"red"[..])
            );
        }
        let once = Change::Txn(puts(["color".into()])).once(RequestId { series: 7, number });
        let done = service.change(once.clone()).await.unwrap();
        assert!(matches!(
            done.body,
            Body::Txn {
                succeeded: true,
                ..
            }
        ));
        for again in &services {
            assert_eq!(again.change(once.clone()).await.unwrap(), done);
        }
        assert_eq!(
            [service.delete("color").await, service.delete("color").await],
            [Ok(true), Ok(false)]
        );
        assert_eq!(
            service.revoke(7).await,
            Err(dui_kv::Error::LeaseNotFound.into())
        );
        assert_eq!(
            service.put("a", vec![0; 3 << 20]).await,
            Err(dui_kv::Error::TooLarge.into())
        );
        assert!(matches!(
            service.change(Change::Full(true)).await,
            Err(Error::Unsupported(_))
        ));
    }
    assert!(
        nodes
            .iter()
            .any(|node| node.handle().consistent().follower_reads() > 0)
    );
}

#[tokio::test]
async fn no_write_is_done_twice_and_a_watch_misses_none_while_leaders_change() {
    let (mut nodes, services) = cluster(["ann", "bo", "cy"]).await;
    let worker = &services[3];
    let mut watch = worker.watch("k").await.unwrap();
    let writing = join_all((0..8).map(async |writer| {
        let mut done = Vec::new();
        for key in (0..50).map(|number| format!("k{writer}-{number}")) {
            match services[2 + writer % 2].put(key.clone(), "").await {
                Ok(_) => done.push(key),
                Err(error) => assert!(error.may_be_done(), "{error}"),
            }
        }
        done
    }));
    let leaving = async {
        let first = next_key(&mut watch).await;
        nodes[0]
            .handle()
            .consistent()
            .hand_over(id(&nodes[1]).await)
            .await
            .unwrap();
        nodes.remove(0).stop().await;
        BTreeSet::from([first])
    };
    let (done, mut seen) = tokio::join!(writing, leaving);
    worker.put("k-last", "").await.unwrap();
    while !seen.contains("k-last") {
        assert!(
            seen.insert(next_key(&mut watch).await),
            "a change comes once"
        );
    }
    assert!(done.concat().iter().all(|key| seen.contains(key)));
    assert_eq!(worker.list("k").await.unwrap().0.len(), seen.len());
}

#[tokio::test]
async fn a_worker_gets_a_large_answer_only_as_fast_as_it_reads() {
    let (nodes, services) = cluster(["ann"]).await;
    let (leader, worker) = (nodes[0].handle(), &services[1]);
    try_join_all((0..24).map(|it| worker.put([b'k', it], vec![it; 1 << 20])))
        .await
        .unwrap();
    let all = RangeRequest {
        key: b"k".into(),
        range_end: b"l".into(),
        ..RangeRequest::default()
    };
    let unread = worker.read(all).await.unwrap().into_local().unwrap_err();
    let (entries, _) = worker.list("k").await.unwrap();
    assert!(
        entries
            .iter()
            .map(|it| it.fields().value)
            .eq((0..24).map(|it| vec![it; 1 << 20]))
    );
    assert!((1..1 << 20).contains(&leader.budget().used()));
    drop(unread);
    until("the leader lets go", async || {
        (leader.budget().used() == 0).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_watch_goes_on_after_a_revision_with_very_many_changes() {
    const KEYS: usize = 20_000;
    let (_nodes, services) = cluster(["ann"]).await;
    let batch = |first| services[0].txn(puts((first..first + 100).map(|it| format!("k{it:05}"))));
    try_join_all((0..KEYS).step_by(100).map(batch))
        .await
        .unwrap();
    let watches = try_join_all(services.iter().map(|it| it.watch("k")))
        .await
        .unwrap();
    let all = DeleteRangeRequest {
        key: b"k".into(),
        range_end: b"l".into(),
        prev_kv: false,
    };
    services[1].change(Change::Delete(all)).await.unwrap();
    services[1].put(format!("k{KEYS}"), "").await.unwrap();
    for mut watch in watches {
        for number in 0..=KEYS {
            assert_eq!(next_key(&mut watch).await, format!("k{number:05}"));
        }
    }
}

#[tokio::test]
async fn watches_spread_over_the_voters_and_equal_ones_share_a_stream() {
    let (mut nodes, services) = cluster(["ann", "bo", "cy"]).await;
    let request = WatchCreateRequest {
        key: "a".into(),
        ..WatchCreateRequest::default()
    };
    let open = async |worker: &Service| {
        let mut stream = worker.watch_stream(request.clone()).await.unwrap();
        (
            soon(stream.next()).await.unwrap().unwrap().header.member_id,
            stream,
        )
    };
    let (mut sources, mut watches) = (BTreeSet::new(), Vec::new());
    soon(async {
        while sources.len() < 3 {
            let worker = nodes[3].handle().played_worker([127, 0, 0, 1].into());
            let (voter, _first) = open(&worker).await;
            assert_eq!(
                open(&worker).await.0,
                member_id(id(&nodes[3]).await),
                "the worker answers itself"
            );
            if sources.insert(voter) {
                watches.extend(
                    try_join_all([worker.watch("k"), worker.watch("k")])
                        .await
                        .unwrap(),
                );
            }
        }
    })
    .await;
    // The watches are read one after the other, so each second one falls behind its twin.
    let keys = Vec::from_iter((0..8).map(|number| format!("k{number}")));
    for loses_follower in [false, true] {
        if loses_follower {
            nodes.remove(1).stop().await;
        }
        for key in &keys {
            services[0].put(&**key, vec![0; 100_000]).await.unwrap();
        }
        for watch in &mut watches {
            for key in &keys {
                assert_eq!(next_key(watch).await, *key);
            }
        }
    }
}

#[tokio::test]
async fn each_caller_gets_the_results_of_its_own_renewals() {
    let (_nodes, services) = cluster(["ann"]).await;
    let (leader, worker) = (&services[0], &services[1]);
    let lease = worker.grant(LONG).await.unwrap().id;
    let (few, many) = tokio::join!(
        leader.renew(vec![7, lease, 7]),
        worker.renew([lease, 7].repeat(RENEWALS_MAX / 2))
    );
    assert_eq!(few.unwrap().ttls, [0, 600, 0]);
    let gathered = try_join_all([lease, 7, 7, lease].map(|id| worker.renew(vec![id]))).await;
    assert_eq!(
        Vec::from_iter(gathered.unwrap().into_iter().flat_map(|it| it.ttls)),
        [600, 0, 0, 600]
    );
    assert!(many.unwrap().ttls == [600, 0].repeat(RENEWALS_MAX / 2));
    assert_eq!(
        worker.time_to_live(lease, false).await.unwrap().granted_ttl,
        600
    );
}

#[tokio::test]
async fn a_lock_passes_on_in_order_and_fences_its_former_holder() {
    let (_nodes, services) = cluster(["ann"]).await;
    let (leader, worker) = (&services[0], &services[1]);
    let first = worker.lock("door", LONG).await.unwrap();
    tokio::select! {
        _ = worker.lock("door", LONG) => panic!("two hold the lock"),
        () = queue_has(leader, 2) => {}
    }
    queue_has(leader, 1).await;
    first.put("owner", "first").await.unwrap();
    let breaking = async {
        queue_has(leader, 2).await;
        assert!(!first.is_lost());
        leader.delete(first.key()).await.unwrap();
    };
    let (second, ()) = tokio::join!(soon(leader.lock("door", LONG)), breaking);
    assert!(second.as_ref().unwrap().token() > first.token());
    soon(first.lost()).await;
    assert_eq!(first.put("owner", "late").await, Err(Error::LockLost));
    drop(second);
    queue_has(worker, 0).await;
}

#[tokio::test]
async fn a_lock_outlives_its_time_to_live_but_not_its_leader() {
    let (mut nodes, services) = cluster(["ann"]).await;
    let (worker, ttl) = (&services[1], Duration::from_secs(5));
    let lock = worker.lock("door", ttl).await.unwrap();
    let unrenewed = worker.grant(ttl).await.unwrap().id;
    until("a younger lease expires", async || {
        let leases = worker.leases().await.unwrap().leases;
        (!leases.contains(&unrenewed.into())).then_some(())
    })
    .await;
    assert!(!lock.is_lost() && lock.put("still", "mine").await.is_ok());
    nodes.remove(0).stop().await;
    let ((), read) = tokio::join!(soon(lock.lost()), worker.get("still"));
    assert!(matches!(read, Err(Error::NoLeader(_))), "{read:?}");
    assert_eq!(services[0].get("still").await, Err(Error::Stopped));
}

#[tokio::test]
async fn a_program_resigns_and_revokes_ahead_of_its_own_writes() {
    let (_nodes, services) = cluster(["ann"]).await;
    let leader = &services[0];
    let lease = leader.grant(LONG).await.unwrap().id;
    let mut campaign = Campaign::default();
    (campaign.name, campaign.lease) = ("vote".into(), lease);
    let place = leader.campaign(campaign).await.unwrap().place.unwrap();
    // Each write fills the leader's room. Nobody polls them again, so each keeps the turn that it gets.
    let write = || leader.put("large", vec![7; 1 << 20]).boxed();
    let mut writes = VecDeque::from([write(), write(), write(), write()]);
    assert!(writes.iter_mut().all(|it| it.now_or_never().is_none()));
    for mut urgent in [leader.resign(&place).boxed(), leader.revoke(lease).boxed()] {
        assert!((&mut urgent).now_or_never().is_none());
        writes.pop_front();
        soon(urgent).await.unwrap();
    }
}

#[tokio::test]
async fn an_observer_hears_each_leader_of_an_election() {
    let (_nodes, services) = cluster(["ann"]).await;
    let worker = &services[1];
    assert_eq!(worker.elected("chief").await.unwrap().leader(), None);
    let mut news = worker.observe("chief").await.unwrap();
    let will = worker.elect("chief", "will", LONG).await.unwrap();
    will.proclaim("will again").await.unwrap();
    let (_ann, ()) =
        tokio::try_join!(services[0].elect("chief", "ann", LONG), will.release()).unwrap();
    for value in ["will", "will again", "ann"] {
        let leader = soon(news.next()).await.unwrap().unwrap().leader().unwrap();
        assert_eq!(leader.fields().value, value.as_bytes());
    }
}
