//! Leader: lets programs read the state of the managers, and send requests to their
//! leader.

use std::sync::atomic::Ordering;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_core::{Event, Member, MemberState, NodeId, Role};
use dui_managers::ids::ClusterId;
use dui_managers::manager::{NotDone, Reply};
use dui_managers::rpc::{Operation, Request, Response};
use dui_raft::group::{Lane, Transport};

use super::serving::check_move;
use super::state::{GroupInfo, LeaderState, LeaderStatus, ManagerRequest, Views};
use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::history::NodeEvent;

/// The longest time to wait for the leader's answer to an operator's request.
const OPERATE_MAX: Duration = Duration::from_secs(10);

impl Handle {
    /// The leader, as far as this node knows.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn leader(&self) -> Result<LeaderStatus, HandleError> {
        let history = self.history.clone();
        let (news, leader, able, own, read_at) = self
            .core
            .ask(move |peer, _| {
                let news = peer.leader_news().cloned();
                let leaving = peer.this().leaving;
                let own = peer.this().member.id;
                let member = news.as_ref().and_then(|news| peer.member(news.leader));
                let leads = |member: &Member| {
                    matches!(member.state, MemberState::Alive | MemberState::Suspect)
                        && !(leaving && member.id == own)
                };
                let able = news.as_ref().map_or(0, |news| {
                    let voters = news.voters.iter().filter_map(|id| peer.member(*id));
                    voters.filter(leads).count()
                });
                (news, member.filter(leads), able, own, history.newest())
            })
            .await?;
        let managers = &self.managers;
        // Gossip keeps naming a leader whose log has stopped, until another one is elected.
        let denial = news.as_ref().and_then(|news| {
            let has_stopped = news.leader == own && managers.group().is_none();
            let own = has_stopped.then(|| "this manager led, but its log does not run".into());
            own.or_else(|| self.monitor.denial(news))
        });
        let doubt = managers.doubt.load(Ordering::Relaxed) || denial.is_some();
        let state = match (&news, &leader) {
            (None, _) => LeaderState::Unformed,
            (Some(_), Some(_)) if !doubt => LeaderState::Led,
            _ => LeaderState::Electing,
        };
        let why = match (state, &news) {
            (LeaderState::Electing, Some(news)) if able <= news.voters.len() / 2 => format!(
                "no_quorum: {able} of the {} managers that vote are alive, but a majority is \
                 needed: start the others again. If they are lost for good, see \"dui recover \
                 --quorum\"",
                news.voters.len()
            ),
            (LeaderState::Electing, Some(_)) => match denial {
                Some(why) => format!("the managers are electing a leader: {why}"),
                None => "the managers are electing a leader".into(),
            },
            _ => lock(&managers.why).clone(),
        };
        let status = LeaderStatus {
            leader: leader.filter(|_| state == LeaderState::Led),
            why: (state != LeaderState::Led).then_some(why),
            state,
            news,
        };
        // So the timeline has each change of the leader before any caller can report it.
        self.history.timeline().note_leader(&status, read_at);
        Ok(status)
    }

    /// The views (numbered member lists) that this node stores.
    pub fn views(&self) -> Views {
        let view_history = lock(&self.managers.view_history);
        Views {
            cluster: view_history.cluster(),
            views: view_history.views().cloned().collect(),
            members: view_history.members().values().cloned().collect(),
        }
    }

    /// The state of the Raft group; `None` if this node does not take part in it.
    pub fn group(&self) -> Option<GroupInfo> {
        let group = self.managers.group()?;
        Some(GroupInfo {
            cluster: group.cluster(),
            status: group.watch_status().status(),
            store: group.store_metrics(),
        })
    }

    /// Sends an operator's request to the leader.
    ///
    /// # Errors
    /// [`NotDone`]. If the error code is `no_answer` or `outcome_unknown`, the result is unknown.
    /// With any other code, nothing was changed.
    pub async fn operate(&self, operation: Operation) -> Result<(), NotDone> {
        let leader = self.leader().await;
        let leader = leader.map_err(|gone| NotDone::new("stopped", gone.to_string()))?;
        let (Some(news), Some(leader)) = (leader.news, leader.leader) else {
            return Err(NotDone::new("no_leader", leader.why.unwrap_or_default()));
        };
        if let Operation::Move(to) = operation {
            check_move(self, leader.id, to).await?;
        }
        let call = Request::Operate(ClusterId(news.cluster_id), operation);
        match self.request_of(leader.id, call).await? {
            Response::Done => Ok(()),
            Response::Refused { code, why } => Err(NotDone { code, why }),
            _ => Err(no_answer(format!(
                "{} answered another request",
                leader.name
            ))),
        }
    }

    /// Sends a request to the node `to`, which may be this node itself.
    async fn request_of(&self, to: NodeId, call: Request) -> Result<Response, NotDone> {
        let own = self.this().await.map_err(no_answer)?;
        if own.member.id == to {
            let request = ManagerRequest::Rpc(to, call);
            return match self.managers.request(request).await {
                Some(Reply::Response(answer)) => Ok(answer),
                _ => Err(no_answer("the node has stopped")),
            };
        }
        let Some(calls) = &self.rpc else {
            return Err(no_answer("this node only diagnoses"));
        };
        let bytes = calls.call(to, Lane::Log, call.encode(), OPERATE_MAX).await;
        Response::decode(&bytes.map_err(no_answer)?).map_err(no_answer)
    }
}

/// Reads the leader after each event that can change it, because [`Handle::leader`] notes what it
/// finds. A timeout has no event; the health check reads the leader every second.
pub(crate) async fn follow_leader(node: Handle) {
    let mut events = node.subscribe_to(|event| match event {
        NodeEvent::Core(
            Event::MemberAlive(member)
            | Event::MemberFailed(member)
            | Event::MemberLeft(member)
            | Event::MemberForgotten { member, .. },
        ) => member.role == Role::Manager,
        NodeEvent::Core(Event::LeaderNews(_)) | NodeEvent::Reset => true,
        _ => false,
    });
    while node.leader().await.is_ok() {
        tokio::select! {
            _ = events.next_event() => {}
            () = node.core.stopped() => return,
        }
    }
}

fn no_answer(why: impl ToString) -> NotDone {
    NotDone::new("no_answer", why.to_string())
}
