//! Recovery: tests the commands that recover a cluster. An operator runs them after managers were
//! lost permanently.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::agreement::{agree, durable, id, leads, until};
use crate::town::{PATIENCE, Town, sees};
use dui_node::consensus::backup::Backup;
use dui_node::consensus::ids::ClusterId;
use dui_node::consensus::rpc::Operation;
use dui_node::core::{Acks, EntryKey, LeaderNews, MemberState};
use dui_node::{Node, Options, SharedWrite};

/// The delay before the recovery of a cluster begins. It gives the live managers time to elect a
/// leader.
const ELECTION: Duration = Duration::from_secs(3);

/// The names of the Raft groups in a manager's data directory.
pub(crate) fn groups(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir.join("raft")).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.collect()
}

/// Starts managers with these names, which create a cluster together.
async fn founded(town: &Town, dirs: &Path, names: &[&str]) -> (Vec<Node>, LeaderNews) {
    let mut nodes = Vec::new();
    for name in names {
        let options = durable(town, name, dirs, names.len() as u32);
        nodes.push(Node::start(options).await.unwrap());
    }
    let all: Vec<&Node> = nodes.iter().collect();
    let news = agree(&all, "all vote", |news| news.voters.len() == names.len()).await;
    for node in &all {
        // A manager can learn about the leader by gossip before its log contains all records. So
        // also wait until each manager has applied all records.
        seen(node, names.len()).await;
        until("it has all records", async || {
            let status = node.handle().group()?.status;
            let all = status.applied > 0 && status.applied == status.last;
            (all && status.committed == status.last).then_some(())
        })
        .await;
    }
    (nodes, news)
}

/// Waits until the newest view has this many members.
async fn seen(node: &Node, count: usize) {
    until("all are in the newest view", async || {
        (node.handle().views().members.len() == count).then_some(())
    })
    .await;
}

/// Returns a backup from the leader among these managers. Only the leader can make a backup.
async fn backup_of(nodes: &[&Node]) -> Backup {
    until("one of them leads", async || {
        for node in nodes {
            if let Ok(backup) = node.handle().backup().await {
                return Some(backup);
            }
        }
        None
    })
    .await
}

/// Stops a node, and deletes its data directory.
async fn destroy(node: Node, dir: &Path) {
    node.stop().await;
    fs::remove_dir_all(dir).unwrap();
}

#[tokio::test]
async fn after_a_majority_is_lost_for_good_the_last_one_founds_anew_with_what_it_had() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (mut nodes, _) = founded(&town, dirs.path(), &["ann", "bo", "cy"]).await;
    seen(&nodes[0], 3).await;
    let ann = id(&nodes[0]).await;
    let all: Vec<&Node> = nodes.iter().collect();
    let old = agree(&all, "one leads", |_| true).await;

    let cy = nodes.pop().unwrap();
    let healthy = cy.handle().recover_quorum(false).await.unwrap_err();
    assert_eq!(healthy.code, "has_quorum", "{healthy}");
    for (node, name) in nodes.into_iter().zip(["ann", "bo"]) {
        destroy(node, &dirs.path().join(name)).await;
        sees(&cy.handle(), name, MemberState::Failed).await;
    }

    let refounded = cy.handle().recover_quorum(false).await.unwrap();
    assert_eq!(refounded.origin.0, old.cluster_id);
    assert_ne!(refounded.cluster, refounded.origin);
    assert!(
        refounded.revision > old.revision + (1 << 16),
        "{refounded:?}"
    );
    let handle = cy.handle();
    let news = leads(&handle, "cy leads", |news| {
        news.cluster_id == refounded.cluster.0
    })
    .await;
    assert_eq!(news.voters, [id(&cy).await]);
    assert!(news.view >= old.view, "views go on: {news:?} after {old:?}");
    let kept = groups(&dirs.path().join("cy"));
    let aside = format!("{}.lost-", refounded.origin);
    assert!(kept.iter().any(|name| name.starts_with(&aside)), "{kept:?}");
    assert!(kept.contains(&refounded.cluster.to_string()), "{kept:?}");

    // New managers join the new cluster, and become voters.
    let di = Node::start(durable(&town, "di", dirs.path(), 3))
        .await
        .unwrap();
    let ed = Node::start(durable(&town, "ed", dirs.path(), 3))
        .await
        .unwrap();
    let all = [&cy, &di, &ed];
    let grown = agree(&all, "three vote", |news| news.voters.len() == 3).await;
    assert_eq!(grown.cluster_id, refounded.cluster.0);
    let backup = backup_of(&all).await;
    assert_eq!(backup.state.origins(), [refounded.origin]);
    let mut joined = backup.state.views().flat_map(|view| &view.joined);
    assert!(joined.any(|seen| seen.id == ann), "nothing is lost");

    // The new cluster also works without the manager that created it.
    cy.stop().await;
    let led_by = grown.leader;
    let after = agree(&[&di, &ed], "another leads", |news| news.leader != led_by).await;
    assert_eq!(after.cluster_id, refounded.cluster.0);
    // Restore the directory of the old cluster's Raft group. This simulates that Cy saved its
    // membership in the new cluster, and crashed immediately afterwards.
    let raft = dirs.path().join("cy/raft");
    let kept = groups(&dirs.path().join("cy"));
    let lost = kept.iter().find(|name| name.starts_with(&aside)).unwrap();
    fs::rename(raft.join(lost), raft.join(refounded.origin.to_string())).unwrap();
    let cy = Node::start(durable(&town, "cy", dirs.path(), 3))
        .await
        .unwrap();
    let back = agree(&[&cy, &di, &ed], "cy is back", |news| {
        news.voters.len() == 3
    })
    .await;
    assert_eq!(back.cluster_id, refounded.cluster.0);
    assert!(back.voters.contains(&id(&cy).await));
    let kept = groups(&dirs.path().join("cy"));
    assert!(!kept.contains(&refounded.origin.to_string()), "{kept:?}");
}

#[tokio::test]
async fn what_was_acknowledged_is_found_anew_though_the_last_one_had_not_heard_of_it() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (nodes, news) = founded(&town, dirs.path(), &["ann", "bo", "cy"]).await;
    let mut others = Vec::new();
    for (node, name) in nodes.iter().zip(["ann", "bo", "cy"]) {
        if id(node).await != news.leader {
            others.push((id(node).await, dirs.path().join(name), name));
        }
    }
    let (demoted, _, _) = others[0];
    let (_, disk, name) = others[1].clone();
    let demote = Operation::Demote(demoted);
    nodes[0].handle().operate(demote).await.unwrap();
    // Copy the data directory of one manager now. The test then destroys all managers and keeps
    // only this copy, so all later data is lost.
    let copy = dirs.path().join("copy");
    let copied = std::process::Command::new("cp")
        .arg("-r")
        .args([&disk, &copy])
        .status();
    assert!(copied.unwrap().success());
    for (node, name) in nodes.into_iter().zip(["ann", "bo", "cy"]) {
        destroy(node, &dirs.path().join(name)).await;
    }
    fs::rename(&copy, &disk).unwrap();

    let last = Node::start(durable(&town, name, dirs.path(), 3))
        .await
        .unwrap();
    let refounded = last.handle().recover_quorum(true).await.unwrap();
    let backup = backup_of(&[&last]).await;
    assert!(backup.state.demoted().contains(&demoted), "{refounded:?}");
}

#[tokio::test]
async fn a_backup_that_is_restored_twice_issues_no_token_again() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (mut nodes, _) = founded(&town, dirs.path(), &["ann"]).await;
    let mut copy = backup_of(&[&nodes[0]]).await;
    destroy(nodes.pop().unwrap(), &dirs.path().join("ann")).await;
    // The first iteration restores the original backup twice. The second iteration restores another
    // backup twice. That backup was made from a restored cluster.
    for _ in 0..2 {
        let (mut issued, mut later) = (0, copy.clone());
        for _ in 0..2 {
            let di = Node::start(durable(&town, "di", dirs.path(), 3))
                .await
                .unwrap();
            let restored = di.handle().restore(copy.clone()).await.unwrap();
            assert!(restored.revision > issued, "{restored:?} after {issued}");
            later = backup_of(&[&di]).await;
            issued = later.state.revision();
            destroy(di, &dirs.path().join("di")).await;
        }
        copy = later;
    }
}

#[tokio::test]
async fn who_comes_back_late_from_the_old_cluster_joins_the_new_one_as_a_new_node() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (mut nodes, _) = founded(&town, dirs.path(), &["ann", "bo", "cy"]).await;
    let cy = nodes.pop().unwrap();
    let bo = nodes.pop().unwrap();
    destroy(nodes.pop().unwrap(), &dirs.path().join("ann")).await;
    let old_bo = id(&bo).await;
    bo.stop().await;
    for name in ["ann", "bo"] {
        sees(&cy.handle(), name, MemberState::Failed).await;
    }
    let refounded = cy.handle().recover_quorum(false).await.unwrap();

    let bo = Node::start(durable(&town, "bo", dirs.path(), 3))
        .await
        .unwrap();
    assert_eq!(id(&bo).await, old_bo, "it does not know yet");
    let mark = dirs.path().join("bo/reset");
    until("bo has heard of it", async || mark.exists().then_some(())).await;
    bo.stop().await;
    let bo = Node::start(durable(&town, "bo", dirs.path(), 3))
        .await
        .unwrap();
    assert!(!mark.exists());
    let new_bo = id(&bo).await;
    assert_ne!(new_bo, old_bo);
    let di = Node::start(durable(&town, "di", dirs.path(), 3))
        .await
        .unwrap();
    let news = agree(&[&bo, &cy, &di], "bo votes", |news| {
        news.voters.contains(&new_bo) && news.voters.len() == 3
    })
    .await;
    assert_eq!(news.cluster_id, refounded.cluster.0);
}

#[tokio::test]
async fn a_healthy_cluster_is_left_alone_unless_forced() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (nodes, old) = founded(&town, dirs.path(), &["ann", "bo", "cy"]).await;
    for node in &nodes {
        let refused = node.handle().recover_quorum(false).await.unwrap_err();
        assert_eq!(refused.code, "has_quorum", "{refused}");
    }
    let all: Vec<&Node> = nodes.iter().collect();
    let still = agree(&all, "one leads", |_| true).await;
    assert_eq!(still.cluster_id, old.cluster_id);
    let forced = nodes[0].handle().recover_quorum(true).await.unwrap();
    assert_ne!(forced.cluster.0, old.cluster_id);
}

/// Creates a cluster of three managers, destroys one manager, and restarts a second one with an
/// unreadable log. So two of three managers are alive, but cannot elect a leader. If `blind_leader`
/// is `true`, the manager with the unreadable log is the former leader.
async fn half_blind(town: &Town, dirs: &Path, blind_leader: bool) -> (Node, Node, LeaderNews) {
    let names = ["ann", "bo", "cy"];
    let (nodes, _) = founded(town, dirs, &names).await;
    let all: Vec<&Node> = nodes.iter().collect();
    let old = agree(&all, "one leads", |_| true).await;
    let (mut leader, mut others) = (None, Vec::new());
    for (node, name) in nodes.into_iter().zip(names) {
        if id(&node).await == old.leader {
            leader = Some((node, name));
        } else {
            others.push((node, name));
        }
    }
    let (leader, other) = (leader.unwrap(), others.pop().unwrap());
    let (lost, lost_name) = others.pop().unwrap();
    let ((blind, name), (left, _)) = if blind_leader {
        (leader, other)
    } else {
        (other, leader)
    };
    // Stop `lost` and `blind` at the same time, so that no new leader can be elected between the
    // two stops.
    let lost_dir = dirs.join(lost_name);
    tokio::join!(destroy(lost, &lost_dir), blind.stop());
    let group = ClusterId(old.cluster_id).to_string();
    for file in fs::read_dir(dirs.join(name).join("raft").join(group)).unwrap() {
        let file = file.unwrap().path();
        let mut bytes = fs::read(&file).unwrap();
        bytes[0] ^= 1;
        fs::write(file, bytes).unwrap();
    }
    sees(&left.handle(), lost_name, MemberState::Failed).await;
    // Wait until the old process is marked as failed. Without this wait, the check for `Alive`
    // below could see the old process instead of the new process.
    sees(&left.handle(), name, MemberState::Failed).await;
    let blind = Node::start(durable(town, name, dirs, 3)).await.unwrap();
    sees(&left.handle(), name, MemberState::Alive).await;
    (blind, left, old)
}

/// Recovers the cluster that [`half_blind`] returns. The recovery must first wait for
/// `ELECTION`, so that the managers have time to elect a leader.
async fn found_anew_after_a_while(left: &Node, old: &LeaderNews) -> LeaderNews {
    let began = Instant::now();
    // Slow syncs stretch elections. The wait can then outlast one call, which ends as `busy`.
    let refounded = until("the wait for an election is over", async || {
        match left.handle().recover_quorum(false).await {
            Err(refused) if refused.code == "busy" => None,
            outcome => Some(outcome.unwrap()),
        }
    })
    .await;
    assert!(began.elapsed() >= ELECTION, "{:?}", began.elapsed());
    assert_eq!(refounded.origin.0, old.cluster_id);
    let own = id(left).await;
    let news = leads(&left.handle(), "it leads alone", |news| {
        news.voters == [own]
    })
    .await;
    assert_eq!(news.cluster_id, refounded.cluster.0);
    news
}

#[tokio::test]
async fn where_a_majority_lives_and_elects_nobody_the_operators_word_stands_after_a_while() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (blind, left, old) = half_blind(&town, dirs.path(), true).await;
    let refused = blind.handle().recover_quorum(true).await.unwrap_err();
    assert_eq!(refused.code, "no_copy", "{refused}");
    assert!(refused.why.contains("cannot be read now"), "{refused}");

    let anew = found_anew_after_a_while(&left, &old).await;
    // The manager with the unreadable log learns of the new cluster. Its old cluster no longer
    // works, so this manager resets itself.
    let this = blind.handle().this().await.unwrap();
    let name = this.member.name.as_str();
    let mark = dirs.path().join(name).join("reset");
    until("it has heard of it", async || mark.exists().then_some(())).await;
    blind.stop().await;
    let back = Node::start(durable(&town, name, dirs.path(), 3))
        .await
        .unwrap();
    let news = agree(&[&back, &left], "it has joined", |_| true).await;
    assert_eq!(news.cluster_id, anew.cluster_id);
}

#[tokio::test]
async fn a_leader_that_reaches_no_majority_is_no_reason_against_founding_anew() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (_blind, left, old) = half_blind(&town, dirs.path(), false).await;
    assert!(
        left.handle().group().unwrap().status.leads,
        "it believes so"
    );
    found_anew_after_a_while(&left, &old).await;
}

#[tokio::test]
async fn who_asks_during_an_election_hears_that_nothing_has_to_be_recovered() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (mut nodes, _) = founded(&town, dirs.path(), &["ann", "bo", "cy"]).await;
    let all: Vec<&Node> = nodes.iter().collect();
    let old = agree(&all, "one leads", |_| true).await;
    let mut place = 0;
    for (index, node) in nodes.iter().enumerate() {
        if id(node).await == old.leader {
            place = index;
        }
    }
    nodes.remove(place).stop().await;
    let refused = nodes[0].handle().recover_quorum(false).await.unwrap_err();
    assert_eq!(refused.code, "has_quorum", "{refused}");
    assert!(refused.why.contains("of the 3"), "{refused}");
    let all: Vec<&Node> = nodes.iter().collect();
    let after = agree(&all, "another leads", |news| news.leader != old.leader).await;
    assert_eq!(after.cluster_id, old.cluster_id);
}

#[tokio::test]
async fn the_only_voter_that_is_reset_leaves_its_cluster_to_the_other_one() {
    let (town, dirs) = (Town::new(), tempfile::tempdir().unwrap());
    let ann = Node::start(durable(&town, "ann", dirs.path(), 1))
        .await
        .unwrap();
    let before = leads(&ann.handle(), "ann leads alone", |_| true).await;
    let bo = Node::start(durable(&town, "bo", dirs.path(), 1))
        .await
        .unwrap();
    agree(&[&ann, &bo], "both know", |_| true).await;
    ann.handle().reset().await.unwrap();
    let own = id(&bo).await;
    let after = leads(&bo.handle(), "bo leads", |news| news.leader == own).await;
    assert_eq!(after.cluster_id, before.cluster_id, "nothing was lost");
}

#[tokio::test]
async fn a_reset_makes_a_new_node_at_the_next_start_and_entries_survive() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (nodes, _) = founded(&town, dirs.path(), &["ann"]).await;
    let ann = nodes.into_iter().next().unwrap();
    let old = id(&ann).await;
    let write = SharedWrite::Put {
        key: EntryKey::new("color").unwrap(),
        value: b"green".into(),
        content_type: None,
        ttl: None,
    };
    let handle = ann.handle();
    let written = handle.write(vec![write], Acks::Here, PATIENCE).await;
    written.unwrap().remove(0).unwrap();
    ann.handle().reset().await.unwrap();
    let refused = ann.handle().recover_quorum(true).await.unwrap_err();
    assert_eq!(refused.code, "not_done", "{refused}");
    ann.stop().await;

    let ann = Node::start(durable(&town, "ann", dirs.path(), 1))
        .await
        .unwrap();
    assert_ne!(id(&ann).await, old);
    leads(&ann.handle(), "it founds as a new one", |_| true).await;
    let entry = ann.handle().entry("color".into()).await.unwrap();
    assert!(entry.is_some(), "shared entries stay");
    let new = id(&ann).await;
    ann.stop().await;
    let ann = Node::start(durable(&town, "ann", dirs.path(), 1))
        .await
        .unwrap();
    assert_eq!(id(&ann).await, new, "once is enough");
}

#[tokio::test]
async fn a_backup_is_restored_by_an_empty_manager_alone() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (nodes, _) = founded(&town, dirs.path(), &["ann", "bo", "cy"]).await;
    seen(&nodes[0], 3).await;
    let all: Vec<&Node> = nodes.iter().collect();
    let copy = backup_of(&all).await;
    let old = agree(&all, "one leads", |_| true).await;
    let refused = [
        nodes[1].handle().may_restore().await.unwrap_err(),
        nodes[1].handle().restore(copy.clone()).await.unwrap_err(),
    ];
    assert!(refused.iter().all(|refused| refused.code == "has_cluster"));
    for (node, name) in nodes.into_iter().zip(["ann", "bo", "cy"]) {
        destroy(node, &dirs.path().join(name)).await;
    }

    let di = Node::start(durable(&town, "di", dirs.path(), 3))
        .await
        .unwrap();
    let foreign = Backup {
        name: "other".parse().unwrap(),
        ..copy.clone()
    };
    let refused = di.handle().restore(foreign).await.unwrap_err();
    assert_eq!(refused.code, "bad_backup");
    assert!(refused.why.contains("--cluster other"), "{refused}");
    assert!(di.handle().group().is_none(), "nothing was changed");

    di.handle().may_restore().await.unwrap();
    let restored = di.handle().restore(copy).await.unwrap();
    assert_eq!(restored.origin.0, old.cluster_id);
    assert!(restored.revision > restored.revision_before + (1 << 16));
    let ed = Node::start(durable(&town, "ed", dirs.path(), 3))
        .await
        .unwrap();
    let news = agree(&[&di, &ed], "both know", |news| {
        news.cluster_id == restored.cluster.0
    })
    .await;
    assert!(news.elected_at > old.elected_at);
}

#[tokio::test]
async fn who_founds_nothing_abandons_nothing_and_a_worker_recovers_nothing() {
    let town = Town::new();
    let dirs = tempfile::tempdir().unwrap();
    let (nodes, _) = founded(&town, dirs.path(), &["ann"]).await;
    let refused = nodes[0].handle().abandon_bootstrap().await.unwrap_err();
    assert_eq!(refused.code, "not_founding", "{refused}");
    let worker = Options {
        role: dui_node::core::Role::Worker,
        ..town.options("will")
    };
    let will = Node::start(worker).await.unwrap();
    let refused = will.handle().recover_quorum(false).await.unwrap_err();
    assert_eq!(refused.code, "not_a_manager");
    let refused = will.handle().abandon_bootstrap().await.unwrap_err();
    assert_eq!(refused.code, "not_a_manager");
    let refused = will.handle().reset().await.unwrap_err();
    assert_eq!(refused.code, "not_a_manager");
}
