//! DNS: answers queries for `.dui` and `.consul`, with authority and without recursion.
//!
//! A server [decodes](Request::decode) a request, finds the [`Finding`] for its [`Subject`], and
//! [encodes](Request::answer) the answer. Only the step in the middle needs the catalog.
//!
//! Sources: RFC 1035, 2308 (negative answers), 2782 (SRV) and 6891 (EDNS).

mod answer;
mod endpoint;
mod find;
mod pools;
mod reply;
mod subject;

use hickory_proto::op::{Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::{DNSClass, RecordType};
use hickory_proto::serialize::binary::BinDecodable;

pub use endpoint::{Endpoint, Finding};
pub use pools::Pools;
pub use reply::QUERY_BYTES_MAX;
use reply::Reply;
pub use subject::{Subject, Zones};

use crate::catalog::Catalog;

/// An A record with a compressed name.
const RECORD_BYTES_MIN: u16 = 16;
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

/// A valid query for a name in one of our zones.
#[derive(Clone, Debug)]
pub struct Request {
    reply: Reply,
    query: Query,
    zone: &'static str,
    subject: Subject,
    zones: Zones,
}

impl Request {
    /// Reads a query.
    ///
    /// # Errors
    /// The answer to a query that is not valid or not for us. Answers and scraps get none, so that
    /// two servers never answer each other.
    pub fn decode(bytes: &[u8], transport: Transport) -> Result<Self, Option<Vec<u8>>> {
        Self::decode_for(&Zones::default(), bytes, transport)
    }

    #[doc(hidden)]
    pub fn decode_for(
        zones: &Zones,
        bytes: &[u8],
        transport: Transport,
    ) -> Result<Self, Option<Vec<u8>>> {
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
        match subject::of(&query.name, &zones.datacenter).filter(|_| is_served) {
            Some((zone, subject)) => Ok(Self {
                reply,
                query,
                zone,
                subject,
                zones: zones.clone(),
            }),
            None => Err(reply.refuse(ResponseCode::Refused, Some(&query))),
        }
    }

    /// What the query asks for.
    pub fn subject(&self) -> &Subject {
        &self.subject
    }

    /// What the catalog has. Of a large service, that is only a few more endpoints than can fit.
    #[doc(hidden)]
    pub fn find(&self, catalog: &Catalog, pools: &mut Pools, seed: u64) -> Finding {
        let count = self.reply.bytes_max / RECORD_BYTES_MIN + 1;
        pools.draw(
            catalog,
            (&self.subject, self.query.query_type),
            count.into(),
            seed.rotate_left(32),
        )
    }

    /// Encodes the answer. `seed` decides the order of the records, and so which of them fit.
    pub fn answer(&self, finding: Finding, seed: u64) -> Option<Vec<u8>> {
        self.answer_with(finding, seed, &|_| Finding::Nothing)
    }

    /// The same, with the records of the names in our zones to which the answer refers.
    #[doc(hidden)]
    pub fn answer_with(
        &self,
        finding: Finding,
        seed: u64,
        find: &dyn Fn(&Subject) -> Finding,
    ) -> Option<Vec<u8>> {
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
        let answer = answer::Answer {
            query: &self.query,
            subject: &self.subject,
            zone: self.zone,
            zones: &self.zones,
            seed,
            find,
        };
        reply
            .encode(query, |packet| answer.fill(packet, endpoints))
            .ok()
    }
}
