//! Reviews: notice when the user of a long request loses a right.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use dui_node::core::mutex::lock;
use dui_node::service::{Error, Granted, Service};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::access::auth::{Credential, Policy, User};
use crate::access::users::VERDICT_MAX;

/// The long requests of one user share a task that asks for its rights, which can be large.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reviews(Arc<Mutex<HashMap<Credential, Review>>>);

type Review = (Arc<User>, watch::Sender<Policy>);

impl Reviews {
    /// A policy that admits nobody from the moment when `user` lacks a right that it had.
    pub(super) fn policies(
        &self,
        user: Arc<User>,
        service: Service,
        first: Policy,
    ) -> watch::Receiver<Policy> {
        let mut all = self.all();
        if let Some((_, sender)) = all.get(&user.credential).filter(|it| it.0 == user) {
            return sender.subscribe();
        }
        let (sender, policies) = watch::channel(first);
        all.insert(user.credential.clone(), (user.clone(), sender.clone()));
        tokio::spawn(self.clone().review((user, sender), service));
        policies
    }

    async fn review(self, (user, sender): Review, service: Service) {
        loop {
            sleep(VERDICT_MAX).await;
            let has_lost =
                !sender.is_closed() && keeps(&user, Some(service.rights().await)) == Some(false);
            // Under this lock, no request joins a review that ends.
            let mut all = self.all();
            if has_lost || sender.is_closed() {
                if all
                    .get(&user.credential)
                    .is_some_and(|it| it.1.same_channel(&sender))
                {
                    all.remove(&user.credential);
                }
                return drop(sender.send(Policy::Nobody));
            }
        }
    }

    fn all(&self) -> MutexGuard<'_, HashMap<Credential, Review>> {
        lock(&self.0)
    }
}

/// Whether `user` keeps all its rights under this verdict. `None` if nobody could judge.
pub(super) fn keeps(user: &User, verdict: Option<Result<Granted, Error>>) -> Option<bool> {
    let had = &user.granted.rights;
    match verdict? {
        Ok(now) => Some(now.rights.within(had) == *had),
        Err(Error::Denied(_)) => Some(false),
        Err(_) => None,
    }
}
