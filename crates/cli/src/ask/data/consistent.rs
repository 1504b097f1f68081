//! Consistent entries: `put`, `get`, `delete` and `list` with `--consistent`.

use std::collections::VecDeque;

use dui_client::{Client, ConsistentEntry, ConsistentOptions, ReadOptions, Txn, TxnOperation};

use crate::args::{DeleteArgs, GetArgs, ListArgs, PutArgs, ReadConsistent};
use crate::ask::common::plan::way_back;
use crate::ask::common::scope::Scope;
use crate::ask::common::value::{show, shown};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::table::{Cell, Record, Table};
use crate::tenure::of_environment;
use crate::text::Text;

/// Writes a value if the conditions in the flags are true.
pub(super) async fn put(client: &Client, value: Vec<u8>, args: &PutArgs) -> Result<(), Failure> {
    let mut options = conditions(args.consistent.if_revision, args.consistent.guarded)?;
    if args.consistent.if_absent {
        options = options.if_absent();
    }
    if let Some(lease) = &args.consistent.lease {
        options = options.lease(lease);
    }
    let written = client.put_consistent(&args.key, value, &options).await?;
    let text = || {
        Text::line(format!(
            "{} put at revision {}",
            written.key, written.revision
        ))
    };
    Screen::stdout().answer(args.json, &written, text)
}

/// Prints a value, or all values whose keys begin with the prefix.
pub(super) async fn get(client: &Client, args: &GetArgs) -> Result<(), Failure> {
    let read = read_options(&args.consistent);
    let Some(prefix) = &args.prefix else {
        // The argument parser requires a key if there is no prefix. So `args.key` is never `None`
        // here.
        let key = args.key.as_deref().unwrap_or_default();
        let entry = client.get_consistent(key, &read).await?;
        let entry = entry.ok_or_else(|| unknown(key))?;
        if args.json {
            return Ok(Screen::stdout().print(&Text::json(&entry)?)?);
        }
        return show(entry.value.as_bytes());
    };
    let screen = Screen::stdout();
    let mut entries = Entries::new(client, prefix, read);
    let mut record = Record::default();
    let mut found = false;
    while let Some(entry) = entries.next().await? {
        found = true;
        if args.json {
            screen.print(&Text::json(&entry)?)?;
            continue;
        }
        let value = entry.value.as_bytes();
        match std::str::from_utf8(value) {
            Ok(text) => record.field(&entry.key, text),
            Err(_) => record.field(&entry.key, format!("({} bytes)", value.len())),
        }
    }
    if !found {
        return Err(none(prefix));
    }
    Ok(screen.print(&record.render(screen.layout()))?)
}

/// Deletes an entry. With a prefix, deletes all matching entries in one revision.
pub(super) async fn delete(client: &Client, args: &DeleteArgs) -> Result<(), Failure> {
    let screen = Screen::stdout();
    let Some(prefix) = &args.prefix else {
        let key = args.key.as_deref().unwrap_or_default();
        let options = conditions(args.consistent.if_revision, args.consistent.guarded)?;
        let deleted = client.delete_consistent(key, &options).await?;
        let deleted = deleted.ok_or_else(|| unknown(key))?;
        let text = || Text::line(format!("{key} deleted at revision {}", deleted.revision));
        return screen.answer(args.json, &deleted, text);
    };
    let txn = Txn {
        success: vec![TxnOperation::delete(prefix).prefix()],
        ..Txn::default()
    };
    let done = client.txn(&txn).await?;
    let deleted = done.results.first().and_then(|result| result.deleted);
    let text = match deleted.unwrap_or_default() {
        0 => return Err(none(prefix)),
        1 => "1 entry deleted".into(),
        deleted => format!("{deleted} entries deleted"),
    };
    screen.answer(args.json, &done, || Text::line(text))?;
    if !args.json {
        let revision = done.revision;
        let advice = way_back(client, &Scope::prefix(prefix), revision.saturating_sub(1)).await;
        stderr::write(Text::line(format!("dui: that was revision {revision}; {advice}")).as_str());
    }
    Ok(())
}

/// Lists consistent entries. All pages are read at the same revision.
pub(super) async fn list(client: &Client, args: &ListArgs) -> Result<(), Failure> {
    let screen = Screen::stdout();
    let mut entries = Entries::new(client, &args.prefix, read_options(&args.consistent));
    let mut table = Table::new(&["KEY", "VALUE", "BYTES", "REVISION", "VERSION", "LEASE"]);
    for _ in 0..args.limit.unwrap_or(usize::MAX) {
        let Some(entry) = entries.next().await? else {
            break;
        };
        if args.json {
            screen.print(&Text::json(&entry)?)?;
        } else {
            table.row(row(&entry));
        }
    }
    if !args.json {
        screen.print(&table.render(screen.layout()))?;
    }
    Ok(())
}

fn row(entry: &ConsistentEntry) -> Vec<Cell> {
    vec![
        entry.key.as_str().into(),
        Cell::value(shown(&entry.value)),
        entry.value.as_bytes().len().to_string().into(),
        entry.revision.to_string().into(),
        entry.version.to_string().into(),
        entry.lease.as_deref().unwrap_or("-").into(),
    ]
}

/// Builds the options for `--if-revision` and `--guarded`. Both puts and deletes have these flags.
fn conditions(if_revision: Option<u64>, guarded: bool) -> Result<ConsistentOptions, Failure> {
    let mut options = ConsistentOptions::default();
    if let Some(revision) = if_revision {
        options = options.if_revision(revision);
    }
    if guarded {
        let (key, token) = of_environment()?;
        options = options.guarded(key, token);
    }
    Ok(options)
}

fn read_options(args: &ReadConsistent) -> ReadOptions {
    let mut options = ReadOptions::default();
    if args.stale {
        options = options.stale();
    }
    match args.rev {
        Some(revision) => options.revision(revision),
        None => options,
    }
}

/// Reads entries in pages, sorted by key.
struct Entries<'a> {
    client: &'a Client,
    prefix: &'a str,
    options: ReadOptions,
    page: VecDeque<ConsistentEntry>,
    cursor: Option<String>,
    is_whole: bool,
}

impl<'a> Entries<'a> {
    fn new(client: &'a Client, prefix: &'a str, options: ReadOptions) -> Self {
        Self {
            client,
            prefix,
            options,
            page: VecDeque::new(),
            cursor: None,
            is_whole: false,
        }
    }

    async fn next(&mut self) -> Result<Option<ConsistentEntry>, Failure> {
        while self.page.is_empty() && !self.is_whole {
            let cursor = self.cursor.as_deref();
            let client = self.client;
            let page = client.list_consistent(self.prefix, Some(1_000), cursor, &self.options);
            let page = page.await?;
            self.page = page.entries.into();
            self.is_whole = page.cursor.is_none();
            self.cursor = page.cursor;
        }
        Ok(self.page.pop_front())
    }
}

fn unknown(key: &str) -> Failure {
    Failure::failed(format!(
        "there is no consistent entry '{key}': \"dui list --consistent\" shows them"
    ))
}

fn none(prefix: &str) -> Failure {
    Failure::failed(format!(
        "no key of a consistent entry begins with '{prefix}'"
    ))
}
