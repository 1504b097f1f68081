//! Migrating: tests that `dui migrate` copies entries to another cluster while programs continue to
//! write. These tests need no etcd. They use two dui clusters, because dui also serves the API of
//! etcd.

use std::io::{self, BufRead, BufReader, Lines, Read};
use std::process::{Child, ChildStdout, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::cluster::{Cluster, Node, dui, eventually, stderr, stdout};

/// Starts a node, and waits until it knows a leader.
fn start(cluster: &Cluster, name: &str) -> Node {
    let node = cluster.start(name, &[]);
    eventually("there is a leader", || {
        node.ask(&["leader"]).status.success().then_some(())
    });
    node
}

fn put(node: &Node, key: &str, value: &str) {
    let put = node.ask(&["put", key, value, "--consistent"]);
    assert!(put.status.success(), "{}", stderr(&put));
}

fn listed(node: &Node) -> String {
    stdout(&node.ask(&["list", "--consistent", "--json"]))
}

/// All entries, as pairs of a key and a value.
fn entries(node: &Node) -> Vec<(String, String)> {
    let listed = listed(node);
    let entry = |line: &str| {
        let entry: Value = serde_json::from_str(line).unwrap();
        let text = |name: &str| entry[name].as_str().unwrap().to_owned();
        (text("key"), text("value"))
    };
    listed.lines().map(entry).collect()
}

/// A running `dui migrate`. It is killed when the test ends.
struct Migration {
    child: Child,
    /// The stdout of `dui migrate`. `None` after the test has closed this pipe.
    lines: Option<Lines<BufReader<ChildStdout>>>,
}

impl Migration {
    fn start(etcd: &Node, node: &Node, flags: &[&str]) -> Self {
        let mut command = dui();
        command
            .args(["migrate", "etcd", &etcd.field("client"), "--json"])
            .args(["--addr", &node.field("client")])
            .args(flags);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let lines = Some(BufReader::new(child.stdout.take().unwrap()).lines());
        Self { child, lines }
    }

    /// Reads the next report, and checks that its phase is `phase`.
    fn reports(&mut self, phase: &str) -> Value {
        let line = self.lines.as_mut().unwrap().next().unwrap_or_else(|| {
            let mut why = String::new();
            let mut stderr = self.child.stderr.take().unwrap();
            stderr.read_to_string(&mut why).unwrap();
            panic!("it has ended instead of {phase}: {why}");
        });
        let report: Value = serde_json::from_str(&line.unwrap()).unwrap();
        assert_eq!(report["phase"], phase, "{report}");
        report
    }

    fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).unwrap();
        kill(Pid::from_raw(pid), signal).unwrap();
    }

    /// Waits until the command ends, and returns its exit code.
    fn exit_code(&mut self) -> Option<i32> {
        eventually("it ends", || self.child.try_wait().unwrap()).code()
    }

    /// Sends SIGTERM, so that `dui migrate` copies the last changes and exits. Returns the last
    /// report.
    fn end(mut self) -> Value {
        self.signal(Signal::SIGTERM);
        self.reports("moved");
        let equal = self.reports("equal");
        assert!(self.child.wait().unwrap().success());
        equal
    }
}

impl Drop for Migration {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn entries_follow_to_the_other_side_and_back_also_after_an_interruption() {
    let (old, new) = (Cluster::new("old"), Cluster::new("new"));
    let (old, new) = (start(&old, "ann"), start(&new, "bo"));
    for number in 0..200 {
        put(&old, &format!("a/{number}"), "1");
    }
    let lease = stdout(&old.ask(&["lease", "grant", "1h", "--json"]));
    let lease: Value = serde_json::from_str(&lease).unwrap();
    let lease = lease["id"].as_str().unwrap();
    let leased = old.ask(&["put", "brief", "1", "--consistent", "--lease", lease]);
    assert!(leased.status.success(), "{}", stderr(&leased));

    let mut migration = Migration::start(&old, &new, &[]);
    assert_eq!(migration.reports("copied")["keys"], 200);
    migration.reports("follows");
    put(&old, "a/7", "2");
    eventually("a change follows", || {
        (stdout(&new.ask(&["get", "a/7", "--consistent"])) == "2").then_some(())
    });
    migration.signal(Signal::SIGKILL);
    drop(migration);
    put(&old, "a/8", "3");
    let deleted = stdout(&old.ask(&["delete", "a/9", "--consistent", "--json"]));
    let deleted: Value = serde_json::from_str(&deleted).unwrap();

    // Start the migration again. It resumes without a new full copy, and prints `follows` when it
    // has copied all missed changes.
    let mut migration = Migration::start(&old, &new, &[]);
    let follows = migration.reports("follows");
    assert_eq!(follows["revision"], deleted["revision"]);
    put(&old, "b", "4");
    let there = migration.end();
    assert_eq!(there["keys"], 201);
    assert_eq!(
        listed(&new),
        listed(&old),
        "with revisions, versions and leases"
    );
    let leases = stdout(&new.ask(&["lease", "list", "--json"]));
    assert!(leases.contains(lease), "{leases}");
    let next = stdout(&new.ask(&["put", "b", "4", "--consistent", "--json"]));
    let next = serde_json::from_str::<Value>(&next).unwrap()["revision"].as_u64();
    assert!(next > deleted["revision"].as_u64() && next < Some(10_u64.pow(14)));

    let refused = Migration::start(&old, &new, &["--back"])
        .child
        .wait()
        .unwrap();
    assert_eq!(refused.code(), Some(1), "it has entries that would be lost");
    put(&new, "b", "5");
    let mut migration = Migration::start(&old, &new, &["--back", "--replace"]);
    // The key with the lease is removed, and copied again at the end.
    assert_eq!(migration.reports("copied")["changed"], 2);
    migration.reports("follows");
    let mut warnings = migration.child.stderr.take().unwrap();
    let back = migration.end();
    let warnings = io::read_to_string(&mut warnings).unwrap();
    let count = warnings.matches("fencing tokens go back").count();
    assert_eq!(count, 2, "at the start and at the end: {warnings}");
    assert_eq!(back["keys"], 201);
    assert_ne!(back["hash"], there["hash"]);
    assert!(entries(&old).contains(&("b".into(), "5".into())));
}

#[test]
fn a_migration_that_was_stopped_takes_back_nothing_that_has_happened_since() {
    let (old, new) = (Cluster::new("stale"), Cluster::new("fresh"));
    let (old, new) = (start(&old, "ann"), start(&new, "bo"));
    put(&old, "a", "1");
    let mut stopped = Migration::start(&old, &new, &[]);
    stopped.reports("copied");
    stopped.reports("follows");
    stopped.signal(Signal::SIGSTOP);
    put(&old, "a", "2");
    let mut next = Migration::start(&old, &new, &[]);
    next.reports("follows");
    next.end();
    put(&new, "a", "3");
    stopped.signal(Signal::SIGCONT);
    assert_eq!(stopped.exit_code(), Some(1));
    assert_eq!(stdout(&new.ask(&["get", "a", "--consistent"])), "3");
}

#[test]
fn a_cluster_does_not_move_to_itself() {
    let cluster = Cluster::new("itself");
    let node = start(&cluster, "ann");
    let mut migration = Migration::start(&node, &node, &[]);
    assert_eq!(migration.exit_code(), Some(2));
}

#[test]
fn a_migration_continues_when_nobody_reads_its_reports() {
    let (old, new) = (Cluster::new("unread"), Cluster::new("moved"));
    let (old, new) = (start(&old, "ann"), start(&new, "bo"));
    let mut migration = Migration::start(&old, &new, &[]);
    migration.lines = None;
    for value in ["1", "2"] {
        put(&old, "a", value);
        eventually("the entry follows", || {
            (stdout(&new.ask(&["get", "a", "--consistent"])) == value).then_some(())
        });
    }
    migration.signal(Signal::SIGTERM);
    assert_eq!(migration.exit_code(), Some(0));
}
