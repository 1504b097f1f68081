//! Handlers: `dui watch --exec` runs a command for each event.
//!
//! If events arrive faster than the commands handle them, `dui watch` stops reading events for a
//! while. When it reads again, it gets the events that it missed.

use std::time::Duration;

use dui_client::{Error, WatchEvent};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::source::{Source, filter};
use super::told::Seen;
use crate::args::WatchArgs;
use crate::ask::common::client::reach;
use crate::ask::common::heritage::Heritage;
use crate::exec::{End, Job};
use crate::failure::Failure;
use crate::parent;
use crate::signals::{Children, Signals};
use crate::stderr;
use crate::text::Text;

/// The maximum number of events that are queued for the command of `--exec`.
const QUEUE_MAX: usize = 64;
/// The maximum number of events that `--window` collects for one run of the user's command.
const TOGETHER_MAX: usize = 10_000;

/// Runs the command for each event, until there are no more events or this process must exit.
pub(super) async fn run(command: &str, args: &WatchArgs) -> Result<(), Failure> {
    let mut signals = Signals::install(Children::Own)?;
    let opening = async {
        let (client, target) = reach(&args.ask, !args.no_follow).await?;
        let heritage = Heritage::of(target, &client).await;
        Ok::<_, Failure>((Source::open(client, args).await?, heritage))
    };
    let (source, heritage) = tokio::select! {
        opened = opening => opened?,
        () = signals.leave() => return Ok(()),
    };
    // A script that renders a file must run even if there is nothing yet.
    let complete = args.initial || !args.service.is_empty();
    let (members, args) = (filter(args).members, &args.handlers);
    let (sender, mut events) = mpsc::channel::<Seen>(QUEUE_MAX);
    let reading = tokio::spawn(read(source, members, complete, sender));
    let (end, ending) = watch::channel(false);
    let mut waiting = Vec::new();
    let mut due = Instant::now();
    let mut running = JoinSet::new();
    // One run gets the whole present state.
    let (mut open, mut gathers) = (true, complete);
    while open || !waiting.is_empty() || !running.is_empty() {
        let most = if args.window.is_zero() {
            1
        } else {
            TOGETHER_MAX
        };
        let may_run = !gathers && !waiting.is_empty() && running.len() < args.parallel;
        tokio::select! {
            event = events.recv(), if open && (gathers || waiting.len() < most) => match event {
                Some(event) => {
                    if waiting.is_empty() {
                        due = Instant::now() + args.window;
                    }
                    gathers &= event.kind() != "complete";
                    waiting.push(event);
                }
                // A script must not take a part of the present state for the whole.
                None if gathers => break,
                None => open = false,
            },
            () = sleep_until(due), if may_run => {
                let mut job = job(command, &waiting, args.exec_timeout);
                heritage.pass_to(&mut job.command);
                let what = described(&waiting);
                waiting.clear();
                running.spawn(tell_end(job, what, ending.clone()));
            }
            Some(_) = running.join_next() => {}
            () = signals.leave() => {
                end.send_replace(true);
                while running.join_next().await.is_some() {}
                return Ok(());
            }
        }
    }
    // The queue is closed, so the reading task has finished. Return the result of that task.
    match reading.await {
        Ok(ended) => ended.map_err(Failure::from),
        Err(error) => Err(Failure::failed(format!("the watch has ended: {error}"))),
    }
}

/// Forwards events from `source` to the queue, while commands run. `members` is `true` if the user
/// has selected member events, and `complete` if the end of the present state counts as an event.
async fn read(
    mut source: Source,
    members: bool,
    complete: bool,
    events: mpsc::Sender<Seen>,
) -> Result<(), Error> {
    while let Some(seen) = source.next().await? {
        let is_change = match &seen {
            Seen::Instance { .. } => true,
            Seen::Event(told) => match told.event {
                WatchEvent::Reset(_) => members,
                WatchEvent::Complete => complete,
                WatchEvent::Progress(_) => false,
                _ => true,
            },
        };
        if is_change && events.send(seen).await.is_err() {
            break;
        }
    }
    Ok(())
}

fn job(command: &str, events: &[Seen], time_max: Duration) -> Job {
    let mut input = String::new();
    for event in events {
        input.push_str(&event.json().to_string());
        input.push('\n');
    }
    let last = events.last();
    let kind = last.map_or("", Seen::kind).to_owned();
    let name = last.map_or("", Seen::name).to_owned();
    let replayed = last.is_some_and(Seen::is_replayed);
    Job {
        command: parent::child(["sh", "-c", command]),
        variables: vec![
            ("DUI_EVENT", kind),
            ("DUI_EVENT_NAME", name),
            ("DUI_EVENT_REPLAYED", replayed.to_string()),
            ("DUI_EVENT_COUNT", events.len().to_string()),
        ],
        input: input.into(),
        time_max,
    }
}

fn described(events: &[Seen]) -> String {
    match events {
        [event] => format!("{} {}", event.kind(), event.name()),
        _ => format!("{} events", events.len()),
    }
}

/// Runs a command. If the command fails, writes the reason to stderr.
async fn tell_end(job: Job, what: String, mut ending: watch::Receiver<bool>) {
    let cancelled = async {
        // An error means that the sender was dropped, because the process is exiting.
        let _ = ending.wait_for(|ending| *ending).await;
    };
    let told = match job.run(cancelled).await {
        Ok(End::Code(0) | End::Cancelled) => return,
        Ok(end) => format!("dui: the command for {what} ended with {end}"),
        Err(error) => format!("dui: the command for {what} cannot be started: {error}"),
    };
    stderr::write(Text::line(told).as_str());
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_client::UserEvent;

    use super::super::told::Told;
    use super::*;

    fn event(name: &str) -> Told {
        Told {
            id: None,
            event: WatchEvent::UserEvent(UserEvent {
                version: String::new(),
                timestamp: 1,
                at: String::new(),
                origin: "a1".into(),
                name: name.into(),
                replayed: false,
                payload: b"v1\n".to_vec().into(),
            }),
            replayed: false,
        }
    }

    #[test]
    fn a_command_gets_a_line_for_each_event_and_the_last_one_in_its_environment() {
        let events = [event("a"), event("b")].map(Seen::from);
        let job = job("cat", &events, Duration::from_secs(1));
        let input = String::from_utf8(job.input).unwrap();
        let lines: Vec<serde_json::Value> = input
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        assert_eq!(lines.len(), 2);
        assert_eq!(lines[0]["data"]["payload"], "v1\n");
        let variables: Vec<&str> = job
            .variables
            .iter()
            .map(|(_, text)| text.as_str())
            .collect();
        assert_eq!(variables, ["user_event", "b", "false", "2"]);
    }
}
