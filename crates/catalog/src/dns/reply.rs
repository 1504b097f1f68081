//! Reply: writes a DNS message that holds as many records as fit.
//!
//! The library's own encoder drops the OPT record of a full message, and marks a message as
//! truncated if only additional records are missing (against RFC 2181, section 9).

use hickory_proto::ProtoError;
use hickory_proto::op::{Edns, Header, HeaderCounts, Metadata, Query, ResponseCode};
use hickory_proto::rr::Record;
use hickory_proto::serialize::binary::{BinEncodable, BinEncoder};

/// The size of our OPT record.
const OPT_BYTES: u16 = 11;
/// The largest query that a server must read.
pub const QUERY_BYTES_MAX: u16 = 1_232;

/// What a query has decided about its reply.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reply {
    pub(super) metadata: Metadata,
    pub(super) has_edns: bool,
    pub(super) bytes_max: u16,
}

/// A reply that is being written. Records must be added in the order of their sections.
pub(super) struct Packet<'a> {
    pub(super) header: Header,
    encoder: BinEncoder<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Section {
    Answer,
    Authority,
    Additional,
}

impl Reply {
    /// A reply without records.
    pub(super) fn refuse(mut self, code: ResponseCode, query: Option<&Query>) -> Option<Vec<u8>> {
        self.metadata.response_code = code;
        self.encode(query, |_| {}).ok()
    }

    pub(super) fn encode(
        self,
        query: Option<&Query>,
        fill: impl FnOnce(&mut Packet<'_>),
    ) -> Result<Vec<u8>, ProtoError> {
        let mut bytes = Vec::with_capacity(512);
        let mut packet = Packet {
            header: Header {
                metadata: self.metadata,
                counts: HeaderCounts::default(),
            },
            encoder: BinEncoder::new(&mut bytes),
        };
        let head = packet.encoder.place::<Header>()?;
        if let Some(query) = query {
            query.emit(&mut packet.encoder)?;
            packet.header.counts.queries = 1;
        }
        packet
            .encoder
            .set_max_size(self.bytes_max - u16::from(self.has_edns) * OPT_BYTES);
        fill(&mut packet);
        if self.has_edns {
            let mut edns = Edns::new();
            edns.set_max_payload(QUERY_BYTES_MAX)
                .set_rcode_high(self.metadata.response_code.high());
            packet.encoder.set_max_size(self.bytes_max);
            packet.add(Section::Additional, &Record::from(&edns));
        }
        head.replace(&mut packet.encoder, packet.header)?;
        Ok(bytes)
    }
}

impl Packet<'_> {
    /// Adds a record. Returns `false`, and adds nothing, if it does not fit.
    pub(super) fn add(&mut self, section: Section, record: &Record) -> bool {
        let before = self.encoder.offset();
        if record.emit(&mut self.encoder).is_err() {
            self.encoder.set_offset(before);
            self.encoder.trim();
            return false;
        }
        let counts = &mut self.header.counts;
        match section {
            Section::Answer => counts.answers += 1,
            Section::Authority => counts.authorities += 1,
            Section::Additional => counts.additionals += 1,
        }
        true
    }
}
