//! Older: the way to a leader whose release accepts no links.
//!
//! Such a leader takes forwarded requests only as gRPC. This crate has no HTTP, so `dui-etcd`
//! supplies the adapter.

use dui_core::NodeId;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use prost::bytes::Bytes;

use super::method::Method;
use crate::limits::shares::Consumer;
use crate::service::error::Error;

/// A stream that ends with its first error.
pub type Items<T> = BoxStream<'static, Result<T, Error>>;

/// The client of a request: the one whose limits apply, and its
/// [credentials](crate::service::Service::credentials). A leader that was only mistaken for an older
/// one needs them.
pub type Client<'a> = (Option<&'a Consumer>, Vec<u8>);

/// Forwards encoded requests to a leader of an older release.
pub trait OlderLeader: Send + Sync {
    /// Connects to `to`, unless there is a connection for `method` already.
    fn reach(&self, to: NodeId, method: Method) -> BoxFuture<'_, Result<(), Error>>;

    /// Sends one request, and returns its answer.
    fn call<'a>(
        &'a self,
        to: NodeId,
        method: Method,
        client: Client<'a>,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, Error>>;

    /// Opens a stream of watches.
    fn watch<'a>(
        &'a self,
        to: NodeId,
        client: Client<'a>,
        requests: Items<Bytes>,
    ) -> BoxFuture<'a, Result<Items<Bytes>, Error>>;
}
