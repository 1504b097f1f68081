//! Kept instance: a held instance that is registered again whenever its node has lost it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use crate::client::Client;
use crate::error::Error;
use crate::instance::{Instance, Registration};
use crate::services::HeldInstance;

/// A node that has restarted keeps the place of an instance for only 5 s, so this does not grow.
const RETRY: Duration = Duration::from_millis(250);

/// See [`Client::keep_instance`].
#[derive(Debug)]
#[must_use = "the instance is removed when this value is dropped"]
pub struct KeptInstance {
    instance: Instance,
    error: watch::Receiver<Option<Error>>,
}

impl KeptInstance {
    /// The instance at the time of its first registration.
    pub fn instance(&self) -> &Instance {
        &self.instance
    }

    /// Why the last attempt to register it again has failed. `None` once an attempt succeeds.
    pub fn error(&self) -> Option<Error> {
        self.error.borrow().clone()
    }
}

impl Client {
    /// As [`Client::hold`], but registers the instance again whenever the node has lost it, for as
    /// long as the result lives.
    ///
    /// # Errors
    /// If the first registration fails. After that, the client never gives up.
    pub async fn keep_instance(&self, registration: &Registration) -> Result<KeptInstance, Error> {
        let held = self.hold(registration).await?;
        let instance = held.instance().clone();
        let (errors, error) = watch::channel(None);
        let (client, registration) = (self.clone(), registration.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = errors.closed() => {}
                () = keep(&client, &registration, held, &errors) => {}
            }
        });
        Ok(KeptInstance { instance, error })
    }
}

async fn keep(
    client: &Client,
    registration: &Registration,
    first: HeldInstance,
    errors: &watch::Sender<Option<Error>>,
) {
    let mut attempt = Ok(first);
    loop {
        // The old request is closed before the next one, or the node would call the id taken.
        if let Ok(mut held) = attempt {
            held.ended().await;
        }
        sleep(RETRY).await;
        attempt = client.hold(registration).await;
        errors.send_replace(attempt.as_ref().err().cloned());
    }
}
