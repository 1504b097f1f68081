//! DNS: answers queries for `.dui` and `.consul`, with authority and without recursion.
//!
//! A server [decodes](Request::decode) a request, finds the [`Finding`] for its [`Subject`], and
//! [encodes](Request::answer) the answer. Only the step in the middle needs the catalog.
//!
//! Sources: RFC 1035, 2308 (negative answers), 2782 (SRV) and 6891 (EDNS).

mod reply;
mod subject;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use hickory_proto::op::{Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{CNAME, NS, SOA, SRV};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::BinDecodable;
use http::Uri;

use crate::catalog::{Catalog, Listed, Presence};
use crate::record::is_host;
pub use reply::QUERY_BYTES_MAX;
use reply::{Packet, Reply, Section};
pub use subject::Subject;

const PLAIN_BYTES_MAX: u16 = 512;
/// HAProxy never asks again by TCP, and accepts this much.
const EDNS_BYTES_MAX: u16 = 8_192;

/// How a query has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// In a datagram.
    Udp,
    /// On a stream.
    Tcp,
}

/// What a server has found for a subject.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Finding {
    /// The name exists, and stands for these endpoints.
    Endpoints(Vec<Endpoint>),
    /// The name does not exist: NXDOMAIN.
    Nothing,
    /// The server does not know now: SERVFAIL.
    Failed,
    /// The server may not tell: REFUSED.
    Refused,
    /// The client must ask again by TCP.
    TooOften,
}

/// Where something can be reached.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    host: Host,
    /// The port and the weight, if there is an SRV record.
    service: Option<(u16, u16)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Host {
    Address(IpAddr),
    Name(String),
}

impl Endpoint {
    /// The endpoint in what a leader announces: `IP`, `IP:PORT` or a URL. A bare name is none,
    /// because the usual value is `HOST:PID`.
    pub fn announced(value: &[u8]) -> Option<Self> {
        let text = str::from_utf8(value).ok()?.trim();
        let (host, port) = if let Ok(address) = text.parse::<SocketAddr>() {
            (Host::Address(address.ip()), Some(address.port()))
        } else if let Ok(ip) = text.parse() {
            (Host::Address(ip), None)
        } else {
            let url = text
                .parse::<Uri>()
                .ok()
                .filter(|url| url.scheme().is_some())?;
            let host = url.host()?.trim_matches(['[', ']']);
            (is_host(host).then(|| Host::of(host))?, url.port_u16())
        };
        let service = port.map(|port| (port, 1));
        Some(Self { host, service })
    }

    fn is_named(&self) -> bool {
        matches!(self.host, Host::Name(_))
    }

    fn at(ip: IpAddr) -> Self {
        Self {
            host: Host::Address(ip),
            service: None,
        }
    }

    fn of(listed: &Listed) -> Self {
        Self {
            host: match listed.instance.address.as_str() {
                "" => Host::Address(listed.node.address.ip()),
                own => Host::of(own),
            },
            service: Some((listed.instance.port as u16, listed.weight())),
        }
    }
}

impl Host {
    fn of(text: &str) -> Self {
        text.parse()
            .map_or_else(|_| Self::Name(text.into()), Self::Address)
    }
}

impl Subject {
    /// What the catalog has. The leaders of elections are not in it.
    pub fn find(&self, catalog: &Catalog) -> Finding {
        let found: Vec<Endpoint> = match self {
            Self::Zone | Self::Branch => return Finding::Endpoints(Vec::new()),
            Self::Service(name, tag) => {
                let all =
                    catalog.look_up(name, |it| tag.as_ref().is_none_or(|tag| it.has_tag(tag)));
                all.iter()
                    .filter(|it| it.is_healthy())
                    .map(Endpoint::of)
                    .collect()
            }
            Self::Node(name) => {
                let up = catalog.named(name).filter(|it| it.presence == Presence::Up);
                up.map(|it| Endpoint::at(it.address.ip())).collect()
            }
            Self::Address(ip) => vec![Endpoint::at(*ip)],
            Self::Leader(_) | Self::Unknown => Vec::new(),
        };
        match found.is_empty() {
            true => Finding::Nothing,
            false => Finding::Endpoints(found),
        }
    }
}

/// A valid query for a name in one of our zones.
#[derive(Clone, Debug)]
pub struct Request {
    reply: Reply,
    query: Query,
    zone: &'static str,
    subject: Subject,
}

impl Request {
    /// Reads a query.
    ///
    /// # Errors
    /// The answer to a query that is not valid or not for us. Answers and scraps get none, so that
    /// two servers never answer each other.
    pub fn decode(bytes: &[u8], transport: Transport) -> Result<Self, Option<Vec<u8>>> {
        let header = Header::from_bytes(bytes).ok();
        let header = header
            .filter(|it| it.metadata.message_type == MessageType::Query)
            .ok_or(None)?;
        let mut reply = Reply {
            metadata: Metadata::response_from_request(&header.metadata),
            has_edns: false,
            bytes_max: PLAIN_BYTES_MAX,
        };
        if header.metadata.op_code != OpCode::Query {
            return Err(reply.refuse(ResponseCode::NotImp, None));
        }
        // The counts decide what the decoder allocates. There can be an OPT and a signature.
        let counts = header.counts;
        let is_usual = (counts.queries, counts.answers, counts.authorities) == (1, 0, 0)
            && counts.additionals <= 2;
        let message = is_usual.then(|| Message::from_vec(bytes).ok()).flatten();
        let Some((Some(query), edns)) = message.map(|mut it| (it.queries.pop(), it.edns)) else {
            return Err(reply.refuse(ResponseCode::FormErr, None));
        };
        reply.has_edns = edns.is_some();
        reply.bytes_max = match (transport, &edns) {
            (Transport::Tcp, _) => u16::MAX,
            (Transport::Udp, None) => PLAIN_BYTES_MAX,
            (Transport::Udp, Some(edns)) => {
                edns.max_payload().clamp(PLAIN_BYTES_MAX, EDNS_BYTES_MAX)
            }
        };
        if edns.is_some_and(|edns| edns.version() > 0) {
            return Err(reply.refuse(ResponseCode::BADVERS, Some(&query)));
        }
        let is_served = matches!(query.query_class, DNSClass::IN | DNSClass::ANY)
            && !matches!(query.query_type, RecordType::AXFR | RecordType::IXFR);
        match subject::of(&query.name).filter(|_| is_served) {
            Some((zone, subject)) => Ok(Self {
                reply,
                query,
                zone,
                subject,
            }),
            None => Err(reply.refuse(ResponseCode::Refused, Some(&query))),
        }
    }

    /// What the query asks for.
    pub fn subject(&self) -> &Subject {
        &self.subject
    }

    /// Encodes the answer. `seed` decides the order of the records, and so which of them fit.
    pub fn answer(&self, finding: Finding, seed: u64) -> Option<Vec<u8>> {
        let (mut reply, query) = (self.reply, Some(&self.query));
        let (code, endpoints) = match finding {
            Finding::Endpoints(endpoints) => (ResponseCode::NoError, endpoints),
            Finding::Nothing => (ResponseCode::NXDomain, Vec::new()),
            Finding::Failed => return reply.refuse(ResponseCode::ServFail, query),
            Finding::Refused => return reply.refuse(ResponseCode::Refused, query),
            Finding::TooOften => {
                reply.metadata.truncation = true;
                return reply.refuse(ResponseCode::NoError, query);
            }
        };
        (reply.metadata.response_code, reply.metadata.authoritative) = (code, true);
        let mut endpoints = shuffled(self.select(endpoints), seed);
        if self.query.query_type != RecordType::SRV && endpoints.iter().all(Endpoint::is_named) {
            // A name can have only one CNAME, and nothing beside it.
            endpoints.truncate(1);
        }
        let fill = |packet: &mut Packet<'_>| {
            let fitting = endpoints.iter().map_while(|it| {
                let record = self.record(it);
                record
                    .is_none_or(|it| packet.add(Section::Answer, &it))
                    .then_some(())
            });
            let count = fitting.count();
            packet.header.metadata.truncation = count < endpoints.len();
            if count == 0 {
                self.add_zone(packet);
            } else if self.query.query_type == RecordType::SRV {
                self.add_targets(packet, &endpoints[..count]);
            }
        };
        reply.encode(query, fill).ok()
    }

    /// The endpoints that have a record of the type in the query, each record once.
    fn select(&self, mut all: Vec<Endpoint>) -> Vec<Endpoint> {
        let kind = self.query.query_type;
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

    fn record(&self, endpoint: &Endpoint) -> Option<Record> {
        let data = match (&endpoint.host, endpoint.service) {
            (host, Some((port, weight))) if self.query.query_type == RecordType::SRV => {
                RData::SRV(SRV::new(1, weight, port, self.name_of(host)?))
            }
            (Host::Address(ip), _) => RData::from(*ip),
            (host, _) => RData::CNAME(CNAME(self.name_of(host)?)),
        };
        Some(Record::from_rdata(self.query.name.clone(), 0, data))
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
        for host in hosts {
            if let (Host::Address(ip), Some(name)) = (host, self.name_of(host))
                && !packet.add(
                    Section::Additional,
                    &Record::from_rdata(name, 0, RData::from(*ip)),
                )
            {
                return;
            }
        }
    }

    /// Adds the zone's own record if that was asked for. Otherwise its SOA tells resolvers not to
    /// cache the empty answer.
    fn add_zone(&self, packet: &mut Packet<'_>) {
        let Ok(zone) = Name::from_labels([self.zone.as_bytes()]) else {
            return;
        };
        let soa = RData::SOA(SOA::new(
            zone.clone(),
            zone.clone(),
            1,
            3_600,
            600,
            86_400,
            0,
        ));
        let (section, data) = match (&self.subject, self.query.query_type) {
            (Subject::Zone, RecordType::SOA) => (Section::Answer, soa),
            (Subject::Zone, RecordType::NS) => (Section::Answer, RData::NS(NS(zone.clone()))),
            _ => (Section::Authority, soa),
        };
        packet.add(section, &Record::from_rdata(zone, 0, data));
    }
}

fn shuffled<T>(mut all: Vec<T>, mut seed: u64) -> Vec<T> {
    for last in (1..all.len()).rev() {
        // One step of Knuth's linear congruential generator, whose high bits are good.
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        all.swap(last, (seed >> 33) as usize % (last + 1));
    }
    all
}
