//! Poison: all crates take their locks in one way, with the module `mutex` of `dui-core`.

use crate::Complaint;
use crate::lexer::{lines_with, split};

/// That module, and the crates that have no layer below them.
const EXEMPT: &[&str] = &["crates/core/src/mutex.rs", "crates/client/", "crates/disk/"];

/// Checks one source file.
pub fn check(path: &str, source: &str) -> Vec<Complaint> {
    if EXEMPT.iter().any(|it| path.starts_with(it)) {
        return Vec::new();
    }
    lines_with(&split(source).code, "PoisonError")
        .map(|line| format!("{path}:{line}: use `lock` or `unpoisoned` of `dui_core::mutex`"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_further_helper_is_found() {
        let helper = "fn f() { it.lock().unwrap_or_else(PoisonError::into_inner) }";
        assert_eq!(check("crates/api/src/app.rs", helper).len(), 1);
        assert!(check("crates/core/src/mutex.rs", helper).is_empty());
    }
}
