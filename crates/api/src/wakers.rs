//! Wakers: the blocking queries for the same keys share one watch.
//!
//! A watch only says when to read again. Each query reads with the rights of its own client, so it
//! does not matter whose watch has woken it.

use std::collections::HashMap;
use std::sync::Mutex;

use dui_kv::{RangeRequest, WatchCreateRequest};
use dui_node::core::mutex::lock;
use dui_node::service::{Error, Service};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared, select_all};

type Watching = BoxFuture<'static, Result<(), Error>>;
/// By range: the revision after which a watch has begun. It ends with its last query.
type Open = HashMap<(Vec<u8>, Vec<u8>), (i64, WeakShared<Watching>)>;

#[derive(Debug, Default)]
pub(crate) struct Wakers(Mutex<Open>);

impl Wakers {
    /// Returns at the latest when one of `ranges` has changed after `revision`. There must be one.
    pub(crate) async fn changed(
        &self,
        service: &Service,
        ranges: Vec<RangeRequest>,
        revision: i64,
    ) -> Result<(), Error> {
        select_all(
            ranges
                .into_iter()
                .map(|it| self.watch(service.clone(), (it.key, it.range_end), revision)),
        )
        .await
        .0
    }

    /// The same for the sessions. They are filed under the empty key, which no entry has.
    pub(crate) async fn next_session(&self, service: &Service, index: u64) -> Result<(), Error> {
        self.watch(service.clone(), Default::default(), index as i64)
            .await
    }

    fn watch(
        &self,
        service: Service,
        range: (Vec<u8>, Vec<u8>),
        revision: i64,
    ) -> Shared<Watching> {
        let mut all = lock(&self.0);
        let open = all
            .get(&range)
            .filter(|it| it.0 <= revision)
            .and_then(|it| it.1.upgrade());
        if let Some(open) = open.filter(|it| it.peek().is_none()) {
            return open;
        }
        if all.len() == all.capacity() {
            all.retain(|_, it| it.1.upgrade().is_some());
            let left = all.len();
            all.reserve(left);
        }
        let (key, range_end) = range.clone();
        let request = WatchCreateRequest {
            key,
            range_end,
            start_revision: revision + 1,
            ..WatchCreateRequest::default()
        };
        let new = async move {
            match request.key.is_empty() && request.range_end.is_empty() {
                true => service.next_session(revision as u64).await,
                false => service.watch_range(request).await?.next().await.map(drop),
            }
        }
        .boxed()
        .shared();
        all.extend(new.downgrade().map(|weak| (range, (revision, weak))));
        new
    }
}
