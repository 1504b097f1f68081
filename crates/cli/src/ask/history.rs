//! History: `dui history` shows the versions of a consistent entry.

use super::client::client;
use super::consistent::unknown;
use super::size::check_key;
use super::value::shown;
use crate::args::HistoryArgs;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::table::{Cell, Table};
use crate::text::Text;

/// The most versions on a page.
const PAGE_MAX: usize = 100;

/// Lists the versions, newest first.
pub(crate) async fn history(args: HistoryArgs) -> Result<(), Failure> {
    check_key(&args.key)?;
    let (client, screen) = (client(&args.ask)?, Screen::stdout());
    let mut table = Table::new(&["VERSION", "REVISION", "VALUE", "BYTES", "LEASE"]);
    let (mut left, mut before) = (args.limit, args.before);
    let is_compacted = loop {
        let page = client.versions(&args.key, Some(left.min(PAGE_MAX) as u16), before);
        let page = page.await?.ok_or_else(|| unknown(&args.key))?;
        for entry in &page.versions {
            if args.json {
                screen.print(&Text::json(entry)?)?;
                continue;
            }
            table.row(vec![
                entry.version.to_string().into(),
                entry.revision.to_string().into(),
                Cell::value(shown(&entry.value)),
                entry.value.as_bytes().len().to_string().into(),
                entry.lease.as_deref().unwrap_or("-").into(),
            ]);
        }
        left = left.saturating_sub(page.versions.len());
        before = page.versions.last().map(|entry| entry.revision);
        if !page.more || left == 0 || before.is_none() {
            break page.compacted;
        }
    };
    if !args.json {
        screen.print(&table.render(screen.layout()))?;
    }
    if is_compacted {
        stderr::write("dui: older versions are compacted\n");
    }
    Ok(())
}
