//! Response: the results of requests, and their encoding for clients.
//!
//! Responses are encoded as etcd's Protobuf messages. The store already keeps each `Record` in this
//! encoding, so the encoder only has to copy the record's bytes.

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};

use crate::record::{KeyValue, Record};
use crate::request::AlarmMember;

/// The result of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// The revision of the store after the request.
    pub revision: i64,
    /// The result itself.
    pub body: Body,
}

/// The result of each kind of request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Body {
    /// The response contains only the revision. This is the result of a lease revocation or
    /// a compaction.
    #[default]
    Done,
    /// A key was written.
    Put {
        /// The previous version, if the client has requested it.
        prev_kv: Option<Record>,
    },
    /// Keys that were read.
    Range(Range),
    /// Some keys were deleted.
    Delete {
        /// Number of deleted keys.
        deleted: usize,
        /// The last versions of the deleted keys. Empty if the client has not requested these
        /// versions.
        prev_kvs: Vec<Record>,
    },
    /// A transaction has run.
    Txn {
        /// Whether all conditions held.
        succeeded: bool,
        /// The responses to the operations, in the same order.
        responses: Vec<Response>,
    },
    /// A lease was granted or kept alive.
    Lease(LeaseTtl),
    /// Several leases were renewed. The results are in the same order as in the request. The leader
    /// splits this list, and gives each client the result for its own lease as a [`Body::Lease`].
    Leases(Vec<LeaseTtl>),
    /// The alarms that are set. If the request has set or cleared an alarm, the result
    /// contains only that alarm.
    Alarms(BTreeSet<AlarmMember>),
    /// The response to a retried request. It contains the bytes of the original response,
    /// without the header.
    Repeated(Arc<[u8]>),
}

/// The result of a read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Range {
    /// The records that were read. They contain their values even if `keys_only` is set.
    pub kvs: Vec<Record>,
    /// Whether the client wants only the keys.
    pub keys_only: bool,
    /// Whether the range has more keys than the limit.
    pub more: bool,
    /// Number of keys in the range. The limit and the filters do not affect this count.
    pub count: usize,
}

/// A lease, and its time to live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTtl {
    /// The id of the lease.
    pub id: i64,
    /// The time to live in seconds. 0 if the lease does not exist.
    pub ttl: i64,
}

/// The header of etcd's responses.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Header {
    /// The id of the cluster.
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    /// The id of the member that answers.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The revision of the store. [`Response::encode`] sets it.
    #[prost(int64, tag = "3")]
    pub revision: i64,
    /// The term of the leader.
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}

impl Response {
    /// The size of the keys and values in the encoded response, in bytes.
    pub fn size(&self) -> usize {
        let length = |record: &Record| record.message().len();
        let of = |records: &[Record]| records.iter().map(length).sum::<usize>();
        match &self.body {
            Body::Range(range) if range.keys_only => {
                range.kvs.iter().map(|record| record.key().len()).sum()
            }
            Body::Range(range) => of(&range.kvs),
            Body::Put { prev_kv } => of(prev_kv.as_slice()),
            Body::Delete { prev_kvs, .. } => of(prev_kvs),
            Body::Txn { responses, .. } => responses.iter().map(Response::size).sum(),
            _ => 0,
        }
    }

    /// Encodes etcd's response message. The kind of the message depends on the
    /// body. A range, for example, becomes a `RangeResponse`.
    pub fn encode(&self, header: &Header) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.length(header));
        self.encode_to(header, &mut out);
        out
    }

    /// The size of the encoded message.
    pub(crate) fn length(&self, header: &Header) -> usize {
        field_length(self.header(header).encoded_len()) + self.body.length()
    }

    pub(crate) fn encode_to(&self, header: &Header, out: &mut Vec<u8>) {
        self.encode_header(header, out);
        self.body.encode(out);
    }

    pub(crate) fn encode_header(&self, header: &Header, out: &mut Vec<u8>) {
        prost::encoding::message::encode(1, &self.header(header), out);
    }

    fn header(&self, header: &Header) -> Header {
        Header {
            revision: self.revision,
            ..*header
        }
    }
}

impl Body {
    /// The number of records in the lists of this response.
    pub(crate) fn records(&self) -> usize {
        match self {
            Body::Range(range) => range.kvs.len(),
            Body::Delete { prev_kvs, .. } => prev_kvs.len(),
            Body::Txn { responses, .. } => responses.iter().map(|it| it.body.records()).sum(),
            _ => 0,
        }
    }

    /// The number of bytes that [`Self::encode`] writes.
    fn length(&self) -> usize {
        let number = |number: u64| usize::from(number != 0) * (1 + encoded_len_varint(number));
        let records = |records: &[Record], keys_only| -> usize {
            records.iter().map(|it| record_length(it, keys_only)).sum()
        };
        match self {
            Body::Done | Body::Leases(_) => 0,
            Body::Repeated(bytes) => bytes.len(),
            Body::Put { prev_kv } => records(prev_kv.as_slice(), false),
            Body::Range(range) => {
                let numbers = number(range.more.into()) + number(range.count as u64);
                records(&range.kvs, range.keys_only) + numbers
            }
            Body::Delete { deleted, prev_kvs } => {
                number(*deleted as u64) + records(prev_kvs, false)
            }
            Body::Txn {
                succeeded,
                responses,
            } => {
                let lengths = responses.iter().map(|it| it.length(&Header::default()));
                let operations = lengths.map(|length| field_length(field_length(length)));
                number((*succeeded).into()) + operations.sum::<usize>()
            }
            Body::Lease(lease) => number(lease.id as u64) + number(lease.ttl as u64),
            Body::Alarms(alarms) => alarms.iter().map(|it| field_length(it.encoded_len())).sum(),
        }
    }

    /// Encodes the response message without its header.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Body::Done | Body::Leases(_) => {}
            Body::Repeated(bytes) => out.extend_from_slice(bytes),
            Body::Put { prev_kv } => records_field(2, prev_kv.as_slice(), out),
            Body::Range(range) => {
                for record in &range.kvs {
                    record_field(2, record, range.keys_only, out);
                }
                number_field(3, u64::from(range.more), out);
                number_field(4, range.count as u64, out);
            }
            Body::Delete { deleted, prev_kvs } => {
                number_field(2, *deleted as u64, out);
                records_field(3, prev_kvs, out);
            }
            Body::Txn {
                succeeded,
                responses,
            } => {
                number_field(2, u64::from(*succeeded), out);
                for response in responses {
                    let length = response.length(&Header::default());
                    open_field(3, field_length(length), out);
                    open_field(response.body.operation(), length, out);
                    response.encode_to(&Header::default(), out);
                }
            }
            Body::Lease(lease) => {
                number_field(2, lease.id as u64, out);
                number_field(3, lease.ttl as u64, out);
            }
            Body::Alarms(alarms) => {
                for alarm in alarms {
                    bytes_field(2, &alarm.encode_to_vec(), out);
                }
            }
        }
    }

    /// The number of the field that holds this kind of response in the Protobuf message
    /// `ResponseOp`.
    pub(crate) fn operation(&self) -> u8 {
        match self {
            Body::Range(_) => 1,
            Body::Put { .. } => 2,
            Body::Delete { .. } => 3,
            _ => 4,
        }
    }
}

/// The size of the message of a record, with or without its value.
fn message_length(record: &Record, keys_only: bool) -> usize {
    match keys_only.then(|| record.fields().value.len()) {
        Some(value @ 1..) => record.message().len() - field_length(value),
        _ => record.message().len(),
    }
}

/// The number of bytes that [`record_field`] writes.
pub(crate) fn record_length(record: &Record, keys_only: bool) -> usize {
    field_length(message_length(record, keys_only))
}

pub(crate) fn record_field(field: u8, record: &Record, keys_only: bool, out: &mut Vec<u8>) {
    if !keys_only {
        return bytes_field(field, record.message(), out);
    }
    let key = KeyValue {
        value: &[],
        ..record.fields()
    };
    open_field(field, message_length(record, true), out);
    key.encode(out);
}

fn records_field(field: u8, records: &[Record], out: &mut Vec<u8>) {
    for record in records {
        bytes_field(field, record.message(), out);
    }
}

/// Encodes a field that contains bytes or a message. The field number must be below 16.
pub(crate) fn bytes_field(field: u8, bytes: &[u8], out: &mut Vec<u8>) {
    open_field(field, bytes.len(), out);
    out.extend_from_slice(bytes);
}

/// Encodes what comes before the `length` bytes of a [`bytes_field`].
pub(crate) fn open_field(field: u8, length: usize, out: &mut Vec<u8>) {
    out.push(field << 3 | 2);
    encode_varint(length as u64, out);
}

/// The size of a [`bytes_field`] that contains `length` bytes.
pub(crate) fn field_length(length: usize) -> usize {
    1 + encoded_len_varint(length as u64) + length
}

/// Encodes a field that contains a number. Writes nothing if `number` is 0. The Protobuf field
/// number `field` must be below 16.
pub(crate) fn number_field(field: u8, number: u64, out: &mut Vec<u8>) {
    if number != 0 {
        out.push(field << 3);
        encode_varint(number, out);
    }
}
