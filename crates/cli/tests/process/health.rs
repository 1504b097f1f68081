//! Health: gives real nodes real faults, and looks at every place that must report them.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::{Cluster, Node, PATIENCE, eventually, output, stderr, stdout};

const NAMES: [&str; 3] = ["ann", "bo", "cy"];

/// Three managers without `--expect`, and the directory for their data.
struct Site {
    cluster: Cluster,
    root: TempDir,
    mounts: Vec<PathBuf>,
}

impl Site {
    fn new(story: &str) -> Self {
        Self {
            cluster: Cluster::new(story),
            root: tempfile::tempdir().unwrap(),
            mounts: Vec::new(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Gives a node a file system of its own. This needs root.
    fn mount(&mut self, name: &str, arguments: &[&str]) {
        let path = self.path(name);
        std::fs::create_dir(&path).unwrap();
        run("mount", arguments, &path);
        self.mounts.push(path);
    }

    /// Mounts a file system that can be frozen.
    fn mount_image(&mut self, name: &str) {
        let image = self.path("image");
        std::fs::File::create(&image)
            .unwrap()
            .set_len(256 << 20)
            .unwrap();
        run("mkfs.ext4", &["-q"], &image);
        self.mount(name, &["-o", "loop", image.to_str().unwrap()]);
    }

    fn start(&self, name: &str, flags: &[&str]) -> Node {
        let data = self.path(name).join("data");
        self.cluster.start(
            name,
            &[&["--data-dir", data.to_str().unwrap()], flags].concat(),
        )
    }

    /// Starts three voters. The first one leads.
    fn voters(&self) -> [Node; 3] {
        let nodes = NAMES.map(|name| {
            let node = self.start(name, &[]);
            eventually("ann leads", || (leader(&node) == "ann").then_some(()));
            node
        });
        for node in &nodes {
            eventually("three vote", || {
                let managers = json(node, "managers");
                let managers = managers["managers"].as_array()?.iter();
                (managers.filter(|it| it["part"] == "voter").count() == 2).then_some(())
            });
            becomes_ready(node);
        }
        nodes
    }

    fn worker(&self) -> Node {
        let worker = self.cluster.start("wes", &["--role", "worker"]);
        eventually("it knows the leader", || leader(&worker).as_str().map(drop));
        worker
    }

    /// Changes the bytes of a manager's log.
    fn edit_log(&self, name: &str, edit: impl FnOnce(&mut [u8])) {
        let found = output(
            Command::new("find")
                .arg(self.path(name))
                .args(["-path", "*/raft/*/log-*"]),
        );
        let found = stdout(&found);
        let file = found.lines().max().unwrap();
        let mut bytes = std::fs::read(file).unwrap();
        edit(&mut bytes);
        std::fs::write(file, bytes).unwrap();
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for path in &self.mounts {
            output(Command::new("umount").arg("--lazy").arg(path));
        }
    }
}

/// A frozen file system. It must thaw before its nodes can be killed.
struct Frozen(PathBuf);

impl Frozen {
    fn new(mount: PathBuf) -> Self {
        run("mountpoint", &[], &mount);
        run("fsfreeze", &["--freeze"], &mount);
        Self(mount)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        output(Command::new("fsfreeze").arg("--unfreeze").arg(&self.0));
    }
}

fn run(program: &str, arguments: &[&str], path: &Path) {
    let done = output(Command::new(program).args(arguments).arg(path));
    assert!(done.status.success(), "{program}: {}", stderr(&done));
}

/// Sends a request such as `GET /readyz` to the port `client` or `health`, and does not wait.
fn send(node: &Node, port: &str, request: &str, body: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(node.field(port)).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let head = format!("{request} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n");
    write!(stream, "{head}Content-Length: {}\r\n\r\n", body.len()).unwrap();
    stream.write_all(body).unwrap();
    stream
}

fn http(node: &Node, port: &str, request: &str, body: &[u8]) -> (u16, String) {
    let mut answer = String::new();
    send(node, port, request, body)
        .read_to_string(&mut answer)
        .unwrap();
    (answer[9..12].parse().unwrap(), answer)
}

fn put(node: &Node, path: &str, bytes: usize) -> bool {
    http(
        node,
        "client",
        &format!("PUT /v1/{path}"),
        &vec![b'v'; bytes],
    )
    .0 < 300
}

fn get(node: &Node, path: &str) -> u16 {
    http(node, "client", &format!("GET {path}"), b"").0
}

fn json(node: &Node, command: &str) -> Value {
    serde_json::from_slice(&node.ask(&[command, "--json"]).stdout).unwrap_or_default()
}

fn leader(node: &Node) -> Value {
    json(node, "leader")["name"].clone()
}

fn is_ready(node: &Node) -> bool {
    http(node, "health", "GET /readyz", b"").0 == 200
}

fn becomes_ready(node: &Node) {
    eventually("the node is ready", || is_ready(node).then_some(()));
}

fn metric(node: &Node, sample: &str) -> Option<u64> {
    let (_, page) = http(node, "health", "GET /metrics", b"");
    page.lines()
        .find_map(|line| line.strip_prefix(sample)?.trim().parse().ok())
}

/// Waits until the log and the metrics of a node show a condition. The node must stay live.
pub(crate) fn reports(node: &Node, name: &str) {
    node.says("condition_began", |line| line["condition"] == name);
    let sample = format!("dui_condition{{condition=\"{name}\"}}");
    eventually(&sample, || metric(node, &sample).filter(|level| *level > 1));
    assert_eq!(http(node, "health", "GET /healthz", b"").0, 200);
}

fn is_unready_for(node: &Node, name: &str) {
    reports(node, name);
    let (status, text) = http(node, "health", "GET /readyz", b"");
    assert!(status == 503 && text.contains(name), "{text}");
    assert_eq!(metric(node, "dui_ready"), Some(0));
    assert_eq!(get(node, "/health?exclude=NOSPACE"), 503);
}

/// Checks that `dui status` and `dui doctor` on this node name a condition.
fn explains(node: &Node, name: &str) {
    eventually(&format!("the status names {name}"), || {
        stdout(&node.ask(&["status"])).find(&format!(" {name} on "))
    });
    let doctor = node.ask(&["doctor"]);
    let text = stdout(&doctor);
    assert!(text.contains(&format!("\n{name}: ")), "{text}");
    assert_eq!(doctor.status.code(), Some(1));
}

fn recovers_from(node: &Node, name: &str) {
    node.says("condition_ended", |line| line["condition"] == name);
    becomes_ready(node);
}

fn stop(mut node: Node) {
    node.signal(Signal::SIGTERM);
    node.ends();
}

#[test]
fn a_voter_with_a_flipped_bit_is_live_but_not_ready() {
    // A single voter cannot repair itself.
    let site = Site::new("flipped");
    let ann = site.start("ann", &[]);
    (0..9).for_each(|_| assert!(put(&ann, "consistent/k", 100)));
    stop(ann);
    site.edit_log("ann", |log| {
        let value = log.windows(100).position(|it| it == [b'v'; 100]);
        log[value.unwrap()] ^= 1;
    });
    let ann = site.start("ann", &[]);
    is_unready_for(&ann, "log_damaged");
    explains(
        &site.cluster.start("wes", &["--role", "worker"]),
        "log_damaged",
    );
}

#[test]
fn a_voter_with_a_newer_log_is_not_ready_while_the_others_work() {
    let site = Site::new("newer");
    let [ann, _bo, cy] = site.voters();
    stop(cy);
    site.edit_log("cy", |log| {
        // The header has the format at byte 8, and its checksum at byte 48.
        log[8] = 99;
        let check = blake3::hash(&log[..48]);
        log[48..56].copy_from_slice(&check.as_bytes()[..8]);
    });
    let cy = site.start("cy", &[]);
    assert!(!is_ready(&cy));
    is_unready_for(&cy, "log_newer");
    explains(&ann, "log_newer");
    assert!(is_ready(&ann) && put(&ann, "consistent/k", 1));
}

#[test]
fn a_voter_that_is_60_mb_behind_is_ready_only_when_it_has_them() {
    let site = Site::new("behind");
    let [ann, bo, cy] = site.voters();
    stop(cy);
    reports(&ann, "voter_down");
    for number in 0..60 {
        assert!(put(&ann, &format!("consistent/{number}"), 1_000_000));
    }
    let committed = metric(&ann, "dui_raft_log_committed").unwrap();
    let cy = site.start("cy", &[]);
    becomes_ready(&cy);
    let held = metric(&cy, "dui_raft_log_last");
    assert!(held >= Some(committed), "{held:?} of {committed}");
    stop(bo);
    assert!(put(&ann, "consistent/k", 1));
}

#[test]
fn a_leader_that_loses_its_majority_says_so_and_workers_stay_ready() {
    let site = Site::new("deserted");
    let [ann, bo, cy] = site.voters();
    let wes = site.worker();
    drop((bo, cy));
    ann.says("lead_lost", |_| true);
    is_unready_for(&ann, "no_quorum");
    explains(&wes, "no_quorum");
    assert_eq!(leader(&wes), Value::Null);
    assert!(is_ready(&wes));
    let _bo = site.start("bo", &[]);
    recovers_from(&ann, "no_quorum");
    eventually("a leader is named", || leader(&wes).as_str().map(drop));
}

#[test]
fn an_election_does_not_make_the_other_voters_unready() {
    let site = Site::new("steady");
    let [ann, bo, cy] = site.voters();
    drop(ann);
    eventually("another voter leads", || {
        assert!(is_ready(&bo) && is_ready(&cy));
        leader(&bo).as_str().filter(|name| *name != "ann").map(drop)
    });
}

#[test]
fn managers_whose_logs_have_stopped_on_full_disks_name_no_leader() {
    let mut site = Site::new("full");
    for name in NAMES {
        site.mount(name, &["-t", "tmpfs", "-o", "size=64m", "tmpfs"]);
    }
    let nodes = site.voters();
    let wes = site.worker();
    let fillers = NAMES.map(|name| site.path(name).join("filler"));
    for filler in &fillers {
        std::fs::write(filler, vec![0; 64 << 20]).unwrap_err();
    }
    for node in &nodes {
        // A node that has measured its disk while it filled has only a warning so far.
        let sample = "dui_condition{condition=\"disk_full\"}";
        eventually(sample, || metric(node, sample).filter(|level| *level == 3));
        is_unready_for(node, "disk_full");
    }
    // NOSPACE admits deletes, and their records need space too.
    let delete = format!(r#"{{"key":"{}"}}"#, "AAAA".repeat(250_000));
    eventually("most logs stop", || {
        http(&wes, "client", "POST /v3/kv/deleterange", delete.as_bytes());
        (nodes.iter().filter(|it| it.said("group_stopped")).count() > 1).then_some(())
    });
    nodes[0].says("lead_lost", |_| true);
    eventually("no leader is named", || {
        nodes
            .iter()
            .chain([&wes])
            .all(|node| json(node, "leader")["state"] == "electing")
            .then_some(())
    });
    explains(&wes, "disk_full");
    for filler in &fillers {
        std::fs::remove_file(filler).unwrap();
    }
    nodes
        .iter()
        .for_each(|node| recovers_from(node, "disk_full"));
    eventually("writes work", || put(&wes, "consistent/k", 1).then_some(()));
}

#[test]
fn a_leader_whose_disk_hangs_warns_hands_over_and_still_answers() {
    let mut site = Site::new("frozen");
    site.mount_image("ann");
    let [ann, bo, _cy] = site.voters();
    let frozen = Frozen::new(site.path("ann"));
    let _waits = send(&bo, "client", "PUT /v1/consistent/k", b"v");
    is_unready_for(&ann, "disk_hangs");
    eventually("another voter leads", || {
        leader(&bo).as_str().filter(|name| *name != "ann").map(drop)
    });
    eventually("writes work", || put(&bo, "consistent/k", 1).then_some(()));
    explains(&ann, "disk_hangs");
    explains(&bo, "disk_hangs");
    drop(frozen);
    recovers_from(&ann, "disk_hangs");
}

#[test]
fn a_worker_whose_disk_hangs_is_not_ready() {
    let mut site = Site::new("frozen-worker");
    site.mount_image("wes");
    let wes = site.start("wes", &["--role", "worker"]);
    let frozen = Frozen::new(site.path("wes"));
    let _waits = send(&wes, "client", "PUT /v1/shared/k", b"v");
    is_unready_for(&wes, "disk_hangs");
    explains(&wes, "disk_hangs");
    drop(frozen);
    recovers_from(&wes, "disk_hangs");
}

#[test]
fn a_restarted_worker_that_is_ready_has_the_shared_keys() {
    let cluster = Cluster::new("synced");
    let ann = cluster.start("ann", &[]);
    let paths: Vec<String> = (0..200).map(|number| format!("shared/{number}")).collect();
    paths
        .iter()
        .for_each(|path| assert!(put(&ann, path, 20_000)));
    for _ in 0..3 {
        let wes = cluster.start("wes", &["--role", "worker"]);
        eventually("it is ready", || {
            assert!(put(&ann, "shared/busy", 1));
            is_ready(&wes).then_some(())
        });
        for path in &paths {
            assert_eq!(get(&wes, &format!("/v1/{path}")), 200, "{path}");
        }
        stop(wes);
    }
}

#[test]
fn nospace_is_told_everywhere_and_leaves_the_way_to_delete() {
    let site = Site::new("nospace");
    let ann = site.start("ann", &["--quota-bytes", "1MiB"]);
    let wes = site.worker();
    becomes_ready(&ann);
    assert!((0..20).any(|number| !put(&wes, &format!("consistent/k{number}"), 100_000)));
    reports(&ann, "nospace");
    explains(&wes, "nospace");
    assert!(is_ready(&ann));
    assert_eq!(get(&ann, "/health"), 503);
    assert_eq!(get(&ann, "/health?exclude=NOSPACE"), 200);
    assert!(metric(&ann, "dui_store_bytes") > Some(900_000));
    assert_eq!(metric(&ann, "dui_store_quota_bytes"), Some(1 << 20));
    let status = json(&wes, "status");
    assert_eq!(status["store"]["quota_bytes"], 1 << 20);
    assert_eq!(
        status["cluster_version"],
        metric(&ann, "dui_cluster_version").unwrap()
    );
    for number in 0..9 {
        let (status, text) = http(
            &wes,
            "client",
            &format!("DELETE /v1/consistent/k{number}"),
            b"",
        );
        assert!(status < 300, "{text}");
    }
    recovers_from(&ann, "nospace");
}
