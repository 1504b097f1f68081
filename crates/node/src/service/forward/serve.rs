//! Serve: answers the requests that other nodes forward. Each one is judged by the
//! credentials that come with it.

use std::sync::Arc;

use dui_flow::budget::Account;
use dui_flow::memory_lane::Claim;
use dui_flow::priority::Priority;
use dui_kv::{Adoption, AuthChange, Change, Once, RangeRequest, TxnRequest};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use prost::bytes::Bytes;
use tokio::io::AsyncWriteExt;

use super::link::{Channel, Link};
use super::method::Method;
use crate::consistent::Place;
use crate::rpc::{LINK_ACCEPTED, Tunnels};
use crate::service::access::Service;
use crate::service::consul;
use crate::service::decode::{decode, malformed};
use crate::service::entries::Write;
use crate::service::error::{Error, Limit};
use crate::service::leases::{AllLeases, LeaseQuery};
use crate::service::lock::election::{Campaign, LeaderOf};
use crate::service::lock::entry::Entering;
use crate::service::lock::holding::CheckedRenewal;
use crate::service::lock::rounds::Wanted;
use crate::service::lock::shown::{AllQueues, Looked};
use crate::service::maintenance::{Backup, HashKvRequest, MoveLeaderRequest, Snapshot};
use crate::service::reply::{FREE_BYTES, Output, send_counted};
use crate::service::rights::accounts::Asked;
use crate::service::rights::command::Command;
use crate::service::rights::identity::Sender;
use crate::service::rights::login::Login;
use crate::service::rights::own::Demand;
use crate::service::roster::Ask;
use crate::service::route::{Call, Effect};
use crate::service::share::RoomWanted;
use crate::service::ties::{AllTied, Tied};
use crate::service::top;
use crate::service::watch::follower::JUDGED;
use crate::streams::Tunnel;

/// Accepts links until the node stops.
pub(crate) async fn serve(service: Service, links: Arc<Tunnels>) {
    loop {
        tokio::select! {
            tunnel = links.next() => drop(tokio::spawn(carry(service.clone(), tunnel))),
            () = service.node().core.stopped() => return,
        }
    }
}

async fn carry(service: Service, mut tunnel: Tunnel) -> std::io::Result<()> {
    tunnel.write_u8(LINK_ACCEPTED).await?;
    tunnel.flush().await?;
    // With a task for each request, the runtime stays fair to probes when thousands wake at once.
    let sender = Sender::from(&tunnel);
    let accept = |channel, method, credentials: &[u8]| {
        let service = service.clone().forwarded_by(sender, credentials);
        tokio::spawn(answer(service, channel, method));
    };
    Link::new().run(tunnel, Some(&accept)).await;
    Ok(())
}

async fn answer(service: Service, mut channel: Channel, method: Option<Method>) {
    (channel.client, channel.priority) = (service.client.clone(), service.priority);
    let answered = tokio::select! {
        biased;
        _ = channel.ended() => Ok(()),
        answered = receive(&service, &channel, method) => answered,
    };
    if let Err(error) = answered {
        channel.fail(match error {
            Error::Limited(limit, _) if service.has_older_sender() => match limit {
                Limit::Store | Limit::Quota => dui_kv::Error::NoSpace.into(),
                Limit::Turn | Limit::Sessions => Error::Overloaded,
            },
            error => error,
        });
    }
}

async fn receive(
    service: &Service,
    channel: &Channel,
    method: Option<Method>,
) -> Result<(), Error> {
    let (method, first) = (
        method.ok_or_else(Error::unknown_method)?,
        channel.part().await?,
    );
    if first.length() > service.limits().message_bytes() {
        return Err(dui_kv::Error::TooLarge.into());
    }
    let budget = &service.node().budget;
    // The method decides, so a sender cannot exempt a large write.
    let is_counted = first.length() > FREE_BYTES && method.priority() != Priority::Renewal;
    // A transaction shows only after decoding whether it writes.
    let reads = matches!(method, Method::Range | Method::Leader | Method::Look);
    let mut claim = (is_counted && !reads).then(|| budget.writing(service.client.clone()));
    if let Some(claim) = &claim {
        let turn = budget.turn(claim, first.length(), first.bytes.len());
        turn.await.map_err(|_| Error::Overloaded)?;
    }
    // A request that may wait for hours must not keep the turn of writes.
    claim.take_if(|_| method.is_long());
    let _account = match is_counted && claim.is_none() {
        true => Some(apart_from_writes(service, first.length())?),
        false => None,
    };
    let request = channel.complete(first).await?;
    Request {
        service,
        channel,
        claim,
    }
    .start(method, request)?
    .await
}

fn apart_from_writes(service: &Service, bytes: usize) -> Result<Account, Error> {
    let account = service.node().budget.yielding(service.client.clone());
    account.take(bytes).map_err(|_| Error::Overloaded)?;
    Ok(account)
}

struct Request<'a> {
    service: &'a Service,
    channel: &'a Channel,
    claim: Option<Claim>,
}

type Running<'a> = BoxFuture<'a, Result<(), Error>>;

impl<'a> Request<'a> {
    fn start(self, method: Method, bytes: Bytes) -> Result<Running<'a>, Error> {
        let limits = self.service.limits();
        Ok(match method {
            Method::Range => self.call::<RangeRequest>(decode(bytes)?),
            Method::Put => self.write(Change::Put(decode(bytes)?))?,
            Method::Delete => self.write(Change::Delete(decode(bytes)?))?,
            Method::Txn => {
                TxnRequest::check_bytes_within(&bytes, limits)?;
                self.write(Change::Txn(decode(bytes)?))?
            }
            Method::Compact => self.write(Change::Compact(decode(bytes)?))?,
            Method::Once => {
                Once::check_bytes_within(&bytes, limits)?;
                self.write(Change::Once(decode(bytes)?))?
            }
            Method::Alarm => self.write(Change::Alarm(decode(bytes)?))?,
            Method::Grant => self.write(Change::Grant(decode(bytes)?))?,
            Method::Revoke => self.write(Change::Revoke(decode(bytes)?))?,
            Method::Renew => self.call::<CheckedRenewal>(decode(bytes)?),
            Method::TimeToLive => self.call::<LeaseQuery>(decode(bytes)?),
            Method::Leases => self.call(AllLeases {}),
            Method::Campaign => self.call::<Campaign>(decode(bytes)?),
            Method::Leader => self.call::<LeaderOf>(decode(bytes)?),
            Method::Wait => self.call::<Wanted>(decode(bytes)?),
            Method::Look => self.call::<Looked>(decode(bytes)?),
            Method::List => self.call(AllQueues {}),
            Method::Adopt => self.call::<Adoption>(decode(bytes)?),
            Method::Rights => self.call::<Demand>(decode(bytes)?),
            Method::Login => self.call::<Login>(decode(bytes)?),
            Method::Accounts => self.call::<Asked>(decode(bytes)?),
            Method::Administer => self.call(AuthChange::from_bytes(&bytes).ok_or_else(malformed)?),
            Method::Command => self.call::<Command>(decode(bytes)?),
            Method::Hash => self.call::<HashKvRequest>(decode(bytes)?),
            Method::Snapshot => self.call(Snapshot),
            Method::Backup => self.call(Backup),
            Method::ConsulRead => self.call::<consul::Read>(decode(bytes)?),
            Method::ConsulTxn => self.call::<consul::Txn>(decode(bytes)?),
            Method::ConsulWait => self.call::<consul::NextSession>(decode(bytes)?),
            Method::Roster => self.call::<Ask>(decode(bytes)?),
            Method::MoveLeader => self.call::<MoveLeaderRequest>(decode(bytes)?),
            Method::History => self.call::<dui_kv::history::Ask>(decode(bytes)?),
            Method::Top => self.call(top::Ask),
            Method::Tie => self.call::<Tied>(decode(bytes)?),
            Method::Ties => self.call(AllTied),
            Method::Room => self.call(RoomWanted),
            Method::Enter => self.call::<Entering>(decode(bytes)?),
            Method::Watch => Box::pin(self.watch()),
        })
    }

    fn write(self, change: Change) -> Result<Running<'a>, Error> {
        let write = Write::new(change, self.service.limits())?;
        Ok(self.call(write))
    }

    fn call<C: Call + 'a>(mut self, call: C) -> Running<'a> {
        Box::pin(async move {
            let _account = match self.claim.take_if(|_| call.plan().effect == Effect::Reads) {
                Some(claim) => Some(apart_from_writes(self.service, claim.bytes())?),
                None => None,
            };
            let output = self.service.call_here(call).await?;
            // A slow reader of the answer must not hold the memory of writes.
            drop(self.claim);
            output.send(self.service, self.channel).await
        })
    }

    /// The first message in each direction only opens the stream.
    async fn watch(self) -> Result<(), Error> {
        let Self {
            service, channel, ..
        } = self;
        let requests = stream::repeat(()).then(|()| async { decode(channel.message().await?) });
        // When a voter dies, all its streams come back at once. Only a few of them begin in each round
        // of the event loop, so the renewals that come with them are not kept waiting.
        let turn = service.state().openings.acquire().await;
        tokio::task::yield_now().await;
        drop(turn);
        if service.patience().is_zero() {
            return Err(Error::unled());
        }
        if service.replica().place() != Some(Place::Here) {
            // The leader may know a token that this voter lacks. The sender asks it next.
            service.judge(service.copy()?.auth())?;
        }
        let mut replies = service.while_led(service.watch_here(requests.boxed())?);
        channel.send(JUDGED, 0).await?;
        while let Some(reply) = replies.next().await {
            for message in reply?.encode().await? {
                send_counted(&message, service, channel).await?;
            }
        }
        Ok(())
    }
}
