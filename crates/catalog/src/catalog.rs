//! Catalog: the instances of all nodes, joined with the member list.
//!
//! When a node goes down, its instances often still run: dui is being upgraded, or the observer is
//! the one that is cut off. They are dropped at once, because the others can serve. But for a short
//! *grace*, they are the last resort of a lookup that would otherwise find nothing. So are the
//! instances of a suspect node, and before all these the ones that are only held back.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use dui_core::{ForgetReason, Member, MemberState, Mono, NodeId, Now, Role};

use crate::record::{CheckResult, Instance, Slot, Status};

const GRACE: Duration = Duration::from_secs(30);

const TOUCHED_MAX: usize = 1_024;

type Place = (NodeId, Slot);

/// A member, as the catalog shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// Its name. Several members can have the same.
    pub name: String,
    /// Its name, with a part of its id if that is needed to make it unique.
    pub label: String,
    /// Its peer address.
    pub address: SocketAddr,
    /// Whether it runs.
    pub presence: Presence,
    /// Whether it has left or is forgotten. It is then shown only during its grace.
    pub has_left: bool,
    /// Whether it has missed a probe, and has not answered since.
    #[doc(hidden)]
    pub is_suspect: bool,
    /// Whether it has that role.
    #[doc(hidden)]
    pub is_manager: bool,
}

/// Whether a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It is alive, or only suspect.
    Up,
    /// It went down a moment ago.
    InGrace,
    /// It is down.
    Down,
}

/// Why a node may not vouch for an instance, the smallest doubt first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Doubt {
    None,
    Suspect,
    JustGone,
    Gone,
}

/// An instance in the answer to a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listed {
    /// Its owner.
    pub node: Arc<Node>,
    /// What the owner has published. If it is the last resort, no check is held back any more.
    pub instance: Arc<Instance>,
    /// Whether the node vouches for it: the node is up, is not suspect and has the instance's
    /// holder, or the lookup has no better instance.
    pub node_counts: bool,
}

impl Listed {
    /// An instance of a node that is up.
    pub fn new(node: Arc<Node>, instance: Instance) -> Self {
        Self {
            node,
            instance: Arc::new(instance),
            node_counts: true,
        }
    }

    /// The status of the instance, or critical if its node is down.
    pub fn status(&self) -> Status {
        match self.node_counts {
            true => self.instance.status(),
            false => Status::Critical,
        }
    }

    /// Whether it should get requests.
    pub fn is_healthy(&self) -> bool {
        self.status() != Status::Critical
    }

    /// Its IP address or host name.
    pub fn address(&self) -> String {
        match self.instance.address.as_str() {
            "" => self.node.address.ip().to_string(),
            own => own.into(),
        }
    }

    /// Its share of the requests now.
    pub fn weight(&self) -> u16 {
        let weight = match self.status() {
            Status::Warning => self.instance.warning_weight,
            _ => self.instance.weight,
        };
        weight as u16
    }

    /// What is wrong with it, for people.
    pub fn why(&self) -> Option<String> {
        let doubt = match self.doubt() {
            Doubt::None => return self.instance.why(),
            Doubt::Suspect => "its node is suspect",
            _ if self.node.presence == Presence::Up => {
                "its node has restarted, and waits for its process"
            }
            _ if self.node.has_left => "its node has left",
            _ => "its node has failed",
        };
        Some(match self.node_counts {
            true => format!("{doubt}, but no other instance is healthy"),
            false => doubt.into(),
        })
    }

    fn doubt(&self) -> Doubt {
        match self.node.presence {
            Presence::Down => Doubt::Gone,
            Presence::InGrace => Doubt::JustGone,
            Presence::Up if self.instance.awaits_holder => Doubt::JustGone,
            Presence::Up if self.node.is_suspect => Doubt::Suspect,
            Presence::Up => Doubt::None,
        }
    }
}

/// Lets ever more doubtful instances count, until one is healthy.
fn vouch(all: &mut [Listed]) {
    for doubt in [Doubt::None, Doubt::Suspect, Doubt::JustGone] {
        for it in all.iter_mut().filter(|it| it.doubt() == doubt) {
            it.node_counts =
                doubt == Doubt::None || it.instance.unheld_status() != Status::Critical;
        }
        let best = all.iter().map(Listed::status).max();
        if best == Some(Status::Passing) {
            return;
        }
        let is_better =
            |it: &&mut Listed| it.node_counts && Some(it.instance.unheld_status()) > best;
        for it in all.iter_mut().filter(is_better) {
            for check in &mut Arc::make_mut(&mut it.instance).checks {
                check.status = check.unheld_status().into();
            }
        }
        if all.iter().any(Listed::is_healthy) {
            return;
        }
    }
}

#[derive(Debug, Default)]
struct Service {
    version: u64,
    instances: BTreeMap<Place, Arc<Instance>>,
}

/// The instances of all nodes. A change of one costs O(log n).
#[derive(Debug, Default)]
pub struct Catalog {
    nodes: BTreeMap<NodeId, Arc<Node>>,
    /// The nodes of each name, in lower case.
    names: BTreeMap<String, BTreeSet<NodeId>>,
    /// When the grace of each node ends.
    graces: BTreeMap<NodeId, Mono>,
    /// Also those of unknown nodes, whose entries can arrive before they do.
    instances: BTreeMap<Place, Arc<Instance>>,
    /// The instances of nodes in grace that a successor has registered again. What the successor
    /// says about them is newer, even if it has removed them since.
    succeeded: BTreeSet<Place>,
    /// By name, in lower case.
    services: BTreeMap<String, Service>,
    version: u64,
    /// The services that have changed since this was taken. `None` stands for all.
    pub(crate) touched: Option<BTreeSet<String>>,
    /// That of this node, or empty.
    pub(crate) zone: String,
}

impl Catalog {
    // --- getters ---

    /// A number that changes whenever anything does. It has no meaning for another node.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The same for one service.
    pub fn version_of(&self, name: &str) -> u64 {
        self.service(name).map_or(0, |service| service.version)
    }

    /// The names of all services, in lower case and sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.services
            .keys()
            .map(String::as_str)
            .filter(|it| !it.is_empty())
    }

    /// The instances of a service that are `wanted`, healthy or not, in the same order on each node.
    pub fn look_up(&self, name: &str, wanted: impl Fn(&Instance) -> bool) -> Vec<Listed> {
        let all = self.service(name).into_iter().flat_map(|it| &it.instances);
        let all = all.filter(|(place, it)| wanted(it) && !self.succeeded.contains(place));
        let listed = all.filter_map(|((node, _), instance)| {
            Some(Listed {
                node: self.nodes.get(node)?.clone(),
                instance: instance.clone(),
                node_counts: false,
            })
        });
        let mut listed: Vec<Listed> = listed.collect();
        vouch(&mut listed);
        listed
    }

    /// Keeps those instances of one service that are in this node's zone, if one of them is healthy.
    #[doc(hidden)]
    pub fn prefer_near(&self, all: &mut Vec<Listed>) {
        let is_near = |it: &Listed| !self.zone.is_empty() && it.instance.zone == self.zone;
        if all.iter().any(|it| is_near(it) && it.is_healthy()) {
            all.retain(is_near);
        }
    }

    /// All nodes, sorted by id.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.values()
    }

    /// The node with this id.
    pub fn node(&self, id: NodeId) -> Option<&Arc<Node>> {
        self.nodes.get(&id)
    }

    /// The nodes that have this name or this label, in any case of its letters.
    pub fn named(&self, name: &str) -> impl Iterator<Item = &Arc<Node>> {
        let stem = name.rsplit_once('-').map(|(stem, _)| stem);
        let ids = [name]
            .into_iter()
            .chain(stem)
            .filter_map(|it| self.names.get(&it.to_ascii_lowercase()));
        let is_it = move |node: &&Arc<Node>| {
            node.name.eq_ignore_ascii_case(name) || node.label.eq_ignore_ascii_case(name)
        };
        ids.flatten().map(|id| &self.nodes[id]).filter(is_it)
    }

    /// The instances that one node has published.
    pub fn of_node(&self, node: NodeId) -> impl Iterator<Item = (u16, &Instance)> {
        self.records_of(node).filter(|(_, it)| !it.is_of_node())
    }

    /// The checks of a node itself.
    #[doc(hidden)]
    pub fn checks_of(&self, node: NodeId) -> impl Iterator<Item = &CheckResult> {
        let all = self.records_of(node).filter(|(_, it)| it.is_of_node());
        all.flat_map(|(_, it)| &it.checks)
    }

    /// Whether the owner of each instance is a known node. Lookups leave out the others.
    pub fn knows_all_owners(&self) -> bool {
        let mut places = self.instances.keys();
        places.all(|(node, _)| self.nodes.contains_key(node))
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.service(name).is_some()
    }

    pub(crate) fn get(&self, place: Place) -> Option<&Instance> {
        self.instances.get(&place).map(Arc::as_ref)
    }

    fn service(&self, name: &str) -> Option<&Service> {
        // The checks of nodes are filed under the empty name.
        self.services
            .get(&name.to_ascii_lowercase())
            .filter(|_| !name.is_empty())
    }

    pub(crate) fn records_of(&self, node: NodeId) -> impl Iterator<Item = (Slot, &Instance)> {
        let all = self.instances.range((node, 0)..=(node, Slot::MAX));
        all.map(|((_, slot), instance)| (*slot, &**instance))
    }

    // --- inputs ---

    /// Forgets everything. Versions go on, so that no waiting reader misses the change.
    pub(crate) fn clear(&mut self) {
        *self = Self {
            version: self.version + 1,
            zone: self.zone.clone(),
            ..Self::default()
        };
    }

    pub(crate) fn set_instance(&mut self, place: Place, instance: Option<Instance>) {
        if self.get(place) == instance.as_ref() {
            return;
        }
        self.version += 1;
        if let Some(old) = self.instances.remove(&place) {
            let name = old.name.to_ascii_lowercase();
            let service = self.touch(&name);
            service.instances.remove(&place);
            if service.instances.is_empty() {
                self.services.remove(&name);
            }
        }
        if let Some(new) = instance.map(Arc::new) {
            self.touch(&new.name).instances.insert(place, new.clone());
            self.instances.insert(place, new);
            self.succeed(place);
        }
    }

    pub(crate) fn set_member(&mut self, now: Now, member: &Member) {
        let presence = match (
            member.state,
            self.nodes.get(&member.id).map(|it| it.presence),
        ) {
            (MemberState::Alive | MemberState::Suspect, _) => {
                self.graces.remove(&member.id);
                Presence::Up
            }
            (_, None | Some(Presence::Up)) => {
                let over = Duration::from_millis(now.wall_ms.saturating_sub(member.since_ms));
                self.graces
                    .insert(member.id, now.mono + GRACE.saturating_sub(over));
                Presence::InGrace
            }
            (_, Some(known)) => known,
        };
        self.set_node(Node {
            id: member.id,
            name: member.name.to_string(),
            label: String::new(),
            address: member.address,
            presence,
            has_left: member.state == MemberState::Left,
            is_suspect: member.state == MemberState::Suspect,
            is_manager: member.role == Role::Manager,
        });
        self.tick(now.mono);
    }

    /// A node without a data directory is forgotten as soon as its successor answers, which is
    /// before its instances have registered again. So it keeps its grace. One that an operator has
    /// forgotten or expelled does not.
    pub(crate) fn forget(&mut self, now: Now, member: &Member, reason: ForgetReason) {
        if self.nodes.contains_key(&member.id) {
            let mut member = member.clone();
            (member.state, member.since_ms) = (MemberState::Left, now.wall_ms);
            self.set_member(now, &member);
        }
        if let (Some(end), ForgetReason::Operator) = (self.graces.get_mut(&member.id), reason) {
            *end = now.mono;
            self.tick(now.mono);
        }
    }

    // --- time ---

    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.graces.values().min().copied()
    }

    pub(crate) fn tick(&mut self, now: Mono) {
        let over: Vec<_> = self.graces.extract_if(.., |_, end| *end <= now).collect();
        for (id, _) in over {
            self.set_node(Node {
                presence: Presence::Down,
                ..Node::clone(&self.nodes[&id])
            });
        }
    }

    // --- helpers ---

    fn touch(&mut self, name: &str) -> &mut Service {
        self.touched
            .take_if(|all| all.insert(name.to_ascii_lowercase()) && all.len() > TOUCHED_MAX);
        let service = self.services.entry(name.to_ascii_lowercase()).or_default();
        service.version = self.version;
        service
    }

    /// Hides what a node in grace has published about the process of this instance.
    fn succeed(&mut self, place: Place) {
        let node = self
            .nodes
            .get(&place.0)
            .filter(|it| it.presence == Presence::Up);
        let Some((node, new)) = node.zip(self.instances.get(&place)) else {
            return;
        };
        // A process with an address of its own can come to any node. Until its checks pass there, the
        // old record is the last resort.
        let roams = new.status() != Status::Critical
            && new
                .address
                .parse::<IpAddr>()
                .is_ok_and(|it| !it.is_loopback());
        let former = self.graces.keys().filter(|id| {
            self.nodes
                .get(id)
                .is_some_and(|it| roams || it.address.ip() == node.address.ip())
        });
        let all = former.flat_map(|id| self.instances.range((*id, 0)..=(*id, Slot::MAX)));
        let is_same = |old: &Instance| {
            (&old.name, &old.id, &old.address, old.port)
                == (&new.name, &new.id, &new.address, new.port)
        };
        self.succeeded
            .extend(all.filter(|(_, old)| is_same(old)).map(|(place, _)| *place));
    }

    fn set_node(&mut self, mut node: Node) {
        let (id, name) = (node.id, node.name.to_ascii_lowercase());
        let old = self.nodes.get(&id).cloned();
        node.label = old
            .as_ref()
            .map(|old| old.label.clone())
            .unwrap_or_default();
        if old.as_deref() == Some(&node) {
            return;
        }
        self.nodes.remove(&id);
        if let Some(old) = old.map(|old| old.name.to_ascii_lowercase()) {
            self.names.entry(old.clone()).or_default().remove(&id);
            self.relabel(&old);
        }
        if !(node.has_left && node.presence == Presence::Down) {
            self.nodes.insert(id, Arc::new(node));
            self.names.entry(name.clone()).or_default().insert(id);
            self.relabel(&name);
        }
        if self
            .nodes
            .get(&id)
            .is_none_or(|it| it.presence == Presence::Up)
        {
            self.succeeded.retain(|place| place.0 != id);
            // Its entries can have arrived before it.
            let slots: Vec<Slot> = self.of_node(id).map(|(slot, _)| slot).collect();
            slots.into_iter().for_each(|slot| self.succeed((id, slot)));
        }
        self.touch_node(id);
    }

    /// Traefik keeps one instance for each pair of node and id, so nodes need unique labels. A node
    /// that is up keeps its plain name beside namesakes that are down.
    fn relabel(&mut self, name: &str) {
        let ids = self.names.remove(name).unwrap_or_default();
        let is_up = |node: &Node| node.presence == Presence::Up;
        let up = ids.iter().filter(|id| is_up(&self.nodes[id])).count();
        for id in &ids {
            let node = &self.nodes[id];
            let label = match ids.len() == 1 || up == 1 && is_up(node) {
                true => node.name.clone(),
                false => format!("{}-{:.8}", node.name, id.to_string()),
            };
            if label != node.label {
                self.nodes.insert(
                    *id,
                    Arc::new(Node {
                        label,
                        ..Node::clone(node)
                    }),
                );
                self.touch_node(*id);
            }
        }
        if !ids.is_empty() {
            self.names.insert(name.into(), ids);
        }
    }

    fn touch_node(&mut self, id: NodeId) {
        self.version += 1;
        let names: BTreeSet<String> = self.of_node(id).map(|(_, it)| it.name.clone()).collect();
        for name in names {
            self.touch(&name);
        }
    }
}
