//! Endpoints: asks the members for their client URLs, with the query of etcd's member list.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use axum::extract::State;
use axum::http::Uri;
use dui_client::{Code, Endpoint, EndpointList, Problem};
use dui_node::consistent::CLIENT_URL_QUERY;
use dui_node::core::Role;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::app::App;
use crate::control::resolve::{Preference, find};
use crate::exchange::answer::Json;
use crate::exchange::extract::Query;
use crate::exchange::openapi::{Always, NotOneMember};
use crate::exchange::refusal::Refusal;
use crate::queries::live;

/// How long to wait for the answers of the members.
const TIME: Duration = Duration::from_secs(2);

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct EndpointsQuery {
    /// Ask only the member with this id, name or id prefix.
    member: Option<String>,
    /// Ask only the members with this role: `manager` or `worker`.
    #[param(example = "manager")]
    role: Option<String>,
}

/// The client URLs of the live members, sorted by name.
///
/// This node asks each member, and waits at most 2 s. A member that does not tell its URL is left
/// out.
#[utoipa::path(
    get, path = "/v1/endpoints", operation_id = "listEndpoints", tag = "members", params(EndpointsQuery),
    responses(
        (status = 200, body = EndpointList, description = "The members that answered"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        NotOneMember,
        Always,
    )
)]
pub(crate) async fn endpoints(
    State(app): State<App>,
    Query(query): Query<EndpointsQuery>,
) -> Result<Json<EndpointList>, Refusal> {
    let mut members = live(&app).await?;
    match query.role.as_deref() {
        None => {}
        Some("manager") => members.retain(|it| it.role == Role::Manager),
        Some("worker") => members.retain(|it| it.role == Role::Worker),
        Some(_) => {
            let detail = "role must be manager or worker";
            return Err(Refusal::new(Code::BadParameter, detail));
        }
    }
    if let Some(text) = &query.member {
        let id = find(&app, text, Preference::Live).await?.member.id;
        members.retain(|it| it.id == id);
    }
    let (node, ids) = (app.handle(), members.iter().map(|it| it.id).collect());
    let answers = node.query(ids, CLIENT_URL_QUERY.into(), Vec::new(), TIME);
    let answers = answers.await?.into_iter();
    let urls = answers.filter_map(|it| Some((it.from, url(it.payload.ok()?)?)));
    let mut urls: BTreeMap<_, _> = urls.collect();
    let mut list = EndpointList::default();
    for member in members {
        if let Some(url) = urls.remove(&member.id) {
            let mut endpoint = Endpoint::default();
            endpoint.id = member.id.to_string();
            endpoint.name = member.name.to_string();
            endpoint.url = url;
            list.endpoints.push(endpoint);
        }
    }
    Ok(Json(list))
}

/// The answer of a member, if a client can use it. On a node without the API, any program may
/// have answered.
fn url(answer: Vec<u8>) -> Option<String> {
    let text = String::from_utf8(answer).ok()?;
    let uri: Uri = text.parse().ok()?;
    let host = uri.host()?.trim_matches(['[', ']']);
    let is_nowhere = host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    (matches!(uri.scheme_str()?, "http" | "https") && !is_nowhere).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_url_of_a_host_is_an_endpoint() {
        for good in [
            "http://10.0.0.2:7777",
            "https://a.example",
            "http://[::1]:1",
        ] {
            assert_eq!(url(good.into()).as_deref(), Some(good));
        }
        for bad in ["", "ok", "ftp://a", "http://0.0.0.0:1", "http://[::]:1"] {
            assert_eq!(url(bad.into()), None, "{bad}");
        }
    }
}
