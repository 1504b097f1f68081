//! Cost: estimates the work of a command before it is applied.

use prost::Message;

use super::Store;
use crate::auth::AuthChange;
use crate::consul::Request;
use crate::keys::Keys;
use crate::kind::Kind;
use crate::request::{Change, Command, DeleteRangeRequest, LeaseIds, Operation, PutRequest};
use crate::stamp::Stamped;
use crate::txn;

/// Copying this many bytes takes about as long as visiting one key.
const BYTES_PER_KEY: usize = 4 << 10;
/// The size of a small entry in an adoption, and of a user.
const ADOPTED_BYTES: usize = 64;

impl Store {
    /// About how many keys [`Self::apply`] visits for this command, if it is the next one. A visit
    /// takes about a microsecond. The estimate does not walk through ranges.
    pub fn cost(&self, command: &Command) -> usize {
        let change = command.change.as_ref();
        change.map_or(1, |change| self.cost_at(change, command.now_ms))
    }

    /// The same for a change that has no time yet.
    #[doc(hidden)]
    pub fn cost_of(&self, change: &Change) -> usize {
        self.cost_at(change, 0)
    }

    pub(super) fn cost_of_stamped(&self, stamped: &Stamped, now_ms: u64) -> usize {
        let inner = stamped.change.as_ref();
        inner.map_or(1, |it| self.cost_at(it, now_ms))
    }

    fn cost_at(&self, change: &Change, now_ms: u64) -> usize {
        1 + match change.kind() {
            Kind::Plain => self.cost_of_plain(change, now_ms),
            Kind::Stamped(it) => {
                return Stamped::decode(it).map_or(1, |it| self.cost_of_stamped(&it, now_ms));
            }
            Kind::Consul(it) => {
                Request::decode(it).map_or(0, |it| self.consul_visits(&it))
                    + it.len() / BYTES_PER_KEY
            }
            Kind::Adoption(it) => it.len() / ADOPTED_BYTES + self.versions.history_len(),
            Kind::Roster(_) => self.roster.rows(),
            Kind::Users(it) => AuthChange::from_bytes(it)
                .filter(|it| self.auth.is_sweeping(it))
                .map_or(0, |_| self.auth.bytes() / ADOPTED_BYTES),
        }
    }

    fn cost_of_plain(&self, change: &Change, now_ms: u64) -> usize {
        let of_lease = |id: &i64| 1 + self.versions.count_leased(*id) + self.cost_of_session(*id);
        match change {
            Change::Put(put) => self.cost_of_put(put),
            Change::Delete(delete) => self.cost_of_delete(delete),
            Change::Txn(request) => {
                let writes = txn::largest_sum(request, &|_| 0, &|operation| match operation {
                    Operation::Put(put) => 1 + self.cost_of_put(put),
                    Operation::Delete(delete) => 1 + self.cost_of_delete(delete),
                    Operation::Range(_) | Operation::Txn(_) => 0,
                });
                writes + txn::visits(&self.versions, request)
            }
            Change::Revoke(revoke) => of_lease(&revoke.id),
            Change::Expire(LeaseIds { ids }) => ids.iter().map(of_lease).sum(),
            Change::KeepAlive(LeaseIds { ids }) => ids.len(),
            Change::Sweep(most) => u32::try_from(*most).unwrap_or(u32::MAX) as usize,
            Change::Once(once) => {
                let own = once
                    .change
                    .as_ref()
                    .map_or(0, |change| self.cost_at(change, now_ms));
                own + self.answers.count_expired(now_ms)
            }
            Change::Compact(_)
            | Change::Grant(_)
            | Change::Configure(_)
            | Change::Full(_)
            | Change::Alarm(_) => 0,
        }
    }

    /// Its end copies the values that it holds. Above a few thousand, their number says enough.
    pub(super) fn cost_of_session(&self, lease: i64) -> usize {
        let held = self
            .consul
            .held(lease, &[])
            .take(4_096)
            .filter_map(|it| self.versions.get(&it.key));
        self.consul.count_held(lease)
            + held
                .map(|it| it.message().len() / BYTES_PER_KEY)
                .sum::<usize>()
    }

    fn cost_of_put(&self, put: &PutRequest) -> usize {
        let kept = put.ignore_value.then(|| self.versions.get(&put.key));
        let bytes = kept
            .flatten()
            .map_or(put.value.len(), |old| old.message().len());
        bytes / BYTES_PER_KEY
    }

    fn cost_of_delete(&self, delete: &DeleteRangeRequest) -> usize {
        match Keys::new(&delete.key, &delete.range_end) {
            Keys::One(_) => 0,
            keys => self.versions.places(keys).len(),
        }
    }
}
