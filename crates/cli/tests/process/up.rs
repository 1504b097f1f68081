//! Up: tests `dui up` without a terminal. The command must print the state of the cluster after
//! each change, and must exit cleanly.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cluster::{PATIENCE, dui, eventually};

/// A running `dui up`. Its nodes stop when it stops.
struct Up {
    child: std::process::Child,
    lines: Receiver<String>,
}

impl Up {
    fn start(nodes: &str) -> Self {
        let mut child = dui()
            .args(["up", "--nodes", nodes])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let (shown, lines) = channel();
        std::thread::spawn(move || {
            let mut lines = stdout.lines().map_while(Result::ok);
            // Forward lines until a send fails. That happens when the test ends and drops the
            // receiver.
            lines.all(|line| shown.send(line).is_ok())
        });
        Self { child, lines }
    }

    /// Reads the output until a line contains `text`.
    fn shows(&mut self, text: &str) -> String {
        loop {
            let line = self.lines.recv_timeout(PATIENCE);
            let line = line.unwrap_or_else(|error| panic!("no {text}: {error}"));
            if line.contains(text) {
                return line;
            }
        }
    }

    fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).unwrap();
        kill(Pid::from_raw(pid), signal).unwrap();
    }

    fn exit_code(&mut self) -> Option<i32> {
        eventually("dui up ends", || self.child.try_wait().unwrap()).code()
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn three_nodes_find_each_other_one_is_killed_and_the_rest_leave() {
    let mut up = Up::start("3");
    up.shows("all 3 running nodes see each other");
    up.shows("  leader  ");
    let crash = up.shows("crash  kill -9 ");
    let (pid, name) = crash["crash  kill -9 ".len()..].split_once("  # ").unwrap();
    kill(Pid::from_raw(pid.parse().unwrap()), Signal::SIGKILL).unwrap();
    eventually("the killed node shows as failed", || {
        let line = up.shows(name);
        line.contains("failed").then_some(())
    });
    up.signal(Signal::SIGTERM);
    up.shows("2 of 2 nodes left");
    assert_eq!(up.exit_code(), Some(0));
}

#[test]
fn a_command_that_it_suggests_works_without_dui_in_the_path() {
    let mut up = Up::start("1");
    let open = up.shows("open   http://127.0.0.1:");
    assert!(open.contains("/ui/"), "{open}");
    let ask = up.shows("ask    ");
    let mut words = ask["ask    ".len()..].split(' ');
    let answer = Command::new(words.next().unwrap())
        .args(words)
        .env_remove("PATH")
        .output()
        .unwrap();
    assert!(answer.status.success(), "{ask}: {answer:?}");
}

#[test]
fn it_serves_dns() {
    let mut up = Up::start("1");
    let dig = up.shows("dns    dig ");
    eventually("the suggested lookup finds the node", || {
        let words = dig.split_whitespace().skip(2);
        let answer = Command::new("dig").args(words).arg("+short").output();
        (answer.unwrap().stdout == b"127.0.0.1\n").then_some(())
    });
}

#[test]
fn no_node_outlives_a_killed_parent() {
    let mut up = Up::start("1");
    let crash = up.shows("crash  kill -9 ");
    let pid = crash["crash  kill -9 ".len()..].split_once(' ').unwrap().0;
    let pid = Pid::from_raw(pid.parse().unwrap());
    up.signal(Signal::SIGKILL);
    up.exit_code();
    eventually("the node is gone", || {
        // A zombie also counts as gone. An exited process is a zombie until its parent reaps it.
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        (stat.is_empty() || stat.contains(") Z ")).then_some(())
    });
}

#[test]
fn it_ends_when_nobody_reads_what_it_shows() {
    let mut child = dui()
        .args(["up", "--nodes", "1"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first = String::new();
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    stdout.read_line(&mut first).unwrap();
    drop(stdout);
    let status = eventually("dui up ends", || child.try_wait().unwrap());
    assert_eq!(status.code(), Some(0), "{first}");
}
