//! Naming: tests which member a command selects if the user gives a name or an id prefix.

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::cluster::{Cluster, Node, eventually, stderr, stdout};
use crate::leading::json;

/// Starts two nodes with the name `bo`, and a third node that sees both. Then kills the first `bo`.
/// The second `bo` has a different address, because it starts while the first `bo` is still
/// running.
fn two_called_bo(story: &str) -> (Cluster, Node, Node, String) {
    let cluster = Cluster::new(story);
    let ann = cluster.start("ann", &[]);
    let mut old = cluster.start("bo", &[]);
    let new = cluster.start("bo", &[]);
    eventually("ann sees both", || {
        let members = ann.members();
        let alive = members
            .iter()
            .filter(|one| one["name"] == "bo" && one["state"] == "alive");
        (alive.count() == 2).then_some(())
    });
    old.signal(Signal::SIGKILL);
    old.ends();
    ann.sees("bo", "failed");
    let dead = old.field("id");
    (cluster, ann, new, dead)
}

#[test]
fn why_tells_of_the_live_one_and_names_the_dead_one() {
    let (_town, ann, new, dead) = two_called_bo("why");
    let told = json(&ann, &["why", "bo"]);
    assert_eq!(told["member"]["id"], new.field("id"));
    assert_eq!(told["namesakes"][0]["id"], dead);
    let text = stdout(&ann.ask(&["why", "bo"]));
    assert!(text.starts_with("bo is alive"), "{text}");
    assert!(text.contains(&format!("{dead}  failed")), "{text}");
    for id in [&dead[..], &dead[..8], &dead[..8].to_uppercase()] {
        let told = stdout(&ann.ask(&["why", id]));
        assert!(told.starts_with("bo is failed"), "{told}");
        assert!(!told.contains("other members"), "{told}");
    }
}

#[test]
fn forget_means_the_dead_one_and_a_live_one_only_by_force() {
    let (_town, ann, mut new, dead) = two_called_bo("forget-bo");
    let forgotten = json(&ann, &["forget", "bo"]);
    assert_eq!(forgotten["id"], dead);
    let refused = ann.ask(&["forget", "bo"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("force"), "{}", stderr(&refused));
    let refused = ann.ask(&["forget", &new.field("id")[..8]]);
    assert_eq!(refused.status.code(), Some(1), "{}", stdout(&refused));
    let forced = ann.ask(&["forget", "bo", "--force"]);
    assert!(forced.status.success(), "{}", stderr(&forced));
    assert_eq!(new.exit_code(), Some(78));
}

#[test]
fn managers_are_moved_and_demoted_by_a_name_that_a_dead_one_carries_too() {
    let (cluster, ann, new, _dead) = two_called_bo("seats");
    let live = new.field("id");
    let _cy = cluster.start("cy", &[]);
    eventually("ann, the new bo and cy vote", || {
        let managers = json(&ann, &["managers"]);
        let managers = managers["managers"].as_array().unwrap();
        let bo = managers.iter().find(|one| one["id"] == live.as_str());
        let votes = |one: &Value| one["part"] == "leader" || one["part"] == "voter";
        bo.is_some_and(votes).then_some(())
    });
    let moved = ann.ask(&["leader", "move", "bo"]);
    assert!(moved.status.success(), "{}", stderr(&moved));
    assert_eq!(json(&ann, &["leader"])["id"], live.as_str());
    let back = ann.ask(&["leader", "move", &ann.field("id")[..8]]);
    assert!(back.status.success(), "{}", stderr(&back));
    for command in ["demote", "promote"] {
        let done = json(&ann, &["managers", command, "bo"]);
        assert_eq!(done["id"], live.as_str(), "{command}");
        let done = json(&ann, &["managers", command, &live[..8]]);
        assert_eq!(done["id"], live.as_str(), "{command}");
    }
}

#[test]
fn what_is_still_ambiguous_is_listed_with_ids_that_work() {
    let cluster = Cluster::new("ambiguous");
    let ann = cluster.start("ann", &[]);
    let twins = ["bo", "bo"].map(|name| cluster.start(name, &[]));
    eventually("ann sees both", || (ann.members().len() == 3).then_some(()));
    for command in [
        &["why", "bo"][..],
        &["forget", "bo", "--force"],
        &["leader", "move", "bo"],
        &["managers", "demote", "bo"],
        &["managers", "promote", "bo"],
    ] {
        let refused = ann.ask(command);
        assert_eq!(refused.status.code(), Some(1), "{command:?}");
        let said = stderr(&refused);
        for twin in &twins {
            let (id, address) = (twin.field("id"), twin.field("address"));
            let listed = format!("{} ({address}, alive)", &id[..8]);
            assert!(said.contains(&listed), "{command:?}: {said}, not {listed}");
        }
    }
    for twin in &twins {
        let id = twin.field("id");
        assert_eq!(json(&ann, &["why", &id[..8]])["member"]["id"], id);
    }
}

#[test]
fn a_name_of_nobody_is_refused_and_an_empty_one_is_wrong_usage() {
    let cluster = Cluster::new("nobody");
    let ann = cluster.start("ann", &[]);
    for (name, said) in [
        ("bo", "no id has this prefix"),
        ("0000", "no id has this prefix"),
        ("abc", "4 digits"),
        (&"f".repeat(33), "no id has this prefix"),
        (&"f".repeat(10_000), "no id has this prefix"),
    ] {
        let refused = ann.ask(&["why", name]);
        assert_eq!(refused.status.code(), Some(1));
        assert!(stderr(&refused).contains(said), "{}", stderr(&refused));
    }
    // A complete id can be unknown because its node is no longer in the member list. So
    // `forget --force` accepts an unknown id. Without `--force`, the id is refused.
    let id = "f".repeat(32);
    let refused = ann.ask(&["forget", &id]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("force"), "{}", stderr(&refused));
    let forgotten = ann.ask(&["forget", &id, "--force"]);
    assert_eq!(stdout(&forgotten), format!("{id} is forgotten\n"));
    for command in [
        &["why"][..],
        &["forget"],
        &["leader", "move"],
        &["managers", "demote"],
    ] {
        let refused = ann.ask(&[command, &[""]].concat());
        assert_eq!(refused.status.code(), Some(2), "{command:?}");
    }
}
