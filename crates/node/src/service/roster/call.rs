//! Call: the request for the roster, as the leader carries it out.

use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_kv::roster::{Edit, Host, Invitation, Patch, Refused, Roster, Standing, TokenList, World};
use dui_kv::{AuthError, Change, Level, Store};
use dui_trust::expulsion;
use dui_trust::rollout::Progress;
use prost::Message;
use tokio::time::{Instant, timeout_at};

use crate::clock;
use crate::consistent::Place;
use crate::service::access::Service;
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::rights::identity::Knowledge;
use crate::service::route::{Call, Effect, Needs, Plan};

/// How long an answer waits until all live members have the token list.
const SPREAD_MAX: Duration = Duration::from_secs(1);

/// What an answer must have besides the token list. Nodes send the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Wish {
    /// Any member may ask for this, as each may know the token file.
    TokenList = 0,
    Invitations = 1,
    /// It has only names of members, so any of them may ask.
    Progress = 2,
    Hosts = 3,
}

#[derive(Clone, Message)]
pub(in crate::service) struct Ask {
    #[prost(oneof = "Edit", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9")]
    edit: Option<Edit>,
    #[prost(enumeration = "Wish", tag = "15")]
    wish: i32,
}

/// The roster after a request.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Answer {
    #[prost(message, optional, tag = "1")]
    pub refused: Option<Refused>,
    #[prost(message, required, tag = "2")]
    pub token_list: TokenList,
    /// The open ones, or the one that was edited.
    #[prost(message, repeated, tag = "3")]
    pub invitations: Vec<Invitation>,
    #[prost(message, required, tag = "4")]
    pub progress: Progress,
    #[prost(uint64, tag = "5")]
    pub steps_left: u64,
    /// That of a visitor.
    #[prost(message, optional, tag = "6")]
    pub standing: Option<Standing>,
    #[prost(message, repeated, tag = "7")]
    pub expelled: Vec<Host>,
    /// All hosts, or the others that have joined with the invitations of `expelled`.
    #[prost(message, repeated, tag = "8")]
    pub hosts: Vec<Host>,
    /// With the invitations: how many are no longer open.
    #[prost(uint64, tag = "9")]
    pub ended: u64,
}

impl Service {
    /// Reads the roster, after an edit if there is one. This is for administrators.
    #[doc(hidden)]
    pub async fn roster(&self, edit: Option<Edit>, wish: Wish) -> Result<Answer, Error> {
        let wish = wish.into();
        self.call(Ask { edit, wish }).await
    }

    /// What this voter's own copy would answer. It changes nothing, and needs no leader.
    #[doc(hidden)]
    pub fn roster_here(&self, edit: &Edit) -> Option<Answer> {
        let roster = self.node().managers.last_copy()?.roster().clone();
        Some(match self.decide(&roster, edit, &[]) {
            Ok((None, answer)) => answer.completed(&roster, edit),
            Ok((Some(patch), answer)) => answer.completed(&roster.patched(patch)?, edit),
            Err(refused) => refused.into(),
        })
    }

    fn decide(
        &self,
        roster: &Roster,
        edit: &Edit,
        forgotten: &[String],
    ) -> Result<(Option<Patch>, Answer), Refused> {
        let group = self.node().managers.group();
        let state = group
            .as_ref()
            .map(|it| it.agreed().borrow().state.clone())
            .unwrap_or_default();
        let is_live = |id: &NodeId| state.members().contains_key(id);
        let world = World {
            now_ms: clock::wall_ms(),
            is_live: &|node| node.parse().is_ok_and(|id| is_live(&id)),
            forgotten,
        };
        let (patch, mut answer) = (roster.decide(edit, &world)?, Answer::default());
        if let (Edit::Expel(target), Some(group)) = (edit, group) {
            answer.expelled = roster.named(target, &world)?.into_iter().cloned().collect();
            let voters = Vec::from_iter(group.watch_status().status().voters);
            let leader = state.election().map(|it| it.leader);
            expulsion::check(&answer.expelled, leader, &voters, is_live)?;
        }
        Ok((patch, answer))
    }

    async fn forgotten_namesakes(
        &self,
        roster: &Roster,
        edit: &Edit,
    ) -> Result<Vec<String>, Error> {
        let mut nodes: Vec<_> = match edit {
            Edit::Visit(visit) => roster.namesakes(visit).map(|it| it.node.clone()).collect(),
            _ => Vec::new(),
        };
        if nodes.is_empty() {
            return Ok(nodes);
        }
        let asked = self.node().core.ask(move |peer, _| {
            nodes.retain(|it| it.parse().is_ok_and(|id| peer.is_forgotten(id)));
            nodes
        });
        asked.await.map_err(|_| Error::Stopped)
    }

    /// Returns the roster after the edit.
    async fn edit(&self, roster: Arc<Roster>, edit: &Edit) -> Result<(Arc<Roster>, Answer), Error> {
        let forgotten = self.forgotten_namesakes(&roster, edit).await?;
        // A patch holds up all other writes, and most visits need none.
        let mut decided = self.decide(&roster, edit, &forgotten);
        if let Ok((Some(patch), _)) = &decided {
            let change = patch.to_change();
            let _turn = match edit {
                Edit::Visit(_) => self.state().spread.visits.acquire().await.ok(),
                _ => None,
            };
            let again = |store: &Store, change: &mut Change| {
                decided = self.decide(store.roster(), edit, &forgotten);
                let patch = decided.as_ref().ok().and_then(|it| it.0.as_ref());
                *change = patch.ok_or(Error::NotLeader)?.to_change();
                Ok(())
            };
            match self.replica().write_if(change, again).await {
                Ok(_) => self.state().spread.changed.notify_one(),
                Err(_) if !matches!(decided, Ok((Some(_), _))) => {}
                // A patch whose caller had given up came first. This error makes the caller repeat.
                Err(Error::Refused(dui_kv::Error::EmptyKey)) => return Err(Error::NotLeader),
                Err(error) => return Err(error),
            }
        }
        let roster = self.copy().map_err(|_| Error::LeaderLost)?.roster().clone();
        let answer = decided.map_or_else(Answer::from, |it| it.1.completed(&roster, edit));
        Ok((roster, answer))
    }

    /// Also returns the steps that were left when the progress was taken.
    async fn progress(&self) -> Result<(Progress, u64), Error> {
        let mut spread = self.state().spread.progress.subscribe();
        let (mut is_late, until) = (false, Instant::now() + SPREAD_MAX);
        loop {
            let roster = self.copy().map_err(|_| Error::LeaderLost)?.roster().clone();
            let (edition, progress) = spread.borrow_and_update().clone();
            let is_wanted = is_late || progress.waiting.is_empty();
            if !roster.is_used() || is_wanted && edition == roster.token_list().edition() {
                return Ok((progress, roster.rotation().steps_left()));
            }
            let until = if is_late {
                Instant::now() + SPREAD_MAX
            } else {
                until
            };
            is_late |= timeout_at(until, spread.changed()).await.is_err();
            if self.replica().place() != Some(Place::Here) {
                return Err(Error::LeaderLost);
            }
        }
    }
}

impl Answer {
    fn completed(mut self, roster: &Roster, edit: &Edit) -> Self {
        self.token_list = roster.token_list().clone();
        match edit {
            Edit::Visit(visit) => self.standing = roster.standing(&visit.host.id),
            Edit::Invite(Invitation { id, .. }) | Edit::RevokeInvitation(id) => {
                self.invitations
                    .extend(roster.invitations().find(|it| it.id == *id).cloned());
            }
            Edit::Expel(_) => {
                let shares = |other: &&Host| {
                    !other.invitation.is_empty()
                        && !other.is_prepared()
                        && self
                            .expelled
                            .iter()
                            .any(|it| it.invitation == other.invitation)
                };
                self.hosts = roster.hosts().filter(shares).cloned().collect();
            }
            Edit::AddToken(_) | Edit::RevokeToken(_) | Edit::Advance(_) | Edit::Retire(_) => {}
            Edit::Rotate(_) => self.steps_left = roster.rotation().steps_left(),
        }
        self
    }
}

impl From<Refused> for Answer {
    fn from(refused: Refused) -> Self {
        Self {
            refused: Some(refused),
            ..Self::default()
        }
    }
}

impl Call for Ask {
    type Output = Answer;

    fn plan(&self) -> Plan {
        let (needs, effect) = match (&self.edit, self.wish()) {
            (None, Wish::Progress) => (Needs::Leader, Effect::Reads),
            (None, _) => (Needs::CurrentCopy, Effect::Reads),
            (Some(Edit::RevokeToken(_)), _) => (Needs::Leader, Effect::Writes),
            (Some(_), _) => (Needs::Leader, Effect::Idempotent),
        };
        Plan::new(Method::Roster, needs, effect)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Answer, Error> {
        let store = service.consistent.read_here().await?;
        let command = match &self.edit {
            Some(Edit::AddToken(token)) => format!("token create {}", token.name),
            Some(Edit::RevokeToken(name)) => format!("token revoke {name}"),
            Some(Edit::RevokeInvitation(id)) => format!("invite revoke {id}"),
            Some(Edit::Expel(target)) => format!("expel {}", target.text),
            Some(Edit::Rotate(_)) => "keys rotate".into(),
            // The rest needs the secrets of the cluster, whatever token or role a worker has.
            Some(_)
                if service
                    .identity()
                    .via()
                    .is_some_and(|it| !service.node().is_manager(it)) =>
            {
                return Err(AuthError::Forbidden.into());
            }
            _ => String::new(),
        };
        if self.edit.is_some() || matches!(self.wish(), Wish::Invitations | Wish::Hosts) {
            service.require_here(Level::Admin, &command)?;
        }
        let roster = store.roster().clone();
        let (roster, mut answer) = match &self.edit {
            Some(edit) => service.edit(roster, edit).await?,
            None => {
                let token_list = roster.token_list().clone();
                (
                    roster,
                    Answer {
                        token_list,
                        ..Answer::default()
                    },
                )
            }
        };
        match self.wish() {
            Wish::Invitations => {
                let now_ms = clock::wall_ms();
                let open = roster.invitations().filter(|it| it.flaw(now_ms).is_none());
                answer.invitations = open.cloned().collect();
                answer.ended = (roster.invitations().count() - answer.invitations.len()) as u64;
            }
            Wish::Hosts => answer.hosts.extend(roster.hosts().cloned()),
            Wish::Progress if answer.refused.is_none() => {
                (answer.progress, answer.steps_left) = service.progress().await?
            }
            Wish::Progress | Wish::TokenList => {}
        }
        Ok(answer)
    }
}
