//! Doctor: tests which packets and streams can reach this node's peers, and adds the node's
//! health to the result.

use std::time::Duration;

use axum::extract::State;
use dui_client::{Check, CheckState, Code, Diagnosis, Finding, Problem};
use dui_node::PeerPlace;
use dui_node::core::diagnosis;
use dui_node::health::{Condition, Kind, Severity};
use futures_util::future::OptionFuture;
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use crate::access::auth::{Principal, Role};
use crate::access::openness;
use crate::app::App;
use crate::control::{managers_keys, report};
use crate::exchange::answer::Json;
use crate::exchange::ask::{ask, ask_within};
use crate::exchange::extract::Query;
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;
use crate::services;

/// The timeout for a diagnostic run. It includes the time that the run may have to wait
/// for an earlier run to finish.
const TIMEOUT: Duration = Duration::from_secs(50);
/// The largest number of addresses in the parameter `join` of one request.
const PLACES_MAX: usize = 64;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct DoctorQuery {
    /// Additional addresses to examine: `HOST[:PORT]`, separated by commas, at most 64.
    #[param(example = "10.0.0.8,seed.example:7781")]
    join: Option<String>,
    /// Only for `dui doctor --report`: adds the files of its archive.
    #[param(ignore)]
    report: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct Examined {
    #[serde(flatten)]
    diagnosis: Diagnosis,
    #[serde(skip_serializing_if = "Option::is_none")]
    files: Option<report::Files>,
}

/// Find out why nodes do not find one another, or why writes fail.
///
/// The node examines up to 64 of its known peers. It tests UDP packets of several sizes,
/// TCP streams and beacons, each in both directions. If a test fails, the examination takes
/// about three seconds. A node runs only one examination at a time. The result includes the
/// conditions of `GET /v1/health`.
#[utoipa::path(
    post, path = "/v1/doctor", operation_id = "runDoctor", tag = "members", params(DoctorQuery),
    responses(
        (status = 200, body = Diagnosis, description = "The problems with their remedies, and the result of each check"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        Always,
    )
)]
pub(crate) async fn doctor(
    State(app): State<App>,
    client: Principal,
    Query(query): Query<DoctorQuery>,
) -> Result<Json<Examined>, Refusal> {
    let places = places(query.join.as_deref().unwrap_or_default())?;
    let examining = ask_within(TIMEOUT, app.handle().examine(&places));
    let (open, refused) = (openness::findings(&app), managers_keys::findings(&app));
    let files = OptionFuture::from(query.report.map(|_| report::collect(&app)));
    let (found, open, refused, narrow, files) =
        tokio::join!(examining, open, refused, app.handle().narrow_links(), files);
    let mut found = diagnosis(&found?);
    found.findings.extend(refused.into_iter().chain(open));
    found.notes.extend(services::access::notes(&app));
    if app.trust().enrolment.get().is_some() {
        for_joined_host(&mut found);
    }
    found.healthy = found.findings.is_empty();
    let health = ask(app.handle().cluster_health()).await?;
    let names_clients = client.role() == Role::Admin && files.is_none();
    let mut conditions = if names_clients {
        health
    } else {
        health.anonymous()
    }
    .conditions;
    conditions.retain(|old| !narrow.iter().any(|it| it.cause == old.cause));
    conditions.extend(narrow);
    Ok(Json(Examined {
        diagnosis: with_health(found, conditions),
        files: files.transpose()?,
    }))
}

/// A host of `dui init` or `dui join` gets its key and the addresses of its peers from the managers.
fn for_joined_host(found: &mut Diagnosis) {
    found
        .findings
        .retain(|it| !["multicast_blocked", "broadcast_blocked"].contains(&&*it.code));
    for check in found
        .checks
        .iter_mut()
        .filter(|it| it.state == CheckState::Wrong)
    {
        if ["multicast", "broadcast"].contains(&&*check.name) {
            (check.state, check.detail) = (CheckState::Skipped, "blocked, and not needed".into());
        }
    }
    for it in found.findings.iter_mut().chain(&mut found.notes) {
        if ["other_key", "other_cluster"].contains(&&*it.code) {
            it.remedy = "if it has joined this cluster, let it reach the managers' client ports, \
                where it gets the key. Any other node can stay apart, or come in by \"dui join\""
                .into();
        }
    }
}

fn with_health(mut found: Diagnosis, conditions: Vec<Condition>) -> Diagnosis {
    let is_well = conditions.iter().all(|it| it.severity == Severity::Info);
    if let Some(narrow) = conditions.iter().find(|it| it.is_any(&[Kind::LinkNarrow]))
        && let Some(check) = found.checks.iter_mut().find(|it| it.name == "packet_size")
    {
        (check.state, check.subject) = (CheckState::Wrong, narrow.node.clone());
        check.detail = "full packets, both ways".into();
    }
    found.healthy &= is_well;
    found.checks.push(Check {
        name: "health".into(),
        subject: "all members".into(),
        state: if is_well {
            CheckState::Ok
        } else {
            CheckState::Wrong
        },
        detail: "leader, logs, disks and space".into(),
    });
    for condition in conditions {
        let list = match condition.severity {
            Severity::Info => &mut found.notes,
            _ => &mut found.findings,
        };
        list.push(Finding {
            code: condition.name,
            subject: condition.node,
            detail: condition.cause,
            remedy: condition.remedy,
        });
    }
    found
}

fn places(list: &str) -> Result<Vec<PeerPlace>, Refusal> {
    let bad = |why: String| Refusal::new(Code::BadParameter, why);
    let named = list.split(',').map(str::trim).filter(|it| !it.is_empty());
    let places: Result<Vec<PeerPlace>, _> = named.map(str::parse).collect();
    let places = places.map_err(|error: dui_node::PlaceError| bad(error.to_string()))?;
    if places.len() > PLACES_MAX {
        return Err(bad(format!(
            "at most {PLACES_MAX} addresses or host names can be examined at once"
        )));
    }
    Ok(places)
}

/// Converts a diagnosis to the type of this API.
pub fn diagnosis(found: &diagnosis::Diagnosis) -> Diagnosis {
    let finding = |it: &diagnosis::Finding| Finding {
        code: it.code.as_str().into(),
        subject: it.subject.clone(),
        detail: it.detail.clone(),
        remedy: it.remedy.clone(),
    };
    let check = |it: &diagnosis::Check| Check {
        name: it.name.into(),
        subject: it.subject.clone(),
        state: match it.state {
            diagnosis::CheckState::Ok => CheckState::Ok,
            diagnosis::CheckState::Wrong => CheckState::Wrong,
            diagnosis::CheckState::Skipped => CheckState::Skipped,
        },
        detail: it.detail.clone(),
    };
    Diagnosis {
        healthy: found.findings.is_empty(),
        findings: found.findings.iter().map(finding).collect(),
        notes: found.notes.iter().map(finding).collect(),
        checks: found.checks.iter().map(check).collect(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn places_are_checked_and_bounded() {
        assert_eq!(places("").unwrap(), []);
        let two = places("10.0.0.8, seed.example:99").unwrap();
        assert_eq!(two[1].to_string(), "seed.example:99");
        let refused = places("10.0.0.8:x").unwrap_err();
        assert!(refused.problem().is(Code::BadParameter));
        let many = vec!["10.0.0.8"; 65].join(",");
        assert!(places(&many).unwrap_err().problem().detail.contains("64"));
    }
}
