//! Election: translates etcd's election API to the service.

use bytes::Bytes;
use dui_node::service::Place;
use futures_util::TryStreamExt;
use tonic::Status;

use crate::codec::{Responses, decode, encode};
use crate::error::{NO_CANDIDATE, for_stream, of_recipe};
use crate::proto::v3electionpb::{LeaderRequest, ProclaimRequest, ResignRequest};
use crate::service::Etcd;

pub(crate) async fn campaign(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    etcd.service()
        .campaign(decode(request)?)
        .await
        .map(encode)
        .map_err(of_recipe)
}

pub(crate) async fn proclaim(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let ProclaimRequest { leader, value } = decode(request)?;
    let revision = etcd.service().proclaim(&provided(leader)?, &value).await;
    etcd.done(revision.map_err(of_recipe)?).await
}

pub(crate) async fn resign(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let ResignRequest { leader } = decode(request)?;
    let revision = etcd.service().resign(&provided(leader)?).await;
    etcd.done(revision.map_err(of_recipe)?).await
}

pub(crate) async fn leader(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let LeaderRequest { name } = decode(request)?;
    let announced = etcd.service().elected(name).await.map_err(of_recipe)?;
    announced
        .leader()
        .ok_or_else(|| Status::unknown(NO_CANDIDATE))?;
    Ok(encode(announced))
}

pub(crate) async fn observe(etcd: &Etcd, request: Bytes) -> Result<Responses, Status> {
    let LeaderRequest { name } = decode(request)?;
    let failed = for_stream(etcd.wants_leader);
    let news = etcd.service().observe(name).await.map_err(failed)?;
    Ok(Box::pin(news.map_ok(encode).map_err(failed)))
}

fn provided(leader: Option<Place>) -> Result<Place, Status> {
    leader.ok_or_else(|| Status::unknown("\"leader\" field must be provided"))
}
