//! Decode: reads etcd's responses, as the leader sends them, back into the types of the store.

use dui_kv::{Body, Change, Event, Header, LeaseTtl, NESTING_MAX, Range, Record, Response};
use prost::Message;
use prost::bytes::Bytes;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::error::Error;

/// The kind of a response. Its encoding does not tell it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Shape {
    Range,
    Put,
    Delete,
    Txn,
    Lease,
    Alarms,
    Done,
}

impl Shape {
    pub(super) fn of(change: &Change) -> Self {
        match change {
            Change::Put(_) => Self::Put,
            Change::Delete(_) => Self::Delete,
            Change::Txn(_) => Self::Txn,
            Change::Grant(_) => Self::Lease,
            Change::Alarm(_) => Self::Alarms,
            Change::Once(once) => once.change.as_ref().map_or(Self::Done, Self::of),
            _ => Self::Done,
        }
    }
}

pub(super) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, Error> {
    M::decode(bytes).map_err(|_| malformed())
}

pub(super) fn malformed() -> Error {
    Error::internal("another node has sent a malformed message")
}

pub(super) fn response(shape: Shape, bytes: &[u8]) -> Result<Response, Error> {
    nested(shape, bytes, NESTING_MAX + 2).ok_or_else(malformed)
}

/// Reads etcd's message `Event`.
pub(super) fn event(bytes: &[u8]) -> Option<Event> {
    let fields = Fields::of(bytes)?;
    Some(Event {
        change: fields.records(2)?.pop()?,
        before: fields.records(3)?.pop(),
    })
}

fn nested(shape: Shape, bytes: &[u8], levels: usize) -> Option<Response> {
    let (fields, levels) = (Fields::of(bytes)?, levels.checked_sub(1)?);
    let numbers = fields.numbers;
    let operation = |bytes| {
        let (field, bytes) = *Fields::of(bytes)?.parts.first()?;
        let shapes = [Shape::Range, Shape::Put, Shape::Delete, Shape::Txn];
        nested(*shapes.get(field as usize - 1)?, bytes, levels)
    };
    let body = match shape {
        Shape::Range => Body::Range(Range {
            kvs: fields.records(2)?,
            keys_only: false,
            more: numbers[3] != 0,
            count: numbers[4] as usize,
        }),
        Shape::Put => Body::Put {
            prev_kv: fields.records(2)?.pop(),
        },
        Shape::Delete => Body::Delete {
            deleted: numbers[2] as usize,
            prev_kvs: fields.records(3)?,
        },
        Shape::Txn => Body::Txn {
            succeeded: numbers[2] != 0,
            responses: fields.all(3).map(operation).collect::<Option<_>>()?,
        },
        Shape::Lease => Body::Lease(LeaseTtl {
            id: numbers[2] as i64,
            ttl: numbers[3] as i64,
        }),
        Shape::Alarms => Body::Alarms(
            fields
                .all(2)
                .map(|it| Message::decode(it).ok())
                .collect::<Option<_>>()?,
        ),
        Shape::Done => Body::Done,
    };
    let Header { revision, .. } = Header::decode(fields.all(1).next()?).ok()?;
    Some(Response { revision, body })
}

/// The fields of one message, by their numbers in etcd's API.
#[derive(Default)]
struct Fields<'a> {
    numbers: [u64; 7],
    parts: Vec<(u32, &'a [u8])>,
}

impl<'a> Fields<'a> {
    fn of(mut bytes: &'a [u8]) -> Option<Self> {
        let mut fields = Self::default();
        while !bytes.is_empty() {
            match decode_key(&mut bytes).ok()? {
                (field @ ..7, WireType::Varint) => {
                    fields.numbers[field as usize] = decode_varint(&mut bytes).ok()?
                }
                (field, WireType::LengthDelimited) => {
                    let length: usize = decode_varint(&mut bytes).ok()?.try_into().ok()?;
                    fields.parts.push((field, bytes.split_off(..length)?));
                }
                (field, kind) => {
                    skip_field(kind, field, &mut bytes, DecodeContext::default()).ok()?
                }
            }
        }
        Some(fields)
    }

    fn all(&self, field: u32) -> impl Iterator<Item = &'a [u8]> {
        self.parts
            .iter()
            .filter(move |it| it.0 == field)
            .map(|it| it.1)
    }

    fn records(&self, field: u32) -> Option<Vec<Record>> {
        self.all(field).map(record).collect()
    }
}

/// Reads etcd's message `KeyValue`.
pub(super) fn record(bytes: &[u8]) -> Option<Record> {
    let fields = Fields::of(bytes)?;
    let numbers = fields.numbers.map(|number| number as i64);
    Some(Record::from(dui_kv::KeyValue {
        key: fields.all(1).next()?,
        create_revision: numbers[2],
        mod_revision: numbers[3],
        version: numbers[4],
        value: fields.all(5).next().unwrap_or_default(),
        lease: numbers[6],
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_comes_back_as_it_was_and_a_cut_one_does_not() {
        let record = Record::from(dui_kv::KeyValue {
            key: b"k",
            create_revision: 2,
            mod_revision: 3,
            version: 4,
            value: b"v",
            lease: -5,
        });
        let at = |body| Response { revision: 7, body };
        let txn = |responses| {
            at(Body::Txn {
                succeeded: true,
                responses,
            })
        };
        let kvs = vec![record.clone(); 2];
        let all = txn(vec![
            at(Body::Put {
                prev_kv: Some(record),
            }),
            at(Body::Delete {
                deleted: 2,
                prev_kvs: kvs.clone(),
            }),
            at(Body::Range(Range {
                kvs,
                keys_only: false,
                more: true,
                count: 9,
            })),
        ]);
        let deepest = (0..NESTING_MAX).fold(all, |inner, _| txn(vec![inner]));
        let lease = at(Body::Lease(LeaseTtl { id: -1, ttl: 5 }));
        for (shape, sent) in [(Shape::Txn, deepest), (Shape::Lease, lease)] {
            let (bytes, sent) = (sent.encode(&Header::default()), Ok(sent));
            assert_eq!(response(shape, &bytes), sent);
            assert!((0..bytes.len()).all(|end| response(shape, &bytes[..end]) != sent));
        }
    }
}
