//! Allowance: how much of something each client may have under way, whatever the others have.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::client_shares::Consumer;

#[derive(Debug)]
pub struct Allowance {
    most: usize,
    clients: Mutex<HashMap<Consumer, Arc<Semaphore>>>,
}

impl Allowance {
    pub fn new(most: usize) -> Self {
        let clients = Mutex::default();
        Self { most, clients }
    }

    /// Waits until `client` may have `amount` more. The node itself has no limit.
    pub async fn take(
        &self,
        client: Option<&Consumer>,
        amount: usize,
    ) -> Option<OwnedSemaphorePermit> {
        let amount = amount.min(self.most) as u32;
        self.of(client?).acquire_many_owned(amount).await.ok()
    }

    fn of(&self, client: &Consumer) -> Arc<Semaphore> {
        let mut clients = lock(&self.clients);
        // Idle clients go when the table would grow, so a call costs the same beside many.
        if clients.len() == clients.capacity() {
            clients.retain(|_, it| Arc::strong_count(it) > 1);
            let active = clients.len();
            clients.reserve(active);
        }
        let own = clients.entry(client.clone());
        own.or_insert_with(|| Semaphore::new(self.most).into())
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_client_at_its_limit_holds_up_only_itself() {
        let allowance = Allowance::new(4);
        let [ann, bo] = [1, 2].map(|it| Consumer::Host([it; 4].into()));
        let take = |client, amount| allowance.take(Some(client), amount).now_or_never();
        let all = take(&ann, 9);
        assert!(all.is_some() && take(&ann, 1).is_none() && take(&bo, 4).is_some());
        drop(all);
        assert!(take(&ann, 1).is_some());
    }

    #[test]
    fn idle_clients_are_forgotten() {
        let allowance = Allowance::new(1);
        for number in 0..10_000_u32 {
            allowance.of(&Consumer::Host(number.to_be_bytes().into()));
        }
        assert!(lock(&allowance.clients).len() < 10);
    }
}
