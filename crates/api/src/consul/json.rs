//! JSON: nodes, instances and checks, with Consul's field names.

use dui_services::catalog::{Instance, Listed, Node, Presence, Status};
use serde_json::{Value, json};

pub(super) const DATACENTER: &str = "dc1";

/// Consul's ids have the form of a UUID.
pub(super) fn node_id(node: &Node) -> String {
    let id = node.id.to_string();
    [&id[..8], &id[8..12], &id[12..16], &id[16..20], &id[20..]].join("-")
}

pub(super) fn node(node: &Node) -> Value {
    let ip = node.address.ip();
    json!({
        "ID": node_id(node), "Node": node.label, "Address": ip, "Datacenter": DATACENTER,
        "TaggedAddresses": {"lan": ip, "wan": ip}, "Meta": {},
    })
}

pub(super) fn member(node: &Node) -> Value {
    let status = match node.presence {
        Presence::Up => 1,
        _ if node.has_left => 3,
        _ => 4,
    };
    json!({
        "Name": node.label, "Addr": node.address.ip(), "Port": node.address.port(), "Status": status,
        "Tags": {"role": "node", "dc": DATACENTER, "id": node_id(node)},
    })
}

pub(super) fn service(it: &Instance) -> Value {
    json!({
        "ID": it.id, "Service": it.name, "Tags": it.tags, "Address": it.address, "Port": it.port,
        "Meta": it.meta, "Weights": weights(it), "EnableTagOverride": false,
    })
}

/// An item of `catalog/service/NAME`.
pub(super) fn flat(listed: &Listed) -> Value {
    let (it, ip) = (&listed.instance, listed.node.address.ip());
    json!({
        "ID": node_id(&listed.node), "Node": listed.node.label, "Address": ip, "Datacenter": DATACENTER,
        "TaggedAddresses": {"lan": ip, "wan": ip}, "NodeMeta": {},
        "ServiceID": it.id, "ServiceName": it.name, "ServiceTags": it.tags, "ServiceAddress": it.address,
        "ServicePort": it.port, "ServiceMeta": it.meta, "ServiceWeights": weights(it),
    })
}

/// An item of `health/service/NAME`.
pub(super) fn health(listed: &Listed) -> Value {
    let (of, it) = (&listed.node, &listed.instance);
    let mut all = vec![serf_health(of, listed.node_counts, 1)];
    all.extend(
        it.node_maintenance
            .as_deref()
            .map(|reason| node_maintenance(of, reason)),
    );
    all.extend(checks(of, it));
    json!({"Node": node(of), "Service": service(it), "Checks": all})
}

/// The check that stands for the node itself.
pub(super) fn serf_health(node: &Node, counts: bool, modify_index: u64) -> Value {
    let (status, output) = match (counts, node.presence) {
        (true, Presence::Up) => (Status::Passing, "The node is alive"),
        (true, _) => (
            Status::Passing,
            "The node has just gone down, but no other instance is healthy",
        ),
        (false, _) => (Status::Critical, "The node is down"),
    };
    let mut check = check(node, None, "serfHealth", status, output);
    check["ModifyIndex"] = modify_index.into();
    check
}

pub(super) fn node_maintenance(node: &Node, reason: &str) -> Value {
    check(node, None, "_node_maintenance", Status::Critical, reason)
}

/// The checks of an instance itself.
pub(super) fn checks(node: &Node, it: &Instance) -> Vec<Value> {
    let own = it.checks.iter().map(|result| {
        let mut check = check(node, Some(it), &result.id, result.status(), &result.reason);
        check["Type"] = result.kind.as_str().into();
        check
    });
    let maintenance = it.maintenance.iter().map(|reason| {
        let id = format!("_service_maintenance:{}", it.id);
        check(node, Some(it), &id, Status::Critical, reason)
    });
    own.chain(maintenance).collect()
}

fn check(node: &Node, of: Option<&Instance>, id: &str, status: Status, output: &str) -> Value {
    // `consul maint` reads the reason from the notes.
    let notes = if id.starts_with('_') { output } else { "" };
    json!({
        "Node": node.label, "CheckID": id, "Name": id, "Status": status, "Output": output, "Notes": notes,
        "ServiceID": of.map_or("", |it| &it.id), "ServiceName": of.map_or("", |it| &it.name),
        "ServiceTags": of.map_or(&[][..], |it| &it.tags), "ModifyIndex": 1,
    })
}

fn weights(it: &Instance) -> Value {
    json!({"Passing": it.weight, "Warning": it.warning_weight})
}
