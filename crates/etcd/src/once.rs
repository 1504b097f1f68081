//! Once: writes that are safe to retry, because the managers detect duplicates by a request id.
//!
//! A node forwards a write to the leader. If the leader fails before it responds, the node does not
//! know whether the write was applied. A write with a request id can safely be sent again, to the
//! next leader. If the first attempt was applied, that leader returns the stored response and does
//! not apply the write again.

use bytes::Bytes;
use dui_kv::{Change, Once, RequestId};
use tonic::Status;

use crate::codec::decode;
use crate::error::refused;
use crate::kv;
use crate::reply::Reply;
use crate::service::Etcd;

impl Etcd {
    /// Carries out a write like [`Self::unary`], but applies it only once, even if it is sent
    /// several times with the same id. The write must be a transaction, a compaction, a lease grant
    /// or a lease revocation.
    ///
    /// # Errors
    /// The same errors that a client of etcd gets.
    pub async fn unary_once(
        &self,
        path: &str,
        request: Bytes,
        id: RequestId,
    ) -> Result<Bytes, Status> {
        let change = match path {
            "/etcdserverpb.KV/Txn" => Change::Txn(kv::decode_txn(request, self.limits())?),
            "/etcdserverpb.KV/Compact" => Change::Compact(decode(request)?),
            "/etcdserverpb.Lease/LeaseGrant" => Change::Grant(decode(request)?),
            "/etcdserverpb.Lease/LeaseRevoke" => Change::Revoke(decode(request)?),
            _ => return Err(has_no_id()),
        };
        let reply = kv::write(self, change.once(id)).await?;
        reply.whole(self.whole_bytes_max(path)).await
    }
}

pub(crate) async fn once(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    Once::check_bytes_within(&request, etcd.limits()).map_err(refused)?;
    let once: Once = decode(request)?;
    // Accept only the kinds of change that `unary_once` sends. Some other kinds are
    // reserved for the leader, and clients must not send them.
    let is_for_clients = matches!(
        once.change,
        Some(Change::Txn(_) | Change::Compact(_) | Change::Grant(_) | Change::Revoke(_))
    );
    match is_for_clients {
        true => kv::write(etcd, Change::Once(Box::new(once))).await,
        false => Err(has_no_id()),
    }
}

fn has_no_id() -> Status {
    Status::unimplemented("dui: a request of this kind has no id")
}
