//! Session: the stream of one client's watches, from this node's copy or from a voter.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use dui_flow::priority::Priority;
use dui_kv::{Header, Keys, RangeRequest, WatchCreateRequest};
use futures_util::FutureExt;
use futures_util::stream::{self, BoxStream, Fuse, StreamExt, TryStreamExt};
use prost::Message;
use prost::bytes::Bytes;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep, timeout, timeout_at};

use super::answer::{Answer, reason_for};
use super::feed::Feed;
use super::follower::{FAILED_FOR, greet};
use super::messages::{RequestUnion, WatchRequest, WatchResponse, Watched};
use crate::consistent::Place;
use crate::service::access::Service;
use crate::service::decode::{decode, event, malformed};
use crate::service::error::Error;
use crate::service::forward::link::Channel;
use crate::service::forward::links::Path;
use crate::service::forward::method::Method;
use crate::service::forward::older::Items;
use crate::service::route::PAUSE_MAX;

/// Each stream lengthens its interval of progress notifications by less than a tenth, in this many
/// steps. So streams that were opened at the same time send them at different times.
const REPORT_STEPS: u32 = 60;
/// How long a node without a leader waits before it refuses a watch. Etcd's clients try again
/// without a pause.
const REFUSAL_DELAY: Duration = Duration::from_millis(250);
/// A response with more events is encoded on another thread.
const EVENTS_HERE_MAX: usize = 4_096;
/// So many new watches of a stream share a round trip to the leader.
const ASKED_MAX: usize = 16;

type Borrowed<'a, T> = BoxStream<'a, Result<T, Error>>;

/// A response on a stream of watches, in the form in which it arose.
#[derive(Debug)]
pub struct WatchReply(Form);

#[derive(Debug)]
enum Form {
    Local(Answer, Header),
    Encoded(Bytes),
}

impl WatchReply {
    /// The response as etcd's `WatchResponse`, in fragments if the watch has asked for them.
    pub async fn encode(self) -> Result<Vec<Bytes>, Error> {
        match self.0 {
            Form::Local(Answer::Events(id, batch), header)
                if batch.events.len() > EVENTS_HERE_MAX =>
            {
                let encoding = spawn_blocking(move || Answer::Events(id, batch).encode(&header));
                encoding.await.map_err(|_| Error::Stopped)
            }
            Form::Local(answer, header) => Ok(answer.encode(&header)),
            Form::Encoded(bytes) => Ok(vec![bytes]),
        }
    }

    /// The typed response.
    pub fn typed(self) -> Result<Watched, Error> {
        let (response, header): (WatchResponse, _) = match self.0 {
            Form::Local(Answer::Events(watch_id, batch), header) => {
                let header = Header {
                    revision: batch.revision,
                    ..header
                };
                return Ok(Watched {
                    header,
                    watch_id,
                    events: batch.events,
                    ..Watched::default()
                });
            }
            Form::Local(Answer::Notice(notice), header) => (notice, Some(header)),
            Form::Encoded(bytes) => (decode(bytes)?, None),
        };
        let own = response.header.unwrap_or_default();
        let events = response.events.iter().map(|bytes| event(bytes));
        Ok(Watched {
            header: Header {
                revision: own.revision,
                ..header.unwrap_or(own)
            },
            watch_id: response.watch_id,
            created: response.created,
            canceled: response.canceled,
            compact_revision: response.compact_revision,
            cancel_reason: response.cancel_reason,
            events: events.collect::<Option<_>>().ok_or_else(malformed)?,
        })
    }
}

impl Service {
    /// Opens a stream of any number of watches, as in etcd's API. The stream goes on after the last
    /// request. It ends with an error when its source fails; [`Self::watch`] resumes by itself.
    pub async fn watches(&self, requests: Items<WatchRequest>) -> Result<Items<WatchReply>, Error> {
        self.check_led().await?;
        Ok(self.while_led(self.open_watches(requests).await?))
    }

    /// Opens a stream that goes on even if this node loses its leader.
    pub(super) async fn open_watches(
        &self,
        requests: Items<WatchRequest>,
    ) -> Result<Items<WatchReply>, Error> {
        let mut until = Instant::now() + self.patience();
        let mut turn = None;
        let (leader, path) = loop {
            if self.consistent.has_copy() {
                return self.watch_here(requests);
            }
            if turn.is_none() {
                turn = self.state().turns.take().await;
            }
            let place @ Place::There(node) = self.leader(until).await? else {
                return self.watch_here(requests);
            };
            if self.state().links.has_leases() {
                // Leases come first: they expire, while events wait in the history.
                let link = self
                    .state()
                    .links
                    .reach(node, Method::Renew, Priority::Renewal);
                let _ = timeout_at(until, link).await;
            }
            let asked = Instant::now();
            if let Some((voter, channel)) = self.open_at_follower(node).await {
                let service = self.clone();
                let lost = move |error| service.lost_follower(voter, error);
                return Ok(relay(channel, requests).map_err(lost).boxed());
            }
            // A silent follower must not use up the time of the leader.
            until += asked.elapsed();
            match self.reach(node, Method::Watch, until).await {
                Err(_) if Instant::now() + PAUSE_MAX < until => {
                    let _ = timeout(PAUSE_MAX, self.consistent.other_leader(Some(place))).await;
                }
                reached => break (node, reached?),
            }
        };
        match path {
            Path::Link(link) => {
                let channel = link.open(Method::Watch, &self.credentials(), false);
                if let Err(error) = greet(&channel).await {
                    if error.is_undelivered() {
                        // This node still knows a leader, so it would let the client try again at once.
                        self.state().sources.avoid(leader, FAILED_FOR);
                        drop(turn);
                        sleep(REFUSAL_DELAY).await;
                    }
                    return Err(error);
                }
                Ok(relay(channel, requests))
            }
            Path::Older(node, adapter) => {
                self.check_older(Method::Watch)?;
                let client = (self.client.as_ref(), self.credentials());
                let requests = requests.map_ok(|it| it.encode_to_vec().into()).boxed();
                let replies = adapter.watch(node, client, requests).await?;
                Ok(replies.map_ok(|it| WatchReply(Form::Encoded(it))).boxed())
            }
        }
    }

    /// Refuses a stream whose silence would wrongly tell the client that nothing has changed.
    pub(crate) async fn check_led(&self) -> Result<(), Error> {
        if self.patience().is_zero() {
            sleep(REFUSAL_DELAY).await;
        }
        match self.patience().is_zero() {
            true => Err(Error::unled()),
            false => Ok(()),
        }
    }

    pub(crate) fn watch_here<'a>(
        &self,
        requests: Borrowed<'a, WatchRequest>,
    ) -> Result<Borrowed<'a, WatchReply>, Error> {
        let feed = self.state().feeds.open(self.client.as_ref())?;
        let every = self.replica().tuning.progress_every();
        let every = every + every / 10 / REPORT_STEPS * (feed.number() as u32 % REPORT_STEPS);
        let mut reports = interval_at(Instant::now() + every, every);
        reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let service = self.clone();
        let requests = requests
            .map_ok(move |request| asked_for(service.clone(), request).boxed())
            .try_buffered(ASKED_MAX);
        let session = Box::new(Session {
            service: self.clone(),
            feed,
            reviews: self.state().feeds.reviews(),
            requests: requests.boxed().fuse(),
            reports,
            ready: VecDeque::new(),
        });
        let replies = stream::try_unfold(session, |mut session| async move {
            Ok(Some((session.next().await?, session)))
        });
        Ok(replies.boxed())
    }

    pub(crate) fn while_led<'a, T: 'a>(&self, replies: Borrowed<'a, T>) -> Borrowed<'a, T> {
        let service = self.clone();
        unless(replies, async move {
            service.leader_lost().await;
            Error::unled()
        })
    }
}

/// Passes `items` on until one of them is an error, or until `failure` completes.
fn unless<'a, T: 'a>(
    mut items: Borrowed<'a, T>,
    failure: impl Future<Output = Error> + Send + 'a,
) -> Borrowed<'a, T> {
    let (mut failure, mut has_ended) = (Box::pin(failure), false);
    Box::pin(stream::poll_fn(move |context| {
        if has_ended {
            return Poll::Ready(None);
        }
        let next = match failure.as_mut().poll(context) {
            Poll::Ready(error) => Poll::Ready(Some(Err(error))),
            Poll::Pending => items.poll_next_unpin(context),
        };
        has_ended = matches!(next, Poll::Ready(None | Some(Err(_))));
        next
    }))
}

/// Sends `requests` to a voter while its responses are read.
fn relay(channel: Channel, mut requests: Items<WatchRequest>) -> Items<WatchReply> {
    let channel = Arc::new(channel);
    let reply =
        |it: Arc<Channel>| async move { Ok(WatchReply(Form::Encoded(it.message().await?))) };
    unless(
        stream::repeat(channel.clone()).then(reply).boxed(),
        async move {
            while let Some(request) = requests.next().await {
                if let Err(error) = async { channel.send(&request?.encode_to_vec(), 0).await }.await
                {
                    return error;
                }
            }
            pending().await
        },
    )
}

/// A request of the client, and the newest revision that the client may already have seen.
/// `None` if the request is empty.
type Asked = Option<(RequestUnion, i64)>;

struct Session<'a> {
    service: Service,
    feed: Feed,
    reviews: watch::Receiver<()>,
    requests: Fuse<Borrowed<'a, Asked>>,
    reports: Interval,
    ready: VecDeque<Answer>,
}

impl Session<'_> {
    async fn next(&mut self) -> Result<WatchReply, Error> {
        loop {
            if let Some(answer) = self.ready.pop_front() {
                return Ok(WatchReply(Form::Local(answer, self.service.header(0)?)));
            }
            let answers = tokio::select! {
                Some(asked) = self.requests.next() => match asked? {
                    Some((request, newest)) => self.request(request, newest)?,
                    None => Vec::new(),
                },
                answers = self.feed.next() => match answers? {
                    none if none.is_empty() => self.feed.read_long(&self.service.node().budget).await?,
                    answers => answers,
                },
                _ = self.reports.tick() => self.feed.report()?,
                Ok(()) = self.reviews.changed() => {
                    self.reviews.mark_changed();
                    Vec::new()
                }
            };
            self.ready = answers.into();
            if self.reviews.has_changed().unwrap_or(false) {
                self.reviews.mark_unchanged();
                self.review()?;
            }
        }
    }

    fn request(&self, request: RequestUnion, newest: i64) -> Result<Vec<Answer>, Error> {
        if let RequestUnion::CreateRequest(create) = &request {
            let store = self.service.copy()?;
            if let Err(error @ Error::Denied(why)) =
                self.service.permit_read(&store, keys_of(create))
            {
                self.service.report((Method::Watch, &create.key), &error);
                return Ok(vec![Answer::refused(reason_for(why), store.revision())]);
            }
        }
        self.feed.request(request, newest)
    }

    /// Ends the watches to which the client has lost its right, and drops their unsent events. If
    /// its credential is void, the whole stream ends, because only a new one can carry another.
    fn review(&mut self) -> Result<(), Error> {
        let store = self.service.copy()?;
        let rights = self.service.judge(store.auth())?.rights;
        if !rights.readable().is_all() {
            let lost = self.feed.confine(rights.readable())?;
            let is_lost =
                |it: &Answer| matches!(it, Answer::Events(id, _) if lost.binary_search(id).is_ok());
            self.ready.retain(|answer| !is_lost(answer));
            let revoked = lost.iter().map(|id| Answer::revoked(*id, store.revision()));
            self.ready.extend(revoked);
        }
        Ok(())
    }
}

fn keys_of(create: &WatchCreateRequest) -> Keys<'_> {
    Keys::new(&create.key, &create.range_end)
}

/// For a new watch without a start revision, a follower gets the current revision. Its own can be
/// too old, and the watch would then report changes that the client made before it. For the same
/// reason it catches up before it refuses a watch. The client's other watches keep running meanwhile.
async fn asked_for(service: Service, request: WatchRequest) -> Result<Asked, Error> {
    let mut newest = 0;
    if let Some(RequestUnion::CreateRequest(create)) = &request.request_union
        && let Some(Place::There(_)) = service.replica().place()
        && (create.start_revision == 0
            || service
                .permit_read(&service.copy()?, keys_of(create))
                .is_err())
    {
        let read = RangeRequest {
            key: vec![0],
            count_only: true,
            ..RangeRequest::default()
        };
        // The box keeps this large future out of every idle stream.
        match Box::pin(service.as_node().range(read)).await {
            Ok((_, revision)) => newest = revision,
            // The sender has other voters to ask.
            Err(_) if service.is_forwarded => return Err(Error::NotLeader),
            Err(_) => {}
        }
    }
    Ok(request.request_union.map(|request| (request, newest)))
}
