//! Direct: lets an embedding program call etcd's API directly, with etcd's Protobuf
//! messages.

use bytes::Bytes;
use dui_kv::WatchCreateRequest;
use dui_node::service::WatchRequest;
use futures_util::{StreamExt, stream};
use prost::Message;
use tonic::Status;

use crate::backup;
use crate::codec::Responses;
use crate::methods;
use crate::service::Etcd;

impl Etcd {
    /// Carries out a request. `path` is the path of the method in gRPC, such as
    /// `/etcdserverpb.KV/Put`.
    ///
    /// # Errors
    /// The same errors that a client of etcd gets.
    pub async fn unary(&self, path: &str, request: Bytes) -> Result<Bytes, Status> {
        let method = methods::by_path(path).method()?;
        let reply = self.call(method, request).await?;
        reply.whole(self.whole_bytes_max(path)).await
    }

    /// Streams a backup file that contains the whole replicated state of the managers. Any
    /// node can get this file from the leader.
    ///
    /// # Errors
    /// If the leader refuses the backup, the error gives the reason. Other errors are the
    /// same as for a client of etcd.
    pub async fn backup(&self) -> Result<Responses, Status> {
        backup::backup(self, Bytes::new()).await
    }

    /// Watches keys until the stream is dropped. Each item is a `WatchResponse`.
    ///
    /// # Errors
    /// The same errors that a client of etcd gets.
    pub async fn watch(&self, create: WatchCreateRequest) -> Result<Responses, Status> {
        let method = methods::by_path("/etcdserverpb.Watch/Watch").method()?;
        let request = WatchRequest::from(create);
        let request = Bytes::from(request.encode_to_vec());
        let requests = stream::iter([Ok::<_, Status>(request)]);
        // The watch ends when the stream of requests ends. So append `pending()`, which
        // keeps the stream of requests open.
        let requests = Box::pin(requests.chain(stream::pending()));
        self.open(method, requests, false).await
    }
}
