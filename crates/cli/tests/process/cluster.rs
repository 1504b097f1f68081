//! Cluster: starts the nodes of a test as processes. The processes are killed when the test ends,
//! even if the test fails.

use std::io::{BufRead, BufReader, Read};
use std::ops::Range;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::ports;

/// The timeout for each wait in a test. It is long enough even for a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);

/// The variables that give a node its ports. A flag overrides them.
pub(crate) const PORT_VARIABLES: [&str; 3] =
    ["DUI_PEER_PORT", "DUI_CLIENT_PORT", "DUI_HEALTH_PORT"];

/// A command for the `dui` binary. It does not inherit any `DUI_*` variables.
pub(crate) fn dui() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dui"));
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("DUI_") {
            command.env_remove(name);
        }
    }
    // Ignore any cluster addresses that the user has saved with `dui context`.
    command.env("XDG_CONFIG_HOME", "/nonexistent");
    command.stdin(Stdio::null());
    command
}

/// Runs a command that exits by itself.
pub(crate) fn output(command: &mut Command) -> Output {
    command.output().unwrap()
}

pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// Waits until `condition` returns a value, and returns that value.
pub(crate) fn eventually<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = condition() {
            return found;
        }
        assert!(
            Instant::now() < deadline,
            "never within {PATIENCE:?}: {what}"
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// A cluster name and ports that no other test uses.
pub(crate) struct Cluster {
    name: String,
    discovery_port: u16,
    ports: Range<u16>,
}

impl Cluster {
    pub(crate) fn new(story: &str) -> Self {
        let mut ports = ports::block();
        Self {
            name: format!("{story}-{}", std::process::id()),
            discovery_port: ports.next().unwrap(),
            ports,
        }
    }

    /// The cluster name and the discovery port.
    pub(crate) fn flags(&self) -> (String, String) {
        (self.name.clone(), self.discovery_port.to_string())
    }

    /// Creates the command `dui run` for a node of this cluster. The node gets the first ports
    /// that are free now, so start it before you create the next command.
    pub(crate) fn run(&self, arguments: &[&str]) -> Command {
        let ports = ports::first_free::<3>(self.ports.clone()).map(|port| port.to_string());
        let mut command = dui();
        command
            .envs(PORT_VARIABLES.into_iter().zip(ports))
            .args(["run", "--cluster", &self.name, "--log-format", "json"])
            .args(["--discovery-port", &self.discovery_port.to_string()])
            .args(arguments);
        command
    }

    /// Starts a node, and waits until it is ready.
    pub(crate) fn start(&self, name: &str, arguments: &[&str]) -> Node {
        let mut command = self.run(arguments);
        Node::start(command.args(["--name", name]))
    }
}

/// A running node, and the log that it has written so far.
pub(crate) struct Node {
    child: Child,
    log: Arc<Log>,
    ready: Value,
}

#[derive(Default)]
struct Log {
    lines: Mutex<Vec<Value>>,
    news: Condvar,
    reader: Mutex<Reader>,
    ended: AtomicBool,
}

/// What the reader of a node's log does next.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Reader {
    #[default]
    Reads,
    /// Keeps the pipe open, but reads nothing.
    Sleeps,
    /// Closes the pipe.
    GoesAway,
}

impl Node {
    /// Starts `dui run --log-format json`, and waits for the line `ready`.
    pub(crate) fn start(command: &mut Command) -> Self {
        let child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut node = Self {
            child,
            log: Arc::default(),
            ready: Value::Null,
        };
        let stderr = node.child.stderr.take().unwrap();
        let log = node.log.clone();
        std::thread::spawn(move || collect(stderr, &log));
        node.ready = node.says("ready", |_| true);
        node
    }

    /// The same as [`Node::start`], but SIGHUP makes the node read its files again, even if the
    /// test runs in a terminal. To achieve this, a shell sets SIGHUP to "ignored" before it starts
    /// the node, like `nohup`.
    pub(crate) fn start_without_terminal(run: &Command) -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", "trap '' HUP; exec \"$@\"", "sh"]);
        shell.arg(run.get_program()).args(run.get_args());
        shell.envs(
            run.get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        Self::start(&mut shell)
    }

    /// Returns a field of the log line `ready`.
    pub(crate) fn field(&self, name: &str) -> String {
        let value = self.ready[name].as_str();
        value
            .unwrap_or_else(|| panic!("no {name} in {}", self.ready))
            .into()
    }

    /// Waits for a log line with this event. The line must also satisfy `fits`.
    pub(crate) fn says(&self, event: &str, fits: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + PATIENCE;
        let mut lines = self.log.lines.lock().unwrap();
        loop {
            let found = lines
                .iter()
                .find(|line| line["event"] == event && fits(line));
            if let Some(line) = found {
                return line.clone();
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let ended = self.log.ended.load(Ordering::Relaxed);
            assert!(!left.is_zero() && !ended, "no {event} in {lines:#?}");
            (lines, _) = self.log.news.wait_timeout(lines, left).unwrap();
        }
    }

    /// Waits until the node has logged this event about a member with this name.
    pub(crate) fn says_of(&self, event: &str, member: &str) -> Value {
        self.says(event, |line| line["member"] == member)
    }

    /// Whether the node has logged this event so far.
    pub(crate) fn said(&self, event: &str) -> bool {
        let lines = self.log.lines.lock().unwrap();
        lines.iter().any(|line| line["event"] == event)
    }

    /// Runs `dui COMMAND…` with the address of this node.
    pub(crate) fn ask(&self, arguments: &[&str]) -> Output {
        output(
            dui()
                .args(arguments)
                .args(["--addr", &self.field("client")]),
        )
    }

    /// The member list of this node.
    pub(crate) fn members(&self) -> Vec<Value> {
        let answer = self.ask(&["members", "--json"]);
        let list: Value = serde_json::from_slice(&answer.stdout)
            .unwrap_or_else(|_| panic!("{}", stderr(&answer)));
        list["members"].as_array().unwrap().clone()
    }

    /// Waits until this node lists the member `name` with the state `state`.
    pub(crate) fn sees(&self, name: &str, state: &str) {
        eventually(&format!("{name} is {state}"), || {
            let members = self.members();
            members
                .iter()
                .any(|m| m["name"] == name && m["state"] == state)
                .then_some(())
        });
    }

    /// Changes what the reader of the node's log does. The change takes effect after the next line.
    pub(crate) fn set_reader(&self, reader: Reader) {
        *self.log.reader.lock().unwrap() = reader;
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).unwrap();
        kill(Pid::from_raw(pid), signal).unwrap();
    }

    /// The exit status of the process. `None` if it is still running.
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().unwrap()
    }

    /// Waits until the process ends.
    pub(crate) fn ends(&mut self) -> ExitStatus {
        eventually("the process ends", || self.ended())
    }

    /// Waits until the process ends, and returns its exit code.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        self.ends().code()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Ignore the error. `kill` fails only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking()
            && let Ok(lines) = self.log.lines.lock()
        {
            eprintln!("the log of {} ends with:", self.ready["member"]);
            for line in &lines[lines.len().saturating_sub(40)..] {
                eprintln!("{line}");
            }
        }
    }
}

fn collect(stderr: impl Read, log: &Log) {
    let mut lines = BufReader::new(stderr).lines();
    while let Some(Ok(line)) = lines.next() {
        let line = serde_json::from_str(&line).unwrap_or(Value::String(line));
        log.lines.lock().unwrap().push(line);
        log.news.notify_all();
        match *log.reader.lock().unwrap() {
            Reader::Reads => {}
            Reader::GoesAway => return,
            // Leak the reader, so that the pipe stays open until the test process exits.
            Reader::Sleeps => return std::mem::forget(lines),
        }
    }
    log.ended.store(true, Ordering::Relaxed);
    log.news.notify_all();
}
