//! Whole: reads and checks all of a source before anything is written.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use dui_node::kv::history::marks_a_lock;
use serde_json::value::RawValue;

use super::arrays::Arrays;
use super::input::{SOURCE_BYTES_MAX, open, too_large};
use super::record::{self, Losses, Record};
use super::split::Pieces;
use super::store::Store;
use super::{folder, format};
use crate::args::ImportArgs;
use crate::ask::common::plan::Content;
use crate::failure::Failure;
use crate::text::escape;

/// Only an export can be written while it is read.
pub(super) fn is_needed(args: &ImportArgs) -> io::Result<bool> {
    Ok(args.prefix.is_some() || is_folder(&args.file)? || is_map(args))
}

/// Whether a file is a map, unless it begins as an export does.
fn is_map(args: &ImportArgs) -> bool {
    match args.file.extension().and_then(|it| it.to_str()) {
        _ if args.format.is_some() => true,
        Some("jsonl") => false,
        Some("json") => args.prefix.is_some(),
        _ if args.prefix.is_some() => true,
        _ => format::named(&args.file).is_some() || format::refusal(&args.file).is_some(),
    }
}

pub(super) fn read(
    args: &ImportArgs,
    store: &Store,
    losses: &mut Losses,
) -> Result<Vec<Record>, Failure> {
    records(args, store, losses).map_err(|why| {
        let why = escape(&format!("cannot import {}: {why}", args.file.display()));
        Failure::failed(format!("{why}\nnothing was changed"))
    })
}

/// A record as a plan wants it.
pub(super) fn wanted(record: Record, args: &ImportArgs) -> (Vec<u8>, Content) {
    let is_held = args.sync && (record.expires || record.flags.is_some_and(marks_a_lock));
    let flags = record
        .flags
        .filter(|_| (args.sync || args.consistent) && str::from_utf8(&record.key).is_ok());
    (
        record.key,
        Content {
            value: record.value,
            flags,
            is_held,
            ..Content::default()
        },
    )
}

fn records(args: &ImportArgs, store: &Store, losses: &mut Losses) -> Result<Vec<Record>, String> {
    let (path, prefix) = (&*args.file, args.prefix.as_deref().unwrap_or_default());
    let is_open = prefix.ends_with(char::is_alphanumeric);
    if is_open && args.sync {
        return Err(format!(
            "--sync would also remove keys such as '{prefix}2/a': use --prefix {prefix}/"
        ));
    }
    let pairs = if is_folder(path).map_err(|why| why.to_string())? {
        folder::read(path, matches!(store, Store::Consistent), &mut losses.hidden)?
    } else {
        let mut bytes = Vec::new();
        let read =
            open(path).and_then(|it| it.take(SOURCE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
        if read.map_err(|why| why.to_string())? > SOURCE_BYTES_MAX {
            return Err(too_large());
        }
        let text = dui::files::text_file::utf8(&bytes, 1)?;
        let is_map = args.format.is_some() || !is_export(text) && is_map(args);
        if !is_map {
            return of_export(text, args, store, losses);
        }
        format::read(
            path,
            args.format,
            text,
            is_pipe(path).map_err(|why| why.to_string())?,
        )?
    };
    if is_open {
        return Err(format!(
            "its names would run into the prefix: use --prefix {prefix}/"
        ));
    }
    let mut names = HashSet::new();
    if let Some((name, _)) = pairs.iter().find(|it| !names.insert(&it.0)) {
        return Err(format!("the name '{name}' comes twice"));
    }
    let records = pairs.into_iter().map(|(name, value)| {
        let record = Record {
            key: [prefix, &name].concat().into(),
            value,
            ..Record::default()
        };
        store
            .check(&record, losses)
            .map_err(|why| format!("'{name}': {why}"))?;
        Ok(record)
    });
    records.collect()
}

fn of_export(
    text: &str,
    args: &ImportArgs,
    store: &Store,
    losses: &mut Losses,
) -> Result<Vec<Record>, String> {
    let mut pieces = Arrays::new(Pieces::new(text.as_bytes(), store.record_bytes_max()));
    let (mut records, prefix) = (Vec::new(), args.prefix.as_deref().unwrap_or_default());
    while let Some(piece) = pieces.next().map_err(|why| why.to_string())? {
        let bad = |why| format!("line {} is not a valid entry: {why}", piece.line);
        let Some(record) = record::parse(&piece, losses).map_err(bad)? else {
            continue;
        };
        store.check(&record, losses).map_err(bad)?;
        if !record.key.starts_with(prefix.as_bytes()) {
            return Err(bad(format!(
                "an export has whole keys, and this one does not begin with '{prefix}'"
            )));
        }
        records.push(record);
    }
    losses.has_doubt = pieces.has_doubt;
    if args.sync {
        // It writes no such entry.
        losses.leases = 0;
    }
    match args.sync && losses.more {
        true => Err("it is only a part of etcd's keys, and --sync would remove the others".into()),
        false => Ok(records),
    }
}

/// Whether it begins with a list of objects, a record, or an answer of etcd.
fn is_export(text: &str) -> bool {
    if let Some(items) = text.trim_start().strip_prefix('[') {
        return items.trim_start().starts_with(['{', ']']);
    }
    let mut objects =
        serde_json::Deserializer::from_str(text).into_iter::<BTreeMap<String, &RawValue>>();
    let Some(Ok(first)) = objects.next() else {
        return false;
    };
    let has = |names: &[&str]| names.iter().any(|it| first.contains_key(*it));
    has(&["key", "key_base64"]) && has(&["value", "value_base64", "flags", "mod_revision"])
        || first.get("kvs").is_some_and(|it| it.get().starts_with('['))
        || first
            .get("header")
            .is_some_and(|it| it.get().contains("\"cluster_id\""))
}

pub(super) fn is_folder(path: &Path) -> io::Result<bool> {
    Ok(path != "-" && path.metadata()?.file_type().is_dir())
}

fn is_pipe(path: &Path) -> io::Result<bool> {
    Ok(path == "-" || path == "/dev/stdin" || path.metadata()?.file_type().is_fifo())
}
