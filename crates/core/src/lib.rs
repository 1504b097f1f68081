//! The sans-IO core of dui: membership, gossip, discovery and shared entries.
//!
//! The core reads no clock, opens no socket, starts no thread, and does not ask the system for
//! randomness. The code around the core is called the *shell*. The shell passes each input,
//! together with the current time, to [`Peer::handle`]. Then the shell calls [`Peer::poll_output`]
//! until there are no more outputs, and executes each output:
//!
//! ```text
//!   datagram, stream frame, ─▶ Peer::handle(now, Input) ─▶ Send, Beacon, Stream…
//!   refusal, timeout, thaw                                 Persist, Event, WakeAt
//! ```
//!
//! The node (`dui-node`) and the simulator use the same [`Peer`].
//!
//! Each module depends only on modules that come earlier in this list: `bugs`, `clock`,
//! `id`, `rate`, `managers_key`, `wire`, `rotation`, `seal`, `reconcile`, `entry`, `tuning`, `types`,
//! `diagnosis`. The next four are `membership`, `gossip`, `discovery` and `entries`,
//! which never import one another. `peer` is the last module, and combines these four.

mod bugs;
pub mod clock;
pub mod diagnosis;
mod discovery;
mod entries;
pub mod entry;
mod gossip;
pub mod id;
pub mod keyring;
pub mod managers_key;
mod membership;
#[doc(hidden)]
pub mod mutex;
pub mod peer;
mod rate;
pub mod reconcile;
pub mod rotation;
pub mod seal;
mod tuning;
mod types;
pub mod wire;

#[cfg(feature = "bugs")]
pub use bugs::Bug;
pub use clock::{Mono, Now, Timestamp};
pub use entry::{
    Acks, BadEntry, Change, Entry, EntryKey, KeyProblem, Kind, Lost, NotParted, PendingWrite,
    SharedChoice, SharedConfig, SharedInfo, Ticket, Version, Wanted, Write, WriteError, Written,
};
pub use id::{ClusterName, Incarnation, MessageCounter, NameError, NodeId, NodeName, RunId};
pub use keyring::{Key, KeyError, KeyFingerprint, Keyring};
pub use managers_key::{ManagersKeyError, ManagersKeys};
pub use peer::{
    Config, Counters, DiscoveryInfo, Dropped, EXAMINATION_LASTS, EXAMINED_MAX, EndOfStream, Event,
    ExamineAlso, Fatal, ForgetError, ForgetReason, Histogram, Holdings, Input, Known,
    LEADER_NUMBER_MAX, LeaderNews, Member, MemberState, Output, Peer, ProviderInfo, PublishError,
    Record, Refusal, Role, SelfInfo, StateCounts, StreamId, Timer, UNREACHABLE_REMEDY, Unsigned,
    UserEvent, Why, WhyEntry,
};
pub use seal::Stranger;
pub use tuning::Tuning;
