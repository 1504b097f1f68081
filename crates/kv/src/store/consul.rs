//! Consul: applies and answers the requests for [its keys and sessions](crate::consul).

use prost::Message;

use super::{ITEM_BYTES, Store, VISITS_WITH_WRITES_MAX};
use crate::auth::{Level, Rights, Span};
use crate::consul::{
    Delay, Draft, Failed, Fault, Note, OPS_MAX, Outcome, Pair, ROW_BYTES, Request, SESSIONS_MAX,
    Session, Verb,
};
use crate::error::Error;
use crate::keys::{Keys, prefix_end};
use crate::leases::TTL_MAX_S;
use crate::limits::Limits;
use crate::record::{NUMBERS_BYTES_MAX, Record};

/// As in Consul, a longer lock delay is cut to this.
const DELAY_MAX_MS: u64 = 60_000;

impl Store {
    /// Whether only a manager that knows Consul's sessions can hold this store.
    #[doc(hidden)]
    pub fn has_consul(&self) -> bool {
        self.consul.is_used()
    }

    #[doc(hidden)]
    pub fn session(&self, lease: i64) -> Option<&Session> {
        self.consul.session(lease)
    }

    #[doc(hidden)]
    pub fn sessions(&self) -> impl Iterator<Item = &Session> {
        self.consul.sessions.iter_from(0).map(|it| &**it)
    }

    #[doc(hidden)]
    pub fn sessions_index(&self) -> u64 {
        self.consul.index.max(1)
    }

    #[doc(hidden)]
    pub fn held_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.consul.all_held().map(|it| &*it.key)
    }

    #[doc(hidden)]
    pub fn held_count(&self, lease: i64) -> usize {
        self.consul.count_held(lease)
    }

    /// The session that holds a key, and the revision at which it got it.
    #[doc(hidden)]
    pub fn holder(&self, key: &[u8]) -> Option<(&Session, i64)> {
        let note = self.consul.note(key)?;
        Some((self.consul.session(note.session)?, note.acquired))
    }

    #[doc(hidden)]
    pub fn pairs<'a>(&'a self, keys: Keys<'a>) -> impl Iterator<Item = Pair> {
        self.newest(keys).map(|it| self.consul.pair(it))
    }

    /// The keys in `span`, each cut after the first `separator` behind its first `skipped` bytes. The
    /// time grows with the result, not with the keys that it stands for.
    #[doc(hidden)]
    pub fn names<'a>(
        &'a self,
        span: &'a Span,
        skipped: usize,
        separator: &'a [u8],
    ) -> impl Iterator<Item = Vec<u8>> {
        let mut next = Some(span.start.clone());
        std::iter::from_fn(move || {
            let from = next.take()?;
            let key = self
                .newest(Keys::From(&from))
                .next()
                .map(Record::key)
                .filter(|it| span.keys().contain(it))?;
            let mut parts = key[skipped..].windows(separator.len().max(1));
            let cut = parts
                .position(|it| it == separator)
                .map(|at| &key[..skipped + at + separator.len()]);
            next = cut.map_or_else(|| Some([key, &[0]].concat()), prefix_end);
            Some(cut.unwrap_or(key).into())
        })
    }

    /// The revision of the last change of these keys. For a missing key, a compaction counts as one,
    /// because it may have removed its deletion.
    #[doc(hidden)]
    pub fn index_of(&self, keys: Keys<'_>) -> u64 {
        let index = match keys {
            Keys::One(key) if let Some(record) = self.versions.get(key) => record.mod_revision(),
            Keys::One(_) => self.versions.last_change(keys).max(self.compacted()),
            _ => self
                .versions
                .last_change(keys)
                .max(self.versions.last_forgotten(keys)),
        };
        index.max(1) as u64
    }

    /// How many versions [`Self::index_of`] visits at most.
    #[doc(hidden)]
    pub fn index_visits(&self, keys: Keys<'_>) -> usize {
        self.versions.count_all(keys)
    }

    /// The leader's checks. Returns how many keys the request visits.
    #[doc(hidden)]
    pub fn check_consul(&self, request: &Request, limits: Limits) -> Result<usize, Error> {
        if request.ops.len() > OPS_MAX
            || request
                .ops
                .iter()
                .any(|it| Verb::try_from(it.verb).is_err())
        {
            return Err(Error::TooManyOperations);
        } else if request.encoded_len() > limits.request_bytes() {
            return Err(Error::TooLarge);
        } else if request
            .ops
            .iter()
            .any(|it| it.key.is_empty() && !it.verb().is_for_tree())
        {
            return Err(Error::EmptyKey);
        }
        let visits = self.consul_visits(request);
        let is_plain = matches!(&request.ops[..], [op] if op.verb() == Verb::DeleteTree);
        (is_plain || visits <= VISITS_WITH_WRITES_MAX)
            .then_some(visits)
            .ok_or(Error::TooManyKeys)
    }

    pub(super) fn consul_visits(&self, request: &Request) -> usize {
        let trees = request.ops.iter().filter(|it| it.verb().is_for_tree());
        request.ops.len()
            + trees
                .map(|it| it.with_keys(|keys| self.versions.places(keys).len()))
                .sum::<usize>()
    }

    #[doc(hidden)]
    pub fn permits_consul(&self, rights: &Rights, request: &Request) -> bool {
        (request.session.is_none() || rights.level() >= Level::Write)
            && request.ops.iter().all(|op| {
                let allowed = if op.verb().writes() {
                    rights.writable()
                } else {
                    rights.readable()
                };
                // With a foreign key in its session, the owner could no longer renew that.
                op.with_keys(|keys| allowed.covers(keys) && rights.readable().covers(keys))
                    && (op.verb() != Verb::Lock || self.is_lease_within(op.session, allowed))
            })
    }

    /// Answers a request that does not write.
    #[doc(hidden)]
    pub fn read_consul(&self, request: &Request) -> Outcome {
        Draft::run(&self.versions, &self.consul, request).0
    }

    pub(super) fn apply_consul(&mut self, request: Request) -> Result<Outcome, Error> {
        self.admit(growth_bytes(self, &request))?;
        if let Some(session) = request.session {
            return self.begin_session(session);
        } else if let [op] = &request.ops[..]
            && op.verb() == Verb::DeleteTree
        {
            op.with_keys(|keys| self.versions.delete(keys));
            return Ok(Outcome::default());
        }
        let (outcome, changed) = Draft::run(&self.versions, &self.consul, &request);
        for (key, pair) in changed {
            // A transaction can delete a key, and create it again.
            if pair
                .as_ref()
                .is_none_or(|it| it.create_index == it.modify_index)
            {
                self.versions.delete(Keys::One(&key));
                self.consul.remove_note(&key);
            }
            if let Some(Pair {
                value,
                flags,
                lock_index,
                session,
                ..
            }) = pair
            {
                self.versions.put(&key, &value, 0);
                let kept = self.consul.note(&key).filter(|it| it.session == session);
                let acquired = kept.map_or(self.revision(), |it| it.acquired);
                self.consul.set_note(Note {
                    key: key.to_vec(),
                    flags,
                    lock_index,
                    session,
                    acquired,
                });
            }
        }
        // The notes are right, also that of a key which is new again.
        self.versions.commit();
        Ok(outcome)
    }

    fn begin_session(&mut self, session: Session) -> Result<Outcome, Error> {
        let mut outcome = Outcome::default();
        if self.consul.sessions.len() >= SESSIONS_MAX {
            outcome.failed.push(Failed {
                fault: Fault::TooMany.into(),
                ..Failed::default()
            });
            return Ok(outcome);
        }
        // Consul waits twice the TTL, and Patroni counts on that.
        let ttl = if session.ttl_ms == 0 {
            TTL_MAX_S
        } else {
            session.ttl_ms.div_ceil(500) as i64
        };
        outcome.session = self.leases.grant(session.lease, ttl, self.now_ms)?.id;
        let index = self.next_sessions_index();
        self.consul.add_session(Session { index, ..session });
        Ok(outcome)
    }

    /// Releases or deletes the keys of a lease that has ended, if it is a session.
    pub(super) fn end_session(&mut self, lease: i64) {
        let Some(session) = self.consul.remove_session(lease) else {
            return;
        };
        self.next_sessions_index();
        let until_ms = self.now_ms + session.lock_delay_ns.div_ceil(1_000_000).min(DELAY_MAX_MS);
        for note in Vec::from_iter(self.consul.held(lease, &[]).cloned()) {
            match self.versions.get(&note.key).cloned() {
                Some(old) if !session.deletes => {
                    self.versions
                        .put(&note.key, old.fields().value, old.fields().lease)
                }
                _ => drop(self.versions.delete(Keys::One(&note.key))),
            }
            self.consul.set_note(Note {
                session: 0,
                ..Note::clone(&note)
            });
            self.consul.add_delay(Delay {
                key: note.key.clone(),
                until_ms,
            });
        }
    }

    pub(super) fn next_sessions_index(&mut self) -> u64 {
        self.consul.index = self.consul.index.max(self.revision() as u64) + 1;
        self.consul.index
    }

    /// Ends a revision. A note goes with its entry, whatever has deleted that.
    pub(super) fn commit(&mut self) {
        if self.consul.notes.len() > 0 {
            for change in self.versions.uncommitted().filter(|it| it.is_deletion()) {
                self.consul.remove_note(change.key());
            }
        }
        self.versions.commit();
    }
}

/// An upper bound for the bytes that a request writes. A holder can keep and release its lock even
/// in a full store.
pub(super) fn growth_bytes(store: &Store, request: &Request) -> u64 {
    if let ([op], None) = (&request.ops[..], &request.session)
        && op.session != 0
        && let Some(old) = store
            .pairs(Keys::One(&op.key))
            .find(|it| it.session == op.session)
    {
        match op.verb() {
            Verb::Unlock if op.value.len() <= old.value.len() => return 0,
            Verb::Lock if (&op.value, op.flags) == (&old.value, old.flags) => return 0,
            _ => {}
        }
    }
    let puts = request
        .ops
        .iter()
        .filter(|it| it.verb().puts())
        .map(|it| 2 * it.key.len() + it.value.len());
    let all = puts.chain(request.session.as_ref().map(Message::encoded_len));
    all.map(|bytes| (bytes + NUMBERS_BYTES_MAX) as u64 + ITEM_BYTES + ROW_BYTES)
        .sum()
}
