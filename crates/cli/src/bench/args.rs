//! Arguments: the flags that only `dui bench` has.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueHint, value_parser};

use super::mix::Mix;
use super::plan::{Length, Pace, Plan};
use crate::time::parse_duration;

/// The maximum size of an entry's value, in bytes.
const VALUE_BYTES_MAX: usize = 1 << 20;
/// The maximum total size of the values that the benchmark stores, in bytes. Every node stores all
/// of these values. By default, a node has room for 256 MiB of entries.
const ENTRIES_BYTES_MAX: usize = 64 << 20;

#[derive(Debug, Args)]
pub(crate) struct LoadArgs {
    /// The ratio of put, get and delete requests.
    #[arg(long, value_name = "MIX", default_value = "put=1,get=9")]
    pub(super) mix: Mix,
    /// How many clients send requests at the same time. Each has its own
    /// connection.
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = value_parser!(u32).range(1..=1_000))]
    pub(super) clients: u32,
    /// How many keys the requests use. Each request uses one of them at random.
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=100_000))]
    pub(super) keys: u32,
    /// Size of each value, at most 1MiB.
    #[arg(long, value_name = "SIZE", default_value = "256", value_parser = size)]
    pub(super) value_size: usize,
    /// How many requests all clients together send per second, at fixed times. Without this flag,
    /// each client sends its next request when the previous request is answered.
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub(super) rate: Option<u32>,
    /// How long to measure.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    pub(super) duration: Duration,
    /// How many requests to measure, in place of --duration.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..), conflicts_with = "duration")]
    pub(super) requests: Option<u64>,
    /// How long to send requests before the measurement begins.
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = warm_up)]
    pub(super) warm_up: Duration,
    /// Writes a plot of the latencies over time.
    #[arg(long, value_name = "FILE.svg", value_hint = ValueHint::FilePath)]
    pub(super) plot: Option<PathBuf>,
}

impl LoadArgs {
    /// Creates the plan that the arguments describe.
    ///
    /// # Errors
    /// If the entries of the benchmark would take too much memory on each node.
    pub(super) fn plan(&self) -> Result<Plan, String> {
        let fitting = ENTRIES_BYTES_MAX / self.value_size;
        if self.keys as usize > fitting {
            return Err(format!(
                "{} values of {} bytes take too much memory on every node: pass --keys {fitting}, or a smaller --value-size",
                self.keys, self.value_size
            ));
        }
        Ok(Plan {
            mix: self.mix.clone(),
            keys: self.keys,
            pace: self.rate.map(Pace::new),
            warm_up: self.warm_up,
            length: match self.requests {
                Some(count) => Length::Requests(count),
                None => Length::Time(self.duration),
            },
        })
    }
}

/// Reads a size, such as `256`, `4KiB` or `1MiB`.
fn size(text: &str) -> Result<usize, String> {
    let units = [("KiB", 10), ("MiB", 20), ("", 0)];
    let bytes = units.into_iter().find_map(|(unit, bits)| {
        let number = text.strip_suffix(unit)?.trim_end();
        number.parse::<usize>().ok()?.checked_mul(1 << bits)
    });
    let bytes = bytes.filter(|bytes| (1..=VALUE_BYTES_MAX).contains(bytes));
    bytes.ok_or_else(|| "give a number of bytes, or a size such as 4KiB, up to 1MiB".into())
}

fn duration(text: &str) -> Result<Duration, String> {
    let range = Duration::from_millis(100)..=Duration::from_secs(86_400);
    let duration = parse_duration(text).filter(|duration| range.contains(duration));
    duration.ok_or_else(|| "give a duration such as 500ms, 10s or 5m, from 100ms to 1d".into())
}

fn warm_up(text: &str) -> Result<Duration, String> {
    let duration = parse_duration(text).filter(|duration| duration.as_secs() < 3_600);
    duration.ok_or_else(|| "give a duration such as 0s, 500ms or 10s, below 1h".into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::FromArgMatches;

    use super::*;

    fn parsed(given: &[&str]) -> Result<LoadArgs, String> {
        let command = LoadArgs::augment_args(clap::Command::new("bench"));
        let matches = command.try_get_matches_from(["bench"].iter().chain(given));
        let matches = matches.map_err(|error| error.to_string())?;
        Ok(LoadArgs::from_arg_matches(&matches).unwrap())
    }

    #[test]
    fn without_arguments_ten_seconds_are_measured() {
        let plan = parsed(&[]).unwrap().plan().unwrap();
        assert_eq!(plan.length, Length::Time(Duration::from_secs(10)));
        assert_eq!(
            (plan.mix.to_string().as_str(), plan.pace),
            ("put=1,get=9", None)
        );
        let counted = parsed(&["--requests", "7", "--warm-up", "0s"]).unwrap();
        let plan = counted.plan().unwrap();
        assert_eq!(plan.length, Length::Requests(7));
        assert!(plan.warm_up.is_zero());
    }

    #[test]
    fn what_cannot_work_is_refused_with_what_can() {
        for (given, told) in [
            (&["--mix", "post=1"][..], "put=1,get=9"),
            (&["--clients", "0"], "1..=1000"),
            (&["--keys", "100001"], "1..=100000"),
            (&["--value-size", "2MiB"], "up to 1MiB"),
            (&["--value-size", "0"], "up to 1MiB"),
            (&["--value-size", "4kb"], "4KiB"),
            (&["--rate", "0.5"], "--rate"),
            (&["--duration", "10"], "10s"),
            (&["--duration", "0s"], "100ms"),
            (&["--warm-up", "1h"], "below 1h"),
            (&["--requests", "7", "--duration", "1s"], "--duration"),
        ] {
            let error = parsed(given).unwrap_err();
            assert!(error.contains(told), "{given:?}: {error}");
        }
    }

    #[test]
    fn values_must_fit_into_the_memory_of_the_nodes() {
        let large = parsed(&["--value-size", "1MiB"]).unwrap();
        let refused = large.plan().unwrap_err();
        assert!(refused.contains("--keys 64,"), "{refused}");
        let fitting = parsed(&["--value-size", "1MiB", "--keys", "64"]).unwrap();
        assert!(fitting.plan().is_ok());
        assert!(parsed(&["--keys", "100000"]).unwrap().plan().is_ok());
    }
}
