//! Issuer: `POST /join`, the route of [`dui_trust::issuer`]. It needs no token.

use std::net::IpAddr;
use std::time::Duration;

use axum::extract::{FromRequest, Request, State};
use dui_client::{Code, Problem};
use dui_node::service::roster::{Answer, Wish};
use dui_trust::issuer::{self, Issuer, RosterAnswer};
use dui_trust::messages::{Credentials, JoinRequest};
use prost::Message;

use super::state::Enrolment;
use super::system::now;
use crate::access::sender::peer;
use crate::app::App;
use crate::exchange::body::Body;
use crate::exchange::in_flight::InFlight;
use crate::exchange::refusal::Refusal;

const REQUEST_BYTES_MAX: usize = 8 << 10;

pub(crate) async fn join(State(app): State<App>, request: Request) -> Result<Vec<u8>, Refusal> {
    let from = peer(&request);
    if let Some(in_flight) = InFlight::of(request.extensions()) {
        in_flight.limit_body(REQUEST_BYTES_MAX);
    }
    let Body(body) = Body::from_request(request, &()).await?;
    let request =
        JoinRequest::decode(&body[..]).map_err(|_| refusal(issuer::Refusal::Malformed))?;
    let issued = app.issue(request, from).await;
    Ok(issued
        .inspect_err(|it| app.failures().note(it, from))?
        .encode_to_vec())
}

impl App {
    /// A manager asks its own issuer.
    #[doc(hidden)]
    pub async fn issue_own(&self, request: JoinRequest) -> Result<Credentials, Box<Problem>> {
        let issued = self.issue(request, None).await;
        issued.map_err(|it| it.into_problem().into())
    }

    pub(super) fn issuer(&self) -> Result<(&Enrolment, &Issuer), Refusal> {
        let enrolment = self.trust().enrolment.get().ok_or_else(|| {
            let detail = "this cluster was not made by \"dui init\": give a new node the key files of the others";
            Refusal::new(Code::OwnFiles, detail)
        })?;
        let issuer = enrolment.issuer.as_ref().ok_or_else(|| {
            let detail = "a worker must not see an invitation: ask a manager";
            Refusal::new(Code::NotAManager, detail)
        })?;
        Ok((enrolment, issuer))
    }

    async fn issue(
        &self,
        request: JoinRequest,
        from: Option<IpAddr>,
    ) -> Result<Credentials, Refusal> {
        let (enrolment, issuer) = self.issuer()?;
        let pending = issuer.verify(request, from).map_err(refusal)?;
        let (service, is_renewal) = (self.handle().service(), pending.is_renewal());
        let leader = self.handle().consistent().leader(Duration::ZERO).await;
        let is_listed = enrolment.stored.borrow().is_listed;
        let answer = match pending.patience(leader.is_ok(), is_listed) {
            Some(time) => {
                let service = service.clone().with_timeout(time);
                let answer = service.roster(Some(pending.edit()), Wish::TokenList).await;
                answer.map_err(|why| why.to_string())
            }
            None => Err(leader
                .err()
                .map_or("its cluster only begins".into(), |why| why.to_string())),
        };
        let issued = match answer {
            Ok(mut answer) => {
                let token_list = std::mem::take(&mut answer.token_list);
                pending.confirmed(verdict(answer), token_list, now().wall_ms)
            }
            Err(why) => {
                let of_copy = |edit: &_| service.roster_here(edit).map_or(Ok(None), verdict);
                let step = enrolment.stored.borrow().step;
                pending.unconfirmed(why, of_copy, step, now().wall_ms)
            }
        };
        let credentials = issued.map_err(refusal)?;
        if !is_renewal {
            let host = &credentials.standing.host;
            tracing::info!(
                target: "dui", event = "host_joined", member = host.name, host = host.id,
                invitation = host.invitation, manager = host.is_manager, address = from.map(display),
            );
        }
        Ok(credentials)
    }
}

fn verdict(answer: Answer) -> RosterAnswer {
    answer.refused.map_or(Ok(answer.standing), Err)
}

pub(super) fn refusal(refusal: issuer::Refusal) -> Refusal {
    let code = Code::ALL.iter().find(|it| it.as_str() == refusal.code());
    Refusal::new(code.copied().unwrap_or(Code::NotDone), refusal.to_string())
}
