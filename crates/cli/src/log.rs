//! Log: writes each log event to stderr as one line, in plain text or in JSON.
//!
//! Writing a line is fast, and never blocks: see [`crate::stderr`].

use std::fmt::{self, Write as _};
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use dui::ALWAYS;
use jiff::Timestamp;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata, Subscriber, span};

use crate::bug_report::without_clients;
use crate::settings::LogFormat;
use crate::stderr;
use crate::text::{escape, push_json};
use crate::time;

const VALUE_CHARS_MAX: usize = 400;
/// These fields never have a secret, or a part of an entry.
const REPORTED: [&str; 10] = [
    "member",
    "address",
    "from",
    "to",
    "condition",
    "severity",
    "remedy",
    "file",
    "dir",
    "operation",
];
/// The initial capacity of the buffer for a line. Most lines are shorter.
const LINE_BYTES: usize = 512;

/// The name of the node in this process. It is added to JSON lines.
static NODE: OnceLock<String> = OnceLock::new();

/// Adds the name of the node to all further JSON lines.
pub(crate) fn name_node(name: &str) {
    // Ignore the error. `set` fails only if the name is already set.
    let _ = NODE.set(name.to_owned());
}

pub(crate) fn is_node_named() -> bool {
    NODE.get().is_some()
}

/// Writes all log events of this process to stderr. Clones are cheap.
#[derive(Clone)]
pub(crate) struct Log {
    format: LogFormat,
    /// The current log level, as a number: see [`rank`].
    level: Arc<AtomicU8>,
}

impl Log {
    /// Creates a log that shows events of this level and of all more urgent levels.
    pub(crate) fn new(format: LogFormat, level: Level) -> Self {
        let level = Arc::new(AtomicU8::new(rank(level)));
        Self { format, level }
    }

    /// Installs this log for the whole process, unless the process already has a log.
    pub(crate) fn install(&self) {
        stderr::tell_dropped_by(match self.format {
            LogFormat::Json => |count| dropped(LogFormat::Json, count),
            LogFormat::Text => |count| dropped(LogFormat::Text, count),
        });
        // This fails only if the process already has a log. Then all lines go to that log.
        let _ = tracing::subscriber::set_global_default(self.clone());
    }

    /// Changes the level.
    pub(crate) fn set_level(&self, level: Level) {
        self.level.store(rank(level), Relaxed);
        tracing::callsite::rebuild_interest_cache();
    }
}

impl Subscriber for Log {
    fn enabled(&self, of: &Metadata<'_>) -> bool {
        let shown = self.level.load(Relaxed);
        // If an event comes from a library, log it only if it is a warning or an error. Log nothing
        // from openraft, because the node itself logs the important Raft events.
        let theirs = of.target().starts_with("openraft");
        let ours = of.target().starts_with("dui") || (*of.level() <= Level::WARN && !theirs);
        of.target() == ALWAYS || (ours && rank(*of.level()) <= shown)
    }

    fn event(&self, event: &Event<'_>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        if fields.event.is_empty() {
            fields.event = std::mem::take(&mut fields.message);
        }
        let message = std::mem::take(&mut fields.message);
        if !message.is_empty() {
            fields.push("message", Value::Quoted(message));
        }
        stderr::write(&line(self.format, *event.metadata().level(), &fields));
        if *event.metadata().level() <= Level::WARN && event.metadata().target().starts_with("dui")
        {
            let line = line(
                LogFormat::Json,
                *event.metadata().level(),
                &fields.for_report(),
            );
            dui_api::tasks::note_warning(line);
        }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        let all = [Level::INFO, Level::DEBUG, Level::TRACE];
        // Always allow `Level::INFO`, because lines with the target `ALWAYS` can have that level.
        // Otherwise, `tracing` would drop these lines before it calls `enabled`.
        let shown = self.level.load(Relaxed).max(rank(Level::INFO));
        let level = all.into_iter().find(|level| rank(*level) == shown);
        level.map(LevelFilter::from_level)
    }

    // dui does not use spans. Each event has all of its information in its own
    // fields.
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

/// The number of a level. More urgent levels have lower numbers.
fn rank(level: Level) -> u8 {
    match level {
        Level::ERROR => 1,
        Level::WARN => 2,
        Level::INFO => 3,
        Level::DEBUG => 4,
        _ => 5,
    }
}

enum Value {
    /// A number or a boolean. In JSON, it is written without quotes.
    Bare(String),
    Quoted(String),
}

/// The fields of an event.
#[derive(Default)]
struct Fields {
    event: String,
    message: String,
    rest: Vec<(&'static str, Value)>,
}

impl Fields {
    fn push(&mut self, name: &'static str, value: Value) {
        self.rest.push((name, value));
    }

    /// Keeps only what may go into a bug report.
    fn for_report(mut self) -> Self {
        // The reasons of these events can quote a file, a client or a program.
        let quotes = ["reload_", "request_", "handler_", "instance_"]
            .iter()
            .any(|it| self.event.starts_with(it));
        self.rest.retain_mut(|(name, value)| {
            let Value::Quoted(text) = value else {
                return true;
            };
            text.truncate(without_clients(text).len());
            match *name {
                "reason" | "error" => !quotes,
                name => REPORTED.contains(&name),
            }
        });
        self
    }

    /// Describes the event for people, such as `member failed: ann (no answer)`.
    fn sentence(&self) -> String {
        let of = |names: &[&str]| {
            let found = self.rest.iter().find(|(name, _)| names.contains(name));
            found.map(|(_, Value::Bare(text) | Value::Quoted(text))| text.as_str())
        };
        let mut sentence = self.event.replace('_', " ");
        if let Some(subject) = of(&["member", "name", "key", "query"]) {
            sentence.extend([": ", subject]);
        }
        if let Some(reason) = of(&["reason"]) {
            sentence.extend([" (", reason, ")"]);
        }
        sentence
    }

    fn text(&mut self, field: &Field, text: String) {
        match field.name() {
            "event" => self.event = text,
            "message" => self.message = text,
            name => self.push(name, Value::Quoted(text)),
        }
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.text(field, format!("{value:?}"));
    }
    fn record_str(&mut self, field: &Field, value: &str) {
        self.text(field, value.to_owned());
    }
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.push(field.name(), Value::Bare(value.to_string()));
    }
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.push(field.name(), Value::Bare(value.to_string()));
    }
    fn record_bool(&mut self, field: &Field, value: bool) {
        self.push(field.name(), Value::Bare(value.to_string()));
    }
    fn record_f64(&mut self, field: &Field, value: f64) {
        // JSON has no numbers for NaN and infinity, so write these values as strings.
        let text = value.to_string();
        self.push(
            field.name(),
            if value.is_finite() {
                Value::Bare(text)
            } else {
                Value::Quoted(text)
            },
        );
    }
}

fn line(format: LogFormat, level: Level, fields: &Fields) -> String {
    let ts = stamp(time::now());
    match format {
        LogFormat::Json => json(&ts, level, NODE.get().map(String::as_str), fields),
        LogFormat::Text => text(&ts, level, fields),
    }
}

/// The line that says how many lines were dropped.
fn dropped(format: LogFormat, count: u64) -> String {
    let mut fields = Fields {
        event: "log_lines_dropped".into(),
        ..Fields::default()
    };
    fields.push("count", Value::Bare(count.to_string()));
    line(format, Level::WARN, &fields)
}

/// Formats a timestamp as RFC 3339 in UTC, with microseconds. So the lines of several
/// nodes can be sorted by their timestamps.
fn stamp(time: Timestamp) -> String {
    format!("{time:.6}")
}

fn json(ts: &str, level: Level, node: Option<&str>, fields: &Fields) -> String {
    let level = level.as_str().to_ascii_lowercase();
    let mut line = String::with_capacity(LINE_BYTES);
    let _ = write!(line, "{{\"ts\":\"{ts}\",\"level\":\"{level}\",\"event\":");
    push_json_text(&mut line, &fields.event);
    for (name, value) in &fields.rest {
        line.push(',');
        push_json_text(&mut line, name);
        line.push(':');
        match value {
            Value::Bare(text) => line.push_str(text),
            Value::Quoted(text) => push_json_text(&mut line, text),
        }
    }
    if let Some(node) = node {
        line.push_str(",\"node\":");
        push_json_text(&mut line, node);
    }
    line.push_str(",\"msg\":");
    push_json_text(&mut line, &fields.sentence());
    line.push_str("}\n");
    line
}

fn push_json_text(line: &mut String, text: &str) {
    let plain = |byte: u8| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\');
    line.push('"');
    if text.len() <= VALUE_CHARS_MAX && text.bytes().all(plain) {
        line.push_str(text);
    } else {
        for c in short(text) {
            match c {
                '"' | '\\' => line.extend(['\\', c]),
                c => push_json(line, c),
            }
        }
    }
    line.push('"');
}

fn text(ts: &str, level: Level, fields: &Fields) -> String {
    let mut line = format!("{ts} {level:<5} ");
    // If a library logged this line, `fields.event` can be a whole sentence with untrusted text. So
    // shorten and escape it.
    line.push_str(&escape(&short(&fields.event).collect::<String>()));
    for (name, value) in &fields.rest {
        let _ = write!(line, " {name}=");
        match value {
            Value::Bare(text) => line.push_str(text),
            Value::Quoted(text) => {
                let plain = |c: char| c.is_ascii_graphic() && c != '"';
                if !text.is_empty() && text.chars().all(plain) {
                    line.extend(short(text));
                } else {
                    push_json_text(&mut line, text);
                }
            }
        }
    }
    line.push('\n');
    line
}

fn short(text: &str) -> impl Iterator<Item = char> {
    let cut = text.chars().nth(VALUE_CHARS_MAX).map(|_| '…');
    text.chars().take(VALUE_CHARS_MAX).chain(cut)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::text::tests::HOSTILE;

    fn member_failed() -> Fields {
        let mut fields = Fields {
            event: "member_failed".into(),
            ..Fields::default()
        };
        fields.push("member", Value::Quoted("ann".into()));
        fields.push("incarnation", Value::Bare("7".into()));
        fields.push("reason", Value::Quoted("said \"no\"\n".into()));
        fields
    }

    #[test]
    fn json_is_one_flat_object_a_line_that_begins_with_when_and_what() {
        let time = Timestamp::from_microsecond(1_795_400_186_123_456).unwrap();
        let line = json(&stamp(time), Level::INFO, Some("bo"), &member_failed());
        assert!(line.starts_with(
            r#"{"ts":"2026-11-23T02:16:26.123456Z","level":"info","event":"member_failed","#
        ));
        assert_eq!(line.matches('\n').count(), 1);
        let object: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!(object["incarnation"], 7);
        assert_eq!(object["reason"], "said \"no\"\n");
        assert_eq!(object["node"], "bo");
        assert_eq!(object["msg"], "member failed: ann (said \"no\"\n)");
    }

    #[test]
    fn text_keeps_a_value_with_spaces_or_newlines_on_its_line() {
        let line = text("T", Level::WARN, &member_failed());
        assert_eq!(
            line,
            "T WARN  member_failed member=ann incarnation=7 reason=\"said \\\"no\\\"\\u000a\"\n"
        );
    }

    #[test]
    fn what_others_wrote_is_escaped_in_both_formats() {
        let mut fields = Fields {
            event: HOSTILE.into(),
            ..Fields::default()
        };
        fields.push("name", Value::Quoted(HOSTILE.into()));
        let json = json("T", Level::INFO, None, &fields);
        for line in [&text("T", Level::INFO, &fields), &json] {
            assert!(line.trim_end_matches('\n').is_ascii(), "{line}");
            assert_eq!(line.matches(char::is_control).count(), 1, "{line}");
        }
        let object: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(object["name"], HOSTILE);
    }

    #[test]
    fn a_huge_value_is_cut() {
        let mut fields = member_failed();
        fields.push("detail", Value::Quoted("ä".repeat(100_000)));
        let line = json("T", Level::INFO, None, &fields);
        assert!(line.len() < 4096, "{}", line.len());
        assert!(serde_json::from_str::<serde_json::Value>(&line).is_ok());
    }
}
