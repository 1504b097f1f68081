//! Then: the earlier state that a revert puts back.

use dui_client::history::PastVersion;
use dui_node::kv::history::Moment;

use crate::ask::common::past::Past;
use crate::ask::common::plan::Wanted;
use crate::ask::common::progress::Progress;
use crate::ask::common::scope::Scope;
use crate::failure::Failure;
use crate::text::escape;

pub(super) struct Then {
    pub(super) revision: u64,
    pub(super) wanted: Wanted,
}

impl Then {
    /// A compaction keeps each version that is in force, but no longer knows which other keys there
    /// were beside it. So only one key can go back beyond it.
    pub(super) async fn read(
        past: Past<'_>,
        scope: &Scope,
        moment: Moment,
    ) -> Result<Self, Failure> {
        let (mut failure, revision) = match (Self::whole(past, scope, moment).await, moment) {
            (Err(failure), Moment::Revision(revision @ 1..)) => (failure, revision),
            (then, _) => return then,
        };
        let version = match survivor(past, &Scope::key(&scope.text), revision).await {
            Some(version) if !scope.is_prefix => {
                return Ok(Self {
                    revision: revision.unsigned_abs(),
                    wanted: [(version.key().into(), (&version).into())].into(),
                });
            }
            Some(version) if !scope.text.ends_with('/') => Some(version),
            _ => survivor(past, scope, revision).await,
        };
        if let Some(version) = version {
            let line = Scope::key(&version.entry.key).revert_command(revision.unsigned_abs());
            failure.text += "\n";
            failure.text += &escape(&format!(
                "a key that still had its value at the compaction can go back by itself: {line}"
            ));
        }
        Err(failure)
    }

    async fn whole(past: Past<'_>, scope: &Scope, moment: Moment) -> Result<Self, Failure> {
        let mut versions = past.read(scope.at(moment)).await?;
        let (mut wanted, mut progress) = (Wanted::new(), Progress::default());
        let revision = versions.page.revision;
        while let Some(version) = versions.next().await? {
            wanted.insert(version.key().into(), (&version).into());
            progress.add(1);
        }
        progress.clear();
        Ok(Self { revision, wanted })
    }
}

/// The newest version in `scope` that was in force from `revision` until a later compaction.
async fn survivor(past: Past<'_>, scope: &Scope, revision: i64) -> Option<PastVersion> {
    let mut page = past.last_change(scope, revision).await.ok()?;
    let is_compacted = page.revision > 0 && revision.unsigned_abs() < page.oldest_revision;
    page.versions
        .pop()
        .filter(|it| is_compacted && it.entry.version > 0)
}
