//! Revert: `dui revert` writes an earlier state of a prefix again.

use std::io::{self, BufWriter, Write};

use dui_client::Binary;
use dui_node::kv::history::Moment;
use serde_json::json;
use tempfile::NamedTempFile;

use crate::args::RevertArgs;
use crate::ask::common::client::client;
use crate::ask::common::confirm::ask;
use crate::ask::common::past::{NEWEST, Past, entries_at};
use crate::ask::common::plan::{Plan, Wanted};
use crate::ask::common::progress::Progress;
use crate::backup::contents;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::text::{Text, escape, shell_word};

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
    if count == 0 && !matches!(args.to, Some(Moment::Revision(_))) {
        return Err(Failure::failed(format!(
            "{prefix} had no entry at that time, so nothing was changed: choose a revision of \"dui \
             history --prefix {prefix}\", or --to {revision} to remove all"
        )));
    }
    let lacks_flags = wanted.values().any(|it| it.flags.is_none());
    let entries = if count == 1 { "entry" } else { "entries" };
    let plan = Plan::new(&client, &args.prefix, wanted, true).await?;
    let shown = screen.print(&Text::line(format!(
        "{prefix} had {count} {entries} at revision {revision}{source}"
    )));
    let shown = shown.and_then(|()| plan.show(true));
    if lacks_flags {
        stderr::write(
            "dui: warning: before cluster version 8, the history has neither the flags nor the sessions of Consul\n",
        );
    }
    if args.dry_run || plan.is_empty() {
        return Ok(shown?);
    }
    shown.map_err(Plan::unseen)?;
    ask("Programs see these changes as new writes.", args.yes)?;
    // A duration means another revision each time.
    let mut again = format!("repeat it with --to {revision}");
    let saved = (args.from.is_none() && !plan.is_small()).then(|| save(&plan));
    match &saved {
        Some(Ok(file)) => {
            let path = escape(&shell_word(&file.path().to_string_lossy()));
            again += &format!(" (if that is compacted: dui import --consistent {path})");
        }
        Some(Err(why)) => stderr::write(&format!(
            "dui: warning: cannot keep a copy of the old values: {why}\n"
        )),
        None => {}
    }
    let applied = plan.apply(&client, &again).await;
    if let (Err(Failure { code: 1.., .. }), Some(Ok(mut file))) = (&applied, saved) {
        file.disable_cleanup(true);
    }
    applied
}

/// The revert's own writes can push its revision out of the history. If it is then interrupted, only
/// this export has the values. No other user can read it.
fn save(plan: &Plan) -> io::Result<NamedTempFile> {
    let mut file = BufWriter::new(NamedTempFile::with_prefix("dui-revert-")?);
    for (key, content) in plan.puts() {
        let (key, value) = (Binary(key.into()), Binary(content.value.clone()));
        writeln!(
            file,
            "{}",
            json!({"key_base64": key, "value_base64": value, "flags": content.flags})
        )?;
    }
    Ok(file.into_inner()?)
}
