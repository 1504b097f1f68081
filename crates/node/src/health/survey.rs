//! Survey: asks the voters for their health.
//!
//! Gossip tells every node which manager was elected, but not that its log has stopped since.
//! A worker also has no copy in which it could see NOSPACE. So a node asks the voters, but only
//! on demand: thousands of workers must not poll them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use dui_core::{LeaderNews, Member, NodeId, Peer, Role};
use dui_flow::peer_port::Purpose;
use dui_raft::group::{Fitness, Lane, Transport};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::condition::{Condition, Health, Kind, Scope, Severity};
use super::gather::is_live;
use super::judge::GRACE;
use crate::clock;
use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::managers::LeaderStatus;
use crate::rpc::{Caller, Service};

/// The request: an empty protobuf message in field 41. An older node refuses it.
pub(super) const REQUEST: [u8; 3] = [0xca, 0x02, 0x00];
/// Asks the leader for a visit: the same in field 48. Only an echo carries it.
pub(super) const RING: [u8; 3] = [0x82, 0x03, 0x00];
const SURVEY_MAX: Duration = Duration::from_millis(1_500);
/// How long [`Handle::checked_leader`] waits for the leader, and how long the answer counts.
const CHECK_MAX: Duration = Duration::from_millis(200);
const CHECK_AGAIN: Duration = Duration::from_secs(2);
/// How many managers a node asks if it does not know the voters.
const MANAGERS_MAX: usize = 7;

/// The answer, as JSON.
#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    leads: bool,
    /// Without the private parts of the causes.
    pub(super) health: Health,
    /// Only from the leader: see [`Handle::matched`]. An older release omits it.
    #[serde(default)]
    matched: Vec<(u128, u64)>,
    /// The whole causes, which name clients. An older node would show those in `health` to anybody.
    #[serde(default)]
    causes: Vec<String>,
    /// Only from the leader: what its patrol has found.
    #[serde(default)]
    findings: Vec<Condition>,
    /// Its wall clock. An older release omits it.
    #[serde(default)]
    pub(super) wall_ms: Option<u64>,
}

impl Report {
    fn new(leads: bool, health: Health) -> Self {
        let causes = health.conditions.iter().map(|it| it.cause.clone());
        Self {
            leads,
            causes: causes.collect(),
            health: health.anonymous(),
            matched: Vec::new(),
            findings: Vec::new(),
            wall_ms: None,
        }
    }

    /// What only `causes` has is private.
    fn whole_health(self) -> Health {
        let (mut health, mut causes) = (self.health, self.causes.into_iter());
        let whole = |it: Condition| match causes.next() {
            Some(cause) => it.with_whole_cause(cause),
            None => it,
        };
        health.conditions = health.conditions.into_iter().map(whole).collect();
        health
    }
}

impl Handle {
    /// The same as [`Handle::health`], with the conditions of the voters, and the problems that the
    /// leader knows of other members. Waits at most 1.5 s for the voters.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn cluster_health(&self) -> Result<Health, HandleError> {
        let known = self.core.ask(|peer, _| {
            (
                peer.this().member.name,
                peer.leader_news().cloned(),
                to_ask(peer),
            )
        });
        let (own_name, news, members) = known.await?;
        let mut asking = JoinSet::new();
        for member in members {
            let node = self.clone();
            asking.spawn(async move { (node.report_of(member.id, SURVEY_MAX).await, member) });
        }
        let mut answers = Vec::new();
        while let Some(answer) = asking.join_next().await {
            // A task fails only if the runtime shuts down.
            answers.extend(answer.ok());
        }
        let is_leader = |id| news.as_ref().is_some_and(|news| news.leader == id);
        answers.sort_by_key(|(_, member)| (!is_leader(member.id), member.name.clone()));
        if let (Some(news), Some((Ok(Some(report)), member))) = (&news, answers.first())
            && is_leader(member.id)
        {
            self.note_report(news, member, report);
        }
        let mut health = self.health().await?;
        let (mut findings, mut is_led) = (self.findings(), self.is_leading().await?);
        let mut fresh = vec![own_name.to_string()];
        for (answer, member) in answers {
            match answer {
                Ok(Some(mut report)) => {
                    is_led |= report.leads;
                    findings.append(&mut report.findings);
                    fresh.push(member.name.to_string());
                    merge(&mut health, report.whole_health());
                }
                Err(why) if news.is_some() => health.conditions.push(Condition {
                    node: own_name.to_string(),
                    ..unreachable(&member, is_leader(member.id), &why)
                }),
                _ => {}
            }
        }
        findings.retain(|it| it.scope() == Scope::Pair || !fresh.contains(&it.node));
        add_findings(&mut health, findings, is_led);
        // A cluster of embedded nodes needs no API. But some clients of this node need it.
        for condition in &mut health.conditions {
            if condition.is_any(&[Kind::LeaderWithoutApi])
                && self.desk.serves_api()
                && condition.lasted >= GRACE
            {
                condition.severity = Severity::Warning;
            }
        }
        health.conditions.sort_by_key(|it| Reverse(it.severity));
        Ok(health)
    }

    /// What [`Handle::cluster_health`] would find, without a request. Only the leader knows that,
    /// and a node without a leader knows enough.
    #[doc(hidden)]
    pub async fn known_cluster_health(&self) -> Result<Option<Health>, HandleError> {
        let (mut health, leads) = (self.health().await?, self.is_leading().await?);
        add_findings(&mut health, self.findings(), leads);
        Ok((leads || self.leader().await?.leader.is_none()).then_some(health))
    }

    async fn is_leading(&self) -> Result<bool, HandleError> {
        let is_led = self.leader().await?.leader.is_some();
        Ok(is_led && self.group().is_some_and(|group| group.status.leads))
    }

    fn findings(&self) -> Vec<Condition> {
        self.monitor.notes().patrol.findings().cloned().collect()
    }

    /// The same as [`Handle::leader`]. But a node that does not follow the managers' log first
    /// asks the leader whether it still leads. The node asks at most every 2 s, and waits at most
    /// 200 ms.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn checked_leader(&self) -> Result<LeaderStatus, HandleError> {
        let follows = self
            .managers
            .group()
            .is_some_and(|it| it.fitness() == Fitness::Fit);
        let now = clock::mono();
        let is_due = !follows && {
            let asked = &mut self.monitor.notes().leader_asked;
            asked.take_if(|at| now >= *at + CHECK_AGAIN);
            let is_due = asked.is_none();
            asked.get_or_insert(now);
            is_due
        };
        if is_due {
            // The answer still counts for later calls if the link is slow.
            let node = self.clone();
            let asking = tokio::spawn(async move { node.ask_leader(SURVEY_MAX).await });
            let _ = tokio::time::timeout(CHECK_MAX, asking).await;
        }
        self.leader().await
    }

    /// The last log record that each voter and learner has, as the leader knows it. Empty if there
    /// is no leader, if it does not answer within 1.5 s, or if it runs an older release.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn matched(&self) -> Result<BTreeMap<NodeId, u64>, HandleError> {
        let matched = match self.leader().await?.leader {
            Some(leader) if leader.id == self.this().await?.member.id => self.matched_here(),
            Some(leader) => {
                let report = self.report_of(leader.id, SURVEY_MAX).await;
                report.ok().flatten().map_or(Vec::new(), |it| it.matched)
            }
            None => Vec::new(),
        };
        Ok(matched
            .into_iter()
            .map(|(id, at)| (NodeId(id), at))
            .collect())
    }

    fn matched_here(&self) -> Vec<(u128, u64)> {
        let Some(mut status) = self.group().map(|it| it.status).filter(|it| it.leads) else {
            return Vec::new();
        };
        status
            .matched
            .extend(status.leader.map(|own| (own, status.last)));
        status
            .matched
            .into_iter()
            .map(|(id, at)| (id.0, at))
            .collect()
    }

    /// Asks the leader whether it still leads. Silence proves nothing, and changes nothing.
    pub(super) async fn ask_leader(&self, limit: Duration) -> Result<(), HandleError> {
        let known = self.core.ask(|peer, _| {
            let news = peer.leader_news()?.clone();
            let leader = peer.member(news.leader).filter(is_live)?;
            (leader.id != peer.this().member.id).then_some((news, leader))
        });
        let Some((news, leader)) = known.await? else {
            self.monitor.notes().denial = None;
            return Ok(());
        };
        match self.report_of(leader.id, limit).await {
            Ok(Some(report)) => self.note_report(&news, &leader, &report),
            Ok(None) => self.monitor.notes().denial = None,
            Err(_) => {}
        }
        Ok(())
    }

    fn note_report(&self, news: &LeaderNews, leader: &Member, report: &Report) {
        let mut why = format!("{} no longer leads", leader.name);
        if let Some(fault) = report.health.consensus_faults().next() {
            why += &format!(" ({})", fault.name);
        }
        self.monitor.notes().denial = (!report.leads).then(|| (news.clone(), why));
    }

    /// Asks another node. The result is `Ok(None)` if that node is too old to report.
    async fn report_of(&self, id: NodeId, limit: Duration) -> Result<Option<Report>, String> {
        let rpc = self.rpc.as_ref().ok_or("this node only diagnoses")?;
        if let via @ Some(_) = self.service.ways.via(id) {
            let answer = tokio::time::timeout(
                limit,
                rpc.echo(id, via.zip(Some(Purpose::Requests)), &REQUEST),
            )
            .await;
            return Ok(serde_json::from_slice(
                &answer.ok().flatten().ok_or("the relay fails too")?,
            )
            .ok());
        }
        let answer = rpc.call(id, Lane::Program, REQUEST.into(), limit).await;
        Ok(serde_json::from_slice(&answer.map_err(|why| why.0)?).ok())
    }
}

/// The other voters that are alive. If the voters are unknown, some managers.
fn to_ask(peer: &Peer) -> Vec<Member> {
    let me = peer.this().member.id;
    let can_answer = |it: &Member| it.id != me && it.role == Role::Manager && is_live(it);
    match peer.leader_news() {
        Some(news) => {
            let voters = news.voters.iter().filter_map(|id| peer.member(*id));
            voters.filter(can_answer).collect()
        }
        None => {
            let managers = peer.members().into_iter().filter(can_answer);
            managers.take(MANAGERS_MAX).collect()
        }
    }
}

fn unreachable(voter: &Member, leads: bool, why: &str) -> Condition {
    let (severity, part) = match leads {
        true => (Severity::Critical, "leader"),
        false => (Severity::Warning, "voter"),
    };
    let cause = format!("the {part} {} does not answer this node: {why}", voter.name);
    Kind::VoterUnreachable.of(severity, cause)
}

/// `is_led` says whether a leader with a majority has just answered.
fn add_findings(health: &mut Health, findings: Vec<Condition>, is_led: bool) {
    for mut it in std::mem::take(&mut health.conditions)
        .into_iter()
        .chain(findings)
    {
        // A node that is cut off must not send the operator to `recover --quorum`.
        if is_led && it.is_any(&[Kind::NoQuorum]) {
            let cause = "the cluster has a leader, but this node does not follow it";
            let found = Kind::NotFollowing
                .of(it.severity, cause)
                .advising("check this node's links to the managers");
            it = Condition {
                node: it.node,
                unready: it.unready,
                lasted: it.lasted,
                ..found
            };
        }
        let scope = it.scope();
        let is_same = |old: &Condition| match scope {
            Scope::Voter => false,
            Scope::Gossip => old.name == it.name,
            _ => old.name == it.name && old.node == it.node,
        };
        if !health.conditions.iter().any(is_same) {
            health.conditions.push(it);
        }
    }
}

fn merge(own: &mut Health, other: Health) {
    own.store = own.store.or(other.store);
    own.cluster_version = own.cluster_version.or(other.cluster_version);
    own.backup_age = own.backup_age.into_iter().chain(other.backup_age).min();
    own.replaced.extend(other.replaced);
    for new in other.conditions {
        let covers = |it: &Condition| it.name == new.name && it.severity >= new.severity;
        let is_common = matches!(new.scope(), Scope::Leader | Scope::Gossip | Scope::Cluster);
        if !(is_common && own.conditions.iter().any(covers)) {
            own.conditions.push(new);
        }
    }
}

/// Answers requests for this node's health, and passes all other requests to another service.
pub(crate) struct HealthService<S> {
    pub(crate) node: Handle,
    pub(crate) rest: S,
}

impl<S: Service> Service for HealthService<S> {
    fn answer(
        &self,
        from: Caller,
        request: Bytes,
    ) -> Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>> {
        if request[..] == RING {
            self.node.monitor.notes().patrol.handle_ring(from.id);
            return Box::pin(async { Some(Vec::new()) });
        }
        if request[..] != REQUEST {
            return self.rest.answer(from, request);
        }
        let node = self.node.clone();
        Box::pin(async move {
            let health = node.health().await.ok()?;
            let leads = node.is_leading().await.ok()?;
            serde_json::to_vec(&Report {
                matched: node.matched_here(),
                findings: node.findings(),
                wall_ms: Some(clock::wall_ms()),
                ..Report::new(leads, health)
            })
            .ok()
        })
    }
}

#[cfg(test)]
mod tests;
