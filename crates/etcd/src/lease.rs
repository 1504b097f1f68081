//! Lease: translates etcd's lease API to the service.

use std::mem;
use std::pin::pin;

use bytes::Bytes;
use dui_kv::{Body, Change, LeaseTtl, Response};
use dui_node::service::{LeaseId, LeaseQuery, RENEWALS_MAX};
use futures_util::FutureExt;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use tonic::Status;

use crate::codec::{Requests, Responses, decode, encode};
use crate::error::status;
use crate::kv::write;
use crate::reply::Reply;
use crate::service::Etcd;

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
    let arrived = Arrived {
        requests,
        ids: Vec::new(),
        end: None,
    };
    let batches = stream::try_unfold((etcd.clone(), arrived), |(etcd, mut arrived)| async move {
        let responses = arrived.renew(&etcd).await?;
        Ok::<_, Status>(responses.map(|responses| (responses, (etcd, arrived))))
    });
    Ok(Box::pin(batches.try_flatten()))
}

/// The renewals of one stream that wait for the next call.
struct Arrived {
    requests: Requests,
    ids: Vec<i64>,
    /// How the requests have ended. The client learns it after the responses to `ids`.
    end: Option<Result<(), Status>>,
}

impl Arrived {
    async fn renew(&mut self, etcd: &Etcd) -> Result<Option<Responses>, Status> {
        let pace = |done| etcd.budget().pace_renewals(etcd.consumer(), done);
        if self.ids.is_empty() && self.has_room() {
            self.gather().await;
        }
        while self.has_room() && self.gather().now_or_never().is_some() {
            pace(self.ids.len()).await;
        }
        let ids = mem::take(&mut self.ids);
        if ids.is_empty() {
            return self.end.take().transpose().map(|_| None);
        }
        let mut renewing = pin!(etcd.service().renew(ids.clone()));
        let renewed = loop {
            let has_room = self.has_room();
            let gathering = async {
                self.gather().await;
                pace(self.ids.len()).await;
            };
            tokio::select! {
                biased;
                () = gathering, if has_room => {}
                renewed = &mut renewing => break renewed.map_err(status)?,
            }
        };
        let header = renewed.header.unwrap_or_default();
        let responses = ids.into_iter().zip(renewed.ttls).map(move |(id, ttl)| {
            let (revision, body) = (header.revision, Body::Lease(LeaseTtl { id, ttl }));
            Ok(Response { revision, body }.encode(&header).into())
        });
        Ok(Some(Box::pin(stream::iter(responses))))
    }

    fn has_room(&self) -> bool {
        self.end.is_none() && self.ids.len() < RENEWALS_MAX
    }

    /// Reads one request. Safe to cancel.
    async fn gather(&mut self) {
        match self.requests.next().await.map(|request| decode(request?)) {
            Some(Ok(LeaseId { id, .. })) => self.ids.push(id),
            end => self.end = Some(end.transpose().map(drop)),
        }
    }
}
