//! Consistent entries: tests conditions, transactions, leases and watches with the real binary.

use std::io::{BufRead, BufReader, Write};
use std::process::{Output, Stdio};

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::cluster::{Cluster, Node, dui, eventually, stderr, stdout};

/// Runs a command that must succeed, and returns its output.
pub(crate) fn done(node: &Node, arguments: &[&str]) -> String {
    let output = node.ask(arguments);
    assert!(
        output.status.success(),
        "{arguments:?}: {}",
        stderr(&output)
    );
    stdout(&output)
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

/// Starts a node, and waits until it knows a leader.
pub(crate) fn start(cluster: &Cluster, name: &str) -> Node {
    let node = cluster.start(name, &[]);
    eventually("there is a leader", || {
        node.ask(&["leader"]).status.success().then_some(())
    });
    node
}

pub(crate) fn txn(node: &Node, text: &str) -> Output {
    piped(node, &["txn"], text.as_bytes())
}

/// Runs a command with this input.
pub(crate) fn piped(node: &Node, arguments: &[&str], input: &[u8]) -> Output {
    let mut command = dui();
    command
        .args(arguments)
        .args(["--addr", &node.field("client")]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(input).unwrap();
    drop(stdin);
    child.wait_with_output().unwrap()
}

#[test]
fn one_of_two_takes_a_job_and_the_other_learns_of_it() {
    let cluster = Cluster::new("agreed");
    let ann = start(&cluster, "ann");
    let bo = start(&cluster, "bo");
    let taken = done(&ann, &["put", "job", "ann", "--consistent", "--if-absent"]);
    assert!(taken.starts_with("job put at revision "), "{taken}");
    let late = bo.ask(&["put", "job", "bo", "--consistent", "--if-absent"]);
    assert_eq!(late.status.code(), Some(1));
    assert!(stderr(&late).contains("is not met"), "{}", stderr(&late));
    assert_eq!(done(&bo, &["get", "job", "--consistent"]), "ann");
    // Without `--consistent`, `get` looks for a shared entry, and there is none with this key.
    let shared = bo.ask(&["get", "job"]);
    assert_eq!(shared.status.code(), Some(1));
    eventually("the message has a hint", || {
        let told = stderr(&bo.ask(&["get", "job"]));
        told.contains("add --consistent").then_some(())
    });
    assert!(!stderr(&bo.ask(&["get", "other"])).contains("--consistent"));

    let entry = json(&done(&bo, &["get", "job", "--consistent", "--json"]));
    let revision = entry["revision"].to_string();
    let next = [
        "put",
        "job",
        "bo",
        "--consistent",
        "--if-revision",
        &revision,
    ];
    done(&bo, &next);
    assert_eq!(ann.ask(&next).status.code(), Some(1));
    let old = ["get", "job", "--consistent", "--rev", &revision];
    assert_eq!(done(&ann, &old), "ann");
    let listed = done(&ann, &["list", "--consistent"]);
    assert!(listed.contains("job  bo     2"), "{listed}");
    assert_eq!(
        done(&ann, &["delete", "--prefix", "jo", "--consistent"]),
        "1 entry deleted\n"
    );
}

#[test]
fn no_part_of_a_transaction_is_done_if_its_text_is_too_long() {
    let cluster = Cluster::new("long-txn");
    let ann = start(&cluster, "ann");
    let text = format!("\nput a 1{}\nput b 2\n", " ".repeat(16 << 20));
    let refused = txn(&ann, &text);
    assert_eq!(refused.status.code(), Some(2));
    assert!(stderr(&refused).contains("16 MiB"), "{}", stderr(&refused));
    assert!(!ann.ask(&["get", "a", "--consistent"]).status.success());
}

#[test]
fn a_file_for_etcdctl_is_a_transaction() {
    let cluster = Cluster::new("txn");
    let ann = start(&cluster, "ann");
    let take = "version(\"job\") = \"0\"\n\nput job ann\nput count 1\n\nget job\n\n";
    let first = txn(&ann, take);
    assert!(first.status.success(), "{}", stderr(&first));
    let second = txn(&ann, take);
    assert_eq!(second.status.code(), Some(1));
    assert!(stdout(&second).contains("job  ann"), "{}", stdout(&second));
    let entries = [["get", "job"], ["get", "count"]].map(|get| {
        let get = [&get[..], &["--consistent", "--json"]].concat();
        json(&done(&ann, &get))["revision"].clone()
    });
    assert_eq!(entries[0], entries[1], "one revision");
    let bad = txn(&ann, "age(\"job\") = \"0\"\n");
    assert_eq!(bad.status.code(), Some(2));
    assert!(stderr(&bad).contains("line 1"), "{}", stderr(&bad));
    for invalid in [
        r#"{"success": [{"op": "put", "key": "a"}]}"#,
        "\nput a 1\nput a 2\n",
    ] {
        let refused = txn(&ann, invalid);
        assert_eq!(refused.status.code(), Some(2), "{}", stderr(&refused));
    }
}

#[test]
fn a_transaction_has_the_ranges_and_flags_of_etcdctl() {
    let cluster = Cluster::new("ranges");
    let ann = start(&cluster, "ann");
    let results = |text: &str| {
        let output = txn(&ann, text);
        assert!(output.status.success(), "{text}: {}", stderr(&output));
        let lines: Vec<_> = stdout(&output).lines().skip(1).map(String::from).collect();
        lines.join(", ")
    };
    results("\u{feff}\r\nput a -- -5\r\nput b 2\r\nput b2 3\r\nput z 4\r\n");
    for (operations, expected) in [
        ("get a", "a  -5"),
        ("get b z", "b  2, b2  3"),
        ("get b --from-key --count-only", "3 found"),
        (
            "get '' --prefix --order=DESCEND --limit=1",
            "z  4, … there are more entries",
        ),
        ("put a 6 --prev-kv\nget a", "a  -5, a  6"),
        ("del b --prefix=true", "2 deleted"),
        ("del y --from-key --prev-kv", "z  4, 1 deleted"),
    ] {
        let text = format!("ver(\"a\") > \"0\"\n\n{operations}\n");
        assert_eq!(results(&text), expected, "{operations}");
    }
    let other = txn(&ann, "val(\"a\") != \"6\"\n\n\nget a b # all\n");
    assert_eq!(other.status.code(), Some(1));
    assert!(stdout(&other).ends_with("\na  6\n"), "{}", stdout(&other));
    assert!(stderr(&other).contains("the end of line 4 is ignored"));
    let empty = txn(&ann, "");
    assert_eq!(empty.status.code(), Some(2));
    assert!(stderr(&empty).contains("is empty"), "{}", stderr(&empty));
}

#[test]
fn an_entry_lives_as_long_as_its_lease_is_renewed() {
    let cluster = Cluster::new("leases");
    let ann = start(&cluster, "ann");
    let granted = json(&done(&ann, &["lease", "grant", "2s", "--json"]));
    let id = granted["id"].as_str().unwrap();
    done(&ann, &["put", "lock", "ann", "--consistent", "--lease", id]);
    assert_eq!(done(&ann, &["lease", "list"]), format!("{id}\n"));
    let mut keeper = dui()
        .args(["lease", "keep-alive", id, "--addr", &ann.field("client")])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    // `keep-alive` prints one line per renewal. Wait for five renewals, which take longer than the
    // TTL of the lease. The entry must still exist afterwards.
    let lines = BufReader::new(keeper.stdout.take().unwrap()).lines();
    let renewed: Vec<String> = lines.take(5).map(Result::unwrap).collect();
    assert_eq!(renewed.len(), 5);
    assert_eq!(done(&ann, &["get", "lock", "--consistent"]), "ann");
    keeper.kill().unwrap();
    keeper.wait().unwrap();
    eventually("the entry ends with its lease", || {
        let get = ann.ask(&["get", "lock", "--consistent"]);
        (get.status.code() == Some(1)).then_some(())
    });
    let late = ann.ask(&["lease", "keep-alive", id]);
    assert!(stderr(&late).contains("no such lease"), "{}", stderr(&late));
}

/// The test kills the node to which the watch is connected. The watch must continue on another
/// node, and must not miss a change.
#[test]
fn a_watch_shows_each_change_once_through_the_loss_of_a_node() {
    let cluster = Cluster::new("agreed-watch");
    let nodes = ["ann", "bo", "cy"].map(|name| start(&cluster, name));
    eventually("all vote", || {
        let managers = json(&done(&nodes[0], &["managers", "--json"]));
        let managers = managers["managers"].as_array().unwrap().clone();
        let votes = |it: &Value| it["part"] == "leader" || it["part"] == "voter";
        (managers.iter().filter(|it| votes(it)).count() == 3).then_some(())
    });
    let [mut ann, bo, cy] = nodes;
    let addresses = [&ann, &bo, &cy].map(|node| node.field("client")).join(",");
    let mut watch = dui()
        .args([
            "watch",
            "--consistent",
            "n/",
            "--json",
            "--addr",
            &addresses,
        ])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut next = || json(&lines.next().unwrap().unwrap());
    assert_eq!(next()["event"], "progress");
    for number in 0..40 {
        if number == 20 {
            ann.signal(Signal::SIGKILL);
            ann.ends();
        }
        let number = number.to_string();
        let put = ["put", "n/1", &number, "--consistent", "--addr", &addresses];
        let put = dui().args(put).output().unwrap();
        assert!(put.status.success(), "{number}: {}", stderr(&put));
        let told = next();
        assert_eq!(told["event"], "consistent_changed", "{told}");
        assert_eq!(told["data"]["entry"]["value"], number, "{told}");
    }
    watch.kill().unwrap();
    watch.wait().unwrap();
}
