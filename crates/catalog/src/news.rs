//! News: the changes of instances that people want to hear of.

use std::collections::VecDeque;

use crate::record::{Instance, OF_NODE, Status};

/// Room for a change of each instance of two nodes at once. It bounds a program that takes none.
const WAITING_MAX: usize = 2_000;

/// A change of an instance's status, or its removal.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct News {
    /// `None` for a check of a node.
    pub service: Option<String>,
    /// The id of the instance, or of that check.
    pub id: String,
    /// `None` if it is removed.
    pub status: Option<Status>,
    pub why: String,
}

/// What makes news if it changes: the status, with and without a hold time.
pub(crate) type Statuses = (Status, Status);

pub(crate) fn statuses(it: &Instance) -> Statuses {
    (it.status(), it.unheld_status())
}

impl News {
    pub(crate) fn changed(it: &Instance) -> Self {
        Self {
            status: Some(it.status()),
            ..Self::removed(it, &it.why().unwrap_or_default())
        }
    }

    pub(crate) fn removed(it: &Instance, why: &str) -> Self {
        Self {
            service: (!it.is_of_node()).then(|| it.name.clone()),
            id: it.id.trim_start_matches(OF_NODE).into(),
            status: None,
            why: why.into(),
        }
    }
}

pub(crate) fn push<T>(waiting: &mut VecDeque<T>, news: T) {
    if waiting.len() == WAITING_MAX {
        waiting.pop_front();
    }
    waiting.push_back(news);
}
