//! Tie list: the leases for which a node has a call open at this leader.

use std::collections::HashMap;
use std::sync::Mutex;

use dui_core::mutex::lock;

/// The number of open calls for each lease.
#[derive(Default)]
pub(super) struct TieList(Mutex<HashMap<i64, usize>>);

pub(super) struct Listed<'a>(&'a TieList, i64);

impl TieList {
    pub(super) fn list(&self, id: i64) -> Listed<'_> {
        *lock(&self.0).entry(id).or_default() += 1;
        Listed(self, id)
    }

    pub(super) fn has(&self, id: i64) -> bool {
        lock(&self.0).contains_key(&id)
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        let mut ties = lock(&self.0.0);
        if let Some(others @ 1..) = ties.remove(&self.1).map(|calls| calls - 1) {
            ties.insert(self.1, others);
        }
    }
}
