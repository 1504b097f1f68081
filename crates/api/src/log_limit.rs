//! Log limit: combines many events of the same kind into one log line.
//!
//! Each source of events, such as an address, gets at most one log line per minute. So a source
//! with many events cannot suppress the lines of other sources. If there are too many sources, the
//! additional sources share one line.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use dui_node::core::mutex::lock;

/// The minimum time between two log lines for the same source.
const INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of event sources, such as addresses, that get their own log lines.
const SOURCES_MAX: usize = 16;

/// Limits how often events of one kind are logged, and counts the events between two log lines.
#[derive(Debug)]
pub struct LogLimit<Source = ()>(Mutex<Sources<Source>>);

#[derive(Debug)]
struct Sources<Source> {
    own: BTreeMap<Source, Lines>,
    others: Lines,
}

#[derive(Debug, Default)]
struct Lines {
    last_at: Option<Instant>,
    /// The number of events since the last log line.
    events: u64,
}

impl<Source> Default for LogLimit<Source> {
    fn default() -> Self {
        Self(Mutex::new(Sources {
            own: BTreeMap::new(),
            others: Lines::default(),
        }))
    }
}

impl<Source: Ord> LogLimit<Source> {
    /// Counts an event. Returns `None` if it is too early for the next log line. Otherwise returns
    /// the number of events since the previous line. The caller must then write the log line.
    pub fn note(&self, now: Instant, source: Source) -> Option<u64> {
        let mut sources = lock(&self.0);
        let Sources { own, others } = &mut *sources;
        if !own.contains_key(&source) && own.len() == SOURCES_MAX {
            // The table is full, so remove the sources whose last line is at least `INTERVAL` old.
            // Add their unlogged events to `others`, the common counter for all sources outside the
            // table.
            let ended = own.extract_if(.., |_, lines| lines.is_due(now));
            others.events += ended.map(|(_, lines)| lines.events).sum::<u64>();
            if own.len() == SOURCES_MAX {
                return others.note(now);
            }
        }
        own.entry(source).or_default().note(now)
    }
}

impl Lines {
    fn is_due(&self, now: Instant) -> bool {
        self.last_at
            .is_none_or(|last_at| now.duration_since(last_at) >= INTERVAL)
    }

    fn note(&mut self, now: Instant) -> Option<u64> {
        self.events += 1;
        self.is_due(now).then(|| {
            self.last_at = Some(now);
            std::mem::take(&mut self.events)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_event_has_a_line_and_the_next_line_counts_those_without() {
        let (limit, start) = (LogLimit::default(), Instant::now());
        assert_eq!(limit.note(start, "prober"), Some(1));
        assert_eq!(limit.note(start, "prober"), None);
        assert_eq!(limit.note(start + INTERVAL / 2, "prober"), None);
        assert_eq!(limit.note(start + INTERVAL / 2, "client"), Some(1));
        assert_eq!(limit.note(start + INTERVAL, "prober"), Some(3));
        assert_eq!(limit.note(start + INTERVAL, "prober"), None);
    }

    #[test]
    fn a_thousand_sources_cause_few_lines_and_new_ones_replace_them() {
        let (limit, start) = (LogLimit::default(), Instant::now());
        for (minute, sources) in [(0, 0..1_000), (1, 1_000..2_000)] {
            let lines = sources.filter_map(|source| limit.note(start + INTERVAL * minute, source));
            assert_eq!(lines.count(), SOURCES_MAX + 1);
        }
    }
}
