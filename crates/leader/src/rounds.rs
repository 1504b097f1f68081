//! Rounds: holds the leader's writes, and appends them to its log as the [plan](crate::round_plan)
//! says. All records of the consistent entries pass here, and keep their order.

use std::mem;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;
use dui_managers::state::Outcome;
use dui_raft::group::{Checked, Group, GroupError};
use futures_util::stream::{BoxStream, FuturesUnordered, StreamExt};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep_until};

use crate::round_plan::{Haste, Next, RoundPlan};
use crate::shell::Shell;

type Written = Result<Outcome, GroupError>;

/// The rounds of one term.
#[derive(Debug)]
pub(crate) struct Rounds {
    pub(crate) group: Arc<Group>,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    plan: RoundPlan,
    held: Vec<(Checked, oneshot::Sender<Written>)>,
    /// How many callers are in [`Rounds::together`].
    gathering: usize,
    has_task: bool,
}

impl State {
    fn next(&self) -> Next {
        match self.gathering {
            0 => self.plan.next(Instant::now()),
            _ => Next::Never,
        }
    }
}

impl Rounds {
    pub(crate) fn new(group: Arc<Group>) -> Arc<Self> {
        Arc::new(Self {
            group,
            state: Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// Waits until this manager has applied the command. If the future is dropped, the write goes on.
    pub(crate) async fn write(
        self: &Arc<Self>,
        shell: &dyn Shell,
        command: Checked,
        haste: Haste,
    ) -> Written {
        let (answer, answered) = oneshot::channel();
        self.change(shell, |state| {
            state.plan.hold(haste);
            state.held.push((command, answer));
        });
        let stopped = |_| Err(GroupError::Unknown("the log stopped".into()));
        answered.await.unwrap_or_else(stopped)
    }

    /// No round begins while `step` runs.
    pub(crate) fn together<T>(self: &Arc<Self>, shell: &dyn Shell, step: impl FnOnce() -> T) -> T {
        lock(&self.state).gathering += 1;
        let result = step();
        self.change(shell, |state| state.gathering -= 1);
        result
    }

    /// The task runs on another thread, so it is woken only if it has something new to do.
    fn change(self: &Arc<Self>, shell: &dyn Shell, change: impl FnOnce(&mut State)) {
        let mut state = lock(&self.state);
        let before = state.next();
        change(&mut state);
        let is_new = state.next() != before;
        let starts = is_new && !mem::replace(&mut state.has_task, true);
        drop(state);
        if starts {
            shell.spawn(Box::pin(Task(self.clone(), false).run()));
        } else if is_new {
            self.changed.notify_one();
        }
    }
}

/// Runs while a write is held or under way. The flag says that it has ended by itself.
struct Task(Arc<Rounds>, bool);

impl Task {
    async fn run(mut self) {
        let rounds = self.0.clone();
        let sync = || rounds.group.sync_time();
        let mut under_way = FuturesUnordered::new();
        loop {
            let (next, held) = {
                let mut state = lock(&rounds.state);
                if state.plan.is_idle() {
                    (state.has_task, self.1) = (false, true);
                    return;
                }
                match state.next() {
                    Next::Now => {
                        state.plan.begin(Instant::now(), sync());
                        (None, mem::take(&mut state.held))
                    }
                    Next::At(time) => (Some(time), Vec::new()),
                    Next::Never => (None, Vec::new()),
                }
            };
            if !held.is_empty() {
                let (commands, answers) = held.into_iter().unzip();
                // This can wait for a majority. Earlier rounds get their answers meanwhile.
                let mut writing = pin!(rounds.group.write_all(commands));
                let results = loop {
                    tokio::select! {
                        biased;
                        results = &mut writing => break results,
                        Some(()) = under_way.next() => {}
                    }
                };
                under_way.push(answer(results, answers, |writes| {
                    lock(&rounds.state).plan.end(Instant::now(), sync(), writes);
                }));
                continue;
            }
            tokio::select! {
                biased;
                Some(()) = under_way.next() => {}
                () = rounds.changed.notified() => {}
                () = async { sleep_until(next.unwrap_or_else(Instant::now)).await }, if next.is_some() => {}
            }
        }
    }
}

/// If the node stops, the held writes get their error.
impl Drop for Task {
    fn drop(&mut self) {
        if !self.1 {
            let mut state = lock(&self.0.state);
            (state.plan, state.has_task) = (RoundPlan::default(), false);
            state.held.clear();
        }
    }
}

/// Passes the results of a round on. The round `ends` before its last client hears of it, so that
/// this client's next write finds no round under way.
async fn answer(
    mut results: BoxStream<'static, Written>,
    mut answers: Vec<oneshot::Sender<Written>>,
    ends: impl FnOnce(usize),
) {
    let (writes, last) = (answers.len(), answers.pop());
    for answer in answers {
        let Some(result) = results.next().await else {
            return ends(writes);
        };
        _ = answer.send(result);
    }
    let result = results.next().await;
    ends(writes);
    if let Some((answer, result)) = last.zip(result) {
        _ = answer.send(result);
    }
}
