//! Answer: writes JSON responses. The memory of a response is freed when the client has read the
//! response.

use std::convert::Infallible;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use dui_etcd::Claimed;
use dui_node::Buffer;
use futures_util::stream::{self, StreamExt};
use serde::Serialize;

/// The size at which a piece of a long response ends.
const PIECE_BYTES: usize = 64 << 10;

/// Like axum's `Json`, but a large response is stored in a [`Buffer`].
#[derive(Debug)]
pub(crate) struct Json<T>(pub(crate) T);

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        json_response(encoded(&self.0))
    }
}

pub(crate) fn encoded(it: &impl Serialize) -> Buffer {
    let mut json = Buffer::default();
    // This cannot fail, because all keys of our maps are strings.
    _ = serde_json::to_writer(&mut json, it);
    json
}

pub(crate) fn json_response(json: Buffer) -> Response {
    let kind = HeaderValue::from_static("application/json");
    ([(CONTENT_TYPE, kind)], Body::from(Bytes::from_owner(json))).into_response()
}

/// A JSON response whose parts are taken while the client reads. The caller must have reserved the
/// memory that `parts` holds.
pub(crate) fn in_pieces(parts: impl Iterator<Item = String> + Send + 'static) -> Response {
    let mut parts = parts.fuse();
    let mut pieces = std::iter::from_fn(move || {
        let mut piece = parts.next()?;
        while piece.len() < PIECE_BYTES
            && let Some(part) = parts.next()
        {
            piece.push_str(&part);
        }
        Some(piece)
    });
    let json = [(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    let first = pieces.next().unwrap_or_default();
    if first.len() < PIECE_BYTES {
        return (json, Body::from(first)).into_response();
    }
    let pieces = stream::iter(std::iter::once(first).chain(pieces)).then(async |piece| {
        // Let the thread serve others, however fast this client reads.
        tokio::task::yield_now().await;
        Ok::<_, Infallible>(piece)
    });
    let mut response = (json, Body::from_stream(pieces)).into_response();
    response.extensions_mut().insert(Claimed::default());
    response
}

/// Tells a proxy to pass each part of a stream on at once. Otherwise nginx holds events back until
/// its buffer is full, and copies a backup to its disk.
pub(crate) fn unbuffered(mut response: Response) -> Response {
    if response.body().size_hint().exact().is_none() {
        let no = HeaderValue::from_static("no");
        response.headers_mut().insert("x-accel-buffering", no);
    }
    response
}
