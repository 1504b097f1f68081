//! Range stream: sends the answer to a range in several messages.
//!
//! The answer is encoded, or arrives from the leader, in pieces anyway. This module only cuts it
//! between two entries. The messages, merged, are the answer of `Range`. Only the last one has the
//! header, `more` and `count`.

use bytes::{Buf, Bytes, BytesMut};
use futures_util::stream::{self, StreamExt};
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use tonic::Status;

use crate::codec::Responses;
use crate::kv::range;
use crate::service::Etcd;

/// A message leaves when its entries have this size.
const MESSAGE_BYTES: usize = 64 << 10;
/// The number of the field `kvs` in a `RangeResponse`.
const ENTRIES: u32 = 2;

pub(crate) async fn range_stream(etcd: &Etcd, request: Bytes) -> Result<Responses, Status> {
    let reply = range(etcd, request).await?;
    let ready = reply.ready(etcd.budget(), etcd.consumer(), true, 0).await?;
    let cutter = Cutter {
        unread: BytesMut::from(&ready.first[..]),
        ..Cutter::default()
    };
    let pieces = ready.rest.unwrap_or_else(|| Box::pin(stream::empty()));
    let state = Some((cutter, pieces, ready.claim));
    Ok(Box::pin(stream::try_unfold(state, |state| async move {
        let Some((mut cutter, mut pieces, claim)) = state else {
            return Ok(None);
        };
        loop {
            if let Some(message) = cutter.next() {
                return Ok(Some((message, Some((cutter, pieces, claim)))));
            }
            match pieces.next().await {
                Some(piece) => cutter.unread.extend_from_slice(&piece?),
                None => return Ok(Some((cutter.last(), None))),
            }
        }
    })))
}

#[derive(Default)]
struct Cutter {
    unread: BytesMut,
    entries: Vec<u8>,
    /// The fields that are no entries.
    others: Vec<u8>,
}

impl Cutter {
    /// The next message, if enough has arrived.
    fn next(&mut self) -> Option<Bytes> {
        while self.entries.len() < MESSAGE_BYTES {
            let (number, length) = first_field(&self.unread)?;
            let to = if number == ENTRIES {
                &mut self.entries
            } else {
                &mut self.others
            };
            to.extend_from_slice(&self.unread[..length]);
            self.unread.advance(length);
        }
        Some(wrapped(&std::mem::take(&mut self.entries)))
    }

    fn last(self) -> Bytes {
        wrapped(&[self.entries, self.others].concat())
    }
}

/// The number and the size of the first field, if all of it is there.
fn first_field(bytes: &[u8]) -> Option<(u32, usize)> {
    let mut rest = bytes;
    let (number, kind) = decode_key(&mut rest).ok()?;
    let value = decode_varint(&mut rest).ok()?;
    if kind == WireType::LengthDelimited {
        rest = rest.get(usize::try_from(value).ok()?..)?;
    }
    Some((number, bytes.len() - rest.len()))
}

/// A `RangeStreamResponse` with these fields of a `RangeResponse`.
fn wrapped(fields: &[u8]) -> Bytes {
    let mut message = Vec::with_capacity(fields.len() + 11);
    encode_key(1, WireType::LengthDelimited, &mut message);
    encode_varint(fields.len() as u64, &mut message);
    message.extend_from_slice(fields);
    message.into()
}
