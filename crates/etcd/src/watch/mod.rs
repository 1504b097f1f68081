//! Watch: sends each change of the watched keys to the clients, once and in order.
//!
//! ```text
//!   store ─▶ feed, once for each batch ─▶ streams ─▶ the clients that have something to read
//! ```
//!
//! Each manager serves watches from its own copy of the store. The manager keeps no event
//! queue for a slow client. Instead, it reads that client's events from the history of the
//! store.

mod answer;
mod feed;
mod streams;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use dui_kv::RangeRequest;
use dui_node::consistent::Place;
use futures_util::stream::{self, BoxStream, Fuse, StreamExt};
use prost::Message;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use tonic::Status;

use crate::codec::{Requests, Responses, decode};
use crate::proto::etcdserverpb::WatchRequest;
use crate::proto::etcdserverpb::watch_request::RequestUnion;
use crate::proto::v3lockpb::UnlockResponse;
use crate::service::Etcd;

pub(crate) use answer::Answer;
pub(crate) use feed::{Feed, Feeds};

/// How often a client gets a progress notification for an idle watch. Etcd uses the same interval.
const REPORT_EVERY: Duration = Duration::from_secs(600);
/// The unit of jitter for progress notifications. Each stream adds 0 to 59 of these units to the
/// interval `REPORT_EVERY`. So streams that were opened at the same time send their notifications
/// at different times.
const REPORT_APART: Duration = Duration::from_secs(1);

/// Serves all watches of a client.
pub(crate) async fn watch(etcd: &Etcd, requests: Requests) -> Result<Responses, Status> {
    let feed = etcd.feeds().open(etcd.consumer())?;
    let every = REPORT_EVERY + REPORT_APART * (feed.number() % 60) as u32;
    let mut reports = interval_at(Instant::now() + every, every);
    reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let asked = etcd.clone();
    let requests = requests.then(move |request| asked_for(asked.clone(), request));
    let client = Client {
        etcd: etcd.clone(),
        feed,
        requests: requests.boxed().fuse(),
        reports,
        ready: VecDeque::new(),
    };
    let responses = stream::try_unfold(client, |mut client| async move {
        let response = client.next().await?;
        Ok::<_, Status>(Some((response, client)))
    });
    Ok(Box::pin(responses))
}

/// A request of the client, and the newest revision that the client may already have seen.
/// `None` if the request is empty.
type Asked = Option<(RequestUnion, i64)>;

struct Client {
    etcd: Etcd,
    feed: Feed,
    requests: Fuse<BoxStream<'static, Result<Asked, Status>>>,
    reports: Interval,
    /// Responses that must be sent next.
    ready: VecDeque<Bytes>,
}

impl Client {
    async fn next(&mut self) -> Result<Bytes, Status> {
        loop {
            if let Some(response) = self.ready.pop_front() {
                return Ok(response);
            }
            // If the client sends no more requests, it still receives the events of its watches.
            let answers = tokio::select! {
                Some(asked) = self.requests.next() => match asked? {
                    Some((request, newest)) => self.feed.request(request, newest)?,
                    None => Vec::new(),
                },
                answers = self.feed.next() => answers?,
                _ = self.reports.tick() => self.feed.report()?,
            };
            if !answers.is_empty() {
                let header = self.etcd.header().await?;
                let responses = answers
                    .into_iter()
                    .flat_map(|answer| answer.encode(&header));
                self.ready.extend(responses);
            }
        }
    }
}

/// Decodes a request. For a new watch without a start revision, also gets the leader's
/// current revision. The client's other watches keep running while this function waits.
async fn asked_for(etcd: Etcd, request: Result<Bytes, Status>) -> Result<Asked, Status> {
    let request: WatchRequest = decode(request?)?;
    let Some(request) = request.request_union else {
        return Ok(None);
    };
    let begins_now = match &request {
        RequestUnion::CreateRequest(create) => create.start_revision == 0,
        _ => false,
    };
    let newest = match begins_now {
        true => newest(&etcd).await,
        false => 0,
    };
    Ok(Some((request, newest)))
}

/// Asks the leader for its current revision. Returns 0 if this node leads, or if there is
/// no leader.
///
/// A new watch without a start revision begins after the returned revision. This node's own
/// revision is not used, because it can be too old. With an old revision, the watch would report
/// changes that the client made before it started the watch.
async fn newest(etcd: &Etcd) -> i64 {
    let leader = etcd.consistent().leader(Duration::ZERO).await;
    let Ok(Place::There(_)) = leader else {
        return 0;
    };
    let read = RangeRequest {
        key: vec![0],
        count_only: true,
        ..RangeRequest::default()
    };
    let read = read.encode_to_vec().into();
    let response = etcd.unary("/etcdserverpb.KV/Range", read).await;
    // Every response begins with a header. `UnlockResponse` has only a header, so this type
    // can decode the header of any response.
    let response = response.and_then(decode::<UnlockResponse>);
    let header = response.ok().and_then(|response| response.header);
    header.map_or(0, |header| header.revision)
}
