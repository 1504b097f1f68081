//! Renew: the way of a renewal into the log. It bypasses the queue of writes, or a lease could expire
//! while large changes are being written.

use std::sync::Arc;
use std::time::Duration;

use dui_flow::client_shares::Consumer;
use dui_kv::{Body, Change, LeaseIds};
use tokio::time::sleep;

use crate::error::Error;
use crate::renewal_queue::Batch;
use crate::round_plan::Haste;
use crate::state::Leader;

/// How long the leader collects renewals before it writes them in one command.
const GATHER: Duration = Duration::from_millis(20);

impl Leader {
    /// Renews leases, and returns the time to live of each: 0 if it does not exist.
    pub async fn renew(
        self: &Arc<Self>,
        client: Option<Consumer>,
        leases: Vec<i64>,
    ) -> Result<Vec<i64>, Error> {
        if leases.is_empty() {
            return Ok(leases);
        }
        self.led_group()?;
        self.writes.note_renewal(self.shell.now(), client.clone());
        let (renewed, is_first) = self.renewals.add(client, leases).await;
        if is_first {
            self.shell.spawn(Box::pin(self.clone().write_batches()));
        }
        // Each batch is answered, unless the node stops.
        renewed.await.unwrap_or(Err(Error::NotLeader))
    }

    /// Ends when no more renewals wait.
    async fn write_batches(self: Arc<Self>) {
        loop {
            sleep(GATHER).await;
            let place = self.renewals.batches.clone().acquire_owned().await;
            let Some(batch) = self.renewals.next() else {
                return;
            };
            let leader = self.clone();
            self.shell.spawn(Box::pin(async move {
                leader.write_batch(batch).await;
                drop(place);
            }));
        }
    }

    async fn write_batch(&self, batch: Batch) {
        let ids = batch.leases();
        let renew = Change::KeepAlive(LeaseIds { ids });
        let written = async {
            self.propose(&self.rounds()?, renew, None, Haste::Urgent)
                .await
        }
        .await;
        batch.answer(written.map(|response| match response.body {
            Body::Leases(leases) => leases,
            _ => Vec::new(),
        }));
    }
}
