//! Entering: the first request for a lock also creates its lease, so a free lock takes one sync.
//!
//! If that request gets no answer, the client may have a lock and not know its lease. But a grant
//! with the same request id returns this lease, or keeps the lost request from creating one.

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use serde::Deserialize;
use tokio::task::JoinHandle;

use crate::client::{Call, Client};
use crate::clock;
use crate::error::Error;
use crate::keepers::{Keeper, Target};
use crate::kept_lease::KeptLease;
use crate::lease::Lease;
use crate::lock_queue::HeldLock;
use crate::path::query;
use crate::problem::Code;
use crate::release;
use crate::request_id::{OpenRequest, REQUEST_ID};
use crate::retry::may_be_done;

#[derive(Deserialize)]
struct Entered {
    lease: Lease,
    lock: Option<HeldLock>,
}

/// A request whose outcome is unknown. Dropping this ends the lease that it may have created.
pub(crate) struct Unsettled<'a> {
    client: &'a Client,
    keeper: Arc<Keeper>,
    ttl: Duration,
    request_id: Option<String>,
}

impl Client {
    /// Returns a lease, and its lock if that was free. Until the outcome is known, `unsettled`
    /// has the request.
    pub(crate) async fn enter<'a>(
        &'a self,
        (entrance, value, ttl): (&str, &[u8], Duration),
        unsettled: &mut Option<Unsettled<'a>>,
    ) -> Result<(KeptLease, Option<HeldLock>), Error> {
        let _turn = self.keepers.takes.acquire().await;
        let (id, sent) = (self.request_ids.take().reserved(), clock::now());
        let ttl_text = format!("{}ms", ttl.as_millis());
        let post = |path| {
            let call = Call::new(Method::POST, query(path, &[("ttl", Some(&ttl_text))]));
            call.with(REQUEST_ID, id.to_string()).repeatable()
        };
        let unsettled = unsettled.insert(Unsettled {
            client: self,
            keeper: self.keeper(),
            ttl,
            request_id: Some(id.to_string()),
        });
        let timeout = self.consistent_timeout();
        let (lease, lock) = match self
            .json(post(entrance).body(value.to_vec()), timeout)
            .await
        {
            Ok(Entered { lease, lock }) => (lease, lock),
            // An older node. An earlier try at another one may have the lock, so the id stays the same.
            Err(error)
                if error.is(Code::UnknownPath) || matches!(error, Error::NotUnderstood { .. }) =>
            {
                (self.json(post("/v1/leases"), timeout).await?, None)
            }
            Err(error) => {
                if !may_be_done(&error) {
                    unsettled.settle(id);
                }
                return Err(error);
            }
        };
        let lease = self.keep(lease, sent).await?;
        unsettled.settle(id);
        Ok((lease, lock))
    }
}

impl Unsettled<'_> {
    fn settle(&mut self, id: OpenRequest<'_>) {
        self.request_id = None;
        id.settle();
    }

    pub(crate) fn undo(&mut self) -> Option<JoinHandle<Result<(), Error>>> {
        let target = Target::OfRequest(self.request_id.take()?);
        Some(release::start(
            self.client.clone(),
            self.keeper.clone(),
            target,
            self.ttl,
        ))
    }
}

impl Drop for Unsettled<'_> {
    fn drop(&mut self) {
        self.undo();
    }
}
