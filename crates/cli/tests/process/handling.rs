//! Handling: tests that `dui watch --exec` runs a command for each event, and that all
//! commands stop when the watch stops.

use std::fs::read_to_string;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cluster::{Cluster, Node, dui, eventually};
use crate::following::near;
use crate::ports::reserved;

/// A running `dui watch --exec`. It is killed when the test ends.
struct Watch(Child);

impl Watch {
    fn start(command: &mut Command) -> Self {
        Self(command.stderr(Stdio::piped()).spawn().unwrap())
    }

    fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.0.id()).unwrap();
        kill(Pid::from_raw(pid), signal).unwrap();
    }

    /// Stops the watch with SIGTERM, as a user would. Returns what the watch has written to stderr.
    fn stop(mut self) -> String {
        self.signal(Signal::SIGTERM);
        let mut stderr = self.0.stderr.take().unwrap();
        let mut text = String::new();
        std::io::Read::read_to_string(&mut stderr, &mut text).unwrap();
        assert!(self.0.wait().unwrap().success(), "{text}");
        text
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts `dui watch --event --exec COMMAND` for this node.
fn watch(node: &Node, command: &str, flags: &[&str]) -> Watch {
    let mut watch = dui();
    watch.args(["watch", "--addr", &node.field("client"), "--event"]);
    Watch::start(watch.args(["--exec", command]).args(flags))
}

#[test]
fn each_event_is_handled_once_and_in_order_although_the_node_is_killed() {
    let cluster = Cluster::new("handled");
    let [first, second] = reserved();
    let start = |name, port: u16| cluster.start(name, &["--client-port", &port.to_string()]);
    let (mut ann, bo): (Node, Node) = (start("ann", first), start("bo", second));
    let cy = cluster.start("cy", &[]);
    for node in [&ann, &bo] {
        node.sees("cy", "alive");
    }
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("handled");
    let handler = format!("cat >>{}", file.display());
    let flags = ["watch", "--event", "deploy", "--exec", &handler];
    let _watch = Watch::start(&mut near(first, &flags));
    let handled = || -> Vec<String> {
        let lines = read_to_string(&file).unwrap_or_default();
        let payload = |line: &str| -> String {
            let event: serde_json::Value = serde_json::from_str(line).unwrap();
            event["data"]["payload"].as_str().unwrap().into()
        };
        lines.lines().map(payload).collect()
    };
    let publish = |number: usize| {
        let published = cy.ask(&["event", "deploy", &number.to_string()]);
        assert!(published.status.success());
    };
    // The watch may miss an event if the event is published before the watch has started. So
    // publish events until the watch receives an event.
    eventually("the watch has begun", || {
        publish(0);
        (!handled().is_empty()).then_some(())
    });
    for number in 1..=20 {
        if number == 10 {
            ann.signal(Signal::SIGKILL);
            ann.ends();
        }
        publish(number);
    }
    let last = || handled().contains(&"20".to_owned()).then(handled);
    let mut all = eventually("the last event is handled", last);
    all.retain(|payload| payload != "0");
    let expected: Vec<String> = (1..=20).map(|number| number.to_string()).collect();
    assert_eq!(all, expected);
}

#[test]
fn an_entry_that_was_deleted_while_no_node_was_watched_is_handled_as_deleted() {
    let cluster = Cluster::new("gap");
    let (mut ann, bo) = (cluster.start("ann", &[]), cluster.start("bo", &[]));
    bo.sees("ann", "alive");
    let write = |words: &[&str]| assert!(bo.ask(words).status.success(), "{words:?}");
    for key in ["c/gone", "c/same"] {
        write(&["put", key, "1", "--ack", "all"]);
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    let handler = format!("cat >>{}", file.path().display());
    let both = format!("{},{}", ann.field("client"), bo.field("client"));
    let flags = ["watch", "--addr", &both, "--shared", "c/"];
    let watch = Watch::start(dui().args(flags).args(["--exec", &handler]));
    let handled = |count: usize| -> Vec<String> {
        let lines = eventually("the changes are handled", || {
            let lines = read_to_string(file.path()).unwrap();
            (lines.matches('\n').count() >= count).then_some(lines)
        });
        let change = |line: &str| {
            let event: serde_json::Value = serde_json::from_str(line).unwrap();
            let (data, replayed) = (&event["data"], &event["replayed"]);
            format!("{} {} {replayed}", data["change"], data["entry"]["key"]).replace('"', "")
        };
        lines.lines().map(change).collect()
    };
    assert_eq!(handled(2), ["put c/gone true", "put c/same true"]);

    watch.signal(Signal::SIGSTOP);
    ann.signal(Signal::SIGKILL);
    ann.ends();
    write(&["delete", "c/gone"]);
    watch.signal(Signal::SIGCONT);
    handled(3);
    write(&["put", "c/new", "1"]);
    assert_eq!(handled(4)[2..], ["deleted c/gone true", "put c/new null"]);
}

#[test]
fn with_parallel_a_slow_command_does_not_delay_the_next_one() {
    let cluster = Cluster::new("parallel");
    let ann = cluster.start("ann", &[]);
    let directory = tempfile::tempdir().unwrap();
    let command = format!(
        "echo >{}/$DUI_EVENT_NAME; test $DUI_EVENT_NAME != slow || sleep 600",
        directory.path().display()
    );
    let watch = watch(&ann, &command, &["--parallel", "2"]);
    let has_run = |name: &str| read_to_string(directory.path().join(name)).ok();
    eventually("it has begun", || {
        assert!(ann.ask(&["event", "begin"]).status.success());
        has_run("begin")
    });
    for name in ["slow", "next"] {
        assert!(ann.ask(&["event", name]).status.success());
        eventually("the command runs", || has_run(name));
    }
    watch.stop();
}

#[test]
fn commands_that_fail_or_hang_are_named_and_the_next_one_runs() {
    let cluster = Cluster::new("failing");
    let ann = cluster.start("ann", &[]);
    let directory = tempfile::tempdir().unwrap();
    let command = format!(
        "case $DUI_EVENT_NAME in fail) exit 3;; hang) sleep 60;; *) echo >{}/$DUI_EVENT_NAME;; esac",
        directory.path().display()
    );
    let has_run = |name: &str| read_to_string(directory.path().join(name)).ok();
    let watch = watch(&ann, &command, &["--exec-timeout", "2s"]);
    eventually("it has begun", || {
        assert!(ann.ask(&["event", "begin"]).status.success());
        has_run("begin")
    });
    for name in ["fail", "hang", "end"] {
        assert!(ann.ask(&["event", name]).status.success());
    }
    eventually("the last one runs", || has_run("end"));
    let told = watch.stop();
    for end in [
        "user_event fail ended with exit code 3",
        "user_event hang ended with SIGTERM",
    ] {
        assert!(told.contains(end), "{told}");
    }
}

#[test]
fn sigterm_ends_a_command_that_handles_no_signals() {
    let cluster = Cluster::new("plain-command");
    let ann = cluster.start("ann", &[]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pid");
    let command = format!("echo $$ >{}; exec sleep 60", file.display());
    let watch = watch(&ann, &command, &[]);
    let pid = eventually("the command runs", || {
        assert!(ann.ask(&["event", "any"]).status.success());
        let pid = read_to_string(&file).ok()?;
        pid.trim().parse::<i32>().ok()
    });
    let pid = Pid::from_raw(pid);
    kill(pid, Signal::SIGTERM).unwrap();
    eventually("the command is gone", || kill(pid, None).err());
    let told = watch.stop();
    assert!(told.contains("ended with signal 15"), "{told}");
}

#[test]
fn events_of_a_moment_can_be_handled_together_and_no_command_outlives_the_watch() {
    let cluster = Cluster::new("together");
    let ann = cluster.start("ann", &[]);
    let directory = tempfile::tempdir().unwrap();
    let [counts, pid] = ["counts", "pid"].map(|name| directory.path().join(name));
    let command = format!(
        "wc -l >>{}; test $DUI_EVENT_NAME != last || {{ echo $$ >{}; sleep 60; }}",
        counts.display(),
        pid.display()
    );
    let watch = watch(&ann, &command, &["--window", "1s"]);
    let counted = || read_to_string(&counts).ok().filter(|text| !text.is_empty());
    eventually("it has begun", || {
        assert!(ann.ask(&["event", "first"]).status.success());
        counted()
    });
    for name in ["a", "b", "last"] {
        assert!(ann.ask(&["event", name]).status.success());
    }
    let pid = eventually("the last one runs", || {
        let pid = read_to_string(&pid).ok()?;
        pid.trim().parse::<i32>().ok()
    });
    let lines = counted().unwrap();
    assert!(lines.lines().any(|count| count.trim() != "1"), "{lines}");
    let began = Instant::now();
    watch.stop();
    assert!(began.elapsed() < Duration::from_secs(5));
    assert!(kill(Pid::from_raw(pid), None).is_err(), "{pid} runs");
}
