//! Undo: tells how to take a change back, and promises no more than the history keeps.

use std::time::Duration;

use dui_client::{Client, Code, ReadOptions};
use tokio::time::timeout;

use crate::ask::common::scope::Scope;

/// The change is done, so advice is not worth a long wait.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Call this after the change. `revision` is the last one before it.
pub(crate) async fn way_back(client: &Client, scope: &Scope, revision: u64) -> String {
    // The size comes first: once it is small, no compaction is still to come.
    let report = timeout(WAIT_MAX, client.health_report()).await;
    let store = report.ok().and_then(|it| it.ok()?.store);
    let then = ReadOptions::default().revision(revision);
    let read = timeout(WAIT_MAX, client.get_consistent(&scope.text, &then)).await;
    if matches!(read, Ok(Err(error)) if error.is(Code::Compacted)) {
        return "the history no longer has the old values, so only a backup undoes it".into();
    }
    let doubt = match store.is_none_or(|it| it.bytes > it.quota_bytes / 4) {
        true => {
            "if the old values exceed a quarter of the quota, only a backup has them; otherwise, "
        }
        false => "",
    };
    format!("{doubt}to undo it: {}", scope.revert_command(revision))
}
