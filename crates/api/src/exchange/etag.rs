//! Etags: the version of an entry, as used in the `ETag` header and in conditional
//! requests.

use std::fmt::{Display, Write};

use axum::http::header::IF_NONE_MATCH;
use axum::http::{HeaderMap, HeaderValue};

/// The length of a shared entry's etag, in bytes. The function `etag` allocates exactly this
/// capacity. If the string had spare capacity, its conversion to a header value would need another
/// allocation.
const SHARED_BYTES: usize = 51;

/// Creates the etag of a version. The version must contain only hexadecimal digits and an optional
/// dash.
pub(crate) fn etag(version: impl Display) -> HeaderValue {
    let mut quoted = String::with_capacity(SHARED_BYTES);
    // Writing to a string cannot fail.
    let _ = write!(quoted, "\"{version}\"");
    // This cannot fail, because all these characters are valid in a header.
    HeaderValue::try_from(quoted).unwrap_or_else(|_| HeaderValue::from_static("\"\""))
}

/// Whether `If-None-Match` shows that the client already has this version of the entry.
pub(crate) fn is_known(headers: &HeaderMap, etag: &HeaderValue) -> bool {
    let known = headers.get(IF_NONE_MATCH);
    known.is_some_and(|known| lists(known, etag))
}

/// Whether the header lists this tag, or `*`.
fn lists(header: &HeaderValue, etag: &HeaderValue) -> bool {
    let (Ok(header), Ok(etag)) = (header.to_str(), etag.to_str()) else {
        return false;
    };
    let mut tags = header
        .split(',')
        .map(|tag| tag.trim().trim_start_matches("W/"));
    tags.any(|tag| tag == "*" || tag == etag)
}
