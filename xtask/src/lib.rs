//! Tidy: checks the rules of this repository that no compiler checks.
//!
//! Each check takes a text and returns complaints. So a test can pass a faulty text to a
//! check, to prove that the check works. `tests/tidy.rs` runs all checks on the whole
//! repository.
//!
//! - [`absence`]: code must not treat a disk error as a missing file.
//! - [`layers`]: each crate, and each module of `dui-core`, must import only from lower layers.
//! - [`circles`]: files of a crate must not form an import cycle.
//! - [`purity`]: pure crates must not use clocks, sockets, random numbers or hash maps.
//! - [`poison`]: all crates must take their locks in one way.
//! - [`sources`]: every source file must have a header, stay within a length limit, and contain no
//!   unfinished code.
//! - [`links`]: every link in a document must have an existing target.
//!
//! [`ratchet`] lists old violations, which are still allowed. The modules
//! [`lexer`], [`rust`] and [`modules`] read the Rust sources.

pub mod absence;
pub mod circles;
pub mod layers;
pub mod lexer;
pub mod links;
pub mod modules;
pub mod poison;
pub mod purity;
pub mod ratchet;
pub mod rust;
pub mod sources;
pub mod tree;

/// A violation of a rule, in the format `path:line: the problem, and what to do`.
pub type Complaint = String;
