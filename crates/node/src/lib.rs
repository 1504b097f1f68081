//! A dui node for use in other programs: the I/O around [`dui_core::Peer`].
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

mod admission;
mod alarm;
mod arrivals;
mod binding;
mod budget;
mod buffer;
mod clock;
pub mod consistent;
mod core_handle;
mod descriptors;
mod discovery;
mod doctor;
mod driver;
mod entries;
mod error;
mod free_space;
mod handle;
pub mod health;
mod history;
mod holder;
mod host_ip;
mod interfaces;
mod journal;
mod kit;
mod leave;
mod links;
mod location;
mod managers;
mod moving;
mod names;
mod node;
mod options;
mod own_entry;
mod own_keys;
mod own_tags;
mod pace;
mod place;
mod ports;
mod query;
mod readiness;
mod replies;
mod resolve;
mod rpc;
mod shared;
mod shares;
mod shell;
mod sizing;
mod storage;
mod streams;
mod tags;
mod timings;
mod udp;

pub use admission::{Admission, Admitted, Bounds};
pub use budget::{Account, Budget, BudgetFull};
pub use buffer::Buffer;
pub use core_handle::HandleError;
pub use descriptors::{Descriptors, raise_file_limit};
pub use discovery::ProviderState;
pub use doctor::examine_here;
pub use dui_core as core;
pub use dui_disk::{FILES_REMEDY, SPARE_BYTES, is_out_of_files, limited};
pub use dui_managers as consensus;
pub use error::StartError;
pub use handle::{Handle, SharedEntry, SharedPage, Status};
pub use history::{EventStream, NodeEvent, Sequenced};
pub use holder::Holder;
pub use host_ip::HostIp;
pub use leave::LeaveOutcome;
pub use location::Location;
pub use managers::{GroupInfo, LeaderState, LeaderStatus, NotDone, Recovered, Views};
pub use node::Node;
pub use options::{Host, Options, PeerPlace, PlaceError, Port, Provider};
pub use pace::Pace;
pub use place::{NoPlace, Place};
pub use ports::bind_tcp;
pub use query::{Answer, NoAnswer, QUERY_BYTES_MAX, QUERY_TIME_MAX, Queries, Query};
pub use resolve::addresses_of;
pub use shared::{SharedWrite, WriteFailure, WriteResult};
pub use shares::{Consumer, Full, Shares};
pub use storage::StorageError;
pub use tags::{TAGS_MAX, TagError, Tags, check_tags};
pub use timings::Timings;
