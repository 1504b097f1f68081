//! State: the state that a manager keeps for its terms, and the one way into the log.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use dui_core::mutex::lock;
use dui_kv::{Change, Response, Store};
use dui_raft::group::{Group, GroupError};
use dui_raft::state_machine::KvObserver;
use tokio::sync::{Notify, oneshot};

use crate::author::Author;
use crate::error::Error;
use crate::lease_clock::LeaseClock;
use crate::policy::Policy;
use crate::renewal_queue::RenewalQueue;
use crate::round_plan::Haste;
use crate::rounds::Rounds;
use crate::shell::Shell;
use crate::write_queue::WriteQueue;

/// Every manager has one. While the manager follows, only its lease clock runs.
#[derive(Debug)]
pub struct Leader {
    pub(crate) shell: Box<dyn Shell>,
    pub(crate) policy: Policy,
    pub(crate) term: Mutex<Option<Term>>,
    pub(crate) clock: Mutex<LeaseClock>,
    pub(crate) writes: WriteQueue,
    pub(crate) renewals: RenewalQueue,
    /// Wakes the upkeep.
    pub(crate) changed: Notify,
}

/// One term in which this manager leads.
#[derive(Debug)]
pub(crate) struct Term {
    pub(crate) number: u64,
    pub(crate) rounds: Arc<Rounds>,
    /// Whether the lease clock is set. Until then, the leader must not write.
    pub(crate) is_ready: bool,
    /// Whether the shell misses a majority.
    pub(crate) is_doubted: bool,
    /// The upkeep of this term ends when this is dropped.
    pub(crate) _upkeep: oneshot::Sender<()>,
}

impl Leader {
    pub fn new(policy: Policy, shell: impl Shell) -> Arc<Self> {
        Arc::new(Self {
            shell: Box::new(shell),
            policy,
            term: Mutex::default(),
            clock: Mutex::default(),
            writes: WriteQueue::new(),
            renewals: RenewalQueue::new(),
            changed: Notify::new(),
        })
    }

    // --- getters ---

    /// Whether this manager leads, and has applied all commands of earlier leaders.
    pub fn is_ready(&self) -> bool {
        lock(&self.term).as_ref().is_some_and(|it| it.is_ready)
    }

    /// The agreed time, which decides when leases expire.
    pub fn now_ms(&self) -> u64 {
        lock(&self.clock).now_ms(self.shell.now())
    }

    /// Whether this manager removes old history when it leads.
    pub fn compacts(&self) -> bool {
        self.policy.keep.is_some()
    }

    /// The quota on which a large change can count.
    pub fn sure_quota_bytes(&self) -> Result<u64, Error> {
        Ok(self.policy.admission.sure_quota_bytes(&*self.led_group()?))
    }

    /// How many writes wait for their turn.
    pub fn waiting(&self) -> usize {
        self.writes.turns.waiting()
    }

    /// Whether a write has just waited long for its turn.
    pub fn is_crowded(&self) -> bool {
        self.writes.is_crowded(self.shell.now())
    }

    /// The Raft group, if this manager leads it and can accept requests.
    pub fn led_group(&self) -> Result<Arc<Group>, Error> {
        Ok(self.rounds()?.group.clone())
    }

    pub(crate) fn rounds(&self) -> Result<Arc<Rounds>, Error> {
        let term = lock(&self.term);
        let term = term.as_ref().filter(|it| it.is_ready);
        let term = term.ok_or(Error::NotLeader)?;
        match term.is_doubted {
            false => Ok(term.rounds.clone()),
            // If a leader without a majority accepted changes, its log would grow without a limit.
            true => Err(GroupError::NoMajority.into()),
        }
    }

    // --- events ---

    /// A message of a leader has arrived.
    pub fn note_leader(&self) {
        lock(&self.clock).note_leader(self.shell.now());
    }

    // --- commands ---

    /// Runs `writes`. Those of them that wait for no turn share one round, and so one sync.
    pub async fn together<T>(&self, writes: impl Future<Output = T>) -> Result<T, Error> {
        let (rounds, mut writes) = (self.rounds()?, pin!(writes));
        let begin =
            poll_fn(|it| Poll::Ready(rounds.together(&*self.shell, || writes.as_mut().poll(it))));
        Ok(match begin.await {
            Poll::Ready(written) => written,
            Poll::Pending => writes.await,
        })
    }

    /// Writes a change without a turn, and waits until this manager has applied it.
    pub(crate) async fn propose(
        &self,
        rounds: &Arc<Rounds>,
        change: Change,
        author: Option<Author>,
        haste: Haste,
    ) -> Result<Response, Error> {
        let group = &rounds.group;
        let caller =
            || author.map_or_else(String::new, |it| it.text(&group.agreed().borrow().state));
        let change = group.version().stamp(change, self.shell.wall_ms(), caller);
        let command = dui_kv::Command {
            now_ms: self.now_ms(),
            change: Some(change),
        };
        let command = group.checked(command).await?;
        let outcome = rounds.write(&*self.shell, command, haste).await?;
        let response = outcome.kv.ok_or_else(|| {
            Error::Unknown("the managers' log has answered another command".into())
        })?;
        Ok(response?)
    }
}

impl KvObserver for Leader {
    fn applied(&self, agreed_ms: u64, is_visible: bool) {
        lock(&self.clock).applied(agreed_ms, self.shell.now());
        if is_visible {
            self.changed.notify_one();
        }
    }
}

/// The entries of a group, with all changes that this manager has applied. Drop them soon: they are
/// copy-on-write, so writes are slower while a copy exists.
pub(crate) fn entries_of(group: &Group) -> Store {
    group.agreed().borrow().state.kv().clone()
}
