//! Embedding: clusters in which some managers run inside this program, without the API.

use dui_node::{Options, Port};
use nix::sys::signal::Signal;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::cluster::{Cluster, Node, eventually, stderr, stdout};
use crate::locking::command;

/// Starts a node as the documentation shows, and waits until it knows a leader.
fn embed(runtime: &Runtime, cluster: &Cluster, name: &str) -> dui_node::Node {
    let (cluster, port) = cluster.flags();
    let options = Options {
        cluster: cluster.parse().unwrap(),
        name: Some(name.parse().unwrap()),
        peer_port: Port {
            number: 0,
            asked: true,
        },
        discovery_port: Port {
            number: port.parse().unwrap(),
            asked: true,
        },
        ..Options::default()
    };
    let node = runtime.block_on(dui_node::Node::start(options)).unwrap();
    eventually("a leader", || {
        runtime.block_on(node.handle().leader()).unwrap().leader
    });
    node
}

/// Runs a command once. It must succeed.
fn done(node: &Node, arguments: &[&str]) -> String {
    let output = command(&node.field("client"), arguments).output().unwrap();
    assert!(
        output.status.success(),
        "{arguments:?}: {}",
        stderr(&output)
    );
    stdout(&output)
}

fn leader(node: &Node) -> Value {
    eventually("a leader", || {
        let leader: Value = serde_json::from_slice(&node.ask(&["leader", "--json"]).stdout).ok()?;
        (leader["state"] == "led").then_some(leader)
    })
}

fn three_vote(runtime: &Runtime, node: &dui_node::Node) {
    eventually("three vote", || {
        let news = runtime.block_on(node.handle().leader()).unwrap().news?;
        let status = node.handle().group()?.status;
        (news.voters.len() == 3 && status.voters.len() == 3 && !status.is_changing()).then_some(())
    });
}

#[test]
fn a_cluster_that_an_embedded_node_has_created_serves_all_clients() {
    let (runtime, cluster) = (Runtime::new().unwrap(), Cluster::new("embedded"));
    let emma = embed(&runtime, &cluster, "emma");
    let mut nodes = ["ann", "bo"].map(|name| cluster.start(name, &[]));
    let worker = cluster.start("will", &["--role", "worker"]);
    let directory = tempfile::tempdir().unwrap();
    for node in [&worker, &nodes[0], &nodes[1]] {
        done(node, &["put", "k", "v", "--consistent"]);
        done(node, &["lock", "job", "--", "true"]);
        let file = directory.path().join(node.field("member"));
        done(node, &["backup", file.to_str().unwrap()]);
    }
    three_vote(&runtime, &emma);
    let refused = stderr(&worker.ask(&["leader", "move", "emma"]));
    assert!(refused.contains("serves no API"), "{refused}");

    let leads = &mut nodes[usize::from(leader(&worker)["name"] == "bo")];
    leads.signal(Signal::SIGTERM);
    leads.ends();
    assert_eq!(done(&worker, &["get", "k", "--consistent", "--stale"]), "v");
}

#[test]
fn the_only_manager_with_an_api_leads_and_gives_the_data_back_when_it_leaves() {
    let (runtime, cluster) = (Runtime::new().unwrap(), Cluster::new("heir"));
    let _emma = embed(&runtime, &cluster, "emma");
    let mut ann = cluster.start("ann", &[]);
    done(&ann, &["put", "k", "v", "--consistent"]);
    ann.signal(Signal::SIGTERM);
    ann.ends();
    let bo = cluster.start("bo", &[]);
    assert_eq!(done(&bo, &["get", "k", "--consistent"]), "v");
}

#[test]
fn embedded_managers_keep_their_leader_until_one_with_an_api_comes() {
    let (runtime, cluster) = (Runtime::new().unwrap(), Cluster::new("heirless"));
    let nodes = ["emma", "emil", "enzo"].map(|name| embed(&runtime, &cluster, name));
    let mut queries = nodes[1].handle().answer_queries(None);
    runtime.spawn(async move {
        while let Some(query) = queries.next().await {
            query.answer(b"http://anything".into());
        }
    });
    three_vote(&runtime, &nodes[0]);
    let worker = cluster.start("will", &["--role", "worker"]);
    let before = leader(&worker);
    done(&worker, &["put", "k", "v", "--consistent"]);
    assert_eq!(leader(&worker), before);
    let _ann = cluster.start("ann", &[]);
    eventually("another manager leads", || {
        (leader(&worker)["term"] != before["term"]).then_some(())
    });
    done(&worker, &["put", "k", "v", "--consistent"]);
}

#[test]
fn a_worker_names_the_cause_if_no_manager_has_an_api() {
    let (runtime, cluster) = (Runtime::new().unwrap(), Cluster::new("no-api"));
    let emma = embed(&runtime, &cluster, "emma");
    let worker = cluster.start("will", &["--role", "worker"]);
    eventually("the status names the cause", || {
        done(&worker, &["status"]).find("warning    leader_without_api on emma")
    });
    assert!(runtime.block_on(emma.handle().health()).unwrap().ready);
}
