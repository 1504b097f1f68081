//! Tables: the flags and holders of keys, the sessions, and the lock delays.

use std::sync::Arc;

use prost::Message;

use super::messages::{Pair, Session};
use crate::record::Record;
use crate::sequence::Sequence;

/// What a row adds to the quota besides its texts.
pub(crate) const ROW_BYTES: u64 = 128;

/// What Consul knows of an entry besides its value. Most entries have no note.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Note {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub(crate) flags: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) lock_index: u64,
    #[prost(int64, tag = "4")]
    pub(crate) session: i64,
    /// The revision at which that session got the key.
    #[prost(int64, tag = "5")]
    pub(crate) acquired: i64,
}

/// Nobody gets this key before that time. The key need not exist.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Delay {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub(crate) until_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tables {
    /// By key.
    pub(crate) notes: Sequence<Arc<Note>>,
    /// The notes with a session, by session and key.
    pub(crate) held: Sequence<Arc<Note>>,
    /// By lease.
    pub(crate) sessions: Sequence<Arc<Session>>,
    /// By key.
    pub(crate) delays: Sequence<Arc<Delay>>,
    /// The same, by their end and key.
    ends: Sequence<Arc<Delay>>,
    /// Rises whenever a session begins or ends. A revision without an event would confuse etcd's tools.
    pub(crate) index: u64,
    /// The part of the quota that notes and sessions use.
    pub(crate) bytes: u64,
}

impl Tables {
    pub(crate) fn is_used(&self) -> bool {
        self.index > 0 || self.bytes > 0
    }

    pub(crate) fn rows(&self) -> u64 {
        (self.notes.len() + self.sessions.len() + self.delays.len()) as u64
    }

    pub(crate) fn note(&self, key: &[u8]) -> Option<&Arc<Note>> {
        note_in(&self.notes, key)
    }

    /// It shares the bytes of the record.
    pub(crate) fn pair(&self, record: &Record) -> Pair {
        let (fields, bytes) = (record.fields(), record.clone().into_bytes());
        let note = self
            .note(fields.key)
            .map(|it| (it.flags, it.lock_index, it.session));
        let (flags, lock_index, session) = note.unwrap_or_default();
        Pair {
            key: bytes.slice_ref(fields.key),
            value: bytes.slice_ref(fields.value),
            flags,
            lock_index,
            session,
            create_index: fields.create_revision as u64,
            modify_index: fields.mod_revision as u64,
        }
    }

    /// The keys that a session holds, from `key` on.
    pub(crate) fn held<'a>(
        &'a self,
        lease: i64,
        key: &[u8],
    ) -> impl Iterator<Item = &'a Arc<Note>> + use<'a> {
        self.held
            .iter_from(self.place_of_held(lease, key))
            .take_while(move |it| it.session == lease)
    }

    pub(crate) fn count_held(&self, lease: i64) -> usize {
        self.held.partition_point(|it| it.session <= lease) - self.place_of_held(lease, &[])
    }

    pub(crate) fn all_held(&self) -> impl Iterator<Item = &Arc<Note>> {
        self.held.iter_from(0)
    }

    fn place_of_held(&self, lease: i64, key: &[u8]) -> usize {
        self.held
            .partition_point(|it| (it.session, &*it.key) < (lease, key))
    }

    pub(crate) fn session(&self, lease: i64) -> Option<&Session> {
        let found = self
            .sessions
            .get(self.sessions.partition_point(|it| it.lease < lease));
        found.map(|it| &**it).filter(|it| it.lease == lease)
    }

    pub(crate) fn is_delayed(&self, key: &[u8]) -> bool {
        self.delays
            .get(self.place_of_delay(key))
            .is_some_and(|it| it.key == key)
    }

    fn place_of_delay(&self, key: &[u8]) -> usize {
        self.delays.partition_point(|it| *it.key < *key)
    }

    pub(crate) fn set_note(&mut self, note: Note) {
        self.remove_note(&note.key);
        if (note.flags, note.lock_index, note.session) == (0, 0, 0) {
            return;
        }
        let note = Arc::new(note);
        self.bytes += note.key.len() as u64 + ROW_BYTES;
        if note.session != 0 {
            self.held
                .insert(self.place_of_held(note.session, &note.key), note.clone());
        }
        self.notes
            .insert(self.notes.partition_point(|it| it.key < note.key), note);
    }

    pub(crate) fn remove_note(&mut self, key: &[u8]) {
        if self.note(key).is_some() {
            let note = self
                .notes
                .remove(self.notes.partition_point(|it| *it.key < *key));
            self.bytes -= key.len() as u64 + ROW_BYTES;
            if note.session != 0 {
                self.held.remove(self.place_of_held(note.session, key));
            }
        }
    }

    pub(crate) fn add_session(&mut self, session: Session) {
        self.bytes += session.encoded_len() as u64 + ROW_BYTES;
        self.sessions.insert(
            self.sessions.partition_point(|it| it.lease < session.lease),
            session.into(),
        );
    }

    pub(crate) fn remove_session(&mut self, lease: i64) -> Option<Arc<Session>> {
        self.bytes -= self.session(lease)?.encoded_len() as u64 + ROW_BYTES;
        Some(
            self.sessions
                .remove(self.sessions.partition_point(|it| it.lease < lease)),
        )
    }

    /// The key has none, because it was held.
    pub(crate) fn add_delay(&mut self, delay: Delay) {
        let delay = Arc::new(delay);
        self.delays
            .insert(self.place_of_delay(&delay.key), delay.clone());
        self.ends.insert(
            self.ends
                .partition_point(|it| (it.until_ms, &it.key) < (delay.until_ms, &delay.key)),
            delay,
        );
    }

    pub(crate) fn end_delays(&mut self, now_ms: u64) {
        while self.ends.get(0).is_some_and(|it| it.until_ms <= now_ms) {
            let delay = self.ends.remove(0);
            self.delays.remove(self.place_of_delay(&delay.key));
        }
    }
}

pub(crate) fn note_in<'a>(notes: &'a Sequence<Arc<Note>>, key: &[u8]) -> Option<&'a Arc<Note>> {
    notes
        .get(notes.partition_point(|it| *it.key < *key))
        .filter(|it| it.key == key)
}
