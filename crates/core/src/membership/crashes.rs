//! Crashes: tracks the members that might have crashed. Also tracks the *witnesses*: the other
//! nodes that this node asks to check such a member.
//!
//! Each member that is being checked has a [`Confirmation`]. This module chooses the witnesses, and
//! passes each report on to the right confirmation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand_chacha::ChaCha12Rng;
use rand_core::Rng;

use super::act::Act;
use super::confirm::{Confirmation, Outcome};
use super::table::Table;
use crate::clock::Mono;
use crate::id::NodeId;
use crate::wire::{Subject, Verdict};

/// Maximum number of members that are checked for a crash at the same time. If more members stop
/// answering, this node suspects the additional members, but starts no crash check for them.
const OPEN_MAX: usize = 128;

/// The current result of a crash check for one member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Judgement {
    pub(super) subject: Subject,
    pub(super) outcome: Outcome,
    /// Whether the member's address refused this node's ping.
    pub(super) refused: bool,
}

/// All members that may have crashed.
#[derive(Debug)]
pub(super) struct Crashes {
    /// Number of other members that have to confirm a crash.
    witnesses: usize,
    open: BTreeMap<NodeId, Confirmation>,
    /// Members whose idle stream to this node has ended without a goodbye message.
    streams_lost: BTreeSet<NodeId>,
}

impl Crashes {
    pub(super) fn new(witnesses: usize) -> Self {
        Self {
            witnesses,
            open: BTreeMap::new(),
            streams_lost: BTreeSet::new(),
        }
    }

    // --- getters ---

    /// Whether this member is being checked for a crash.
    pub(super) fn has(&self, id: NodeId) -> bool {
        self.open.contains_key(&id)
    }

    /// Whether the maximum number of checks is reached.
    pub(super) fn is_full(&self) -> bool {
        self.open.len() >= OPEN_MAX
    }

    /// The members that are being checked for a crash.
    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.open.keys().copied().collect()
    }

    /// Returns this node's verdict on a member that did not answer our probe. `refused` is true if
    /// the member's address refused the probe.
    pub(super) fn verdict_on_silence(&self, id: NodeId, refused: bool) -> Verdict {
        match (refused, self.streams_lost.contains(&id)) {
            (true, _) => Verdict::Refused,
            (false, true) => Verdict::StreamLost,
            (false, false) => Verdict::Silent,
        }
    }

    // --- evidence ---

    /// Records that a member's idle stream to this node has closed without a goodbye message.
    pub(super) fn stream_lost(&mut self, id: NodeId) {
        self.streams_lost.insert(id);
    }

    /// Records that a member has answered. This proves that the member has not crashed, even if the
    /// other nodes that check the member (the witnesses) have not reported yet.
    pub(super) fn answered(&mut self, id: NodeId) {
        self.streams_lost.remove(&id);
        self.own_verdict(id, Verdict::Answered);
    }

    /// Records the result of this node's own probe of the member `id`.
    pub(super) fn own_verdict(&mut self, id: NodeId, verdict: Verdict) {
        if let Some(crash) = self.open.get_mut(&id) {
            crash.own_verdict(verdict);
        }
    }

    /// Passes the verdict of a witness to the matching crash check. A witness is a node that was
    /// asked to ping a member that might have crashed. Returns the member that the verdict is
    /// about.
    pub(super) fn handle_report(
        &mut self,
        seq: u32,
        from: NodeId,
        verdict: Verdict,
    ) -> Option<NodeId> {
        let mut open = self.open.iter_mut();
        open.find_map(|(id, crash)| crash.report(seq, from, verdict).then_some(*id))
    }

    // --- commands ---

    /// Begins to check whether a member has crashed. `live` is the number of live
    /// members, including this node.
    pub(super) fn question(&mut self, now: Mono, subject: Subject, live: usize) {
        let crash = Confirmation::new(now, subject, live, self.witnesses);
        self.open.insert(subject.id, crash);
    }

    /// Chooses the witnesses to ask now, and returns the requests.
    pub(super) fn ask_witnesses(
        &mut self,
        now: Mono,
        table: &Table,
        id: NodeId,
        rng: &mut ChaCha12Rng,
    ) -> Vec<Act> {
        let Some(crash) = self.open.get_mut(&id) else {
            return Vec::new();
        };
        let (subject, wanted) = (crash.subject(), crash.wants(now));
        let witnesses = witnesses(table, crash, wanted, rng).into_iter();
        let ask = |who| {
            let seq = rng.next_u32();
            crash.asked(seq, who);
            Act::AskConfirm { who, seq, subject }
        };
        witnesses.map(ask).collect()
    }

    /// Returns the current result of the crash check for this member. If the result is
    /// final, removes the check.
    pub(super) fn judge(&mut self, now: Mono, id: NodeId) -> Option<Judgement> {
        let crash = self.open.get(&id)?;
        let judgement = Judgement {
            subject: crash.subject(),
            outcome: crash.outcome(now),
            refused: crash.is_refused(),
        };
        if judgement.outcome != Outcome::Open {
            self.open.remove(&id);
        }
        Some(judgement)
    }

    /// Removes the crash check for this member, and the record of its lost stream.
    pub(super) fn settled(&mut self, id: NodeId) {
        self.open.remove(&id);
        self.streams_lost.remove(&id);
    }

    /// Cancels all crash checks. Keeps the records of lost streams, as evidence for later
    /// checks.
    pub(super) fn close_all(&mut self) {
        self.open.clear();
    }

    /// Cancels all crash checks, and forgets which streams were lost. Call this when this node has
    /// a new address. The address change has closed the streams, so their loss is not evidence of a
    /// crash.
    pub(super) fn clear(&mut self) {
        self.open.clear();
        self.streams_lost.clear();
    }

    // --- time ---

    /// When the next check is due.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.open.values().map(Confirmation::deadline).min()
    }

    /// Delays all deadlines by this time.
    pub(super) fn postpone(&mut self, by: Duration) {
        for crash in self.open.values_mut() {
            crash.postpone(by);
        }
    }
}

/// Chooses the witnesses to ask about a crash. Witnesses are nodes that also ping the member. The
/// member's neighbours in the sorted list of ids are chosen first, because they have an idle stream
/// to the member. Such a stream matters if the member's whole host is gone. In that case, no ping
/// is refused, and a lost stream is the only evidence of the crash. Any further witnesses are
/// chosen at random.
fn witnesses(
    table: &Table,
    crash: &Confirmation,
    wanted: usize,
    rng: &mut ChaCha12Rng,
) -> Vec<NodeId> {
    if wanted == 0 {
        return Vec::new();
    }
    let id = crash.subject().id;
    let live = table.live();
    let mut found: Vec<NodeId> = Vec::new();
    if let Ok(place) = live.binary_search(&id) {
        let n = live.len();
        for offset in [1, n - 1, 2, n.saturating_sub(2)] {
            let who = live[(place + offset) % n];
            if who != id && who != table.me() && !crash.has_asked(who) && !found.contains(&who) {
                found.push(who);
            }
        }
    }
    found.truncate(wanted);
    let more = wanted - found.len();
    found.extend(table.sample(more, rng, |who| {
        who == id || crash.has_asked(who) || found.contains(&who)
    }));
    found
}
