//! Export: `dui export` and `dui import` for shared entries, as lines of JSON.
//!
//! Each line has everything that is needed to write the entry. `dui import` can also
//! read the output of `dui list --json`. The export skips the entries in which nodes
//! publish data about themselves.

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::time::{Duration, Instant};

use dui_api::TTL_MAX;
use dui_client::{Client, EntryValue, Error, Operation, WriteOptions};
use dui_node::core::EntryKey;
use dui_node::core::entry::{CONTENT_TYPE_BYTES_MAX, VALUE_BYTES_MAX};
use serde::{Deserialize, Serialize};

use super::client::client;
use super::entries::write_options;
use super::prefix::is_meant;
use crate::args::{ExportArgs, ImportArgs};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

/// The maximum length of an imported line, in bytes. Every valid entry fits: its value has at most
/// 1 MiB, and JSON needs at most six characters for each byte.
const LINE_BYTES_MAX: u64 = 8 << 20;
/// The maximum number of entries that `dui import` sends in one request. `BATCH_BYTES_MAX` limits
/// the size of a request that has several entries. A node accepts up to 1,000 entries and 8 MiB per
/// request.
const BATCH_ENTRIES_MAX: usize = 1_000;
const BATCH_BYTES_MAX: usize = 1 << 20;

/// An entry in the exported file.
#[derive(Debug, Serialize, Deserialize)]
struct Exported {
    key: String,
    #[serde(flatten)]
    value: EntryValue,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
}

/// Prints the entries.
pub(crate) async fn export(args: ExportArgs) -> Result<(), Failure> {
    let mut entries = client(&args.ask)?.entries(&args.prefix);
    let screen = Screen::stdout();
    let mut progress = Progress::default();
    while let Some(entry) = entries.next().await? {
        if !is_meant(&args.prefix, &entry.key) {
            continue;
        }
        let exported = Exported {
            key: entry.key,
            value: entry.value,
            content_type: entry.content_type,
            ttl_ms: entry.ttl_ms,
        };
        screen.print(&Text::json(&exported)?)?;
        if !screen.is_a_terminal() {
            progress.add(1);
        }
    }
    progress.clear();
    Ok(())
}

/// Reads entries from a file, and writes them to the cluster. Stops at the first line that is not a
/// valid entry.
pub(crate) async fn import(args: ImportArgs) -> Result<(), Failure> {
    let name = args.file.display().to_string();
    let failed = |error| Failure::failed(format!("cannot read {name}: {error}"));
    let file: Box<dyn Read> = match name.as_str() {
        "-" => Box::new(io::stdin()),
        _ => Box::new(File::open(&args.file).map_err(failed)?),
    };
    let mut file = BufReader::new(file);
    let mut batch = Batch::new(client(&args.ask)?, write_options(&args.durability));
    let mut line = Vec::new();
    let mut number = 0;
    loop {
        line.clear();
        let mut rest = file.by_ref().take(LINE_BYTES_MAX);
        let read = rest.read_until(b'\n', &mut line).map_err(failed)?;
        if read == 0 {
            break;
        }
        number += 1;
        if number < args.from || line.trim_ascii().is_empty() {
            continue;
        }
        match parse(&line) {
            Ok(operation) => batch.add(number, operation, line.len()).await?,
            Err(why) => {
                batch.write().await?;
                let text = format!("line {number} of {name} is not a valid entry: {why}");
                return Err(unfinished(Failure::failed(text), number));
            }
        }
    }
    batch.write().await?;
    batch.progress.clear();
    let count = batch.progress.count;
    let entries = if count == 1 { "entry" } else { "entries" };
    Ok(Screen::stdout().print(&Text::line(format!("{count} {entries} imported")))?)
}

fn parse(line: &[u8]) -> Result<Operation, String> {
    let entry: Exported = serde_json::from_slice(line).map_err(|error| {
        // Each line is parsed separately, so the error message always says "at line 1". Remove this
        // misleading part of the message.
        let text = error.to_string();
        let what = text.split(" at line ").next().unwrap_or_default();
        format!("{what}, at character {}", error.column())
    })?;
    check(&entry)?;
    Ok(Operation {
        content_type: entry.content_type,
        ttl_ms: entry.ttl_ms,
        ..Operation::put(entry.key, entry.value.as_bytes())
    })
}

/// Checks an entry before it is sent, so that the import stops at the first invalid entry. A node
/// would also refuse an invalid entry, but would still write the later entries of the same request.
fn check(entry: &Exported) -> Result<(), String> {
    EntryKey::new(&entry.key).map_err(|problem| problem.to_string())?;
    if entry.value.as_bytes().len() > VALUE_BYTES_MAX {
        return Err(format!("a value can have at most {VALUE_BYTES_MAX} bytes"));
    }
    if entry.content_type.as_ref().map_or(0, String::len) > CONTENT_TYPE_BYTES_MAX {
        return Err(format!(
            "content_type can have at most {CONTENT_TYPE_BYTES_MAX} bytes"
        ));
    }
    let ttl = entry.ttl_ms.map(Duration::from_millis);
    if ttl.is_some_and(|ttl| ttl.is_zero() || ttl > TTL_MAX) {
        return Err("ttl_ms must be at least 1, and at most 100 years".into());
    }
    Ok(())
}

/// The queued writes, which will be sent in one request.
struct Batch {
    client: Client,
    options: WriteOptions,
    /// The writes, each with its line number.
    writes: Vec<(u64, Operation)>,
    bytes: usize,
    progress: Progress,
}

impl Batch {
    fn new(client: Client, options: WriteOptions) -> Self {
        Self {
            client,
            options,
            writes: Vec::new(),
            bytes: 0,
            progress: Progress::default(),
        }
    }

    async fn add(&mut self, line: u64, write: Operation, bytes: usize) -> Result<(), Failure> {
        if self.writes.len() >= BATCH_ENTRIES_MAX || self.bytes + bytes > BATCH_BYTES_MAX {
            self.write().await?;
        }
        self.writes.push((line, write));
        self.bytes += bytes;
        Ok(())
    }

    /// Sends all queued writes.
    async fn write(&mut self) -> Result<(), Failure> {
        self.bytes = 0;
        let (lines, writes): (Vec<u64>, Vec<Operation>) = self.writes.drain(..).unzip();
        let Some(first) = lines.first() else {
            return Ok(());
        };
        let results = self.client.batch(writes, &self.options).await;
        let results = results.map_err(|error| unfinished(error.into(), *first))?;
        for (line, result) in lines.iter().zip(results) {
            if let Some(problem) = result.problem {
                let refused = Error::Problem(Box::new(problem));
                return Err(unfinished(refused.into(), *line));
            }
        }
        self.progress.add(lines.len());
        Ok(())
    }
}

/// Adds a hint to an error message. The hint tells the user to resume the import at `line`. The
/// resumed import might write some entries a second time, which is harmless.
fn unfinished(Failure { code, text }: Failure, line: u64) -> Failure {
    let text = format!(
        "{text}\nall lines before {line} are imported: fix the cause, then continue with --from \
         {line}"
    );
    Failure { code, text }
}

/// Counts the entries that were exported or imported so far, and shows the count on a terminal.
#[derive(Default)]
struct Progress {
    count: usize,
    shown: Option<Instant>,
}

impl Progress {
    fn add(&mut self, count: usize) {
        const SHOW_EVERY: Duration = Duration::from_millis(200);
        self.count += count;
        let now = Instant::now();
        let shown = self.shown.get_or_insert(now);
        if now.duration_since(*shown) >= SHOW_EVERY && io::stderr().is_terminal() {
            *shown = now;
            // Ignore the error: if stderr is closed, nobody needs the count.
            let _ = write!(io::stderr(), "\r\x1b[K{} entries", self.count);
        }
    }

    fn clear(&self) {
        if self.shown.is_some() && io::stderr().is_terminal() {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_line_has_what_a_put_needs_and_more_does_no_harm() {
        let exported = Exported {
            key: "a".into(),
            value: vec![0xff].into(),
            content_type: None,
            ttl_ms: Some(9),
        };
        let line = serde_json::to_string(&exported).unwrap();
        assert_eq!(line, r#"{"key":"a","value_base64":"/w==","ttl_ms":9}"#);
        let write = parse(line.as_bytes()).unwrap();
        assert_eq!((&*write.key, write.ttl_ms), ("a", Some(9)));
        assert_eq!(write.value_base64.unwrap().0, [0xff]);
        let listed =
            br#"{"key":"a","value":"1","version":"01-02","content_type":null,"ttl_ms":null}"#;
        assert_eq!(parse(listed).unwrap(), Operation::put("a", "1"));
    }

    #[test]
    fn a_broken_line_is_told_with_the_place() {
        for (line, told) in [
            (&br#"{"key":"a""#[..], "at character 10"),
            (b"key = 1", "expected value, at character 1"),
            (br#"{"value":"1"}"#, "missing field `key`"),
        ] {
            let why = parse(line).unwrap_err();
            assert!(why.contains(told) && !why.contains("line"), "{why}");
        }
        assert!(parse(br#"{"key":"a"}"#).is_err(), "it has no value");
    }
}
