//! Permit: cancels a long request when the token or certificate of its client is
//! removed, or when its user loses a right.

use std::sync::Arc;

use dui_client::Code;
use dui_node::service::{Error, Service};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::access::auth::{Policy, Principal, User};
use crate::access::users::VERDICT_MAX;
use crate::app::App;
use crate::exchange::refusal::Refusal;

/// Tracks whether a client is still authorized. This type is used for streams, and for requests
/// that can take minutes.
pub(crate) struct Permit {
    client: Principal,
    policies: watch::Receiver<Policy>,
}

impl Permit {
    pub(crate) fn new(app: &App, client: Principal) -> Self {
        let policies = match &client {
            Principal::User(user) => policies_for(user.clone(), app),
            _ => app.policies(),
        };
        Self { client, policies }
    }

    /// For a request that the managers keep judging, which they do exactly for a user.
    pub(crate) fn judged(app: &App, client: Principal) -> Self {
        let policies = app.policies();
        Self { client, policies }
    }

    /// Whether the client has lost its access to the node, for example because its token was
    /// removed.
    pub(crate) fn is_revoked(&self) -> bool {
        !self.policies.borrow().admits(&self.client)
    }

    /// The answer for a client that is no longer allowed to use the node.
    pub(crate) fn refusal() -> Refusal {
        let detail = "the token or certificate of this client was removed or changed during the request: use a valid one";
        Refusal::new(Code::WrongToken, detail)
    }

    /// Waits for `waiting` to finish. Returns a refusal instead if the client's access
    /// is revoked first.
    pub(crate) async fn wait_for<T>(
        mut self,
        waiting: impl Future<Output = T>,
    ) -> Result<T, Refusal> {
        tokio::select! {
            biased;
            () = self.revoked() => Err(Self::refusal()),
            answer = waiting => Ok(answer),
        }
    }

    /// Resolves when the client is no longer allowed to use the node.
    pub(crate) async fn revoked(&mut self) {
        let client = &self.client;
        let revoked = self.policies.wait_for(|policy| !policy.admits(client));
        // An error means that the node has stopped. The client's access was not revoked, so wait
        // forever. The shutdown closes the client's stream anyway.
        if revoked.await.is_err() {
            std::future::pending().await
        }
    }
}

/// A policy that admits nobody from the moment when `user` lacks a right that it had.
fn policies_for(user: Arc<User>, app: &App) -> watch::Receiver<Policy> {
    let (sender, policies) = watch::channel(app.policy().clone());
    let service: Service = app
        .etcd()
        .service()
        .clone()
        .acting_for(user.identity.clone());
    tokio::spawn(async move {
        let had = &user.granted.rights;
        while timeout(VERDICT_MAX, sender.closed()).await.is_err() {
            match service.rights().await {
                Ok(now) if now.rights.within(had) == *had => {}
                Ok(_) | Err(Error::Denied(_)) => return drop(sender.send(Policy::Nobody)),
                // Without a leader, no right changes.
                Err(_) => {}
            }
        }
    });
    policies
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::access::auth::Tokens;

    /// A stream may begin seconds after its request has arrived. The client's access
    /// can be revoked during this delay.
    #[test]
    fn a_stream_that_begins_after_its_client_was_removed_ends_at_once() {
        let tokens = Tokens::parse("read:ann:cert").unwrap();
        let policies = watch::Sender::new(Policy::Tokens(Arc::new(tokens)));
        let client = policies.borrow().authenticate(true, Some("ann"), None);
        policies.send_replace(Policy::Nobody);
        let permit = Permit {
            client: client.unwrap(),
            policies: policies.subscribe(),
        };
        assert!(permit.is_revoked());
    }
}
