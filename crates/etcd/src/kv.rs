//! Kv: translates reads, writes, transactions and compactions to the service.

use bytes::Bytes;
use dui_kv::{Change, Limits, TxnRequest};
use dui_node::service;
use futures_util::TryStreamExt;
use tonic::Status;

use crate::codec::decode;
use crate::error::{refused, status};
use crate::reply::Reply;
use crate::service::Etcd;

pub(crate) async fn range(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    let read = etcd.service().read(decode(request)?).await;
    Ok(reply(read.map_err(failure(true))?, true))
}

pub(crate) async fn put(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    write(etcd, Change::Put(decode(request)?)).await
}

pub(crate) async fn delete(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    write(etcd, Change::Delete(decode(request)?)).await
}

pub(crate) async fn txn(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    write(etcd, Change::Txn(decode_txn(request, etcd.limits())?)).await
}

/// Takes over entries of another store, for `dui migrate`. Etcd does not have this method.
pub(crate) async fn adopt(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    let adopted = etcd.service().adopt(decode(request)?).await;
    Ok(reply(adopted.map_err(status)?, false))
}

pub(crate) async fn compact(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    write(etcd, Change::Compact(decode(request)?)).await
}

pub(crate) async fn write(etcd: &Etcd, change: Change) -> Result<Reply, Status> {
    let is_read = matches!(&change, Change::Txn(txn) if service::is_read_only(txn));
    let written = etcd.service().write(change).await;
    Ok(reply(written.map_err(failure(is_read))?, is_read))
}

pub(crate) fn decode_txn(request: Bytes, limits: Limits) -> Result<TxnRequest, Status> {
    TxnRequest::check_bytes_within(&request, limits).map_err(refused)?;
    decode(request)
}

/// A read that gets no memory at the leader ends with `Unavailable`, so that the client repeats it.
fn failure(is_read: bool) -> impl Fn(service::Error) -> Status {
    move |error| match error {
        service::Error::Overloaded if is_read => {
            Status::unavailable(format!("dui: {error}, or raise --request-memory"))
        }
        error => status(error),
    }
}

fn reply(reply: service::Reply, is_read: bool) -> Reply {
    match reply.into_local().map_err(service::Encoded::into_bytes) {
        Ok((answer, header)) => Reply::local(answer, &header),
        Err(Ok(whole)) => whole.into(),
        Err(Err(large)) => Reply::streamed(
            large.length(),
            Box::pin(large.into_pieces().map_err(failure(is_read))),
            is_read,
        ),
    }
}
