//! Proxy: a voter asks a member on behalf of a node that cannot reach that member.
//!
//! ```text
//!   node ── call   ──▶ voter ── query or echo ──▶ member
//!   node ◀── result ── voter ◀──── answer ─────── member
//! ```
//!
//! A query may start a program, so it must arrive only once. The node therefore first finds a way,
//! with requests that do nothing, and sends the query on the first way that works.
//!
//! Unlike a [relay](crate::rpc), a proxy needs no stream for each member, so the leader can ask
//! thousands through one voter. The member sees an ordinary query, and can be of an older release.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dui_core::NodeId;
use dui_flow::allowance::Allowance;
use dui_flow::client_shares::Consumer;
use dui_raft::group::{Lane, Transport, Unreached};
use futures_util::FutureExt;
use prost::Message;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::QUERY_TIME_MAX;
use super::wire::{Question, with_fallback_query};
use crate::rpc::{Caller, RpcClient, Service, Traffic, first_success};

/// Each way has this head start on the next one. So a network that works costs the voters nothing.
const STAGGER: Duration = Duration::from_millis(200);
/// How long a voter tries to reach a member, or waits for its echo.
const TRY_MAX: Duration = Duration::from_secs(2);
/// How many proxy calls of workers a voter runs at a time. They must not crowd out those of the leader.
const WORKERS_MAX: usize = 256;
/// The same for one host. Its further calls wait.
const HOST_MAX: usize = 16;

/// Without a member, it only tests the connection. Without a query or an echo, it tests the way.
#[derive(Clone, PartialEq, Message)]
struct ProxyCall {
    #[prost(bytes = "vec", tag = "1")]
    member: Vec<u8>,
    #[prost(bytes = "vec", optional, tag = "2")]
    query: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "3")]
    echo: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
struct Request {
    #[prost(message, optional, tag = "43")]
    call: Option<ProxyCall>,
}

#[derive(Clone, PartialEq, Message)]
struct Response {
    /// `None` if the proxy call has failed, or the voter is of an older release.
    #[prost(bytes = "vec", optional, tag = "43")]
    result: Option<Vec<u8>>,
}

impl ProxyCall {
    fn to(member: NodeId) -> Self {
        Self {
            member: member.to_bytes().into(),
            ..Self::default()
        }
    }

    fn into_request(self) -> Vec<u8> {
        with_fallback_query(&Request { call: Some(self) }.encode_to_vec())
    }
}

impl RpcClient {
    /// Returns the voter through which this node reaches `member`, or `None` if it needs none. The
    /// error is that of the direct way.
    pub(super) async fn find_proxy(
        &self,
        member: NodeId,
        voters: &[NodeId],
    ) -> Result<Option<NodeId>, Unreached> {
        let direct = async { self.reach(member).await.map(|()| None) };
        let proxies = in_order(member, voters).map(|voter| {
            let trying = self.call_proxy(voter, ProxyCall::to(member), 2 * TRY_MAX);
            trying.map(move |it| it.map(|_| Some(voter))).boxed()
        });
        first_success(STAGGER, direct.boxed(), proxies).await
    }

    /// Returns the member's response.
    pub(super) async fn query_through(
        &self,
        (voter, member): (NodeId, NodeId),
        question: &Question,
        limit: Duration,
    ) -> Result<Vec<u8>, Unreached> {
        let call = ProxyCall {
            query: Some(question.encode()),
            ..ProxyCall::to(member)
        };
        self.call_proxy(voter, call, limit).await
    }

    /// Has one of the voters send an echo with this request, which may then arrive several times.
    pub(crate) async fn echo_through(
        &self,
        voters: &[NodeId],
        member: NodeId,
        request: &[u8],
    ) -> Option<Vec<u8>> {
        let mut tries = in_order(member, voters).map(|voter| {
            let call = ProxyCall {
                echo: Some(request.into()),
                ..ProxyCall::to(member)
            };
            self.call_proxy(voter, call, TRY_MAX).boxed()
        });
        first_success(STAGGER, tries.next()?, tries).await.ok()
    }

    async fn reach(&self, member: NodeId) -> Result<(), Unreached> {
        let ping = ProxyCall::default().into_request();
        self.ensure_connection(member, Traffic::Lane(Lane::Program), &ping)
            .await
    }

    async fn call_proxy(
        &self,
        voter: NodeId,
        call: ProxyCall,
        limit: Duration,
    ) -> Result<Vec<u8>, Unreached> {
        let response = self.call_on(voter, Traffic::Proxy, call.into_request(), limit);
        let result = Response::decode(&response.await?[..]).ok();
        let result = result.and_then(|it| it.result);
        result.ok_or_else(|| Unreached(format!("the voter {voter} gets no answer from it")))
    }
}

/// The voters share the members, and each member keeps its voter: an older one takes that voter for
/// the sender of a query.
fn in_order(member: NodeId, voters: &[NodeId]) -> impl Iterator<Item = NodeId> + use<> {
    let mut voters = Vec::from_iter(voters.iter().copied().filter(|it| *it != member));
    voters.sort_unstable_by_key(|it| it.0 ^ member.0);
    voters.into_iter()
}

/// Runs proxy calls, and passes all other requests to another service.
pub(crate) struct ProxyService<S> {
    /// `None` on a worker.
    rpc: Option<RpcClient>,
    places: Arc<(Allowance, Semaphore)>,
    /// The beginning of each proxy call. Raft's requests pass here too, and are not decoded.
    head: Vec<u8>,
    rest: S,
}

impl<S> ProxyService<S> {
    pub(crate) fn new(rpc: Option<RpcClient>, rest: S) -> Self {
        let places = (Allowance::new(HOST_MAX), Semaphore::new(WORKERS_MAX)).into();
        Self {
            rpc,
            places,
            head: with_fallback_query(&[]),
            rest,
        }
    }
}

impl<S: Service> Service for ProxyService<S> {
    fn answer(
        &self,
        from: Caller,
        request: Bytes,
    ) -> Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>> {
        let fields = request.strip_prefix(&self.head[..]);
        let Some(call) = fields.and_then(|it| Request::decode(it).ok()?.call) else {
            return self.rest.answer(from, request);
        };
        let (rpc, places) = (self.rpc.clone(), self.places.clone());
        Box::pin(async move {
            let running = async {
                let _place = match from.may_manage {
                    true => None,
                    // Each echo needs a new stream, and could hold a further proxy call.
                    false if call.echo.is_some() => return None,
                    false => {
                        let own = places
                            .0
                            .take(Some(&Consumer::at(from.address.ip())), 1)
                            .await;
                        Some((own, places.1.try_acquire().ok()?))
                    }
                };
                run(&rpc?, from.id, call).await
            };
            let result = running.await;
            Some(Response { result }.encode_to_vec())
        })
    }
}

/// The voter's connections carry its proof, which it must not lend. So it passes on only what it has
/// read as a query and written anew, or an echo, which has no proof.
async fn run(rpc: &RpcClient, from: NodeId, call: ProxyCall) -> Option<Vec<u8>> {
    let member = NodeId::from_slice(&call.member)?;
    match (call.query, call.echo) {
        (Some(query), _) => {
            let question = Question {
                from,
                ..Question::decode(from, &query)?
            };
            let limit = QUERY_TIME_MAX.min(question.time + TRY_MAX);
            let asking = rpc.call(member, Lane::Program, question.encode_with_sender(), limit);
            asking.await.ok()
        }
        (None, Some(echo)) => timeout(TRY_MAX, rpc.echo(member, None, &echo)).await.ok()?,
        (None, None) => {
            timeout(TRY_MAX, rpc.reach(member)).await.ok()?.ok()?;
            Some(Vec::new())
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::super::wire::Reply;
    use super::super::{CLIENT_URL_QUERY, NO_API};
    use super::*;

    #[test]
    fn an_older_voter_takes_a_proxy_call_for_a_query_of_its_url_and_counts_as_no_way() {
        let request = ProxyCall::to(NodeId(2)).into_request();
        // These bytes are the wire format, so they must not change.
        let golden = [&[0xda, 0x02, 18, 0x0a, 16][..], &NodeId(2).to_bytes()].concat();
        assert!(request.ends_with(&golden));
        let seen = Question::decode(NodeId(1), &request).unwrap();
        assert_eq!((&*seen.name, &*seen.payload), (CLIENT_URL_QUERY, NO_API));
        for reply in [Reply::Late, Reply::Answer("https://a".into())] {
            assert_eq!(Response::decode(&reply.encode()[..]).unwrap().result, None);
        }
    }
}
