//! Catalog: Consul's routes under `catalog/` and `health/`. All of them can block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::response::IntoResponse;
use dui_kv::Level;
use dui_services::catalog::{Catalog, CheckResult, Listed, Node, Presence, Status};
use serde_json::{Value, json};

use super::json::{self, Writer};
use super::parameters::Failure;
use super::{Answer, Asked};
use crate::exchange::answer::{encoded, json_response};
use crate::indexes::HASH_MASK;
use crate::services::access::may;
use crate::services::reader::{Question, Rendered, array, index_of, indexed};

/// Writes the answer for some items of the catalog.
type Render<T> = fn(&Writer, &[T]) -> Rendered;

pub(crate) async fn datacenters(asked: Asked) -> Answer {
    Ok(json_response(array([&asked.json.datacenter])))
}

pub(crate) async fn nodes(asked: Asked) -> Answer {
    let nodes = |catalog: &Catalog| catalog.nodes().cloned().collect();
    let render: Render<Arc<Node>> = |json, all| indexed(array(all.iter().map(|it| json.node(it))));
    answer(&asked, None, nodes, render).await
}

pub(crate) async fn node(asked: Asked) -> Answer {
    let render: Render<Item> = |json, all| {
        let whole = by_node(all).into_values().next().map(|(own, instances)| {
            let services = json::by(
                "ID",
                instances.iter().map(|it| json.listed_service(&it.instance)),
            );
            json!({"Node": json.node(&own.node), "Services": services})
        });
        indexed(encoded(&whole))
    };
    answer(&asked, None, |catalog| of_node(&asked, catalog), render).await
}

pub(crate) async fn node_health(asked: Asked) -> Answer {
    let render = |_: &Writer, all: &[Item]| states(all, None);
    answer(&asked, None, |catalog| of_node(&asked, catalog), render).await
}

pub(crate) async fn services(asked: Asked) -> Answer {
    answer(
        &asked,
        None,
        |catalog| instances(&asked, catalog, None),
        tags_by_name,
    )
    .await
}

pub(crate) async fn service(asked: Asked) -> Answer {
    of_service(&asked, false, |json, all| {
        indexed(array(all.iter().map(|it| json.flat(it))))
    })
    .await
}

pub(crate) async fn health(asked: Asked) -> Answer {
    let only_passing = asked.parameters.switch("passing")? == Some(true);
    let render: Render<Listed> = |json, all| indexed(array(all.iter().map(|it| json.health(it))));
    of_service(&asked, only_passing, render).await
}

pub(crate) async fn checks(asked: Asked) -> Answer {
    let render: Render<Listed> = |_, all| {
        indexed(array(
            all.iter()
                .flat_map(|it| json::checks(&it.node, &it.instance)),
        ))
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
        let nodes = catalog.nodes().map(|it| Item::node(catalog, it));
        let instances = instances(&asked, catalog, None).into_iter();
        nodes.chain(instances.map(Item::Instance)).collect()
    };
    answer(&asked, None, items, move |_, all| states(all, wanted)).await
}

async fn of_service(asked: &Asked, only_passing: bool, render: Render<Listed>) -> Answer {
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

/// The node in the path, and its instances.
fn of_node(asked: &Asked, catalog: &Catalog) -> Vec<Item> {
    let mut named = catalog.named(asked.last());
    let Some(node) = named.find(|it| it.label.eq_ignore_ascii_case(asked.last())) else {
        return Vec::new();
    };
    let names = catalog
        .of_node(node.id)
        .map(|(_, it)| it.name.to_ascii_lowercase());
    let names: BTreeSet<_> = names
        .filter(|it| may(&asked.reader.client, Level::Read, Some(it)))
        .collect();
    let all = names
        .iter()
        .flat_map(|name| catalog.look_up(name, |_| true));
    let own = all.filter(|it| it.node.id == node.id).map(Item::Instance);
    [Item::node(catalog, node)].into_iter().chain(own).collect()
}

async fn answer<T: Send + 'static>(
    Asked {
        reader,
        parameters,
        json,
        path,
        ..
    }: &Asked,
    name: Option<&str>,
    select: impl Fn(&Catalog) -> Vec<T>,
    render: impl Fn(&Writer, &[T]) -> Rendered + Copy + Send + 'static,
) -> Answer {
    let (after, json) = (parameters.after()?, json.clone());
    let question = Question {
        name,
        after,
        known_bits: HASH_MASK,
    };
    let (text, hash) = reader
        .answer(question, select, move |all| render(&json, all))
        .await?;
    let filters = ["tag", "passing"].map(|it| Vec::from_iter(parameters.all(it)));
    let question = index_of(&(path, filters, reader.client.name()));
    let index = reader
        .app
        .indexes()
        .of(question, hash, after.map(|it| it.0));
    // Every node answers by itself, so none is ever behind a leader, and none asks one.
    let headers = [
        ("x-consul-index", index.to_string()),
        ("x-consul-knownleader", "true".into()),
        ("x-consul-lastcontact", "0".into()),
        ("x-consul-effective-consistency", "stale".into()),
    ];
    Ok((headers, json_response(text)).into_response())
}

/// Some programs watch only this list. So each change of an instance changes its index.
fn tags_by_name(_: &Writer, all: &[Listed]) -> Rendered {
    let mut tags: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
    for service in
        all.chunk_by(|one, next| one.instance.name.eq_ignore_ascii_case(&next.instance.name))
    {
        tags.insert(
            &service[0].instance.name,
            service.iter().flat_map(|it| &it.instance.tags).collect(),
        );
    }
    (encoded(&tags), hash_of(all))
}

fn hash_of<'a>(all: impl IntoIterator<Item = &'a Listed>) -> u64 {
    let parts = all
        .into_iter()
        .map(|it| (it.node.address, &it.instance, it.node_counts));
    index_of(&Vec::from_iter(parts))
}

enum Item {
    Node(NodeItem),
    Instance(Listed),
}

struct NodeItem {
    node: Arc<Node>,
    checks: Vec<CheckResult>,
    maintenance: Option<String>,
}

impl Item {
    fn node(catalog: &Catalog, node: &Arc<Node>) -> Self {
        Self::Node(NodeItem {
            node: node.clone(),
            checks: catalog.checks_of(node.id).cloned().collect(),
            maintenance: catalog
                .of_node(node.id)
                .find_map(|(_, it)| it.node_maintenance.clone()),
        })
    }
}

/// The nodes must come before their instances.
fn by_node(items: &[Item]) -> BTreeMap<dui_node::core::NodeId, (&NodeItem, Vec<&Listed>)> {
    let mut nodes = BTreeMap::new();
    for item in items {
        match item {
            Item::Node(it) => _ = nodes.insert(it.node.id, (it, Vec::new())),
            Item::Instance(it) => _ = nodes.entry(it.node.id).and_modify(|node| node.1.push(it)),
        }
    }
    nodes
}

/// All checks of these nodes. Traefik reloads only when this list changes, so a node's own check
/// has a hash of the node's instances. Otherwise it would miss a changed port.
fn states(items: &[Item], wanted: Option<Status>) -> Rendered {
    let checks = by_node(items).into_values().flat_map(|(own, all)| {
        let NodeItem {
            node,
            checks,
            maintenance,
        } = own;
        let counts = !node.is_suspect || all.iter().any(|it| it.node_counts);
        let hash = hash_of(all.iter().copied());
        [json::serf_health(
            node,
            node.presence == Presence::Up && counts,
            hash,
        )]
        .into_iter()
        .chain(json::checks_of_node(node, checks, maintenance.as_deref()))
        .chain(
            all.into_iter()
                .flat_map(|it| json::checks(node, &it.instance)),
        )
    });
    indexed(array(checks.filter(|it: &Value| {
        wanted.is_none_or(|status| it["Status"] == status.as_str())
    })))
}
