//! Request: the requests of clients, and the commands that a leader writes to the log.
//!
//! The messages are the same as in etcd's API, and have the same field numbers. So the log
//! stores a request in the same encoding that the client sent. A [`Command`] also contains
//! the leader's timestamp, because managers must not read a clock when they apply a
//! command.

use std::fmt;
use std::str::FromStr;

use prost::{Enumeration, Message, Oneof};

/// If this version of dui does not know a kind of change, it prints this name in log messages.
const UNKNOWN: &str = "unknown";

/// A record of the log.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Command {
    /// The leader's time, from [`Clock`](crate::Clock), in ms.
    #[prost(uint64, tag = "1")]
    pub now_ms: u64,
    /// The change. `None` if this kind of change is unknown, because a newer version of dui wrote
    /// it.
    #[prost(oneof = "Change", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14")]
    pub change: Option<Change>,
}

impl Command {
    /// Whether the command only renews leases. Such a command does not change any key.
    pub fn is_renewal(&self) -> bool {
        matches!(self.change, Some(Change::KeepAlive(_)))
    }
}

/// A change that all managers apply.
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Change {
    /// Writes a key.
    #[prost(message, tag = "2")]
    Put(PutRequest),
    /// Deletes keys.
    #[prost(message, tag = "3")]
    Delete(DeleteRangeRequest),
    /// Several operations in one revision.
    #[prost(message, tag = "4")]
    Txn(TxnRequest),
    /// Compacts old revisions.
    #[prost(message, tag = "5")]
    Compact(CompactionRequest),
    /// Creates a lease.
    #[prost(message, tag = "6")]
    Grant(LeaseGrantRequest),
    /// Revokes a lease, and deletes its keys.
    #[prost(message, tag = "7")]
    Revoke(LeaseRevokeRequest),
    /// Resets these leases to their full time to live.
    #[prost(message, tag = "8")]
    KeepAlive(LeaseIds),
    /// Removes each listed lease if it has expired. See [`Store::due`](crate::Store::due).
    #[prost(message, tag = "9")]
    Expire(LeaseIds),
    /// Frees the memory of compacted changes. The value is the largest number of changes to visit.
    /// See [`Store::due`](crate::Store::due).
    #[prost(uint64, tag = "10")]
    Sweep(u64),
    /// Changes the settings.
    #[prost(message, tag = "11")]
    Configure(Settings),
    /// Sets or clears the quota alarm. The leader sets it when it refuses a write for lack of
    /// space.
    #[prost(bool, tag = "12")]
    Full(bool),
    /// A change that is applied at most once, even if the client sends it again.
    #[prost(message, tag = "13")]
    Once(Box<Once>),
    /// Sets or clears an alarm.
    #[prost(message, tag = "14")]
    Alarm(AlarmRequest),
}

/// A change, with the id of its request.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Once {
    /// The id of the request.
    #[prost(message, required, tag = "1")]
    pub id: RequestId,
    /// The change.
    #[prost(oneof = "Change", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14")]
    pub change: Option<Change>,
}

/// A request id, which lets a client retry the request safely.
///
/// As a string, the id consists of `series` (16 hexadecimal digits), a dash, and `number`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct RequestId {
    /// A random number that identifies a series of requests. A client has at most one
    /// pending request in each series.
    #[prost(fixed64, tag = "1")]
    pub series: u64,
    /// A number that grows with each request of this series.
    #[prost(uint64, tag = "2")]
    pub number: u64,
}

/// Settings that all managers share.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Settings {
    /// The limit for the size of all keys and values with their history, in bytes. 0 selects the
    /// default, which is 2 GiB.
    #[prost(uint64, tag = "1")]
    pub quota_bytes: u64,
    /// If this is true, only a client can clear the quota alarm. By default, the store
    /// clears the alarm when it has free space again.
    #[prost(bool, tag = "2")]
    pub is_alarm_manual: bool,
}

/// The ids of several leases.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseIds {
    /// The ids.
    #[prost(int64, repeated, tag = "1")]
    pub ids: Vec<i64>,
}

/// Reads keys.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RangeRequest {
    /// The first key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The end of the range. If it is empty, only `key` is read. If it is a
    /// zero byte, all keys from `key` on are read. Any other value is the first
    /// key after the range.
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    /// The largest number of keys in the response. 0 means no limit.
    #[prost(int64, tag = "3")]
    pub limit: i64,
    /// The revision at which the keys are read. 0 means the newest revision.
    #[prost(int64, tag = "4")]
    pub revision: i64,
    /// The order of the keys in the response.
    #[prost(enumeration = "SortOrder", tag = "5")]
    pub sort_order: i32,
    /// The field to sort by.
    #[prost(enumeration = "SortTarget", tag = "6")]
    pub sort_target: i32,
    /// Whether any manager is allowed to answer from its own copy of the store, which can be stale.
    #[prost(bool, tag = "7")]
    pub serializable: bool,
    /// Whether the response has only the keys, without their values.
    #[prost(bool, tag = "8")]
    pub keys_only: bool,
    /// Whether the response has only the number of keys.
    #[prost(bool, tag = "9")]
    pub count_only: bool,
    /// Omits keys whose last change was before this revision. 0 disables this filter.
    #[prost(int64, tag = "10")]
    pub min_mod_revision: i64,
    /// Omits keys whose last change was after this revision. 0 disables this filter.
    #[prost(int64, tag = "11")]
    pub max_mod_revision: i64,
    /// Omits keys that were created before this revision. 0 disables this filter.
    #[prost(int64, tag = "12")]
    pub min_create_revision: i64,
    /// Omits keys that were created after this revision. 0 disables this filter.
    #[prost(int64, tag = "13")]
    pub max_create_revision: i64,
}

/// The order of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Enumeration)]
#[repr(i32)]
pub enum SortOrder {
    /// The default order, which is ascending. `sort_target` selects the field to sort by. The
    /// default field is the key.
    None = 0,
    /// The lowest first.
    Ascend = 1,
    /// The highest first.
    Descend = 2,
}

/// The field that a response is sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Enumeration)]
#[repr(i32)]
pub enum SortTarget {
    /// The key.
    Key = 0,
    /// The version.
    Version = 1,
    /// The revision at which the key was created.
    Create = 2,
    /// The revision at which the key was last changed.
    Mod = 3,
    /// The value.
    Value = 4,
}

/// Writes a key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PutRequest {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The value.
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
    /// The lease of the key. The key is deleted when this lease expires or is revoked. 0
    /// means no lease.
    #[prost(int64, tag = "3")]
    pub lease: i64,
    /// Whether the response contains the previous version of the key.
    #[prost(bool, tag = "4")]
    pub prev_kv: bool,
    /// Whether the key keeps its old value.
    #[prost(bool, tag = "5")]
    pub ignore_value: bool,
    /// Whether the key keeps its old lease.
    #[prost(bool, tag = "6")]
    pub ignore_lease: bool,
}

/// Deletes keys.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DeleteRangeRequest {
    /// The first key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The end of the range, as in [`RangeRequest`].
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    /// Whether the response has the deleted versions.
    #[prost(bool, tag = "3")]
    pub prev_kv: bool,
}

/// An operation of a transaction.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RequestOp {
    /// The operation.
    #[prost(oneof = "Operation", tags = "1, 2, 3, 4")]
    pub request: Option<Operation>,
}

/// The kinds of operations.
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Operation {
    /// Reads keys.
    #[prost(message, tag = "1")]
    Range(RangeRequest),
    /// Writes a key.
    #[prost(message, tag = "2")]
    Put(PutRequest),
    /// Deletes keys.
    #[prost(message, tag = "3")]
    Delete(DeleteRangeRequest),
    /// Several operations.
    #[prost(message, tag = "4")]
    Txn(TxnRequest),
}

/// A condition of a transaction. It must hold for every key in its range.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Compare {
    /// How the field of a key is compared with the operand.
    #[prost(enumeration = "CompareResult", tag = "1")]
    pub result: i32,
    /// The field that is compared.
    #[prost(enumeration = "CompareTarget", tag = "2")]
    pub target: i32,
    /// The first key.
    #[prost(bytes = "vec", tag = "3")]
    pub key: Vec<u8>,
    /// The value to compare the field with.
    #[prost(oneof = "Operand", tags = "4, 5, 6, 7, 8")]
    pub operand: Option<Operand>,
    /// The end of the range, as in [`RangeRequest`].
    #[prost(bytes = "vec", tag = "64")]
    pub range_end: Vec<u8>,
}

/// How the field of a key is compared with the operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Enumeration)]
#[repr(i32)]
pub enum CompareResult {
    /// The field is equal to the operand.
    Equal = 0,
    /// The field is greater than the operand.
    Greater = 1,
    /// The field is less than the operand.
    Less = 2,
    /// The field differs from the operand.
    NotEqual = 3,
}

/// The field of a key that a condition compares. If the key does not exist, all its numeric
/// fields count as 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Enumeration)]
#[repr(i32)]
pub enum CompareTarget {
    /// The version.
    Version = 0,
    /// The revision at which the key was created.
    Create = 1,
    /// The revision at which the key was last changed.
    Mod = 2,
    /// The value. If the key does not exist, the condition does not hold.
    Value = 3,
    /// The lease.
    Lease = 4,
}

/// The operand of a condition. A field of the key is compared with this value.
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Operand {
    /// A version.
    #[prost(int64, tag = "4")]
    Version(i64),
    /// The revision at which a key was created.
    #[prost(int64, tag = "5")]
    CreateRevision(i64),
    /// The revision at which a key was last changed.
    #[prost(int64, tag = "6")]
    ModRevision(i64),
    /// A value.
    #[prost(bytes = "vec", tag = "7")]
    Value(Vec<u8>),
    /// A lease.
    #[prost(int64, tag = "8")]
    Lease(i64),
}

/// A transaction: several operations that are applied atomically, in one revision. The conditions
/// decide which operations run.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TxnRequest {
    /// The conditions. They are always evaluated on the state before the outermost
    /// transaction began.
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    /// The operations that run if all conditions hold.
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<RequestOp>,
    /// The operations that run if at least one condition does not hold.
    #[prost(message, repeated, tag = "3")]
    pub failure: Vec<RequestOp>,
}

/// Compacts all revisions before a given one.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct CompactionRequest {
    /// The first revision that is kept.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Whether the client waits until the memory of the compacted revisions is free. See
    /// [`Store::is_swept`](crate::Store::is_swept).
    #[prost(bool, tag = "2")]
    pub physical: bool,
}

/// Creates a lease.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseGrantRequest {
    /// The time to live, in seconds.
    #[prost(int64, tag = "1")]
    pub ttl: i64,
    /// The id of the lease. If the client sends 0, the node chooses
    /// a random id above 0.
    #[prost(int64, tag = "2")]
    pub id: i64,
}

/// Revokes a lease, and deletes its keys.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseRevokeRequest {
    /// The id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
}

/// Lists, sets or clears alarms.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct AlarmRequest {
    /// Whether to list, set or clear alarms.
    #[prost(enumeration = "AlarmAction", tag = "1")]
    pub action: i32,
    /// The member that the alarm belongs to. 0 means that it belongs to no single member.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The kind of the alarm.
    #[prost(enumeration = "AlarmType", tag = "3")]
    pub alarm: i32,
}

/// An action on alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Enumeration)]
#[repr(i32)]
pub enum AlarmAction {
    /// Lists all alarms that are set.
    Get = 0,
    /// Sets an alarm.
    Activate = 1,
    /// Clears an alarm.
    Deactivate = 2,
}

/// A kind of alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Enumeration)]
#[repr(i32)]
pub enum AlarmType {
    /// All kinds. This value is used only to list alarms.
    None = 0,
    /// The quota is used up.
    NoSpace = 1,
}

/// An alarm that is set. Snapshots store it in this form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct AlarmMember {
    /// The member that the alarm belongs to, as in [`AlarmRequest`].
    #[prost(uint64, tag = "1")]
    pub member_id: u64,
    /// The kind of the alarm.
    #[prost(enumeration = "AlarmType", tag = "2")]
    pub alarm: i32,
}

/// Watches keys.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchCreateRequest {
    /// The first key. If it is empty, the range begins with the lowest key in the store.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The end of the range, as in [`RangeRequest`].
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    /// The first revision to report. 0 means the next revision.
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
    /// Whether the client wants periodic responses with the current revision, even if nothing has
    /// happened.
    #[prost(bool, tag = "4")]
    pub progress_notify: bool,
    /// The kinds of events that the client does not want.
    #[prost(enumeration = "FilterType", repeated, tag = "5")]
    pub filters: Vec<i32>,
    /// Whether each event also has the version before the change.
    #[prost(bool, tag = "6")]
    pub prev_kv: bool,
    /// The watch id that the client requests. 0 means that the node chooses the id.
    #[prost(int64, tag = "7")]
    pub watch_id: i64,
    /// Whether the events of one revision may be split into several responses if one response would
    /// be too large.
    #[prost(bool, tag = "8")]
    pub fragment: bool,
}

/// A kind of event that a client does not want.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Enumeration)]
#[repr(i32)]
pub enum FilterType {
    /// The client does not want events for writes.
    NoPut = 0,
    /// The client does not want events for deletions.
    NoDelete = 1,
}

impl Change {
    /// Adds a request id to this change. If the request is repeated with the same id, the change is
    /// not applied again.
    #[must_use]
    pub fn once(self, id: RequestId) -> Self {
        let change = Some(self);
        Change::Once(Box::new(Once { id, change }))
    }

    fn name(&self) -> &'static str {
        match self {
            Change::Put(_) => "put",
            Change::Delete(_) => "delete",
            Change::Txn(_) => "transaction",
            Change::Compact(_) => "compact",
            Change::Grant(_) => "grant a lease",
            Change::Revoke(_) => "revoke a lease",
            Change::KeepAlive(_) => "keep leases alive",
            Change::Expire(_) => "expire leases",
            Change::Sweep(_) => "sweep",
            Change::Configure(_) => "configure",
            Change::Full(_) | Change::Alarm(_) => "alarm",
            Change::Once(once) => once.change.as_ref().map_or(UNKNOWN, Change::name),
        }
    }
}

/// Formats a command for log messages. The output contains no keys and no values.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.change.as_ref().map_or(UNKNOWN, Change::name))
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.series, self.number)
    }
}

impl FromStr for RequestId {
    type Err = BadRequestId;

    fn from_str(text: &str) -> Result<Self, BadRequestId> {
        let id = text.split_once('-').and_then(|(series, number)| {
            let series = u64::from_str_radix(series, 16).ok()?;
            let number = number.parse().ok()?;
            Some(Self { series, number })
        });
        // Accept only the canonical string form of an id.
        id.filter(|id| id.to_string() == text).ok_or(BadRequestId)
    }
}

/// The string is not a valid request id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the id of a request is 16 random hexadecimal digits, a dash and a number")]
pub struct BadRequestId;
