//! Querying: tests that `dui query` sends a query to all nodes, and that their `--handler` commands
//! answer.

use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::cluster::{Cluster, eventually, stderr, stdout};

#[test]
fn handlers_answer_and_a_node_without_one_is_named() {
    let cluster = Cluster::new("query");
    let handler = "echo \"$DUI_QUERY: $(cat)\"";
    let ann = cluster.start("ann", &["--handler", handler, "--tag", "rack=a1"]);
    let bo = cluster.start("bo", &["--handler", handler]);
    let _cy = cluster.start("cy", &[]);
    for name in ["ann", "bo", "cy"] {
        ann.sees(name, "alive");
        bo.sees(name, "alive");
    }
    let all = stdout(&bo.ask(&["query", "load", "cpu"]));
    assert_eq!(all.matches("load: cpu").count(), 2, "{all}");
    assert!(all.contains("cy") && all.contains("no program"), "{all}");
    let tagged = ["query", "load", "--tag", "rack=a1", "--json"];
    let told = eventually("bo knows the tag", || {
        let told: Value = serde_json::from_slice(&bo.ask(&tagged).stdout).unwrap();
        told["answers"][0].is_object().then_some(told)
    });
    assert_eq!(told["answers"][0]["name"], "ann", "{told}");
    assert_eq!(told["answers"][0]["payload"], "load: \n", "{told}");
    assert_eq!(told["answers"].as_array().unwrap().len(), 1, "{told}");
}

#[test]
fn a_handler_that_fails_hangs_or_floods_costs_only_its_answer() {
    let cluster = Cluster::new("bad-handler");
    let handler =
        "case $DUI_QUERY in hang) sleep 60;; flood) exec yes;; fail) exit 3;; *) echo ok;; esac";
    let mut ann = cluster.start("ann", &["--handler", handler]);
    let asked = Instant::now();
    for (name, timeout, told) in [
        ("hang", "1s", "SIGTERM"),
        ("flood", "5s", "more than 8192 bytes"),
        ("fail", "5s", "exit code 3"),
    ] {
        let answer = ann.ask(&["query", name, "--timeout", timeout]);
        assert_eq!(answer.status.code(), Some(1), "{}", stderr(&answer));
        let failed = ann.says("handler_failed", |line| line["query"] == name);
        let reason = failed["reason"].as_str().unwrap();
        assert!(reason.contains(told), "{reason}");
    }
    assert!(asked.elapsed() < Duration::from_secs(20));
    assert!(ann.ask(&["query", "any"]).status.success());
    // When a node leaves the cluster, it does not wait for a running `--handler` command.
    let hangs = std::thread::scope(|scope| {
        scope.spawn(|| ann.ask(&["query", "hang", "--timeout", "30s"]));
        std::thread::sleep(Duration::from_millis(500));
        ann.signal(Signal::SIGTERM);
        Instant::now()
    });
    assert_eq!(ann.exit_code(), Some(0));
    assert!(hangs.elapsed() < Duration::from_secs(20));
}

#[test]
fn a_payload_in_the_stderr_of_a_handler_forges_no_line_of_the_log() {
    let cluster = Cluster::new("loud-handler");
    let ann = cluster.start("ann", &["--handler", "cat >&2; exit 1"]);
    let forged = "\n{\"event\":\"forged\"}\n\x1b[2J";
    for name in ["first", "second"] {
        assert_eq!(ann.ask(&["query", name, forged]).status.code(), Some(1));
    }
    let failed = ann.says("handler_failed", |line| line["query"] == "second");
    assert_eq!(failed["stderr"], forged.trim_ascii());
    assert!(!ann.said("forged"));
}

#[test]
fn a_handler_has_the_limit_of_open_files_with_which_the_node_was_started() {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    // Each test runs in its own process, so changing the limit of open files does not affect other
    // tests.
    setrlimit(Resource::RLIMIT_NOFILE, 333, hard).unwrap();
    let cluster = Cluster::new("handler-files");
    let ann = cluster.start("ann", &["--handler", "echo limit $(ulimit -Sn)"]);
    let told = stdout(&ann.ask(&["query", "files"]));
    assert!(told.contains("limit 333"), "{told}");
}

#[test]
fn each_node_tells_its_own_status() {
    let cluster = Cluster::new("cluster-status");
    let (ann, bo) = (cluster.start("ann", &[]), cluster.start("bo", &[]));
    ann.sees("bo", "alive");
    let table = stdout(&ann.ask(&["status", "--cluster"]));
    assert_eq!(table.lines().count(), 3, "{table}");
    assert!(table.contains(&bo.field("address")), "{table}");
}
