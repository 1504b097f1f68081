//! Catalog: Consul's routes under `catalog/` and `health/`. All of them can block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::response::IntoResponse;
use dui_node::Buffer;
use dui_services::catalog::{Catalog, Listed, Node, Presence, Status};
use serde_json::Value;

use super::json::{self, DATACENTER};
use super::parameters::Failure;
use super::{Answer, Asked};
use crate::exchange::answer::{encoded, json_response};
use crate::services::reader::{Question, array, index_of};

pub(crate) async fn datacenters(_: Asked) -> Answer {
    Ok(json_response(array([DATACENTER])))
}

pub(crate) async fn nodes(asked: Asked) -> Answer {
    let nodes = |catalog: &Catalog| catalog.nodes().cloned().collect();
    let render = |all: &[Arc<Node>]| array(all.iter().map(|it| json::node(it)));
    answer(&asked, None, nodes, render).await
}

pub(crate) async fn services(asked: Asked) -> Answer {
    let select = |catalog: &_| instances(&asked, catalog, None);
    answer(&asked, None, select, tags_by_name).await
}

pub(crate) async fn service(asked: Asked) -> Answer {
    of_service(&asked, false, |all| array(all.iter().map(json::flat))).await
}

pub(crate) async fn health(asked: Asked) -> Answer {
    let only_passing = asked.parameters.switch("passing")? == Some(true);
    of_service(&asked, only_passing, |all| {
        array(all.iter().map(json::health))
    })
    .await
}

pub(crate) async fn checks(asked: Asked) -> Answer {
    let render = |all: &[Listed]| {
        array(
            all.iter()
                .flat_map(|it| json::checks(&it.node, &it.instance)),
        )
    };
    of_service(&asked, false, render).await
}

pub(crate) async fn state(asked: Asked) -> Answer {
    let wanted = Status::parse(asked.last());
    if wanted.is_none() && asked.last() != "any" {
        return Err(Failure::bad(
            "the state must be any, passing, warning or critical",
        ));
    }
    let items = |catalog: &Catalog| {
        let nodes = catalog.nodes().cloned().map(Item::Node);
        let instances = instances(&asked, catalog, None).into_iter();
        nodes.chain(instances.map(Item::Instance)).collect()
    };
    answer(&asked, None, items, move |all| states(all, wanted)).await
}

async fn of_service(
    asked: &Asked,
    only_passing: bool,
    render: impl Fn(&[Listed]) -> Buffer + Copy + Send + 'static,
) -> Answer {
    let name = Some(asked.last());
    let select = |catalog: &_| {
        let mut all = instances(asked, catalog, name);
        all.retain(|it| !only_passing || it.status() == Status::Passing);
        all
    };
    answer(asked, name, select, render).await
}

fn instances(asked: &Asked, catalog: &Catalog, name: Option<&str>) -> Vec<Listed> {
    asked.reader.instances(catalog, name, |it| {
        let mut tags = asked.parameters.all("tag");
        tags.all(|tag| tag.is_empty() || it.has_tag(tag))
    })
}

async fn answer<T: Send + 'static>(
    Asked {
        reader, parameters, ..
    }: &Asked,
    name: Option<&str>,
    select: impl Fn(&Catalog) -> Vec<T>,
    render: impl Fn(&[T]) -> Buffer + Copy + Send + 'static,
) -> Answer {
    let after = parameters.after()?;
    let (text, index) = reader
        .answer(Question { name, after }, select, render)
        .await?;
    // Every node answers by itself, so none is ever behind a leader.
    let headers = [
        ("x-consul-index", index.to_string()),
        ("x-consul-knownleader", "true".into()),
        ("x-consul-lastcontact", "0".into()),
    ];
    Ok((headers, json_response(text)).into_response())
}

fn tags_by_name(all: &[Listed]) -> Buffer {
    let mut tags: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
    for service in
        all.chunk_by(|one, next| one.instance.name.eq_ignore_ascii_case(&next.instance.name))
    {
        tags.insert(
            &service[0].instance.name,
            service.iter().flat_map(|it| &it.instance.tags).collect(),
        );
    }
    encoded(&tags)
}

enum Item {
    Node(Arc<Node>),
    Instance(Listed),
}

/// All checks of all nodes. Traefik reloads only when this list changes, so a node's own check has
/// a hash of the node's instances. Otherwise it would miss a changed port.
fn states(items: &[Item], wanted: Option<Status>) -> Buffer {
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
