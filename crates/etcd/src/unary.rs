//! Unary: the framing of gRPC for calls with one request and one response.
//!
//! Tonic treats each call as two streams, and allocates buffers and metadata for both. Most
//! calls are short reads and writes. To avoid this overhead, this module does the framing
//! of such calls itself. It follows the specification "gRPC over HTTP2". Tonic still serves
//! all streaming calls.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Response};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame};
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::{GRPC_CONTENT_TYPE, MetadataValue};

/// The size of the largest request that a node reads, in bytes. Etcd has the same limit.
/// The store has a lower limit of 1.5 MiB.
pub(crate) const REQUEST_BYTES_MAX: usize = 2 << 20;
/// The size of the prefix of each gRPC message: one byte for the compression flag, and four
/// bytes for the length.
const PREFIX_BYTES: usize = 5;

/// The error type that the HTTP libraries use for bodies.
pub(crate) type BodyError = Box<dyn std::error::Error + Send + Sync>;

/// Reads a body to its end, and returns its only message.
///
/// # Errors
/// An error for the client if the body is truncated, or is not exactly one message.
pub(crate) async fn request<B>(body: B) -> Result<Bytes, Status>
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<BodyError>,
{
    let mut body = pin!(body);
    // Start with an empty buffer. So memory usage grows with the bytes that arrive, not
    // with the length that the client announces.
    let mut read = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Status::from_error(error.into()))?;
        if let Some(part) = frame.data_ref() {
            read.extend_from_slice(part);
        }
        if length_of(&read)?.is_some_and(|length| read.len() > PREFIX_BYTES + length) {
            return Err(Status::internal("grpc: this method takes only one request"));
        }
    }
    if length_of(&read)?.is_none_or(|length| read.len() < PREFIX_BYTES + length) {
        return Err(Status::internal("grpc: the request is incomplete"));
    }
    read.advance(PREFIX_BYTES);
    Ok(read.freeze())
}

/// The length of the message that begins with these bytes. `None` if the gRPC length prefix is
/// incomplete.
fn length_of(read: &[u8]) -> Result<Option<usize>, Status> {
    let Some([compression, length @ ..]) = read.first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    match u32::from_be_bytes(*length) as usize {
        _ if *compression != 0 => Err(compressed()),
        length if length > REQUEST_BYTES_MAX => Err(too_long()),
        length => Ok(Some(length)),
    }
}

fn compressed() -> Status {
    let why = "dui: compressed requests are not supported: turn compression off in the client";
    let mut status = Status::unimplemented(why);
    let none = MetadataValue::from_static("identity");
    status.metadata_mut().insert("grpc-accept-encoding", none);
    status
}

/// Returns the error for a request that is too long. It is the same error as in gRPC's
/// library for Go.
pub(crate) fn too_long() -> Status {
    let why = format!("grpc: received message larger than max ({REQUEST_BYTES_MAX})");
    Status::resource_exhausted(why)
}

/// Creates the response with this message.
///
/// # Errors
/// An error for the client if the message is too long for gRPC's four-byte length field.
pub(crate) fn response(message: &[u8]) -> Result<Response<Body>, Status> {
    let length = u32::try_from(message.len()).map_err(|_| {
        Status::resource_exhausted("dui: a response has at most 4 GiB: read less at once")
    })?;
    let mut framed = Vec::with_capacity(PREFIX_BYTES + message.len());
    framed.put_u8(0);
    framed.put_u32(length);
    framed.put_slice(message);
    let mut response = Response::new(Body::new(Sent::Nothing(framed.into())));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    Ok(response)
}

/// The body of a response, and how much of it was sent.
enum Sent {
    Nothing(Bytes),
    Message,
    Trailers,
}

impl HttpBody for Sent {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let frame = match std::mem::replace(&mut *self, Self::Trailers) {
            Self::Nothing(message) => {
                *self = Self::Message;
                Some(Frame::data(message))
            }
            Self::Message => {
                let mut trailers = HeaderMap::with_capacity(1);
                trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
                Some(Frame::trailers(trailers))
            }
            Self::Trailers => None,
        };
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Trailers)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use futures_util::{StreamExt, stream};
    use http_body_util::StreamBody;
    use tonic::Code;

    use super::*;

    /// Reads a body that arrives in parts of this size. If `ends` is false, the body stays
    /// open after the last part.
    async fn read(bytes: &'static [u8], part: usize, ends: bool) -> Result<Bytes, Code> {
        let frame = |part| Ok::<_, Infallible>(Frame::data(Bytes::from_static(part)));
        let rest = stream::pending().take(usize::from(!ends));
        let frames = stream::iter(bytes.chunks(part).map(frame)).chain(rest);
        let message = request(StreamBody::new(frames)).await;
        message.map_err(|status| status.code())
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
                (b"\x01\0\0\0\x01", Code::Unimplemented),
                (b"\0\0\x20\0\x01", Code::ResourceExhausted),
            ] {
                assert_eq!(read(wrong, part, false).await, Err(code));
            }
        }
    }

    #[test]
    fn a_client_that_compresses_learns_what_the_node_accepts() {
        let response = length_of(b"\x01\0\0\0\0").unwrap_err().into_http::<Body>();
        assert_eq!(response.headers()["grpc-accept-encoding"], "identity");
    }

    #[tokio::test]
    async fn a_response_is_its_message_and_the_status() {
        let (head, body) = response(b"abc").unwrap().into_parts();
        assert_eq!(head.headers[CONTENT_TYPE], "application/grpc");
        let body = body.collect().await.unwrap();
        assert_eq!(body.trailers().unwrap()["grpc-status"], "0");
        assert_eq!(body.to_bytes(), "\0\0\0\0\x03abc");
    }
}
