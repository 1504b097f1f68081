//! Codec: a gRPC codec that leaves messages as raw bytes.
//!
//! With this codec, a node can forward a message without decoding it, and a response of the
//! store is copied only once.

use std::pin::Pin;

use bytes::{Buf, BufMut, Bytes};
use futures_util::Stream;
use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// All requests that a client sends on one stream.
pub(crate) type Requests = Pin<Box<dyn Stream<Item = Result<Bytes, Status>> + Send>>;
/// All responses that a client receives on one stream.
pub type Responses = Pin<Box<dyn Stream<Item = Result<Bytes, Status>> + Send>>;

/// The initial size of the buffer for each request or response, in bytes. Most messages are
/// smaller than this. Tonic's default is 8 KiB.
const BUFFER_BYTES: usize = 512;
/// A stream sends a batch of responses when the batch reaches this size, in bytes.
const TOGETHER_BYTES: usize = 32 << 10;

/// A gRPC codec that passes the bytes of each message through unchanged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.reserve(item.len());
        to.put(item);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, TOGETHER_BYTES)
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, TOGETHER_BYTES)
    }
}

/// Decodes a request.
pub(crate) fn decode<M: Message + Default>(request: Bytes) -> Result<M, Status> {
    M::decode(request).map_err(|error| {
        // Etcd's library sends the same error message.
        Status::internal(format!("grpc: error unmarshalling request: {error}"))
    })
}

pub(crate) fn encode(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}
