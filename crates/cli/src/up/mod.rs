//! Up: `dui up` starts a cluster on this machine, so that users can try dui.
//!
//! Each node is a separate process, so users can kill single nodes. When `dui up` stops, all nodes
//! leave the cluster and exit. `dui up` shows the member list that it reads from the API of one
//! node.

mod child;

use std::io;
use std::time::Duration;

use dui_client::{Member, MemberState};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use crate::args::UpArgs;
use crate::ask::{Marks, table};
use crate::failure::Failure;
use crate::screen::{self, Screen};
use crate::signals::{Children, Signals};
use crate::stderr;
use crate::text::{Paint, Text};
use child::{Child, Event};

/// When a node's process exits, `dui up` notices the exit within this time.
const EXIT_KNOWN_MAX: Duration = Duration::from_millis(20);
/// The longest time to wait for all nodes to leave the cluster. It is a little longer than the
/// default `--leave-timeout` of a node.
const LEAVE_MAX: Duration = Duration::from_secs(12);
/// The longest time that `dui up` waits for its final output line to be written.
const LAST_LINE_MAX: Duration = Duration::from_secs(1);

/// Runs the nodes. Stops when a signal arrives, when the reader of stdout closes the pipe, or when
/// all nodes have exited.
pub(crate) async fn up(args: UpArgs) -> Result<u8, Failure> {
    let mut signals = Signals::install(Children::Own)?;
    stderr::start().map_err(|error| Failure::failed(format!("cannot write errors: {error}")))?;
    let name = match args.cluster {
        Some(name) => name.to_string(),
        None => new_name()?,
    };
    let (report, mut events) = mpsc::channel(64);
    let mut cluster = Cluster {
        name,
        children: Vec::new(),
        screen: Screen::stdout(),
        shown: None,
    };
    for index in 0..usize::from(args.nodes) {
        cluster
            .children
            .push(Child::spawn(index, &cluster.name, report.clone())?);
    }
    let ended = tokio::select! {
        failure = cluster.live(&mut events) => Err(failure),
        () = signals.leave() => Ok(()),
        () = screen::abandoned() => Ok(()),
    };
    let code = cluster.leave(&mut events).await;
    ended.map(|()| code)
}

/// A cluster name that no other node on this machine uses.
fn new_name() -> Result<String, Failure> {
    let mut bytes = [0; 4];
    getrandom::fill(&mut bytes)
        .map_err(|error| Failure::failed(format!("no randomness: {error}")))?;
    Ok(format!("up-{:08x}", u32::from_be_bytes(bytes)))
}

/// The nodes, and what is shown about them.
struct Cluster {
    name: String,
    children: Vec<Child>,
    screen: Screen,
    /// The state that was printed last. It is used only if the output is not a terminal.
    shown: Option<Summary>,
}

/// A summary of the cluster state. Without a terminal, the table is printed again only when this
/// summary changes. The summary leaves out how long each member has been in its state.
#[derive(PartialEq, Eq)]
struct Summary {
    states: Vec<(String, MemberState)>,
    agreeing: usize,
    /// The id of the leader.
    leader: Option<String>,
}

impl Cluster {
    /// Shows all changes, until all nodes have exited or a write to stdout fails.
    async fn live(&mut self, events: &mut mpsc::Receiver<Event>) -> Failure {
        let mut tick = tokio::time::interval(Duration::from_secs(1));
        loop {
            tokio::select! {
                Some(event) = events.recv() => self.handle(event),
                _ = tick.tick(), if self.screen.terminal => {}
            }
            if self.children.iter().all(Child::gone) {
                return Failure::failed(self.last_error());
            }
            if let Err(failure) = self.show().await {
                return failure;
            }
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Changed => {}
            Event::Ready { index, ready } => self.children[index].ready = Some(*ready),
            Event::Error { index, line } => self.children[index].error = Some(line),
            Event::Exited { index, status } => self.children[index].status = Some(status),
        }
    }

    async fn show(&mut self) -> Result<(), Failure> {
        let alive = self.children.iter().filter(|child| !child.gone()).count();
        let mut agreeing = 0;
        let mut view = None;
        for child in self.children.iter().filter(|child| !child.gone()) {
            let Some(members) = child.members().await else {
                continue;
            };
            let seen = members
                .iter()
                .filter(|member| member.state == MemberState::Alive);
            agreeing += usize::from(seen.count() == alive);
            if view.is_none() {
                let leader = child.leader().await.and_then(|leader| leader.id);
                view = Some((members, leader));
            }
        }
        let Some((members, leader)) = view else {
            return Ok(());
        };
        let states = members
            .iter()
            .map(|member| (member.name.clone(), member.state));
        let summary = Summary {
            states: states.collect(),
            agreeing,
            leader: leader.clone(),
        };
        let first = self.shown.is_none();
        let worth_printing = self.shown.as_ref() != Some(&summary) && (!first || agreeing == alive);
        if self.screen.terminal || worth_printing {
            let marks = Marks {
                leader,
                ..Marks::default()
            };
            let body = self.view(&members, &marks, agreeing, alive);
            let view = self.screen.redraw(&body, &self.suggestions());
            print(view).await?;
            self.shown = Some(summary);
        }
        Ok(())
    }

    fn view(&self, members: &[Member], marks: &Marks, agreeing: usize, alive: usize) -> Text {
        let colour = self.screen.colour;
        let heading = format!("Cluster {}: ", self.name);
        let (agreement, paint) = if agreeing == alive {
            (
                format!("all {alive} running nodes see each other"),
                Paint::Good,
            )
        } else {
            let text = format!("{agreeing} of {alive} running nodes see all of them");
            (text, Paint::Doubtful)
        };
        let heading = [(heading.as_str(), Paint::Bold), (&agreement, paint)];
        let mut view = Text::painted(heading, colour);
        view.push(Text::line(""));
        view.push(table(members, marks, self.screen.layout_of_picture()));
        view
    }

    /// Suggests commands that the user can try in another terminal.
    fn suggestions(&self) -> Text {
        // In the suggested commands, use the path with which the user started this binary. The
        // plain command `dui` might not be in the PATH, for example if `make run` started this
        // binary.
        let typed = std::env::args_os().next().unwrap_or_else(|| "dui".into());
        let dui = typed.to_string_lossy();
        let mut lines = Text::line("");
        let mut add = |line: String| lines.push(Text::line(line));
        let mut running = self.children.iter().filter(|child| !child.gone());
        let (ask, kill) = (running.clone().next(), running.next_back());
        if let Some(ready) = ask.and_then(|child| child.ready.as_ref()) {
            add(format!("open   {}/ui/  # the dashboard", ready.client));
            add(format!("ask    {dui} members --addr {}", ready.client));
            if let Some(dns) = ready.dns {
                add(format!(
                    "dns    dig @{} -p {} {}.node.dui",
                    dns.ip(),
                    dns.port(),
                    ready.name
                ));
            }
        }
        if let Some((child, ready)) = kill.and_then(|child| Some((child, child.ready.as_ref()?))) {
            add(format!("leave  {dui} leave --addr {}", ready.client));
            add(format!("crash  kill -9 {}  # {}", child.pid, ready.name));
        }
        add(match self.screen.terminal {
            true => "stop   Ctrl-C: all leave".into(),
            false => format!("stop   kill {}: all leave", std::process::id()),
        });
        lines
    }

    /// Makes all nodes leave the cluster, and waits until they have exited. Returns the exit code.
    async fn leave(&mut self, events: &mut mpsc::Receiver<Event>) -> u8 {
        // First wait briefly for exit events. A node might have been killed just now, and its exit
        // event might not have arrived yet.
        let exits = async {
            while let Some(event) = events.recv().await {
                self.handle(event);
            }
        };
        let _ = tokio::time::timeout(EXIT_KNOWN_MAX, exits).await;
        let asked: Vec<usize> = (0..self.children.len())
            .filter(|index| !self.children[*index].gone())
            .collect();
        for index in &asked {
            self.children[*index].terminate();
        }
        let all_gone = async {
            while !self.children.iter().all(Child::gone) {
                match events.recv().await {
                    Some(event) => self.handle(event),
                    None => break,
                }
            }
        };
        let in_time = tokio::time::timeout(LEAVE_MAX, all_gone).await.is_ok();
        let clean = |index: &&usize| self.children[**index].status == Some(Some(0));
        let left = asked.iter().filter(clean).count();
        if !asked.is_empty() {
            let text = Text::line(format!("{left} of {} nodes left", asked.len()));
            // The write can block if nobody reads stdout, so it has a timeout. Ignore a failure,
            // because the exit code also shows the result.
            let _ = tokio::time::timeout(LAST_LINE_MAX, print(text.as_str().into())).await;
        }
        u8::from(!in_time || left < asked.len())
    }

    fn last_error(&self) -> String {
        let error = self
            .children
            .iter()
            .find_map(|child| child.error.as_deref());
        match error {
            Some(error) => format!("every node has stopped; one node reported: {error}"),
            None => "every node has stopped".into(),
        }
    }
}

/// Writes to stdout in a separate thread. If nobody reads stdout, the write blocks only that
/// thread, and not the async runtime.
async fn print(text: String) -> io::Result<()> {
    let written = spawn_blocking(move || Screen::stdout().write(text.as_bytes())).await;
    written.unwrap_or_else(|error| Err(io::Error::other(error)))
}
