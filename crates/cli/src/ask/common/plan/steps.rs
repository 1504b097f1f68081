//! Steps: cuts a plan into transactions that the node will take, or says why it would refuse one.
//!
//! The whole plan is first played against the [`Room`] that the leader reports. The leader counts
//! only the puts of a transaction, so near a quota the removals get transactions of their own.

use dui_client::room::{KeySpan, Room};
use dui_client::{Client, Code};
use dui_node::kv::client_limits::SHARE;
use dui_node::kv::room::{FLAGS_BYTES, PUT_BYTES, STAMP_BYTES, version_bytes};
use dui_node::kv::{KeyValue, Limits};

use super::transaction::{Size, request_bytes};
use super::{Content, Edit, Fate, Plan, named};
use crate::ask::common::patience::patiently;
use crate::ask::common::phrases::size;
use crate::failure::Failure;

pub(crate) struct Steps<'a> {
    pub(super) plan: &'a Plan,
    /// In the order of their turns.
    pub(super) edits: Vec<&'a Edit>,
    /// As it is before the first edit that is not written yet.
    pub(super) room: Room,
    /// The latest removals, which stay in the history until the next write.
    pinned_bytes: i64,
    is_atomic: bool,
}

/// What edits need of the quotas, in bytes.
#[derive(Clone, Copy, Default)]
struct Need {
    /// This much must be free during the write.
    written: i64,
    /// The growth of the entries that grow.
    added: i64,
    /// The growth of all, without and with their history.
    grown: (i64, i64),
    removals: i64,
}

impl Plan {
    /// Fails if the node would refuse a part of the plan. A dry run needs no right to write.
    pub(crate) async fn steps(&self, client: &Client, is_dry: bool) -> Result<Steps<'_>, Failure> {
        let mut edits = Vec::from_iter(self.with(Fate::Written));
        edits.sort_by_key(|it| it.turn());
        let room = match patiently(async || client.room().await).await {
            Err(error) if error.is(Code::UnknownPath) || error.is(Code::NotDone) => {
                unknown_room(edits.len())
            }
            room => room?,
        };
        let may_write = |key: &[u8]| {
            let next = room.writable.partition_point(|it| *it.start.0 <= *key);
            let span = room.writable[..next].last();
            span.is_some_and(|it| it.end.0.is_empty() || *key < *it.end.0)
        };
        let refused = |why| Failure::failed(format!("{why}\nnothing was changed"));
        if let Some(edit) = edits.iter().find(|it| !is_dry && !may_write(&it.key)) {
            let key = named(&edit.key);
            return Err(refused(format!(
                "this client's rights do not allow a write of '{key}'"
            )));
        }
        let mut steps = Steps {
            plan: self,
            edits,
            room: room.clone(),
            pinned_bytes: 0,
            is_atomic: true,
        };
        let mut done = 0;
        while done < steps.edits.len() {
            steps.is_atomic = done == 0;
            let count = steps.next(done).map_err(refused)?;
            steps.spend(done, count);
            done += count;
        }
        (steps.room, steps.pinned_bytes) = (room, 0);
        Ok(steps)
    }
}

/// An older node does not tell, so its refusals must.
fn unknown_room(edits: usize) -> Room {
    let limits = match edits <= Limits::HIGHEST.operations() {
        true => Limits::HIGHEST,
        false => Limits::default(),
    };
    let [start, end] = [(); 2].map(|()| dui_client::Binary(Vec::new()));
    Room {
        request_bytes: Limits::HIGHEST.request_bytes() as u64,
        operations: limits.operations() as u64,
        free_bytes: i64::MAX / 64,
        compacts: true,
        alarm_bytes: None,
        share_bytes: None,
        token_free_bytes: None,
        writable: vec![KeySpan { start, end }],
    }
}

impl Steps<'_> {
    /// Whether programs see all changes at once.
    pub(crate) fn is_atomic(&self) -> bool {
        let is_usual = self.edits.len() <= Limits::default().operations();
        self.is_atomic && (is_usual || self.room.operations < Limits::HIGHEST.operations() as u64)
    }

    /// How many edits after the first `done` go into one transaction. At least one.
    pub(super) fn next(&self, done: usize) -> Result<usize, String> {
        let (rest, operations) = (&self.edits[done..], self.room.operations as usize);
        // The first of several transactions needs a condition for the other keys.
        let most = operations - usize::from(done == 0 && rest.len() > operations && operations > 1);
        let (mut size, mut need, mut count) = (Size::default(), Need::default(), 0);
        for edit in rest.iter().take(most) {
            size.add(edit);
            need.add(edit, self.last_revision());
            let lack = self.lack(edit, need);
            match lack {
                Some(why) if count == 0 => return Err(why),
                None if count == 0 || size.fits(&self.room) => count += 1,
                _ => break,
            }
        }
        Ok(count)
    }

    /// Notes that `count` further edits are written.
    pub(super) fn spend(&mut self, done: usize, count: usize) {
        let need = self.need_of(&self.edits[done..][..count]);
        let room = &mut self.room;
        let (live, all) = need.grown;
        let grown = if room.compacts { live } else { all };
        room.free_bytes -= grown;
        room.share_bytes = room.share_bytes.map(|it| it + grown);
        room.token_free_bytes = room.token_free_bytes.map(|it| it - live);
        self.pinned_bytes = need.removals;
        if need.written > 0 {
            room.alarm_bytes = None;
        }
    }

    /// Whether a limit of space may refuse the edits in other transactions than these.
    pub(crate) fn is_tight(&self) -> bool {
        let need = self.need_of(&self.edits);
        self.edits
            .last()
            .is_some_and(|it| self.lack(it, need).is_some())
    }

    fn need_of(&self, edits: &[&Edit]) -> Need {
        let mut need = Need::default();
        edits
            .iter()
            .for_each(|it| need.add(it, self.last_revision()));
        need
    }

    /// About that of the last transaction. Only its length matters.
    fn last_revision(&self) -> u64 {
        self.plan.revision + 1 + self.edits.len() as u64 / self.room.operations
    }

    /// The limit at which the leader would refuse `need`, whose last part is `edit`.
    fn lack(&self, edit: &Edit, need: Need) -> Option<String> {
        let (room, key) = (&self.room, || named(&edit.key));
        let free = room.free_bytes - self.pinned_bytes;
        let growth = if room.compacts {
            need.added
        } else {
            need.written
        };
        let most = (free - need.written).saturating_mul(SHARE.cast_signed());
        let no_room = |limit| {
            let (live, all) = self.need_of(&self.edits).grown;
            let (what, bytes) = match room.compacts {
                true => ("entries", live),
                false => (
                    "entries with their history, which only \"dui compact\" removes,",
                    all,
                ),
            };
            let grown = size(bytes.max(0).unsigned_abs());
            format!(
                "the {what} would grow by {grown}, and '{}' finds no room in {limit}",
                key()
            )
        };
        let (bytes, limit) = (
            request_bytes(edit, !self.plan.is_import),
            room.request_bytes,
        );
        Some(if bytes as u64 > limit {
            format!(
                "the write of '{}' has {bytes} bytes, and the node takes {limit}: raise --max-request-bytes",
                key()
            )
        } else if need.written == 0 {
            return None;
        } else if room.alarm_bytes.is_some_and(|it| free < it) {
            "the alarm NOSPACE refuses all puts: see \"dui health\"".into()
        } else if room
            .token_free_bytes
            .is_some_and(|it| need.added > it.max(0))
        {
            no_room("the --quota of this token: make a token with a larger one")
        } else if need.written > free {
            no_room("the store: raise the quota with --quota-bytes, or see \"dui top\"")
        } else if room
            .share_bytes
            .is_some_and(|it| growth > 0 && it + growth > most)
        {
            no_room("this client's share of the store: raise the quota with --quota-bytes")
        } else {
            return None;
        })
    }
}

impl Need {
    /// No write of the plan gets a revision above `last`.
    fn add(&mut self, edit: &Edit, last: u64) {
        let (key, present) = (
            edit.key.len() as i64,
            edit.old.as_ref().map(|it| it.numbers),
        );
        let bytes = |value: &[u8], [created, written, version]: [u64; 3], stamp: u64| {
            let version = KeyValue {
                key: &edit.key,
                value,
                create_revision: created.cast_signed(),
                mod_revision: written.cast_signed(),
                version: version.cast_signed(),
                lease: 0,
            };
            (version_bytes(&version) + stamp).cast_signed()
        };
        let noted = |flags| i64::from(flags != 0) * (key + FLAGS_BYTES.cast_signed());
        let old = edit
            .old
            .as_ref()
            .map_or(0, |Content { value, numbers, .. }| {
                let stamp = u64::from(numbers.has_stamp) * STAMP_BYTES.0;
                bytes(
                    value,
                    [numbers.create_revision, edit.revision, numbers.version],
                    stamp,
                )
            });
        let Some(new) = &edit.new else {
            let (removal, flags) = (
                bytes(&[], [0, last, 0], STAMP_BYTES.1),
                noted(edit.flags().0),
            );
            self.removals += removal;
            self.grown = (self.grown.0 - old - flags, self.grown.1 + removal - flags);
            return;
        };
        let (created, version) = present.map_or((last, 0), |it| (it.create_revision, it.version));
        let (value, flags) = (
            new.value.len() as i64,
            noted(edit.flags().1) - noted(edit.flags().0),
        );
        let new = bytes(&new.value, [created, last, version + 1], STAMP_BYTES.1);
        self.written += 2 * key + value + PUT_BYTES.cast_signed();
        self.added += edit
            .old
            .as_ref()
            .map_or(new, |it| (value - it.value.len() as i64).max(0));
        self.grown = (self.grown.0 + new - old + flags, self.grown.1 + new + flags);
    }
}
