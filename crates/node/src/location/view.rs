//! View: the input of the rules that select a node's address. It consists of this machine's
//! addresses, DNS answers and routes.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use dui_core::diagnosis::Network;

use super::addresses::{Answers, Location};
use super::here::{Candidate, Rank};
use crate::host::host_ip::HostIp;
use crate::host::place::Place;

/// The data from which the address of a node is selected.
pub(super) struct View<'a> {
    pub(super) here: &'a [Candidate],
    pub(super) answers: &'a Answers,
    /// The last known addresses of peers.
    pub(super) known: &'a [SocketAddr],
    pub(super) source: &'a (dyn Fn(SocketAddr) -> Option<HostIp> + Sync),
    /// The current location of the node; `None` while it starts.
    pub(super) current: Option<&'a Location>,
    /// The address of the node's earlier run, until this run has had it.
    pub(super) last: Option<IpAddr>,
    pub(super) company: Company,
}

/// Whether the node sees other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Company {
    /// It has seen none since its start.
    NoneYet,
    Present,
    Lost,
}

impl View<'_> {
    /// Whether the node has met a node of another machine, in any run.
    pub(super) fn knows_peers(&self) -> bool {
        self.known.iter().any(|peer| !peer.ip().is_loopback())
    }

    /// Returns `Some(true)` if the node must use IPv4, `Some(false)` if it must use IPv6, and
    /// `None` if both are possible. A running node never switches between IPv4 and IPv6, because
    /// some of its peers might not support the other version.
    pub(super) fn family(&self, bind: &Place) -> Option<bool> {
        match (self.current, bind) {
            (Some(current), _) => Some(current.bind().ip().is_ipv4()),
            (None, Place::Address(ip)) => Some(ip.is_ipv4()),
            (None, Place::LinkLocal { .. }) => Some(false),
            (None, Place::Subnet(network)) => Some(network.address.is_ipv4()),
            (None, Place::Named(_) | Place::Auto) => None,
        }
    }

    /// Whether this machine has this address, so that sockets can be bound to it.
    pub(super) fn has(&self, ip: IpAddr) -> bool {
        self.here.iter().any(|candidate| candidate.address == ip)
    }

    /// Returns `ip` once for each interface that has it. Several interfaces may have the
    /// same link-local address.
    pub(super) fn own(&self, ip: IpAddr) -> Vec<HostIp> {
        let ours = self.here.iter().filter(|it| it.address == ip);
        ours.map(Candidate::ip).collect()
    }

    pub(super) fn has_interface(&self, name: &str) -> bool {
        let mut here = self.here.iter();
        here.any(|candidate| candidate.link.is_called(name))
    }

    /// The index of the interface that has this name. An interface may have several
    /// names.
    pub(super) fn interface(&self, name: &str) -> Option<u32> {
        let mut here = self.here.iter();
        let it = here.find(|candidate| candidate.link.is_called(name))?;
        Some(it.link.index)
    }

    /// The best address of an interface. If several addresses are equally good, the node's current
    /// address is preferred.
    pub(super) fn on(&self, interface: &str, family: Option<bool>) -> Option<HostIp> {
        let on_it = self.here.iter().filter(|candidate| {
            let wanted = family.is_none_or(|ipv4| candidate.address.is_ipv4() == ipv4);
            candidate.link.is_called(interface) && candidate.usable() && wanted
        });
        let moving = |ip: HostIp| self.current.is_some_and(|current| current.bind() != ip);
        on_it
            .min_by_key(|candidate| (candidate.worth(), moving(candidate.ip())))
            .map(Candidate::ip)
    }

    /// This machine's best addresses in `network`. If the node already uses one of them, or did in
    /// its earlier run, returns only that address.
    pub(super) fn within(&self, network: Network) -> Vec<&Candidate> {
        let inside = self.here.iter().filter(|it| network.contains(it.address));
        let mut inside: Vec<&Candidate> = inside.collect();
        let best = inside.iter().map(|candidate| candidate.rank).min();
        inside.retain(|candidate| Some(candidate.rank) == best);
        let current = |it: &&&Candidate| self.current.is_some_and(|now| now.bind() == it.ip());
        let last = || inside.iter().find(|it| Some(it.address) == self.last);
        match inside.iter().find(current).or_else(last) {
            Some(current) => vec![current],
            None => inside,
        }
    }

    /// The addresses that can be selected automatically. Loopback addresses are left out. An
    /// address that expires soon is left out if there is a better address of the same IP version.
    pub(super) fn possible(&self, family: Option<bool>) -> Vec<&Candidate> {
        let beyond = self.here.iter().filter(|it| !it.address.is_loopback());
        let wanted = |it: &&Candidate| family.is_none_or(|ipv4| it.address.is_ipv4() == ipv4);
        let possible: Vec<&Candidate> = beyond.filter(wanted).collect();
        let passing = |it: &Candidate| matches!(it.rank, Rank::Temporary | Rank::Deprecated);
        let better = |it: &Candidate| {
            possible.iter().any(|other| {
                other.address.is_ipv4() == it.address.is_ipv4()
                    && other.usable()
                    && other.rank < it.rank
            })
        };
        let lasting = possible.iter().filter(|it| !passing(it) || !better(it));
        lasting.copied().collect()
    }

    /// Returns the addresses of this machine that are most suitable for a node. DNS answers are not
    /// considered.
    pub(super) fn plausible(&self, family: Option<bool>) -> Vec<&Candidate> {
        let mut plausible = self.possible(family);
        plausible.retain(|candidate| candidate.usable());
        let best = plausible.iter().map(|candidate| candidate.worth()).min();
        plausible.retain(|candidate| Some(candidate.worth()) == best);
        plausible
    }

    /// The addresses of the host names in `names`, without duplicates. Loopback addresses are left
    /// out: `/etc/hosts` often has a loopback address for the machine's own name, but other nodes
    /// cannot use such an address.
    pub(super) fn behind<'a>(
        &self,
        names: impl IntoIterator<Item = &'a String>,
        family: Option<bool>,
    ) -> Vec<IpAddr> {
        let known = names.into_iter().filter_map(|name| self.answers.get(name));
        let wanted =
            |ip: &IpAddr| !ip.is_loopback() && family.is_none_or(|ipv4| ip.is_ipv4() == ipv4);
        let behind: BTreeSet<IpAddr> = known.flatten().copied().filter(wanted).collect();
        behind.into_iter().collect()
    }
}

/// Lists the addresses from which an operator can choose.
pub(super) fn list(here: &[Candidate]) -> String {
    let beyond = |it: &&Candidate| it.usable() && !it.address.is_loopback();
    // Every interface has a link-local IPv6 address. So these addresses are normally hidden. Show
    // them only if all other addresses of the machine are loopback addresses.
    let all = !here.iter().any(|candidate| beyond(&candidate));
    let shown = here.iter().filter(|candidate| all || candidate.usable());
    let list: Vec<String> = shown.map(show).collect();
    match list.as_slice() {
        [] => "there are no addresses at all".into(),
        list => format!("there are {}", list.join(", ")),
    }
}

/// Formats an address with its interface, as `10.0.0.7 (eth0)` or `fe80::1%eth0`. `--bind` accepts
/// the second form.
pub(super) fn show(candidate: &Candidate) -> String {
    let (address, interface) = (candidate.address, &candidate.link.name);
    if candidate.usable() {
        format!("{address} ({interface})")
    } else {
        format!("{address}%{interface}")
    }
}
