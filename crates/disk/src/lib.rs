//! Disk access for the two logs of a node, and validation of the data that they read
//! back.
//!
//! There is one log for the shared entries, and one for the managers. Each log defines its own
//! files and their contents. Each log also decides what to do if its last write is incomplete. Both
//! logs are built on the same parts. A [`Disk`] provides the file operations, and a test can
//! replace it. A file gets its final name only when it is [complete](put). [Frames] have checksums,
//! which detect damage from a crash or a bad disk.
//!
//! The [`Directory`] of a real disk also detects when another process removes a file.
//! This matters because later writes to the removed file would be lost.
//!
//! The feature `memory` is for tests only. It adds an in-memory disk that can crash, store only
//! part of a write, become full, and delay syncs.

mod directory;
mod frame;
mod header;
mod limited;
#[cfg(any(test, feature = "memory"))]
pub mod memory;
mod missing;
#[doc(hidden)]
pub mod placed;
mod reader;
mod real;
#[cfg(test)]
mod tests;
mod unchanged;
mod writer;

pub use directory::{
    Disk, DiskFile, FILES_REMEDY, Reader, SPARE_BYTES, UNFINISHED, give_name, is_full,
    is_out_of_files, leave_space, prepare, put, read_whole, remove_unfinished, unfinished,
};
pub use frame::{BODY_BYTES_MAX, FRAME_BYTES_MAX, frame, frame_head};
pub use header::{Format, HEADER_BYTES, Header, Wrong};
pub use limited::limited;
pub use missing::Missing;
pub use reader::{Frames, ReadError, Rest};
pub use real::{Directory, is_directory, is_own_directory, is_there, make_directory, open_own};
pub use writer::Appender;
