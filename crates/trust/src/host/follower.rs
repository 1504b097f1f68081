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
/// Any member can send all others a notice, so there is a pause after each.
const NOTICE_PAUSE: Duration = Duration::from_secs(1);
/// The hosts that a notice does not name follow it within this time, and not all at once.
const NOTICE_SPREAD_MS: u64 = 2_000;
/// If it names others, they first wait this long for their query.
const QUERY_WITHIN: Duration = Duration::from_secs(5);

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
    /// The latest notice, whether this node must confirm it, and when it follows it.
    notice: Option<(Confirmation, bool, Mono)>,
    /// No notice is followed before this time.
    notice_paused_until: Mono,
    /// It is sent as soon as it is true.
    owed: Option<Confirmation>,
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
            notice: None,
            notice_paused_until: now,
            owed: None,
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
        let notice = Notice::decode(value).ok();
        let Some(notice) =
            notice.filter(|it| it.confirmation.edition.len() == size_of::<Edition>())
        else {
            return;
        };
        let spread = Duration::from_millis(me.0 as u64 % NOTICE_SPREAD_MS);
        let (must_confirm, wait) = match notice.names(me) {
            true => (true, Duration::ZERO),
            false if notice.names.is_empty() => (true, spread),
            // A thief may have confirmed in this node's name.
            false => (false, QUERY_WITHIN + spread),
        };
        let due = self.notice_paused_until.max(now + wait);
        // Further notices must not postpone it.
        let due = self.notice.as_ref().map_or(due, |it| it.2.min(due));
        self.notice = Some((notice.confirmation, must_confirm, due));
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
        if let Some(list) = list.filter(|it| self.list.as_deref() != Some(it)) {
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
        self.follow_notice(now.mono);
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
        let is_true = |it: &mut Confirmation| {
            whole.is_some_and(|own| it.edition == own.0) || bugs::has(Bug::ConfirmsNotice)
        };
        if let Some(confirmation) = self.owed.take_if(is_true) {
            return Output::Confirm(confirmation.encode_to_vec());
        }
        let jobs = [&self.fetch, &self.store]
            .into_iter()
            .filter(|it| !it.is_running);
        let times = jobs
            .map(|it| it.due)
            .chain(self.queries.iter().map(|it| it.2))
            .chain(self.notice.as_ref().map(|it| it.2));
        Output::WakeAt(times.fold(self.use_at, Mono::min))
    }

    fn follow_notice(&mut self, now: Mono) {
        if let Some((confirmation, must_confirm, _)) = self.notice.take_if(|it| it.2 <= now) {
            if self.settled().is_none_or(|it| confirmation.edition != it.0) {
                self.handle_outdated();
            }
            self.notice_paused_until = now + NOTICE_PAUSE;
            self.owed = must_confirm.then_some(confirmation);
        }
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
