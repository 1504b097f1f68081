//! Location: decides which address a node binds, and which address it advertises.
//!
//! If the operator has set an address with `--bind`, the node uses that address. Otherwise, the
//! node tries these rules in order, starting with the most reliable one:
//!
//! 1. `--advertise`: an address, a subnet, an interface, or a name.
//! 2. `POD_IP`, which an orchestrator sets, if this machine has that address.
//! 3. The DNS name for discovery, if it resolves to exactly one address of this machine.
//! 4. The source address that the kernel uses to reach a known peer.
//! 5. The machine's most suitable address, if there is exactly one. Addresses of container bridges
//!    rank last, so this rule also works on a host with Docker.
//! 6. Of several equally suitable addresses, the one at which the node ran before.
//!
//! If no rule selects an address, an error lists the available addresses. [`awaited`] tells whether
//! the cause can pass. After each change of the network, the rules apply again: see [`follow`]. The
//! node keeps its address, unless:
//!
//! - the address disappears, or a more suitable address appears;
//! - one of the first three rules selects another address;
//! - the node is alone, and rule 4 selects another address;
//! - the address of the earlier run comes late, and a start would now select it.

mod addresses;
mod awaited;
pub(crate) mod follow;
mod here;
mod view;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::error::StartError;
use crate::host::binding;
use crate::host::host_ip::HostIp;
use crate::host::place::Place;
use crate::options::{Host, Options, Provider};
use crate::resolve::look_up;
use crate::storage;
pub use addresses::Location;
use addresses::{Answers, Rule};
use here::{Candidate, candidates, source_toward};
use view::{Company, View, list, show};

/// The longest time that a starting node waits for DNS lookups.
const START_PATIENCE: Duration = Duration::from_secs(2);

/// To select its address, the node checks the routes to at most this many peers (rule 4 of the
/// module documentation).
const PEERS_MAX: usize = 16;

impl Options {
    /// Decides which addresses a node with these options would use now.
    /// [`Node::start`](crate::Node::start) calls this first. A program can also call it, to
    /// open its own sockets at the same address. Waits at most two seconds for DNS lookups.
    ///
    /// # Errors
    /// [`StartError::AddressUnsettled`], [`StartError::NoKey`],
    /// [`StartError::AdvertiseUnusable`], [`StartError::BindUnusable`],
    /// [`StartError::Storage`].
    pub async fn locate(&self) -> Result<Location, StartError> {
        self.survey(|rules, view| rules.locate(view)).await
    }

    /// Gathers what the rules need at a start, and passes it to `decide`.
    async fn survey<T>(
        &self,
        decide: impl FnOnce(&Rules, &View<'_>) -> Result<T, StartError>,
    ) -> Result<T, StartError> {
        let rules = Rules::of(self);
        let here = match rules.stay_at_home() {
            true => Vec::new(),
            false => candidates().map_err(|error| rules.unsettled(error.to_string()))?,
        };
        let (last, known) = match &self.data_dir {
            Some(dir) => storage::off_thread(dir, storage::addresses_of).await?,
            None => (None, Vec::new()),
        };
        let mut view = View {
            here: &here,
            answers: &Answers::new(),
            known: &known,
            source: &source_toward,
            current: None,
            last: last.map(|it| it.ip()).filter(|it| !it.is_loopback()),
            company: Company::NoneYet,
        };
        let answers = ask(rules.names(&view), rules.family(&view)).await;
        view.answers = &answers;
        decide(&rules, &view)
    }
}

/// Looks up all names at the same time. Waits at most `START_PATIENCE`.
async fn ask(names: BTreeSet<String>, ipv4: Option<bool>) -> Answers {
    let mut asked = JoinSet::new();
    for name in names {
        asked.spawn(async move {
            let first = look_up(&name, ipv4.unwrap_or(true)).await;
            let found = match (first, ipv4) {
                (Err(_), None) => look_up(&name, false).await,
                (first, _) => first,
            };
            Some((name, found.ok()?))
        });
    }
    let deadline = Instant::now() + START_PATIENCE;
    let mut answers = Answers::new();
    while let Ok(Some(answer)) = timeout_at(deadline, asked.join_next()).await {
        answers.extend(answer.ok().flatten());
    }
    answers
}

/// The settings that determine a node's address. They come from the operator or the orchestrator.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    bind: Place,
    advertise: Option<Place>,
    pod_ip: Option<IpAddr>,
    /// DNS names that resolve to the addresses of all nodes, including this node.
    own_names: Vec<String>,
    /// The peers that are listed in the options.
    peers: Vec<(Host, u16)>,
    beyond_loopback: bool,
}

impl Rules {
    pub(crate) fn of(options: &Options) -> Self {
        let (mut own_names, mut peers) = (Vec::new(), Vec::new());
        for provider in &options.discovery {
            match provider {
                Provider::Dns(place) => {
                    if let Host::Name(name) = &place.host {
                        own_names.push(name.clone());
                    }
                    // The DNS name for discovery also resolves to other nodes. So use this name to
                    // find the route to a peer (rule 4 of the module documentation).
                    peers.push((place.host.clone(), place.port));
                }
                Provider::Static(places) => {
                    peers.extend(places.iter().map(|p| (p.host.clone(), p.port)));
                }
                Provider::Multicast | Provider::Broadcast | Provider::File(_) => {}
            }
        }
        Self {
            bind: options.bind.clone(),
            advertise: options.advertise.clone(),
            pod_ip: options.pod_ip.map(|ip| ip.to_canonical()),
            own_names,
            peers,
            beyond_loopback: options.keys.primary().is_some() || options.insecure,
        }
    }

    /// Whether the node's address can change when the network changes.
    fn movable(&self) -> bool {
        let fixed = |place: &Place| match place {
            Place::Address(ip) => !ip.is_unspecified(),
            Place::LinkLocal { .. } => true,
            Place::Subnet(_) | Place::Named(_) | Place::Auto => false,
        };
        !fixed(&self.bind) || self.advertise.as_ref().is_some_and(|place| !fixed(place))
    }

    /// Whether the node selects its address automatically (rules 2 to 6 of the module
    /// documentation).
    fn open(&self) -> bool {
        let left_open = match &self.bind {
            Place::Address(ip) => ip.is_unspecified(),
            Place::LinkLocal { .. } | Place::Subnet(_) | Place::Named(_) => false,
            Place::Auto => true,
        };
        left_open || self.advertise == Some(Place::Auto)
    }

    /// As [`View::family`]. But a node returns with the IP version of its earlier run, unless
    /// a setting hints at the other. At a boot, IPv6 often works before DHCP has answered.
    fn family(&self, view: &View<'_>) -> Option<bool> {
        view.family(&self.bind).or_else(|| {
            let ipv4 = view.last?.is_ipv4();
            let has_other = self.peers.iter().any(|(host, _)| match host {
                Host::Address(ip) => ip.is_ipv4() != ipv4,
                Host::LinkLocal { .. } => ipv4,
                Host::Name(_) => false,
            });
            let is_told = has_other || self.advertise.is_some() || self.pod_ip.is_some();
            (!is_told).then_some(ipv4)
        })
    }

    /// The names that have to be looked up.
    fn names(&self, view: &View<'_>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        if let Some(Place::Named(name)) = &self.advertise
            && !view.has_interface(name)
        {
            names.insert(name.clone());
        }
        let family = self.family(view);
        let settled = self.pod_ip.is_some_and(|ip| view.has(ip));
        // A DNS lookup is needed only if the machine has several addresses to choose from.
        let choice = view.plausible(family).first().is_some_and(|best| {
            let possible = view.possible(Some(best.address.is_ipv4()));
            possible.iter().filter(|it| it.usable()).count() > 1
        });
        if self.open() && !settled && choice {
            names.extend(self.own_names.iter().cloned());
            names.extend(self.peers.iter().filter_map(|(host, _)| match host {
                Host::Name(name) => Some(name.clone()),
                Host::Address(_) | Host::LinkLocal { .. } => None,
            }));
        }
        names
    }

    /// Whether the node is bound to 127.0.0.1 or ::1, and advertises no other address. In that
    /// case, there is no need to list the other addresses of the machine.
    fn stay_at_home(&self) -> bool {
        let home = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        let at_home = home.map(Place::Address).contains(&self.bind);
        at_home && self.advertise.is_none() && self.pod_ip.is_none()
    }

    /// The addresses that the node must use, if it may use them.
    fn locate(&self, view: &View<'_>) -> Result<Location, StartError> {
        let location = self.choose(view)?;
        self.check(&location, view.here)?;
        Ok(location)
    }

    /// Decides which addresses the node must use.
    fn choose(&self, view: &View<'_>) -> Result<Location, StartError> {
        let mut skipped = Vec::new();
        let family = self.family(view);
        let told = self.told(view, family, &mut skipped);
        let (bind, rule) = match &self.bind {
            Place::Auto => match told.filter(|ip| view.has(ip.ip())) {
                Some(ip) => (ip, Rule::Advertise),
                None => self.settle(view, family, &mut skipped)?,
            },
            place => (self.said(place, view, family)?, Rule::Bind),
        };
        let (advertise, rule) = match told {
            Some(ip) => (ip, Rule::Advertise),
            None if bind.ip().is_unspecified() || self.advertise == Some(Place::Auto) => {
                self.settle(view, Some(bind.ip().is_ipv4()), &mut skipped)?
            }
            None => (bind, rule),
        };
        let bind = if bind.ip().is_unspecified() {
            HostIp::new(bind.ip(), advertise.interface())
        } else {
            bind
        };
        let advertise = advertise.ip();
        if let Some(advertise) = self.told_loopback(view, family)
            && told.is_none()
            && !bind.ip().is_loopback()
        {
            return Err(StartError::AdvertiseUnusable {
                advertise,
                bind: bind.ip(),
                why: binding::LOOPBACK,
            });
        }
        skipped.dedup();
        Ok(Location {
            bind,
            advertise,
            rule,
            skipped,
            last: view.last.filter(|it| *it != advertise),
            answers: view.answers.clone(),
        })
    }

    /// Resolves a configured `Place` to an address on this machine.
    fn said(
        &self,
        place: &Place,
        view: &View<'_>,
        family: Option<bool>,
    ) -> Result<HostIp, StartError> {
        let nowhere = |why: String| self.unsettled(format!("{why}; {}", list(view.here)));
        match place {
            Place::Address(ip) => match view.own(*ip).as_slice() {
                [] if is_link_local(*ip) => Err(nowhere(format!("no interface with {ip} is up"))),
                [] => Ok((*ip).into()),
                [one] => Ok(*one),
                [first, ..] if first.interface() == 0 || !is_link_local(*ip) => Ok(*first),
                _ => Err(nowhere(format!(
                    "several interfaces have {ip}, so write {ip}%INTERFACE"
                ))),
            },
            Place::LinkLocal { address, interface } => {
                let here = view
                    .here
                    .iter()
                    .find(|it| it.address == IpAddr::V6(*address) && it.link.is_called(interface));
                let missing = || format!("no interface '{interface}' with {address} is up");
                here.map(Candidate::ip).ok_or_else(|| nowhere(missing()))
            }
            Place::Subnet(network) => match view.within(*network).as_slice() {
                [one] => Ok(one.ip()),
                [] => Err(nowhere(format!("this machine has no address in {place}"))),
                several => Err(self.unsettled(format!(
                    "this machine has {} addresses in {place}: {}",
                    several.len(),
                    several
                        .iter()
                        .map(|it| show(it))
                        .collect::<Vec<_>>()
                        .join(", ")
                ))),
            },
            Place::Named(interface) => view.on(interface, family).ok_or_else(|| {
                let family = version(family);
                nowhere(format!(
                    "no interface '{interface}' with an {family}address is up"
                ))
            }),
            Place::Auto => self.settle(view, family, &mut Vec::new()).map(|(ip, _)| ip),
        }
    }

    /// Resolves `--advertise` to an address (rule 1 of the module documentation). A host name may
    /// resolve to an address of another machine, such as a router that forwards packets to this
    /// machine.
    fn told(
        &self,
        view: &View<'_>,
        family: Option<bool>,
        skipped: &mut Vec<String>,
    ) -> Option<HostIp> {
        let own = |ip: IpAddr| view.own(ip).first().copied().unwrap_or(ip.into());
        let name = match self.advertise.as_ref()? {
            Place::Address(ip) => return Some(own(*ip)),
            Place::Auto => return None,
            place @ (Place::LinkLocal { .. } | Place::Subnet(_)) => {
                let said = self.said(place, view, family);
                return match said {
                    Ok(ip) => Some(ip),
                    Err(_) => {
                        skipped.push(format!(
                            "--advertise: {place} does not match exactly one address of this \
                             machine"
                        ));
                        None
                    }
                };
            }
            Place::Named(name) => name,
        };
        if view.has_interface(name) {
            let on_it = view.on(name, family);
            if on_it.is_none() {
                skipped.push(format!("--advertise: interface '{name}' has no address"));
            }
            return on_it;
        }
        let answers = view.behind([name], family);
        let ours: Vec<IpAddr> = answers.iter().copied().filter(|ip| view.has(*ip)).collect();
        match (ours.as_slice(), answers.as_slice()) {
            ([only], _) | ([], [only]) => Some(own(*only)),
            ([], []) => {
                skipped.push(format!(
                    "--advertise: '{name}' is not an interface, and does not resolve to an address"
                ));
                None
            }
            (several, _) => {
                let kept = view.current.map(|current| current.advertise);
                let kept = kept.filter(|ip| several.contains(ip));
                if kept.is_none() {
                    skipped.push(format!(
                        "--advertise: '{name}' has several addresses, and none or several of \
                         them belong to this machine"
                    ));
                }
                kept.map(own)
            }
        }
    }

    /// If the advertised name resolves only to a loopback address, returns this address.
    fn told_loopback(&self, view: &View<'_>, family: Option<bool>) -> Option<IpAddr> {
        let Some(Place::Named(name)) = &self.advertise else {
            return None;
        };
        if view.has_interface(name) || !view.behind([name], family).is_empty() {
            return None;
        }
        let answers = view.answers.get(name)?;
        answers.iter().copied().find(IpAddr::is_loopback)
    }

    /// Selects an address with rules 2 to 6 of the module documentation.
    fn settle(
        &self,
        view: &View<'_>,
        family: Option<bool>,
        skipped: &mut Vec<String>,
    ) -> Result<(HostIp, Rule), StartError> {
        let (possible, plausible) = (view.possible(family), view.plausible(family));
        let at = |ip: HostIp| possible.iter().find(|it| it.ip() == ip).copied();
        if let Some(ip) = self.pod_ip {
            let wanted = family.is_none_or(|ipv4| ip.is_ipv4() == ipv4);
            if let Some(ours) = view.own(ip).first().filter(|_| wanted) {
                return Ok((*ours, Rule::PodIp));
            }
            skipped.push(format!("POD_IP: {ip} is not an address of this machine"));
        }
        let current = view.current.and_then(|current| {
            // Keep the current address, unless this machine now has a better address.
            let good = |it: &Candidate| {
                !it.usable()
                    || plausible
                        .first()
                        .is_none_or(|best| it.worth() <= best.worth())
            };
            let mut ours = [current.interface(), current.bind].into_iter();
            let kept = ours.find_map(|ip| at(ip).filter(|it| good(it)))?;
            Some((kept.ip(), current.rule))
        });
        let behind = view.behind(&self.own_names, family).into_iter();
        let ours: Vec<&Candidate> = behind.filter_map(|ip| at(ip.into())).collect();
        let routed = || {
            let mut peers = self.peers(view, family).into_iter();
            peers.find_map(|peer| Some((at((view.source)(peer)?)?.ip(), Rule::Source(peer))))
        };
        let last = plausible.iter().find(|it| Some(it.address) == view.last);
        let last = last.map(|it| (it.ip(), Rule::Last));
        match (ours.as_slice(), current) {
            ([only], _) => return Ok((only.ip(), Rule::OwnName)),
            (_, Some(current @ (_, Rule::OwnName))) => return Ok(current),
            // The interface of the cluster may have come after the one that the node has taken.
            (_, Some(current)) => {
                let is_alone = view.company != Company::Present;
                let late = routed().or(last);
                let late = late.filter(|(ip, _)| is_alone || Some(ip.ip()) == view.last);
                return Ok(late.unwrap_or(current));
            }
            ([], None) => {}
            (several, None) => skipped.push(format!(
                "the discovery name resolves to {} addresses of this machine",
                several.len()
            )),
        }
        if let Some(routed) = routed() {
            return Ok(routed);
        }
        match plausible.as_slice() {
            [only] => Ok((only.ip(), Rule::Only)),
            [] => Err(self.unsettled(format!(
                "this machine has no {}address beyond loopback that others could reach; {}",
                version(family),
                list(view.here)
            ))),
            several => last.ok_or_else(|| {
                let routes = match self.has_peers(view) {
                    true => ", and no route to a peer or no answer for its name",
                    false => "",
                };
                self.unsettled(format!(
                    "this machine has {} addresses that others may reach{routes}; {}",
                    several.len(),
                    list(view.here)
                ))
            }),
        }
    }

    fn has_peers(&self, view: &View<'_>) -> bool {
        !self.peers.is_empty() || view.knows_peers()
    }

    /// Possible addresses of peers. The configured peers come first, and then the peers that the
    /// node already knows. If the node has lost its peers, what it knows is newer than its settings.
    fn peers(&self, view: &View<'_>, family: Option<bool>) -> Vec<SocketAddr> {
        let mut peers = Vec::new();
        for (host, port) in &self.peers {
            match host {
                Host::Address(ip) => peers.push(SocketAddr::new(*ip, *port)),
                Host::LinkLocal { address, interface } => {
                    let zone = view.interface(interface).unwrap_or(0);
                    peers.push(SocketAddrV6::new(*address, *port, 0, zone).into());
                }
                Host::Name(name) => {
                    let found = view.behind([name], family).into_iter();
                    peers.extend(found.map(|ip| SocketAddr::new(ip, *port)));
                }
            }
        }
        peers.extend(view.known);
        if view.company == Company::Lost {
            peers.rotate_right(view.known.len());
        }
        peers.retain(|peer| family.is_none_or(|ipv4| peer.is_ipv4() == ipv4));
        peers.truncate(PEERS_MAX);
        peers
    }

    /// Checks whether this node's options allow the location `at`. The location might have been
    /// selected with different options. This function does not check whether `at` is the broadcast
    /// address of a local network.
    pub(crate) fn allow(&self, at: &Location) -> Result<(), StartError> {
        self.check(at, &[])
    }

    /// Checks whether this node is allowed to use the addresses in `at`.
    fn check(&self, at: &Location, here: &[Candidate]) -> Result<(), StartError> {
        let for_all = |ip| here.iter().any(|candidate| candidate.is_for_all(ip));
        binding::check(at.bind.ip(), at.advertise, for_all, self.beyond_loopback)
    }

    fn unsettled(&self, why: String) -> StartError {
        let bind = self.bind.clone();
        StartError::AddressUnsettled { bind, why }
    }
}

/// The word before "address".
fn version(family: Option<bool>) -> &'static str {
    match family {
        Some(true) => "IPv4 ",
        Some(false) => "IPv6 ",
        None => "",
    }
}

fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

#[cfg(test)]
mod tests;
