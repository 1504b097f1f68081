//! Draft: runs a transaction beside the store. Each operation sees those before it.

use std::collections::BTreeMap;

use prost::bytes::Bytes;

use super::messages::{Failed, Fault, Op, Outcome, Pair, Request, TXN_ANSWER_BYTES_MAX, Verb};
use super::tables::Tables;
use crate::versions::Versions;

/// The last state of each key that has changed.
type Changed = BTreeMap<Bytes, Option<Pair>>;

pub(crate) struct Draft<'a> {
    versions: &'a Versions,
    tables: &'a Tables,
    changed: Changed,
    pairs: Vec<Pair>,
    /// The bytes that the answer may still get.
    room: usize,
}

impl<'a> Draft<'a> {
    pub(crate) fn run(
        versions: &'a Versions,
        tables: &'a Tables,
        Request { ops, bytes_max, .. }: &Request,
    ) -> (Outcome, Changed) {
        let mut draft = Self {
            versions,
            tables,
            changed: Changed::new(),
            pairs: Vec::new(),
            room: TXN_ANSWER_BYTES_MAX.min(bytes_max.unwrap_or(u64::MAX) as usize),
        };
        // Consul looks at delays first, and then reports nothing else.
        let delayed = (0..)
            .zip(ops)
            .filter(|(_, it)| it.verb() == Verb::Lock && tables.is_delayed(&it.key));
        let mut failed: Vec<_> = delayed
            .map(|(op, _)| Failed {
                op,
                fault: Fault::LockDelay.into(),
                found: None,
            })
            .collect();
        for (op, it) in (0..).zip(if failed.is_empty() { &ops[..] } else { &[] }) {
            if let Err(fault) = draft.step(it) {
                failed.push(Failed {
                    op,
                    fault: fault.into(),
                    found: draft.get(&it.key).map(|it| it.bare()),
                });
            }
        }
        match failed.is_empty() {
            true => (
                Outcome {
                    pairs: draft.pairs,
                    ..Outcome::default()
                },
                draft.changed,
            ),
            false => (
                Outcome {
                    failed,
                    ..Outcome::default()
                },
                Changed::new(),
            ),
        }
    }

    fn step(&mut self, op: &Op) -> Result<(), Fault> {
        let old = self.get(&op.key);
        let (index, holder, locks) = old
            .as_ref()
            .map_or((0, 0, 0), |it| (it.modify_index, it.session, it.lock_index));
        let holds = match op.verb() {
            Verb::Lock if self.tables.session(op.session).is_none() => {
                return Err(Fault::UnknownSession);
            }
            Verb::Unlock if op.session == 0 => return Err(Fault::UnknownSession),
            Verb::Lock => holder == 0 || holder == op.session,
            Verb::Unlock | Verb::CheckSession => old.is_some() && holder == op.session,
            Verb::Get => old.is_some(),
            Verb::CheckNotExists => old.is_none(),
            Verb::CheckIndex => old.is_some() && index == op.index,
            Verb::Cas => index == op.index,
            Verb::DeleteCas => old.is_none() || index == op.index,
            Verb::GetOrEmpty | Verb::GetTree | Verb::Set | Verb::Delete | Verb::DeleteTree => true,
        };
        holds.then_some(()).ok_or(Fault::Condition)?;
        match op.verb() {
            Verb::Get | Verb::GetOrEmpty => self.show(old.unwrap_or(Pair {
                key: op.key.clone(),
                ..Pair::default()
            }))?,
            Verb::GetTree => self
                .tree(op)
                .into_values()
                .flatten()
                .try_for_each(|it| self.show(it))?,
            Verb::CheckIndex | Verb::CheckSession => self.pairs.extend(old.map(|it| it.bare())),
            Verb::CheckNotExists => {}
            // Consul's plain put keeps the holder, but forgets how many there were.
            Verb::Set | Verb::Cas => self.put(op, old, holder, 0),
            Verb::Lock => self.put(op, old, op.session, locks + u64::from(holder == 0)),
            Verb::Unlock => self.put(op, old, 0, locks),
            Verb::Delete | Verb::DeleteCas => _ = self.changed.insert(op.key.clone(), None),
            Verb::DeleteTree => self
                .changed
                .extend(self.tree(op).into_keys().map(|key| (key, None))),
        }
        Ok(())
    }

    fn get(&self, key: &[u8]) -> Option<Pair> {
        let stored = || self.versions.get(key).map(|it| self.tables.pair(it));
        self.changed.get(key).cloned().unwrap_or_else(stored)
    }

    fn tree(&self, op: &Op) -> Changed {
        let changed = self
            .changed
            .range(op.key.clone()..)
            .take_while(|it| it.0.starts_with(&op.key));
        let mut tree: Changed = op.with_keys(|keys| {
            let stored = self
                .versions
                .read(keys, self.versions.revision())
                .map(|it| self.tables.pair(it));
            stored.map(|it| (it.key.clone(), Some(it))).collect()
        });
        tree.extend(changed.map(|(key, pair)| (key.clone(), pair.clone())));
        tree
    }

    fn show(&mut self, pair: Pair) -> Result<(), Fault> {
        self.room = self.room.checked_sub(pair.bytes()).ok_or(Fault::TooMany)?;
        self.pairs.push(pair);
        Ok(())
    }

    /// A put that changes nothing gets no revision, and so wakes nobody.
    fn put(&mut self, op: &Op, old: Option<Pair>, session: i64, lock_index: u64) {
        let next = self.versions.revision() as u64 + 1;
        let (create_index, modify_index) = old
            .as_ref()
            .map_or((next, next), |it| (it.create_index, it.modify_index));
        let mut new = Pair {
            key: op.key.clone(),
            value: op.value.clone(),
            flags: op.flags,
            lock_index,
            session,
            create_index,
            modify_index,
        };
        // Like each put, it ends the entry's lease.
        let is_leased = || {
            self.versions
                .get(&op.key)
                .is_some_and(|it| it.fields().lease != 0)
        };
        if old.as_ref() != Some(&new) || is_leased() {
            new.modify_index = next;
            self.changed.insert(op.key.clone(), Some(new.clone()));
        }
        self.pairs.push(new.bare());
    }
}
