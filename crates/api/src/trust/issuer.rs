//! Issuer: a manager gives a host its keys and its certificate.
//!
//! The route needs neither a token nor the cluster key, so a node that has missed a rotation can
//! use it. Without a leader, a known host still gets what this manager has: managers with different
//! keys could not elect one otherwise.

use std::net::IpAddr;
use std::time::Duration;

use axum::extract::{FromRequest, Request, State};
use dui_client::{Code, Problem};
use dui_kv::roster::{Edit, Host, Visit};
use dui_node::core::{NodeId, NodeName};
use dui_node::service::roster::{Answer, Wish};
use prost::Message;

use super::ca::tls_name;
use super::messages::{Credentials, JoinRequest};
use super::secrets::{Secrets, id_of};
use super::state::Enrolment;
use crate::access::sender::peer;
use crate::app::App;
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::in_flight::InFlight;
use crate::exchange::refusal::Refusal;

const REQUEST_BYTES_MAX: usize = 8 << 10;
/// The size of a public key of P-256.
const KEY_BYTES: usize = 65;
const LEADER_MAX: Duration = Duration::from_secs(3);

pub(crate) async fn join(State(app): State<App>, request: Request) -> Result<Vec<u8>, Refusal> {
    let from = peer(&request);
    if let Some(in_flight) = InFlight::of(request.extensions()) {
        in_flight.limit_body(REQUEST_BYTES_MAX);
    }
    let Body(body) = Body::from_request(request, &()).await?;
    let join_request = JoinRequest::decode(&body[..]).map_err(|_| malformed())?;
    let granted = app.credentials(join_request, from).await;
    Ok(granted
        .inspect_err(|it| app.failures().note(it, from))?
        .encode_to_vec())
}

impl App {
    /// A manager knocks at its own door.
    #[doc(hidden)]
    pub async fn join_request(
        &self,
        join_request: JoinRequest,
    ) -> Result<Credentials, Box<Problem>> {
        self.credentials(join_request, None)
            .await
            .map_err(|it| it.into_problem().into())
    }

    pub(super) fn secrets(&self) -> Result<(&Enrolment, &Secrets), Refusal> {
        let enrolment = self.trust().enrolment.get().ok_or_else(|| {
            let detail = "this cluster was not made by \"dui init\": give a new node the key files of the others";
            Refusal::new(Code::OwnFiles, detail)
        })?;
        let detail = "a worker must not see an invitation: ask a manager";
        Ok((
            enrolment,
            enrolment
                .secrets
                .as_ref()
                .ok_or_else(|| Refusal::new(Code::NotAManager, detail))?,
        ))
    }

    async fn credentials(
        &self,
        join_request: JoinRequest,
        from: Option<IpAddr>,
    ) -> Result<Credentials, Refusal> {
        let (enrolment, secrets) = self.secrets()?;
        let visit = verified(secrets, &join_request, from)?;
        let cluster = ask(self.handle().this()).await?.cluster.to_string();
        if join_request
            .cluster
            .as_ref()
            .is_some_and(|it| *it != cluster)
        {
            return Err(Refusal::new(
                Code::BadInvitation,
                format!("the invitation is for the cluster '{cluster}': leave out --cluster"),
            ));
        }
        let (sealed, ip) = (visit.standing.clone(), visit.host.ip.clone());
        let edit = Edit::Visit(visit.into());
        let service = self.handle().service().with_timeout(LEADER_MAX);
        let answer = match self.handle().consistent().leader(Duration::ZERO).await {
            Err(why) if sealed.is_some() => Err(why.into()),
            _ => service.roster(Some(edit.clone()), Wish::TokenList).await,
        };
        let (standing, token_list) = match answer {
            Ok(answer) => {
                let Answer {
                    standing,
                    mut token_list,
                    ..
                } = accepted(answer)?;
                // A running node has them, and they could keep a new key from passing a slow link.
                token_list.tokens.retain(|_| sealed.is_none());
                (
                    standing.ok_or_else(|| {
                        Refusal::new(Code::NotDone, "the roster has just changed: try again")
                    })?,
                    Some(token_list),
                )
            }
            Err(why) => {
                let here = sealed.as_ref().and_then(|_| service.roster_here(&edit));
                let here = here.map(accepted).transpose()?.and_then(|it| it.standing);
                let detail = format!(
                    "this manager reaches no leader ({why}): start a majority of the managers"
                );
                let standing = sealed.and_then(|it| it.unconfirmed(here, *enrolment.step.borrow()));
                let mut standing = standing.ok_or_else(|| Refusal::new(Code::NoLeader, detail))?;
                standing.host.ip = ip;
                (standing, None)
            }
        };
        if join_request.seal.is_empty() {
            let Host {
                name,
                id,
                invitation,
                is_manager,
                ..
            } = &standing.host;
            tracing::info!(
                target: "dui", event = "host_joined", member = name, host = id, invitation,
                manager = is_manager, address = from.map(display),
            );
        }

        let credentials = secrets.credentials(
            cluster,
            standing,
            &join_request.tls_key,
            enrolment.certificate_life,
        );
        Ok(Credentials {
            token_list,
            ..credentials.map_err(|why| Refusal::new(Code::Internal, why))?
        })
    }
}

/// Keeps of a request only what this manager can vouch for.
fn verified(
    secrets: &Secrets,
    join_request: &JoinRequest,
    from: Option<IpAddr>,
) -> Result<Visit, Refusal> {
    let (id, said) = (id_of(&join_request.secret), &join_request.host);
    let standing = secrets
        .unseal(&join_request.seal)
        .filter(|it| it.host.id == id);
    let invitation = secrets.invitation_id(&join_request.invitation);
    if standing.is_none() && invitation.is_none() {
        let detail = "this cluster has not made the invitation: run \"dui invite\" on a manager for a new line";
        return Err(Refusal::new(Code::BadInvitation, detail));
    }
    // A manager could sign any certificate itself.
    let is_manager = standing.as_ref().is_some_and(|it| it.host.is_manager);
    let ip = if is_manager {
        said.ip.parse().ok()
    } else {
        from
    };
    let name = said
        .name
        .parse::<NodeName>()
        .ok()
        .filter(|_| join_request.tls_key.len() == KEY_BYTES);
    let (ip, name): (IpAddr, _) = ip.zip(name).ok_or_else(malformed)?;
    Ok(Visit {
        authority: id_of(secrets.ca()),
        host: Host {
            id,
            name: name.to_string(),
            invitation: invitation.unwrap_or_default(),
            node: said
                .node
                .parse::<NodeId>()
                .map(|it| it.to_string())
                .unwrap_or_default(),
            ip: ip.to_string(),
            tls_names: said
                .tls_names
                .iter()
                .filter_map(|it| tls_name(it))
                .collect(),
            ..said.clone()
        },
        standing,
        may_rename: join_request.may_rename,
        has_restored: join_request.has_restored,
    })
}

pub(super) fn accepted(answer: Answer) -> Result<Answer, Refusal> {
    let Some(refused) = answer.refused else {
        return Ok(answer);
    };
    let code = Code::ALL.iter().find(|it| it.as_str() == refused.code);
    Err(Refusal::new(
        code.copied().unwrap_or(Code::NotDone),
        refused.why,
    ))
}

fn malformed() -> Refusal {
    Refusal::new(Code::BadRequest, "this route is only for \"dui join\"")
}
