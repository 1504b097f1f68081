//! Entries: `dui put`, `get`, `delete` and `list` for shared entries.
//!
//! With `--consistent`, these commands call [`consistent`].

use std::time::Duration;

use dui_client::{Ack, Client, Entry, ReadOptions, WriteOptions, Written};
use tokio::time::timeout;

use super::consistent;
use super::key_list;
use super::prefix;
use crate::args::{DeleteArgs, Durability, GetArgs, ListArgs, PutArgs};
use crate::ask::common::client::{client, open_input};
use crate::ask::common::names::Names;
use crate::ask::common::size::{check_key, read_value};
use crate::ask::common::value::{show, shown};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::table::{Cell, Table};
use crate::text::Text;
use crate::time::{self, Clock};

/// How long a command for a shared entry looks for a consistent one, to give a hint.
pub(super) const HINT_WAIT_MAX: Duration = Duration::from_millis(500);

/// Writes a value.
pub(crate) async fn put(args: PutArgs) -> Result<(), Failure> {
    check_key(&args.key)?;
    let is_consistent = args.consistent.consistent;
    let value = match (&args.file, &args.value) {
        (Some(path), _) => read_value(open_input(path)?, &path.to_string_lossy(), is_consistent)?,
        (None, Some(text)) if text != "-" => text.as_bytes().to_vec(),
        (None, _) => read_value(std::io::stdin(), "the value from stdin", is_consistent)?,
    };
    if is_consistent {
        return consistent::put(&client(&args.ask)?, value, &args).await;
    }
    let mut options = write_options(&args.durability);
    if let Some(ttl) = args.ttl {
        options = options.ttl(ttl);
    }
    if let Some(content_type) = args.content_type {
        options = options.content_type(content_type);
    }
    let client = client(&args.ask)?;
    let written = client.put(&args.key, value, &options).await?;
    report(&written, args.json, "put", &args.times.clock())?;
    // A node says at once whether it has a leader. Without one, a read could wait.
    let has_twin = async {
        client.leader().await.is_ok_and(|it| it.is_led())
            && has_consistent(&client, &args.key).await
    };
    if timeout(HINT_WAIT_MAX, has_twin).await == Ok(true) {
        let hint = format!(
            "dui: warning: this was a shared entry, and the consistent entry '{}' keeps its value: add --consistent to change that one",
            args.key
        );
        stderr::write(Text::line(hint).as_str());
    }
    Ok(())
}

/// Prints a value, or several values.
pub(crate) async fn get(args: GetArgs) -> Result<(), Failure> {
    args.key.as_deref().map_or(Ok(()), check_key)?;
    let client = client(&args.ask)?;
    if args.consistent.consistent {
        return consistent::get(&client, &args).await;
    }
    if let Some(prefix) = &args.prefix {
        return prefix::get(&client, prefix, args.json).await;
    }
    // The argument parser requires a key if there is no prefix. So `args.key` is never `None` here.
    let key = args.key.unwrap_or_default();
    let Some(entry) = client.entry(&key).await? else {
        return Err(unknown(&client, &key).await);
    };
    if args.json {
        return Ok(Screen::stdout().print(&Text::json(&entry)?)?);
    }
    show(entry.value.as_bytes())
}

/// Deletes an entry.
pub(crate) async fn delete(args: DeleteArgs) -> Result<(), Failure> {
    args.key.as_deref().map_or(Ok(()), check_key)?;
    let client = client(&args.ask)?;
    if args.consistent.consistent {
        return consistent::delete(&client, &args).await;
    }
    let options = write_options(&args.durability);
    if let Some(prefix) = &args.prefix {
        return prefix::delete(&client, prefix, &options, args.json).await;
    }
    let key = args.key.unwrap_or_default();
    let Some(deleted) = client.delete(&key, &options).await? else {
        return Err(unknown(&client, &key).await);
    };
    report(&deleted, args.json, "deleted", &args.times.clock())
}

/// Lists entries in pages.
pub(crate) async fn list(args: ListArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    if args.count {
        return key_list::count(&client, &args).await;
    }
    if args.keys_only || args.separator.is_some() || args.contains.is_some() {
        return key_list::list(&client, &args).await;
    }
    if args.consistent.consistent {
        return consistent::list(&client, &args).await;
    }
    let mut entries = client.entries(&args.prefix);
    let screen = Screen::stdout();
    let names = if args.json {
        Names::default()
    } else {
        Names::of_members(&client).await?
    };
    let (mut left, is_shown) = (args.limit.unwrap_or(usize::MAX), prefix::shown_by(&args));
    let (clock, mut folded) = (args.times.clock(), 0);
    let mut table = Table::new(&["KEY", "VALUE", "BYTES", "TTL", "AT", "BY"]);
    while left > 0
        && let Some(entry) = entries.next().await?
    {
        if !is_shown(&entry.key) {
            folded += 1;
            continue;
        }
        left -= 1;
        if args.json {
            screen.print(&Text::json(&entry)?)?;
        } else {
            table.row(row(&entry, &names, &clock));
        }
    }
    if !args.json {
        screen.print(&table.render(screen.layout()))?;
    }
    // With a limit, the count may be only a part.
    if folded > 0 && left > 0 {
        let line = format!("and {folded} of dui's own: see \"dui list dui/\"");
        screen.print(&Text::line(line))?;
    }
    Ok(())
}

fn row(entry: &Entry, names: &Names, clock: &Clock) -> Vec<Cell> {
    let ttl = entry.ttl_ms.map(Duration::from_millis);
    vec![
        entry.key.as_str().into(),
        Cell::value(shown(&entry.value)),
        entry.value.as_bytes().len().to_string().into(),
        ttl.map_or("-".into(), time::short).into(),
        clock.show(&entry.at).into(),
        names.of(&entry.updated_by).into(),
    ]
}

/// Converts `--ack` and `--timeout` to the options of a write.
pub(crate) fn write_options(durability: &Durability) -> WriteOptions {
    let options = WriteOptions::default().ack(durability.ack.unwrap_or(Ack::Node));
    match durability.timeout {
        Some(timeout) => options.timeout(timeout),
        None => options,
    }
}

fn report(written: &Written, as_json: bool, what: &str, clock: &Clock) -> Result<(), Failure> {
    let Written { key, at, acked, .. } = written;
    let held = match acked {
        0 | 1 => String::new(),
        _ => format!(", stored by {acked} members"),
    };
    let at = clock.show(at);
    let text = || Text::line(format!("{key} {what} at {at}{held}"));
    Screen::stdout().answer(as_json, written, text)
}

async fn has_consistent(client: &Client, key: &str) -> bool {
    matches!(
        client
            .get_consistent(key, &ReadOptions::default().stale())
            .await,
        Ok(Some(_))
    )
}

async fn unknown(client: &Client, key: &str) -> Failure {
    let hint = match timeout(HINT_WAIT_MAX, has_consistent(client, key)).await {
        Ok(true) => ", but a consistent one: add --consistent",
        _ => ": \"dui list\" shows them",
    };
    Failure::failed(format!("there is no shared entry '{key}'{hint}"))
}
