//! Revert: `dui revert` writes an earlier state of a prefix again.

use std::io::{self, BufWriter, Write};

use dui_client::Binary;
use dui_node::kv::history::Moment;
use serde_json::json;
use tempfile::NamedTempFile;

use super::then::Then;
use crate::args::RevertArgs;
use crate::ask::common::client::client;
use crate::ask::common::confirm::ask;
use crate::ask::common::past::{NEWEST, Past};
use crate::ask::common::plan::Plan;
use crate::ask::common::scope::Scope;
use crate::backup::contents;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::text::{Text, escape, shell_word};

pub(crate) async fn revert(args: RevertArgs) -> Result<(), Failure> {
    let text = args.prefix.as_ref().or(args.either.as_ref());
    let scope = match &args.key {
        Some(key) => Scope::key(key),
        None => Scope::prefix(text.map_or("", |it| it)),
    };
    if scope.text.is_empty() {
        return Err(Failure::usage(
            "an empty prefix would revert the keys of every program: name one, such as shop/",
        ));
    }
    if args.either.as_deref() == Some("/") {
        return Err(Failure::usage(
            "/ is what \"$NAME/\" gives for an empty variable, and Kubernetes keeps its keys there: if you mean it, write --prefix /",
        ));
    }
    let (client, screen) = (client(&args.ask)?, Screen::stdout());
    let backup = args.from.as_deref().map(contents).transpose()?;
    let past = backup
        .as_ref()
        .map_or(Past::Cluster(&client), |it| Past::Backup(&it.consistent));
    let then = Then::read(past, &scope, args.to.unwrap_or(NEWEST)).await;
    let Then { revision, wanted } = then.map_err(|why| match &backup {
        Some(it) if it.is_of_etcd && args.to.is_some() => Failure::failed(format!(
            "dui reads only the newest state in a snapshot of etcd, that of revision {}: leave out --to, or \
             restore it into etcd, and import the output of \"etcdctl get --prefix --rev REVISION -w json\"",
            it.consistent.revision()
        )),
        _ => why,
    })?;
    let (name, count) = (escape(&shell_word(&scope.text)), wanted.len());
    let source = backup.map_or("", |_| " of the backup");
    // It may well be the backup of another cluster.
    if count == 0 && args.from.is_some() {
        return Err(Failure::failed(format!(
            "the backup has no consistent entry below {name}, so nothing was changed: \"dui export \
             --from BACKUP --consistent\" shows what it has"
        )));
    }
    if count == 0 && !matches!(args.to, Some(Moment::Revision(_))) {
        return Err(Failure::failed(format!(
            "{name} had no entry at that time, so nothing was changed: choose a revision of \"dui \
             history --prefix {name}\", or --to {revision} to remove all"
        )));
    }
    let lacks_flags = wanted.values().any(|it| it.flags.is_none());
    let entries = if count == 1 { "entry" } else { "entries" };
    let mut plan = Plan::new(&client, scope.clone(), wanted, false).await?;
    if plan.is_void() {
        return Err(Failure::failed(format!(
            "{name} has no entry now, and had none at revision {revision}, so nothing was changed: check the name"
        )));
    }
    if args.either.is_some() && check_meaning(&plan, &scope.text)? {
        // The line that undoes this must not reach further either.
        plan.narrow_to_key();
    }
    plan.check_unheld("revert the other keys with --key")?;
    let shown = screen.print(&Text::line(format!(
        "{name} had {count} {entries} at revision {revision}{source}"
    )));
    let shown = shown.and_then(|()| plan.show(true));
    if lacks_flags {
        stderr::write(
            "dui: warning: before cluster version 8, the history has neither the flags nor the sessions of Consul\n",
        );
    }
    if plan.is_empty() {
        return Ok(shown?);
    }
    let steps = plan.steps(&client, args.dry_run).await?;
    if let Some(removal) = plan.mass_removal() {
        stderr::write(&format!("dui: warning: this removes {removal}\n"));
    }
    if args.dry_run {
        return Ok(shown?);
    }
    shown.map_err(Plan::unseen)?;
    ask("Programs see these changes as new writes.", args.yes)?;
    // A duration means another revision each time.
    let mut again = format!("repeat it with --to {revision}");
    let saved = (args.from.is_none() && !steps.is_atomic()).then(|| save(&plan));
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
    let applied = steps.apply(&client, &again).await;
    if let (Err(Failure { code: 1.., .. }), Some(Ok(mut file))) = (&applied, saved) {
        file.disable_cleanup(true);
    }
    applied
}

/// Refuses a plan that changes more than `text` may have meant: one key, or the folder of that name.
/// Returns whether it is one key.
fn check_meaning(plan: &Plan, text: &str) -> Result<bool, Failure> {
    let is_key = !text.ends_with('/') && plan.rank(text.as_bytes()).is_some();
    let is_open = text.ends_with(char::is_alphanumeric);
    let Some(other) = plan.changed_keys().find(|key| match key.get(text.len()) {
        Some(next) => is_key || is_open && *next != b'/',
        None => false,
    }) else {
        return Ok(is_key);
    };
    let (other, word) = (dui_api::key_text(other), shell_word(text));
    Err(Failure::usage(escape(&format!(
        "this would also change '{other}', so nothing was changed: write --key={word} for one key, or --prefix={word} for all that begin so"
    ))))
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
