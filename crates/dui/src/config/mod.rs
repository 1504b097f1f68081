//! Config: the settings of a node, and the only way in which they reach it.

pub mod allowed;
pub(crate) mod backup_command;
mod fields;
mod host;
#[cfg(feature = "http")]
mod http;
mod setters;

pub use fields::{Config, Program};
#[cfg(feature = "http")]
pub(crate) use fields::{HOST_FILE, TOKEN_FILE, has_file};
#[cfg(feature = "http")]
pub(crate) use http::{HttpConfig, Way};
