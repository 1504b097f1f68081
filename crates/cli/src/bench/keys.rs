//! Keys: creates and deletes the entries that the requests of the benchmark use. No other entries
//! are changed.
//!
//! The entries are created before the measurement. So a `get` request finds a value, and a `put`
//! request replaces a value. The exception is an entry that the benchmark has deleted. All
//! benchmark runs use the same keys. New keys for each run would take more and more memory, because
//! nodes remember deleted keys for 30 days.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dui_client::{Client, Code, Error, Operation, Txn, TxnOperation, WriteOptions};

use crate::bar::Bar;

/// The prefix of all keys of the benchmark. Each key is this prefix followed by a number.
pub(super) const PREFIX: &str = "bench/key-";

/// The limits for one batch of shared entries: the number of operations, and the total size of the
/// values in bytes. Such a batch stays below a node's limit of 8 MiB per request.
const BATCH_MAX: (usize, usize) = (1_000, 4 << 20);
/// The limits for one transaction: the number of operations, and the total size of the values in
/// bytes. Such a transaction stays below a node's limit of 1.5 MiB.
const TXN_MAX: (usize, usize) = (128, 1 << 20);
/// The maximum number of attempts to write or delete a batch of keys. Retries are needed because
/// the node might still be overloaded right after the measurement.
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_secs(1);

/// The keys that the benchmark uses. They are numbered from 0 to `count - 1`.
pub(super) struct Keys<'a> {
    pub(super) client: &'a Client,
    pub(super) count: u32,
    pub(super) are_consistent: bool,
}

impl Keys<'_> {
    /// Writes this value to each key, until `stop` is set.
    pub(super) async fn put(&self, value: &str, stop: &AtomicBool) -> Result<(), Error> {
        let is_stopped = || stop.load(Ordering::Relaxed);
        self.write("put", Some(value), is_stopped).await
    }

    /// Deletes all keys of the benchmark.
    pub(super) async fn delete(&self) -> Result<(), Error> {
        self.write("delete", None, || false).await
    }

    /// Writes `value` to all keys. If `value` is `None`, deletes the keys.
    async fn write(
        &self,
        what: &str,
        value: Option<&str>,
        is_stopped: impl Fn() -> bool,
    ) -> Result<(), Error> {
        let (operations, bytes) = if self.are_consistent {
            TXN_MAX
        } else {
            BATCH_MAX
        };
        let batch = (bytes / value.map_or(0, str::len).max(1)).clamp(1, operations);
        let mut bar = Bar::new();
        let mut done = Ok(());
        for first in (0..self.count).step_by(batch) {
            if done.is_err() || is_stopped() {
                break;
            }
            let part = f64::from(first) / f64::from(self.count);
            bar.show(what, part, format_args!("{} keys", self.count));
            let numbers = (first..self.count).take(batch);
            let keys: Vec<String> = numbers.map(|number| format!("{PREFIX}{number}")).collect();
            done = self.send(&keys, value).await;
        }
        bar.clear();
        done
    }

    /// Sends a batch. If the node is busy, tries again several times.
    async fn send(&self, keys: &[String], value: Option<&str>) -> Result<(), Error> {
        let mut tries = 1;
        loop {
            let sent = match self.are_consistent {
                true => self.send_txn(keys, value).await,
                false => self.send_batch(keys, value).await,
            };
            match sent {
                Err(error) if tries < TRIES && may_pass(&error) => {}
                done => return done,
            }
            tries += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn send_txn(&self, keys: &[String], value: Option<&str>) -> Result<(), Error> {
        let operation = |key| match value {
            Some(value) => TxnOperation::put(key, value),
            None => TxnOperation::delete(key),
        };
        let txn = Txn {
            success: keys.iter().map(operation).collect(),
            ..Txn::default()
        };
        self.client.txn(&txn).await.map(drop)
    }

    async fn send_batch(&self, keys: &[String], value: Option<&str>) -> Result<(), Error> {
        let operation = |key| match value {
            Some(value) => Operation::put(key, value),
            None => Operation::delete(key),
        };
        let operations: Vec<Operation> = keys.iter().map(operation).collect();
        let options = WriteOptions::default();
        let results = self.client.batch(operations, &options).await?;
        let problems = results.into_iter().filter_map(|result| result.problem);
        // Ignore `UnknownKey`, because the measured requests may already have deleted some keys.
        let mut problems = problems.filter(|problem| !problem.is(Code::UnknownKey));
        match problems.next() {
            Some(problem) => Err(Error::Problem(Box::new(problem))),
            None => Ok(()),
        }
    }
}

/// Whether the error is temporary, so a retry might succeed.
fn may_pass(error: &Error) -> bool {
    match error {
        Error::Problem(problem) => matches!(problem.status, 429 | 503),
        Error::Timeout { .. } | Error::Broken { .. } | Error::Unreachable { .. } => true,
        _ => false,
    }
}
