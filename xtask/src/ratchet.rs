//! Ratchet: lists of known violations that existed before their rule was added.
//!
//! A list must only get shorter, and a number must only decrease. The checks report when an
//! entry can be removed or lowered. There is one exception: you can add an import that
//! causes an unavoidable cycle, together with the reason.

use crate::circles::Exception;
use crate::{fields, phrases};

/// Imports that are allowed to be part of a cycle.
pub const CIRCLES: &[Exception] = &[];

/// Structs that are allowed to exceed the field limit.
pub const FIELDS: &[fields::Listed] = &[];

/// Files that are allowed to exceed the limit for lines of code.
pub const LINES: &[(&str, usize)] = &[];

/// Forbidden phrases that a folder still has.
pub const PHRASES: &[phrases::Listed] = &[];
