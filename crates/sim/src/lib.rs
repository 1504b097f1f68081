//! The simulator: runs thousands of nodes in virtual time, with the same protocol code (`Peer`) as
//! in production.
//!
//! A [`World`] is one simulation. It has hosts on a [`Network`]. The processes on these hosts can
//! stall, crash and move. The network can lose, duplicate and delay packets. Clocks can be wrong,
//! and disks can be full. One seed determines all random choices. Two runs with the same seed have
//! the same [`Trace`], even if one is a debug build and the other is a release build. To guarantee
//! this, the simulator reads no wall clock, starts no thread, and never iterates in hash order.
//!
//! The crate has several layers. The lowest layer does not depend on dui, and consists of [`Dice`]
//! (random numbers), `queue` and `slab`. [`Network`] decides what happens to a packet. [`Host`] is
//! one machine with its [`Clock`], [`Disk`] and process. [`World`] holds the hosts and runs all
//! events in chronological order. A [`Town`] is a small world in which tests refer to hosts by
//! name.

pub mod chaos;
pub mod check;
mod clock;
mod dice;
mod disk;
mod host;
mod network;
mod queue;
pub mod scale;
mod slab;
mod town;
mod trace;
pub mod trials;
mod wire;
mod world;

pub use clock::{Clock, EPOCH_MS};
pub use dice::Dice;
pub use disk::Disk;
pub use host::{Host, Pause, Place};
pub use network::{Latency, Link, Network, Nic};
pub use town::{Town, key, keys, ms, secs};
pub use trace::Trace;
pub use world::{Cores, Deed, Habitat, News, Traffic, World};
