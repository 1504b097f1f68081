//! Host: a data directory that `dui init` or `dui join` has set up.
//!
//! All that it has from its cluster is in one [`HostFile`]. A [`Join`] fills that file before the
//! node starts, and a [`Renewer`] keeps it current while the node runs. Both ask the managers in
//! rounds. A [`Follower`] keeps the token list, also on a node with key files.
//!
//! Each machine takes events by `handle_*`. Its shell then calls `poll` and carries the outputs out
//! in order, until one says when to wake.

pub mod evidence;
pub mod file;
pub mod follower;
pub mod join;
pub mod renewer;
pub mod round;
mod schedule;

pub use file::HostFile;
pub use follower::Follower;
pub use join::Join;
pub use renewer::Renewer;
