//! Following: tests that a command without an address finds a node on this host. Also tests that a
//! watch switches to another node when its current node is killed.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::cluster::{Cluster, Node, dui, output, stderr, stdout};
use crate::ports::{nobody, reserved};

/// Creates a command that uses `port` as the default client port.
pub(crate) fn near(port: u16, arguments: &[&str]) -> Command {
    let mut command = dui();
    command.args(arguments);
    command.env("DUI_CLIENT_PORT", port.to_string());
    command
}

#[test]
fn a_watch_tells_everything_once_although_its_node_is_killed() {
    let cluster = Cluster::new("following");
    let [first, second] = reserved();
    let start = |name, port: u16| cluster.start(name, &["--client-port", &port.to_string()]);
    let (mut ann, bo): (Node, Node) = (start("ann", first), start("bo", second));
    let cy = cluster.start("cy", &[]);
    for node in [&ann, &bo] {
        node.sees("cy", "alive");
    }
    assert!(bo.ask(&["event", "before"]).status.success());
    ann.says("user_event", |line| line["name"] == "before");

    let mut watch = near(first, &["watch", "--members", "--event", "--json"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut told = lines.map(|line| -> Value { serde_json::from_str(&line.unwrap()).unwrap() });
    assert_eq!(told.next().unwrap()["event"], "reset");
    ann.signal(Signal::SIGKILL);
    ann.ends();
    cy.sees("ann", "failed");
    assert!(bo.ask(&["event", "between"]).status.success());
    bo.says("user_event", |line| line["name"] == "between");
    assert!(bo.ask(&["event", "end"]).status.success());

    let mut events = Vec::new();
    loop {
        let event = told.next().unwrap();
        let name = event["data"]["name"].as_str().unwrap().to_owned();
        events.push((event["event"].as_str().unwrap().to_owned(), name.clone()));
        if name == "end" {
            break;
        }
    }
    watch.kill().unwrap();
    watch.wait().unwrap();
    let of = |what: &str, name: &str| {
        let same = events
            .iter()
            .filter(|(event, who)| event == what && who == name);
        same.count()
    };
    assert_eq!(of("member_failed", "ann"), 1, "{events:?}");
    assert_eq!(of("user_event", "between"), 1, "{events:?}");
    assert_eq!(of("user_event", "before"), 0, "{events:?}");

    let members = output(&mut near(
        first,
        &["members", "-o", "name", "--state", "alive"],
    ));
    assert_eq!(stdout(&members), "bo\ncy\n");
    let note = stderr(&members);
    assert!(note.contains(&format!("port {second}")), "{note}");
    // `dui leave` uses only the default port, and the node at that port was killed. So the command
    // must fail. It must not make a node at another port leave.
    let leave = output(&mut near(first, &["leave"]));
    assert!(!leave.status.success());
    bo.sees("cy", "alive");
}

#[test]
fn the_first_address_that_answers_is_asked_and_a_leave_needs_a_single_one() {
    let cluster = Cluster::new("addresses");
    let ann = cluster.start("ann", &[]);
    let gone = nobody();
    let both = format!("{gone},{}", ann.field("client"));
    let members = output(dui().args(["members", "-o", "name"]).env("DUI_ADDR", &both));
    assert_eq!(stdout(&members), "ann\n", "{}", stderr(&members));
    let leave = output(dui().args(["leave", "--addr", &both]));
    assert_eq!(leave.status.code(), Some(2));
    assert!(stderr(&leave).contains("one node"), "{}", stderr(&leave));
    ann.sees("ann", "alive");
}

#[test]
fn a_context_names_the_nodes_that_are_asked_until_an_address_does() {
    let cluster = Cluster::new("contexts");
    let (ann, bo) = (cluster.start("ann", &[]), cluster.start("bo", &[]));
    let directory = tempfile::tempdir().unwrap();
    let run = |arguments: &[&str]| {
        let mut command = dui();
        command.args(arguments);
        output(command.env("XDG_CONFIG_HOME", directory.path()))
    };
    for node in [&ann, &bo] {
        let add = [
            "context",
            "add",
            &node.field("member"),
            "--addr",
            &node.field("client"),
        ];
        assert!(run(&add).status.success());
    }
    let asked = |flags: &[&str]| {
        let told = run(&[&["status", "--json"][..], flags].concat());
        let told: Value = serde_json::from_slice(&told.stdout).unwrap();
        told["name"].as_str().unwrap().to_owned()
    };
    assert_eq!(asked(&["--context", "bo"]), "bo");
    assert!(run(&["context", "use", "ann"]).status.success());
    assert_eq!(asked(&[]), "ann");
    assert_eq!(asked(&["--context", "bo"]), "bo");
    assert_eq!(asked(&["--addr", &bo.field("client")]), "bo");
    let list = stdout(&run(&["context", "list"]));
    assert!(
        list.contains("\nann *  ") && list.contains("\nbo     "),
        "{list}"
    );

    let unknown = run(&["members", "--context", "cy"]);
    assert_eq!(unknown.status.code(), Some(2));
    assert!(stderr(&unknown).contains("'cy'"), "{}", stderr(&unknown));
    assert!(run(&["context", "remove", "ann"]).status.success());
    assert!(!stdout(&run(&["context", "list"])).contains("ann"));
}
