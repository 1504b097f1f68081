//! Older: forwards the service's requests to a leader of an older release, as gRPC.
//!
//! gRPC carries an error as a code and a text. This is the only place that reads such a text.

use bytes::Bytes;
use dui_kv::LeaseIds;
use dui_node::consistent::Failure;
use dui_node::core::NodeId;
use dui_node::service::{Client, Error, Items, LeaseId, LeaseState, Method, OlderLeader, Renewed};
use futures_util::future::{BoxFuture, try_join_all};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use tonic::{Code, Status};

use crate::codec::{decode, encode};
use crate::error::{NO_CANDIDATE, opaque, status};
use crate::tunnels::{Kind, Tunnels};

/// An older leader puts this many renewals of one stream into a log record.
const RENEWALS_PER_STREAM: usize = 64;

impl OlderLeader for Tunnels {
    fn reach(&self, to: NodeId, method: Method) -> BoxFuture<'_, Result<(), Error>> {
        let kind = match method {
            Method::Watch | Method::Renew | Method::Snapshot | Method::Backup => Kind::Streams,
            _ => Kind::Calls,
        };
        Box::pin(async move { self.reach(to, kind).await.map_err(typed) })
    }

    fn call<'a>(
        &'a self,
        to: NodeId,
        method: Method,
        client: Client<'a>,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, Error>> {
        Box::pin(async move {
            let response = match method {
                Method::Renew => renew(self, to, &client, request).await,
                _ => self.call(to, path(method), &client, request).await,
            };
            match response {
                Err(status) if status.message() == NO_CANDIDATE => Ok(Bytes::new()),
                response => response.map_err(typed),
            }
        })
    }

    fn watch<'a>(
        &'a self,
        to: NodeId,
        client: Client<'a>,
        requests: Items<Bytes>,
    ) -> BoxFuture<'a, Result<Items<Bytes>, Error>> {
        Box::pin(async move {
            let requests = requests.map_err(status).boxed();
            let opening = self.open(to, path(Method::Watch), &client, requests);
            Ok(opening.await.map_err(typed)?.map_err(typed).boxed())
        })
    }

    fn download<'a>(
        &'a self,
        to: NodeId,
        method: Method,
        client: Client<'a>,
    ) -> BoxFuture<'a, Result<Items<Bytes>, Error>> {
        Box::pin(async move {
            let request = stream::iter([Ok(Bytes::new())]).boxed();
            let opening = self.open(to, path(method), &client, request);
            Ok(opening.await.map_err(typed)?.map_err(typed).boxed())
        })
    }
}

async fn renew(
    tunnels: &Tunnels,
    to: NodeId,
    client: &Client<'_>,
    request: Bytes,
) -> Result<Bytes, Status> {
    let LeaseIds { ids } = decode(request)?;
    let mut streams = Vec::new();
    for ids in ids.chunks(RENEWALS_PER_STREAM) {
        let requests = stream::iter(ids.to_vec()).map(|id| Ok(encode(LeaseId::from(id))));
        let opening = tunnels.open(to, path(Method::Renew), client, requests.boxed());
        streams.push(async { opening.await?.try_collect::<Vec<_>>().await });
    }
    let mut renewed = Renewed::default();
    for response in try_join_all(streams).await?.concat() {
        // The response to a renewal has the first three fields of this message.
        let LeaseState { header, ttl, .. } = decode(response)?;
        let headers = renewed.header.into_iter().chain(header);
        renewed.header = headers.min_by_key(|header| header.revision);
        renewed.ttls.push(ttl);
    }
    match renewed.ttls.len() == ids.len() {
        true => Ok(encode(renewed)),
        false => Err(status(Error::ConnectionLost)),
    }
}

fn path(method: Method) -> &'static str {
    match method {
        Method::Range => "/etcdserverpb.KV/Range",
        Method::Put => "/etcdserverpb.KV/Put",
        Method::Delete => "/etcdserverpb.KV/DeleteRange",
        Method::Txn => "/etcdserverpb.KV/Txn",
        Method::Compact => "/etcdserverpb.KV/Compact",
        Method::Once => "/dui.KV/Once",
        Method::Alarm => "/etcdserverpb.Maintenance/Alarm",
        Method::Grant => "/etcdserverpb.Lease/LeaseGrant",
        Method::Revoke => "/etcdserverpb.Lease/LeaseRevoke",
        Method::Renew => "/etcdserverpb.Lease/LeaseKeepAlive",
        Method::TimeToLive => "/etcdserverpb.Lease/LeaseTimeToLive",
        Method::Leases => "/etcdserverpb.Lease/LeaseLeases",
        Method::Campaign => "/v3electionpb.Election/Campaign",
        Method::Leader => "/v3electionpb.Election/Leader",
        Method::Wait => "/dui.Lock/Wait",
        Method::Look => "/dui.Lock/Look",
        Method::List => "/dui.Lock/List",
        Method::Watch => "/etcdserverpb.Watch/Watch",
        Method::Adopt => "/dui.KV/Adopt",
        Method::Hash => "/etcdserverpb.Maintenance/HashKV",
        Method::Snapshot => "/etcdserverpb.Maintenance/Snapshot",
        Method::Backup => "/dui.Managers/Backup",
        Method::MoveLeader => "/etcdserverpb.Maintenance/MoveLeader",
        // The leader answers that it does not know the method.
        _ => "/dui.Later/Method",
    }
}

/// The error that another node has sent as this status.
fn typed(sent: Status) -> Error {
    let text = sent.message().to_owned();
    if sent.code() == Code::FailedPrecondition && Failure::NoLeader(text.clone()).is_unsupported() {
        return Error::Unsupported(text);
    }
    let mut known = Error::plain()
        .iter()
        .cloned()
        .chain([Error::NoLeader(text)]);
    let found = known.find(|error| status(error.clone()).message() == sent.message());
    found.unwrap_or_else(|| opaque(sent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_an_older_leader_gets_its_type_back() {
        let texts = [
            Error::NoLeader("etcdserver: no leader".into()),
            Error::Unsupported("cluster_version: too low".into()),
            opaque(Status::unavailable("dui: anything else")),
        ];
        for error in Error::plain().iter().chain(&texts) {
            assert_eq!(&typed(status(error.clone())), error);
        }
    }

    #[test]
    fn every_method_that_an_older_leader_gets_has_a_path() {
        use Method::{
            Accounts, Administer, Command, ConsulRead, ConsulTxn, ConsulWait, Enter, History,
            Login, Rights, Room, Roster, Tie, Ties, Top,
        };
        let all = (1..).map_while(|number| Method::try_from(number).ok());
        for method in all.filter(|it| {
            ![
                Rights, Login, Accounts, Administer, Command, Roster, ConsulRead, ConsulTxn,
                ConsulWait, Top, History, Tie, Ties, Room, Enter,
            ]
            .contains(it)
        }) {
            assert!(
                crate::methods::by_path(path(method)).method().is_ok(),
                "{method:?}"
            );
        }
    }
}
