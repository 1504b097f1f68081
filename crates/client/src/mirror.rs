//! Mirror: a live copy that a task keeps up to date, so that a read makes no request.
//!
//! This file has what both kinds share, and the copy of a service. That of a prefix is in
//! [`mirrored_entries`](crate::mirrored_entries).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::client::Client;
use crate::clock;
use crate::error::Error;
use crate::instance::Instance;
use crate::problem::Code;
use crate::retry::{self, Backoff};
use crate::services::ServiceQuery;
use crate::services_follow::WAIT;

/// A live copy: see [`Client::mirror`] and [`Client::mirror_service`]. It outlasts every error, and
/// keeps its last state meanwhile. Clones share the copy, which ends with the last of them.
#[derive(Clone, Debug)]
pub struct Mirror<T> {
    pub(crate) state: watch::Receiver<State<T>>,
    /// Asks the task to find out at once whether the copy is current.
    pub(crate) doubt: Arc<Notify>,
    seen: u64,
    _task: Arc<JoinSet<()>>,
}

#[derive(Debug)]
pub(crate) struct State<T> {
    pub(crate) copy: T,
    /// Counts the changes of the copy.
    pub(crate) changes: u64,
    /// The latest time at which the copy is known to have been current.
    pub(crate) current_at: Duration,
    pub(crate) error: Option<Error>,
}

impl<T: Clone> Mirror<T> {
    pub(crate) fn start<F>(
        (copy, current_at): (T, Duration),
        task: impl FnOnce(watch::Sender<State<T>>, Arc<Notify>) -> F,
    ) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (sender, state) = watch::channel(State {
            copy,
            changes: 0,
            current_at,
            error: None,
        });
        let (doubt, mut tasks) = (Arc::<Notify>::default(), JoinSet::new());
        tasks.spawn(task(sender, doubt.clone()));
        Self {
            state,
            doubt,
            seen: 0,
            _task: tasks.into(),
        }
    }

    /// The present state as a whole. This is cheap, and the result never changes.
    pub fn snapshot(&self) -> T {
        self.state.borrow().copy.clone()
    }

    /// Waits for a state that this value has not returned from here yet. Quick changes can arrive as
    /// one. Safe to cancel.
    pub async fn changed(&mut self) -> T {
        let changed = self.state.wait_for(|it| it.changes != self.seen).await;
        let Some((changes, copy)) = changed.ok().map(|it| (it.changes, it.copy.clone())) else {
            // The runtime of the task has stopped.
            return std::future::pending().await;
        };
        self.seen = changes;
        copy
    }

    /// How old the copy may be. While nodes answer, this is about 5 s at most, plus 1 s for each
    /// 1,000 entries. For a service, it is up to 15 s.
    pub fn age(&self) -> Duration {
        clock::now().saturating_sub(self.state.borrow().current_at)
    }

    /// Why the copy is behind, if it is.
    pub fn error(&self) -> Option<Error> {
        self.state.borrow().error.clone()
    }
}

/// Notes an error, and warns of the first in a row.
pub(crate) fn fall_behind<T>(state: &watch::Sender<State<T>>, name: &str, error: Error) {
    if state.borrow().error.is_none() {
        tracing::warn!(event = "mirror_behind", name, %error);
    }
    state.send_modify(|it| it.error = Some(error));
}

impl Mirror<Arc<[Instance]>> {
    /// A random instance, chosen by weight. `None` if no instance is healthy.
    pub fn pick(&self) -> Option<Instance> {
        pick(&self.snapshot(), retry::random()).cloned()
    }
}

fn pick(instances: &[Instance], chance: u64) -> Option<&Instance> {
    let all_zero = instances.iter().all(|it| it.weight == 0);
    let weight = |it: &Instance| u64::from(it.weight) + u64::from(all_zero);
    let mut left = chance.checked_rem(instances.iter().map(weight).sum())?;
    instances.iter().find(|it| {
        let is_hit = left < weight(it);
        left = left.saturating_sub(weight(it));
        is_hit
    })
}

impl Client {
    /// A live copy of the healthy instances of a service, with this tag if there is one.
    ///
    /// # Errors
    /// Why the first state cannot be read.
    pub async fn mirror_service(
        &self,
        name: &str,
        tag: Option<&str>,
    ) -> Result<Mirror<Arc<[Instance]>>, Error> {
        let (client, name) = (self.clone(), name.to_owned());
        let mut wanted = ServiceQuery::healthy(&name);
        wanted.tag = tag.map(String::from);
        let began = Instant::now();
        let first = loop {
            match self.services(&wanted).await {
                // A service often starts together with its node, which first looks for its peers.
                Err(error) if error.is(Code::NotReady) && began.elapsed() < self.timeout => {
                    sleep(retry::wait(1)).await;
                }
                first => break first?,
            }
        };
        let (wait, time) = self.round(WAIT, self.timeout);
        wanted.after = Some((first.index, wait));
        let follow = async move |state: watch::Sender<State<Arc<[Instance]>>>, _| {
            let mut backoff = Backoff::default();
            loop {
                backoff.over().await;
                let list = match client.services_within(&wanted, time).await {
                    Ok(list) => list,
                    Err(error) => {
                        // The next request does not wait, so the end of the outage shows at once.
                        wanted.after = None;
                        backoff.fail();
                        fall_behind(&state, &name, error);
                        continue;
                    }
                };
                (backoff, wanted.after) = (Backoff::default(), Some((list.index, wait)));
                state.send_modify(|it| {
                    (it.current_at, it.error) = (clock::now(), None);
                    match *it.copy == *list.instances {
                        // A node that is stopping answers without waiting.
                        true => backoff.fail(),
                        false => (it.copy, it.changes) = (list.instances.into(), it.changes + 1),
                    }
                });
            }
        };
        let first = (first.instances.into(), clock::now());
        Ok(Mirror::start(first, follow))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_instance_is_picked_as_often_as_it_weighs() {
        let picked = |weights: &[u16], chances: u64| {
            let instance = |(port, weight): (u16, &u16)| Instance {
                port,
                weight: *weight,
                ..Instance::default()
            };
            let all = Vec::from_iter((1..).zip(weights).map(instance));
            Vec::from_iter((0..chances).filter_map(|chance| Some(pick(&all, chance)?.port)))
        };
        assert_eq!(picked(&[2, 0, 1], 4), [1, 1, 3, 1]);
        assert_eq!(picked(&[0, 0], 2), [1, 2]);
        assert!(picked(&[], 1).is_empty());
    }
}
