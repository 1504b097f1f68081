//! Entries: reads, writes, transactions, compactions and alarms.

use std::borrow::Cow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dui_flow::priority::{Priority, URGENT_BYTES_MAX};
use dui_kv::{
    Adoption, AlarmAction, Body, Change, DeleteRangeRequest, Header, Keys, Limits, Operation,
    PutRequest, Query, Range, RangeRequest, Record, RequestOp, Response, TxnRequest, prefix_range,
};
use prost::Message;
use tokio::time::timeout;

use super::access::{Service, TIME_MAX};
use super::decode::{self, Shape, malformed};
use super::error::Error;
use super::forward::link::WINDOW_BYTES;
use super::forward::method::Method;
use super::lock::queue::place_taken_by;
use super::reply::Reply;
use super::rights::judge::grant_in;
use super::route::{Call, Effect, Needs, Plan};

/// The default timeout of a write that deletes a range, which can hold millions of keys. It applies
/// only while there is a leader.
const DELETION_MAX: Duration = Duration::from_secs(60);

impl Service {
    /// The entry of `key`. The result reflects every write that was complete before the call.
    pub async fn get(&self, key: impl Into<Vec<u8>>) -> Result<Option<Record>, Error> {
        let request = RangeRequest {
            key: key.into(),
            ..RangeRequest::default()
        };
        Ok(self.range(request).await?.0.kvs.pop())
    }

    /// All entries whose keys begin with `prefix`, and the revision at which they were read.
    pub async fn list(&self, prefix: impl Into<Vec<u8>>) -> Result<(Vec<Record>, i64), Error> {
        let (key, range_end) = prefix_range(&prefix.into());
        let request = RangeRequest {
            key,
            range_end,
            ..RangeRequest::default()
        };
        let (range, revision) = self.range(request).await?;
        Ok((range.kvs, revision))
    }

    /// Reads a range into memory. Also returns the revision of the store. With `keys_only`, the
    /// records may lack their values.
    pub async fn range(&self, request: RangeRequest) -> Result<(Range, i64), Error> {
        let keys_only = request.keys_only;
        let response = self
            .typed(self.read(request).await?, Shape::Range, true)
            .await?;
        match response.body {
            Body::Range(range) => Ok((Range { keys_only, ..range }, response.revision)),
            _ => Err(malformed()),
        }
    }

    /// Sets the value of `key`, and returns the revision of the write.
    pub async fn put(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Result<i64, Error> {
        Ok(self.change(Change::Put(put(key, value, 0))).await?.revision)
    }

    /// Deletes `key`, and returns whether it existed.
    pub async fn delete(&self, key: impl Into<Vec<u8>>) -> Result<bool, Error> {
        let request = DeleteRangeRequest {
            key: key.into(),
            ..DeleteRangeRequest::default()
        };
        let response = self.change(Change::Delete(request)).await?;
        Ok(matches!(response.body, Body::Delete { deleted: 1.., .. }))
    }

    /// Runs a transaction.
    pub async fn txn(&self, txn: TxnRequest) -> Result<TxnOutcome, Error> {
        self.change(Change::Txn(txn)).await?.try_into()
    }

    /// Makes any change that a client may make. With [`Change::once`], a transaction, compaction,
    /// grant or revocation is repeated safely if the leader fails before it answers.
    pub async fn change(&self, change: Change) -> Result<Response, Error> {
        let (shape, is_read) = (
            Shape::of(&change),
            txn_in(&change).is_some_and(is_read_only),
        );
        self.typed(self.write(change).await?, shape, is_read).await
    }

    /// Like [`Self::range`], for a caller that passes the answer on. Its memory is bounded.
    pub async fn read(&self, request: RangeRequest) -> Result<Reply, Error> {
        request.check()?;
        self.call(request).await
    }

    /// Like [`Self::change`], for a caller that passes the answer on.
    pub async fn write(&self, change: Change) -> Result<Reply, Error> {
        let write = Write::new(change, self.limits())?;
        let is_counted = write.plan().effect != Effect::Reads && !self.is_forwarded;
        let mut pending = Pending(is_counted.then(|| &self.replica().failed_writes));
        let is_too_large =
            self.priority != Priority::Normal && write.0.encoded_len() > URGENT_BYTES_MAX;
        let mut service = Cow::Borrowed(self);
        if is_too_large {
            service.to_mut().priority = Priority::Normal;
        }
        if self.timeout == TIME_MAX && deletes_range(&write.0) {
            service.to_mut().timeout = DELETION_MAX;
        }
        let written = service.call(write).await;
        if matches!(written, Ok(_) | Err(Error::Refused(_))) {
            pending.0 = None;
        }
        written
    }

    /// Takes over entries and leases of another store, with their revisions. The reply is that of
    /// the adoption's transaction.
    pub async fn adopt(&self, adoption: Adoption) -> Result<Reply, Error> {
        adoption.check(self.limits())?;
        self.call(adoption).await
    }

    /// Writes on this node, as a step of a long request. Without the timeout, the write could wait
    /// for ever on a leader that has lost its majority.
    pub(super) async fn write_here(&self, change: Change) -> Result<Response, Error> {
        let written = timeout(TIME_MAX, self.write_permitted(change)).await;
        written.map_err(|_| Error::TimedOut)?
    }

    async fn typed(&self, reply: Reply, shape: Shape, is_read: bool) -> Result<Response, Error> {
        let budget = &self.node().budget;
        // A transaction can read the same keys a hundred times.
        let check = |bytes| match shape == Shape::Txn && bytes > budget.bytes_max() {
            true if is_read => Err(Error::AnswerTooLarge),
            true => Err(dui_kv::Error::DoneBefore.into()),
            false => Ok(()),
        };
        let response = match reply.into_local() {
            Ok((answer, _)) if answer.is_complete() => answer.into_response(),
            Ok((answer, _)) => self.pass(|| answer.into_response()).await,
            Err(encoded) => {
                check(encoded.length())?;
                self.count(encoded.length(), is_read).await?;
                let bytes = encoded.whole().await?;
                return match bytes.len() > WINDOW_BYTES {
                    true => self.pass(move || decode::response(shape, &bytes)).await,
                    false => decode::response(shape, &bytes),
                };
            }
        };
        match response.body {
            Body::Repeated(_) => decode::response(shape, &response.encode(&Header::default())),
            Body::Txn { .. } => check(response.size()).map(|()| response),
            _ => Ok(response),
        }
    }

    /// Takes the memory for an answer that is still at the leader. That of a write never waits.
    async fn count(&self, bytes: usize, is_read: bool) -> Result<(), Error> {
        let Some((claim, patience)) = self.answers.as_ref().filter(|_| bytes > WINDOW_BYTES) else {
            return Ok(());
        };
        if !is_read {
            claim.force(bytes);
            return Ok(());
        }
        let turn = self.node().budget.turn(claim, bytes, WINDOW_BYTES);
        let turn = Box::pin(timeout(*patience, turn)).await;
        turn.ok().and_then(Result::ok).ok_or(Error::Overloaded)
    }

    async fn query(&self, query: Query, needs: Needs) -> Result<Reply, Error> {
        let store = match needs {
            Needs::Copy => self.copy()?,
            _ => self.consistent.read_here().await?,
        };
        self.permit(&store, |rights| match &query {
            Query::Range(it) => rights.readable().covers(Keys::new(&it.key, &it.range_end)),
            Query::Txn(txn) => store.permits_txn(rights, txn),
            _ => false,
        })?;
        let answer = self
            .node()
            .budget
            .read_for(self.client(), store, query)
            .await?;
        Ok(Reply::local(answer, self.header(0)?))
    }

    /// Waits until the store has freed the memory of all compacted revisions.
    async fn swept(&self) {
        let mut changes = self.replica().changes();
        while self.copy().is_ok_and(|store| !store.is_swept()) && changes.changed().await.is_ok() {}
    }
}

/// Counts a write as failed unless it is answered. A client that gives up drops the write.
struct Pending<'a>(Option<&'a AtomicU64>);

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if let Some(failed) = self.0 {
            failed.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TxnOutcome {
    /// Whether all conditions held.
    pub succeeded: bool,
    /// The revision of the store after the transaction.
    pub revision: i64,
    /// The results of the operations that have run, in their order.
    pub results: Vec<Body>,
}

impl TryFrom<Response> for TxnOutcome {
    type Error = Error;

    fn try_from(Response { revision, body }: Response) -> Result<Self, Error> {
        let Body::Txn {
            succeeded,
            responses,
        } = body
        else {
            return Err(Error::internal("this is not the response to a transaction"));
        };
        let results = responses.into_iter().map(|it| it.body).collect();
        Ok(Self {
            succeeded,
            revision,
            results,
        })
    }
}

impl Call for RangeRequest {
    type Output = Reply;

    fn plan(&self) -> Plan {
        reading(Method::Range, self.serializable)
    }

    fn subject(&self) -> (Method, &[u8]) {
        (Method::Range, &self.key)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Reply, Error> {
        let needs = self.plan().needs;
        service.query(Query::Range(self), needs).await
    }
}

impl Call for Adoption {
    type Output = Reply;

    fn plan(&self) -> Plan {
        Plan::new(Method::Adopt, Needs::Leader, Effect::Writes)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(mut self, service: &Service) -> Result<Reply, Error> {
        let header = service.header(0)?;
        self.check(service.limits())?;
        self.txn.normalize();
        service.copy()?.visits(&self.txn)?;
        let response = service.write_permitted(self.into_change()).await?;
        Ok(Reply::local(response, header))
    }
}

/// A change that a client may make. The other kinds are reserved for the leader.
#[derive(Clone)]
pub(super) struct Write(Change, Plan);

impl Write {
    pub(super) fn new(mut change: Change, limits: Limits) -> Result<Self, Error> {
        change.check_within(limits)?;
        if let Change::Txn(txn) = &mut change {
            txn.normalize();
        }
        let writing = |method| Plan::new(method, Needs::Leader, Effect::Writes);
        let reserved = || Error::Unsupported("dui: a client cannot make this change".into());
        let plan = match &mut change {
            Change::Put(_) => writing(Method::Put),
            Change::Delete(_) => writing(Method::Delete),
            Change::Txn(txn) if is_read_only(txn) => reading(Method::Txn, is_serializable(txn)),
            Change::Txn(_) => writing(Method::Txn),
            Change::Compact(_) => writing(Method::Compact),
            Change::Revoke(_) => writing(Method::Revoke),
            Change::Grant(_) => writing(Method::Grant),
            Change::Alarm(alarm) if alarm.action() == AlarmAction::Get => {
                Plan::new(Method::Alarm, Needs::Leader, Effect::Reads)
            }
            Change::Alarm(_) => writing(Method::Alarm),
            Change::Once(once) => {
                match Self::new(once.change.take().ok_or_else(reserved)?, limits)? {
                    read @ Self(
                        _,
                        Plan {
                            effect: Effect::Reads,
                            ..
                        },
                    ) => return Ok(read),
                    Self(
                        inner,
                        Plan {
                            method: Method::Txn | Method::Compact | Method::Grant | Method::Revoke,
                            priority,
                            ..
                        },
                    ) => {
                        once.change = Some(inner);
                        Plan {
                            priority,
                            ..Plan::new(Method::Once, Needs::Leader, Effect::Idempotent)
                        }
                    }
                    _ => {
                        return Err(Error::Unsupported(
                            "dui: a request of this kind has no id".into(),
                        ));
                    }
                }
            }
            _ => return Err(reserved()),
        };
        Ok(Self(change, plan))
    }
}

impl Call for Write {
    type Output = Reply;

    fn plan(&self) -> Plan {
        self.1
    }

    fn subject(&self) -> (Method, &[u8]) {
        subject_of(&self.0)
    }

    fn encoded(&self) -> Vec<u8> {
        match &self.0 {
            Change::Put(it) => it.encode_to_vec(),
            Change::Delete(it) => it.encode_to_vec(),
            Change::Txn(it) => it.encode_to_vec(),
            Change::Compact(it) => it.encode_to_vec(),
            Change::Grant(it) => it.encode_to_vec(),
            Change::Revoke(it) => it.encode_to_vec(),
            Change::Alarm(it) => it.encode_to_vec(),
            Change::Once(it) => it.encode_to_vec(),
            _ => unreachable!("`Write::new` refuses all other changes"),
        }
    }

    /// Such a leader chooses no id for a lease whose grant has a request id.
    fn encoded_for_older(&self) -> Result<Vec<u8>, Error> {
        let mut write = self.clone();
        if let Some(grant) = grant_in(&mut write.0).filter(|it| it.id == 0) {
            let random = getrandom::u64().map_err(|error| {
                Error::internal(format!("the system gives no random numbers: {error}"))
            })?;
            // It is below the ids that name an owner.
            grant.id = (random >> 2).cast_signed().max(1);
        }
        Ok(write.encoded())
    }

    async fn run(self, service: &Service) -> Result<Reply, Error> {
        // If this failed after the write, the caller would conclude that nothing has changed.
        let header = service.header(0)?;
        let Self(change, Plan { needs, effect, .. }) = self;
        let response = match change {
            Change::Txn(txn) if effect == Effect::Reads => {
                return service.query(Query::Txn(txn), needs).await;
            }
            // Anybody may ask, because the health check of a worker does.
            Change::Alarm(asked) if effect == Effect::Reads => {
                let store = service.consistent.read().await?;
                let mut alarms = store.alarms(header.member_id);
                // As in etcd, a client can filter by kind, but not by member. 0 means all kinds.
                alarms.retain(|alarm| [0, alarm.alarm].contains(&asked.alarm));
                Response {
                    revision: store.revision(),
                    body: Body::Alarms(alarms),
                }
            }
            Change::Compact(compaction) => {
                let response = Box::pin(service.write_here(change)).await?;
                if compaction.physical {
                    service.swept().await;
                }
                response
            }
            change => {
                if let Some(txn) = txn_in(&change) {
                    service.copy()?.visits(txn)?;
                }
                match txn_in(&change).and_then(place_taken_by) {
                    None => service.write_permitted(change).await?,
                    Some(key) => {
                        let (arrivals, taking) =
                            (&service.state().arrivals, service.write_permitted(change));
                        Box::pin(arrivals.arrive(key, taking)).await?.0
                    }
                }
            }
        };
        Ok(Reply::local(response, header))
    }
}

fn reading(method: Method, is_serializable: bool) -> Plan {
    match is_serializable {
        true => Plan::new(method, Needs::Copy, Effect::Reads),
        false => Plan::new(method, Needs::CurrentCopy, Effect::Reads),
    }
}

pub(super) fn put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, lease: i64) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value.into(),
        lease,
        ..PutRequest::default()
    }
}

fn subject_of(change: &Change) -> (Method, &[u8]) {
    match change {
        Change::Once(once) if let Some(inner) = &once.change => subject_of(inner),
        Change::Put(it) => (Method::Put, &it.key),
        Change::Delete(it) => (Method::Delete, &it.key),
        Change::Txn(txn) => {
            let mut all = txn.success.iter().chain(&txn.failure);
            let (method, key) = match all.next().and_then(|it| it.request.as_ref()) {
                Some(Operation::Put(it)) => (Method::Put, &*it.key),
                Some(Operation::Delete(it)) => (Method::Delete, &*it.key),
                Some(Operation::Range(it)) => (Method::Range, &*it.key),
                _ => (Method::Txn, &[][..]),
            };
            // Our own API sends a put as a transaction.
            match (txn.compare.first(), all.next()) {
                (None, None) => (method, key),
                (compare, _) => (Method::Txn, compare.map_or(key, |it| &it.key)),
            }
        }
        Change::Grant(_) => (Method::Grant, &[]),
        Change::Revoke(_) => (Method::Revoke, &[]),
        Change::Compact(_) => (Method::Compact, &[]),
        _ => (Method::Alarm, &[]),
    }
}

fn txn_in(change: &Change) -> Option<&TxnRequest> {
    match change {
        Change::Txn(txn) => Some(txn),
        Change::Once(once) => txn_in(once.change.as_ref()?),
        _ => None,
    }
}

fn deletes_range(change: &Change) -> bool {
    fn in_txn(txn: &TxnRequest) -> bool {
        let mut operations = txn.success.iter().chain(&txn.failure);
        operations.any(|it| match &it.request {
            Some(Operation::Delete(delete)) => !delete.range_end.is_empty(),
            Some(Operation::Txn(nested)) => in_txn(nested),
            _ => false,
        })
    }
    match change {
        Change::Delete(delete) => !delete.range_end.is_empty(),
        _ => txn_in(change).is_some_and(in_txn),
    }
}

/// Whether all operations of `txn` are ranges. Such a transaction is not written to the log.
pub fn is_read_only(txn: &TxnRequest) -> bool {
    let reads = |operation: &RequestOp| matches!(operation.request, Some(Operation::Range(_)));
    txn.success.iter().chain(&txn.failure).all(reads)
}

/// Whether `txn` has at least one operation, and all its operations are serializable reads. Unlike
/// etcd, dui does not treat a transaction without operations as serializable. Such a transaction
/// asks whether its conditions are true now, so it must not run on a stale copy.
fn is_serializable(txn: &TxnRequest) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure).peekable();
    operations.peek().is_some()
        && operations
            .all(|it| matches!(&it.request, Some(Operation::Range(range)) if range.serializable))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_needs_no_leader_if_it_has_only_serializable_reads() {
        let read = |serializable| RequestOp {
            request: Some(Operation::Range(RangeRequest {
                serializable,
                ..RangeRequest::default()
            })),
        };
        let txn = |success, failure| TxnRequest {
            success,
            failure,
            ..TxnRequest::default()
        };
        assert!(is_serializable(&txn(vec![read(true)], vec![read(true)])));
        assert!(!is_serializable(&txn(vec![read(true)], vec![read(false)])));
        assert!(!is_serializable(&txn(Vec::new(), Vec::new())));
    }
}
