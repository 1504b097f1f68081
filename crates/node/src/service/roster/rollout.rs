//! Rollout: the leader tells each member of a new token list, and carries a rotation through.
//!
//! It sends only the edition. The member fetches the rest from a proven manager, and answers when
//! that is in use and on its disk. So one query spreads a change and shows who lags, and a quiet
//! cluster sends nothing. A new leader finds all that is left to do in the roster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::take;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{Member, MemberState, NodeId, Role, RunId};
use dui_kv::roster::{Edit, Host, Roster};
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::call::Wish;
use super::spread::Progress;
use crate::consistent::Place;
use crate::handle::Handle;
use crate::query::NoAnswer;

/// Its payload is the edition of the token list.
pub const QUERY: &str = "dui/bulletin";
const QUERY_TIME: Duration = Duration::from_secs(5);
/// Each query needs a connection.
const TOGETHER_MAX: usize = 64;
/// After this time, a silent member no longer holds up the others.
const TURN_MAX: Duration = Duration::from_millis(200);
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The same while a change spreads.
const HURRY: Duration = Duration::from_millis(20);
const ASK_AGAIN: Duration = Duration::from_millis(250);
/// A member that lags for longer is a condition.
const LAG_MAX: Duration = Duration::from_secs(10);
/// How many hosts a leader contacts that knows none of them. They bring the others.
const CONTACTS_MAX: usize = 64;

type Process = (NodeId, RunId);

/// Runs on a manager until the node stops.
pub(crate) async fn roll_out(node: Handle, me: NodeId) {
    let replica = &node.managers.replica;
    let terms = async {
        loop {
            replica.leader(Some(me)).await;
            let mut round = None;
            while replica.place() == Some(Place::Here) {
                let pause = look(&node, &mut round).await.unwrap_or(LOOK_EVERY);
                _ = timeout(pause, node.service.spread.changed.notified()).await;
            }
            node.note_lagging(Vec::new());
        }
    };
    tokio::select! {
        () = node.core.stopped() => {}
        _ = terms => {}
    }
}

/// The spread of one edition.
struct Round {
    roster: Arc<Roster>,
    edition: [u8; 32],
    /// When the step of the rotation began. Other changes must not prolong it.
    began: Instant,
    confirmed: BTreeSet<Process>,
    /// Since when each of the others is asked.
    asked: BTreeMap<Process, (Instant, AbortHandle)>,
    queries: JoinSet<Process>,
    together: Arc<Semaphore>,
}

/// Does what is due. Returns the time until the next look.
async fn look(node: &Handle, round: &mut Option<Round>) -> Option<Duration> {
    let roster = node.consistent().copy()?.roster().clone();
    roster.is_used().then_some(())?;
    let members = node.members().await.ok()?;
    // After a restore on other hosts, the workers cannot know where the managers are.
    if round.is_none() && members.len() == 1 && node.kit.is_enrolled {
        let mut hosts: Vec<_> = roster.hosts().collect();
        hosts.sort_by_key(|it| Reverse(it.joined_ms));
        let addresses = hosts.into_iter().filter_map(Host::peer_address);
        node.contact("hosts", addresses.take(CONTACTS_MAX).collect())
            .await;
    }
    let round = round.get_or_insert_with(|| Round::new(roster.clone(), Instant::now()));
    round.follow(&roster);
    let expelled: HashSet<_> = roster
        .expelled()
        .filter_map(|it| Some((it.node.parse().ok()?, it.is_manager)))
        .collect();
    let (gone, members): (Vec<_>, Vec<_>) = members
        .into_iter()
        .partition(|it| expelled.contains(&(it.id, it.role == Role::Manager)));
    for member in gone {
        // The new key shuts the host out in any case.
        _ = timeout(LOOK_EVERY, node.forget(member.id, true)).await;
    }
    let is_fresh = round.ask(node, &members);
    let rotation = roster.rotation();
    if rotation.steps_left() > 0 {
        // A thief can make up members, but no hosts.
        let behind: HashSet<_> = round.asked.keys().map(|it| it.0.to_string()).collect();
        let behind = roster
            .hosts()
            .filter(|it| behind.contains(&it.node))
            .count();
        if rotation.is_due(round.began.elapsed(), behind) {
            _ = node
                .service()
                .roster(Some(Edit::Advance(rotation.step)), Wish::TokenList)
                .await;
        }
    }
    (is_fresh || rotation.steps_left() > 0).then(|| HURRY * (1 + members.len() as u32 / 500))
}

impl Round {
    fn new(roster: Arc<Roster>, began: Instant) -> Self {
        Self {
            edition: roster.token_list().edition(),
            roster,
            began,
            confirmed: BTreeSet::new(),
            asked: BTreeMap::new(),
            queries: JoinSet::new(),
            together: Semaphore::new(TOGETHER_MAX).into(),
        }
    }

    fn follow(&mut self, roster: &Arc<Roster>) {
        if self.roster.rotation() != roster.rotation() {
            self.began = Instant::now();
        }
        if !Arc::ptr_eq(&self.roster, roster) && self.roster.token_list() != roster.token_list() {
            *self = Self::new(roster.clone(), self.began);
        }
        self.roster = roster.clone();
    }

    /// Asks the live members that lack the edition. Returns whether answers are expected soon.
    fn ask(&mut self, node: &Handle, members: &[Member]) -> bool {
        while let Some(answered) = self.queries.try_join_next() {
            self.confirmed.extend(answered.ok());
        }
        let (confirmed, mut asked) = (take(&mut self.confirmed), take(&mut self.asked));
        let (mut progress, mut lagging) = (Progress::default(), Vec::new());
        for member in members {
            let (process, name) = ((member.id, member.run), || member.name.to_string());
            match member.state {
                _ if confirmed.contains(&process) => _ = self.confirmed.insert(process),
                MemberState::Left => {}
                MemberState::Failed => progress.absent.push(name()),
                MemberState::Alive | MemberState::Suspect => {
                    let query = asked.remove(&process).unwrap_or_else(|| {
                        let telling =
                            tell(node.clone(), process, self.edition, self.together.clone());
                        (Instant::now(), self.queries.spawn(telling))
                    });
                    lagging.extend((query.0.elapsed() > LAG_MAX).then(name));
                    progress.waiting.push(name());
                    self.asked.insert(process, query);
                }
            }
        }
        asked.values().for_each(|it| it.1.abort());
        let is_fresh = progress.waiting.len() > lagging.len();
        node.note_lagging(lagging);
        node.service
            .spread
            .progress
            .send_replace((self.edition, progress));
        is_fresh
    }
}

/// Returns when the member has the edition, or is one that accepts no tokens of the cluster.
async fn tell(
    node: Handle,
    process: Process,
    edition: [u8; 32],
    together: Arc<Semaphore>,
) -> Process {
    loop {
        let place = together.acquire().await;
        let mut asking =
            pin!(node.query(vec![process.0], QUERY.into(), edition.into(), QUERY_TIME));
        let soon = timeout(TURN_MAX, &mut asking).await;
        drop(place);
        let answers = match soon {
            Ok(answers) => answers,
            Err(_) => asking.await,
        };
        match answers.unwrap_or_default().pop().map(|it| it.payload) {
            // Another edition, as opposed to what the `--handler` of an older node prints.
            Some(Ok(theirs)) if theirs.len() == edition.len() && theirs != edition => {}
            Some(Ok(_) | Err(NoAnswer::Nobody | NoAnswer::Unknown)) => return process,
            _ => {}
        }
        sleep(ASK_AGAIN).await;
    }
}
