//! Unary: the framing of gRPC for calls with one request and one response.
//!
//! Tonic treats each call as two streams, and allocates buffers and metadata for both. Most
//! calls are short reads and writes. To avoid this overhead, this module does the framing
//! of such calls itself. It follows the specification "gRPC over HTTP2". Tonic still serves
//! all streaming calls.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use dui_node::Claim;
use futures_util::StreamExt;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Response};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::GRPC_CONTENT_TYPE;

use crate::codec::Responses;
use crate::memory::held;
use crate::methods::{Access, Method};
use crate::reply::{Claimed, Ready, Reply};
use crate::service::Etcd;

/// The size of the prefix of each gRPC message: one byte for the compression flag, and four
/// bytes for the length.
const PREFIX_BYTES: usize = 5;
/// The buffer of a request has at most this many times the bytes that have arrived, whatever length
/// the client announces. So the first frame of 16 KiB makes room for a value of 64 KiB.
const GROWTH: usize = 5;

/// The error type that the HTTP libraries use for bodies.
pub(crate) type BodyError = Box<dyn std::error::Error + Send + Sync>;

/// Reads a body to its end, and returns its only message, and whether that is compressed.
///
/// # Errors
/// An error for the client if the body is truncated, or is not exactly one message.
pub(crate) async fn request<B>(body: B, bytes_max: usize) -> Result<(Bytes, bool), Status>
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<BodyError>,
{
    let mut body = pin!(body);
    let mut read = BytesMut::new();
    let length_of = |read: &[u8]| length_of(read, bytes_max);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Status::from_error(error.into()))?;
        let part = frame.into_data().unwrap_or_default();
        let arrived = read.len() + part.len();
        let length = length_of(if read.is_empty() { &part } else { &read })?;
        let whole = PREFIX_BYTES + length.unwrap_or(0);
        if read.is_empty() && arrived == whole && body.is_end_stream() {
            return Ok((part.slice(PREFIX_BYTES..), part[0] != 0));
        }
        if arrived > read.capacity() {
            read.reserve(whole.clamp(arrived, arrived * GROWTH) - read.len());
        }
        read.extend_from_slice(&part);
        if length_of(&read)?.is_some_and(|length| read.len() > PREFIX_BYTES + length) {
            return Err(Status::internal("grpc: this method takes only one request"));
        }
    }
    if length_of(&read)?.is_none_or(|length| read.len() < PREFIX_BYTES + length) {
        return Err(Status::internal("grpc: the request is incomplete"));
    }
    let is_compressed = read[0] != 0;
    read.advance(PREFIX_BYTES);
    Ok((read.freeze(), is_compressed))
}

/// The length of the message that begins with these bytes. `None` if the gRPC length prefix is
/// incomplete.
fn length_of(read: &[u8], bytes_max: usize) -> Result<Option<usize>, Status> {
    let Some([_, length @ ..]) = read.first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    match u32::from_be_bytes(*length) as usize {
        length if length > bytes_max => Err(too_long(bytes_max)),
        length => Ok(Some(length)),
    }
}

/// Returns the error for a request that is too long. It is the same error as in gRPC's
/// library for Go.
pub(crate) fn too_long(bytes_max: usize) -> Status {
    let why = format!("grpc: received message larger than max ({bytes_max})");
    Status::resource_exhausted(why)
}

/// Creates the response with this reply, when there is memory for it.
///
/// # Errors
/// An error for the client if its turn does not come, or if the message is too long for gRPC's
/// four-byte length field.
pub(crate) async fn response(
    etcd: &Etcd,
    method: &Method,
    reply: impl Into<Reply>,
) -> Result<Response<Body>, Status> {
    let (reply, reads) = (reply.into(), method.access == Access::Read);
    let ready = reply
        .ready(etcd.budget(), etcd.consumer(), reads, PREFIX_BYTES)
        .await?;
    framed(match etcd.is_forwarded {
        // A node of an older release holds each reply whole.
        true => ready.within(etcd.whole_bytes_max(method.path))?,
        false => ready,
    })
}

fn framed(mut reply: Ready) -> Result<Response<Body>, Status> {
    let length = u32::try_from(reply.length).map_err(|_| {
        Status::resource_exhausted("dui: a response has at most 4 GiB: read less at once")
    })?;
    reply.first[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
    let is_claimed = reply.claim.is_some();
    let mut response = Response::new(Body::new(Unsent {
        first: Some(reply.first.into()),
        rest: reply.rest,
        claim: reply.claim,
        is_over: false,
    }));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    if is_claimed {
        response.extensions_mut().insert(Claimed);
    }
    Ok(response)
}

/// The body of a response: the message in pieces, and then the status.
struct Unsent {
    first: Option<Bytes>,
    rest: Option<Responses>,
    claim: Option<Arc<Claim>>,
    is_over: bool,
}

impl HttpBody for Unsent {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.is_over {
            return Poll::Ready(None);
        }
        let next = match (self.first.take(), &mut self.rest) {
            (None, Some(rest)) => ready!(rest.poll_next_unpin(context)),
            (first, _) => first.map(Ok),
        };
        if let Some(Ok(piece)) = next {
            return Poll::Ready(Some(Ok(Frame::data(held(piece, self.claim.clone())))));
        }
        self.is_over = true;
        let mut trailers = HeaderMap::with_capacity(1);
        if let Some(Err(status)) = next {
            status.add_header(&mut trailers)?;
        } else {
            trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
        }
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_over
    }

    /// The bytes that are in memory. With an exact size, hyper would send `content-length`.
    fn size_hint(&self) -> SizeHint {
        let mut hint = SizeHint::new();
        hint.set_lower(self.first.as_ref().map_or(0, Bytes::len) as u64);
        hint
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::convert::Infallible;

    use dui_node::Budget;
    use futures_util::stream;
    use http_body_util::StreamBody;
    use tonic::Code;

    use super::*;

    /// Reads a body that arrives in parts of this size. If `ends` is false, the body stays
    /// open after the last part.
    async fn read(bytes: &'static [u8], part: usize, ends: bool) -> Result<Bytes, Code> {
        let frame = |part| Ok::<_, Infallible>(Frame::data(Bytes::from_static(part)));
        let rest = stream::pending().take(usize::from(!ends));
        let frames = stream::iter(bytes.chunks(part).map(frame)).chain(rest);
        let message = request(StreamBody::new(frames), 2 << 20).await;
        message
            .map(|(message, _)| message)
            .map_err(|status| status.code())
    }

    #[tokio::test]
    async fn a_request_is_exactly_one_message_however_it_is_cut() {
        for part in 1..10 {
            assert_eq!(read(b"\0\0\0\0\x03abc", part, true).await.unwrap(), "abc");
            assert_eq!(read(b"\0\0\0\0\0", part, true).await.unwrap(), "");
            for incomplete in [&b""[..], b"\0\0\0", b"\0\0\0\0\x03ab"] {
                assert_eq!(read(incomplete, part, true).await, Err(Code::Internal));
            }
            // The node must refuse these bodies at once, although the client has not closed them.
            for (wrong, code) in [
                (&b"\0\0\0\0\x01a\0"[..], Code::Internal),
                (b"\0\0\x20\0\x01", Code::ResourceExhausted),
            ] {
                assert_eq!(read(wrong, part, false).await, Err(code));
            }
        }
    }

    #[tokio::test]
    async fn a_response_is_its_message_and_the_status() {
        let (reply, budget) = (Reply::from(Bytes::from("abc")), Budget::new(0));
        let reply = reply.ready(&budget, None, true, PREFIX_BYTES).await;
        let (head, body) = framed(reply.unwrap()).unwrap().into_parts();
        assert_eq!(head.headers[CONTENT_TYPE], "application/grpc");
        let body = body.collect().await.unwrap();
        assert_eq!(body.trailers().unwrap()["grpc-status"], "0");
        assert_eq!(body.to_bytes(), "\0\0\0\0\x03abc");
    }
}
