//! Watch: a channel that wakes its receivers in the order in which they began to wait.
//!
//! In tokio's `watch` channel, each receiver chooses one of eight wait queues at random, so the
//! wake-up order is not reproducible. The channel in this module has a single wait queue.
//! Internally, it uses tokio's channel to check for a new value, but never to wait.

use std::sync::Arc;

use futures_util::FutureExt;
use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft::{OptionalSend, OptionalSync};
use tokio::sync::{Notify, watch};
use tokio::task::coop::unconstrained;

/// See the [module](self).
#[derive(Debug)]
pub struct Ordered;

/// Sends values.
#[derive(Debug)]
pub struct Sender<T> {
    value: watch::Sender<T>,
    // Dropping `queue` wakes the receivers. `value` is dropped first, so the receivers then see
    // that the sender is gone.
    queue: Queue,
}

/// Receives the newest value.
#[derive(Debug)]
pub struct Receiver<T> {
    value: watch::Receiver<T>,
    queue: Arc<Notify>,
}

/// Wakes all receivers when a sender is dropped.
#[derive(Clone, Debug)]
struct Queue(Arc<Notify>);

impl Drop for Queue {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self {
            value: self.value.clone(),
            queue: self.queue.clone(),
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self {
            value: self.value.clone(),
            queue: self.queue.clone(),
        }
    }
}

impl Watch for Ordered {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = watch::Ref<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (Self::Sender<T>, Self::Receiver<T>) {
        let (sender, receiver) = watch::channel(init);
        let queue = Arc::new(Notify::new());
        let sender = Sender {
            value: sender,
            queue: Queue(queue.clone()),
        };
        let receiver = Receiver {
            value: receiver,
            queue,
        };
        (sender, receiver)
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<Ordered, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        let sent = self.value.send(value);
        self.queue.0.notify_waiters();
        sent.map_err(|refused| SendError(refused.0))
    }

    fn send_if_modified<F>(&self, modify: F) -> bool
    where
        F: FnOnce(&mut T) -> bool,
    {
        let is_modified = self.value.send_if_modified(modify);
        if is_modified {
            self.queue.0.notify_waiters();
        }
        is_modified
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver {
            value: self.value.subscribe(),
            queue: self.queue.0.clone(),
        }
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<Ordered, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            // Start listening before the check, so that no notification is missed.
            let woken = self.queue.notified();
            if let Some(changed) = unconstrained(self.value.changed()).now_or_never() {
                return changed.map_err(|_| RecvError(()));
            }
            woken.await;
        }
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn borrow_and_update(&mut self) -> watch::Ref<'_, T> {
        self.value.borrow_and_update()
    }
}
