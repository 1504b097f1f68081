//! Resuming: a watch that goes on at its revision when its source fails.

use std::collections::VecDeque;
use std::fmt;

use dui_kv::{Event, Keys, WatchCreateRequest, prefix_range};
use futures_util::StreamExt;
use tokio::time::{Instant, sleep};

use super::messages::Watched;
use crate::service::access::{Service, TIME_MAX};
use crate::service::error::Error;
use crate::service::forward::older::Items;
use crate::service::route::PAUSE_MAX;

/// The changes of some keys, each once and in order, across changes of the leader.
pub struct Watch {
    service: Service,
    /// Its start revision is the first one that has not arrived yet.
    request: WatchCreateRequest,
    cluster: Option<u64>,
    responses: Option<Items<Watched>>,
    ready: VecDeque<Event>,
}

impl Service {
    /// Watches the keys that begin with `prefix`, from now on.
    pub async fn watch(&self, prefix: impl Into<Vec<u8>>) -> Result<Watch, Error> {
        self.watch_from(prefix, 0).await
    }

    /// Watches the keys that begin with `prefix`, from `start_revision` on. To miss nothing after
    /// [`Self::list`], pass its revision plus 1.
    pub async fn watch_from(
        &self,
        prefix: impl Into<Vec<u8>>,
        start_revision: i64,
    ) -> Result<Watch, Error> {
        let (key, range_end) = prefix_range(&prefix.into());
        self.watch_range(WatchCreateRequest {
            key,
            range_end,
            start_revision,
            ..WatchCreateRequest::default()
        })
        .await
    }

    /// Watches a key or a range, with filters or previous versions.
    pub async fn watch_range(&self, mut request: WatchCreateRequest) -> Result<Watch, Error> {
        if matches!(Keys::new(&request.key, &request.range_end), Keys::Between(first, end) if first >= end)
        {
            return Err(dui_kv::Error::EmptyKey.into());
        }
        // Progress moves the start of a quiet watch along, ahead of compactions.
        request.progress_notify = true;
        let mut watch = Watch {
            service: self.clone(),
            request,
            cluster: None,
            responses: None,
            ready: VecDeque::new(),
        };
        watch.receive().await?;
        Ok(watch)
    }
}

impl Watch {
    /// Waits for the next change. Safe to cancel.
    ///
    /// # Errors
    /// After [`dui_kv::Error::Compacted`], changes are missing: list the entries again, and start a
    /// new watch. After any other error, such as [`Error::NoLeader`], the next call resumes.
    pub async fn next(&mut self) -> Result<Event, Error> {
        loop {
            match self.ready.pop_front() {
                Some(event) => return Ok(event),
                None => self.receive().await?,
            }
        }
    }

    /// Waits for all changes of the next revision, such as those of one transaction. Safe to cancel.
    ///
    /// # Errors
    /// The same as for [`Self::next`].
    pub async fn next_revision(&mut self) -> Result<Vec<Event>, Error> {
        let first = self.next().await?;
        let revision = first.change.mod_revision();
        // A response has whole revisions.
        let is_of_it = |event: &&Event| event.change.mod_revision() == revision;
        let rest = self.ready.iter().take_while(is_of_it).count();
        Ok([first]
            .into_iter()
            .chain(self.ready.drain(..rest))
            .collect())
    }

    /// Takes one response. Opens the stream again for up to [`TIME_MAX`].
    async fn receive(&mut self) -> Result<(), Error> {
        let mut failed = None;
        while let Err(error) = self.try_receive().await {
            self.responses = None;
            if self.service.node().core.is_stopped() {
                return Err(Error::Stopped);
            }
            let may_pass = error.is_undelivered() || error.is_interruption();
            if !may_pass || failed.get_or_insert_with(Instant::now).elapsed() >= TIME_MAX {
                return Err(error);
            }
            sleep(PAUSE_MAX).await;
        }
        Ok(())
    }

    async fn try_receive(&mut self) -> Result<(), Error> {
        let responses = match &mut self.responses {
            Some(responses) => responses,
            none => none.insert(self.service.watch_stream(self.request.clone()).await?),
        };
        let watched = responses.next().await.ok_or(Error::ConnectionLost)??;
        let (header, start) = (watched.header, &mut self.request.start_revision);
        // The revisions of another cluster mean other changes.
        if watched.compact_revision > 0
            || *self.cluster.get_or_insert(header.cluster_id) != header.cluster_id
        {
            return Err(dui_kv::Error::Compacted.into());
        }
        match (watched.canceled, watched.created) {
            (true, true) => return Err(Error::Overloaded),
            (true, false) => return Err(dui_kv::Error::Compacted.into()),
            (false, true) if *start != 0 => {}
            _ => *start = (header.revision + 1).max(*start),
        }
        self.ready.extend(watched.events);
        Ok(())
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Watch").field(&self.request).finish()
    }
}
