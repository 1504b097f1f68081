//! Lead: runs the Raft operations of the leader.
//!
//! A *round* is one attempt to commit a log record or a membership change. Each round runs in its
//! own task, and reports its result to the manager's main task. Only one round of each kind runs at
//! a time. This module does not repeat a failed round: the main task decides later whether to try
//! again.

use std::time::Duration;

use dui_core::{ClusterName, NodeId};
use dui_managers::backup::Backup;
use dui_managers::ids::ClusterId;
use dui_managers::leadership::Round;
use dui_managers::manager::{Input, Reply, Ticket};
use dui_managers::rpc::{Operation, Request, Response};
use dui_managers::state::{Command, State};
use dui_managers::voters::Step;
use dui_raft::group::{Group, GroupError, Lane, Transport};
use dui_raft::state_machine::Agreed;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

use super::state::Message;
use crate::clock;
use crate::rpc::RpcClient;

/// The timeout for a request to another manager. The timeout is short, because other work
/// waits for the result.
pub(crate) const ASK_MAX: Duration = Duration::from_secs(1);
/// How much time a leaving manager has to hand over leadership and to give up its vote.
const DEPART_MAX: Duration = Duration::from_secs(2);
/// How long a leaving leader waits for a replacement, before it goes on with the present voters.
const PREPARE_MAX: Duration = Duration::from_millis(750);
/// The timeout for asking a manager whether it has loaded its state. A manager that has loaded its
/// state answers long before this timeout.
const READY_MAX: Duration = Duration::from_millis(100);
/// The longest time that the old leader waits for the new leader's `Elected` record after a
/// leadership transfer.
const CLAIM_MAX: Duration = Duration::from_millis(100);

/// The longest time that the leader works on an operator's request before it returns an error. If a
/// majority answers, a request finishes long before this limit.
const ROUND_MAX: Duration = Duration::from_secs(10);
/// The timeout for the leadership check before a backup. In this check, a majority of the voters
/// must confirm that this manager is still the leader.
const CONFIRM_MAX: Duration = Duration::from_secs(2);
/// An operator can ask the managers to abandon a bootstrap proposal. This is the longest time that
/// the operator's command waits for the result.
const ABANDON_MAX: Duration = Duration::from_secs(10);

/// Writes a command to the Raft log, and reports the result to the manager's main task.
pub(crate) fn write(
    group: Group,
    command: Command,
    (round, term): (Round, u64),
    sender: mpsc::Sender<Message>,
) {
    tokio::spawn(async move {
        let what = command.to_string();
        let written = match await_first_answers(&group, term, &sender).await {
            Ok(()) => group.write(command).await,
            Err(error) => Err(error),
        };
        if let Err(error) = &written {
            tracing::debug!(target: "dui", event = "record_not_written", what, %error);
        }
        let worked = written.is_ok();
        let input = Input::Round {
            round,
            term,
            worked,
        };
        // Sending fails only if the manager's main task has ended. In that case, the report is no
        // longer needed.
        let _ = sender.send(Message::Input(input)).await;
    });
}

/// Waits until a majority has answered a new leader. Until then, openraft refuses each write, and
/// the manager doubts its lead. No change of the status tells the manager when that ends.
async fn await_first_answers(
    group: &Group,
    term: u64,
    sender: &mpsc::Sender<Message>,
) -> Result<(), GroupError> {
    let status = group.watch_status().status();
    if status.quorum_heard.is_some() || status.voters.len() == 1 {
        return Ok(());
    }
    group.confirm().await?;
    let _ = sender.send(Message::Input(Input::Group)).await;
    match group.watch_status().status().term == term {
        true => Ok(()),
        false => Err(GroupError::NotLeader(None)),
    }
}

/// Changes the voters or learners, and reports the result.
pub(crate) fn take(group: Group, step: Step, term: u64, sender: mpsc::Sender<Message>) {
    tokio::spawn(async move {
        let what = step.to_string();
        let taken = match &step {
            Step::Rest => Ok(()),
            Step::AddLearners(learners) => group.add_learners(learners).await,
            Step::SetVoters(voters) => group.set_voters(voters).await,
            Step::RemoveLearners(learners) => group.remove_learners(learners).await,
            Step::FinishChange => group.finish_change().await,
        };
        let input = Input::Round {
            round: Round::Step,
            term,
            worked: taken.is_ok(),
        };
        match taken {
            Ok(()) => tracing::info!(target: "dui", event = "managers_changed", step = what),
            Err(error) => {
                tracing::debug!(target: "dui", event = "managers_not_changed", step = what, %error);
            }
        }
        let _ = sender.send(Message::Input(input)).await;
    });
}

/// Carries out an operator's request, and answers it. The request fails if no majority of the
/// voters answers. If the majority is lost while a change is in progress, the change might never
/// finish. To avoid an endless wait, the request times out after ten seconds.
pub(crate) fn operate(group: Group, operation: Operation, reply: oneshot::Sender<Reply>) {
    tokio::spawn(async move {
        let doing = async {
            match operation {
                Operation::Move(to) => {
                    group.confirm().await?;
                    group.hand_over(to).await
                }
                Operation::Promote(manager) | Operation::Demote(manager) => {
                    group.confirm().await?;
                    let demoted = matches!(operation, Operation::Demote(_));
                    let command = Command::Demote { manager, demoted };
                    group.write(command).await.map(drop)
                }
                Operation::Remove(id) => has_no_part(&group, id).await,
            }
        };
        let answer = match timeout(ROUND_MAX, doing).await {
            Ok(Ok(())) => Response::Done,
            Ok(Err(error)) => refused(&error),
            Err(_) => Response::refused(
                "no_answer",
                format!("no majority of the managers answered within {ROUND_MAX:?}"),
            ),
        };
        // Ignore a send error. It only means that the caller has stopped waiting.
        let _ = reply.send(Reply::Response(answer));
    });
}

/// Waits until the manager `id` is neither a voter nor a learner. This function does not remove the
/// manager: the leader removes it separately.
async fn has_no_part(group: &Group, id: NodeId) -> Result<(), GroupError> {
    let mut watch = group.watch_status();
    loop {
        let status = watch.status();
        if !status.leads {
            return Err(GroupError::NotLeader(status.leader));
        }
        if !status.voters.contains(&id) && !status.learners.contains(&id) {
            return Ok(());
        }
        if !watch.changed().await {
            return Err(GroupError::Stopped("the group was left".into()));
        }
    }
}

fn refused(error: &GroupError) -> Response {
    let code = match error {
        GroupError::NotLeader(_) => "not_leader",
        GroupError::Busy => "busy",
        GroupError::NoMajority => "no_leader",
        GroupError::Unknown(_) => "outcome_unknown",
        _ => "log_stopped",
    };
    Response::refused(code, error.to_string())
}

/// Answers a backup request with a copy of the managers' replicated state. The copy is cheap.
/// First, a majority of the voters must confirm that this manager is still the leader. This check
/// ensures that the copy is up to date.
pub(crate) fn back_up(
    group: Group,
    name: ClusterName,
    cluster: ClusterId,
    reply: oneshot::Sender<Reply>,
) {
    tokio::spawn(async move {
        let answer = match timeout(CONFIRM_MAX, group.confirm()).await {
            Ok(Ok(())) => Reply::Backup(Box::new(Backup {
                name,
                cluster,
                made_ms: clock::wall_ms(),
                state: State::clone(&group.agreed().borrow().state),
            })),
            Ok(Err(error @ (GroupError::NotLeader(_) | GroupError::NoMajority))) => {
                Reply::Response(refused(&error))
            }
            Ok(Err(error)) => Reply::Response(Response::refused("not_done", error.to_string())),
            Err(_) => Reply::Response(refused(&GroupError::NoMajority)),
        };
        // Ignore a send error. It only means that the caller has stopped waiting.
        let _ = reply.send(answer);
    });
}

/// Repeatedly asks the group's leader to hand over leadership to this manager. Stops as soon as the
/// Raft group has decided whether to create the cluster. Later requests would be useless, and would
/// disturb the leader of the new cluster.
pub(crate) async fn ask_for_leadership(group: Group, me: NodeId, calls: RpcClient) {
    let (mut watch, mut agreed) = (group.watch_status(), group.agreed());
    let asking = async {
        while agreed.borrow_and_update().state.decision().is_none() {
            match watch.status().leader {
                Some(leader) if leader != me => {
                    let call = Request::Operate(group.cluster(), Operation::Move(me)).encode();
                    // Ignore errors. The loop repeats the request, and the leader may have changed
                    // by then.
                    let _ = calls.call(leader, Lane::Log, call, ASK_MAX).await;
                    tokio::time::sleep(ASK_MAX / 4).await;
                }
                _ => {
                    let goes_on = tokio::select! {
                        goes_on = watch.changed() => goes_on,
                        agreed = agreed.changed() => agreed.is_ok(),
                    };
                    if !goes_on {
                        return;
                    }
                }
            }
        }
    };
    // Give up after this timeout, because the operator has stopped waiting by then.
    let _ = timeout(ABANDON_MAX, asking).await;
}

/// Waits until this manager has applied an `Elected` record with a term higher than `term`. A new
/// leader writes such a record. After that record is applied, this manager knows the result of all
/// writes that its clients have sent. Without this wait, the process might exit before the clients
/// get these results.
async fn await_successor(group: &Group, term: u64) {
    let mut agreed = group.agreed();
    let is_claimed = |agreed: &Agreed| agreed.state.election().is_some_and(|it| it.term > term);
    // Wait only for a short time. If the new leader is also leaving, it might never write its
    // `Elected` record to the Raft log.
    let _ = timeout(CLAIM_MAX, agreed.wait_for(is_claimed)).await;
}

/// Everything that a leaving manager needs to hand over its duties.
pub(crate) struct Departure {
    pub(crate) group: Group,
    pub(crate) calls: RpcClient,
    pub(crate) me: NodeId,
    /// Whether this manager leaves permanently, so that its id is never used again. If so, the
    /// other managers must not wait for its return.
    pub(crate) ephemeral: bool,
    /// The other managers that are alive.
    pub(crate) others: Vec<NodeId>,
    /// Completes when another manager has replaced this manager as a voter, or when no replacement
    /// is possible.
    pub(crate) prepared: oneshot::Receiver<()>,
}

impl Departure {
    /// Hands over leadership. If this manager is leaving permanently, the manager also stops being
    /// a voter. The function stops trying after a timeout, because the other managers can continue
    /// without this manager.
    pub(crate) async fn go(mut self, ticket: Option<Ticket>, sender: mpsc::Sender<Message>) {
        let mut by = Instant::now() + DEPART_MAX;
        let before = self.group.watch_status().status();
        if before.leads && self.ephemeral {
            // Wait until another manager has replaced this manager as a voter. Otherwise,
            // the next leader might be the only voter.
            let is_late = timeout(PREPARE_MAX, &mut self.prepared).await.is_err();
            // The data would end with the only voter. So it waits for a successor that is on its
            // way, for as long as the node may take to leave.
            let status = self.group.watch_status().status();
            let is_coming = !status.learners.is_empty() || status.is_changing();
            if is_late && is_coming && before.voters.len() == 1 {
                let _ = (&mut self.prepared).await;
                by = Instant::now() + DEPART_MAX;
            }
            // The new voter may have appeared only during this wait.
            let voters = self.group.watch_status().status().voters;
            self.others.extend(voters.difference(&before.voters));
            self.others.sort_unstable();
            self.others.dedup();
        }
        let going = async {
            if before.leads {
                self.hand_over(by).await?;
            }
            if self.ephemeral {
                self.give_up_seat(by).await;
            }
            Ok::<(), GroupError>(())
        };
        tokio::select! {
            gone = going => if let Err(error) = gone {
                tracing::warn!(target: "dui", event = "not_handed_over", reason = %error);
            },
            () = sleep_until(by) => {
                tracing::debug!(target: "dui", event = "hand_over_timeout");
            }
        }
        // Sending fails only if the manager's main task has ended. In that case, the report is no
        // longer needed.
        let _ = sender.send(Message::Input(Input::Departed(ticket))).await;
    }

    /// Hands leadership over to the voter with the longest log, and waits until that voter leads.
    /// If a voter has just started and is still loading its state, it is tried last.
    async fn hand_over(&self, by: Instant) -> Result<(), GroupError> {
        let mut watch = self.group.watch_status();
        let status = watch.status();
        let mut successors = Vec::new();
        for id in &self.others {
            if !status.voters.contains(id) {
                continue;
            }
            let call = Request::Status.encode();
            let answer = self.calls.call(*id, Lane::Log, call, READY_MAX).await;
            let matched = status.matched.get(id).copied().unwrap_or(0);
            successors.push((answer.is_ok(), matched, *id));
        }
        successors.sort_unstable_by(|a, b| b.cmp(a));
        for (_, _, successor) in successors {
            tracing::info!(target: "dui", event = "lead_handed_over", to = %successor, term = status.term);
            self.group.hand_over(successor).await?;
            // One of two voters has no majority, so it cannot finish the election alone.
            let patience = match self.ephemeral && status.voters.len() == 2 {
                true => by,
                false => by.min(Instant::now() + DEPART_MAX / 4),
            };
            let handed = async {
                loop {
                    let status = watch.status();
                    let other_leads = status.leader.is_some_and(|leader| leader != self.me);
                    if (other_leads && !status.leads) || !watch.changed().await {
                        return;
                    }
                }
            };
            if tokio::time::timeout_at(patience, handed).await.is_ok() {
                await_successor(&self.group, status.term).await;
                return Ok(());
            }
        }
        Ok(())
    }

    async fn give_up_seat(&self, by: Instant) {
        let operation = Operation::Remove(self.me);
        while Instant::now() < by {
            let status = self.group.watch_status().status();
            if !status.voters.contains(&self.me) && !status.learners.contains(&self.me) {
                return;
            }
            let Some(leader) = status.leader.filter(|leader| *leader != self.me) else {
                return;
            };
            let call = Request::Operate(self.group.cluster(), operation).encode();
            let answer = self.calls.call(leader, Lane::Log, call, DEPART_MAX).await;
            let answer = answer.ok().and_then(|bytes| Response::decode(&bytes).ok());
            match answer {
                Some(Response::Done) => return,
                // Another change is in progress, or the leader was only just
                // elected. So try again.
                Some(Response::Refused { code, .. }) if code == "busy" || code == "not_leader" => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                _ => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_managers::bootstrap::Decision;

    use super::*;
    use crate::managers::pair::Pair;

    #[tokio::test]
    async fn a_former_leader_waits_for_the_claim_of_the_next_one_but_not_for_ever() {
        let pair = Pair::start().await;
        pair.leader.confirm().await.unwrap();
        let claim = |term| {
            let (leader, above) = (NodeId(1), 0);
            pair.leader.write(Command::Elected {
                leader,
                term,
                above,
            })
        };
        let (decision, base) = (Decision::Created, 0);
        let create = Command::Decide { decision, base };
        pair.leader.write(create).await.unwrap();
        claim(5).await.unwrap();
        let began = Instant::now();
        await_successor(&pair.leader, 5).await;
        assert!(began.elapsed() >= CLAIM_MAX);
        claim(6).await.unwrap();
        let waited = timeout(Duration::ZERO, await_successor(&pair.leader, 5)).await;
        assert!(waited.is_ok());
        pair.stop().await;
    }

    #[tokio::test]
    async fn the_first_record_of_a_new_leader_waits_for_a_majority_and_does_not_fail() {
        let pair = Pair::start().await;
        pair.leader.confirm().await.unwrap();
        let before = pair.leader.watch_status().status();
        let mut voters = before.voters.iter().copied();
        let next = voters.find(|id| Some(*id) != before.leader).unwrap();
        pair.lose_appends_of(Some(next));
        let mut watch = pair.follower.watch_status();
        pair.leader.hand_over(next).await.unwrap();
        while !watch.status().leads {
            assert!(watch.changed().await);
        }

        let create = || Command::Decide {
            decision: Decision::Created,
            base: 0,
        };
        let (sender, mut messages) = mpsc::channel(2);
        let round = (Round::Claim, watch.status().term);
        write(pair.follower.clone(), create(), round, sender);
        let hasty = pair.follower.write(create()).await;
        assert!(matches!(hasty, Err(GroupError::NotLeader(_))));

        pair.lose_appends_of(None);
        let first = messages.recv().await.unwrap();
        assert!(matches!(first, Message::Input(Input::Group)));
        assert!(watch.status().quorum_heard.is_some());
        let second = messages.recv().await.unwrap();
        assert!(matches!(
            second,
            Message::Input(Input::Round { worked: true, .. })
        ));
        pair.stop().await;
    }

    #[tokio::test]
    async fn a_leader_that_is_cut_off_refuses_a_change_for_want_of_a_majority() {
        let pair = Pair::start().await;
        let demote = async || {
            let (reply, answer) = oneshot::channel();
            operate(pair.leader.clone(), Operation::Demote(NodeId(9)), reply);
            match answer.await.unwrap() {
                Reply::Response(response) => response,
                other => panic!("{other:?}"),
            }
        };
        assert!(matches!(demote().await, Response::Done));

        pair.cut();
        match demote().await {
            Response::Refused { code, why } => {
                assert_eq!(code, "no_leader");
                assert!(why.contains("start the others again"), "{why}");
            }
            other => panic!("{other:?}"),
        }
        pair.stop().await;
    }
}
