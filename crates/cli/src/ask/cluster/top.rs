//! Top: `dui top` shows who is busy, and what is large.

use std::time::Duration;

use dui_client::Top;
use tokio::time::sleep;

use crate::args::TopArgs;
use crate::ask::common::client::client;
use crate::ask::common::phrases::size;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::Text;

const REFRESH: Duration = Duration::from_secs(2);

pub(crate) async fn top(args: TopArgs) -> Result<(), Failure> {
    let (client, mut screen) = (client(&args.ask)?, Screen::stdout());
    let mut top = client.top().await?;
    if args.json || !screen.terminal {
        let (mut text, layout) = (clients(&top, screen.layout()), screen.layout());
        text.push(prefixes(&top, layout));
        return screen.answer(args.json, &top, || text);
    }
    let mut state = String::new();
    loop {
        let layout = screen.layout_of_picture();
        let mut foot = prefixes(&top, layout);
        foot.push(Text::line(format!("{state}^C ends")));
        screen.draw(&clients(&top, layout), &foot)?;
        sleep(REFRESH).await;
        match client.top().await {
            Ok(new) => (top, state) = (new, String::new()),
            Err(error) if error.may_pass() => state = format!("this is old: {error}; "),
            Err(error) => return Err(error.into()),
        }
    }
}

fn clients(top: &Top, layout: Layout) -> Text {
    let heading = [
        "CLIENT",
        "COST",
        "REQ/S",
        "BYTES/S",
        "REFUSED/S",
        "WATCHES",
        "LEASES",
        "STORED",
    ];
    let mut table = Table::new(&heading);
    for it in &top.clients {
        let stored = match (it.stored_bytes, it.quota_bytes) {
            (Some(bytes), Some(quota)) => format!("{} of {}", size(bytes), size(quota)),
            (bytes, _) => bytes.map_or("-".into(), size),
        };
        let cells = [
            format!("{} {}", it.kind, it.name),
            format!("{:.1}", it.cost_ms),
            format!("{:.1}", it.requests),
            size(it.bytes),
            format!("{:.1}", it.refusals),
            it.watches.to_string(),
            it.leases.to_string(),
            stored,
        ];
        table.row(cells.map(Cell::from).into());
    }
    table.render(layout)
}

fn prefixes(top: &Top, layout: Layout) -> Text {
    let (mut text, mut table) = (Text::line(""), Table::new(&["SIZE", "KEYS", "PREFIX"]));
    for it in &top.prefixes {
        table.row(vec![
            size(it.bytes).into(),
            it.keys.to_string().into(),
            Cell::value(&it.prefix),
        ]);
    }
    text.push(table.render(layout));
    if top.silent > 0 {
        text.push(Text::line(format!(
            "{} of the members did not answer, so their requests are missing",
            top.silent
        )));
    }
    text
}
