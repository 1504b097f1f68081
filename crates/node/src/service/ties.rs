//! Ties: tells the leader which leases end with their processes, so that any node can list them.
//!
//! The node that watches a holder keeps one call open at the leader, and repeats it at the next
//! one. Nothing is stored, and nothing but the list depends on it.

use std::convert::Infallible;
use std::time::Duration;

use dui_kv::{Change, LeaseIds};
use prost::Message;
use tokio::time::sleep;

use super::access::Service;
use super::error::Error;
use super::forward::method::Method;
use super::leases::{AllLeases, LeaseList};
use super::route::{Call, Effect, Needs, Plan};
use crate::consistent::Place;

const RETRY_AFTER: Duration = Duration::from_secs(1);

#[derive(Clone, Message)]
pub(super) struct Tied {
    #[prost(int64, tag = "1")]
    id: i64,
}

#[derive(Clone)]
pub(super) struct AllTied;

impl Service {
    /// Lists the lease as tied until the future is dropped.
    #[doc(hidden)]
    pub async fn show_as_tied(&self, id: i64) -> Infallible {
        loop {
            let leader = self.replica().place();
            if let Err(Error::Unsupported(_)) = self.call(Tied { id }).await {
                self.consistent.other_leader(leader).await;
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Those of [`Self::leases`] that are tied.
    #[doc(hidden)]
    pub async fn tied_leases(&self) -> Result<LeaseList, Error> {
        self.call(AllTied).await
    }
}

impl Call for Tied {
    type Output = ();

    fn plan(&self) -> Plan {
        Plan::new(Method::Tie, Needs::Leader, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<(), Error> {
        {
            let (store, ids) = (service.copy()?, vec![self.id]);
            let renewal = Change::KeepAlive(LeaseIds { ids });
            service.permit(&store, |rights| store.permits(rights, &renewal))?;
        }
        let _listed = service.state().ties.list(self.id);
        service.consistent.other_leader(Some(Place::Here)).await;
        Err(Error::NotLeader)
    }
}

impl Call for AllTied {
    type Output = LeaseList;

    fn plan(&self) -> Plan {
        Plan::new(Method::Ties, Needs::Leader, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        Vec::new()
    }

    async fn run(self, service: &Service) -> Result<LeaseList, Error> {
        let mut list = AllLeases {}.run(service).await?;
        list.leases.retain(|it| service.state().ties.has(it.id));
        Ok(list)
    }
}
