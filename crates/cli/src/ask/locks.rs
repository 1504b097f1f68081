//! Locks: `dui locks` and `dui elections` show the holder of each lock or the leader of each
//! election, and the waiting processes.

use dui_client::{ElectionList, LockList, LockPlace, LockQueue};

use super::client::client;
use super::value::shown;
use crate::args::LocksArgs;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::{Paint, Text};
use crate::time::Clock;

/// Lists locks.
pub(crate) async fn locks(args: LocksArgs) -> Result<(), Failure> {
    let locks = wanted(client(&args.ask)?.locks().await?, &args);
    let (screen, list) = (Screen::stdout(), LockList { locks });
    let (clock, layout) = (args.times.clock(), screen.layout());
    screen.answer(args.json, &list, || {
        table(&list.locks, "has it", clock, layout)
    })
}

/// Lists elections.
pub(crate) async fn elections(args: LocksArgs) -> Result<(), Failure> {
    let elections = wanted(client(&args.ask)?.elections().await?, &args);
    let (screen, list) = (Screen::stdout(), ElectionList { elections });
    let (clock, layout) = (args.times.clock(), screen.layout());
    screen.answer(args.json, &list, || {
        table(&list.elections, "leads", clock, layout)
    })
}

fn wanted(mut queues: Vec<LockQueue>, args: &LocksArgs) -> Vec<LockQueue> {
    queues.retain(|queue| args.name.as_ref().is_none_or(|name| *name == queue.name));
    queues
}

fn table(queues: &[LockQueue], holds: &str, clock: Clock, layout: Layout) -> Text {
    let mut table = Table::new(&["NAME", "STATE", "WHO", "TOKEN", "SINCE", "LEASE"]);
    for queue in queues {
        for holder in &queue.holders {
            let state = Cell::painted(holds, Paint::Good);
            table.row(row(&queue.name, state, holder, &clock));
        }
        for place in &queue.waiting {
            table.row(row(&queue.name, "waits".into(), place, &clock));
        }
    }
    let mut text = table.render(layout);
    for queue in queues {
        let shown = queue.waiting.len() as u64;
        let more = queue.waiting_count.saturating_sub(shown);
        if more > 0 {
            text.push(Text::line(format!("… {more} more wait for {}", queue.name)));
        }
    }
    text
}

fn row(name: &str, state: Cell, place: &LockPlace, clock: &Clock) -> Vec<Cell> {
    vec![
        name.into(),
        state,
        Cell::value(shown(&place.value)),
        place.token.to_string().into(),
        clock.show(&place.since).into(),
        place.lease.as_str().into(),
    ]
}
