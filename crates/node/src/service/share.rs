//! Share: keeps each client within [its share](dui_kv::client_limits) of the store.

use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;
use dui_flow::client_shares::{Consumer, Shares};
use dui_kv::client_limits::{Claimant, Exceeded, check};
use dui_kv::room::Room;
use dui_kv::{Change, Level, Store};

use super::access::Service;
use super::error::{Error, Limit};
use super::forward::method::Method;
use super::rights::identity::Granted;
use super::rights::owner::{Owner, is_marked};
use super::route::{Call, Effect, Needs, Plan};

/// The bytes of a write that the store does not show yet.
pub(super) struct Pending(Arc<Mutex<Shares>>, Consumer, usize);

impl Service {
    /// How much the caller could write through this node.
    #[doc(hidden)]
    pub async fn room(&self) -> Result<Room, Error> {
        let (mut room, own) = (self.call(RoomWanted).await?, self.limits());
        room.request_bytes = room.request_bytes.min(own.request_bytes() as u64);
        room.operations = room.operations.min(own.operations() as u64);
        Ok(room)
    }

    pub(super) fn claim_share(
        &self,
        store: &Store,
        granted: &Granted,
        change: &Change,
    ) -> Result<Option<Pending>, Error> {
        // An administrator can fill the store, and then gets etcd's alarm.
        if granted.rights.level() == Level::Admin {
            return Ok(None);
        }
        let (caller, owner) = (self.caller(), Owner::of(granted, self));
        let mut pending = lock(&self.state().pending_bytes);
        let who = Claimant {
            rights: &granted.rights,
            pending_bytes: (pending.of(Some(&caller)) as u64, pending.used() as u64),
            compacts: self.replica().leader.compacts(),
            // Leases whose ids their clients have chosen count as those of one owner.
            is_same_owner: &|used, other| match is_marked(used) {
                true => other == used || owner.has(other),
                false => !is_marked(other),
            },
        };
        let bytes = check(store, change, &who).map_err(|exceeded| match change {
            // The first attempt of this very change may be pending, so the refusal must not be final.
            Change::Once(_) if who.pending_bytes.0 > 0 => {
                Error::Limited(Limit::Turn, exceeded.to_string())
            }
            _ => exceeded.into(),
        })? as usize;
        pending.take_anyway(Some(&caller), bytes);
        Ok((bytes > 0).then(|| Pending(self.state().pending_bytes.clone(), caller, bytes)))
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        lock(&self.0).give_back(Some(&self.1), self.2);
    }
}

#[derive(Clone)]
pub(super) struct RoomWanted;

impl Call for RoomWanted {
    type Output = Room;

    fn plan(&self) -> Plan {
        Plan::new(Method::Room, Needs::Leader, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        Vec::new()
    }

    async fn run(self, service: &Service) -> Result<Room, Error> {
        let (store, leader) = (service.consistent.read().await?, &service.replica().leader);
        let granted = service.permit(&store, |it| it.level() >= Level::Read)?;
        let (limits, quota) = (service.limits(), leader.sure_quota_bytes()?);
        Ok(Room::of(
            &store,
            &granted.rights,
            limits,
            quota,
            leader.compacts(),
        ))
    }
}

#[doc(hidden)]
impl From<Exceeded> for Error {
    fn from(exceeded: Exceeded) -> Self {
        let limit = match exceeded {
            Exceeded::Quota { .. } => Limit::Quota,
            Exceeded::Store { .. } => Limit::Store,
            Exceeded::Sessions { .. } => Limit::Sessions,
        };
        Self::Limited(limit, exceeded.to_string())
    }
}
