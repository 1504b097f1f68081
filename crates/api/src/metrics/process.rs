//! Process: the operating system's statistics about this process. These metrics have
//! standard names in Prometheus.
//!
//! If several nodes run in one process, all of them show the same values.

use std::fs;

use super::page::Page;

/// The number of clock ticks per second. `/proc` reports CPU time in clock ticks. The value is the
/// same on all architectures that dui supports.
const TICKS_PER_SECOND: f64 = 100.0;

/// A snapshot of the operating system's statistics about this process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Process {
    cpu_seconds: f64,
    resident_bytes: u64,
    virtual_bytes: u64,
    open_files: u64,
    open_files_max: u64,
    /// When the process started, in seconds since the Unix epoch.
    started_at: f64,
}

impl Process {
    /// Reads the statistics from `/proc`, which takes microseconds. Returns `None` if
    /// the system has no `/proc`.
    pub(crate) fn read() -> Option<Self> {
        let text = |path| fs::read_to_string(path).ok();
        let open_files = fs::read_dir("/proc/self/fd").ok()?.count() as u64;
        Self::of(
            &text("/proc/self/stat")?,
            &text("/proc/self/status")?,
            &text("/proc/self/limits")?,
            &text("/proc/stat")?,
            // Do not count the file descriptor that `read_dir` itself has opened.
            open_files.saturating_sub(1),
        )
    }

    /// Parses the contents of four files in `/proc`: `stat`, `status` and `limits` of the
    /// process, and `stat` of the system.
    fn of(stat: &str, status: &str, limits: &str, system: &str, open_files: u64) -> Option<Self> {
        // `stat` contains the program name in parentheses. The name may itself contain
        // spaces and parentheses, so split at the last closing parenthesis.
        let (_, stat) = stat.rsplit_once(") ")?;
        let stat: Vec<_> = stat.split_ascii_whitespace().collect();
        // `field` is a field number from the manual page `proc(5)`. These numbers start at 1. The
        // split above has removed the first two fields, so field 3 has the index 0.
        let ticks = |field: usize| stat.get(field - 3)?.parse::<f64>().ok();
        let kib = |name| number_after(status, name).map(|kib| kib * 1024);
        Some(Self {
            cpu_seconds: (ticks(14)? + ticks(15)?) / TICKS_PER_SECOND,
            resident_bytes: kib("VmRSS:")?,
            virtual_bytes: kib("VmSize:")?,
            open_files,
            open_files_max: number_after(limits, "Max open files")?,
            started_at: number_after(system, "btime")? as f64 + ticks(22)? / TICKS_PER_SECOND,
        })
    }
}

/// The first number in the line that begins with `name`.
fn number_after(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

impl Page {
    pub(super) fn process(&mut self, process: &Process) {
        let cpu = "CPU time of this process, in user and in kernel mode.";
        self.one(
            "process_cpu_seconds_total",
            "counter",
            cpu,
            process.cpu_seconds,
        );
        let gauges = [
            (
                "resident_memory_bytes",
                "Resident memory.",
                process.resident_bytes,
            ),
            (
                "virtual_memory_bytes",
                "Virtual memory.",
                process.virtual_bytes,
            ),
            ("open_fds", "Open file descriptors.", process.open_files),
            ("max_fds", "File descriptor limit.", process.open_files_max),
        ];
        for (name, help, value) in gauges {
            self.one(&format!("process_{name}"), "gauge", help, value);
        }
        let start = "Start time of this process, in seconds since the Unix epoch.";
        self.one(
            "process_start_time_seconds",
            "gauge",
            start,
            process.started_at,
        );
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_reading_has_the_units_that_prometheus_wants() {
        let stat = "7 (a (b) c) S 1 7 7 0 -1 4194560 9 0 0 0 150 50 0 0 20 0 3 0 4200 1000 2 0";
        let status = "Name:\ta (b) c\nVmSize:\t    2048 kB\nVmRSS:\t     100 kB\n";
        let limits = "Limit  Soft Limit  Hard Limit  Units\nMax open files  1024  524288  files\n";
        let system = "cpu  1 2 3\nbtime 1700000000\nprocesses 9\n";
        let process = Process::of(stat, status, limits, system, 12).unwrap();
        let expected = Process {
            cpu_seconds: 2.0,
            resident_bytes: 102_400,
            virtual_bytes: 2_097_152,
            open_files: 12,
            open_files_max: 1_024,
            started_at: 1_700_000_042.0,
        };
        assert_eq!(process, expected);
    }

    #[test]
    fn this_process_can_be_read() {
        let process = Process::read().unwrap();
        assert!(process.resident_bytes > 0 && process.open_files > 0);
        assert!(process.started_at > 1e9, "{process:?}");
    }
}
