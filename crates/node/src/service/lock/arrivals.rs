//! Arrivals: the order in which requests on this node have taken the same place in a queue.
//!
//! The end of a request can reach the leader after the next request of its client. Only the latest
//! request may give the place up, because the others do not know what the client has been told.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;

use crate::service::error::Error;

/// Has the key of a place while a request for it is in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct Arrivals(Arc<Mutex<BTreeMap<Vec<u8>, Shared>>>);

#[derive(Debug, Default)]
struct Shared {
    requests: usize,
    /// The number of the latest arrival. It is locked while the place is taken or given up.
    latest: Arc<tokio::sync::Mutex<u64>>,
}

/// A request that has taken its place.
pub(crate) struct Arrival {
    arrivals: Arrivals,
    key: Vec<u8>,
    latest: Arc<tokio::sync::Mutex<u64>>,
    number: u64,
}

impl Arrivals {
    /// Runs `taking`, which creates or finds the place `key`, while nobody gives that place up.
    pub(crate) async fn arrive<T>(
        &self,
        key: Vec<u8>,
        taking: impl Future<Output = Result<T, Error>>,
    ) -> Result<(T, Arrival), Error> {
        let latest = {
            let mut all = lock(&self.0);
            let shared = all.entry(key.clone()).or_default();
            shared.requests += 1;
            shared.latest.clone()
        };
        let mut arrival = Arrival {
            arrivals: self.clone(),
            key,
            latest: latest.clone(),
            number: 0,
        };
        let mut latest = latest.lock().await;
        let taken = taking.await?;
        *latest += 1;
        arrival.number = *latest;
        Ok((taken, arrival))
    }
}

impl Arrival {
    /// Runs `leaving` unless another request has arrived since. None arrives meanwhile.
    pub(super) async fn if_latest(&self, leaving: impl Future<Output = ()>) {
        let latest = self.latest.lock().await;
        if *latest == self.number {
            leaving.await;
        }
    }
}

impl Drop for Arrival {
    fn drop(&mut self) {
        let mut all = lock(&self.arrivals.0);
        if let Some(shared) = all.get_mut(&self.key) {
            shared.requests -= 1;
            if shared.requests == 0 {
                all.remove(&self.key);
            }
        }
    }
}
