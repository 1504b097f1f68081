//! Composing: the commands that scripts and cron put together.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::cluster::{Cluster, Node, dui, eventually, output, stderr, stdout};

fn leading(cluster: &Cluster) -> Node {
    let ann = cluster.start("ann", &[]);
    eventually("a leader", || {
        ann.ask(&["leader"]).status.success().then_some(())
    });
    ann
}

fn job(node: &Node, flags: &str, script: &str) -> Command {
    let mut command = dui();
    command
        .args(["lock", "--addr", &node.field("client")])
        .args(flags.split(' '));
    command
        .args(["--", "sh", "-c", script])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

#[test]
fn a_job_runs_once_within_its_cooldown_even_if_it_fails() {
    let cluster = Cluster::new("cooldown");
    let ann = leading(&cluster);
    for flags in ["a", "b --wait 0s", "c --slots 3"] {
        let flags = format!("{flags} --cooldown 1h");
        let all = [(); 4].map(|()| job(&ann, &flags, "printf ran; exit 7").spawn().unwrap());
        let mut ends = all
            .map(|it| it.wait_with_output().unwrap())
            .map(|it| format!("{:?} {}{}", it.status.code(), stdout(&it), stderr(&it)));
        ends.sort();
        assert_eq!(
            ends,
            ["Some(0) ", "Some(0) ", "Some(0) ", "Some(7) ran"],
            "{flags}"
        );
    }
    let runs = |flags| stdout(&output(&mut job(&ann, flags, "printf ran"))) == "ran";
    assert!(!runs("a --cooldown 1h") && runs("a --wait 0s"));
    eventually("a shorter cooldown is over", || {
        runs("a --cooldown 1s").then_some(())
    });
    assert!(
        ann.ask(&["put", "d.cooldown", "mine", "--consistent"])
            .status
            .success()
    );
    assert!(stderr(&output(&mut job(&ann, "d --cooldown 1h", "true"))).contains("another entry"));
}

#[test]
fn a_waiting_job_gives_up_when_another_run_begins() {
    let cluster = Cluster::new("outlasting");
    let ann = leading(&cluster);
    let [mut holder, mut first, mut second] = [
        ("a", "holder"),
        ("a --cooldown 1h", "first"),
        ("a --cooldown 1h", "second"),
    ]
    .map(|(flags, who)| {
        let child = job(&ann, &format!("{flags} --value {who}"), "cat")
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        eventually("it has a place", || {
            stdout(&ann.ask(&["locks"])).contains(who).then_some(())
        });
        child
    });
    // `wait` closes the input of `cat`.
    assert!(holder.wait().unwrap().success());
    assert!(eventually("the second gives up", || second.try_wait().unwrap()).success());
    assert!(first.try_wait().unwrap().is_none() && first.wait().unwrap().success());
}

#[test]
fn the_verdict_is_an_exit_code_only_on_request() {
    let cluster = Cluster::new("verdict");
    let ann = leading(&cluster);
    let bo = cluster.start("bo", &["--role", "worker"]);
    ann.sees("bo", "alive");
    eventually("healthy", || {
        ann.ask(&["status", "--check"])
            .status
            .success()
            .then_some(())
    });
    assert!(
        stdout(&ann.ask(&["status", "--cluster", "--check"])).ends_with("the cluster is healthy\n")
    );
    bo.signal(nix::sys::signal::Signal::SIGKILL);
    ann.sees("bo", "failed");
    assert!(ann.ask(&["status"]).status.success());
    let checked = ann.ask(&["status", "--check", "--json"]);
    let status: Value = serde_json::from_slice(&checked.stdout).unwrap();
    assert_eq!(checked.status.code(), Some(1));
    assert_eq!(
        json!([status["verdict"], status["problems"]]),
        json!(["warning", ["members_failed"]])
    );
}

#[test]
fn the_doctor_asks_the_node_of_the_context() {
    let (cluster, home) = (Cluster::new("examined"), tempfile::tempdir().unwrap());
    let ann = leading(&cluster);
    let run = |words: &[&str]| output(dui().env("XDG_CONFIG_HOME", home.path()).args(words));
    assert!(
        run(&["context", "add", "lab", "--addr", &ann.field("client")])
            .status
            .success()
    );
    assert!(run(&["context", "use", "lab"]).status.success());
    let found = run(&["doctor"]);
    assert!(
        stdout(&found).contains("CHECK") && found.stderr.is_empty(),
        "{found:?}"
    );
    drop(ann);
    assert_eq!(run(&["doctor"]).status.code(), Some(3));
}

#[test]
fn a_file_follows_entries_and_instances_from_the_start() {
    let (cluster, dir) = (Cluster::new("rendering"), tempfile::tempdir().unwrap());
    let ann = leading(&cluster);
    let ask = |line: &str| {
        assert!(
            ann.ask(&Vec::from_iter(line.split(' '))).status.success(),
            "{line}"
        )
    };
    ask("put app/limit 80 --consistent");
    let render = r#"printf $DUI_EVENT_COUNT >>counts; cat >>events; { "$BIN" get app/limit --consistent; "$BIN" services web | grep -c :81; } >file"#;
    let mut watch = dui();
    watch.args([
        "watch",
        "--consistent",
        "app/",
        "--service",
        "web",
        "--initial",
        "--exec",
        render,
    ]);
    watch
        .args(["--addr", &ann.field("client")])
        .env("BIN", env!("CARGO_BIN_EXE_dui"));
    let mut watch = watch
        .current_dir(&dir)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let read = |name| fs::read_to_string(dir.path().join(name)).unwrap_or_default();
    let shows = |text: &str, events: usize| {
        eventually(text, || {
            (read("file").trim() == text && read("events").lines().count() == events).then_some(())
        })
    };
    shows("800", 2);
    ask("service register web --port 81 --id one");
    shows("801", 3);
    ask("put app/limit 90 --consistent");
    shows("901", 4);
    ask("service deregister one");
    shows("900", 5);
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert_eq!(read("counts"), "2111");
    let events = read("events");
    let events = events
        .lines()
        .map(|it| serde_json::from_str::<Value>(it).unwrap());
    assert_eq!(
        Vec::from_iter(events.map(|it| json!([it["event"], it["data"]["change"], it["replayed"]]))),
        [
            json!(["consistent_changed", "put", true]),
            json!(["complete", null, null]),
            json!(["instance_changed", "put", null]),
            json!(["consistent_changed", "put", null]),
            json!(["instance_changed", "deleted", null]),
        ]
    );
}
