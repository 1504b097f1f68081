//! Rotation: tests changes to the key files of running nodes.

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::cluster::{Cluster, Node, dui, eventually, output, stdout};

fn new_key() -> String {
    stdout(&output(dui().args(["keys", "generate"])))
}

fn write(path: &Path, text: &str) {
    std::fs::write(path, text).unwrap();
    std::fs::set_permissions(path, PermissionsExt::from_mode(0o600)).unwrap();
}

/// The key list of this node. Returns `None` until the node knows the keys of both members.
fn keys(node: &Node) -> Option<Value> {
    let list: Value = serde_json::from_slice(&node.ask(&["keys", "--json"]).stdout).unwrap();
    let members = list["members"].as_array().unwrap();
    let known = members.iter().all(|member| member["keys"].is_array());
    (members.len() == 2 && known).then_some(list)
}

/// Whether the field `what` is true for `key`. `list` is the output of `dui keys --json`, and
/// `what` is `may_be_first` or `may_be_removed`.
fn holds(list: &Value, what: &str, key: &Value) -> bool {
    let keys = list["keys"].as_array().unwrap();
    keys.iter().any(|it| it["key"] == *key && it[what] == true)
}

#[test]
fn a_cluster_changes_its_key_without_a_restart_and_keeps_it_when_a_file_is_bad() {
    let cluster = Cluster::new("rotate");
    let directory = tempfile::tempdir().unwrap();
    let (old, new) = (new_key(), new_key());
    let nodes = ["ann", "bo"].map(|name| {
        let path = directory.path().join(name);
        write(&path, &old);
        let run = cluster.run(&["--name", name, "--key-file", path.to_str().unwrap()]);
        (Node::start_without_terminal(&run), path)
    });
    let [(ann, file), (bo, _)] = &nodes;
    let list = eventually("both keys are known", || keys(ann));
    let old_key = &list["keys"][0]["key"];

    write(file, &format!("{old}half a ke"));
    ann.signal(Signal::SIGHUP);
    ann.says("keys_not_changed", |line| {
        line["reason"].to_string().contains("ann:2")
    });
    assert_eq!(keys(ann).unwrap()["keys"], list["keys"]);

    let change_to = |text: &str, count: usize| {
        for (node, path) in &nodes {
            write(path, text);
            node.signal(Signal::SIGHUP);
        }
        for (node, _) in &nodes {
            eventually("it has the keys of each member", || {
                keys(node).filter(|list| {
                    let members = list["members"].as_array().unwrap();
                    let first = &members[0]["keys"];
                    let same = members.iter().all(|member| member["keys"] == *first);
                    same && first.as_array().unwrap().len() == count
                })
            });
        }
        keys(ann).unwrap()
    };
    let added = change_to(&format!("{old}{new}"), 2);
    let new_key = &added["members"][0]["keys"][1];
    assert!(holds(&added, "may_be_first", new_key));
    assert!(!holds(&added, "may_be_removed", old_key));
    let swapped = eventually("the new key is first", || {
        let list = change_to(&format!("{new}{old}"), 2);
        holds(&list, "may_be_removed", old_key).then_some(list)
    });
    assert_eq!(swapped["members"][0]["keys"][0], *new_key);
    let removed = change_to(&new, 1);
    assert_eq!(removed["members"][1]["keys"][0], *new_key);
    for node in [ann, bo] {
        assert!(!node.said("member_failed") && !node.said("keys_out_of_step"));
    }
}

#[test]
fn a_link_that_leads_to_another_file_is_noticed_without_a_signal() {
    let cluster = Cluster::new("relink");
    let directory = tempfile::tempdir().unwrap();
    let [link, next, old, new] =
        ["key", "next", "old", "new"].map(|name| directory.path().join(name));
    write(&old, &new_key());
    write(
        &new,
        &format!("{}{}", std::fs::read_to_string(&old).unwrap(), new_key()),
    );
    symlink(&old, &link).unwrap();
    let ann = cluster.start("ann", &["--key-file", link.to_str().unwrap()]);
    // Replace the symbolic link atomically, as Kubernetes does when it updates a secret.
    symlink(&new, &next).unwrap();
    std::fs::rename(&next, &link).unwrap();
    ann.says("keys_changed", |line| {
        line["keys"]
            .as_str()
            .is_some_and(|keys| keys.split(", ").count() == 2)
    });
}
