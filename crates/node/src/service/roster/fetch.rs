//! Fetch: gets the token list from the leader, or from a voter that asks the leader.
//!
//! A relay has places for a few dozen nodes, but every host needs the list. A voter reads it as
//! linearizably as the host would, so an answer never brings a revoked token back.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dui_core::NodeId;
use dui_kv::roster::TokenList;
use futures_util::FutureExt;
use prost::Message;
use tokio::sync::Semaphore;

use super::call::Wish;
use crate::consistent::Place;
use crate::query::with_fallback_query;
use crate::rpc::{self, Caller, Traffic, first_success};
use crate::service::access::{Service, TIME_MAX};
use crate::service::error::Error;

/// An empty message in field 44.
const REQUEST: [u8; 3] = [0xe2, 0x02, 0x00];
/// So many voters are asked before a link to the leader is opened.
const VOTERS_FIRST: usize = 2;
/// The head start of each manager on the next.
const STAGGER: Duration = Duration::from_millis(300);
/// How many lists a voter reads at a time. Each can have a megabyte.
const ANSWERS_MAX: usize = 16;

#[derive(Clone, PartialEq, Message)]
struct Response {
    /// `None` if the voter has no leader, or is of an older release.
    #[prost(message, optional, tag = "44")]
    token_list: Option<TokenList>,
}

impl Service {
    /// The present token list. `None` if no manager has answered.
    #[doc(hidden)]
    pub async fn token_list(&self) -> Option<TokenList> {
        let Some(Place::There(leader)) = self.replica().place() else {
            return self.list_of_leader().await.ok();
        };
        let mut voters = self.node().other_voters(Some(leader)).await;
        let first = getrandom::u32().unwrap_or_default() as usize % voters.len().max(1);
        voters.rotate_left(first);
        let mut tries = Vec::from_iter(voters.into_iter().map(|it| self.list_of_voter(it).boxed()));
        // A link that fails starts a search for a relay. Thousands of idle workers must not all search.
        let has_link = self.state().links.open(leader, self.priority).is_some();
        let before = match has_link || self.consistent.has_copy() {
            true => 0,
            false => VOTERS_FIRST.min(tries.len()),
        };
        tries.insert(before, self.list_of_leader().boxed());
        first_success(STAGGER, tries.remove(0), tries).await.ok()
    }

    async fn list_of_leader(&self) -> Result<TokenList, ()> {
        match self.roster(None, Wish::TokenList).await {
            Ok(answer) => Ok(answer.token_list),
            // Under a leader of an older release, the cluster has no tokens.
            Err(Error::Unsupported(_)) => Ok(TokenList::default()),
            Err(_) => Err(()),
        }
    }

    async fn list_of_voter(&self, voter: NodeId) -> Result<TokenList, ()> {
        let rpc = self.node().rpc.as_ref().ok_or(())?;
        let asking = rpc.call_on(
            voter,
            Traffic::Proxy,
            with_fallback_query(&REQUEST),
            TIME_MAX,
        );
        let response = Response::decode(&asking.await.map_err(drop)?[..]);
        response.map_err(drop)?.token_list.ok_or(())
    }
}

/// Answers requests for the token list, and passes all others to another service.
pub(crate) struct TokenListService<S> {
    /// `None` on a worker.
    service: Option<Service>,
    turns: Arc<Semaphore>,
    request: Vec<u8>,
    rest: S,
}

impl<S> TokenListService<S> {
    pub(crate) fn new(service: Option<Service>, rest: S) -> Self {
        Self {
            service,
            turns: Semaphore::new(ANSWERS_MAX).into(),
            request: with_fallback_query(&REQUEST),
            rest,
        }
    }
}

impl<S: rpc::Service> rpc::Service for TokenListService<S> {
    fn answer(
        &self,
        from: Caller,
        request: Bytes,
    ) -> Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>> {
        if request != self.request {
            return self.rest.answer(from, request);
        }
        let (service, turns) = (self.service.clone(), self.turns.clone());
        Box::pin(async move {
            let reading = async {
                let (service, _turn) = (service?, turns.acquire().await);
                let list = service.list_of_leader().await.ok()?;
                // An answer that has to wait for the budget would be in memory uncounted.
                let fits = service
                    .node()
                    .budget
                    .call()
                    .take(list.encoded_len())
                    .is_ok();
                fits.then_some(list)
            };
            let token_list = reading.await;
            Some(Response { token_list }.encode_to_vec())
        })
    }
}
