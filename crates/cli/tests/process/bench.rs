//! Bench: tests `dui bench` with a real node. The tests check the reported results. They also check
//! that the benchmark deletes its entries.

use std::process::{Output, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::cluster::{Cluster, Node, dui, eventually, stderr, stdout};

fn figures(bench: &Output) -> Value {
    assert!(bench.status.success(), "{}", stderr(bench));
    serde_json::from_slice(&bench.stdout).unwrap()
}

/// The entries whose keys begin with `bench/`, one per line.
fn entries(node: &Node) -> String {
    stdout(&node.ask(&["list", "bench/", "--json"]))
}

#[test]
fn every_request_is_counted_and_other_entries_stay_as_they_are() {
    let cluster = Cluster::new("bench");
    let ann = cluster.start("ann", &[]);
    assert!(ann.ask(&["put", "bench/mine", "1"]).status.success());
    let dir = tempfile::tempdir().unwrap();
    let plot = dir.path().join("plot.svg");
    let plot = plot.to_str().unwrap();
    let mix = "put=5,get=5,delete=1";
    let size = ["--clients", "8", "--keys", "1500", "--value-size", "1KiB"];
    let length = ["--warm-up", "100ms", "--requests", "3000", "--plot", plot];
    let arguments = [&["bench", "--json", "--mix", mix][..], &size, &length].concat();
    let figures = figures(&ann.ask(&arguments));
    assert_eq!(figures["all"]["done"], 3_000, "{figures}");
    assert_eq!(figures["failures"], serde_json::json!({}));
    for kind in ["put", "get", "delete"] {
        let of_kind = &figures["requests"][kind];
        assert!(of_kind["done"].as_u64().unwrap() > 100, "{figures}");
        let latency = &of_kind["latency_ms"];
        assert!(latency["p50"].as_f64() <= latency["max"].as_f64());
    }
    assert!(std::fs::read_to_string(plot).unwrap().contains("median"));
    let left = entries(&ann);
    assert!(
        left.lines().count() == 1 && left.contains("bench/mine"),
        "{left}"
    );
}

#[test]
fn consistent_entries_are_measured_and_deleted_in_the_same_way() {
    let cluster = Cluster::new("bench-consistent");
    let ann = cluster.start("ann", &[]);
    let put = ["put", "bench/mine", "1", "--consistent"];
    eventually("there is a leader", || {
        ann.ask(&put).status.success().then_some(())
    });
    let mix = ["--mix", "put=5,get=5,delete=1"];
    let size = ["--clients", "8", "--keys", "300", "--value-size", "16KiB"];
    let length = ["--warm-up", "0s", "--requests", "500"];
    let bench = ["bench", "--consistent", "--json"];
    let figures = figures(&ann.ask(&[&bench[..], &mix, &size, &length].concat()));
    assert_eq!(figures["all"]["done"], 500, "{figures}");
    assert_eq!(figures["failures"], serde_json::json!({}));
    assert_eq!(figures["consistent"], true);
    // Each put of the benchmark has increased the revision by one. So the revision of a new write
    // must be greater than the count of these puts.
    let next = ann.ask(&[&put[..], &["--json"]].concat());
    let next: Value = serde_json::from_slice(&next.stdout).unwrap();
    assert!(next["revision"].as_u64() > figures["requests"]["put"]["done"].as_u64());
    let left = stdout(&ann.ask(&["list", "bench/", "--consistent", "--json"]));
    assert!(left.contains("mine") && !left.contains("key-"), "{left}");
    assert_eq!(entries(&ann), "");
}

#[test]
fn an_interrupted_run_shows_its_figures_and_deletes_its_keys() {
    let cluster = Cluster::new("bench-stop");
    let ann = cluster.start("ann", &[]);
    let bench = dui()
        .args(["bench", "--addr", &ann.field("client"), "--json"])
        .args(["--rate", "200", "--duration", "1h", "--warm-up", "0s"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    eventually("the keys exist", || {
        entries(&ann).contains("bench/key-999").then_some(())
    });
    std::thread::sleep(Duration::from_secs(1));
    kill(Pid::from_raw(bench.id() as i32), Signal::SIGINT).unwrap();
    let figures = figures(&bench.wait_with_output().unwrap());
    let seconds = figures["seconds"].as_f64().unwrap();
    let done = figures["all"]["done"].as_f64().unwrap();
    assert!((100.0..=201.0 * seconds + 1.0).contains(&done), "{figures}");
    assert_eq!(entries(&ann), "");
}

#[test]
fn what_cannot_work_is_said_before_anything_is_sent() {
    let cluster = Cluster::new("bench-wrong");
    let ann = cluster.start("ann", &[]);
    for (arguments, code, told) in [
        (["--mix", "get=0"], 2, "put=1,get=9"),
        (["--value-size", "1MiB"], 2, "--keys 64"),
        (["--plot", "/nonexistent/plot.svg"], 1, "/nonexistent"),
    ] {
        let refused = ann.ask(&[&["bench"][..], &arguments].concat());
        assert_eq!(refused.status.code(), Some(code));
        assert!(stderr(&refused).contains(told), "{}", stderr(&refused));
    }
    let useless = ann.ask(&["bench", "--mix", "get", "--ack", "all"]);
    assert_eq!(useless.status.code(), Some(2));
    assert!(stderr(&useless).contains("--ack"), "{}", stderr(&useless));
}
