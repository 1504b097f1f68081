//! Withdrawal: removes the place of a client whose wait was cancelled or denied.
//!
//! Otherwise that client would become a holder that releases nothing. But it may have asked again
//! with the same lease, and have been told that it holds the lock. So a place is removed in two
//! cases only:
//!
//! - It is behind the holders. The store checks that, so any node can ask for it.
//! - This request has created it, this node has led ever since, and no other request has
//!   [arrived](super::arrivals). Then nobody has heard of its turn.

use std::time::Duration;

use dui_flow::priority::Priority;
use dui_kv::{Change, Compare, CompareTarget, Level, Operand, TxnRequest};

use super::arrivals::Arrival;
use super::queue::{Place, Taken, Turn, equals, operation};
use super::shown::Looked;
use crate::consistent::Place::Here;
use crate::service::access::Service;
use crate::service::error::{Error, Limit};

/// How often a withdrawal begins anew, because a holder has left meanwhile.
const TRIES_MAX: usize = 16;

/// A request in its queue.
pub(super) struct Waiter<'a> {
    service: &'a Service,
    /// `None` once the place is to stay.
    withdrawal: Option<Withdrawal>,
    leaves_if_dropped: bool,
}

struct Withdrawal {
    place: Place,
    slots: usize,
    arrival: Arrival,
    taken: Taken,
}

impl<'a> Waiter<'a> {
    /// Creates or finds the place of `lease` through `taking`.
    pub(super) async fn arrive(
        service: &'a Service,
        key: Vec<u8>,
        slots: usize,
        taking: impl Future<Output = Result<(Place, Taken), Error>>,
    ) -> Result<(Place, Self), Error> {
        let ((place, taken), arrival) = service.state().arrivals.arrive(key, taking).await?;
        let withdrawal = Withdrawal {
            place: place.clone(),
            slots,
            arrival,
            taken,
        };
        let waiter = Self {
            service,
            withdrawal: Some(withdrawal),
            leaves_if_dropped: false,
        };
        Ok((place, waiter))
    }

    /// Waits for the turn of `place`. A cancellation gives the place up.
    pub(super) async fn wait_to_the_end(mut self, place: &Place) -> Result<(Turn, i64), Error> {
        self.leaves_if_dropped = true;
        self.wait(place, 1, Duration::MAX).await
    }

    /// Waits for at most `time`. The place stays for the client's next request, unless the client
    /// has lost its right.
    pub(super) async fn wait(
        mut self,
        place: &Place,
        slots: usize,
        time: Duration,
    ) -> Result<(Turn, i64), Error> {
        let waited = place.wait(self.service, slots, time).await;
        self.leaves_if_dropped = false;
        if matches!(waited, Ok((Turn::First | Turn::Lost, _))) {
            self.withdrawal = None;
        }
        waited
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let Some(withdrawal) = self.withdrawal.take() else {
            return;
        };
        // The client's node may have noticed the loss first, and have cancelled the request.
        let (service, name) = (self.service, &withdrawal.place.name);
        let is_denied = |store| service.permit_queue(&store, name, Level::Write).is_err();
        if self.leaves_if_dropped || service.copy().is_ok_and(is_denied) {
            let urgent = service.as_node().with_priority(Priority::Urgent);
            service.state().runtime.spawn(async move {
                let leaving = withdrawal.run(&urgent);
                withdrawal.arrival.if_latest(leaving).await;
            });
        }
    }
}

impl Withdrawal {
    /// After an error, the place ends with its lease.
    async fn run(&self, service: &Service) {
        let written = Operand::ModRevision(self.taken.written);
        let is_unchanged = equals(&self.place.key, CompareTarget::Mod, written);
        let deletion = Change::Txn(deletion_if(&self.place, vec![is_unchanged.clone()]));
        let led_in = || {
            let header = service.replica().header();
            let header = header.filter(|_| service.replica().place() == Some(Here));
            header.map(|it| it.raft_term)
        };
        while self.taken.created_in.is_some() && self.taken.created_in == led_in() {
            // No timeout: later requests must wait as long as this write can still be applied.
            let written = tokio::select! {
                biased;
                () = service.consistent.other_leader(Some(Here)) => break,
                written = service.write_permitted(deletion.clone()) => written,
            };
            match written {
                Ok(_) => return,
                Err(Error::Limited(Limit::Turn, _)) => {}
                Err(_) => break,
            }
        }
        let leave = || service.remove_if_behind(&self.place, self.slots, Some(&is_unchanged));
        while let Err(Error::Limited(Limit::Turn, _)) = leave().await {}
    }
}

impl Service {
    /// Removes the place of `lease` from the queue `name`, unless it has one of the slots.
    #[doc(hidden)]
    pub async fn withdraw(&self, name: Vec<u8>, lease: i64, slots: usize) -> Result<(), Error> {
        let urgent = self.clone().with_priority(Priority::Urgent);
        let place = Place::new(name, lease);
        urgent.remove_if_behind(&place, slots, None).await
    }

    async fn remove_if_behind(
        &self,
        place: &Place,
        slots: usize,
        condition: Option<&Compare>,
    ) -> Result<(), Error> {
        let mut tried = Vec::new();
        for _ in 0..TRIES_MAX {
            let looked = Looked {
                name: place.name.clone(),
                ..Looked::default()
            };
            let queue = self.look(looked).await?.places;
            let holders = queue.get(..slots).unwrap_or_default();
            if holders.is_empty() || holders.iter().any(|it| it.key == place.key) {
                break;
            }
            let still_hold = holders.iter().map(|it| {
                let created = Operand::CreateRevision(it.create_revision);
                equals(&it.key, CompareTarget::Create, created)
            });
            let conditions: Vec<_> = still_hold.chain(condition.cloned()).collect();
            if conditions == tried {
                break;
            }
            tried.clone_from(&conditions);
            if self.txn(deletion_if(place, conditions)).await?.succeeded {
                break;
            }
        }
        Ok(())
    }
}

fn deletion_if(place: &Place, compare: Vec<Compare>) -> TxnRequest {
    TxnRequest {
        compare,
        success: vec![operation(place.deletion())],
        failure: Vec::new(),
    }
}
