//! Series: several reads for one request, of which only the first needs a majority.
//!
//! The later reads may use any copy that is at least as new as the first one. They do not pin its
//! revision, because a range in the past costs time for each change since then.

use dui_kv::{Error::FutureRevision, Range, RangeRequest};
use dui_node::service::{Error, Service};

use super::call::unread;
use crate::exchange::refusal::Refusal;

pub(super) struct Series {
    service: Service,
    /// The oldest revision that a copy may have. `None` until a majority has confirmed one.
    revision_min: Option<i64>,
}

impl Series {
    /// With `stale`, no read needs a majority.
    pub(super) fn new(service: Service, stale: bool) -> Self {
        Self {
            service,
            revision_min: stale.then_some(0),
        }
    }

    /// Reads a range. `None` if its revision is compacted.
    pub(super) async fn read(&mut self, request: RangeRequest) -> Result<Option<Range>, Refusal> {
        match self.range(request).await {
            Err(Error::Refused(dui_kv::Error::Compacted)) => Ok(None),
            read => read.map(Some).map_err(unread),
        }
    }

    async fn range(&mut self, request: RangeRequest) -> Result<Range, Error> {
        if let Some(revision_min) = self.revision_min {
            // A read of this node's copy never waits, so let the thread serve others.
            tokio::task::yield_now().await;
            let of_copy = RangeRequest {
                serializable: true,
                ..request.clone()
            };
            match self.service.range(of_copy).await {
                Ok((range, revision)) if revision >= revision_min => return Ok(range),
                Ok(_) | Err(Error::Refused(FutureRevision)) => {}
                Err(error) => return Err(error),
            }
        }
        let (range, revision) = self.service.range(request).await?;
        self.revision_min.get_or_insert(revision);
        Ok(range)
    }
}
