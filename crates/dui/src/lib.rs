//! The parts of a whole dui node.

#[doc(hidden)]
pub mod files;
#[cfg(feature = "http")]
#[doc(hidden)]
pub mod http;
