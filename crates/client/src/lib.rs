//! The Rust client of a node's HTTP API, and the JSON types that server and client
//! share.
//!
//! ```no_run
//! # async fn example() -> Result<(), dui_client::Error> {
//! let client = dui_client::Client::new("http://127.0.0.1:7777")?;
//! for member in client.members(&[]).await? {
//!     println!("{} {}", member.name, member.state);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! The server sends exactly these types. The OpenAPI document at `/openapi.json` is generated from
//! these types, so clients in other languages use the same names. Later versions only add fields. A
//! client ignores fields that it does not know.
//!
//! With the default feature `tls`, a client can use nodes at `https://` addresses; see
//! `Client::with_ca`. The client reports retries and lost locks as `tracing` events, whose targets
//! begin with `dui_client`.

mod access;
mod address;
mod batch_queue;
mod batching;
mod binary;
mod call;
mod client;
mod clock;
mod connect;
mod connecting;
mod consistent;
mod consistent_entry;
mod consistent_follow;
mod discovery;
mod doctor;
mod endpoint;
mod entering;
mod entry;
mod environment;
mod error;
mod event_stream;
mod follow;
mod gateway;
mod health;
#[doc(hidden)]
pub mod history;
#[doc(hidden)]
pub mod holdings;
mod instance;
#[doc(hidden)]
pub mod job;
mod keeper;
mod keepers;
mod kept_instance;
mod kept_lease;
mod key_page;
mod keys;
mod lag;
mod lane;
mod leader;
mod lease;
mod lock;
mod lock_queue;
mod manager;
mod member;
mod mirror;
mod mirrored_entries;
mod path;
mod problem;
mod query;
mod recover;
mod relay;
mod release;
mod request_id;
mod retry;
mod rights;
#[doc(hidden)]
pub mod room;
#[doc(hidden)]
pub mod runs;
mod schedule;
mod sending;
mod services;
mod services_follow;
mod shared;
mod sse;
mod status;
mod subject;
#[doc(hidden)]
pub mod tie;
mod time;
mod timeline;
mod token;
mod top;
#[cfg(feature = "tls")]
mod trust;
mod txn;
mod update;
mod upload;
mod user_event;
#[cfg(feature = "tls")]
mod verifier;
mod view;
mod waiter;
mod watch;
mod watch_event;
mod work;

pub use access::{
    ApiToken, Expulsion, HostList, Invitation, InvitationList, JoinedHost, NewInvitation, NewToken,
    Protection, Rollout, TokenList,
};
pub use binary::{Binary, EntryValue, Payload};
pub use client::{Client, Probe, TIMEOUT};
pub use consistent::{ConsistentEntries, ConsistentOptions, ReadOptions};
pub use consistent_entry::{
    ConsistentChange, ConsistentEntry, ConsistentList, ConsistentWritten, Revision, VersionList,
};
pub use consistent_follow::{ConsistentFollow, RevisionsFollow};
pub use discovery::{Discovery, ProviderInfo, ProviderState};
pub use doctor::{Check, CheckState, Diagnosis, Finding};
pub use endpoint::{Endpoint, EndpointList};
pub use entry::{
    Batch, BatchResult, BatchResults, ChangeKind, Entry, EntryList, Operation, OperationKind,
    SharedChange, Written,
};
#[doc(hidden)]
pub use environment::with_port;
pub use error::Error;
pub use follow::Follow;
pub use gateway::Messages;
pub use health::{Health, HealthCondition, HealthReport, StoreUse};
pub use instance::{Instance, InstanceCheck, InstanceList, Registration, ServiceCheck};
pub use kept_instance::KeptInstance;
pub use kept_lease::KeptLease;
pub use key_page::{KeyCount, KeyPage, KeyQuery};
pub use keys::{
    AllKeys, KeyList, KeyUse, ManagersKeyList, ManagersKeyUse, MemberKeys, MemberManagersKeys,
};
pub use lag::{LagList, ManagerLag};
pub use lane::{Lane, Prepared};
pub use leader::{Leader, LeaderState};
pub use lease::{Lease, LeaseDetails, LeaseList};
pub use lock::{Leadership, Lock, LockOptions, Observe};
pub use lock_queue::{ElectionList, HeldLock, LockList, LockPlace, LockQueue};
pub use manager::{Manager, ManagerList, Part};
pub use member::{
    Forgotten, LeaveOutcome, Member, MemberList, MemberState, Role, SelfInfo, UnknownState, Why,
    WhyEntry,
};
pub use mirror::Mirror;
pub use mirrored_entries::Snapshot;
pub use problem::{Code, Problem};
pub use query::{
    AskedQuery, ClusterStatus, NextQuery, QueryAnswer, QueryOptions, QueryResult, SilentMember,
};
pub use recover::{
    Abandoned, BackupPieces, GivenUp, Recovered, RecoveredCluster, SharedChoice, UnknownChoice,
};
pub use rights::{KeyRange, Rights};
pub use services::{HeldInstance, ServiceQuery};
pub use services_follow::ServicesFollow;
pub use shared::{Ack, Entries, WriteOptions};
pub use status::{DiskUse, MemberCounts, NodeStatus, SharedUse};
#[doc(hidden)]
pub use subject::{common_name, last_common_name};
pub use time::{parse_duration, rfc3339};
pub use timeline::{Timeline, TimelineEvent};
pub use top::{ClientUse, PrefixUse, Top};
pub use txn::{Compare, Comparison, Txn, TxnOperation, TxnOperationResult, TxnResult};
pub use update::Update;
pub use user_event::{EventList, UserEvent};
pub use view::{View, ViewList, ViewMember};
pub use watch::{EventFilter, Watch, WatchFilter, Watched};
pub use watch_event::WatchEvent;
#[doc(hidden)]
pub use work::{host, who};

/// The former name of [`RecoveredCluster`].
#[doc(hidden)]
pub type Refounded = RecoveredCluster;
