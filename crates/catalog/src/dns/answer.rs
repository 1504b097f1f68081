//! Answer: turns endpoints into records.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hickory_proto::op::Query;
use hickory_proto::rr::rdata::{CNAME, NS, SOA, SRV};
use hickory_proto::rr::{Name, RData, Record, RecordType};

use super::endpoint::{Endpoint, Finding, Host};
use super::reply::{Packet, Section};
use super::subject::{self, Subject, Zones};

/// How many names one answer follows within our zones. Each costs a lookup.
const ALIASES_MAX: usize = 4;
const NAMED_TARGETS_MAX: usize = 32;

pub(super) struct Answer<'a> {
    pub(super) query: &'a Query,
    pub(super) subject: &'a Subject,
    pub(super) zone: &'a str,
    pub(super) zones: &'a Zones,
    pub(super) seed: u64,
    pub(super) find: &'a dyn Fn(&Subject) -> Finding,
}

impl Answer<'_> {
    pub(super) fn fill(&self, packet: &mut Packet<'_>, endpoints: Vec<Endpoint>) {
        let query = self.query;
        let endpoints = self.add(packet, &query.name, endpoints);
        match (query.query_type, endpoints.is_empty()) {
            (_, true) => self.add_zone(packet),
            (RecordType::SRV, _) => self.add_targets(packet, &endpoints),
            (RecordType::A | RecordType::AAAA, _) => self.follow(packet, endpoints),
            _ => {}
        }
    }

    /// Adds the records of one name. Returns the endpoints that have found room.
    fn add(&self, packet: &mut Packet<'_>, name: &Name, all: Vec<Endpoint>) -> Vec<Endpoint> {
        let mut all = self.select(all.into_iter().map(|it| it.under(name)).collect());
        let fits = |it: &&Endpoint| {
            let record = self
                .data(it)
                .map(|data| Record::from_rdata(name.clone(), 0, data));
            record.is_none_or(|it| packet.add(Section::Answer, &it))
        };
        let count = all.iter().take_while(fits).count();
        packet.header.metadata.truncation = count < all.len();
        all.truncate(count);
        all
    }

    /// Stub resolvers do not follow a CNAME by themselves (RFC 1034, 4.3.2).
    fn follow(&self, packet: &mut Packet<'_>, mut endpoints: Vec<Endpoint>) {
        let mut seen = Vec::new();
        while let [alias] = &endpoints[..]
            && alias.is_named()
            && seen.len() < ALIASES_MAX
            && let Some(name) = self.name_of(&alias.host)
            && name != self.query.name
            && !seen.contains(&name)
        {
            endpoints = self.add(packet, &name, self.endpoints_of(&name));
            seen.push(name);
        }
    }

    /// None for a name of somebody else.
    fn endpoints_of(&self, name: &Name) -> Vec<Endpoint> {
        let subject = subject::of(name, &self.zones.datacenter);
        match subject.map(|(_, subject)| (self.find)(&subject)) {
            Some(Finding::Endpoints(all)) => all,
            _ => Vec::new(),
        }
    }

    fn select(&self, all: Vec<Endpoint>) -> Vec<Endpoint> {
        let kind = self.query.query_type;
        let mut all = eligible(all, kind);
        // A name can have only one CNAME, and nothing beside it.
        let count = match kind != RecordType::SRV && all.iter().all(Endpoint::is_named) {
            true => 1,
            false => self
                .zones
                .records_max
                .map_or(usize::MAX, |it| it.get().into()),
        };
        draw(&mut all, count, self.seed);
        all.truncate(count);
        all
    }

    fn data(&self, endpoint: &Endpoint) -> Option<RData> {
        Some(match (&endpoint.host, endpoint.service) {
            (host, Some((port, weight))) if self.query.query_type == RecordType::SRV => {
                RData::SRV(SRV::new(1, weight, port, self.name_of(host)?))
            }
            (Host::Address(ip), _) => RData::from(*ip),
            (host, _) => RData::CNAME(CNAME(self.name_of(host)?)),
        })
    }

    fn name_of(&self, host: &Host) -> Option<Name> {
        match host {
            Host::Address(ip) => subject::name_of(*ip, self.zone),
            Host::Name(name) => {
                Name::from_labels(name.split_terminator('.').map(str::as_bytes)).ok()
            }
        }
    }

    /// Adds the addresses of SRV targets while there is room. A client can ask for the rest.
    fn add_targets(&self, packet: &mut Packet<'_>, endpoints: &[Endpoint]) {
        let hosts: BTreeSet<&Host> = endpoints.iter().map(|it| &it.host).collect();
        let addresses = hosts
            .iter()
            .filter(|it| matches!(it, Host::Address(_)))
            .count();
        for host in hosts.into_iter().take(addresses + NAMED_TARGETS_MAX) {
            let fits = self.name_of(host).is_none_or(|name| match host {
                Host::Address(ip) => add_address(packet, name, *ip),
                Host::Name(_) => self.add_addresses(packet, &name),
            });
            if !fits {
                return;
            }
        }
    }

    fn add_addresses(&self, packet: &mut Packet<'_>, name: &Name) -> bool {
        let hosts: BTreeSet<Host> = self
            .endpoints_of(name)
            .into_iter()
            .map(|it| it.under(name).host)
            .collect();
        hosts.into_iter().all(|host| match host {
            Host::Address(ip) => add_address(packet, name.clone(), ip),
            Host::Name(_) => true,
        })
    }

    /// Adds the zone's own record if that was asked for. Otherwise its SOA tells resolvers not to
    /// cache the empty answer.
    fn add_zone(&self, packet: &mut Packet<'_>) {
        let Self {
            zone,
            subject,
            query,
            ..
        } = self;
        let (Ok(name), Some(server)) = (
            Name::from_labels([zone.as_bytes()]),
            subject::server_of(zone),
        ) else {
            return;
        };
        let soa = RData::SOA(SOA::new(
            server.clone(),
            name.clone(),
            1,
            3_600,
            600,
            86_400,
            0,
        ));
        let (section, data) = match (subject, query.query_type) {
            (Subject::Zone, RecordType::SOA | RecordType::ANY) => (Section::Answer, soa),
            (Subject::Zone, RecordType::NS) => (Section::Answer, RData::NS(NS(server.clone()))),
            _ => (Section::Authority, soa),
        };
        let names_server = matches!(data, RData::NS(_));
        if packet.add(section, &Record::from_rdata(name, 0, data)) && names_server {
            self.add_addresses(packet, &server);
        }
    }
}

fn add_address(packet: &mut Packet<'_>, name: Name, ip: IpAddr) -> bool {
    packet.add(
        Section::Additional,
        &Record::from_rdata(name, 0, RData::from(ip)),
    )
}

/// The endpoints that have a record of this type, each record once.
pub(super) fn eligible(mut all: Vec<Endpoint>, kind: RecordType) -> Vec<Endpoint> {
    if kind == RecordType::SRV {
        all.retain(|it| it.service.is_some());
    } else if !all.iter().all(Endpoint::is_named) {
        all.retain(|it| match it.host {
            Host::Address(IpAddr::V4(_)) => matches!(kind, RecordType::A | RecordType::ANY),
            Host::Address(IpAddr::V6(_)) => matches!(kind, RecordType::AAAA | RecordType::ANY),
            Host::Name(_) => false,
        });
        all.iter_mut().for_each(|it| it.service = None);
    }
    all.sort_unstable();
    all.dedup();
    all
}

/// Moves up to `count` items to the front, at random.
pub(super) fn draw<T>(all: &mut [T], count: usize, mut seed: u64) -> &[T] {
    let count = count.min(all.len());
    for next in 0..count {
        // One step of Knuth's linear congruential generator, whose high bits are good.
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let left = (all.len() - next) as u64;
        all.swap(next, next + (((seed >> 32) * left) >> 32) as usize);
    }
    &all[..count]
}
