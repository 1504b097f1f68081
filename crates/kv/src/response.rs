//! Response: the results of requests, and their encoding for clients.
//!
//! Responses are encoded as etcd's Protobuf messages. The store already keeps each `Record` in this
//! encoding, so the encoder only has to copy the record's bytes.

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message;
use prost::encoding::encode_varint;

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
        let mut out = Vec::new();
        let header = Header {
            revision: self.revision,
            ..*header
        };
        bytes_field(1, &header.encode_to_vec(), &mut out);
        self.body.encode(&mut out);
        out
    }
}

impl Body {
    /// Encodes the response message without its header.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Body::Done | Body::Leases(_) => {}
            Body::Repeated(bytes) => out.extend_from_slice(bytes),
            Body::Put { prev_kv } => records_field(2, prev_kv.as_slice(), out),
            Body::Range(range) => {
                if range.keys_only {
                    for record in &range.kvs {
                        bytes_field(2, &without_value(record), out);
                    }
                } else {
                    records_field(2, &range.kvs, out);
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
                    let mut operation = Vec::new();
                    let bytes = response.encode(&Header::default());
                    bytes_field(response.body.operation(), &bytes, &mut operation);
                    bytes_field(3, &operation, out);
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
    fn operation(&self) -> u8 {
        match self {
            Body::Range(_) => 1,
            Body::Put { .. } => 2,
            Body::Delete { .. } => 3,
            _ => 4,
        }
    }
}

fn without_value(record: &Record) -> Vec<u8> {
    let key = KeyValue {
        value: &[],
        ..record.fields()
    };
    let mut out = Vec::new();
    key.encode(&mut out);
    out
}

fn records_field(field: u8, records: &[Record], out: &mut Vec<u8>) {
    out.reserve(
        records
            .iter()
            .map(|record| record.message().len() + 6)
            .sum(),
    );
    for record in records {
        bytes_field(field, record.message(), out);
    }
}

/// Encodes a field that contains bytes or a message. The field number must be below 16.
pub(crate) fn bytes_field(field: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(field << 3 | 2);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

/// Encodes a field that contains a number. Writes nothing if `number` is 0. The Protobuf field
/// number `field` must be below 16.
pub(crate) fn number_field(field: u8, number: u64, out: &mut Vec<u8>) {
    if number != 0 {
        out.push(field << 3);
        encode_varint(number, out);
    }
}
