//! Disk: the simulated data directory of a host. Its data survives a restart of the process.
//!
//! A node saves its state as a record. The simulator and a real node use the same rules to write
//! this record. An urgent record is written at once, before the node continues. For other records,
//! there is at most one write every five seconds. After a failed write, the node continues, and
//! tries again after ten seconds.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::{Entry, Incarnation, Record};

use crate::queue::Ns;

const LAZY_INTERVAL: Duration = Duration::from_secs(5);
/// The time that the simulated disk needs to make a batch of shared entries durable.
pub(crate) const SYNC: Duration = Duration::from_millis(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The data directory of one host. If `kept` is `false`, the host has no data directory.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    /// Whether there is a data directory.
    pub kept: bool,
    /// Whether writes fail.
    pub full: bool,
    /// The shared entries that are durable.
    pub entries: BTreeMap<String, Entry>,
    durable: Option<Record>,
    pending: Option<Record>,
    not_before: Ns,
    failing: bool,
}

impl Disk {
    /// The record that a process would read from this disk if it started now.
    pub fn durable(&self) -> Option<&Record> {
        self.durable.as_ref()
    }

    /// Writes a record now, or keeps it for a later write (the record is then *pending*). If the
    /// record was not written, returns the time at which to call [`Disk::retry`].
    pub(crate) fn write(&mut self, now: Ns, record: Record) -> Option<Ns> {
        if !self.kept {
            return None;
        }
        let due = record.urgent || self.failing || now >= self.not_before;
        self.pending = Some(record);
        if due {
            self.retry(now)
        } else {
            Some(self.not_before)
        }
    }

    /// Writes the pending record. If the write fails, returns the time of the next attempt.
    pub(crate) fn retry(&mut self, now: Ns) -> Option<Ns> {
        self.pending.as_ref()?;
        self.failing = self.full;
        let wait = if self.full {
            RETRY_INTERVAL
        } else {
            self.durable = self.pending.take();
            LAZY_INTERVAL
        };
        self.not_before = now + wait.as_nanos() as Ns;
        self.full.then_some(self.not_before)
    }

    /// Whether a pending record must be written now.
    pub(crate) fn is_due(&self, now: Ns) -> bool {
        self.pending.is_some() && now >= self.not_before
    }

    /// Records the incarnation of a new process. Returns `false` if the disk is full.
    pub(crate) fn open(&mut self, incarnation: Incarnation) -> bool {
        if self.kept && self.full {
            return false;
        }
        let mut record = self.durable.take().unwrap_or(Record {
            incarnation,
            known: Vec::new(),
            forgotten: Vec::new(),
            contacts: Vec::new(),
            reckoning: None,
            urgent: true,
        });
        record.incarnation = incarnation;
        self.durable = self.kept.then_some(record);
        true
    }

    /// Makes entries durable. If the disk is full, stores nothing and returns `false`.
    pub(crate) fn store(&mut self, entries: Vec<Entry>, removed: &[Entry]) -> bool {
        if self.full && self.kept {
            return false;
        }
        if self.kept {
            for entry in removed {
                if self.entries.get(entry.key()) == Some(entry) {
                    self.entries.remove(entry.key());
                }
            }
            // As in the real log, the highest version wins, and not the last one.
            for entry in entries {
                let stored = self.entries.get(entry.key());
                if stored.is_none_or(|stored| stored.version() <= entry.version()) {
                    self.entries.insert(entry.key().into(), entry);
                }
            }
        }
        true
    }

    /// Called when the process exits. A pending record is written only after a graceful exit.
    pub(crate) fn close(&mut self, now: Ns, in_order: bool) {
        if in_order {
            self.retry(now);
        }
        self.pending = None;
        self.failing = false;
        self.not_before = 0;
    }

    /// Deletes the data directory.
    pub(crate) fn wipe(&mut self) {
        self.durable = None;
        self.pending = None;
        self.entries.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Ns = 1_000_000_000;

    fn record(incarnation: u64, urgent: bool) -> Record {
        Record {
            incarnation: Incarnation(incarnation),
            known: Vec::new(),
            forgotten: Vec::new(),
            contacts: Vec::new(),
            reckoning: None,
            urgent,
        }
    }

    fn durable(disk: &Disk) -> Option<u64> {
        disk.durable().map(|record| record.incarnation.0)
    }

    #[test]
    fn what_is_urgent_is_durable_at_once_and_what_is_not_is_lost_in_a_crash() {
        let mut disk = Disk {
            kept: true,
            ..Disk::default()
        };
        assert!(disk.open(Incarnation(1)));
        assert_eq!(disk.write(SECOND, record(2, true)), None);
        assert_eq!(disk.write(2 * SECOND, record(3, false)), Some(6 * SECOND));
        assert_eq!(durable(&disk), Some(2));
        disk.close(3 * SECOND, false);
        assert_eq!(durable(&disk), Some(2));
    }

    #[test]
    fn a_full_disk_is_tried_again_and_lets_nobody_start() {
        let mut disk = Disk {
            kept: true,
            full: true,
            ..Disk::default()
        };
        assert!(!disk.open(Incarnation(1)));
        assert_eq!(disk.write(0, record(2, true)), Some(10 * SECOND));
        assert_eq!(durable(&disk), None);
        disk.full = false;
        assert!(disk.is_due(10 * SECOND));
        assert_eq!(disk.retry(10 * SECOND), None);
        assert_eq!(durable(&disk), Some(2));
    }
}
