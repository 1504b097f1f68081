//! Catalog: Consul's routes under `catalog/` and `health/`. All of them can block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::response::{IntoResponse, Response};
use dui_services::catalog::{Catalog, Listed, Node, Presence, Status};
use serde_json::{Value, json};

use super::json::{self, DATACENTER};
use super::parameters::{Failure, Parameters};
use crate::services::list;
use crate::services::reader::{Question, Reader, array, index_of};

/// `None` for an unknown path.
pub(super) async fn read(
    reader: &Reader,
    path: &[&str],
    parameters: &Parameters,
) -> Result<Option<Response>, Failure> {
    let name = match path {
        ["catalog" | "health", "service" | "checks", name] => Some(*name),
        _ => None,
    };
    let question = Question {
        name,
        after: parameters.after()?,
    };
    let only_passing =
        parameters.switch("passing")? == Some(true) && path.starts_with(&["health", "service"]);
    let instances = |catalog: &Catalog| {
        let mut all = reader.instances(catalog, name, |it| {
            parameters
                .all("tag")
                .all(|tag| tag.is_empty() || it.has_tag(tag))
        });
        all.retain(|it| !only_passing || it.status() == Status::Passing);
        all
    };
    let answer = match path {
        ["catalog", "datacenters"] => return Ok(Some(list::json(array([DATACENTER])))),
        ["catalog", "nodes"] => {
            let nodes = |catalog: &Catalog| catalog.nodes().cloned().collect();
            reader
                .answer(question, nodes, |all: &[Arc<Node>]| {
                    array(all.iter().map(|it| json::node(it)))
                })
                .await
        }
        ["catalog", "services"] => reader.answer(question, instances, tags_by_name).await,
        ["catalog", "service", _] => {
            reader
                .answer(question, instances, |all| array(all.iter().map(json::flat)))
                .await
        }
        ["health", "service", _] => {
            reader
                .answer(question, instances, |all| {
                    array(all.iter().map(json::health))
                })
                .await
        }
        ["health", "checks", _] => {
            let checks = |all: &[Listed]| {
                array(
                    all.iter()
                        .flat_map(|it| json::checks(&it.node, &it.instance)),
                )
            };
            reader.answer(question, instances, checks).await
        }
        ["health", "state", state] => {
            let wanted = Status::parse(state);
            if wanted.is_none() && *state != "any" {
                return Err(Failure::bad(
                    "the state must be any, passing, warning or critical",
                ));
            }
            let items = |catalog: &Catalog| {
                let nodes = catalog.nodes().cloned().map(Item::Node);
                nodes
                    .chain(instances(catalog).into_iter().map(Item::Instance))
                    .collect()
            };
            reader
                .answer(question, items, move |all| states(all, wanted))
                .await
        }
        _ => return Ok(None),
    };
    let (text, index) = answer?;
    // Every node answers by itself, so none is ever behind a leader.
    let headers = [
        ("x-consul-index", index.to_string()),
        ("x-consul-knownleader", "true".into()),
        ("x-consul-lastcontact", "0".into()),
    ];
    Ok(Some((headers, list::json(text)).into_response()))
}

fn tags_by_name(all: &[Listed]) -> String {
    let mut tags: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
    for service in
        all.chunk_by(|one, next| one.instance.name.eq_ignore_ascii_case(&next.instance.name))
    {
        tags.insert(
            &service[0].instance.name,
            service.iter().flat_map(|it| &it.instance.tags).collect(),
        );
    }
    json!(tags).to_string()
}

enum Item {
    Node(Arc<Node>),
    Instance(Listed),
}

/// All checks of all nodes. Traefik reloads only when this list changes, so a node's own check has
/// a hash of the node's instances. Otherwise it would miss a changed port.
fn states(items: &[Item], wanted: Option<Status>) -> String {
    let mut nodes: BTreeMap<_, (&Node, Vec<&Listed>)> = BTreeMap::new();
    for item in items {
        match item {
            Item::Node(node) => _ = nodes.insert(node.id, (node, Vec::new())),
            Item::Instance(it) => nodes
                .entry(it.node.id)
                .or_insert((&it.node, Vec::new()))
                .1
                .push(it),
        }
    }
    let checks = nodes.values().flat_map(|(node, all)| {
        let hashed: Vec<_> = all
            .iter()
            .map(|it| (&it.instance, it.node_counts))
            .collect();
        let own = json::serf_health(
            node,
            node.presence == Presence::Up,
            index_of(&(node.address, hashed)),
        );
        let reason = all
            .iter()
            .find_map(|it| it.instance.node_maintenance.as_deref());
        let maintenance = reason.map(|reason| json::node_maintenance(node, reason));
        [own]
            .into_iter()
            .chain(maintenance)
            .chain(all.iter().flat_map(|it| json::checks(node, &it.instance)))
    });
    array(checks.filter(|it: &Value| wanted.is_none_or(|status| it["Status"] == status.as_str())))
}
