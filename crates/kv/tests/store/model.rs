//! Model: a simple store that has a full copy of the state for each revision.

use std::collections::BTreeMap;

use dui_kv::{
    Body, Change, Compare, CompareResult, CompareTarget, DeleteRangeRequest, Error, KeyValue,
    Operand, Operation, PutRequest, RangeRequest, Record, RequestOp, SortOrder, SortTarget,
    TxnRequest,
};

/// A version of a key. If the key does not exist, all fields are 0 or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Version {
    created: i64,
    changed: i64,
    version: i64,
    value: Vec<u8>,
    lease: i64,
}

pub(crate) type Pair = (Vec<u8>, Version);
type State = BTreeMap<Vec<u8>, Version>;

/// A change of a key. `new` is `None` if the key was deleted.
#[derive(Clone, Debug)]
pub(crate) struct Changed {
    pub(crate) revision: i64,
    pub(crate) key: Vec<u8>,
    pub(crate) new: Option<Version>,
    /// The version at the end of the previous revision.
    pub(crate) old: Option<Version>,
}

impl Changed {
    /// The new version as the store reports it.
    pub(crate) fn pair(&self) -> Pair {
        let deleted = Version {
            changed: self.revision,
            ..Version::default()
        };
        (self.key.clone(), self.new.clone().unwrap_or(deleted))
    }
}

pub(crate) fn pair(record: &Record) -> Pair {
    let KeyValue {
        key,
        create_revision,
        mod_revision,
        version,
        value,
        lease,
    } = record.fields();
    let new = Version {
        created: create_revision,
        changed: mod_revision,
        version,
        value: value.into(),
        lease,
    };
    (key.into(), new)
}

/// A response as plain data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    Put(Option<Pair>),
    Range(Vec<Pair>, bool, usize),
    Delete(usize, Vec<Pair>),
    Txn(bool, Vec<(i64, Answer)>),
    /// The times to live of several leases.
    Leases(Vec<i64>),
}

impl Answer {
    pub(crate) fn of(body: &Body) -> Self {
        let pairs = |records: &[Record]| records.iter().map(pair).collect();
        match body {
            Body::Done | Body::Alarms(_) => Answer::Done,
            Body::Put { prev_kv } => Answer::Put(prev_kv.as_ref().map(pair)),
            Body::Range(range) => Answer::Range(pairs(&range.kvs), range.more, range.count),
            Body::Delete { deleted, prev_kvs } => Answer::Delete(*deleted, pairs(prev_kvs)),
            Body::Txn {
                succeeded,
                responses,
            } => {
                let responses = responses.iter();
                let responses = responses.map(|one| (one.revision, Answer::of(&one.body)));
                Answer::Txn(*succeeded, responses.collect())
            }
            Body::Lease(lease) => Answer::Leases(vec![lease.ttl]),
            Body::Leases(leases) => Answer::Leases(leases.iter().map(|lease| lease.ttl).collect()),
            Body::Repeated(_) => unreachable!("no step has the id of another"),
        }
    }
}

/// The simple store.
#[derive(Clone, Debug)]
pub(crate) struct Model {
    /// The state after each revision. The index in this vector is the revision, starting at 0.
    states: Vec<State>,
    pub(crate) changes: Vec<Changed>,
    pub(crate) compacted: i64,
    /// For each lease: its time to live in seconds, and its expiry time in ms.
    leases: BTreeMap<i64, (i64, u64)>,
    now_ms: u64,
}

impl Default for Model {
    fn default() -> Self {
        Self {
            states: vec![State::new(), State::new()],
            changes: Vec::new(),
            compacted: -1,
            leases: BTreeMap::new(),
            now_ms: 0,
        }
    }
}

impl Model {
    pub(crate) fn revision(&self) -> i64 {
        self.states.len() as i64 - 1
    }

    pub(crate) fn range(&self, request: &RangeRequest) -> Result<(i64, Answer), Error> {
        self.check_revision(request.revision)?;
        Ok((self.revision(), self.begin().range(request)))
    }

    pub(crate) fn apply(&mut self, now_ms: u64, change: &Change) -> Result<(i64, Answer), Error> {
        self.now_ms = self.now_ms.max(now_ms);
        let answer = match change {
            Change::Put(put) => {
                self.check_put(put)?;
                self.write(|txn| txn.put(put))
            }
            Change::Delete(delete) => self.write(|txn| txn.delete(delete)),
            Change::Txn(request) => {
                self.check_txn(request)?;
                self.write(|txn| txn.run(request))
            }
            Change::Compact(compact) => {
                if compact.revision <= self.compacted {
                    return Err(Error::Compacted);
                }
                if compact.revision > self.revision() {
                    return Err(Error::FutureRevision);
                }
                self.compacted = compact.revision;
                Answer::Done
            }
            Change::Grant(grant) => {
                if grant.id == 0 {
                    return Err(Error::LeaseNotFound);
                }
                if self.leases.contains_key(&grant.id) {
                    return Err(Error::LeaseExists);
                }
                let ttl = grant.ttl.max(2);
                self.leases.insert(grant.id, (ttl, 0));
                Answer::Leases(vec![self.renew(grant.id)])
            }
            Change::Revoke(revoke) => {
                if !self.leases.contains_key(&revoke.id) {
                    return Err(Error::LeaseNotFound);
                }
                self.revoke(revoke.id);
                Answer::Done
            }
            Change::KeepAlive(leases) => {
                let mut renewed = Vec::new();
                for id in &leases.ids {
                    let exists = self.leases.contains_key(id);
                    renewed.push(if exists { self.renew(*id) } else { 0 });
                }
                Answer::Leases(renewed)
            }
            Change::Expire(leases) => {
                for id in &leases.ids {
                    if self.is_over(*id) {
                        self.revoke(*id);
                    }
                }
                Answer::Done
            }
            _ => Answer::Done,
        };
        Ok((self.revision(), answer))
    }

    /// Whether a lease has expired, or does not exist.
    fn is_over(&self, id: i64) -> bool {
        let lease = self.leases.get(&id);
        lease.is_none_or(|(_, end_ms)| *end_ms <= self.now_ms)
    }

    /// Resets a lease to its full time to live, and returns that time to live.
    fn renew(&mut self, id: i64) -> i64 {
        let (ttl, end_ms) = self.leases.get_mut(&id).unwrap();
        *end_ms = self.now_ms + *ttl as u64 * 1_000;
        *ttl
    }

    fn revoke(&mut self, id: i64) {
        self.leases.remove(&id);
        self.write(|txn| {
            let keys = txn.state.iter().filter(|(_, version)| version.lease == id);
            let keys: Vec<_> = keys.map(|(key, _)| key.clone()).collect();
            for key in keys {
                txn.delete_key(&key);
            }
        });
    }

    fn begin(&self) -> Txn<'_> {
        Txn {
            states: &self.states,
            state: self.states[self.states.len() - 1].clone(),
            changes: Vec::new(),
        }
    }

    fn write<T>(&mut self, work: impl FnOnce(&mut Txn<'_>) -> T) -> T {
        let mut txn = self.begin();
        let result = work(&mut txn);
        let Txn { state, changes, .. } = txn;
        if !changes.is_empty() {
            self.states.push(state);
            self.changes.extend(changes);
        }
        result
    }

    fn check_revision(&self, revision: i64) -> Result<(), Error> {
        match revision {
            ..=0 => Ok(()),
            revision if revision > self.revision() => Err(Error::FutureRevision),
            revision if revision < self.compacted => Err(Error::Compacted),
            _ => Ok(()),
        }
    }

    fn check_put(&self, put: &PutRequest) -> Result<(), Error> {
        let exists = self.states[self.states.len() - 1].contains_key(&put.key);
        if put.lease != 0 && !self.leases.contains_key(&put.lease) {
            Err(Error::LeaseNotFound)
        } else if (put.ignore_value || put.ignore_lease) && !exists {
            Err(Error::KeyNotFound)
        } else {
            Ok(())
        }
    }

    fn check_txn(&self, txn: &TxnRequest) -> Result<(), Error> {
        let operations = self.chosen(txn);
        for operation in &operations {
            if let Operation::Put(put) = operation {
                let without_lease = PutRequest {
                    lease: 0,
                    ..put.clone()
                };
                self.check_put(&without_lease).and(self.check_put(put))?;
            }
        }
        for operation in &operations {
            if let Operation::Range(range) = operation {
                self.check_revision(range.revision)?;
            }
        }
        Ok(())
    }

    /// The operations that will run.
    fn chosen(&self, txn: &TxnRequest) -> Vec<Operation> {
        let mut all = Vec::new();
        for operation in self.begin().branch(txn) {
            match &operation.request {
                Some(Operation::Txn(nested)) => all.extend(self.chosen(nested)),
                other => all.extend(other.clone()),
            }
        }
        all
    }
}

/// A transaction that is not finished yet.
struct Txn<'a> {
    states: &'a [State],
    state: State,
    changes: Vec<Changed>,
}

impl Txn<'_> {
    fn revision(&self) -> i64 {
        self.states.len() as i64 - i64::from(self.changes.is_empty())
    }

    fn before(&self) -> &State {
        &self.states[self.states.len() - 1]
    }

    fn range(&self, request: &RangeRequest) -> Answer {
        let state = match request.revision {
            ..=0 => &self.state,
            revision => &self.states[revision as usize],
        };
        let mut kvs = pairs(state, &request.key, &request.range_end);
        let count = kvs.len();
        if request.count_only {
            return Answer::Range(Vec::new(), false, count);
        }
        let is_within = |revision: i64, min: i64, max: i64| {
            (min == 0 || revision >= min) && (max == 0 || revision <= max)
        };
        kvs.retain(|(_, kv)| {
            let (min, max) = (request.min_mod_revision, request.max_mod_revision);
            let (first, last) = (request.min_create_revision, request.max_create_revision);
            is_within(kv.changed, min, max) && is_within(kv.created, first, last)
        });
        kvs.sort_by(|(one_key, one), (other_key, other)| {
            let ordering = match request.sort_target() {
                SortTarget::Key => one_key.cmp(other_key),
                SortTarget::Version => one.version.cmp(&other.version),
                SortTarget::Create => one.created.cmp(&other.created),
                SortTarget::Mod => one.changed.cmp(&other.changed),
                SortTarget::Value => one.value.cmp(&other.value),
            };
            match request.sort_order() {
                SortOrder::Descend => ordering.reverse(),
                _ => ordering,
            }
        });
        let limit = request.limit as usize;
        let more = limit > 0 && kvs.len() > limit;
        if more {
            kvs.truncate(limit);
        }
        Answer::Range(kvs, more, count)
    }

    fn put(&mut self, put: &PutRequest) -> Answer {
        let old = self.state.get(&put.key).cloned();
        let kept = old.clone().unwrap_or_default();
        let revision = self.states.len() as i64;
        let new = Version {
            created: old.as_ref().map_or(revision, |old| old.created),
            changed: revision,
            version: kept.version + 1,
            value: if put.ignore_value {
                kept.value
            } else {
                put.value.clone()
            },
            lease: if put.ignore_lease {
                kept.lease
            } else {
                put.lease
            },
        };
        self.state.insert(put.key.clone(), new.clone());
        self.note(&put.key, Some(new));
        let old = old.filter(|_| put.prev_kv);
        Answer::Put(old.map(|old| (put.key.clone(), old)))
    }

    fn delete(&mut self, delete: &DeleteRangeRequest) -> Answer {
        let deleted = pairs(&self.state, &delete.key, &delete.range_end);
        for (key, _) in &deleted {
            self.delete_key(key);
        }
        let count = deleted.len();
        Answer::Delete(count, if delete.prev_kv { deleted } else { Vec::new() })
    }

    fn delete_key(&mut self, key: &[u8]) {
        self.state.remove(key);
        self.note(key, None);
    }

    fn note(&mut self, key: &[u8], new: Option<Version>) {
        self.changes.push(Changed {
            revision: self.states.len() as i64,
            key: key.into(),
            new: new.clone(),
            // As in etcd, a key that the transaction has deleted and created again has no past.
            old: self
                .before()
                .get(key)
                .cloned()
                .filter(|_| new.as_ref().is_none_or(|it| it.version > 1)),
        });
    }

    fn run(&mut self, txn: &TxnRequest) -> Answer {
        let mut responses = Vec::new();
        for operation in self.branch(txn) {
            let answer = match &operation.request {
                Some(Operation::Range(range)) => self.range(range),
                Some(Operation::Put(put)) => self.put(put),
                Some(Operation::Delete(delete)) => self.delete(delete),
                Some(Operation::Txn(nested)) => self.run(nested),
                None => Answer::Done,
            };
            responses.push((self.revision(), answer));
        }
        Answer::Txn(self.holds(txn), responses)
    }

    fn branch<'t>(&self, txn: &'t TxnRequest) -> &'t [RequestOp] {
        if self.holds(txn) {
            &txn.success
        } else {
            &txn.failure
        }
    }

    /// Evaluates the conditions on the state before the transaction.
    fn holds(&self, txn: &TxnRequest) -> bool {
        txn.compare.iter().all(|compare| {
            let kvs = pairs(self.before(), &compare.key, &compare.range_end);
            if kvs.is_empty() {
                let has_value = compare.target() == CompareTarget::Value;
                return !has_value && meets(&Version::default(), compare);
            }
            kvs.iter().all(|(_, kv)| meets(kv, compare))
        })
    }
}

fn meets(kv: &Version, compare: &Compare) -> bool {
    let ordering = match compare.operand.as_ref().unwrap() {
        Operand::Version(operand) => kv.version.cmp(operand),
        Operand::CreateRevision(operand) => kv.created.cmp(operand),
        Operand::ModRevision(operand) => kv.changed.cmp(operand),
        Operand::Value(operand) => kv.value.cmp(operand),
        Operand::Lease(operand) => kv.lease.cmp(operand),
    };
    match compare.result() {
        CompareResult::Equal => ordering.is_eq(),
        CompareResult::Greater => ordering.is_gt(),
        CompareResult::Less => ordering.is_lt(),
        CompareResult::NotEqual => ordering.is_ne(),
    }
}

pub(crate) fn contains(key: &[u8], range_end: &[u8], sought: &[u8]) -> bool {
    match range_end {
        [] => sought == key,
        [0] => sought >= key,
        end => sought >= key && sought < end,
    }
}

fn pairs(state: &State, key: &[u8], range_end: &[u8]) -> Vec<Pair> {
    let all = state
        .iter()
        .filter(|(sought, _)| contains(key, range_end, sought));
    all.map(|(key, version)| (key.clone(), version.clone()))
        .collect()
}
