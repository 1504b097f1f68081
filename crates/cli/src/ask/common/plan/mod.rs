//! Plan: the difference between the wanted and the present entries of a prefix.
//!
//! `dui revert` and `dui import --sync` differ only in where the wanted entries come from. `show`
//! prints a plan, and `apply` writes it.

mod apply;
mod show;
mod undo;

use std::collections::BTreeMap;

use dui_client::Client;
use dui_client::history::PastVersion;

pub(crate) use self::undo::way_back;
use super::past::{NEWEST, Past, entries_at};
use super::progress::Progress;
use crate::failure::Failure;

pub(crate) type Wanted = BTreeMap<Vec<u8>, Content>;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) value: Vec<u8>,
    /// Consul's. Without them, a key keeps those that it has.
    pub(crate) flags: Option<u64>,
    /// Such a key belongs to a running program. A write would revive or break its lock.
    pub(crate) is_held: bool,
}

struct Edit {
    key: Vec<u8>,
    /// That of `old`, or 0. The write fails if the key has another one.
    revision: u64,
    old: Option<Content>,
    new: Option<Content>,
}

#[derive(Default)]
pub(crate) struct Plan {
    prefix: String,
    /// The revision of the present entries.
    revision: u64,
    /// By key.
    edits: Vec<Edit>,
    /// The keys that differ, but are or were held.
    held: Vec<Edit>,
}

impl Plan {
    /// If it `removes`, the plan deletes the keys that `wanted` lacks. Otherwise it shows what a plain
    /// import would do, which spares no held key.
    pub(crate) async fn new(
        client: &Client,
        prefix: &str,
        mut wanted: Wanted,
        removes: bool,
    ) -> Result<Self, Failure> {
        let mut present = Past::Cluster(client)
            .read(entries_at(prefix, NEWEST))
            .await?;
        let mut plan = Self {
            prefix: prefix.into(),
            revision: present.page.revision,
            ..Self::default()
        };
        let mut progress = Progress::default();
        while let Some(old) = present.next().await? {
            let new = wanted.remove(old.key());
            if new.is_some() || removes {
                plan.add(
                    old.key().into(),
                    old.entry.revision,
                    Some(Content {
                        is_held: old.held && removes,
                        ..(&old).into()
                    }),
                    new,
                );
            }
            progress.add(1);
        }
        progress.clear();
        Ok(plan.with_new(wanted))
    }

    /// What an import of shared entries would change. This plan can only be shown.
    pub(crate) async fn of_shared(
        client: &Client,
        prefix: &str,
        mut wanted: Wanted,
    ) -> Result<Self, Failure> {
        let (mut plan, mut present) = (Self::default(), client.entries(prefix));
        while let Some(entry) = present.next().await? {
            if let Some(new) = wanted.remove(entry.key.as_bytes()) {
                let old = Content {
                    value: entry.value.as_bytes().into(),
                    ..Content::default()
                };
                plan.add(entry.key.into(), 0, Some(old), Some(new));
            }
        }
        Ok(plan.with_new(wanted))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.edits.is_empty()
    }

    pub(crate) fn added_and_removed(&self) -> (usize, usize) {
        let added = self.edits.iter().filter(|it| it.old.is_none()).count();
        (added, self.edits.len() - self.puts().count())
    }

    pub(crate) fn puts(&self) -> impl Iterator<Item = (&[u8], &Content)> {
        self.edits
            .iter()
            .filter_map(|it| Some((&*it.key, it.new.as_ref()?)))
    }

    /// A key that cannot get its wanted value, because a program holds it now.
    pub(crate) fn blocked(&self) -> Option<&[u8]> {
        let is_wanted = |it: &&Edit| it.new.as_ref().is_some_and(|it| !it.is_held);
        self.held.iter().find(is_wanted).map(|it| &*it.key)
    }

    fn with_new(mut self, wanted: Wanted) -> Self {
        for (key, new) in wanted {
            self.add(key, 0, None, Some(new));
        }
        self.edits.sort_by(|one, other| one.key.cmp(&other.key));
        self
    }

    fn add(&mut self, key: Vec<u8>, revision: u64, old: Option<Content>, new: Option<Content>) {
        let edit = Edit {
            key,
            revision,
            old,
            new,
        };
        if edit.is_met_by(edit.old.as_ref()) {
            return;
        }
        match edit.old.iter().chain(&edit.new).any(|it| it.is_held) {
            true => self.held.push(edit),
            false => self.edits.push(edit),
        }
    }
}

impl Edit {
    /// Before and after.
    fn flags(&self) -> (u64, u64) {
        let old = self.old.as_ref().and_then(|it| it.flags).unwrap_or(0);
        (
            old,
            self.new.as_ref().and_then(|it| it.flags).unwrap_or(old),
        )
    }

    fn is_met_by(&self, present: Option<&Content>) -> bool {
        present.map(|it| (&it.value, it.flags.unwrap_or(0)))
            == self.new.as_ref().map(|it| (&it.value, self.flags().1))
    }
}

impl From<&PastVersion> for Content {
    fn from(version: &PastVersion) -> Self {
        Self {
            value: version.entry.value.as_bytes().into(),
            flags: version.flags.as_ref().and_then(|it| it.parse().ok()),
            is_held: version.held,
        }
    }
}
