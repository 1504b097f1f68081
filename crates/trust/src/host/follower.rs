//! Follower: keeps the cluster's token list in use on this node, and on its disk.
//!
//! So the node judges tokens without a quorum, also after a restart. Fetching, storing and answering
//! the leader go on side by side: a disk that hangs must not delay a revocation.

use std::sync::Arc;
use std::time::Duration;

use dui_core::{Mono, NodeId, Now};
use dui_kv::roster::TokenList;
use prost::Message;

use crate::bugs::{self, Bug};
use crate::rollout::Edition;
use crate::rollout::notice::{Confirmation, Notice};
use crate::secrets::{verified, with_check};

/// The leader tells of each change, but a thief of the cluster key can keep it from doing so.
const FETCH_EVERY: Duration = Duration::from_mins(10);
/// Any member can cause a fetch, so there is a pause after each.
const PAUSE: Duration = Duration::from_millis(20);
const RETRY: Duration = Duration::from_secs(1);
/// A clock can jump over an expiry, in either direction.
const EXPIRE_WITHIN: Duration = Duration::from_secs(10);
/// A query gets an answer after this time at the latest. None would mean that the node has no API.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);
const QUERIES_MAX: usize = 16;
/// Any member can write a notice, so there is a pause before a host acts on the next one. That
/// before a fetch doubles while fetches bring nothing new.
const NOTICE_PAUSE_MIN: Duration = Duration::from_secs(1);
const NOTICE_PAUSE_MAX: Duration = Duration::from_secs(4);
/// The hosts that a notice does not name first wait this long for their query,
const QUERY_WITHIN: Duration = Duration::from_secs(5);
/// and then fetch within this time, and not all at once.
const NOTICE_SPREAD_MS: u64 = 2_000;

/// `Q` is what the shell needs to answer a query of the leader.
pub enum Output<Q> {
    /// Get the list from a proven manager, and call [`Follower::handle_fetched`].
    Fetch,
    /// Accept the tokens of this list that are valid now, and no others.
    Use(Arc<TokenList>),
    /// Replace the list's file with these bytes, and call [`Follower::handle_stored`].
    Store(Vec<u8>),
    /// The edition that the query has named, or zeros if the node lacks it.
    Answer(Q, Edition),
    /// Send the leader the query [`CONFIRMATION_QUERY`](crate::rollout::CONFIRMATION_QUERY).
    Confirm(Vec<u8>),
    WakeAt(Mono),
}

pub struct Follower<Q> {
    list: Option<Arc<TokenList>>,
    /// When the valid tokens are picked next.
    use_at: Mono,
    fetch: Job,
    /// No fetch begins before this time.
    paused_until: Mono,
    store: Job,
    /// The edition and the step of the list that is being written, and of that on the disk.
    writing: (Edition, u64),
    stored: Option<(Edition, u64)>,
    /// The step of the keys on the disk. `None` on a node with key files.
    key_step: Option<u64>,
    /// Each with the edition that it names, and its deadline.
    queries: Vec<(Q, Option<Edition>, Mono)>,
    /// The pause after the last fetch, and its end. No notice causes a fetch before that.
    notice_pause: (Duration, Mono),
    /// What a notice wants this node to confirm, once it has that edition.
    owed: Option<Confirmation>,
    /// No confirmation is sent before this time.
    confirm_at: Mono,
}

/// Work that the shell does once at a time.
struct Job {
    due: Mono,
    is_running: bool,
}

/// The list in the bytes of an [`Output::Store`]. `None` if they are damaged.
pub fn read(bytes: &[u8]) -> Option<TokenList> {
    verified(bytes)
}

impl<Q> Follower<Q> {
    /// `list` is from the disk or from a join, so there may be a newer one.
    pub fn new(now: Mono, list: Option<Arc<TokenList>>, key_step: Option<u64>) -> Self {
        let due = if list.is_some() { now } else { Mono::MAX };
        let job = || Job {
            due,
            is_running: false,
        };
        Self {
            list,
            use_at: due,
            fetch: job(),
            paused_until: now,
            store: job(),
            writing: Default::default(),
            stored: None,
            key_step,
            queries: Vec::new(),
            notice_pause: (Duration::ZERO, now),
            owed: None,
            confirm_at: now,
        }
    }

    /// Whether [`Self::handle_query`] may be called.
    pub fn has_room(&self) -> bool {
        self.queries.len() < QUERIES_MAX
    }

    /// There may be a newer list.
    pub fn handle_outdated(&mut self) {
        self.fetch.due = self.paused_until;
    }

    pub fn handle_query(&mut self, now: Mono, query: Q, payload: &[u8]) {
        let edition = Edition::try_from(payload).ok();
        if self.settled().is_none_or(|it| Some(it.0) != edition) {
            self.handle_outdated();
        }
        self.queries.push((query, edition, now + ANSWER_WITHIN));
    }

    /// The shared entry [`NOTICE_KEY`](crate::rollout::NOTICE_KEY) has this value now. `me` is this node.
    pub fn handle_notice(&mut self, now: Mono, me: NodeId, value: &[u8]) {
        let Some(notice) = Notice::read(value) else {
            return;
        };
        let is_named = notice.names(me);
        if self
            .settled()
            .is_none_or(|it| notice.confirmation.edition != it.0)
        {
            // Even a host that is not named fetches, since a thief may have confirmed in its name.
            let spread = Duration::from_millis(me.0 as u64 % NOTICE_SPREAD_MS);
            let wait = if is_named {
                Duration::ZERO
            } else {
                QUERY_WITHIN + spread
            };
            let paused_until = match self.fetch.is_running {
                true => now + self.notice_pause.0.max(NOTICE_PAUSE_MIN),
                false => self.notice_pause.1,
            };
            // No later notice can postpone or cancel this fetch.
            self.fetch.due = self.fetch.due.min(paused_until.max(now + wait));
        }
        if is_named {
            self.owed = Some(notice.confirmation);
        }
    }

    /// `None` if no manager has answered.
    pub fn handle_fetched(&mut self, now: Mono, list: Option<TokenList>) {
        self.paused_until = now + PAUSE;
        let next = match &list {
            None => now + RETRY,
            Some(list) if *list == TokenList::default() => Mono::MAX,
            Some(_) => now + FETCH_EVERY,
        };
        self.fetch.end(next);
        self.fetch.due = self.fetch.due.max(self.paused_until);
        let list = list.filter(|it| self.list.as_deref() != Some(it));
        let pause = match list {
            Some(_) => NOTICE_PAUSE_MIN,
            None => (self.notice_pause.0 * 2).clamp(NOTICE_PAUSE_MIN, NOTICE_PAUSE_MAX),
        };
        self.notice_pause = (pause, now + pause);
        if let Some(list) = list {
            self.list = Some(list.into());
            (self.use_at, self.store.due) = (now, now);
        }
    }

    pub fn handle_stored(&mut self, now: Mono, is_written: bool) {
        self.store
            .end(if is_written { Mono::MAX } else { now + RETRY });
        if is_written || bugs::has(Bug::ConfirmsEarly) {
            self.stored = Some(self.writing);
        }
    }

    /// The keys of this step are in use and on the disk.
    pub fn handle_key_step(&mut self, step: u64) {
        self.key_step = Some(step);
    }

    pub fn poll(&mut self, now: Now) -> Output<Q> {
        if let Some(list) = self.list.clone() {
            if self.use_at <= now.mono {
                self.use_at = now.mono.saturating_add(next_expiry(&list, now.wall_ms));
                return Output::Use(list);
            } else if self.store.begins(now.mono) {
                self.writing = (list.edition(), list.step);
                return Output::Store(with_check(&*list));
            }
        }
        if self.fetch.begins(now.mono) {
            return Output::Fetch;
        }
        let whole = self
            .settled()
            .filter(|it| self.key_step.is_none_or(|own| own >= it.1));
        let has =
            |edition: Option<Edition>| edition.filter(|it| whole.is_some_and(|own| own.0 == *it));
        let is_due = |it: &(Q, Option<Edition>, Mono)| has(it.1).is_some() || it.2 <= now.mono;
        if let Some(index) = self.queries.iter().position(is_due) {
            let (query, edition, _) = self.queries.remove(index);
            return Output::Answer(query, has(edition).unwrap_or_default());
        }
        let is_due = |it: &mut Confirmation| {
            whole.is_some_and(|own| it.edition == own.0) || bugs::has(Bug::ConfirmsNotice)
        };
        if self.confirm_at <= now.mono
            && let Some(confirmation) = self.owed.take_if(is_due)
        {
            self.confirm_at = now.mono + NOTICE_PAUSE_MIN;
            return Output::Confirm(confirmation.encode_to_vec());
        }
        let jobs = [&self.fetch, &self.store]
            .into_iter()
            .filter(|it| !it.is_running);
        let times = jobs
            .map(|it| it.due)
            .chain(self.queries.iter().map(|it| it.2))
            .chain(
                self.owed
                    .as_ref()
                    .map(|_| self.confirm_at)
                    .filter(|it| *it > now.mono),
            );
        Output::WakeAt(times.fold(self.use_at, Mono::min))
    }

    /// The stored list, if it is also in use, and no other is on its way. An edition can come again: a
    /// token is created and revoked. A node that has only stored the first list must not confirm the third.
    fn settled(&self) -> Option<(Edition, u64)> {
        let is_busy = self.fetch.is_running || self.store.is_running || self.store.due < Mono::MAX;
        self.stored
            .filter(|_| !is_busy || bugs::has(Bug::ConfirmsEarly))
    }
}

impl Job {
    fn begins(&mut self, now: Mono) -> bool {
        let begins = !self.is_running && self.due <= now;
        if begins {
            (self.due, self.is_running) = (Mono::MAX, true);
        }
        begins
    }

    /// If the job became due while it ran, it stays due.
    fn end(&mut self, next: Mono) {
        (self.due, self.is_running) = (self.due.min(next), false);
    }
}

fn next_expiry(list: &TokenList, wall_ms: u64) -> Duration {
    let ends = list.tokens.iter().filter_map(|it| it.expires_ms);
    let left = ends.map(|end| match end.saturating_sub(wall_ms) {
        0 => EXPIRE_WITHIN,
        left_ms => EXPIRE_WITHIN.min(Duration::from_millis(left_ms)),
    });
    left.min().unwrap_or(Duration::MAX)
}
