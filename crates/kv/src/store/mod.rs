//! Store: the replicated state of the consistent entries.
//!
//! The store is the state machine of the managers' log. The same commands in the same order produce
//! the same store on every manager, because the store reads no clock, no random numbers and no
//! configuration. The leader validates each request before it writes the request to the log (see
//! [`Change::check`]). The store does not validate the request again. So all managers keep
//! identical stores, even if they run versions of dui with different validation rules.

mod adopt;
mod alarms;
pub mod client_limits;
mod consul;
mod cost;
mod due;
mod history;
mod permit;
pub mod room;
mod sizes;
mod snapshot;
pub mod usage;

use std::sync::Arc;

use crate::answers::Answers;
use crate::auth::Auth;
use crate::consul::Tables;
use crate::error::Error;
use crate::keys::Keys;
use crate::kind::Kind;
use crate::leases::Leases;
use crate::query::{Answer, Query};
use crate::record::Record;
use crate::request::{
    AlarmMember, Change, Command, LeaseIds, Once, PutRequest, RangeRequest, Settings, TxnRequest,
};
use crate::response::{Body, Response};
use crate::roster::Roster;
use crate::sequence::Sequence;
use crate::stamp::{Callers, Stamped};
use crate::txn;
use crate::versions::{AllVersions, Changes, KvHash, Versions};

pub use due::Keep;
pub use snapshot::{BadSnapshot, Loading, Snapshot};

/// The default quota. It applies if the settings specify no quota.
const QUOTA_BYTES: u64 = 2 << 30;
/// The threshold for clearing the quota alarm automatically. More than 1 / `FREE` of the quota must
/// be free.
const FREE: u64 = 16;
/// Each key and each lease uses this many extra bytes of the quota.
const ITEM_BYTES: u64 = 64;
/// The least number that [`Store::continued`] adds to the revision.
const RAISE: i64 = 1 << 40;
/// The maximum number of keys that a writing transaction may read or compare. Every manager visits
/// these keys when it applies the transaction, and later writes wait meanwhile.
const VISITS_WITH_WRITES_MAX: usize = 250_000;
/// The maximum number of keys that a read-only transaction may visit. This limits the
/// memory usage of such a transaction.
const VISITS_MAX: usize = 4_000_000;

/// The consistent entries, their history, the leases, and the users.
///
/// A clone is very cheap, and is not affected by later writes to the original. So snapshots, long
/// reads and watches use a clone, while writes continue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Store {
    versions: Versions,
    leases: Leases,
    answers: Answers,
    now_ms: u64,
    settings: Settings,
    /// Whether the quota alarm is set.
    is_full: bool,
    /// The alarms that clients have set, sorted.
    alarms: Sequence<AlarmMember>,
    /// Pairs of a timestamp in ms and the revision at that time.
    marks: Sequence<(u64, i64)>,
    auth: Arc<Auth>,
    roster: Arc<Roster>,
    consul: Tables,
    callers: Arc<Callers>,
}

/// A lease, and how much time it has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseLeft {
    /// The seconds until the lease expires, rounded down.
    pub left: i64,
    /// The time to live, in seconds.
    pub ttl: i64,
}

impl Store {
    // --- getters ---

    /// The revision of the last change. It is 1 in a new store.
    pub fn revision(&self) -> i64 {
        self.versions.revision()
    }

    /// The first revision that can be read. It is -1 if nothing was compacted.
    pub fn compacted(&self) -> i64 {
        self.versions.compacted()
    }

    /// Whether the store has freed the memory of all compacted revisions.
    pub fn is_swept(&self) -> bool {
        self.versions.is_swept()
    }

    /// The timestamp of the last command, for [`Clock`](crate::Clock).
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// Size of all keys and values with their history, in bytes.
    pub fn bytes(&self) -> u64 {
        self.versions.bytes()
    }

    /// The limit for the total size of all entries and leases, in bytes.
    pub fn quota_bytes(&self) -> u64 {
        match self.settings.quota_bytes {
            0 => QUOTA_BYTES,
            bytes => bytes,
        }
    }

    /// The settings that the managers have agreed on. If a new leader is configured
    /// differently, it writes its own settings with [`Change::Configure`].
    pub fn settings(&self) -> Settings {
        self.settings
    }

    /// Reads a range.
    ///
    /// # Errors
    /// [`Error::Compacted`] or [`Error::FutureRevision`].
    pub fn range(&self, request: &RangeRequest) -> Result<Response, Error> {
        self.versions.check(request.revision)?;
        let range = self.versions.range(request);
        Ok(self.respond(Body::Range(range)))
    }

    /// Answers a query with bounded memory. The time grows with [`Self::query_visits`].
    ///
    /// # Errors
    /// [`Error::Compacted`] or [`Error::FutureRevision`].
    pub fn answer(&self, query: &Query) -> Result<Answer, Error> {
        query.answer(&self.versions)
    }

    /// Returns an upper bound for the number of versions in one pass of a query.
    ///
    /// # Errors
    /// [`Error::TooManyKeys`], for a transaction.
    pub fn query_visits(&self, query: &Query) -> Result<usize, Error> {
        match query {
            Query::Range(range) => Ok(self.versions.visits(range, 0)),
            Query::Txn(txn) => self.visits(txn),
        }
    }

    /// Returns the newest versions of `keys`, sorted by key. The records are borrowed, not copied.
    pub fn newest<'a>(&'a self, keys: Keys<'a>) -> impl Iterator<Item = &'a Record> {
        self.versions.read(keys, self.revision())
    }

    /// Returns an upper bound for the number of keys that a transaction visits in its conditions
    /// and read operations. The leader calls this before it runs the transaction or writes the
    /// transaction to the log.
    ///
    /// # Errors
    /// [`Error::TooManyKeys`].
    pub fn visits(&self, request: &TxnRequest) -> Result<usize, Error> {
        let most = match txn::is_read_only(request) {
            true => VISITS_MAX,
            false => VISITS_WITH_WRITES_MAX,
        };
        let visits = txn::visits(&self.versions, request);
        (visits <= most).then_some(visits).ok_or(Error::TooManyKeys)
    }

    /// Runs a read-only transaction directly. It does not go through the Raft log. Returns `None`
    /// if the transaction also writes.
    pub fn read_txn(&self, request: &TxnRequest) -> Option<Result<Response, Error>> {
        let mut versions = self.versions.clone();
        txn::is_read_only(request).then(|| txn::run(&mut versions, &self.leases, request))
    }

    /// Returns the changes to `keys`, starting at the revision `from`. The oldest change comes
    /// first.
    ///
    /// # Errors
    /// [`Error::Compacted`]: some of these changes are not stored any more.
    pub fn changes<'a>(&'a self, keys: Keys<'a>, from: i64) -> Result<Changes<'a>, Error> {
        self.versions.changes(keys, from)
    }

    /// See [`Versions::is_further`].
    pub(crate) fn is_further(&self, keys: Keys<'_>, from: i64, count: usize) -> bool {
        self.versions.is_further(keys, from, count)
    }

    /// Returns the next batch of changes for a watch, and the last revision that this batch covers.
    pub(crate) fn next_changes<'a>(
        &'a self,
        keys: Keys<'a>,
        from: i64,
    ) -> Result<(Changes<'a>, i64), Error> {
        self.versions.next_changes(keys, from)
    }

    /// Returns the version that `change` has replaced. Returns `None` if the change created
    /// the key, or if the replaced version was compacted.
    pub fn before(&self, change: &Record) -> Option<&Record> {
        self.versions.before(change)
    }

    /// Returns all versions that still exist, the oldest first. For a million keys this takes a
    /// second. So call this on a clone of the store, to avoid blocking writes.
    pub fn versions(&self) -> AllVersions {
        self.versions.all()
    }

    /// Returns the hash of all versions up to `revision`. 0 means the newest revision. For a
    /// million keys this takes a second. So call this on a clone of the store, to avoid blocking
    /// writes.
    ///
    /// # Errors
    /// [`Error::Compacted`] or [`Error::FutureRevision`].
    pub fn hash(&self, revision: i64) -> Result<KvHash, Error> {
        self.versions.hash(revision)
    }

    /// How much time a lease has left at the time `now_ms`. `None` if the lease has expired or does
    /// not exist.
    pub fn lease(&self, id: i64, now_ms: u64) -> Option<LeaseLeft> {
        let lease = self.leases.get(id)?;
        let left_ms = lease.ends_ms.checked_sub(now_ms)?;
        (left_ms > 0).then_some(LeaseLeft {
            left: (left_ms / 1_000) as i64,
            ttl: lease.ttl,
        })
    }

    /// Like [`Self::lease`], but a lease that has run out and is not removed yet has 0 s left. A
    /// renewal can still save it.
    pub fn lease_until_removed(&self, id: i64, now_ms: u64) -> Option<LeaseLeft> {
        self.leases.get(id).map(|lease| LeaseLeft {
            left: (lease.ends_ms.saturating_sub(now_ms) / 1_000) as i64,
            ttl: lease.ttl,
        })
    }

    /// The number of keys at the newest revision.
    pub fn key_count(&self) -> usize {
        self.versions.places(Keys::ALL).len()
    }

    /// The time at which a lease was granted, on the managers' common `Clock`. `None` if the lease
    /// does not exist.
    pub fn granted_ms(&self, lease: i64) -> Option<u64> {
        self.leases.get(lease).map(|lease| lease.granted_ms)
    }

    /// The time at which a lease expires, on the managers' common `Clock`. `None` if the lease does
    /// not exist.
    pub fn lease_ends_ms(&self, id: i64) -> Option<u64> {
        self.leases.get(id).map(|lease| lease.ends_ms)
    }

    /// The number of keys with this lease.
    pub fn lease_key_count(&self, id: i64) -> usize {
        self.versions.count_leased(id)
    }

    /// The keys with this lease, sorted.
    pub fn lease_keys(&self, id: i64) -> impl Iterator<Item = &[u8]> {
        self.versions.leased(id).map(Record::key)
    }

    /// The ids of all leases. The lease that expires first comes first.
    pub fn leases(&self) -> impl Iterator<Item = i64> {
        self.leases.ends().map(|(_, id)| id)
    }

    fn respond(&self, body: Body) -> Response {
        let revision = self.revision();
        Response { revision, body }
    }

    // --- commands ---

    /// Applies the next command of the log.
    ///
    /// # Errors
    /// [`Error`]: the request was refused, and has changed nothing. Every
    /// manager gets the same error.
    pub fn apply(&mut self, command: &Command) -> Result<Response, Error> {
        self.apply_at(command.now_ms, |store| match &command.change {
            Some(change) => store.change(change),
            None => Ok(store.respond(Body::Done)),
        })
    }

    /// Applies the command if its [cost](Self::cost) `fits`. A stamp is decoded once for both.
    #[doc(hidden)]
    pub fn apply_if(
        &mut self,
        command: &Command,
        fits: impl FnOnce(usize) -> bool,
    ) -> Option<Result<Response, Error>> {
        if let Some(Kind::Stamped(it)) = command.change.as_ref().map(Change::kind)
            && let Ok(stamped) = decode::<Stamped>(it)
        {
            return fits(self.cost_of_stamped(&stamped, command.now_ms))
                .then(|| self.apply_at(command.now_ms, |store| store.apply_stamped(stamped)));
        }
        fits(self.cost(command)).then(|| self.apply(command))
    }

    fn apply_at(
        &mut self,
        now_ms: u64,
        change: impl FnOnce(&mut Self) -> Result<Response, Error>,
    ) -> Result<Response, Error> {
        self.now_ms = self.now_ms.max(now_ms);
        self.consul.end_delays(self.now_ms);
        let result = change(self);
        self.commit();
        self.mark();
        let quota = self.quota_bytes();
        let has_space = self.used() < quota - quota / FREE;
        self.is_full &= self.settings.is_alarm_manual || !has_space;
        result
    }

    /// Prepares this copy of the store for a new cluster, after the old cluster was lost.
    ///
    /// The copy might lack the last changes of the old cluster. So `revision` must be above any
    /// revision that the old cluster could have reached. All earlier revisions are compacted, so
    /// that clients cannot confuse changes of the two clusters.
    ///
    /// The copy might also lack lease renewals. So every lease is reset to its full time to live.
    #[must_use]
    pub fn continued_at(mut self, revision: i64) -> Self {
        self.leases = self.leases.renewed(self.now_ms);
        let next = self.revision().saturating_add(1);
        self.versions.raise(revision.max(next));
        if self.consul.is_used() {
            self.next_sessions_index();
        }
        self
    }

    /// Like [`Self::continued_at`], but the revision rises by at least 2^40.
    #[must_use]
    pub fn continued(self, least: i64) -> Self {
        let revision = self.revision().saturating_add(RAISE).max(least);
        self.continued_at(revision)
    }

    fn change(&mut self, change: &Change) -> Result<Response, Error> {
        let body = match change.kind() {
            Kind::Plain => return self.change_plain(change),
            Kind::Stamped(it) => return self.apply_stamped(decode(it)?),
            Kind::Adoption(it) => return self.adopt(&decode(it)?),
            Kind::Consul(it) => self.apply_consul(decode(it)?)?.to_body(),
            Kind::Roster(it) => self.patch_roster(it).map(|()| Body::Done)?,
            Kind::Users(it) => self.administer(it).map(|()| Body::Done)?,
        };
        Ok(self.respond(body))
    }

    fn change_plain(&mut self, change: &Change) -> Result<Response, Error> {
        let body = match change {
            Change::Put(put) => {
                self.admit(item_bytes(put) as u64)?;
                txn::check_put(&self.versions, &self.leases, put)?;
                return Ok(txn::put(&mut self.versions, put));
            }
            Change::Delete(delete) => return Ok(txn::delete(&mut self.versions, delete)),
            Change::Txn(request) => {
                self.admit(txn::written_bytes(request, item_bytes) as u64)?;
                return txn::run(&mut self.versions, &self.leases, request);
            }
            Change::Compact(compact) => {
                self.versions.compact(compact.revision)?;
                Body::Done
            }
            Change::Grant(grant) => {
                self.admit(ITEM_BYTES)?;
                Body::Lease(self.leases.grant(grant.id, grant.ttl, self.now_ms)?)
            }
            Change::Revoke(revoke) => match self.revoke(revoke.id) {
                true => Body::Done,
                false => return Err(Error::LeaseNotFound),
            },
            Change::KeepAlive(LeaseIds { ids }) => {
                let renewed = ids
                    .iter()
                    .map(|id| self.leases.keep_alive(*id, self.now_ms));
                Body::Leases(renewed.collect())
            }
            Change::Expire(LeaseIds { ids }) => {
                for id in ids {
                    // Check the expiry time again. A client may have renewed the lease after the
                    // leader proposed this command.
                    let lease = self.leases.get(*id);
                    if lease.is_some_and(|lease| lease.ends_ms <= self.now_ms) {
                        self.revoke(*id);
                        self.commit();
                    }
                }
                Body::Done
            }
            Change::Sweep(most) => {
                self.versions.sweep(*most);
                Body::Done
            }
            Change::Configure(settings) => {
                self.settings = *settings;
                Body::Done
            }
            Change::Full(is_full) => {
                self.is_full = *is_full;
                Body::Done
            }
            Change::Alarm(request) => Body::Alarms(self.change_alarm(request)?),
            Change::Once(once) => return self.once(once),
        };
        Ok(self.respond(body))
    }

    /// Applies a change at most once for each request id. If the change is refused, the id is not
    /// stored. A refused request has changed nothing, so a client can safely retry it.
    fn once(&mut self, Once { id, change }: &Once) -> Result<Response, Error> {
        if let Some(answer) = self.answers.get(*id) {
            return answer;
        }
        let Some(change) = change else {
            return Ok(self.respond(Body::Done));
        };
        let response = self.change(change)?;
        self.answers.add(*id, &response, self.now_ms);
        Ok(response)
    }

    /// Refuses a write of this size if an alarm is set or if the write would exceed the quota.
    fn admit(&mut self, bytes: u64) -> Result<(), Error> {
        if bytes == 0 {
            return Ok(());
        }
        self.is_full |= self.used() + bytes > self.quota_bytes();
        match self.is_full() {
            true => Err(Error::NoSpace),
            false => Ok(()),
        }
    }

    /// How many bytes of the quota are in use.
    fn used(&self) -> u64 {
        self.bytes() + self.leases.all().len() as u64 * ITEM_BYTES + self.consul.bytes
    }

    /// Revokes a lease. Deletes all of its keys in one revision.
    fn revoke(&mut self, id: i64) -> bool {
        let keys: Vec<Record> = self.versions.leased(id).cloned().collect();
        self.versions.delete_all(&keys);
        self.end_session(id);
        self.leases.remove(id)
    }
}

fn item_bytes(put: &PutRequest) -> usize {
    put.key.len() + put.value.len() + ITEM_BYTES as usize
}

fn decode<M: prost::Message + Default>(encoded: &[u8]) -> Result<M, Error> {
    M::decode(encoded).map_err(|_| Error::EmptyKey)
}
