//! Older: the way to a leader whose release accepts no links, or no maintenance calls on them.
//!
//! Such a leader takes these requests only as gRPC. This crate has no HTTP, so `dui-etcd`
//! supplies the adapter.

use dui_core::NodeId;
use dui_flow::client_shares::Consumer;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use prost::bytes::Bytes;

use super::method::Method;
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

    /// Asks for a file, and returns the messages that carry it.
    #[doc(hidden)]
    fn download<'a>(
        &'a self,
        _to: NodeId,
        _method: Method,
        _client: Client<'a>,
    ) -> BoxFuture<'a, Result<Items<Bytes>, Error>> {
        Box::pin(async { Err(Error::unknown_method()) })
    }
}

/// A request that is ready to go to a leader of an older release.
pub(crate) struct OlderCall<'a> {
    pub(crate) adapter: &'a dyn OlderLeader,
    pub(crate) to: NodeId,
    pub(crate) method: Method,
    pub(crate) client: Client<'a>,
    pub(crate) request: Bytes,
}

impl<'a> OlderCall<'a> {
    pub(crate) fn answer(self) -> BoxFuture<'a, Result<Bytes, Error>> {
        self.adapter
            .call(self.to, self.method, self.client, self.request)
    }

    pub(crate) fn download(self) -> BoxFuture<'a, Result<Items<Bytes>, Error>> {
        self.adapter.download(self.to, self.method, self.client)
    }
}
