//! Import: `dui import` writes the entries that dui, etcd or Consul has exported.
//!
//! `split` finds the records in the file, `record` reads each of them, and `store` writes them in
//! batches. The import stops at the first record that is not a valid entry.
//!
//! A `folder` and a `map` in some `format` are read `whole` first, and so is each source of `--sync`.

mod arrays;
mod bounded;
mod folder;
mod format;
mod input;
mod map;
mod record;
mod split;
mod store;
mod whole;
mod yaml;

use std::mem::take;

use dui_client::Client;

use self::record::{Losses, Record};
use self::split::Pieces;
use self::store::{Store, bytes_of};
use super::entries::write_options;
use crate::args::ImportArgs;
use crate::ask::common::client::client;
use crate::ask::common::plan::{Plan, Wanted};
use crate::ask::common::progress::Progress;
use crate::ask::common::scope::Scope;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::text::Text;

/// The line of a record whose source was read whole.
const NO_LINE: u64 = 0;

/// Reads entries from a file, and writes them to the cluster.
pub(crate) async fn import(args: ImportArgs) -> Result<(), Failure> {
    let (mut progress, mut losses) = (Progress::default(), Losses::default());
    let store = match args.consistent || args.sync {
        true => Store::Consistent,
        false => Store::Shared(write_options(&args.durability)),
    };
    let copied = match args.sync || args.dry_run {
        true => compare(&args, &store, &mut losses).await,
        false => copy(&args, &store, &mut progress, &mut losses).await,
    };
    progress.clear();
    for warning in losses.warnings() {
        stderr::write(Text::line(format!("dui: warning: {warning}")).as_str());
    }
    if losses.of_consul {
        stderr::write(
            "dui: warning: Consul's clients see only consistent entries: import with --consistent for them\n",
        );
    }
    if args.sync || args.dry_run {
        return copied;
    }
    copied?;
    let count = progress.count;
    let entries = if count == 1 { "entry" } else { "entries" };
    Ok(Screen::stdout().print(&Text::line(format!("{count} {entries} imported")))?)
}

/// Shows what differs. Unless it is a dry run, then writes just that.
async fn compare(args: &ImportArgs, store: &Store, losses: &mut Losses) -> Result<(), Failure> {
    if args.sync && args.prefix.as_deref() == Some("") {
        return Err(Failure::usage(
            "with an empty prefix, --sync would remove the keys of every other program: name one, such as shop/",
        ));
    }
    let (client, records) = (client(&args.ask)?, whole::read(args, store, losses)?);
    let wanted = Wanted::from_iter(records.into_iter().map(|it| whole::wanted(it, args)));
    if args.sync && wanted.is_empty() {
        return Err(Failure::failed(
            "the source has no entry, so nothing was changed: to remove all, use \"dui delete --prefix PREFIX --consistent\"",
        ));
    }
    let plan = match store {
        Store::Consistent if args.sync => {
            let scope = Scope::prefix(args.prefix.as_deref().unwrap_or_default());
            let is_folder = whole::is_folder(&args.file).unwrap_or_default();
            Plan::new(&client, scope, wanted, is_folder).await?
        }
        Store::Consistent => Plan::of_import(&client, wanted).await?,
        Store::Shared(_) => return Ok(Plan::of_shared(&client, wanted).await?.show(true)?),
    };
    plan.check_unheld("take it out of the source")?;
    // Values can be secrets, and a sync runs in pipelines that keep their logs.
    let shown = plan.show(args.dry_run);
    if plan.is_empty() {
        return Ok(shown?);
    }
    if let Some(removal) = plan.mass_removal().filter(|_| !args.allow_mass_removal) {
        return Err(Failure::failed(format!(
            "this would remove {removal}, so nothing was changed: check the source and the prefix, and if you mean it, add --allow-mass-removal"
        )));
    }
    let steps = plan.steps(&client, args.dry_run).await?;
    if args.dry_run {
        return Ok(shown?);
    }
    shown.map_err(Plan::unseen)?;
    steps.apply(&client, "repeat the command").await
}

/// Fails if the node would refuse a part of these records. Puts those first that give space, and
/// returns whether the space is so tight that they must be written singly.
async fn make_room(
    client: &Client,
    args: &ImportArgs,
    records: &mut [Record],
) -> Result<bool, Failure> {
    let wanted = records.iter().map(|it| whole::wanted(it.clone(), args));
    // A user of etcd may write what it cannot read, and an older node has no history.
    let Ok(plan) = Plan::of_import(client, wanted.collect()).await else {
        return Ok(false);
    };
    let is_tight = plan.steps(client, false).await?.is_tight();
    if is_tight {
        records.sort_by_cached_key(|it| plan.rank(&it.key));
    }
    Ok(is_tight)
}

async fn copy(
    args: &ImportArgs,
    store: &Store,
    progress: &mut Progress,
    losses: &mut Losses,
) -> Result<(), Failure> {
    let name = args.file.display().to_string();
    let failed = |error| Failure::failed(format!("cannot read {name}: {error}"));
    let mut batch = Batch {
        client: client(&args.ask)?,
        store,
        records: Vec::new(),
        lines: Vec::new(),
        bytes: 0,
        progress,
    };
    if args.from <= 1 && whole::is_needed(args).map_err(failed)? {
        let mut records = whole::read(args, store, losses)?;
        let is_tight = args.consistent && make_room(&batch.client, args, &mut records).await?;
        for record in records {
            batch.add(NO_LINE, record).await?;
            if is_tight {
                batch.write().await?;
            }
        }
        if !args.consistent {
            stderr::write(
                "dui: these are shared entries: --consistent and --sync write consistent ones\n",
            );
        }
        return batch.write().await;
    }
    // A file can be read twice. If it has a bad record, the second pass stops there, and says so.
    if args.consistent
        && args.from <= 1
        && is_file(&args.file)?
        && let Ok(mut records) = whole::read(args, store, &mut Losses::default())
        && make_room(&batch.client, args, &mut records).await?
    {
        whole::read(args, store, losses)?;
        for record in records {
            batch.add(NO_LINE, record).await?;
            batch.write().await?;
        }
        return Ok(());
    }
    let text = input::open(&args.file).map_err(failed)?;
    let mut pieces = arrays::Arrays::new(Pieces::new(text, store.record_bytes_max()));
    while let Some(piece) = pieces.next().map_err(failed)? {
        losses.has_doubt = pieces.has_doubt;
        if piece.last_line < args.from {
            continue;
        }
        let line = piece.line;
        let record = record::parse(&piece, losses).and_then(|record| match record {
            Some(record) => store.check(&record, losses).map(|()| Some(record)),
            None => Ok(None),
        });
        match record {
            Ok(Some(record)) => batch.add(line, record).await?,
            Ok(None) => {}
            Err(why) => {
                batch.write().await?;
                let text = format!("line {line} of {name} is not a valid entry: {why}");
                return Err(unfinished(Failure::failed(text), line));
            }
        }
    }
    batch.write().await
}

/// The queued records, which will be sent together.
struct Batch<'a> {
    client: Client,
    store: &'a Store,
    records: Vec<Record>,
    /// The line in which each record begins.
    lines: Vec<u64>,
    bytes: usize,
    progress: &'a mut Progress,
}

impl Batch<'_> {
    async fn add(&mut self, line: u64, record: Record) -> Result<(), Failure> {
        if !self.store.has_room(&self.records, self.bytes, &record) {
            self.write().await?;
        }
        self.bytes += bytes_of(&record);
        self.records.push(record);
        self.lines.push(line);
        Ok(())
    }

    /// Sends all queued records.
    async fn write(&mut self) -> Result<(), Failure> {
        let (records, lines) = (take(&mut self.records), take(&mut self.lines));
        self.bytes = 0;
        let Some(first) = lines.first() else {
            return Ok(());
        };
        let written = self.store.write(&self.client, records).await;
        written
            .map_err(|(index, failure)| unfinished(failure, *lines.get(index).unwrap_or(first)))?;
        self.progress.add(lines.len());
        Ok(())
    }
}

/// Adds a hint to an error message. The hint tells the user to resume the import at `line`. The
/// resumed import might write some entries a second time, which is harmless.
fn unfinished(Failure { code, text }: Failure, line: u64) -> Failure {
    let text = match line {
        NO_LINE => {
            format!("{text}\nsome entries may be imported: fix the cause, then repeat the command")
        }
        _ => format!(
            "{text}\nall lines before {line} are imported: fix the cause, then continue with --from {line}"
        ),
    };
    Failure { code, text }
}

/// A pipe can be read only once.
fn is_file(path: &std::path::Path) -> Result<bool, Failure> {
    if path == "-" {
        return Ok(false);
    }
    let unread = |error| Failure::failed(format!("cannot read {}: {error}", path.display()));
    Ok(path.metadata().map_err(unread)?.file_type().is_file())
}
