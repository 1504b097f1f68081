//! Outliving: tests what happens to the clients of consistent entries when the managers are
//! restarted, replaced, recovered or restored.
//!
//! All clients connect to one worker node, which runs during the whole test.

use std::io::{BufRead, BufReader, Lines};
use std::process::{ChildStdout, Output};

use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::{Cluster, Node, dui, eventually, output, stderr, stdout};
use crate::locking::{Running, command};

/// A recovery or a restore gives a higher revision than this.
const RAISE: u64 = 1 << 40;

/// A cluster whose managers have data directories.
struct Managers {
    cluster: Cluster,
    directories: TempDir,
}

impl Managers {
    fn new(story: &str) -> Self {
        Self {
            cluster: Cluster::new(story),
            directories: tempfile::tempdir().unwrap(),
        }
    }

    fn path(&self, name: &str) -> String {
        let path = self.directories.path().join(name);
        path.to_str().unwrap().to_owned()
    }

    fn start(&self, name: &str) -> Node {
        let path = self.path(name);
        self.cluster
            .start(name, &["--expect", "3", "--data-dir", &path])
    }
}

/// Runs a command with `--json`, and returns its parsed output. Returns `None` if the output is not
/// JSON.
fn json(node: &Node, arguments: &[&str]) -> Option<Value> {
    let asked = node.ask(&[arguments, &["--json"]].concat());
    serde_json::from_slice(&asked.stdout).ok()
}

/// Waits until exactly these managers vote.
fn vote(node: &Node, names: &[&str]) {
    eventually("the right managers vote", || {
        let managers = json(node, &["managers"])?;
        let managers = managers["managers"].as_array()?;
        let votes = |one: &&Value| one["part"] == "leader" || one["part"] == "voter";
        let voters = managers.iter().filter(votes);
        let mut voters: Vec<&str> = voters.filter_map(|one| one["name"].as_str()).collect();
        voters.sort_unstable();
        (voters == names).then_some(())
    });
}

/// Waits until the queue of the lock `name` has `count` processes, including the holder. Returns
/// the queue.
fn queue(node: &Node, name: &str, count: u64) -> Value {
    eventually("the lock has its queue", || {
        let queue = json(node, &["locks", name])?["locks"].get(0)?.clone();
        let waiting = queue["waiting_count"].as_u64()?;
        (waiting + 1 == count).then_some(queue)
    })
}

/// Writes an entry, on the condition that `holder` still holds its lock.
fn write(node: &Node, holder: &Value, value: &str) -> Output {
    let arguments = ["put", "n/1", value, "--consistent", "--guarded"];
    let mut put = command(&node.field("client"), &arguments);
    put.env("DUI_LOCK", holder["key"].as_str().unwrap());
    put.env("DUI_TOKEN_REVISION", holder["token"].to_string());
    output(&mut put)
}

/// The clients of a test: the holder of a lock, a waiter for the same lock, a watch, and a lease.
struct Clients {
    worker: Node,
    holder: Running,
    waiter: Running,
    /// The entry of `holder` in the queue of the lock, as `dui locks` prints it.
    held: Value,
    /// The process of the watch. It is killed when the test ends.
    _watch: Running,
    changes: Lines<BufReader<ChildStdout>>,
    lease: String,
    /// The revision of the last change that the watch has reported.
    revision: u64,
}

impl Clients {
    fn start(cluster: &Cluster) -> Self {
        let worker = cluster.start("will", &["--role", "worker"]);
        vote(&worker, &["ann", "bo", "cy"]);
        let address = worker.field("client");
        let hold = |who: &str| {
            let arguments = ["lock", "job", "--ttl", "60s", "--value", who];
            Running::start(&address, &arguments)
        };
        let holder = hold("first");
        let held = queue(&worker, "job", 1)["holders"][0].clone();
        let waiter = hold("second");
        queue(&worker, "job", 2);
        let mut watch = Running::start(&address, &["watch", "--consistent", "n/", "--json"]);
        let granted = json(&worker, &["lease", "grant", "60s"]).unwrap();
        let mut clients = Self {
            holder,
            waiter,
            held,
            changes: BufReader::new(watch.stdout()).lines(),
            _watch: watch,
            lease: granted["id"].as_str().unwrap().to_owned(),
            revision: 0,
            worker,
        };
        assert_eq!(clients.told()["event"], "progress");
        clients
    }

    /// Reads the next line that `dui watch` prints.
    fn told(&mut self) -> Value {
        let line = self.changes.next().unwrap();
        serde_json::from_str(&line.unwrap()).unwrap()
    }

    /// Checks that the lock and the lease of the clients are still valid. Also writes `value`, and
    /// checks that the watch reports this write next.
    fn go_on(&mut self, value: &str) {
        let held = queue(&self.worker, "job", 2)["holders"][0].clone();
        for field in ["value", "key", "token"] {
            assert_eq!(held[field], self.held[field], "{value}");
        }
        let written = write(&self.worker, &self.held, value);
        assert!(written.status.success(), "{value}: {}", stderr(&written));
        let told = self.told();
        let entry = &told["data"]["entry"];
        assert_eq!(entry["value"], value, "{told}");
        let revision = entry["revision"].as_u64().unwrap();
        assert!(revision > self.revision, "{told}");
        self.revision = revision;
        let renew = ["lease", "keep-alive", &self.lease, "--once"];
        let renewed = self.worker.ask(&renew);
        assert!(renewed.status.success(), "{value}: {}", stderr(&renewed));
    }

    /// Stops `holder` and then `waiter`. After that, takes the lock with a new process, and returns
    /// the fencing token of that process.
    fn next_token(self) -> u64 {
        let token = |holder: &Value| holder["token"].as_u64().unwrap();
        self.holder.signal(Signal::SIGTERM);
        assert!(self.holder.end().status.success());
        let second = queue(&self.worker, "job", 1)["holders"][0].clone();
        assert_eq!(second["value"], "second");
        assert!(token(&second) > token(&self.held));
        let late = write(&self.worker, &self.held, "late");
        assert!(stderr(&late).contains("is lost"), "{}", stderr(&late));
        self.waiter.signal(Signal::SIGTERM);
        self.waiter.end();
        let script = "echo $DUI_TOKEN_REVISION";
        let arguments = ["lock", "job", "--", "sh", "-c", script];
        let third = Running::start(&self.worker.field("client"), &arguments).end();
        let third: u64 = stdout(&third).trim().parse().unwrap();
        assert!(third > token(&second));
        third
    }
}

#[test]
fn clients_notice_nothing_when_managers_are_restarted_and_replaced() {
    let managers = Managers::new("outlived");
    let names = ["ann", "bo", "cy"];
    let mut nodes = names.map(|name| managers.start(name));
    let mut clients = Clients::start(&managers.cluster);
    for (node, name) in nodes.iter_mut().zip(names) {
        node.signal(Signal::SIGTERM);
        node.ends();
        *node = managers.start(name);
        eventually("it is ready", || {
            let address = node.field("health");
            let health = output(dui().args(["health", "--ready", "--addr", &address]));
            health.status.success().then_some(())
        });
        clients.go_on(name);
    }
    let _new = ["di", "ed"].map(|name| managers.start(name));
    vote(&clients.worker, &["ann", "bo", "cy", "di", "ed"]);
    clients.go_on("five vote");
    for name in ["ann", "bo"] {
        let demoted = clients.worker.ask(&["managers", "demote", name]);
        assert!(demoted.status.success(), "{}", stderr(&demoted));
    }
    vote(&clients.worker, &["cy", "di", "ed"]);
    for node in &mut nodes[..2] {
        node.signal(Signal::SIGTERM);
        node.ends();
    }
    clients.go_on("three vote");
    clients.next_token();
}

#[test]
fn clients_go_on_when_the_last_manager_recovers_their_cluster() {
    let managers = Managers::new("recovered");
    let [ann, bo, cy] = ["ann", "bo", "cy"].map(|name| managers.start(name));
    let mut clients = Clients::start(&managers.cluster);
    clients.go_on("before");
    eventually("the last manager has everything", || {
        let read = cy.ask(&["get", "n/1", "--consistent", "--stale"]);
        (stdout(&read) == "before").then_some(())
    });
    drop((ann, bo));
    for lost in ["ann", "bo"] {
        cy.sees(lost, "failed");
    }
    let recovered = cy.ask(&["recover", "--quorum", "--yes"]);
    assert!(recovered.status.success(), "{}", stderr(&recovered));

    // The cluster was recovered from the manager Cy alone. The watch reports a gap (`compacted`),
    // because the lost managers might have had changes that Cy never received.
    assert_eq!(clients.told()["event"], "compacted");
    clients.go_on("after");
    assert!(clients.revision > RAISE);
    assert!(clients.next_token() > RAISE);
}

#[test]
fn clients_go_on_from_a_backup_unless_they_came_after_it() {
    let managers = Managers::new("restored");
    let nodes = ["ann", "bo", "cy"].map(|name| managers.start(name));
    let mut clients = Clients::start(&managers.cluster);
    clients.go_on("before");
    let file = managers.path("dui.backup");
    let saved = clients.worker.ask(&["backup", &file]);
    assert!(saved.status.success(), "{}", stderr(&saved));
    let address = clients.worker.field("client");
    let late = Running::start(&address, &["lock", "late", "--ttl", "15s"]);
    let late_place = queue(&clients.worker, "late", 1)["holders"][0].clone();
    drop(nodes);

    let di = managers.start("di");
    let restored = di.ask(&["restore", &file]);
    assert!(restored.status.success(), "{}", stderr(&restored));
    assert_eq!(clients.told()["event"], "compacted");
    clients.go_on("after");
    assert!(clients.revision > RAISE);
    let refused = write(&clients.worker, &late_place, "late");
    assert!(stderr(&refused).contains("is lost"), "{}", stderr(&refused));
    // `late` got its lock after the backup, so the restored cluster does not know this lock. The
    // process notices the loss at its next lease renewal, and exits.
    assert_eq!(late.end().status.code(), Some(1));
    assert!(clients.next_token() > RAISE);
}
