//! Policy: decides which changes of the consistent entries the leader makes without a client
//! request.

use dui_kv::{Change, Keep, LeaseIds, Store};
use dui_raft::space::Admission;

use crate::bugs::Omission;
use crate::renewal_queue::RenewalQueue;

/// The longest time between two log commands while there are leases, in ms. Each command contains
/// the agreed time (the clock for leases). A restarted manager knows only the time in the last
/// command, so this time must be recent.
pub(crate) const TIME_EVERY_MS: u64 = 5_000;
/// How often the leader checks that it can reach a majority, in ms. The leader checks only while
/// leases exist. Without a majority, clients cannot renew their leases, so the leases must not
/// expire.
const LOOK_EVERY_MS: u64 = 1_000;
/// If a lease is due to expire but a renewal is in progress, the leader checks the lease again
/// after this time, in ms.
const RENEWAL_MS: u64 = 20;

/// The settings that the leader uses to maintain the consistent entries. Examples are the quota and
/// how much history to keep.
#[derive(Debug)]
pub struct Policy {
    /// Decides about the quota, and about the space for each write.
    pub(crate) admission: Admission,
    /// How much history to keep. If this is `None`, all history is kept until a client compacts it.
    pub(crate) keep: Option<Keep>,
}

/// The leader's next maintenance action on the consistent entries.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// The leader writes this command.
    Propose(Change),
    /// There is nothing to do now. Check again when the entries change, or when the agreed time
    /// (the clock for leases, in ms) reaches this value.
    Wait(Option<u64>),
}

impl Policy {
    /// Creates the policy.
    ///
    /// - `is_alarm_manual`: if `true`, the alarm for an exceeded quota stays active until a client
    ///   clears it.
    /// - `compacts`: if `true`, the leader removes old history.
    pub fn new(quota_bytes: u64, is_alarm_manual: bool, compacts: bool) -> Self {
        let admission = Admission::new(quota_bytes, is_alarm_manual, compacts);
        let keep = compacts.then(Keep::default);
        Self { admission, keep }
    }

    pub(crate) fn next(&self, store: &Store, now_ms: u64, renewals: &RenewalQueue) -> Next {
        let keep = self.keep.as_ref();
        let is_spared = |lease| renewals.spares(lease) && !Omission::Sparing.is_made();
        if let Some(change) = store.due_sparing(now_ms, keep, is_spared) {
            return Next::Propose(change);
        }
        let has_leases = store.leases().next().is_some();
        let time_ms = has_leases.then(|| store.now_ms().saturating_add(TIME_EVERY_MS));
        if time_ms.is_some_and(|time_ms| time_ms <= now_ms) {
            return Next::Propose(Change::KeepAlive(LeaseIds::default()));
        }
        // No change of the entries announces that a disk has more space.
        let is_lowered = store.quota_bytes() < self.admission.quota_bytes();
        let look_ms = (has_leases || is_lowered).then(|| now_ms + LOOK_EVERY_MS);
        // What is overdue now is a spared lease.
        let later = |due_ms| {
            if due_ms > now_ms {
                due_ms
            } else {
                now_ms + RENEWAL_MS
            }
        };
        let next = [time_ms, look_ms, store.next_due_ms(keep).map(later)];
        Next::Wait(next.into_iter().flatten().min())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{Command, LeaseGrantRequest};
    use futures_util::FutureExt;

    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn a_leader_writes_what_is_due_and_nothing_while_nobody_uses_the_entries() {
        let mut store = Store::default();
        let mut apply = |now_ms, change| {
            let change = Some(change);
            store.apply(&Command { now_ms, change }).unwrap();
            store.clone()
        };
        let renewals = RenewalQueue::new();
        let next = |policy: &Policy, store: &Store, now_ms| policy.next(store, now_ms, &renewals);
        let policy = Policy::new(2 * GIB, false, true);
        assert_eq!(next(&policy, &Store::default(), 5_000), Next::Wait(None));

        let grant = LeaseGrantRequest { ttl: 8, id: 7 };
        let leased = apply(5_000, Change::Grant(grant));
        assert_eq!(next(&policy, &leased, 9_999), Next::Wait(Some(10_000)));
        let tell_time = Change::KeepAlive(LeaseIds::default());
        assert_eq!(
            next(&policy, &leased, 10_000),
            Next::Propose(tell_time.clone())
        );
        let told = apply(10_000, tell_time);
        // While a lease exists, the leader checks every second that it can reach a majority.
        assert_eq!(next(&policy, &told, 10_000), Next::Wait(Some(11_000)));
        assert_eq!(next(&policy, &told, 12_500), Next::Wait(Some(13_000)));
        let expire = Change::Expire(LeaseIds { ids: vec![7] });
        assert_eq!(next(&policy, &told, 13_000), Next::Propose(expire));
    }

    #[test]
    fn a_lease_that_a_client_waits_to_renew_neither_ends_nor_holds_up_the_end_of_another() {
        let mut store = Store::default();
        // Together, they are more than one command expires.
        let spared = Vec::from_iter(-2_000..0);
        for id in spared.iter().copied().chain([8]) {
            let change = Some(Change::Grant(LeaseGrantRequest { ttl: 30, id }));
            store.apply(&Command { now_ms: 0, change }).unwrap();
        }
        let policy = Policy::new(2 * GIB, false, true);
        let renewals = RenewalQueue::new();
        let _waits = renewals.add(None, spared).now_or_never().unwrap();
        let expire = Change::Expire(LeaseIds { ids: vec![8] });
        let next = policy.next(&store, 30_000, &renewals);
        assert_eq!(next, Next::Propose(expire.clone()));

        // Take the renewal out of the queue, as if the managers were writing it now. Its leases
        // must still not expire.
        let _batch = renewals.next();
        let change = Some(expire);
        store
            .apply(&Command {
                now_ms: 30_000,
                change,
            })
            .unwrap();
        let next = policy.next(&store, 30_000, &renewals);
        assert_eq!(next, Next::Wait(Some(30_020)));
    }
}
