//! Lease: translates etcd's lease API to the service.

use std::mem;
use std::time::Duration;

use bytes::Bytes;
use dui_kv::{Body, Change, LeaseTtl, Response};
use dui_node::service::{Error, LeaseId, LeaseQuery, RENEWALS_MAX};
use futures_util::stream::{self, FuturesOrdered, StreamExt, TryStreamExt};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use crate::codec::{Requests, Responses, decode, encode};
use crate::error::status;
use crate::kv::write;
use crate::reply::Reply;
use crate::service::Etcd;

/// A renewal waits at most this long for the earlier calls of its stream. On slow disks, they take
/// seconds.
const OVERLAP_AFTER: Duration = Duration::from_millis(100);

pub(crate) async fn grant(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    write(etcd, Change::Grant(decode(request)?)).await
}

pub(crate) async fn revoke(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    write(etcd, Change::Revoke(decode(request)?)).await
}

pub(crate) async fn time_to_live(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let LeaseQuery { id, keys, .. } = decode(request)?;
    etcd.service()
        .time_to_live(id, keys)
        .await
        .map(encode)
        .map_err(status)
}

pub(crate) async fn leases(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    etcd.service().leases().await.map(encode).map_err(status)
}

/// Renews all leases that have arrived in one call, and gathers the next ones meanwhile.
pub(crate) async fn keep_alive(etcd: &Etcd, requests: Requests) -> Result<Responses, Status> {
    let renewals = Renewals {
        etcd: etcd.clone(),
        arrived: Arrived {
            requests,
            ids: Vec::new(),
            end: None,
        },
        calls: FuturesOrdered::new(),
        in_calls: 0,
        count: 0,
        called: Instant::now(),
    };
    let batches = stream::try_unfold(renewals, |mut renewals| async move {
        let responses = renewals.next().await?;
        Ok::<_, Status>(responses.map(|responses| (responses, renewals)))
    });
    Ok(Box::pin(batches.try_flatten()))
}

/// The unanswered renewals of one stream: at most [`RENEWALS_MAX`].
struct Renewals {
    etcd: Etcd,
    arrived: Arrived,
    /// Tasks, so that a client that stops reading holds no turn.
    calls: FuturesOrdered<JoinHandle<Result<(usize, Responses), Status>>>,
    in_calls: usize,
    /// All requests so far.
    count: usize,
    called: Instant,
}

impl Renewals {
    /// The responses to the oldest call.
    async fn next(&mut self) -> Result<Option<Responses>, Status> {
        loop {
            let (waiting, is_idle) = (self.arrived.ids.len(), self.calls.is_empty());
            let has_room = self.arrived.end.is_none() && waiting + self.in_calls < RENEWALS_MAX;
            let overlap = self.called + OVERLAP_AFTER;
            let due = async move {
                if !is_idle {
                    sleep_until(overlap).await;
                }
            };
            tokio::select! {
                biased;
                Some(done) = self.calls.next() => {
                    let (count, responses) = done.map_err(|_| status(Error::Stopped))??;
                    self.in_calls -= count;
                    return Ok(Some(responses));
                }
                () = self.arrived.gather(), if has_room => {
                    // Not in the future above: a response must not cut this wait short.
                    self.count += 1;
                    self.etcd.budget().pace_renewals(self.etcd.consumer(), self.count).await;
                }
                () = due, if waiting > 0 => self.call(),
                else => return self.arrived.end.take().transpose().map(|_| None),
            }
        }
    }

    fn call(&mut self) {
        let ids = mem::take(&mut self.arrived.ids);
        self.in_calls += ids.len();
        self.called = Instant::now();
        self.calls
            .push_back(tokio::spawn(renew(self.etcd.clone(), ids)));
    }
}

async fn renew(etcd: Etcd, ids: Vec<i64>) -> Result<(usize, Responses), Status> {
    let renewed = etcd.service().renew(ids.clone()).await.map_err(status)?;
    let (count, header) = (ids.len(), renewed.header.unwrap_or_default());
    let responses = ids.into_iter().zip(renewed.ttls).map(move |(id, ttl)| {
        let (revision, body) = (header.revision, Body::Lease(LeaseTtl { id, ttl }));
        Ok(Response { revision, body }.encode(&header).into())
    });
    Ok((count, Box::pin(stream::iter(responses))))
}

/// The renewals of one stream that wait for the next call.
struct Arrived {
    requests: Requests,
    ids: Vec<i64>,
    /// How the requests have ended. The client learns it after all responses.
    end: Option<Result<(), Status>>,
}

impl Arrived {
    /// Reads one request. Safe to cancel.
    async fn gather(&mut self) {
        match self.requests.next().await.map(|request| decode(request?)) {
            Some(Ok(LeaseId { id, .. })) => self.ids.push(id),
            end => self.end = Some(end.transpose().map(drop)),
        }
    }
}
