//! JSON: nodes, instances and checks, with Consul's field names.

use std::net::IpAddr;
use std::sync::Arc;

use dui_services::catalog::{CheckResult, Instance, Listed, Node, Presence, Status};
use serde_json::{Map, Value, json};

use crate::services::reader::index_of;

/// Writes what names the datacenter.
#[derive(Clone)]
pub(super) struct Writer {
    pub(super) datacenter: Arc<str>,
}

/// The oldest Consul at which Nomad places a job with a service.
pub(super) const VERSION: &str = "1.8.0";

impl Writer {
    pub(super) fn node(&self, node: &Node) -> Value {
        let ip = node.address.ip();
        json!({
            "ID": node_id(node), "Node": node.label, "Address": ip, "Datacenter": self.datacenter,
            "TaggedAddresses": addresses_of_node(ip), "Meta": {},
            "CreateIndex": 1, "ModifyIndex": index_of(&(&node.label, ip)),
        })
    }

    pub(super) fn member(&self, node: &Node) -> Value {
        let status = match node.presence {
            Presence::Up => 1,
            _ if node.has_left => 3,
            _ => 4,
        };
        json!({
            "Name": node.label, "Addr": node.address.ip(), "Port": node.address.port(), "Status": status,
            "Tags": {
                "role": if node.is_manager { "consul" } else { "node" }, "dc": self.datacenter,
                "id": node_id(node), "build": format!("{VERSION}:dui"), "vsn": "2", "segment": "",
            },
            "ProtocolMin": 1, "ProtocolMax": 5, "ProtocolCur": 2,
            "DelegateMin": 2, "DelegateMax": 5, "DelegateCur": 4,
        })
    }

    /// An instance under `agent/`.
    pub(super) fn service(&self, it: &Instance) -> Value {
        let mut json = self.definition(it);
        (json["CreateIndex"], json["ModifyIndex"]) = (it.created_ms.into(), it.modified_ms.into());
        json
    }

    /// An instance under `catalog/` and `health/`.
    pub(super) fn listed_service(&self, it: &Instance) -> Value {
        let mut json = self.service(it);
        (json["Proxy"], json["Connect"]) = (no_proxy(), json!({}));
        json
    }

    /// It leaves out the indexes, because a new check raises them too.
    pub(super) fn content_hash(&self, it: &Instance) -> String {
        let hash = blake3::hash(self.definition(it).to_string().as_bytes());
        format!("{:.16}", hash.to_hex())
    }

    fn definition(&self, it: &Instance) -> Value {
        let mut json = json!({
            "ID": it.id, "Service": it.name, "Tags": it.tags, "Address": it.address, "Port": it.port,
            "Meta": it.meta, "Weights": weights(it), "EnableTagOverride": it.enable_tag_override,
            "Datacenter": self.datacenter,
        });
        add_tagged_addresses(&mut json, "TaggedAddresses", it);
        json
    }

    /// An item of `catalog/service/NAME`.
    pub(super) fn flat(&self, listed: &Listed) -> Value {
        let (it, ip) = (&listed.instance, listed.node.address.ip());
        let mut json = json!({
            "ID": node_id(&listed.node), "Node": listed.node.label, "Address": ip, "Datacenter": self.datacenter,
            "TaggedAddresses": addresses_of_node(ip), "NodeMeta": {},
            "ServiceID": it.id, "ServiceName": it.name, "ServiceTags": it.tags, "ServiceAddress": it.address,
            "ServicePort": it.port, "ServiceMeta": it.meta, "ServiceWeights": weights(it),
            "ServiceEnableTagOverride": it.enable_tag_override,
            "ServiceKind": "", "ServiceProxy": no_proxy(), "ServiceConnect": {},
            "CreateIndex": it.created_ms, "ModifyIndex": it.modified_ms,
        });
        add_tagged_addresses(&mut json, "ServiceTaggedAddresses", it);
        json
    }

    /// An item of `health/service/NAME`.
    pub(super) fn health(&self, listed: &Listed) -> Value {
        let (of, it) = (&listed.node, &listed.instance);
        let mut all = vec![serf_health(of, listed.node_counts, 1)];
        all.extend(all_checks(of, it));
        json!({"Node": self.node(of), "Service": self.listed_service(it), "Checks": all})
    }
}

/// Consul's ids have the form of a UUID.
pub(super) fn node_id(node: &Node) -> String {
    let id = node.id.to_string();
    [&id[..8], &id[8..12], &id[12..16], &id[16..20], &id[20..]].join("-")
}

/// The check that stands for the node itself.
pub(super) fn serf_health(node: &Node, counts: bool, modify_index: u64) -> Value {
    let (status, output) = match (counts, node.presence) {
        (true, Presence::Up) => (Status::Passing, "The node is alive"),
        (true, _) => (
            Status::Passing,
            "The node has just gone down, but no other instance is healthy",
        ),
        (false, _) if node.is_suspect => (Status::Critical, "The node is suspect"),
        (false, _) => (Status::Critical, "The node is down"),
    };
    let mut check = check(
        node,
        None,
        ("serfHealth", "Serf Health Status"),
        status,
        output,
    );
    check["ModifyIndex"] = modify_index.into();
    check
}

/// The checks of a node, and its maintenance.
pub(super) fn checks_of_node<'a>(
    node: &Node,
    results: impl IntoIterator<Item = &'a CheckResult>,
    reason: Option<&str>,
) -> Vec<Value> {
    let names = ("_node_maintenance", "Node Maintenance Mode");
    let maintenance = reason.map(|reason| maintenance(node, None, names, reason));
    let own = results.into_iter().filter(|it| it.is_of_node);
    own.map(|it| result(node, None, it))
        .chain(maintenance)
        .collect()
}

/// The checks of an instance itself, and its maintenance.
pub(super) fn checks(node: &Node, of: &Instance) -> Vec<Value> {
    let own = of.checks.iter().filter(|it| !it.is_of_node);
    let maintenance = of.maintenance.iter().map(|reason| {
        let id = format!("_service_maintenance:{}", of.id);
        // Spring knows it by this name.
        maintenance(node, Some(of), (&id, "Service Maintenance Mode"), reason)
    });
    own.map(|it| result(node, Some(of), it))
        .chain(maintenance)
        .collect()
}

/// All checks that decide about an instance, but for `serfHealth`.
pub(super) fn all_checks(node: &Node, of: &Instance) -> Vec<Value> {
    [
        checks_of_node(node, &of.checks, of.node_maintenance.as_deref()),
        checks(node, of),
    ]
    .concat()
}

/// An object that has each item under its field `key`.
pub(super) fn by(key: &str, all: impl IntoIterator<Item = Value>) -> Map<String, Value> {
    let keyed = |it: Value| (it[key].as_str().unwrap_or_default().to_owned(), it);
    all.into_iter().map(keyed).collect()
}

fn result(node: &Node, of: Option<&Instance>, it: &CheckResult) -> Value {
    let name = if it.name.is_empty() { &it.id } else { &it.name };
    let output = match it.held_back {
        Some(_) => "It is held back after repeated failures",
        None => &it.reason,
    };
    let mut check = check(node, of, (&it.id, name), it.status(), output);
    let kind = match it.kind.as_str() {
        "command" => "script",
        kind => kind,
    };
    (check["Type"], check["Notes"]) = (kind.into(), it.notes.as_str().into());
    check
}

fn maintenance(node: &Node, of: Option<&Instance>, names: (&str, &str), reason: &str) -> Value {
    let mut check = check(node, of, names, Status::Critical, reason);
    // `consul maint` reads the reason from the notes.
    (check["Type"], check["Notes"]) = ("maintenance".into(), reason.into());
    check
}

fn check(
    node: &Node,
    of: Option<&Instance>,
    (id, name): (&str, &str),
    status: Status,
    output: &str,
) -> Value {
    json!({
        "Node": node.label, "CheckID": id, "Name": name, "Status": status, "Output": output, "Notes": "",
        "ServiceID": of.map_or("", |it| &it.id), "ServiceName": of.map_or("", |it| &it.name),
        "ServiceTags": of.map_or(&[][..], |it| &it.tags),
        "Type": "", "ExposedPort": 0, "Definition": {}, "CreateIndex": 1, "ModifyIndex": 1,
    })
}

fn weights(it: &Instance) -> Value {
    json!({"Passing": it.weight, "Warning": it.warning_weight})
}

/// What Consul shows for an instance outside its mesh.
fn no_proxy() -> Value {
    json!({"MeshGateway": {}, "Expose": {}})
}

fn addresses_of_node(ip: IpAddr) -> Value {
    let [lan, wan] = tags_of_family(ip);
    json!({"lan": ip, "wan": ip, lan: ip, wan: ip})
}

fn tags_of_family(ip: IpAddr) -> [&'static str; 2] {
    match ip.to_canonical() {
        IpAddr::V4(_) => ["lan_ipv4", "wan_ipv4"],
        IpAddr::V6(_) => ["lan_ipv6", "wan_ipv6"],
    }
}

/// An instance's own IP address is the default for the tags of its family.
fn add_tagged_addresses(json: &mut Value, field: &str, of: &Instance) {
    for tag in of.address.parse().into_iter().flat_map(tags_of_family) {
        json[field][tag] = json!({"Address": of.address, "Port": of.port});
    }
    for (tag, it) in &of.tagged_addresses {
        json[field][tag] = json!({"Address": it.address, "Port": it.port});
    }
}
