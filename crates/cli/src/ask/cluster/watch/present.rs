//! Present: the parts of `dui watch` that report a present state, and then each change of it.

use dui_client::{
    ChangeKind, Client, ConsistentChange, ConsistentFollow, Error, ServiceQuery, ServicesFollow,
    Update, WatchEvent,
};

use super::follow::Waiting;
use super::told::{Seen, Told};

pub(super) struct Present {
    follow: Follow,
    is_complete: bool,
}

enum Follow {
    Entries(Box<ConsistentFollow>),
    Instances(Box<ServicesFollow>),
}

impl Present {
    pub(super) fn entries(client: &Client, prefix: &str) -> Self {
        let follow = Follow::Entries(Box::new(client.follow_consistent(prefix)));
        Self {
            follow,
            is_complete: false,
        }
    }

    /// An empty name stands for all services.
    pub(super) fn instances(client: &Client, name: &str) -> Self {
        let mut query = ServiceQuery::default();
        query.name = (!name.is_empty()).then(|| name.into());
        let follow = Follow::Instances(Box::new(client.follow_services(&query)));
        Self {
            follow,
            is_complete: false,
        }
    }

    /// Returns `None` once, after the present state.
    pub(super) async fn next(&mut self) -> Result<Option<Seen>, Error> {
        let mut waiting = Waiting::default();
        loop {
            match self.update().await {
                Ok(None) if self.is_complete => waiting = Waiting::default(),
                Ok(seen) => {
                    self.is_complete |= seen.is_none();
                    return Ok(seen);
                }
                Err(error) => {
                    // A node that answers may still be starting.
                    let begun = self.is_complete || matches!(error, Error::Problem(_));
                    waiting.after(error, begun).await?;
                }
            }
        }
    }

    async fn update(&mut self) -> Result<Option<Seen>, Error> {
        let replayed = !self.is_complete;
        Ok(match &mut self.follow {
            Follow::Entries(follow) => change(follow.next().await?).map(|(change, entry)| {
                let event = WatchEvent::ConsistentChanged(ConsistentChange { change, entry });
                Told {
                    id: follow.event_id().map(Into::into),
                    event,
                    replayed,
                }
                .into()
            }),
            Follow::Instances(follow) => {
                change(follow.next().await?).map(|(change, it)| Seen::Instance {
                    change,
                    instance: Box::new(it),
                    replayed,
                })
            }
        })
    }
}

fn change<T>(update: Update<T>) -> Option<(ChangeKind, T)> {
    match update {
        Update::Put(it) => Some((ChangeKind::Put, it)),
        Update::Deleted(it) => Some((ChangeKind::Deleted, it)),
        _ => None,
    }
}
