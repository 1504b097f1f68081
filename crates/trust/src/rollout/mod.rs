//! Rollout: the leader tells each member of a new token list, and carries a rotation through.
//!
//! It sends only the edition. The member fetches the rest from a proven manager, and answers when
//! that is in use and on its disk. So one query spreads a change and shows who lags, and a quiet
//! cluster sends nothing. A new leader finds all that is left to do in the roster, so a [`Rollout`]
//! lasts one term. A member that the query does not reach gets a notice by gossip.

mod absent;
pub(crate) mod notice;
mod spread;
mod successors;

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{Member, Mono, NodeId, Role};
use dui_kv::roster::{Edit, Retired, Roster, Rotation};

use self::absent::Absent;
pub use self::notice::{CONFIRMATION_QUERY, NOTICE_KEY, NOTICE_LIFE};
use self::spread::Spread;
pub use self::spread::{Answer, Edition, Process, Progress, Report};
use crate::bugs::{self, Bug};

/// The name of the query. Its payload is the edition.
pub const QUERY: &str = "dui/bulletin";
pub const QUERY_TIME: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The same while a change spreads. A look costs time for each member, so this grows with their number.
const HURRY: Duration = Duration::from_millis(20);
const HURRY_MEMBERS: usize = 50;

#[derive(Debug)]
pub enum Output {
    /// Call [`Rollout::handle_facts`], if the roster is in use.
    Look,
    /// Send the query, and call [`Rollout::handle_answer`]. Queries for other editions are of no more use.
    Query(Process, Edition),
    /// Write this value into the shared entry [`NOTICE_KEY`].
    Announce(Vec<u8>),
    /// Remove the node of an expelled host from the members. The new key shuts it out in any case.
    Forget(NodeId),
    Edit(Edit),
    /// Greet these peer addresses from now on, instead of those of the last call.
    Call(Vec<SocketAddr>),
    Report(Report),
    WakeAt(Mono),
}

#[derive(Debug)]
pub struct Rollout {
    look_at: Mono,
    known: Option<Known>,
    /// `None` on a node with key files, to which the hosts of a restored roster do not belong.
    absent: Option<Absent>,
    successors: successors::Successors,
    outputs: VecDeque<Output>,
}

/// What the leader has derived from one roster.
#[derive(Debug)]
struct Known {
    roster: Arc<Roster>,
    /// The nodes of the expelled hosts, and whether each was a manager.
    expelled: BTreeSet<(NodeId, bool)>,
    spread: Spread,
    /// When the step of the rotation began. Other changes must not prolong it.
    step: (Rotation, Mono),
}

impl Rollout {
    pub fn new(is_enrolled: bool) -> Self {
        Self {
            look_at: Mono::ZERO,
            known: None,
            absent: is_enrolled.then(Absent::default),
            successors: successors::Successors::default(),
            outputs: VecDeque::new(),
        }
    }

    pub fn handle_roster_changed(&mut self) {
        self.look_at = Mono::ZERO;
    }

    pub fn handle_facts(&mut self, now: Mono, roster: &Arc<Roster>, mut members: Vec<Member>) {
        let known = Known::after(self.known.take(), now, roster);
        let known = self.known.insert(known);
        if let Some(absent) = &mut self.absent {
            let (call, ids) = absent.look(now, roster, &members);
            self.outputs.extend(call.map(Output::Call));
            if !ids.is_empty() {
                self.outputs
                    .push_back(Output::Edit(Edit::Retire(Retired { ids })));
            }
        }
        let is_expelled =
            |it: &mut Member| known.expelled.contains(&(it.id, it.role == Role::Manager));
        let gone = members.extract_if(.., is_expelled);
        self.outputs.extend(gone.map(|it| Output::Forget(it.id)));

        let mut report = known.spread.look(now, &members);
        report.replaced = self.successors.look(roster, &members);
        // A host that was stopped long ago is no member any more, but can start with its old list.
        let names = BTreeSet::from_iter(members.iter().map(|it| it.name.as_str()));
        let unlisted = roster
            .hosts()
            .filter(|it| !names.contains(it.name.as_str()));
        report
            .progress
            .absent
            .extend(unlisted.map(|it| it.name.clone()));
        let (rotation, began) = known.step;
        if rotation.steps_left() > 0 && rotation.is_due(now - began, known.hosts_behind()) {
            self.outputs
                .push_back(Output::Edit(Edit::Advance(rotation.step)));
        }
        if report.progress.waiting.len() > report.lagging.len() || rotation.steps_left() > 0 {
            self.look_at = now + LOOK_EVERY.min(HURRY * (1 + members.len() / HURRY_MEMBERS) as u32);
        }
        self.outputs.push_front(Output::Report(report));
    }

    pub fn handle_answer(&mut self, now: Mono, from: Process, edition: Edition, answer: &Answer) {
        if let Some(known) = &mut self.known {
            known.spread.handle_answer(now, from, edition, answer);
        }
    }

    /// A member has sent the query [`CONFIRMATION_QUERY`].
    pub fn handle_confirmation(&mut self, from: NodeId, payload: &[u8]) {
        if let Some(known) = &mut self.known {
            known.spread.handle_confirmation(from, payload);
        }
    }

    pub fn poll(&mut self, now: Mono) -> Output {
        let notice = self.known.as_mut().map(|it| it.spread.poll_notice(now));
        let notice_at = match notice.unwrap_or(Err(Mono::MAX)) {
            Ok(notice) => return Output::Announce(notice),
            Err(at) => at,
        };
        // Queries come first, because the shell may wait for a forget or an edit.
        let next = self.known.as_mut().map(|it| it.spread.poll(now));
        match next.unwrap_or(Err(Mono::MAX)) {
            Ok((process, edition)) => Output::Query(process, edition),
            Err(query_at) => self.outputs.pop_front().unwrap_or_else(|| {
                if self.look_at > now {
                    return Output::WakeAt(self.look_at.min(query_at).min(notice_at));
                }
                self.look_at = now + LOOK_EVERY;
                Output::Look
            }),
        }
    }
}

impl Known {
    fn after(before: Option<Self>, now: Mono, roster: &Arc<Roster>) -> Self {
        let (spread, step) = match before {
            Some(same) if Arc::ptr_eq(&same.roster, roster) => return same,
            Some(old) => {
                let is_same = old.roster.token_list() == roster.token_list();
                (is_same.then_some(old.spread), Some(old.step))
            }
            None => (None, None),
        };
        let expelled = roster.expelled();
        Self {
            expelled: expelled
                .filter_map(|it| Some((it.node.parse().ok()?, it.is_manager)))
                .collect(),
            spread: spread.unwrap_or_else(|| Spread::new(now, roster.token_list().edition())),
            step: step
                .filter(|it| it.0 == roster.rotation())
                .unwrap_or((roster.rotation(), now)),
            roster: roster.clone(),
        }
    }

    /// A thief can make up members, but no hosts. So only hosts hold a step up.
    fn hosts_behind(&self) -> usize {
        if bugs::has(Bug::Hurries) {
            return 0;
        }
        let nodes = self.roster.hosts().filter_map(|it| it.node.parse().ok());
        nodes.filter(|it| self.spread.waits_for(*it)).count()
    }
}
