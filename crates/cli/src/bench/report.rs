//! Report: shows the results of a measurement, as a table or as JSON.

use std::time::Duration;

use serde_json::{Value, json};

use super::args::LoadArgs;
use super::recorder::{Counts, Recorder};
use crate::table::{Cell, Layout, Table};
use crate::text::Text;

/// The results of a measurement.
pub(super) struct Report<'a> {
    pub(super) load: &'a LoadArgs,
    /// Whether the requests used consistent entries.
    pub(super) is_consistent: bool,
    /// The address of the node that the client was using when the run ended.
    pub(super) address: &'a str,
    /// How long the measurement took.
    pub(super) time: Duration,
    pub(super) recorder: &'a Recorder,
}

/// The latency quantiles in the last columns of the table.
const QUANTILES: [f64; 5] = [0.5, 0.9, 0.99, 0.999, 1.0];

impl Report<'_> {
    /// The results as a table for people.
    pub(super) fn table(&self, layout: Layout) -> Text {
        let mut table = Table::new(&[
            "REQUEST",
            "DONE",
            "PER SECOND",
            "MEDIAN",
            "90 %",
            "99 %",
            "99.9 %",
            "LONGEST",
        ]);
        let kinds: Vec<_> = self.load.mix.kinds().collect();
        for kind in &kinds {
            table.row(self.row(kind.as_str(), self.recorder.of(*kind)));
        }
        if kinds.len() > 1 {
            table.row(self.row("all", &self.recorder.all()));
        }
        let mut text = Text::line(self.title());
        text.push(Text::line(""));
        text.push(table.render(layout));
        text.push(self.notes().into_iter().map(Text::line).collect());
        text
    }

    /// The results as JSON for programs.
    pub(super) fn json(&self) -> Value {
        let kinds = self.load.mix.kinds().map(|kind| {
            let figures = self.figures(self.recorder.of(kind));
            (kind.as_str().to_owned(), figures)
        });
        let failures = self.recorder.failures.iter();
        let failures = failures.map(|(code, failures)| (code.clone(), Value::from(failures.count)));
        json!({
            "address": self.address,
            "clients": self.load.clients,
            "consistent": self.is_consistent,
            "keys": self.load.keys,
            "value_bytes": self.load.value_size,
            "rate": self.load.rate,
            "seconds": rounded(self.time.as_secs_f64(), 1_000.0),
            "requests": Value::Object(kinds.collect()),
            "all": self.figures(&self.recorder.all()),
            "missing": self.recorder.missing,
            "unsent": self.recorder.unsent,
            "failures": Value::Object(failures.collect()),
        })
    }

    /// Describes in one line what was measured.
    pub(super) fn title(&self) -> String {
        let LoadArgs {
            clients,
            mix,
            keys,
            value_size,
            ..
        } = self.load;
        let seconds = self.time.as_secs_f64();
        let rate = self.load.rate.map(|rate| format!(" at {rate} per second"));
        let key = if self.is_consistent {
            "consistent key"
        } else {
            "key"
        };
        let (clients, keys) = (counted(*clients, "client"), counted(*keys, key));
        format!(
            "{clients} sent {mix}{} for {seconds:.1} s: {keys}, values of {value_size} bytes",
            rate.unwrap_or_default()
        )
    }

    fn per_second(&self, counts: &Counts) -> f64 {
        // If the run was stopped before the measurement began, the time is 0. Avoid a division by
        // zero.
        counts.done as f64 / self.time.as_secs_f64().max(0.001)
    }

    fn row(&self, name: &str, counts: &Counts) -> Vec<Cell> {
        let mut row: Vec<Cell> = vec![
            name.into(),
            counts.done.to_string().into(),
            format!("{:.0}", self.per_second(counts)).into(),
        ];
        let latencies = counts.latencies.quantiles_ms(QUANTILES);
        row.extend(latencies.map(|ms| -> Cell {
            match counts.latencies.is_empty() {
                true => "-".into(),
                false => latency(ms).into(),
            }
        }));
        row
    }

    fn figures(&self, counts: &Counts) -> Value {
        let [p50, p90, p99, p999, max] = counts.latencies.quantiles_ms(QUANTILES);
        let latencies = json!({"p50": p50, "p90": p90, "p99": p99, "p999": p999, "max": max});
        json!({
            "done": counts.done,
            "per_second": rounded(self.per_second(counts), 10.0),
            "latency_ms": (!counts.latencies.is_empty()).then_some(latencies),
        })
    }

    /// The notes that are printed below the table. They report missing values, unsent requests and
    /// failures.
    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        let Recorder {
            missing,
            unsent,
            failures,
            ..
        } = self.recorder;
        if *missing > 0 {
            notes.push(format!(
                "{missing} found no value, because the key had been deleted"
            ));
        }
        if *unsent > 0 {
            notes.push(format!(
                "{unsent} were due and not sent, because all clients were waiting for answers: \
                 their latency is the time from when they were due to the end of the run"
            ));
        }
        for (code, failures) in failures {
            notes.push(format!(
                "{} failed ({code}): {}",
                failures.count, failures.first
            ));
        }
        if !notes.is_empty() {
            notes.insert(0, String::new());
        }
        notes
    }
}

/// A number with its noun, such as `1 key` or `2 keys`.
fn counted(count: u32, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// A latency in a short form, such as `0.42ms`, `12.3ms` or `1.50s`.
fn latency(ms: f64) -> String {
    match ms {
        ..10.0 => format!("{ms:.2}ms"),
        ..1_000.0 => format!("{ms:.1}ms"),
        _ => format!("{:.2}s", ms / 1_000.0),
    }
}

fn rounded(value: f64, parts: f64) -> f64 {
    (value * parts).round() / parts
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_client::Error;

    use super::*;
    use crate::bench::mix::Kind;
    use crate::bench::plan::Next;
    use crate::table::tests::pipe;

    fn load() -> LoadArgs {
        LoadArgs {
            mix: "put=1,get=1".parse().unwrap(),
            clients: 2,
            keys: 10,
            value_size: 256,
            rate: Some(3),
            duration: Duration::from_secs(2),
            requests: None,
            warm_up: Duration::ZERO,
            plot: None,
        }
    }

    /// Returns a recorder that has counted two successful puts and one get that received no answer.
    fn recorder() -> Recorder {
        let mut recorder = Recorder::new();
        let mut request = Next {
            kind: Kind::Put,
            key: 0,
            due: Duration::ZERO,
            at: Some(Duration::ZERO),
        };
        for ms in [1, 2] {
            recorder.count(&request, Duration::from_millis(ms), &Ok(()));
        }
        request.kind = Kind::Get;
        let broken = Error::Broken {
            address: "a".into(),
            why: "gone".into(),
        };
        recorder.count(&request, Duration::from_millis(3), &Err(broken));
        recorder
    }

    fn report<'a>(load: &'a LoadArgs, recorder: &'a Recorder) -> Report<'a> {
        Report {
            load,
            is_consistent: false,
            address: "http://127.0.0.1:7777",
            time: Duration::from_secs(2),
            recorder,
        }
    }

    #[test]
    fn people_get_a_table_and_the_reason_of_each_failure() {
        let (load, recorder) = (load(), recorder());
        let text = report(&load, &recorder).table(pipe(80));
        assert_eq!(
            text.as_str(),
            "\
2 clients sent put=1,get=1 at 3 per second for 2.0 s: 10 keys, values of 256 bytes

REQUEST  DONE  PER SECOND  MEDIAN  90 %    99 %    99.9 %  LONGEST
put      2     1           1.00ms  2.00ms  2.00ms  2.00ms  2.00ms
get      0     0           -       -       -       -       -
all      2     1           1.00ms  2.00ms  2.00ms  2.00ms  2.00ms

1 failed (broken): the connection to a broke off (gone): try again, and check that this is a client port
"
        );
    }

    #[test]
    fn programs_get_the_same_figures_as_json() {
        let (load, recorder) = (load(), recorder());
        let json = report(&load, &recorder).json();
        assert_eq!(json["requests"]["put"]["done"], 2);
        assert_eq!(json["all"]["per_second"], 1.0);
        assert_eq!(json["all"]["latency_ms"]["max"], 2.0);
        assert!(json["requests"]["get"]["latency_ms"].is_null());
        assert_eq!(json["failures"], json!({"broken": 1}));
        assert_eq!((&json["rate"], &json["seconds"]), (&json!(3), &json!(2.0)));
    }

    #[test]
    fn latencies_are_short_to_read() {
        for (ms, text) in [(0.042, "0.04ms"), (12.34, "12.3ms"), (1_500.0, "1.50s")] {
            assert_eq!(latency(ms), text);
        }
    }
}
