//! Timeline: `dui timeline` shows the latest changes of the members and of the leader.

use crate::args::TimelineArgs;
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Table};
use crate::text::Paint;

pub(crate) async fn timeline(args: TimelineArgs) -> Result<(), Failure> {
    let timeline = client(&args.ask)?.timeline().await?;
    let (screen, clock) = (Screen::stdout(), args.times.clock());
    screen.answer(args.json, &timeline, || {
        let mut table = Table::new(&["AT", "WHAT", "MEMBER", "DETAIL"]);
        for event in &timeline.events {
            table.row(vec![
                clock.show(&event.at).into(),
                Cell::painted(&event.kind, paint(&event.kind)),
                event.name.as_deref().unwrap_or("-").into(),
                Cell::prose(&event.detail),
            ]);
        }
        table.render(screen.layout())
    })
}

fn paint(kind: &str) -> Paint {
    match kind {
        "suspect" | "instance_warning" => Paint::Doubtful,
        "failed" | "no_leader" | "instance_critical" => Paint::Bad,
        _ => Paint::Plain,
    }
}
