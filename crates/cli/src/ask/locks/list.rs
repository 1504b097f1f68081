//! List: `dui locks` and `dui elections` show the holder of each lock or the leader of each
//! election, and the waiting processes. `dui locks NAME` adds the last runs of that job.

use std::collections::BTreeSet;

use dui_client::runs::{Runs, State};
use dui_client::{Client, LockPlace, LockQueue, rfc3339};
use serde::Serialize;

use super::runs::locks_and_runs;
use crate::args::LocksArgs;
use crate::ask::common::client::client;
use crate::ask::common::value::shown;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::{Paint, Text};
use crate::time::Clock;

#[derive(Serialize)]
struct Listing {
    locks: Vec<LockQueue>,
    #[serde(flatten)]
    runs: Option<Runs>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tied_leases: Option<BTreeSet<String>>,
}

#[derive(Serialize)]
struct Elections {
    elections: Vec<LockQueue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tied_leases: Option<BTreeSet<String>>,
}

/// Lists locks.
pub(crate) async fn locks(args: LocksArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    let (locks, runs) = match &args.name {
        Some(name) => locks_and_runs(&client, name).await?,
        None => (client.locks().await?, None),
    };
    let locks = wanted(locks, &args);
    // Without a client, nothing shows that a prefix is meant as a lock. Only its name does.
    let unused = match args
        .name
        .as_ref()
        .filter(|_| locks.is_empty() && !args.json)
    {
        Some(name) => client.queue(name).await.ok(),
        None => None,
    };
    let tied_leases = tied(&client, &locks).await;
    let (screen, list) = (
        Screen::stdout(),
        Listing {
            locks,
            runs,
            tied_leases,
        },
    );
    let (clock, layout) = (args.times.clock(), screen.layout());
    screen.answer(args.json, &list, || {
        let mut text = table(
            &list.locks,
            list.tied_leases.as_ref(),
            "has it",
            clock.clone(),
            layout,
        );
        unused.iter().for_each(|it| text.push(advice(it)));
        if let Some(runs) = &list.runs {
            text.push(Text::line(""));
            text.push(table_of_runs(runs, &clock, layout));
        }
        text
    })
}

/// Lists elections.
pub(crate) async fn elections(args: LocksArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    let elections = wanted(client.elections().await?, &args);
    let tied_leases = tied(&client, &elections).await;
    let (screen, list) = (
        Screen::stdout(),
        Elections {
            elections,
            tied_leases,
        },
    );
    let (clock, layout) = (args.times.clock(), screen.layout());
    screen.answer(args.json, &list, || {
        table(
            &list.elections,
            list.tied_leases.as_ref(),
            "leads",
            clock,
            layout,
        )
    })
}

fn wanted(mut queues: Vec<LockQueue>, args: &LocksArgs) -> Vec<LockQueue> {
    queues.retain(|queue| args.name.as_ref().is_none_or(|name| *name == queue.name));
    queues
}

/// The tied leases in these queues. `None` if the node or the leader cannot tell, or there is no queue.
async fn tied(client: &Client, queues: &[LockQueue]) -> Option<BTreeSet<String>> {
    queues.first()?;
    let tied = BTreeSet::from_iter(client.tied_leases().await.ok()?);
    let places = queues
        .iter()
        .flat_map(|it| it.holders.iter().chain(&it.waiting));
    Some(
        places
            .filter_map(|it| tied.get(&it.lease))
            .cloned()
            .collect(),
    )
}

fn table(
    queues: &[LockQueue],
    tied: Option<&BTreeSet<String>>,
    holds: &str,
    clock: Clock,
    layout: Layout,
) -> Text {
    let mut table = Table::new(&["NAME", "STATE", "WHO", "TOKEN", "SINCE", "LEASE", "TIED"]);
    for queue in queues {
        for holder in &queue.holders {
            let state = Cell::painted(holds, Paint::Good);
            table.row(row(queue, state, holder, tied, &clock));
        }
        for place in &queue.waiting {
            table.row(row(queue, "waits".into(), place, tied, &clock));
        }
    }
    let mut text = table.render(layout);
    for queue in queues {
        let shown = queue.waiting.len() as u64;
        let more = queue.waiting_count.saturating_sub(shown);
        if more > 0 {
            text.push(Text::line(format!("… {more} more wait for {}", queue.name)));
        }
        text.push(advice(queue));
    }
    text
}

/// Names the first key that blocks a queue, or will block it.
fn advice(queue: &LockQueue) -> Text {
    let mut places = queue.holders.iter().chain(&queue.waiting);
    let (Some(stray), name) = (places.find(|it| queue.is_stray(it)), &queue.name) else {
        return Text::default();
    };
    Text::line(format!(
        "the key '{}' blocks '{name}', as each key under '{name}/' does: move that key elsewhere, \
         or choose another name for the lock",
        stray.key
    ))
}

fn table_of_runs(runs: &Runs, clock: &Clock, layout: Layout) -> Text {
    let mut table = Table::new(&["START", "HOST", "DURATION", "RESULT"]);
    for run in &runs.runs {
        let result = match (run.state, run.exit_code) {
            (_, Some(0)) => Cell::painted("exit code 0", Paint::Good),
            (_, Some(code)) => Cell::painted(format!("exit code {code}"), Paint::Bad),
            (State::Running, None) => "running".into(),
            (State::Timeout, None) => Cell::painted("timeout", Paint::Bad),
            (State::Lost | State::Exited, None) => Cell::painted("lost", Paint::Bad),
        };
        table.row(vec![
            clock.show(&run.start).into(),
            Cell::value(&run.host),
            run.duration_ms.map_or("-".into(), duration).into(),
            result,
        ]);
    }
    let success = match runs.last_success_ms {
        0 => "none".into(),
        ms => clock.show(&rfc3339(ms)),
    };
    let mut text = table.render(layout);
    text.push(Text::line(format!("last success: {success}")));
    text
}

fn duration(ms: u64) -> String {
    match ms / 1_000 {
        0 => format!("{ms}ms"),
        seconds @ 1..60 => format!("{seconds}s"),
        seconds @ 60..3_600 => format!("{}m{}s", seconds / 60, seconds % 60),
        seconds => format!("{}h{}m", seconds / 3_600, seconds / 60 % 60),
    }
}

fn row(
    queue: &LockQueue,
    state: Cell,
    place: &LockPlace,
    tied: Option<&BTreeSet<String>>,
    clock: &Clock,
) -> Vec<Cell> {
    let name = queue.name.as_str().into();
    if queue.is_stray(place) {
        let (state, key) = (Cell::painted("blocks", Paint::Bad), Cell::value(&place.key));
        return vec![
            name,
            state,
            key,
            "-".into(),
            "-".into(),
            "-".into(),
            "-".into(),
        ];
    }
    vec![
        name,
        state,
        Cell::value(shown(&place.value)),
        place.token.to_string().into(),
        clock.show(&place.since).into(),
        place.lease.as_str().into(),
        tied.map_or("-", |it| {
            if it.contains(&place.lease) {
                "yes"
            } else {
                "no"
            }
        })
        .into(),
    ]
}
