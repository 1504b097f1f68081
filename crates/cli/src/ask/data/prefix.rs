//! Prefix: `dui get` and `dui delete` for all entries whose keys have a given prefix.

use dui_client::{Client, Code, Error, Operation, WriteOptions};

use crate::args::ListArgs;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::Record;
use crate::text::Text;

/// The key prefix of the entries in which nodes publish data about themselves. `dui delete` removes
/// such entries only if the user's prefix also begins with this string.
pub(super) const OF_NODES: &str = "dui/";
/// The highest number of operations in one request.
const BATCH_MAX: usize = 1_000;

/// Prints keys and values.
pub(super) async fn get(client: &Client, prefix: &str, as_json: bool) -> Result<(), Failure> {
    let screen = Screen::stdout();
    let mut entries = client.entries(prefix);
    let mut record = Record::default();
    let mut found = false;
    while let Some(entry) = entries.next().await? {
        found = true;
        if as_json {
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

/// Lists the entries whose keys begin with `prefix`, and deletes them.
pub(super) async fn delete(
    client: &Client,
    prefix: &str,
    options: &WriteOptions,
    as_json: bool,
) -> Result<(), Failure> {
    let screen = Screen::stdout();
    let mut entries = client.entries(prefix);
    let mut keys = Vec::new();
    while let Some(entry) = entries.next().await? {
        if is_meant(prefix, &entry.key) {
            keys.push(entry.key);
        }
    }
    if keys.is_empty() {
        return Err(none(prefix));
    }
    let mut deleted = 0;
    for keys in keys.chunks(BATCH_MAX) {
        let operations = keys.iter().map(Operation::delete).collect();
        for result in client.batch(operations, options).await? {
            match (result.written, result.problem) {
                (Some(written), _) => {
                    deleted += 1;
                    if as_json {
                        screen.print(&Text::json(&written)?)?;
                    }
                }
                // Another client has already deleted the entry.
                (_, Some(problem)) if problem.is(Code::UnknownKey) => {}
                (_, Some(problem)) => {
                    let why = Failure::from(Error::Problem(Box::new(problem))).text;
                    let text = format!("only {deleted} of the entries were deleted: {why}");
                    return Err(Failure::failed(text));
                }
                // This case cannot occur: a node always returns either `written` or `problem`.
                (None, None) => {}
            }
        }
    }
    if as_json {
        return Ok(());
    }
    let entries = if deleted == 1 { "entry" } else { "entries" };
    Ok(screen.print(&Text::line(format!("{deleted} {entries} deleted")))?)
}

/// Whether a command for `prefix` applies to `key`. Keys that begin with `dui/` are included only
/// if the prefix also begins with `dui/`.
pub(super) fn is_meant(prefix: &str, key: &str) -> bool {
    prefix.starts_with(OF_NODES) || !key.starts_with(OF_NODES)
}

/// The keys that `dui list` shows. People see those of the nodes only if they ask.
pub(super) fn shown_by(args: &ListArgs) -> impl Fn(&str) -> bool {
    let is_all = args.json || args.consistent.consistent || !Screen::stdout().is_a_terminal();
    move |key| is_all || args.prefix == "dui" || is_meant(&args.prefix, key)
}

fn none(prefix: &str) -> Failure {
    Failure::failed(format!("no key of a shared entry begins with '{prefix}'"))
}
