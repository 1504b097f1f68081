//! Tunnels: stores the tunnels that other nodes have opened, until a program
//! accepts them.

use std::collections::VecDeque;
use std::sync::Mutex;

use dui_core::mutex::lock;
use tokio::sync::{Notify, oneshot};

use crate::streams::Tunnel;

/// The maximum number of tunnels that can wait until a program accepts them. Further
/// tunnels are closed. After an election, the links of all workers arrive together.
const WAITING_MAX: usize = 4_096;

/// The incoming tunnels that no program has accepted yet.
#[derive(Debug, Default)]
pub(crate) struct Tunnels {
    /// The queue of waiting tunnels. It is `None` until a program begins to accept tunnels.
    waiting: Mutex<Option<VecDeque<Tunnel>>>,
    arrived: Notify,
}

impl Tunnels {
    /// Waits for the next tunnel. Safe to cancel.
    pub(crate) async fn next(&self) -> Tunnel {
        loop {
            let next = lock(&self.waiting).get_or_insert_default().pop_front();
            match next {
                Some(tunnel) => return tunnel,
                None => self.arrived.notified().await,
            }
        }
    }

    /// Queues a tunnel for the program that accepts tunnels, and waits until the tunnel is closed.
    pub(super) async fn carry(&self, (tunnel, dropped): (Tunnel, oneshot::Receiver<()>)) {
        if let Some(waiting) = lock(&self.waiting).as_mut()
            && waiting.len() < WAITING_MAX
        {
            waiting.push_back(tunnel);
        } else {
            return;
        }
        self.arrived.notify_one();
        // The sender never sends anything. It is dropped when the tunnel is closed.
        let _ = dropped.await;
    }
}
