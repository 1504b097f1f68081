//! Managers' key: a node with only a worker's files cannot act as a manager, and a running cluster
//! can adopt and rotate the key.

use dui_node::consensus::ids::ClusterId;
use dui_node::consensus::rpc::{Operation, Request, Response};
use dui_node::consistent::Tunnel;
use dui_node::core::wire::{Body, Packet, Rumor, RumorId, Subject};
use dui_node::core::{
    Key, Keyring, LeaderNews, ManagersKeyError, ManagersKeys, MemberState, MessageCounter, Role,
    RunId, Unsigned,
};
use dui_node::kv::Level;
use dui_node::{HandleError, Node, Options, StartError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::agreement::{agree, until};
use crate::intruder::Intruder;
use crate::town::{PATIENCE, Town, sees};

fn cluster_key() -> Key {
    Key::from_slice(&[7; 32]).unwrap()
}

/// The file for a node with this role. Each of `seeds` stands for one key.
fn file(role: Role, seeds: &[u8], rest: &str) -> ManagersKeys {
    let line = |seed: &u8| ManagersKeys::private_line(&[*seed; 32]).to_string();
    let keys = ManagersKeys::parse(&(seeds.iter().map(line).collect::<String>() + rest)).unwrap();
    match role {
        Role::Manager => keys,
        Role::Worker => ManagersKeys::parse(&keys.public_text()).unwrap(),
    }
}

fn options(town: &Town, name: &str, role: Role) -> Options {
    Options {
        role,
        keys: Keyring::new(vec![cluster_key()]).unwrap(),
        ..town.options(name)
    }
}

/// Starts three managers and a worker. The leader comes first, and the worker last.
async fn cluster(town: &Town, rest: &str) -> ([Node; 4], LeaderNews) {
    let mut nodes = Vec::new();
    for name in ["ann", "bo", "cy", "will"] {
        let role = if name == "will" {
            Role::Worker
        } else {
            Role::Manager
        };
        let node = Node::start_with(options(town, name, role), file(role, &[1], rest));
        let node = node.await.unwrap();
        // The worker writes without a token.
        node.handle().set_forwarded_role(Level::Write);
        nodes.push(node);
    }
    let all = Vec::from_iter(&nodes);
    let news = agree(&all, "three vote", |news| news.voters.len() == 3).await;
    nodes.sort_by_key(|node| node.member().id != news.leader);
    (nodes.try_into().unwrap(), news)
}

async fn refused(node: &Node, what: Unsigned) -> u64 {
    let counts = node.handle().proofs_refused().await.unwrap();
    counts.into_iter().find(|it| it.0 == what).unwrap().1
}

async fn counts(node: &Node, what: Unsigned) {
    let counted = async || (refused(node, what).await > 0).then_some(());
    until(what.as_str(), counted).await;
}

async fn writes(node: &Node) {
    let service = node.handle().service().with_timeout(PATIENCE);
    service.put("key", "value").await.unwrap();
}

/// Returns the ends of a tunnel: first that of `from`, then that of `to`.
async fn tunnel(from: &Node, to: &Node) -> (Tunnel, Tunnel) {
    let (opener, acceptor) = (from.handle().consistent(), to.handle().consistent());
    let both = async { tokio::join!(acceptor.accept(), opener.connect(to.member().id)) };
    let (accepted, opened) = timeout(PATIENCE, both).await.unwrap();
    (opened.unwrap(), accepted.unwrap())
}

async fn carries((opened, accepted): &mut (Tunnel, Tunnel)) -> bool {
    let sent = opened.write_u8(7).await.and(opened.flush().await);
    sent.is_ok() && timeout(PATIENCE, accepted.read_u8()).await.unwrap().is_ok()
}

async fn ends(tunnel: &mut (Tunnel, Tunnel)) {
    until("the tunnel ends", async || {
        (!carries(tunnel).await).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_node_with_only_a_workers_files_is_refused_and_the_cluster_keeps_writing() {
    let town = Town::new();
    let ([leader, voter, third, will], before) = cluster(&town, "").await;
    let (cluster, victim, thief) = (
        ClusterId(before.cluster_id),
        voter.member(),
        will.member().id,
    );

    // As a manager, it starts only if it gives up the demand, which binds nobody else.
    let as_manager = || options(&town, "mallory", Role::Manager);
    let honest = Node::start_with(as_manager(), file(Role::Worker, &[1], "")).await;
    let lacks = ManagersKeyError::PublicOnManager;
    assert!(matches!(honest, Err(StartError::ManagersKey(why)) if why == lacks));
    let mallory = Node::start(as_manager()).await.unwrap();
    counts(&leader, Unsigned::Record).await;

    let demote = Operation::Demote(victim.id);
    assert_eq!(
        will.handle().operate(demote).await.unwrap_err().code,
        "not_a_manager"
    );
    let forgotten = will.handle().forget(victim.id, true).await;
    assert_eq!(forgotten, Err(HandleError::NoManagersKey));

    // In the name of a voter, it asks for a vote in term 100, and for more.
    let mut intruder = Intruder::connect(&leader, &cluster_key()).await;
    let recorded = intruder.hello(victim.id, &[]).await.unwrap();
    let (of, by) = (before.cluster_id.to_be_bytes(), victim.id.to_bytes());
    let vote = [
        &[0x0a, 16][..],
        &of,
        &[0x1a, 22, 0x0a, 20, 0x08, 100, 0x12, 16],
        &by,
    ]
    .concat();
    assert!(dui_raft::rpc::Call::decode(&vote).unwrap().is_some());
    let operate = Request::Operate(cluster, demote).encode();
    for call in [vote, operate, Request::Backup(cluster).encode()] {
        let earlier = refused(&leader, Unsigned::Call).await;
        let answer = Response::decode(&intruder.call(&call).await).unwrap();
        assert!(matches!(&answer, Response::Refused { code, .. } if code == "not_a_manager"));
        assert!(refused(&leader, Unsigned::Call).await > earlier);
    }
    let views = intruder.call(&Request::Views(cluster, 0).encode()).await;
    assert!(matches!(Response::decode(&views), Ok(Response::Views(_))));

    // It has recorded the leader's proof, and shows it to a voter.
    let mut intruder = Intruder::connect(&voter, &cluster_key()).await;
    assert_eq!(intruder.hello(before.leader, &recorded).await, None);
    assert_eq!(refused(&voter, Unsigned::Signature).await, 1);

    let incarnation = victim.incarnation.next().next();
    let subject = Subject {
        id: victim.id,
        incarnation,
    };
    let usurped = LeaderNews {
        revision: before.revision + 50,
        leader: thief,
        ..before.clone()
    };
    let mut packet = Packet::new(mallory.member().id);
    let lies = [
        Body::Forget(subject),
        Body::Left(subject),
        Body::Leader(usurped),
    ];
    for (counter, body) in (1..).map(MessageCounter).zip(lies) {
        let id = RumorId {
            origin: victim.id,
            run: RunId(1),
            counter,
        };
        packet.rumors.push(Rumor { id, body });
    }
    let all = [&leader, &voter, &third, &will];
    for node in all {
        let mut intruder = Intruder::connect(node, &cluster_key()).await;
        intruder.gossip(&packet).await;
        for what in [Unsigned::Forget, Unsigned::Leave, Unsigned::News] {
            counts(node, what).await;
        }
        writes(node).await;
        sees(&node.handle(), victim.name.as_str(), MemberState::Alive).await;
        let members = node.handle().members().await.unwrap();
        assert!(members.iter().all(|it| it.id != mallory.member().id));
    }

    // No token is sent to it.
    let opened = third.handle().consistent().connect(thief).await;
    assert!(opened.unwrap_err().contains("has not proven"));
    assert_eq!(refused(&third, Unsigned::Callee).await, 1);

    let after = agree(&all, "they still agree", |_| true).await;
    assert!(
        after.voters == before.voters && after.term < 100,
        "{after:?}"
    );
    assert!(leader.handle().group().unwrap().status.learners.is_empty());
}

#[tokio::test]
async fn a_new_leader_follows_a_crash_and_a_manager_can_forget_the_old_one() {
    let town = Town::new();
    let ([leader, voter, third, will], before) = cluster(&town, "").await;
    leader.stop().await;
    agree(&[&voter, &third, &will], "another leads", |news| {
        news.leader != before.leader
    })
    .await;
    writes(&will).await;
    voter.handle().forget(before.leader, true).await.unwrap();
    until("the worker has forgotten it", async || {
        (will.handle().members().await.unwrap().len() == 3).then_some(())
    })
    .await;
}

#[tokio::test]
async fn managers_with_disks_create_a_cluster_and_keep_it_under_a_new_key_after_a_loss() {
    let (town, dir) = (Town::new(), tempfile::tempdir().unwrap());
    let mut clusters = Vec::new();
    for seed in [1, 2] {
        let mut nodes = Vec::new();
        for name in ["ann", "bo", "cy"] {
            let options = Options {
                expect: Some(3),
                data_dir: Some(dir.path().join(name)),
                ..options(&town, name, Role::Manager)
            };
            nodes.push(
                Node::start_with(options, file(Role::Manager, &[seed], ""))
                    .await
                    .unwrap(),
            );
        }
        let news = agree(&Vec::from_iter(&nodes), "three vote", |news| {
            news.voters.len() == 3
        })
        .await;
        clusters.push(news.cluster_id);
        for node in &nodes {
            writes(node).await;
        }
        for node in nodes {
            node.stop().await;
        }
    }
    assert_eq!(clusters[0], clusters[1]);
}

#[tokio::test]
async fn streams_outlast_the_demand_if_they_meet_it_and_end_with_their_key() {
    let town = Town::new();
    let (nodes, before) = cluster(&town, ManagersKeys::OPTIONAL).await;
    let [leader, voter, _, will] = &nodes;
    let step = async |seeds: &[u8]| {
        for node in &nodes {
            let keys = file(node.member().role, seeds, "");
            node.handle().replace_managers_keys(keys).await.unwrap();
            writes(will).await;
        }
    };
    let mut upward = tunnel(will, leader).await;
    let mut downward = tunnel(leader, will).await;
    let mut between = tunnel(voter, leader).await;
    let managers = |(opened, accepted): &(Tunnel, Tunnel)| {
        (accepted.peer_is_manager(), opened.peer_is_manager())
    };
    assert_eq!(
        [&upward, &downward, &between].map(managers),
        [(false, true), (true, false), (true, true)]
    );
    assert!(carries(&mut downward).await && !will.handle().demands_proof());

    step(&[1]).await;
    assert!(will.handle().demands_proof() && !will.handle().holds_managers_key());
    ends(&mut downward).await;
    step(&[1, 2]).await;
    step(&[2, 1]).await;
    assert!(carries(&mut upward).await && carries(&mut between).await);
    let mut renewed = tunnel(voter, leader).await;
    for node in &nodes {
        let keys = file(node.member().role, &[2], "");
        node.handle().replace_managers_keys(keys).await.unwrap();
    }
    ends(&mut upward).await;
    ends(&mut between).await;
    assert!(carries(&mut renewed).await);
    writes(will).await;

    let swapped = will
        .handle()
        .replace_managers_keys(file(Role::Manager, &[2], ""))
        .await;
    assert_eq!(swapped, Err(ManagersKeyError::PrivateOnWorker.into()));
    let after = agree(&Vec::from_iter(&nodes), "they still agree", |_| true).await;
    assert_eq!(after.voters, before.voters);
    for node in &nodes {
        let counts = node.handle().proofs_refused().await.unwrap();
        assert!(counts.iter().all(|(_, count)| *count == 0), "{counts:?}");
    }
}
