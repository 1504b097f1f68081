//! Key list: `dui list` with the flags that read no values, for both kinds of entries.

use dui_client::{Client, KeyQuery};
use serde::Serialize;

use super::prefix::{OF_NODES, shown_by};
use crate::args::ListArgs;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

/// The most keys on a page.
const PAGE_MAX: usize = 1_000;

/// A line of the output.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Line<'a> {
    Key(&'a str),
    Prefix(&'a str),
}

impl<'a> Line<'a> {
    fn text(&self) -> &'a str {
        let (Self::Key(text) | Self::Prefix(text)) = self;
        text
    }
}

/// Prints the number of entries.
pub(super) async fn count(client: &Client, args: &ListArgs) -> Result<(), Failure> {
    let (prefix, stale) = (&args.prefix, args.consistent.stale);
    let mut count = match args.consistent.consistent {
        true => client.count_consistent(prefix, stale).await?,
        false => client.count_shared(prefix).await?,
    };
    if OF_NODES.starts_with(prefix) && !shown_by(args)(OF_NODES) {
        count.count = count
            .count
            .saturating_sub(client.count_shared(OF_NODES).await?.count);
    }
    Screen::stdout().answer(args.json, &count, || Text::line(count.count.to_string()))
}

/// Prints keys and prefixes in one order, each on a line.
pub(super) async fn list(client: &Client, args: &ListArgs) -> Result<(), Failure> {
    let screen = Screen::stdout();
    let (mut left, mut cursor) = (args.limit.unwrap_or(usize::MAX), None);
    let is_shown = shown_by(args);
    while left > 0 {
        let query = query(args).limit(left.min(PAGE_MAX) as u16);
        let page = match args.consistent.consistent {
            true => client.consistent_keys(&query, cursor.as_deref()).await?,
            false => client.shared_keys(&query, cursor.as_deref()).await?,
        };
        let keys = page.keys.iter().map(|key| Line::Key(key));
        let prefixes = page.prefixes.iter().map(|prefix| Line::Prefix(prefix));
        let mut lines: Vec<_> = keys
            .chain(prefixes)
            .filter(|it| is_shown(it.text()))
            .collect();
        lines.sort_by_key(Line::text);
        let shown = lines.iter().map(|line| match args.json {
            true => Text::json(line),
            false => Ok(Text::line(line.text())),
        });
        screen.print(&shown.collect::<Result<_, _>>()?)?;
        left = left.saturating_sub(lines.len());
        cursor = page.cursor;
        if cursor.is_none() {
            break;
        }
    }
    Ok(())
}

fn query(args: &ListArgs) -> KeyQuery {
    let mut query = KeyQuery::prefix(&args.prefix);
    if let Some(separator) = &args.separator {
        query = query.separator(separator);
    }
    if let Some(text) = &args.contains {
        query = query.contains(text);
    }
    match args.consistent.stale {
        true => query.stale(),
        false => query,
    }
}
