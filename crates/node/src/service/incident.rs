//! Incident: tells the log whose request was slow or refused. It has the key, but never a value.

use std::time::Duration;

use super::forward::method::Method;
use super::rights::identity::Identity;

pub(super) const SLOW: Duration = Duration::from_secs(1);
const KEY_BYTES_MAX: usize = 128;

pub struct Incident<'a> {
    pub cause: Cause<'a>,
    /// The name of the token or user, as the client's node knows it.
    pub principal: Option<&'a str>,
    pub client: &'a Identity,
    pub operation: Method,
    /// The beginning of its first key. Empty if it has none.
    pub key: &'a [u8],
}

#[derive(Clone, Copy)]
pub enum Cause<'a> {
    /// With an error code of the API.
    Denied(&'static str),
    Limited(&'a str),
    Slow(Duration),
}

/// The operation of a request, and its first key.
pub(super) type Subject<'a> = (Method, &'a [u8]);

pub(super) fn brief(key: &[u8]) -> &[u8] {
    &key[..key.len().min(KEY_BYTES_MAX)]
}
