//! Watch: translates etcd's stream of watches to the service.

use dui_kv::AuthError;
use dui_node::service::Error;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use tonic::Status;

use crate::codec::{Requests, Responses, decode};
use crate::error::{for_stream, opaque};
use crate::service::Etcd;

/// Serves all watches of a client.
pub(crate) async fn watch(etcd: &Etcd, requests: Requests) -> Result<Responses, Status> {
    let failed = for_stream(etcd.wants_leader);
    let requests = requests.map(|request| request.and_then(decode).map_err(opaque));
    let replies = etcd
        .service()
        .watches(requests.boxed())
        .await
        .map_err(failed)?;
    let fragments = replies.and_then(|reply| reply.encode());
    let fragments = fragments.map_err(move |error| match error {
        // After this code, etcd's client logs in again and resumes its watches.
        Error::Denied(AuthError::WrongToken) => {
            Status::unavailable("dui: the token of this stream has ended: log in again")
        }
        error => failed(error),
    });
    Ok(Box::pin(
        fragments
            .map_ok(|all| stream::iter(all).map(Ok))
            .try_flatten(),
    ))
}
