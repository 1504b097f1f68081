//! History: applies a change with its [stamp](crate::stamp), and answers [questions](crate::history)
//! about the past.

use super::Store;
use crate::auth::KeySet;
use crate::error::Error;
use crate::history::{
    Ask, Gap, LIMIT_MAX, Moment, Page, Version, cursor_before, marks_a_lock, place_of,
};
use crate::keys::Keys;
use crate::record::Record;
use crate::response::Response;
use crate::stamp::Stamped;

/// A page ends with the version that reaches this size.
const PAGE_BYTES: usize = 1 << 20;

impl Store {
    /// Whether only a manager that knows stamps can hold this store.
    #[doc(hidden)]
    pub fn has_stamps(&self) -> bool {
        !self.callers.names.is_empty()
    }

    pub(super) fn apply_stamped(&mut self, stamped: Stamped) -> Result<Response, Error> {
        let opened = stamped.open(&mut self.callers, self.consul.notes.clone());
        let (pen, change) = opened.ok_or(Error::EmptyKey)?;
        self.versions.pen = Some(pen);
        let result = self.change(&change);
        self.versions.pen = None;
        result
    }

    /// The changes are those of the `readable` keys. The entries of a moment are never filtered,
    /// because a missing one would look deleted. `now_ms` is the Unix time.
    #[doc(hidden)]
    pub fn history(&self, ask: &Ask, readable: &KeySet, now_ms: u64) -> Page {
        let (mut span, limit) = (ask.span(), ask.limit.clamp(1, LIMIT_MAX) as usize);
        let mut page = Page {
            revision: self.revision(),
            oldest: self.compacted().max(1),
            oldest_ms: self.versions.oldest_ms(),
            ..Page::default()
        };
        let records = match ask.at.map(|it| self.revision_of(span.keys(), it, now_ms)) {
            None => {
                let before = place_of(&ask.cursor).unwrap_or((i64::MAX, 0));
                let keys = KeySet::from_iter([span]).within(readable);
                self.versions.latest(&keys, before, limit + 1)
            }
            Some(Ok(revision)) => {
                (page.revision, span.start) = (revision, span.start.max(ask.cursor.clone()));
                self.versions
                    .read(span.keys(), revision)
                    .take(limit + 1)
                    .collect()
            }
            Some(Err(gap)) => {
                page.set_gap(gap);
                return page;
            }
        };
        let mut bytes = 0;
        for record in records {
            if page.versions.len() == limit || bytes >= PAGE_BYTES {
                page.cursor = match (ask.at, record.place()) {
                    (None, (revision, number)) => cursor_before(revision, number + 1),
                    (Some(_), _) => record.key().into(),
                };
                break;
            }
            bytes += record.bytes().len();
            page.versions.push(self.version(record));
        }
        page
    }

    fn revision_of(&self, keys: Keys<'_>, moment: Moment, now_ms: u64) -> Result<i64, Gap> {
        let revision = match moment {
            Moment::Revision(..=0) => self.revision(),
            Moment::Revision(revision) => revision,
            Moment::UnixMs(ms) if ms > now_ms => return Err(Gap::Future),
            Moment::UnixMs(ms) => self.versions.revision_at(keys, ms)?,
            Moment::AgoMs(ms) => self.versions.revision_at(keys, now_ms.saturating_sub(ms))?,
        };
        match self.versions.check(revision) {
            Ok(()) => Ok(revision),
            Err(Error::Compacted) => Err(Gap::Past),
            Err(_) => Err(Gap::Future),
        }
    }

    fn version(&self, record: &Record) -> Version {
        let (fields, pair, stamp) = (record.fields(), self.consul.pair(record), record.stamp());
        let of_consul = match self.versions.after(record) {
            _ if record.is_deletion() => Some((0, false)),
            Some(next) => next.stamp().map(|it| (it.old_flags, it.was_held)),
            None => Some((pair.flags, pair.session != 0)),
        };
        // Without a stamp, only the name tells. Consul's clients refuse a lock that lacks its flags.
        let seems_lock = self.has_consul() && fields.key.ends_with(b"lock");
        Version {
            key: pair.key,
            value: pair.value,
            revision: fields.mod_revision,
            create_revision: fields.create_revision,
            version: fields.version,
            lease: fields.lease,
            flags: of_consul.map(|it| it.0),
            is_held: fields.lease != 0
                || of_consul.map_or(seems_lock, |it| it.1 || marks_a_lock(it.0)),
            at_ms: stamp.as_ref().map(|it| it.at_ms),
            cause: stamp.as_ref().map_or(0, |it| it.cause.into()),
            caller: stamp.map(|it| it.caller(&self.callers)).unwrap_or_default(),
        }
    }
}
