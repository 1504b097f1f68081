//! A dui node for use in other programs: the I/O around [`dui_core::Peer`].
//!
//! New programs use the crate `dui`. What this crate has released keeps working.
//!
//! The core makes all decisions. This crate adds the sockets, the discovery providers, the timers
//! and the data directory. In each node, one task owns all these resources. A [`Handle`] sends
//! requests to this task. Nothing is global, so a process can run any number of nodes. This crate
//! installs no signal handlers. The embedding program handles signals itself.
//!
//! ```
//! use dui_node::{Node, Options};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let node = Node::start(Options::default()).await?;
//! let cluster = node.handle();
//! for member in cluster.members().await? {
//!     println!("{} is {}", member.name, member.state.as_str());
//! }
//! cluster.leave().await?;
//! node.stop().await;
//! # Ok(())
//! # }
//! ```

mod clock;
pub mod consistent;
mod discovery;
mod doctor;
mod entries;
mod error;
mod event_loop;
mod handle;
pub mod health;
mod history;
mod host;
mod identity;
mod kit;
mod location;
mod managers;
mod node;
mod options;
mod own;
mod query;
mod resolve;
mod rpc;
pub mod service;
mod shared;
mod sleepers;
mod storage;
mod streams;
mod tasks;
mod timeline;
mod timings;

pub use clock::boot as boot_id;
pub use discovery::ProviderState;
pub use doctor::examine_here;
pub use dui_core as core;
pub use dui_disk::{FILES_REMEDY, SPARE_BYTES, is_out_of_files, limited};
pub use dui_flow::budget::{Account, Budget, BudgetFull};
pub use dui_flow::buffer::Buffer;
pub use dui_flow::client_shares::{Consumer, Full, Shares};
pub use dui_flow::connections::{Admission, Admitted, Bounds};
pub use dui_flow::descriptors::{Descriptors, raise_file_limit};
pub use dui_flow::memory_lane::Claim;
pub use dui_flow::pace::Pace;
#[doc(hidden)]
pub use dui_flow::priority::Priority;
#[doc(hidden)]
pub use dui_flow::turns::{Turn, Turns};
pub use dui_kv as kv;
pub use dui_managers as consensus;
pub use error::StartError;
pub use event_loop::core_handle::HandleError;
pub use event_loop::leave::LeaveOutcome;
pub use handle::{Handle, SharedEntry, SharedPage, Status};
pub use history::{EventStream, NodeEvent, Sequenced};
pub use host::holder::Holder;
pub use host::host_ip::HostIp;
pub use host::interfaces::own_addresses;
pub use host::place::{NoPlace, Place};
pub use host::ports::bind_tcp;
#[doc(hidden)]
pub use host::ports::unless_looped;
pub use location::Location;
pub use managers::{GroupInfo, LeaderState, LeaderStatus, NotDone, Recovered, Views};
#[doc(hidden)]
pub use node::Launch;
pub use node::Node;
pub use options::{Host, Options, PeerPlace, PlaceError, Port, Provider};
pub use own::managers_keys::MemberManagersKeys;
pub use own::tags::{TAGS_MAX, TagError, Tags, check_tags};
pub use query::{Answer, NoAnswer, QUERY_BYTES_MAX, QUERY_TIME_MAX, Queries, Query};
pub use resolve::addresses_of;
pub use shared::{SharedWrite, WriteFailure, WriteResult};
pub use storage::StorageError;
#[doc(hidden)]
pub use storage::small_files::Reserved;
pub use storage::small_files::SmallFiles;
pub use timeline::TimelineEvent;
pub use timings::Timings;
