//! Plan: the difference between the wanted and the present entries of a prefix.
//!
//! `dui revert` and `dui import --sync` differ only in where the wanted entries come from. `show`
//! prints a plan, and `brake` finds a removal that looks like an accident. `steps` cuts it into
//! transactions that fit the node's limits, and `apply` writes those. `survey` then looks whether
//! another client has come between.

mod apply;
mod brake;
mod show;
mod steps;
mod survey;
mod transaction;
mod undo;

use std::collections::BTreeMap;

use dui_client::Client;
use dui_client::history::PastVersion;

pub(crate) use self::undo::way_back;
use super::past::{NEWEST, Past, page_of};
use super::patience::patiently;
use super::progress::Progress;
use super::scope::{Scope, readable};
use crate::failure::Failure;

pub(crate) type Wanted = BTreeMap<Vec<u8>, Content>;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) value: Vec<u8>,
    /// Consul's. Without them, a key keeps those that it has.
    pub(crate) flags: Option<u64>,
    /// Such a key belongs to a running program. A write would revive or break its lock.
    pub(crate) is_held: bool,
    /// Only in a version of the store. They count towards the quota.
    pub(crate) numbers: Numbers,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Numbers {
    create_revision: u64,
    version: u64,
    has_stamp: bool,
}

/// What a plan knows of one key.
struct Edit {
    key: Vec<u8>,
    /// That of the present entry, or 0. The write fails if the key has another one.
    revision: u64,
    old: Option<Content>,
    new: Option<Content>,
    fate: Fate,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Written,
    /// It has `new` already. `old` is not kept.
    Equal,
    /// It differs, but it is or was held.
    Held,
    /// The source cannot have it.
    Spared,
}

#[derive(Default)]
pub(crate) struct Plan {
    scope: Scope,
    /// The revision of the present entries.
    revision: u64,
    /// By key.
    keys: Vec<Edit>,
    /// Whether the source cannot have names that begin with a dot.
    spares_hidden: bool,
    /// Whether it only describes a plain import, whose writes have no conditions.
    is_import: bool,
}

impl Plan {
    /// The plan that makes `scope` equal to `wanted`.
    pub(crate) async fn new(
        client: &Client,
        scope: Scope,
        mut wanted: Wanted,
        spares_hidden: bool,
    ) -> Result<Self, Failure> {
        let mut present = Past::Cluster(client).read(scope.at(NEWEST)).await?;
        let mut plan = Self {
            scope,
            revision: present.page.revision,
            keys: Vec::new(),
            spares_hidden,
            is_import: false,
        };
        let mut progress = Progress::default();
        while let Some(old) = present.next().await? {
            let (key, revision) = (old.key(), old.entry.revision);
            plan.add(
                key.into(),
                revision,
                Some((&old).into()),
                wanted.remove(key),
            );
            progress.add(1);
        }
        progress.clear();
        Ok(plan.with_new(wanted))
    }

    /// What a plain import would change. It removes nothing, and spares no held key. Such a plan
    /// cannot be applied.
    pub(crate) async fn of_import(client: &Client, mut wanted: Wanted) -> Result<Self, Failure> {
        let keys = Vec::from_iter(wanted.keys().map(Vec::as_slice));
        let read = async |it: &Scope| page_of(client, &it.at(NEWEST), 1).await.map(drop);
        let mut plan = Self::default();
        for scope in readable(&keys, read).await? {
            let mut present = Past::Cluster(client).read(scope.at(NEWEST)).await?;
            (plan.revision, plan.is_import) = (present.page.revision, true);
            while let Some(old) = present.next().await? {
                if let Some((key, new)) = wanted.remove_entry(old.key()) {
                    let revision = old.entry.revision;
                    let old = Content {
                        is_held: false,
                        ..(&old).into()
                    };
                    plan.add(key, revision, Some(old), Some(new));
                }
            }
        }
        Ok(plan.with_new(wanted))
    }

    /// The same for shared entries.
    pub(crate) async fn of_shared(client: &Client, mut wanted: Wanted) -> Result<Self, Failure> {
        let keys = Vec::from_iter(wanted.keys().map(Vec::as_slice));
        let read = async |it: &Scope| client.entries(&it.text).next().await.map(drop);
        let mut plan = Self::default();
        for scope in readable(&keys, read).await? {
            let mut present = client.entries(&scope.text);
            while let Some(entry) = patiently(async || present.next().await).await? {
                if let Some((key, new)) = wanted.remove_entry(entry.key.as_bytes()) {
                    let old = Content {
                        value: entry.value.as_bytes().into(),
                        ..Content::default()
                    };
                    plan.add(key, 0, Some(old), Some(new));
                }
            }
        }
        Ok(plan.with_new(wanted))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.with(Fate::Written).next().is_none()
    }

    /// The keys that it writes or removes.
    pub(crate) fn changed_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.with(Fate::Written).map(|it| &*it.key)
    }

    /// The rank of this key in the order of the writes, if it exists or is wanted.
    pub(crate) fn rank(&self, key: &[u8]) -> Option<u8> {
        let place = self.keys.binary_search_by(|it| (*it.key).cmp(key));
        Some(self.keys[place.ok()?].turn().0)
    }

    pub(crate) fn puts(&self) -> impl Iterator<Item = (&[u8], &Content)> {
        self.with(Fate::Written)
            .filter_map(|it| Some((&*it.key, it.new.as_ref()?)))
    }

    /// Fails if a key cannot get its wanted value, because a program holds it now.
    pub(crate) fn check_unheld(&self, other_remedy: &str) -> Result<(), Failure> {
        let is_wanted = |it: &&Edit| it.new.as_ref().is_some_and(|it| !it.is_held);
        self.with(Fate::Held).find(is_wanted).map_or(Ok(()), |it| {
            Err(Failure::failed(format!(
                "'{}' has a lease or a lock, so nothing was changed: delete it, or {other_remedy}",
                named(&it.key)
            )))
        })
    }

    /// For a plan that changes only the key with the name of its prefix.
    pub(crate) fn narrow_to_key(&mut self) {
        self.keys.retain(|it| it.key == self.scope.text.as_bytes());
        self.scope.is_prefix = false;
    }

    /// Whether no key exists or is wanted.
    pub(crate) fn is_void(&self) -> bool {
        self.keys.is_empty()
    }

    fn with(&self, fate: Fate) -> impl Iterator<Item = &Edit> {
        self.keys.iter().filter(move |it| it.fate == fate)
    }

    fn spares(&self, key: &[u8]) -> bool {
        let rest = key.get(self.scope.text.len()..).unwrap_or_default();
        self.spares_hidden && rest.split(|it| *it == b'/').any(|it| it.starts_with(b"."))
    }

    fn with_new(mut self, wanted: Wanted) -> Self {
        for (key, new) in wanted {
            self.add(key, 0, None, Some(new));
        }
        self.keys.sort_by(|one, other| one.key.cmp(&other.key));
        self
    }

    fn add(&mut self, key: Vec<u8>, revision: u64, old: Option<Content>, new: Option<Content>) {
        let is_held = old.iter().chain(&new).any(|it| it.is_held);
        let mut edit = Edit {
            key,
            revision,
            old,
            new,
            fate: Fate::Written,
        };
        if edit.is_met_by(edit.old.as_ref()) {
            edit.new = edit.old.take().map(|it| Content { is_held, ..it });
            edit.fate = Fate::Equal;
        } else if is_held {
            edit.fate = Fate::Held;
        } else if self.spares(&edit.key) {
            edit.fate = Fate::Spared;
        }
        self.keys.push(edit);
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

    /// Whether it is equal, and must stay so.
    fn is_guarded(&self) -> bool {
        self.fate == Fate::Equal && self.new.as_ref().is_some_and(|it| !it.is_held)
    }

    /// Edits are written in this order. So those that give space come before those that need it.
    fn turn(&self) -> (u8, &[u8]) {
        let rank = match (&self.old, &self.new) {
            (_, None) => 0,
            (Some(old), Some(new)) if new.value.len() <= old.value.len() => 1,
            _ if self.fate == Fate::Equal => 1,
            _ => 2,
        };
        (rank, &self.key)
    }
}

impl From<&PastVersion> for Content {
    fn from(version: &PastVersion) -> Self {
        Self {
            value: version.entry.value.as_bytes().into(),
            flags: version.flags.as_ref().and_then(|it| it.parse().ok()),
            is_held: version.held,
            numbers: Numbers {
                create_revision: version.entry.create_revision,
                version: version.entry.version,
                has_stamp: version.at.is_some(),
            },
        }
    }
}

/// A key for a message.
fn named(key: &[u8]) -> String {
    crate::text::escape(&dui_api::key_text(key))
}
