//! Ratchet: lists of known violations that existed before their rule was added.
//!
//! Never add an entry to a list, and never increase a number. There is one exception: if an import
//! cycle is unavoidable, you can add the import and the reason. If an entry can be removed or a
//! number can be lowered, a check reports this.

use crate::circles::Exception;

/// Imports that are allowed to be part of a cycle.
pub const CIRCLES: &[Exception] = &[];

/// Files that are allowed to exceed the limit for lines of code.
pub const LINES: &[(&str, usize)] = &[];
