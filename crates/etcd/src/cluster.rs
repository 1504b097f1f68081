//! Cluster: lists the voters, with the addresses of their client ports.
//!
//! A node knows only its own client port. So it sends a query to the other
//! nodes to get their addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use dui_node::NoAnswer;
use dui_node::consistent::CLIENT_URL_QUERY;
use dui_node::core::{Member, MemberState, NodeId};
use prost::Message;
use tonic::Status;

use crate::proto::etcdserverpb::{self, MemberListResponse};
use crate::service::{Etcd, stopped};

/// The longest time to wait for the members to report their client addresses. A member that
/// does not answer in time is listed without its client address.
const QUERY_TIME: Duration = Duration::from_secs(1);

/// Converts a node id to an etcd member id. The member id is the upper 64 bits of the node id.
/// Response headers contain the same member id.
pub(crate) fn member_id(id: NodeId) -> u64 {
    ((id.0 >> 64) as u64).max(1)
}

/// The voters, sorted by id.
pub(crate) async fn voters(etcd: &Etcd) -> Result<Vec<NodeId>, Status> {
    let leadership = etcd.handle().leader().await.map_err(stopped)?;
    let voters = leadership.news.map(|news| news.voters);
    Ok(voters.unwrap_or_default())
}

pub(crate) async fn member_list(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    let header = etcd.header().await?;
    let voters = voters(etcd).await?;
    let mut members = etcd.handle().members().await.map_err(stopped)?;
    members.retain(|member| voters.contains(&member.id));
    members.sort_by_key(|member| member.id);
    let mut urls = client_urls(etcd, &members).await?;
    let members = members.iter().map(|member| etcdserverpb::Member {
        id: member_id(member.id),
        name: member.name.to_string(),
        peer_urls: vec![format!("http://{}", member.address)],
        client_urls: urls.remove(&member.id).into_iter().collect(),
    });
    let response = MemberListResponse {
        header: Some(header),
        members: members.collect(),
    };
    Ok(response.encode_to_vec().into())
}

/// Asks the members in `of` for their client URLs. Returns the URLs of the members that answer.
async fn client_urls(etcd: &Etcd, of: &[Member]) -> Result<BTreeMap<NodeId, String>, Status> {
    let alive = of
        .iter()
        .filter(|member| member.state == MemberState::Alive);
    let alive = alive.map(|member| member.id).collect();
    let handle = etcd.handle();
    let asked = handle.query(alive, CLIENT_URL_QUERY.into(), Vec::new(), QUERY_TIME);
    let answers = asked.await.map_err(stopped)?.into_iter();
    let urls = answers.filter_map(|answer| {
        let url = String::from_utf8(answer.payload.ok()?).ok()?;
        Some((answer.from, url))
    });
    Ok(urls.collect())
}

/// Whether the member `id` reports that no API runs there.
pub(crate) async fn lacks_api(etcd: &Etcd, id: NodeId) -> bool {
    let asked = etcd
        .handle()
        .query(vec![id], CLIENT_URL_QUERY.into(), Vec::new(), QUERY_TIME);
    let answers = asked.await.unwrap_or_default();
    answers.iter().any(|it| it.payload == Err(NoAnswer::Nobody))
}

/// Runs until the node stops. When another node asks for the address of this node's client port,
/// sends that address.
pub(crate) async fn tell_client_url(etcd: &Etcd) {
    let mut queries = etcd.handle().answer_queries(Some(CLIENT_URL_QUERY.into()));
    while let Some(query) = queries.next().await {
        if let Ok(this) = etcd.handle().this().await {
            query.answer(client_url(etcd, &this.member).into());
        }
    }
}

fn client_url(etcd: &Etcd, this: &Member) -> String {
    let port = (etcd.settings().client_port)();
    let scheme = match port.has_tls {
        true => "https",
        false => "http",
    };
    let address = SocketAddr::new(this.address.ip(), port.number);
    format!("{scheme}://{address}")
}
