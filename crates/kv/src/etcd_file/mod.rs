//! Etcd file: the bytes of an etcd database file with the content of a store.
//!
//! `dui-etcd` reads such files, and tests both directions.

pub mod bolt;
mod buckets;
mod file;

pub use buckets::NAMES;
pub use file::File;
