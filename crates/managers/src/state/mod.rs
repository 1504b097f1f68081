//! State: the data that the managers replicate with Raft.
//!
//! All managers apply the same log records in the same order, so they all have the same [`State`].
//! Each record that changes something increases the revision. The revision of an election is the
//! leader's fencing token. Terms and log indexes cannot be fencing tokens, because they are reset
//! when a cluster is recovered.

mod command;
pub mod format;
mod loading;
mod revisions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use dui_core::{LEADER_NUMBER_MAX, NodeId};

use crate::bootstrap::Decision;
use crate::ids::ClusterId;
use crate::version::ClusterVersion;
pub use command::{Command, Gone, Outcome, VIEW_CHANGES_MAX, ViewMember};
pub use loading::Loading;
use revisions::{EPOCH_MS, RAISE_MIN, increased, since_backup, since_copy};
pub use revisions::{RAISE, revision_after};

/// The maximum number of views that the state keeps. Nodes that were offline need old
/// views to catch up.
pub const VIEWS_MAX: usize = 1_024;

/// The leader, and the revision of its election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Election {
    /// The id of the leader.
    pub leader: NodeId,
    /// The term in which the leader was elected.
    pub term: u64,
    /// The leader's fencing token. It is higher than all earlier fencing tokens.
    pub revision: u64,
}

/// A numbered change of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// The sequence number of the view. The numbers start at 1 and have no gaps.
    pub number: u64,
    /// The revision of the record that created the view.
    pub revision: u64,
    /// New members, and members whose name, address or role has changed.
    pub joined: Vec<ViewMember>,
    /// Members that are gone.
    pub gone: Vec<Gone>,
}

/// What the managers agree on.
///
/// Clones share their large parts, so a clone is cheap. When a clone is changed, only the changed
/// part is copied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    decision: Option<Decision>,
    revision: u64,
    election: Option<Election>,
    members: Arc<BTreeMap<NodeId, ViewMember>>,
    /// The managers that an operator has excluded from voting.
    demoted: Arc<BTreeSet<NodeId>>,
    /// The newest views, without gaps.
    views: Arc<VecDeque<Arc<View>>>,
    /// The predecessors of this cluster: the lost clusters from which it was recovered.
    /// The oldest comes first.
    origins: Arc<[ClusterId]>,
    /// The consistent entries. They have their own revisions.
    kv: dui_kv::Store,
    /// The cluster version, if a record has named one.
    version: Option<ClusterVersion>,
}

impl State {
    /// The cluster version. Only a manager that knows this version can hold the state.
    pub fn version(&self) -> ClusterVersion {
        self.version.unwrap_or_else(|| match self.has_kv() {
            true => ClusterVersion::ENTRIES,
            false => ClusterVersion::FIRST,
        })
    }

    fn has_kv(&self) -> bool {
        self.kv != dui_kv::Store::default()
    }

    /// The decision whether the cluster exists. `None` until the group has decided.
    pub fn decision(&self) -> Option<Decision> {
        self.decision
    }

    /// The current revision: the first revision of the cluster, plus the number of
    /// changes.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The latest election.
    pub fn election(&self) -> Option<Election> {
        self.election
    }

    /// The members of the newest view.
    pub fn members(&self) -> &BTreeMap<NodeId, ViewMember> {
        &self.members
    }

    /// The number of the newest view; 0 if there is none.
    pub fn view(&self) -> u64 {
        self.views.back().map_or(0, |view| view.number)
    }

    /// The managers that an operator has excluded from voting.
    pub fn demoted(&self) -> &BTreeSet<NodeId> {
        &self.demoted
    }

    /// The predecessors of this cluster: the lost clusters from which it was recovered.
    /// The oldest comes first.
    pub fn origins(&self) -> &[ClusterId] {
        &self.origins
    }

    /// The consistent entries.
    pub fn kv(&self) -> &dui_kv::Store {
        &self.kv
    }

    /// This state without the keys and their history. It must be neither saved nor continued.
    #[doc(hidden)]
    #[must_use]
    pub fn without_entries(&self) -> State {
        State {
            kv: self.kv.without_records(),
            ..self.clone()
        }
    }

    /// Returns the first revision for a new cluster that an operator creates from this state, for
    /// its elections and for its entries. It is higher than `above`. See [`revision_after`].
    pub fn raised(&self, above: u64, wall_ms: u64) -> Option<u64> {
        revision_after(
            self.revision.max(self.entries_reached(wall_ms)).max(above),
            wall_ms,
        )
    }

    /// Like [`Self::raised`], for the state of a backup that was made at the Unix time `made_ms`.
    pub fn raised_since(&self, made_ms: u64, above: u64, wall_ms: u64) -> Option<u64> {
        let entries = since_backup(self.kv.revision().unsigned_abs(), made_ms, wall_ms);
        revision_after(self.revision.max(entries).max(above), wall_ms)
    }

    /// How far the entries may have come in the cluster of which this is a copy.
    pub(crate) fn entries_reached(&self, wall_ms: u64) -> u64 {
        since_copy(self.kv.revision().unsigned_abs(), wall_ms)
    }

    /// Returns the first revision for a new cluster, like [`Self::raised`]. This function is for a
    /// recovery without an operator. In such a recovery, a remaining manager of an in-memory
    /// cluster creates the new cluster by itself.
    ///
    /// Normally the result is `wall_ms`, the current Unix time in ms. An in-memory cluster uses its
    /// creation time in ms as its first revision, and uses far less than one revision per ms. So
    /// `wall_ms` is higher than all revisions of the old cluster, even revisions that this manager
    /// has missed. A higher result would be wrong, because a cluster that is created later could
    /// then begin with a lower revision.
    ///
    /// After an earlier recovery by an operator, the revision can already be higher than `wall_ms`.
    /// The revision then increases by `RAISE_MIN` plus the number of ms since `EPOCH_MS`. The
    /// result is higher than all revisions that this manager can have missed. It is also higher
    /// than the revisions of any earlier cluster that was created from the same state.
    pub fn raised_by_itself(&self, above: u64, wall_ms: u64) -> Option<u64> {
        let known = self.revision.max(above);
        let by_clock = wall_ms.min(LEADER_NUMBER_MAX / 2);
        if known < by_clock {
            return Some(by_clock);
        }
        // The increase depends on the current time. So if another cluster starts from the same copy
        // later, that cluster gets a higher revision.
        let later = RAISE_MIN.saturating_add(wall_ms.saturating_sub(EPOCH_MS));
        increased(known, later)
    }

    /// Returns the first state of a new cluster that `me` creates alone. The new cluster replaces
    /// the cluster `origin`, and `self` is the last state of `origin`. The new cluster has no
    /// leader yet, and begins at `revision`. If an operator had excluded `me` from voting, this
    /// exclusion is removed. The consistent entries begin at the revision `entries`.
    #[must_use]
    pub fn continued_at(
        mut self,
        me: NodeId,
        origin: ClusterId,
        revision: u64,
        entries: u64,
    ) -> State {
        Arc::make_mut(&mut self.demoted).remove(&me);
        let earlier = self.origins.iter().copied();
        let earlier = earlier.filter(|known| *known != origin);
        let origins = earlier.chain([origin]).collect();
        State {
            decision: Some(Decision::Created),
            revision,
            election: None,
            origins,
            kv: self.kv.continued_at(entries.min(LEADER_NUMBER_MAX) as i64),
            ..self
        }
    }

    /// Like [`Self::continued_at`]. The revision of the entries rises by at least [`RAISE`], and at
    /// least to `revision`.
    #[must_use]
    pub fn continued(self, me: NodeId, origin: ClusterId, revision: u64) -> State {
        let entries = self.kv.revision().unsigned_abs().saturating_add(RAISE);
        self.continued_at(me, origin, revision, entries.max(revision))
    }

    /// The state of a cluster that has nothing but these consistent entries.
    pub fn of_entries(kv: dui_kv::Store) -> State {
        State {
            decision: Some(Decision::Created),
            version: ClusterVersion::of_store(&kv),
            kv,
            ..State::default()
        }
    }

    /// The state for a backup. Its reader cannot make the login tokens of the running cluster.
    #[must_use]
    pub fn without_secrets(self) -> State {
        let auth = self.kv.auth().without_secret();
        State {
            kv: self.kv.with_auth(auth),
            ..self
        }
    }

    /// Records that clients may have seen `revision`. A cluster that is restored from the result
    /// begins above it.
    #[must_use]
    pub fn having_reached(self, revision: u64) -> State {
        State {
            revision: self.revision.max(revision),
            ..self
        }
    }

    /// The views after this view number, oldest first. `None` if some of them are
    /// no longer kept.
    pub fn views_after(&self, number: u64) -> Option<Vec<View>> {
        let missing = self.view().saturating_sub(number);
        let missing = usize::try_from(missing).ok()?;
        if missing > self.views.len() {
            return None;
        }
        let skip = self.views.len() - missing;
        Some(self.views().skip(skip).cloned().collect())
    }

    /// The views that are kept, oldest first.
    pub fn views(&self) -> impl Iterator<Item = &View> {
        self.views.iter().map(|view| &**view)
    }

    /// Applies the next record.
    pub fn apply(&mut self, command: &Command) -> Outcome {
        let mut kv = None;
        match command {
            Command::Decide { decision, base } => self.decide(*decision, *base),
            Command::Elected {
                leader,
                term,
                above,
            } => self.elect(*leader, *term, *above),
            Command::View { joined, gone } => self.see(joined, gone),
            Command::Demote { manager, demoted } => self.demote(*manager, *demoted),
            Command::Kv(command) => kv = Some(self.kv.apply(command)),
        }
        Outcome {
            revision: self.revision,
            kv,
        }
    }

    /// Applies a command of the consistent entries if its cost `fits`.
    #[doc(hidden)]
    pub fn apply_if(
        &mut self,
        command: &dui_kv::Command,
        fits: impl FnOnce(usize) -> bool,
    ) -> Option<Outcome> {
        Some(Outcome {
            kv: Some(self.kv.apply_if(command, fits)?),
            revision: self.revision,
        })
    }

    /// Applies a record that raises the cluster version.
    pub fn raise_version(&mut self, version: ClusterVersion) {
        self.version = self.version.max(Some(version));
    }

    fn decide(&mut self, decision: Decision, base: u64) {
        // Only the first decision counts.
        if self.decision.is_some() {
            return;
        }
        self.decision = Some(decision);
        if decision == Decision::Created {
            self.revision = base.saturating_add(1);
        }
    }

    fn elect(&mut self, leader: NodeId, term: u64, above: u64) {
        if !self.is_created() {
            return;
        }
        self.revision = self.revision.max(above).saturating_add(1);
        self.election = Some(Election {
            leader,
            term,
            revision: self.revision,
        });
    }

    fn see(&mut self, joined: &[ViewMember], gone: &[Gone]) {
        if !self.is_created() {
            return;
        }
        let is_new = |seen: &&ViewMember| self.members.get(&seen.id) != Some(seen);
        let joined: Vec<ViewMember> = joined.iter().filter(is_new).cloned().collect();
        let was_here = |gone: &&Gone| self.members.contains_key(&gone.id);
        let gone: Vec<Gone> = gone.iter().filter(was_here).copied().collect();
        if joined.is_empty() && gone.is_empty() {
            return;
        }
        let members = Arc::make_mut(&mut self.members);
        for seen in &joined {
            members.insert(seen.id, seen.clone());
        }
        for gone in &gone {
            members.remove(&gone.id);
        }
        self.advance();
        let view = View {
            number: self.view() + 1,
            revision: self.revision,
            joined,
            gone,
        };
        let views = Arc::make_mut(&mut self.views);
        if views.len() >= VIEWS_MAX {
            views.pop_front();
        }
        views.push_back(Arc::new(view));
    }

    /// Increases the revision after a change of the voters, so that all nodes learn of this
    /// change.
    pub fn note_voters(&mut self) {
        if self.is_created() {
            self.advance();
        }
    }

    fn demote(&mut self, manager: NodeId, demoted: bool) {
        if self.demoted.contains(&manager) == demoted {
            return;
        }
        let all = Arc::make_mut(&mut self.demoted);
        if demoted {
            all.insert(manager);
        } else {
            all.remove(&manager);
        }
        self.advance();
    }

    fn advance(&mut self) {
        self.revision = self.revision.saturating_add(1);
    }

    fn is_created(&self) -> bool {
        self.decision == Some(Decision::Created)
    }
}

#[cfg(test)]
mod tests;
