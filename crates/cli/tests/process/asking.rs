//! Asking: tests the commands that show the state of a node, as text and as JSON.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::cluster::{Cluster, dui, eventually, output, stderr, stdout};
use crate::ports::nobody;

#[test]
fn members_are_a_table_with_a_line_for_each_and_whole_names() {
    let cluster = Cluster::new("table");
    let name = "a".repeat(63);
    let ann = cluster.start(&name, &[]);
    let table = stdout(&ann.ask(&["members"]));
    assert!(table.starts_with("NAME"), "{table}");
    assert_eq!(table.lines().count(), 2, "{table}");
    assert!(table.contains(&name), "{table}");
    assert!(!table.contains('\x1b'), "{table}");
    assert_eq!(
        stdout(&ann.ask(&["members", "--state", "failed"]))
            .lines()
            .count(),
        1
    );
}

#[test]
fn the_port_for_clients_of_etcd_serves_the_same_as_the_client_port() {
    let ann = Cluster::new("ports").start("ann", &["--etcd-port", "0"]);
    assert_ne!(ann.field("etcd"), ann.field("client"));
    for port in ["client", "etcd"] {
        let mut command = dui();
        command.args(["members", "-o", "name", "--addr", &ann.field(port)]);
        let asked = output(&mut command);
        assert_eq!(stdout(&asked), "ann\n", "{port}: {}", stderr(&asked));
    }
}

#[test]
fn members_are_chosen_by_role_tag_and_name_and_printed_as_needed() {
    let cluster = Cluster::new("choice");
    let ann = cluster.start("ann-1", &["--tag", "rack=a1,zone=b"]);
    let _bo = cluster.start("bo-1", &["--role", "worker", "--tag", "rack=a1"]);
    ann.sees("bo-1", "alive");
    eventually("ann has the tags of both", || {
        let tagged = ann.ask(&["members", "-o", "name", "--tag", "rack=a1"]);
        (stdout(&tagged) == "ann-1\nbo-1\n").then_some(())
    });
    for (flags, expected) in [
        (&["--role", "worker"][..], "bo-1\n"),
        (&["--tag", "rack=a1", "--tag", "zone=b"], "ann-1\n"),
        (&["--name", "?o-*"], "bo-1\n"),
        (&["--name", "cy"], ""),
    ] {
        let asked = ann.ask(&[&["members", "-o", "name"][..], flags].concat());
        assert_eq!(stdout(&asked), expected, "{flags:?}");
    }
    let lines = stdout(&ann.ask(&["members", "-o", "jsonl"]));
    let second: Value = serde_json::from_str(lines.lines().nth(1).unwrap()).unwrap();
    assert_eq!(
        (lines.lines().count(), &second["name"]),
        (2, &"bo-1".into())
    );
    let table = eventually("ann leads", || {
        let table = stdout(&ann.ask(&["members", "-o", "wide"]));
        table.contains("ann-1 *  leader ").then_some(table)
    });
    assert!(table.contains(&ann.field("id")), "{table}");
}

#[test]
fn a_status_is_a_first_look_at_a_node_and_its_cluster() {
    let cluster = Cluster::new("status");
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().to_str().unwrap();
    let ann = cluster.start("ann", &["--data-dir", data]);
    assert!(ann.ask(&["put", "a", "1"]).status.success());
    let text = eventually("ann leads", || {
        let text = stdout(&ann.ask(&["status"]));
        text.contains("leader     ann, fencing token ")
            .then_some(text)
    });
    for told in ["node       ann\n", "members    1 alive\n", data] {
        assert!(text.contains(told), "{text}");
    }
    let told = ann.ask(&["status", "--json"]).stdout;
    let told: Value = serde_json::from_slice(&told).unwrap();
    assert_eq!(told["id"], ann.field("id"));
    assert!(told["disk"]["free_bytes"].as_u64() > Some(0), "{told}");
    let version = stdout(&output(dui().arg("--version")));
    let build = told["build"].as_str().unwrap();
    assert_eq!(version.trim_end(), format!("dui {build}"));
}

#[test]
fn the_version_names_the_commit_of_the_checkout() {
    let mut git = std::process::Command::new("git");
    let head = git.args(["rev-parse", "HEAD"]).output().unwrap().stdout;
    let package = env!("CARGO_PKG_VERSION");
    let expected = match str::from_utf8(&head).unwrap().get(..12) {
        Some(commit) => format!("dui {package} ({commit})"),
        None => format!("dui {package}"),
    };
    let version = stdout(&output(dui().arg("--version")));
    assert_eq!(version.trim_end().replace('+', ""), expected);
}

#[test]
fn an_event_reaches_the_other_node() {
    let cluster = Cluster::new("event");
    let (ann, bo) = (cluster.start("ann", &[]), cluster.start("bo", &[]));
    ann.sees("bo", "alive");
    assert!(ann.ask(&["event", "deploy", "v1.2"]).status.success());
    bo.says("user_event", |line| line["name"] == "deploy");
    let events = stdout(&bo.ask(&["events", "deploy"]));
    assert!(events.contains("deploy  ann     v1.2"), "{events}");
    let too_large = ann.ask(&["event", "deploy", &"x".repeat(8 * 1024 + 1)]);
    assert_eq!(too_large.status.code(), Some(1));
    let text = stderr(&too_large);
    assert!(text.contains("larger"), "{text}");
}

#[test]
fn times_are_of_the_users_zone_and_in_utc_on_request() {
    let cluster = Cluster::new("zone");
    let ann = cluster.start("ann", &[]);
    assert!(ann.ask(&["event", "deploy"]).status.success());
    let hour = |flags: &[&str]| -> u32 {
        let mut command = dui();
        command.args(["events", "--addr", &ann.field("client")]);
        let table = stdout(&output(command.args(flags).env("TZ", "<+05>-5")));
        let mut words = table.split_whitespace();
        let clock = words.find(|word| word.contains(':')).unwrap();
        clock[..2].parse().unwrap()
    };
    assert_eq!(hour(&[]), (hour(&["--utc"]) + 5) % 24);
}

#[test]
fn a_forgotten_member_is_gone_everywhere() {
    let cluster = Cluster::new("forget");
    let (ann, bo) = (cluster.start("ann", &[]), cluster.start("bo", &[]));
    let mut cy = cluster.start("cy", &[]);
    for node in [&ann, &bo] {
        node.sees("cy", "alive");
    }
    let refused = ann.ask(&["forget", "cy"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("force"), "{}", stderr(&refused));
    cy.signal(Signal::SIGKILL);
    cy.ends();
    ann.sees("cy", "failed");
    assert!(ann.ask(&["forget", "cy"]).status.success());
    eventually("bo forgets cy too", || {
        bo.members()
            .iter()
            .all(|member| member["name"] != "cy")
            .then_some(())
    });
}

#[test]
fn nobody_home_says_how_to_start_a_node() {
    let address = nobody();
    let members = output(dui().args(["members", "--addr", &address]));
    assert_eq!(members.status.code(), Some(3));
    assert!(stderr(&members).contains("dui run"), "{}", stderr(&members));
    // A node that does not answer is not healthy. So `dui health` exits with 1 (unhealthy),
    // although other commands exit with 3 (no answer).
    let health = output(dui().args(["health", "--addr", &address]));
    assert_eq!(health.status.code(), Some(1));
}

#[test]
fn a_refusal_is_in_words_of_the_command_line() {
    let cluster = Cluster::new("words");
    let ann = cluster.start("ann", &[]);
    let _bo = cluster.start("bo", &["--role", "worker"]);
    ann.sees("bo", "alive");
    for (refused, told) in [
        (&["forget", "bo"][..], "use --force"),
        (&["forget", &"7f3a".repeat(8)], "use --force"),
        (&["why", "cy"], "\"dui members\" lists all"),
        (&["managers", "demote", "bo"], "\"dui managers\" lists them"),
        (&["leader", "move", "bo"], "\"dui managers\" lists them"),
    ] {
        let answer = ann.ask(refused);
        let text = stderr(&answer);
        assert_eq!(answer.status.code(), Some(1), "{text}");
        assert!(text.contains(told), "{refused:?}: {text}");
        assert!(!text.contains("/v1/") && !text.contains("=true"), "{text}");
    }
}

#[test]
fn a_watch_that_nobody_reads_ends_without_waiting_for_news() {
    let cluster = Cluster::new("abandoned");
    let ann = cluster.start("ann", &[]);
    let mut watch = dui()
        .args(["members", "--watch", "--addr", &ann.field("client")])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first = String::new();
    let mut reader = BufReader::new(watch.stdout.take().unwrap());
    reader.read_line(&mut first).unwrap();
    assert!(first.starts_with("NAME"), "{first}");
    drop(reader);
    let ended = eventually("the watch ends", || watch.try_wait().unwrap());
    assert!(ended.success(), "{ended}");
}
