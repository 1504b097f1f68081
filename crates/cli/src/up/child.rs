//! Child: runs one node of `dui up` as a child process, and reports the events of that node.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::time::Duration;

use dui_client::{Client, Leader, Member, WatchFilter};
use dui_services::Dns;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{ChildStderr, Command};
use tokio::sync::mpsc;

use crate::failure::Failure;

/// What a child reports.
pub(super) enum Event {
    /// The node is ready.
    Ready { index: usize, ready: Box<Ready> },
    /// The node's member list or its leader has changed.
    Changed,
    /// The node has logged an error.
    Error { index: usize, line: String },
    /// The process has exited. `status` is `None` if a signal killed the process.
    Exited { index: usize, status: Option<i32> },
}

/// The name and the API address of a node that has finished starting.
pub(super) struct Ready {
    pub(super) name: String,
    /// The base URL of the node's API.
    pub(super) client: String,
    pub(super) dns: Option<SocketAddr>,
    api: Option<Client>,
}

/// One node and its process.
pub(super) struct Child {
    pub(super) pid: u32,
    pub(super) ready: Option<Ready>,
    /// The last error that the node has logged.
    pub(super) error: Option<String>,
    /// The exit code. `None` while the process runs. `Some(None)` if a signal has
    /// killed it.
    pub(super) status: Option<Option<i32>>,
}

/// A node's log line, with only the fields that `dui up` needs.
#[derive(Deserialize)]
struct Line {
    level: String,
    event: String,
    member: Option<String>,
    client: Option<String>,
    dns: Option<SocketAddr>,
    reason: Option<String>,
}

impl Child {
    /// Starts a node of the cluster with the name `cluster`. The node uses free ports on loopback.
    ///
    /// The node runs in its own process group. So Ctrl-C reaches only `dui up`, which then stops
    /// the node. If `dui up` dies, the node leaves the cluster.
    pub(super) fn spawn(
        index: usize,
        cluster: &str,
        report: mpsc::Sender<Event>,
    ) -> Result<Self, Failure> {
        let failed = |error| Failure::failed(format!("cannot start a node: {error}"));
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        command
            .args(["run", "--cluster", cluster, "--log-format", "json"])
            .args(["--parent", &std::process::id().to_string()])
            .args(["--dns-port", &dns_port(index).to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true);
        // Remove the `DUI_*` variables. A setting such as a port is meant for one node,
        // but here all nodes would inherit it.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("DUI_") {
                command.env_remove(name);
            }
        }
        let mut process = command.spawn().map_err(failed)?;
        let pid = process.id().unwrap_or_default();
        let stderr = process.stderr.take();
        tokio::spawn(async move {
            if let Some(stderr) = stderr {
                listen(index, stderr, &report).await;
            }
            let status = process.wait().await.ok().and_then(|status| status.code());
            // Ignore the error. The send fails only if `dui up` itself is exiting.
            let _ = report.send(Event::Exited { index, status }).await;
        });
        Ok(Self {
            pid,
            ready: None,
            error: None,
            status: None,
        })
    }

    pub(super) fn gone(&self) -> bool {
        self.status.is_some()
    }

    /// Requests the member list from this node. `None` if the node does not answer.
    pub(super) async fn members(&self) -> Option<Vec<Member>> {
        let api = self.ready.as_ref()?.api.as_ref()?;
        api.members(&[]).await.ok()
    }

    /// Requests the current leader from this node. `None` if the node does not answer.
    pub(super) async fn leader(&self) -> Option<Leader> {
        let api = self.ready.as_ref()?.api.as_ref()?;
        api.leader().await.ok()
    }

    /// Sends SIGTERM to the node, so that it leaves the cluster.
    pub(super) fn terminate(&self) {
        if let (false, Ok(pid)) = (self.gone(), i32::try_from(self.pid)) {
            // An error means that the process has already ended.
            let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
        }
    }
}

/// The first node gets the port that the recipes for resolvers name, if that is free.
fn dns_port(index: usize) -> u16 {
    const USUAL: u16 = 8600;
    let is_free = || Dns::bind((Ipv4Addr::LOCALHOST, USUAL).into()).is_ok();
    if index == 0 && is_free() { USUAL } else { 0 }
}

/// Reads the log of the node until EOF.
async fn listen(index: usize, stderr: ChildStderr, report: &mpsc::Sender<Event>) {
    let mut lines = BufReader::new(stderr).lines();
    while let Ok(Some(text)) = lines.next_line().await {
        let event = match serde_json::from_str::<Line>(&text) {
            Ok(Line {
                event,
                member: Some(name),
                client: Some(address),
                dns,
                ..
            }) if event == "ready" => {
                let client = format!("http://{address}");
                let api = quick_client(&client);
                if let Some(api) = api.clone() {
                    tokio::spawn(follow(api, report.clone()));
                }
                Event::Ready {
                    index,
                    ready: Box::new(Ready {
                        name,
                        client,
                        dns,
                        api,
                    }),
                }
            }
            Ok(line) if line.level != "error" => continue,
            Ok(line) => Event::Error {
                index,
                line: line.reason.unwrap_or(line.event),
            },
            // This is not a JSON log line. It is a command-line error or a panic message.
            Err(_) => Event::Error { index, line: text },
        };
        if report.send(event).await.is_err() {
            return;
        }
    }
}

/// Reports each change of the node's member list or leader, until the node stops.
async fn follow(client: Client, report: mpsc::Sender<Event>) {
    let filter = WatchFilter {
        members: true,
        leader: true,
        ..WatchFilter::default()
    };
    let Ok(mut watch) = client.watch(&filter, None).await else {
        return;
    };
    while let Some(Ok(_)) = watch.next().await {
        if report.send(Event::Changed).await.is_err() {
            return;
        }
    }
}

/// Creates a client with a short timeout, so that the display does not wait for a node
/// that is suspended.
fn quick_client(address: &str) -> Option<Client> {
    let client = Client::new(address).ok()?;
    Some(client.with_timeout(Duration::from_millis(500)))
}
