//! Runner: passes events to this node's [`Manager`], and executes the actions (`Output` values)
//! that the manager requests.
//!
//! Some actions must run in order, so the runner executes them one after the other. Examples are
//! writing the bootstrap record, and starting or stopping a Raft group. If an action has to wait
//! for other nodes, the runner usually starts a separate task, which reports its result later.

mod act;
mod ask;
mod damage;
mod files;
mod followed;
mod groups;
mod repair;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_core::{Event, LeaderNews, Now, Role};
use dui_managers::join::Observed;
use dui_managers::manager::{
    Done, Facts, Followed, Input, Lock, Manager, Order, Output, Reply, Setup, Ticket, Written,
};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep_until};

use super::loopback_lock::LoopbackLock;
use super::state::{ManagerRequest, ManagersState, Message};
use crate::clock;
use crate::consistent::Seen;
use crate::event_loop::core_handle::CoreHandle;
use crate::history::{EventStream, History, NodeEvent, Sequenced};
use crate::rpc::RpcClient;
use crate::storage::Store;
use groups::Groups;

/// How often the runner checks that the files of the Raft group still exist.
const FILES_INTERVAL: Duration = Duration::from_secs(1);

/// The task that runs a manager.
pub(crate) struct Runner {
    manager: Manager,
    setup: Setup,
    /// The data directory; `None` if the manager has none.
    store: Option<Arc<Store>>,
    core: CoreHandle,
    calls: RpcClient,
    managers: Arc<ManagersState>,
    messages: mpsc::Receiver<Message>,
    history: Arc<History>,
    events: EventStream,
    loopback_lock: Option<LoopbackLock>,
    groups: Groups,
    damage: Option<damage::Damage>,
    /// What this worker has last stored about its cluster.
    kept: Option<Followed>,
    /// The task that stores `kept`.
    keeping: Option<JoinHandle<()>>,
    /// The reply channels of the requests that the manager has not answered yet.
    open: BTreeMap<Ticket, oneshot::Sender<Reply>>,
    tickets: Ticket,
    began: Instant,
    /// The runner regularly checks that the files of the Raft group still exist. This is the time
    /// of the next check.
    files_at: Instant,
}

impl Runner {
    /// Creates the runner. `written` is the bootstrap record that this node has stored earlier.
    pub(crate) fn new(
        setup: Setup,
        (store, written): (Option<Arc<Store>>, Written),
        core: CoreHandle,
        calls: RpcClient,
        (managers, messages): (Arc<ManagersState>, mpsc::Receiver<Message>),
        history: Arc<History>,
    ) -> Self {
        // Every manager on loopback gets a `LoopbackLock`, even if the lock is not needed to create
        // the cluster. The lock also lets other processes on this host see that this manager
        // belongs to a cluster.
        let is_member = setup.manager && setup.loopback;
        let wanted: fn(&NodeEvent) -> bool = if setup.manager {
            |event| is_wanted(event, true)
        } else {
            |event| is_wanted(event, false)
        };
        let now = Instant::now();
        Self {
            manager: Manager::new(setup.clone(), written),
            loopback_lock: is_member.then(|| LoopbackLock::new(setup.cluster.clone())),
            groups: Groups::default(),
            damage: None,
            kept: None,
            keeping: None,
            open: BTreeMap::new(),
            tickets: 0,
            began: now,
            files_at: now,
            events: history.subscribe_to(wanted),
            setup,
            store,
            core,
            calls,
            managers,
            messages,
            history,
        }
    }

    /// Starts the runner's task. This function is not async, so the task is compiled as a part of
    /// this crate. This crate is optimized for speed. See `Driver::spawn`.
    #[inline(never)]
    pub(crate) fn spawn(self: Box<Self>) -> JoinHandle<()> {
        tokio::spawn(self.run())
    }

    /// Runs until the node stops.
    async fn run(mut self: Box<Self>) {
        self.recall_followed().await;
        self.take(Input::Begin).await;
        while !self.core.is_stopped() {
            let at = self.manager.deadline().map(|at| self.began + at);
            let durable = self.store.is_some() && self.groups.runs();
            // `select!` picks a ready branch at random, so that a busy branch cannot starve the
            // other branches. After a branch is selected, its handler always runs to completion.
            tokio::select! {
                () = self.core.stopped() => break,
                Some(message) = self.messages.recv() => self.take_message(message).await,
                agreed = self.groups.changed() => self.take_change(agreed).await,
                event = self.events.next_event() => self.take_event(event).await,
                Some(barrier) = damage::barrier(&mut self.damage) => self.replace_copy(barrier).await,
                () = sleep_until(self.files_at), if durable => self.look_for_files().await,
                () = sleep_until(at.unwrap_or_else(Instant::now)), if at.is_some() => {
                    self.take(Input::Time).await;
                }
            }
        }
        self.managers.replica.stop();
        self.groups.stop().await;
        // The task keeps the data directory locked.
        if let Some(keeping) = self.keeping.take() {
            let _ = keeping.await;
        }
    }

    /// Handles a change in the Raft group. `agreed` is `true` if the replicated state has changed,
    /// and `false` if the Raft status has changed.
    async fn take_change(&mut self, agreed: bool) {
        let must_handle = |status| self.manager.must_handle(&status);
        if agreed {
            self.take(Input::Agreed).await;
        } else if self.groups.status().is_some_and(must_handle) {
            self.take(Input::Group).await;
        }
    }

    async fn take_message(&mut self, message: Message) {
        match message {
            Message::Input(input) => self.take(input).await,
            Message::Request(request, reply) => {
                self.tickets += 1;
                let ticket = self.tickets;
                self.open.insert(ticket, reply);
                if let ManagerRequest::Order(Order::Restore(backup)) = &request {
                    self.groups.restoring = Some(backup.state.clone());
                }
                let input = match request {
                    ManagerRequest::Rpc(from, request) => Input::Request {
                        from,
                        request,
                        ticket,
                    },
                    ManagerRequest::Order(order) => Input::Order(order, ticket),
                    ManagerRequest::Depart => Input::Depart(ticket),
                };
                self.take(input).await;
            }
            Message::Serving(serving) => self.manager.handle_serving(serving),
            Message::Zones(zones, statuses) => self.manager.handle_zones(zones, statuses),
            Message::Standing(id, standing) => self.manager.handle_standing(id, standing),
            Message::AskStanding(reply) => {
                let (uptime, group) = (self.began.elapsed(), self.groups.facts());
                // Ignore a send error. It only means that the caller has stopped waiting.
                let _ = reply.send(self.manager.standing(uptime, group.as_ref()));
            }
            Message::Group(cluster, reply) => {
                if !self.groups.runs() {
                    self.take(Input::Wanted(cluster)).await;
                }
                // Ignore a send error. It only means that the caller has stopped waiting.
                let _ = reply.send(self.groups.of(cluster));
            }
        }
    }

    async fn take_event(&mut self, event: Sequenced) {
        match event.event {
            NodeEvent::Core(Event::LeaderNews(news)) => self.take(Input::News(news)).await,
            NodeEvent::Core(Event::LeaderClaimed(_)) => self.take(Input::Claimed).await,
            NodeEvent::Core(event) => {
                match &event {
                    Event::MemberLeft(member) | Event::MemberFailed(member) => {
                        self.calls.forget(member.id);
                        self.managers.replica.see_member(member.id, false);
                    }
                    Event::MemberAlive(member) => {
                        self.managers.replica.see_member(member.id, true);
                    }
                    _ => {}
                }
                self.manager.handle_event(self.now(), &event);
            }
            NodeEvent::Reset => self.take(Input::Missed).await,
            _ => {}
        }
    }

    /// Passes `input` to the manager, and executes all actions (`Output` values) that the manager
    /// then requests.
    async fn take(&mut self, input: Input) {
        let mut next = Some(input);
        while let Some(input) = next.take() {
            let facts = self.facts(&input).await;
            let route = self.manager.route(&facts);
            let on_detour = self.managers.seen_on_detour(route, &facts.observed);
            let seen = (Seen::of(route, &facts.observed), on_detour);
            let is_trusted = self.manager.trusts(&facts);
            self.manager.bar_founding(lock(&self.managers.bar).clone());
            self.manager.handle(self.now(), facts, input);
            self.managers.show(&self.manager, seen, is_trusted);
            while next.is_none()
                && let Some(output) = self.manager.poll_output()
            {
                // Box this future, because it is large and rarely needed. For most inputs, the
                // manager requests no action.
                next = Box::pin(self.carry_out(output)).await.map(Input::Done);
            }
        }
        while let Some((id, cluster)) = self.manager.poll_question() {
            self.ask_standing(id, cluster);
        }
        self.keep_followed();
        if let Some(loopback_lock) = &mut self.loopback_lock
            && !self.groups.runs()
        {
            loopback_lock.hide_log();
        }
    }

    fn now(&self) -> Now {
        Now {
            mono: self.began.elapsed(),
            wall_ms: clock::wall_ms(),
        }
    }

    /// Collects the current facts for handling `input`. The manager needs the members, the latest
    /// gossip about the leader, and the state of the Raft group.
    async fn facts(&self, input: &Input) -> Facts {
        let mut named = self.manager.concerned();
        if let Input::News(news) = input {
            named.extend(&news.voters);
        }
        let seen = self.core.ask(move |peer, _| {
            let news = peer.leader_news().cloned();
            let claims = peer.leader_claims().chain(peer.leader_denied());
            let held = news.as_ref();
            let possible = |claim: &&LeaderNews| {
                let near = held.is_some_and(|held| claim.is_near(held));
                held != Some(*claim) && (near || claim.may_be_first())
            };
            let claims: Vec<LeaderNews> = claims.filter(possible).cloned().collect();
            let reported = news.iter().chain(&claims).flat_map(|news| &news.voters);
            named.extend(reported);
            let forgotten = named.into_iter().filter(|id| peer.is_forgotten(*id));
            let observed = Observed {
                now: Duration::ZERO,
                members: peer.members(),
                forgotten: forgotten.collect(),
                unconfirmed: !peer.leader_is_confirmed(),
                news,
                claims,
            };
            (observed, peer.leader_claims().cloned().collect())
        });
        // If the node has stopped, use an empty list of members.
        let (observed, waiting) = seen.await.unwrap_or_default();
        Facts {
            observed,
            waiting,
            group: self.groups.facts(),
            view: lock(&self.managers.view_history).newest(),
        }
    }

    /// Executes one action that the manager has requested. If the manager needs the result of the
    /// action, returns that result.
    async fn carry_out(&mut self, output: Output) -> Option<Done> {
        match output {
            Output::Write(written) => {
                if !self.write(written).await {
                    // The write has failed because the node is stopping. All further actions that
                    // the manager has requested depend on this write, so discard them.
                    while self.manager.poll_output().is_some() {}
                }
            }
            Output::Start {
                cluster,
                begins,
                floor,
            } => {
                let started = self.start(cluster, begins, floor).await;
                return Some(Done::Started(cluster, started));
            }
            Output::Restart(floor) => return self.restart(floor).await,
            Output::Stop => self.stop_group().await,
            Output::Remove(cluster) => self.remove(cluster).await,
            Output::PutAside(lost) => self.put_aside(lost).await,
            Output::ReadAll => return Some(Done::Read(self.read_all().await.map(Box::new))),
            Output::CreateGroup(cluster, state) => {
                return Some(Done::GroupCreated(self.create_group(cluster, *state).await));
            }
            Output::MarkReset => return Some(Done::Marked(self.mark_reset().await)),
            Output::AskLeaders(leaders) => {
                return Some(Done::Majority(self.has_majority(leaders).await));
            }
            Output::TakeLock(name) => {
                let loopback_lock = self.loopback_lock.as_mut()?;
                let taken = match name {
                    Lock::Bootstrap => loopback_lock.may_bootstrap(),
                    Lock::Successor(cluster) => {
                        loopback_lock.may_continue(cluster, self.manager.compared())
                    }
                };
                return Some(Done::Lock(name, taken.map_err(|error| error.to_string())));
            }
            Output::ReleaseLock => {
                if let Some(loopback_lock) = &mut self.loopback_lock {
                    loopback_lock.release();
                }
            }
            Output::ShowMembership(is_member) => self.show_membership(is_member),
            Output::Prepared => {
                // Ignore a send error. It only means that this manager has already handed over
                // leadership, and no longer waits for this signal.
                let _ = self.groups.prepared.take()?.send(());
            }
            Output::Configure(_)
            | Output::SetCampaigning(_)
            | Output::Campaign(_)
            | Output::Record(..)
            | Output::Step(..)
            | Output::HandOver(_)
            | Output::Operate(..)
            | Output::BackUp(..)
            | Output::Depart { .. }
            | Output::AskForLead => self.act(output).await,
            Output::Send(..)
            | Output::AskStatus(_)
            | Output::AskViews(..)
            | Output::AskWitnesses(..)
            | Output::AskOrigins(..) => self.ask(output),
            // The next three match arms call `dui-core`. `ask` fails only if the node has stopped,
            // so its errors are ignored.
            Output::PublishLeader(news) => {
                let reported = self.core.ask(|peer, now| {
                    peer.follow_cluster(news.cluster_id);
                    peer.tell_leader(now, news);
                });
                let _ = reported.await;
            }
            Output::ConfirmLeader(news) => {
                let reported = self.core.ask(|peer, now| {
                    peer.follow_cluster(news.cluster_id);
                    peer.confirm_leader(now, news);
                });
                let _ = reported.await;
            }
            Output::DenyLeader(claim) => {
                let reported = self
                    .core
                    .ask(move |peer, now| peer.deny_leader(now, &claim));
                let _ = reported.await;
            }
            Output::Views(cluster, views) => {
                let new = lock(&self.managers.view_history).take(cluster, views);
                for view in new {
                    tracing::info!(
                        target: "dui", event = "view_changed", number = view.number,
                        revision = view.revision, joined = view.joined.len(),
                        gone = view.gone.len(),
                    );
                    self.history.add_view(cluster, view);
                }
            }
            Output::Reply(ticket, reply) => self.reply(ticket, reply),
        }
        None
    }

    fn reply(&mut self, ticket: Ticket, reply: Reply) {
        if let Some(refused) = self.groups.restoring.take() {
            // The manager has refused to restore a backup. Freeing the backup's state is slow, so
            // drop the state on another thread.
            spawn_blocking(move || drop(refused));
        }
        if let Some(open) = self.open.remove(&ticket) {
            // Ignore a send error. It only means that the caller has stopped waiting.
            let _ = open.send(reply);
        }
    }

    fn show_membership(&mut self, is_member: bool) {
        let Some(loopback_lock) = &mut self.loopback_lock else {
            return;
        };
        if !is_member {
            loopback_lock.hide_membership();
        } else if let Err(error) = loopback_lock.show_membership() {
            tracing::debug!(target: "dui", event = "no_seat", %error);
        }
    }
}

/// Whether this event must wake the runner. `manager` is `true` if this node is a manager. The
/// filter saves work, because a node may have thousands of events. For example, the runner ignores
/// all events about entries. If this node is a worker, the runner also ignores the event that
/// another worker has joined.
fn is_wanted(event: &NodeEvent, manager: bool) -> bool {
    match event {
        NodeEvent::Core(Event::LeaderNews(_) | Event::LeaderClaimed(_)) | NodeEvent::Reset => true,
        // A manager always needs this event. A worker needs it only if `member` is a manager,
        // because `member` might then be the leader.
        NodeEvent::Core(Event::MemberAlive(member)) => manager || member.role == Role::Manager,
        NodeEvent::Core(event) => Manager::handles(event, manager),
        NodeEvent::View(..) | NodeEvent::Leaving => false,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_core::{Incarnation, Member, MemberState, MessageCounter, NodeId, RunId};

    use super::*;

    #[test]
    fn a_worker_follows_managers_that_come_back_and_no_other_workers() {
        let alive = |role| {
            NodeEvent::Core(Event::MemberAlive(Member {
                id: NodeId(1),
                run: RunId(1),
                name: "ann".parse().unwrap(),
                role,
                address: "127.0.0.1:7782".parse().unwrap(),
                state: MemberState::Alive,
                crashed: false,
                incarnation: Incarnation(1),
                messages: MessageCounter(0),
                version: "0.1.0".into(),
                rtt: None,
                since_ms: 0,
            }))
        };
        assert!(is_wanted(&alive(Role::Manager), false));
        assert!(!is_wanted(&alive(Role::Worker), false));
        assert!(is_wanted(&alive(Role::Worker), true));
    }
}
