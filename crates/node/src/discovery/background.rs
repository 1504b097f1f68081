//! Background: providers that look up addresses in a task of their own.
//!
//! DNS lookups and file reads take time. So a separate task does them, and sends complete
//! lists of addresses. Each list replaces the one before it.

use std::net::SocketAddr;
use std::task::{Context, Poll};

use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use super::provider::{Find, Provider};

/// The largest number of address lists that can wait for the driver.
const LISTS_MAX: usize = 4;

/// The highest number of addresses that one provider can report.
pub(super) const ADDRESSES_MAX: usize = 1_024;

/// A provider that works in a task of its own.
#[derive(Debug)]
pub(super) struct Background {
    finds: mpsc::Receiver<Find>,
    task: AbortHandle,
}

/// The provider's task uses this value to report addresses.
#[derive(Debug)]
pub(super) struct Findings {
    provider: &'static str,
    finds: mpsc::Sender<Find>,
    last: Option<Vec<SocketAddr>>,
}

impl Background {
    /// Starts the task that `work` creates.
    pub(super) fn start<Work>(provider: &'static str, work: impl FnOnce(Findings) -> Work) -> Self
    where
        Work: Future<Output = ()> + Send + 'static,
    {
        let (sender, finds) = mpsc::channel(LISTS_MAX);
        let work = work(Findings {
            provider,
            finds: sender,
            last: None,
        });
        Self {
            finds,
            task: tokio::spawn(work).abort_handle(),
        }
    }
}

impl Findings {
    /// Reports all current addresses if they have changed. Returns `false` if the node no longer
    /// reads the reports.
    pub(super) async fn tell(&mut self, mut addresses: Vec<SocketAddr>) -> bool {
        addresses.sort_unstable();
        addresses.dedup();
        addresses.truncate(ADDRESSES_MAX);
        if self.last.as_ref() == Some(&addresses) {
            return true;
        }
        self.last = Some(addresses.clone());
        let find = Find::Candidates {
            provider: self.provider,
            addresses,
        };
        self.finds.send(find).await.is_ok()
    }
}

impl Provider for Background {
    fn announce(&mut self, _beacon: &[u8]) {}

    fn network_changed(&mut self) {}

    fn poll_find(&mut self, context: &mut Context<'_>, _buffer: &mut [u8]) -> Poll<Find> {
        match self.finds.poll_recv(context) {
            Poll::Ready(Some(find)) => Poll::Ready(find),
            // `Ready(None)` means that the task has ended. Treat this as `Pending`, because there
            // will be no more reports.
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.task.abort();
    }
}
