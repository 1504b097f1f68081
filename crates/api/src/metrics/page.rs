//! Page: writes metrics in Prometheus' text format 0.0.4.

use std::fmt::{Display, Write};

use dui_node::core::Histogram;

pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A page of metrics while it is being written.
#[derive(Default)]
pub(super) struct Page(String);

impl Page {
    /// Adds a metric that has only one value.
    pub(super) fn one(&mut self, name: &str, kind: &str, help: &str, value: impl Display) {
        self.family(name, kind, help);
        self.sample(name, &[], value);
    }

    /// Writes the `HELP` and `TYPE` lines of a metric. The caller must add the samples next.
    pub(super) fn family(&mut self, name: &str, kind: &str, help: &str) {
        let help = help.replace('\\', r"\\").replace('\n', r"\n");
        let _ = write!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}\n");
    }

    pub(super) fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        self.0.push_str(name);
        for (index, (label, text)) in labels.iter().enumerate() {
            let text = text
                .replace('\\', r"\\")
                .replace('"', "\\\"")
                .replace('\n', r"\n");
            let open = if index == 0 { '{' } else { ',' };
            let _ = write!(self.0, "{open}{label}=\"{text}\"");
        }
        let close = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.0, "{close} {value}");
    }

    /// Adds the values of a histogram. The buckets are cumulative.
    pub(super) fn histogram(&mut self, name: &str, labels: &[(&str, &str)], times: &Histogram) {
        let bounded = times
            .up_to()
            .map(|(bound, count)| (bound.as_secs_f64().to_string(), count));
        let all = [("+Inf".to_owned(), times.count())];
        for (bound, count) in bounded.chain(all) {
            let mut labels = labels.to_vec();
            labels.push(("le", bound.as_str()));
            self.sample(&format!("{name}_bucket"), &labels, count);
        }
        let sum = times.sum().as_secs_f64();
        self.sample(&format!("{name}_sum"), labels, sum);
        self.sample(&format!("{name}_count"), labels, times.count());
    }

    /// The page as text.
    pub(super) fn into_text(self) -> String {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_histogram_has_a_sample_for_each_bound_and_for_all() {
        let mut times = Histogram::default();
        for ms in [2, 20, 5_000] {
            times.note(Duration::from_millis(ms));
        }
        let mut page = Page::default();
        page.histogram("dui_fsync_seconds", &[("log", "raft")], &times);
        let text = page.into_text();
        for line in [
            "dui_fsync_seconds_bucket{log=\"raft\",le=\"0.0003\"} 0\n",
            "dui_fsync_seconds_bucket{log=\"raft\",le=\"0.003\"} 1\n",
            "dui_fsync_seconds_bucket{log=\"raft\",le=\"3\"} 2\n",
            "dui_fsync_seconds_bucket{log=\"raft\",le=\"+Inf\"} 3\n",
            "dui_fsync_seconds_sum{log=\"raft\"} 5.022\n",
            "dui_fsync_seconds_count{log=\"raft\"} 3\n",
        ] {
            assert!(text.contains(line), "{line}: {text}");
        }
    }

    #[test]
    fn a_family_reads_as_the_format_says() {
        let mut page = Page::default();
        page.family("dui_members", "gauge", "Members by state.");
        page.sample("dui_members", &[("state", "alive")], 3);
        page.sample("dui_members", &[("a", "x\"y\\z\n"), ("b", "")], 0);
        page.sample("dui_awareness", &[], 0);
        let expected = "# HELP dui_members Members by state.\n\
            # TYPE dui_members gauge\n\
            dui_members{state=\"alive\"} 3\n\
            dui_members{a=\"x\\\"y\\\\z\\n\",b=\"\"} 0\n\
            dui_awareness 0\n";
        assert_eq!(page.into_text(), expected);
    }
}
