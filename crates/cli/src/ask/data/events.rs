//! Events: `dui event` publishes an event, and `dui events` lists events.

use std::collections::BTreeSet;

use dui_client::{EventFilter, EventList, UserEvent, WatchEvent, WatchFilter};

use crate::args::{EventArgs, EventsArgs};
use crate::ask::common::client::{client, read};
use crate::ask::common::names::Names;
use crate::ask::common::phrases::{replayed, shown_payload};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::Text;
use crate::time::Clock;

/// The maximum number of bytes that are read for a payload. This is one byte more than a node
/// accepts. If the input is longer, it is truncated. The extra byte makes the node refuse the
/// truncated payload.
const PAYLOAD_BYTES_READ: u64 = 8 * 1024 + 1;

/// Publishes an event.
pub(crate) async fn event(args: EventArgs) -> Result<(), Failure> {
    let payload = typed(&args.payload)?;
    let published = client(&args.ask)?.publish(&args.name, payload).await?;
    let text = || {
        let at = args.times.clock().show(&published.at);
        Text::line(format!("{} published at {at}", published.name))
    };
    Screen::stdout().answer(args.json, &published, text)
}

/// Reads the payload that the user has given. "-" means stdin.
pub(super) fn typed(payload: &str) -> Result<Vec<u8>, Failure> {
    match payload {
        "-" => read(
            std::io::stdin(),
            PAYLOAD_BYTES_READ,
            "the payload from stdin",
        ),
        text => Ok(text.into()),
    }
}

/// Lists the stored events. With `--watch`, also shows new events.
pub(crate) async fn events(args: EventsArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    let screen = Screen::stdout();
    // Start the watch before reading the list, so that no event is missed between the two requests.
    // If an event is both in the list and in the watch, it is shown only once.
    let mut watch = None;
    if args.watch {
        let events = args
            .name
            .clone()
            .map_or(EventFilter::All, EventFilter::Named);
        let filter = WatchFilter {
            members: false,
            events,
            ..WatchFilter::default()
        };
        watch = Some(client.watch(&filter, None).await?);
    }
    let events = client.events(args.name.as_deref()).await?;
    let mut listed: BTreeSet<_> = events.iter().map(identity).collect();
    let mut names = Names::default();
    if !args.json {
        names = Names::of_members(&client).await?;
        let clock = args.times.clock();
        screen.print(&table(&events, &names, &clock, screen.layout()))?;
    } else if args.watch {
        for event in &events {
            screen.print(&Text::json(event)?)?;
        }
    } else {
        screen.print(&Text::json(&EventList { events })?)?;
    }
    while let Some(watch) = &mut watch {
        let Some(watched) = watch.next().await else {
            break;
        };
        let WatchEvent::UserEvent(event) = watched?.event else {
            continue;
        };
        if listed.remove(&identity(&event)) {
            continue;
        }
        if args.json {
            screen.print(&Text::json(&event)?)?;
            continue;
        }
        if !names.know(&event.origin) {
            names = Names::of_members(&client).await?;
        }
        screen.print(&line(&event, &names, &args.times.clock()))?;
    }
    Ok(())
}

/// Returns the timestamp and the origin of an event. Together, they identify the event.
fn identity(event: &UserEvent) -> (u64, String) {
    (event.timestamp, event.origin.clone())
}

fn table(events: &[UserEvent], names: &Names, clock: &Clock, layout: Layout) -> Text {
    let mut table = Table::new(&["AT", "NAME", "ORIGIN", "PAYLOAD"]);
    for event in events {
        table.row(vec![
            clock.show(&event.at).into(),
            event.name.as_str().into(),
            names.of(&event.origin).into(),
            Cell::value(shown_payload(&event.payload)),
        ]);
    }
    table.render(layout)
}

fn line(event: &UserEvent, names: &Names, clock: &Clock) -> Text {
    Text::line(format!(
        "{}  {}  {}  {}{}",
        clock.show(&event.at),
        event.name,
        names.of(&event.origin),
        shown_payload(&event.payload),
        replayed(event)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::tests::pipe;
    use crate::time::tests::noon;

    fn event(name: &str, payload: &[u8]) -> UserEvent {
        UserEvent {
            version: String::new(),
            timestamp: 1,
            at: "2026-11-23T02:16:26.123Z".into(),
            origin: "7f3a9c0d".repeat(4),
            name: name.into(),
            replayed: false,
            payload: payload.to_vec().into(),
        }
    }

    #[test]
    fn events_of_any_size_and_content_fit_80_columns() {
        let events = [
            event("large", &[b'x'; 8192]),
            event("deploy", b"v1\n\x1b[2J"),
            event("blob", &[0xff; 3]),
        ];
        let text = table(&events, &Names::default(), &noon(), pipe(80));
        let text = text.as_str();
        assert!(
            text.lines().all(|line| line.chars().count() <= 80),
            "{text}"
        );
        assert!(
            text.contains("(3 bytes)") && !text.contains('\x1b'),
            "{text}"
        );
        assert_eq!(text.lines().count(), 4);
    }
}
