//! List: the instances of the catalog, for our clients and for Prometheus.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use axum::response::Response;
use dui_client::{Code, Instance, InstanceCheck, InstanceList, Problem, parse_duration};
use dui_node::Buffer;
use dui_node::core::mutex::{lock, unpoisoned};
use dui_services::catalog::{Catalog, Listed};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::reader::{Question, Reader, WAIT_MAX, array, indexed};
use crate::exchange::answer::json_response;
use crate::exchange::extract::{Query, Segment, switch};
use crate::exchange::openapi::Always;
use crate::exchange::paging::{PageQuery, Paging};
use crate::exchange::refusal::Refusal;

const WAIT: Duration = Duration::from_secs(60);

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListQuery {
    /// Only the instances with this tag.
    tag: Option<String>,
    /// Only the instances that should get requests.
    #[param(value_type = Option<bool>)]
    healthy: Option<String>,
    /// Of each service only the instances in this node's zone, if one of them is healthy.
    #[param(value_type = Option<bool>)]
    near: Option<String>,
    /// The `index` of an earlier answer, from any node. The node answers when its own differs.
    #[param(format = "uint64")]
    index: Option<u64>,
    /// The longest wait for that: 1m by default, and at most 10m.
    wait: Option<String>,
    #[param(ignore)]
    limit: Option<String>,
    #[param(ignore)]
    cursor: Option<String>,
}

/// The instances of all services that the client may see.
#[utoipa::path(
    get, path = "/v1/services", operation_id = "listServices", tag = "services", params(ListQuery, PageQuery),
    responses(
        (status = 200, body = InstanceList, description = "The instances, sorted by service"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
    )
)]
pub(crate) async fn all(
    reader: Reader,
    Query(query): Query<ListQuery>,
) -> Result<Response, Refusal> {
    list(&reader, None, query).await
}

/// The instances of one service.
#[utoipa::path(
    get, path = "/v1/services/{name}", operation_id = "getService", tag = "services",
    params(("name" = String, Path, description = "The name of the service, in any case"), ListQuery, PageQuery),
    responses(
        (status = 200, body = InstanceList, description = "The instances. The list is empty for an unknown name"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
    )
)]
pub(crate) async fn named(
    reader: Reader,
    Segment(name): Segment,
    Query(query): Query<ListQuery>,
) -> Result<Response, Refusal> {
    list(&reader, Some(&name), query).await
}

async fn list(reader: &Reader, name: Option<&str>, query: ListQuery) -> Result<Response, Refusal> {
    let only_healthy = switch("healthy", query.healthy.as_deref())?;
    let is_near = switch("near", query.near.as_deref())?;
    let wait = query.wait.as_deref().map_or(Some(WAIT), parse_duration);
    let wait = wait.filter(|wait| *wait <= WAIT_MAX).ok_or_else(|| {
        Refusal::new(
            Code::BadParameter,
            "wait: expected a duration such as 30s, at most 10m",
        )
    })?;
    let after = query.index.map(|index| (index, wait));
    let (limit, cursor) = (query.limit, query.cursor);
    let (paging, next) = (Paging::new(PageQuery { limit, cursor })?, Mutex::new(None));
    let key = |it: &Listed| {
        let service = it.instance.name.to_ascii_lowercase();
        vec![service, it.node.id.to_string(), it.instance.id.clone()]
    };
    let select = |catalog: &_| {
        let mut all = reader.instances(catalog, name, |it| {
            query.tag.as_ref().is_none_or(|tag| it.has_tag(tag))
        });
        if is_near {
            all = near(catalog, &all);
        }
        all.retain(|it| !only_healthy || it.is_healthy());
        *lock(&next) = paging.cut(&mut all, key);
        all
    };
    let render = |all: &[Listed]| indexed(array(all.iter().map(instance)));
    let (instances, index) = reader
        .answer(
            Question {
                name,
                after,
                known_bits: u64::MAX,
            },
            select,
            render,
        )
        .await?;
    let next = unpoisoned(next.into_inner());
    let cursor = next.map_or(String::new(), |it| format!(r#","cursor":"{it}""#));
    let mut json = Buffer::default();
    json.push(br#"{"instances":"#);
    json.push(&instances);
    json.push(format!(r#","index":{index}{cursor}}}"#).as_bytes());
    Ok(json_response(json))
}

fn near(catalog: &Catalog, all: &[Listed]) -> Vec<Listed> {
    let services =
        all.chunk_by(|one, next| one.instance.name.eq_ignore_ascii_case(&next.instance.name));
    services
        .map(Vec::from)
        .flat_map(|mut it| {
            catalog.prefer_near(&mut it);
            it
        })
        .collect()
}

/// One instance, as Prometheus' HTTP discovery reads it.
#[derive(Serialize, ToSchema)]
pub(crate) struct PrometheusTarget {
    /// Its `HOST:PORT`.
    targets: Vec<String>,
    /// `__meta_dui_` with `service`, `id`, `node`, `status`, `tags` and `meta_KEY`.
    labels: BTreeMap<String, String>,
}

/// All instances with a port as targets for Prometheus' `http_sd_configs`.
#[utoipa::path(
    get, path = "/v1/services:prometheus", operation_id = "listPrometheusTargets", tag = "services",
    responses((status = 200, body = Vec<PrometheusTarget>, description = "The targets, healthy or not"), Always)
)]
pub(crate) async fn prometheus(reader: Reader) -> Result<Response, Refusal> {
    let question = Question {
        name: None,
        after: None,
        known_bits: 0,
    };
    let select = |catalog: &_| reader.instances(catalog, None, |it| it.port != 0);
    let render = |all: &[Listed]| (array(all.iter().map(target)), 0);
    Ok(json_response(
        reader.answer(question, select, render).await?.0,
    ))
}

fn target(listed: &Listed) -> PrometheusTarget {
    let (it, host) = (&listed.instance, listed.address());
    let own = [
        ("service", it.name.clone()),
        ("id", it.id.clone()),
        ("node", listed.node.label.clone()),
        ("status", listed.status().as_str().into()),
        // With commas at both ends, one pattern finds a tag at any place.
        ("tags", format!(",{},", it.tags.join(","))),
    ];
    let own = own.map(|(name, value)| (format!("__meta_dui_{name}"), value));
    let meta = it.meta.iter().map(|(key, value)| {
        let key = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        (format!("__meta_dui_meta_{key}"), value.clone())
    });
    PrometheusTarget {
        targets: vec![match host.contains(':') {
            true => format!("[{host}]:{}", it.port),
            false => format!("{host}:{}", it.port),
        }],
        labels: own.into_iter().chain(meta).collect(),
    }
}

pub(super) fn instance(listed: &Listed) -> Instance {
    let it = &listed.instance;
    let checks = it.checks.iter().map(|result| {
        let mut check = InstanceCheck::default();
        (check.id, check.kind) = (result.id.clone(), result.kind.clone());
        (check.status, check.reason) = (result.status().as_str().into(), result.reason.clone());
        check
    });
    let mut json = Instance::default();
    (json.name, json.id) = (it.name.clone(), it.id.clone());
    (json.node, json.node_id) = (listed.node.label.clone(), listed.node.id.to_string());
    (json.address, json.port, json.weight) = (listed.address(), it.port as u16, listed.weight());
    (json.tags, json.meta) = (it.tags.clone(), it.meta.clone());
    (json.status, json.why) = (listed.status().as_str().into(), listed.why());
    json.maintenance = it.maintenance.clone().or(it.node_maintenance.clone());
    json.checks = checks.collect();
    json
}
