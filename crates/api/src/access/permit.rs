//! Permit: cancels a long request when the token or certificate of its client is
//! removed, or when its user loses a right.

use dui_client::Code;
use dui_node::service::Service;
use tokio::sync::watch;

use crate::access::auth::{Policy, Principal};
use crate::access::reviews::keeps;
use crate::app::App;
use crate::exchange::refusal::Refusal;

/// Tracks whether a client is still authorized. This type is used for streams, and for requests
/// that can take minutes.
pub(crate) struct Permit {
    client: Principal,
    policies: watch::Receiver<Policy>,
    /// The service of a user whom this node's own copy knows.
    judge: Option<Service>,
}

impl Permit {
    pub(crate) fn new(app: &App, client: Principal) -> Self {
        let Principal::User(user) = &client else {
            return Self::judged(app, client);
        };
        let service = app.etcd().service().clone();
        let service = service.acting_for(user.identity.clone());
        Self {
            policies: app
                .reviews()
                .policies(user.clone(), service.clone(), app.policy().clone()),
            // A copy that is behind would take a new right for a lost one.
            judge: (keeps(user, service.rights_here()) == Some(true)).then_some(service),
            client,
        }
    }

    /// For a request that the managers keep judging, which they do exactly for a user.
    pub(crate) fn judged(app: &App, client: Principal) -> Self {
        Self {
            client,
            policies: app.policies(),
            judge: None,
        }
    }

    /// Whether the client has lost its access to the node, for example because its token was
    /// removed.
    pub(crate) fn is_revoked(&self) -> bool {
        if let (Principal::User(user), Some(judge)) = (&self.client, &self.judge)
            && keeps(user, judge.rights_here()) == Some(false)
        {
            return true;
        }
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
            answer = waiting => match self.is_revoked() {
                true => Err(Self::refusal()),
                false => Ok(answer),
            },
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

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
            judge: None,
        };
        assert!(permit.is_revoked());
    }
}
