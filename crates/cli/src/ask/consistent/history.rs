//! History: `dui history` shows who has changed consistent entries, when, and how.

use dui_client::history::PastVersion;
use dui_node::kv::history::{Ask, LIMIT_MAX, cursor_before};

use crate::args::HistoryArgs;
use crate::ask::common::client::client;
use crate::ask::common::past::Past;
use crate::ask::common::phrases::{UNKNOWN, author};
use crate::ask::common::size::check_key;
use crate::ask::common::value::shown;
use crate::backup::contents;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::table::{Cell, Table};
use crate::text::Text;
use crate::time::Clock;

/// Lists the changes, newest first.
pub(crate) async fn history(args: HistoryArgs) -> Result<(), Failure> {
    args.key.as_deref().map_or(Ok(()), check_key)?;
    let backup = args.from.as_deref().map(contents).transpose()?;
    let past = match &backup {
        Some(backup) => Past::Backup(&backup.consistent),
        None => Past::Cluster(&client(&args.ask)?),
    };
    let (is_prefix, key) = (
        args.key.is_none(),
        args.key.or(args.prefix).unwrap_or_default(),
    );
    let ask = Ask {
        key: key.clone(),
        is_prefix,
        at: None,
        cursor: args
            .before
            .map(|it| cursor_before(it.cast_signed(), 0))
            .unwrap_or_default(),
        limit: args.limit.min(LIMIT_MAX as usize) as u32,
    };
    let (screen, clock) = (Screen::stdout(), args.times.clock());
    let mut table = match is_prefix {
        true => Table::new(&["REVISION", "AT", "BY", "KEY", "VALUE"]),
        false => Table::new(&["VERSION", "REVISION", "VALUE", "BYTES", "LEASE", "AT", "BY"]),
    };
    let (mut versions, mut count) = (past.read(ask).await?, 0);
    while count < args.limit
        && let Some(version) = versions.next().await?
    {
        count += 1;
        match args.json {
            true => screen.print(&Text::json(&version)?)?,
            false => table.row(row(&version, is_prefix, &clock)),
        }
    }
    let page = versions.page;
    let compacted = (page.oldest_revision > 1).then(|| match &backup {
        Some(it) if it.is_of_etcd => "dui reads only the newest state in a snapshot of etcd".into(),
        _ => format!(
            "changes before revision {} are compacted: --from BACKUP reads those in a backup",
            page.oldest_revision
        ),
    });
    if count == 0 && args.before.is_none() {
        let remedy = compacted
            .as_deref()
            .unwrap_or("\"dui list --consistent\" shows them");
        let which = if is_prefix { " that begins with" } else { "" };
        return Err(Failure::failed(format!(
            "the history has no consistent entry{which} '{key}': {remedy}"
        )));
    }
    if !args.json {
        screen.print(&table.render(screen.layout()))?;
    }
    match (
        page.cursor.is_some() || !page.versions.is_empty(),
        compacted,
    ) {
        (true, _) if !args.json => stderr::write("dui: there are more changes: raise --limit\n"),
        (false, Some(compacted)) => stderr::write(&format!("dui: {compacted}\n")),
        _ => {}
    }
    Ok(())
}

fn row(version: &PastVersion, is_prefix: bool, clock: &Clock) -> Vec<Cell> {
    let entry = &version.entry;
    let at = version
        .at
        .as_deref()
        .map_or(UNKNOWN.into(), |it| clock.show(it))
        .into();
    let value = Cell::value(match entry.version {
        0 => "(deleted)".into(),
        _ => shown(&entry.value),
    });
    let (revision, by) = (entry.revision.to_string().into(), author(version).into());
    if is_prefix {
        return vec![revision, at, by, entry.key.as_str().into(), value];
    }
    let bytes = entry.value.as_bytes().len().to_string().into();
    let lease = entry.lease.as_deref().unwrap_or("-").into();
    vec![
        entry.version.to_string().into(),
        revision,
        value,
        bytes,
        lease,
        at,
        by,
    ]
}
