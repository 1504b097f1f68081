//! The store of dui's consistent entries: the multi-version store of etcd, in memory.
//!
//! [`Store`] is a state machine. The managers' log consists of [`Command`]s, and each manager
//! applies them to its own copy. The store takes the time from the commands, not from a local
//! clock, so all copies stay equal. Read requests, [`Watches`] and [`Snapshot`]s use a clone of the
//! store. A clone is very cheap.
//!
//! Requests, responses and errors have the same encoding as in etcd's API. This crate uses
//! no clock, no socket, no file and no thread.

mod adoption;
mod answers;
mod auth;
mod check;
mod clock;
#[doc(hidden)]
pub mod consul;
mod error;
#[doc(hidden)]
pub mod etcd_file;
#[doc(hidden)]
pub mod history;
mod keys;
#[doc(hidden)]
pub mod kind;
mod leases;
mod length;
mod limits;
mod nesting;
mod query;
mod record;
mod request;
mod response;
#[doc(hidden)]
pub mod roster;
mod sequence;
mod stamp;
mod store;
mod txn;
mod versions;
mod watch;

pub use adoption::{ADOPTED_REVISION_MAX, AdoptedLease, Adoption, Entry};
pub use auth::{
    AUTH_BYTES_MAX, Auth, AuthChange, AuthError, Grant, KeySet, Level, Membership, Permission,
    PermissionType, ROLES_PER_USER_MAX, ROOT, Rights, Role, Span, User,
};
pub use clock::Clock;
pub use error::Error;
pub use keys::{Keys, prefix_range};
pub use limits::{Limits, REQUEST_BYTES_MAX};
pub use nesting::NESTING_MAX;
pub use query::{Answer, Pieces, Query};
pub use record::{KeyValue, Record};
pub use request::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmType, BadRequestId, Change, Command,
    CompactionRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest, FilterType,
    LeaseGrantRequest, LeaseIds, LeaseRevokeRequest, Once, Operand, Operation, PutRequest,
    RangeRequest, RequestId, RequestOp, Settings, SortOrder, SortTarget, TxnRequest,
    WatchCreateRequest,
};
pub use response::{Body, Header, LeaseTtl, Range, Response};
pub use store::{BadSnapshot, Keep, LeaseLeft, Loading, Snapshot, Store};
#[doc(hidden)]
pub use store::{client_limits, room, usage};
pub use versions::{AllVersions, Changes, KvHash};
pub use watch::{Event, Events, Watches};
