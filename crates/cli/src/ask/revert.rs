//! Revert: `dui revert` writes an earlier state of a prefix again.

use super::client::client;
use super::confirm::ask;
use super::past::{NEWEST, Past, entries_at};
use super::plan::{Plan, Wanted};
use super::progress::Progress;
use crate::args::RevertArgs;
use crate::backup::contents;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::{Text, shell_word};

pub(crate) async fn revert(args: RevertArgs) -> Result<(), Failure> {
    if args.prefix.is_empty() {
        return Err(Failure::usage(
            "an empty prefix would revert the keys of every program: name one, such as shop/",
        ));
    }
    let (client, screen) = (client(&args.ask)?, Screen::stdout());
    let backup = args.from.as_deref().map(contents).transpose()?;
    let past = backup
        .as_ref()
        .map_or(Past::Cluster(&client), |it| Past::Backup(&it.consistent));
    let mut versions = past
        .read(entries_at(&args.prefix, args.to.unwrap_or(NEWEST)))
        .await?;
    let (mut wanted, mut progress, revision) =
        (Wanted::new(), Progress::default(), versions.page.revision);
    while let Some(version) = versions.next().await? {
        wanted.insert(version.key().into(), (&version).into());
        progress.add(1);
    }
    progress.clear();
    let (prefix, count) = (shell_word(&args.prefix), wanted.len());
    let source = backup.map_or("", |_| " of the backup");
    // It may well be the backup of another cluster.
    if count == 0 && args.from.is_some() {
        return Err(Failure::failed(format!(
            "the backup has no consistent entry below {prefix}, so nothing was changed: \"dui export \
             --from BACKUP --consistent\" shows what it has"
        )));
    }
    let entries = if count == 1 { "entry" } else { "entries" };
    let plan = Plan::new(&client, &args.prefix, wanted, true).await?;
    let shown = screen.print(&Text::line(format!(
        "{prefix} had {count} {entries} at revision {revision}{source}"
    )));
    let shown = shown.and_then(|()| plan.show(true));
    if args.dry_run || plan.is_empty() {
        return Ok(shown?);
    }
    shown.map_err(Plan::unseen)?;
    ask("Programs see these changes as new writes.", args.yes)?;
    // A duration means another revision each time.
    plan.apply(&client, &format!("repeat it with --to {revision}"))
        .await
}
