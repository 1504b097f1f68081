//! Cluster: lists the voters, with the addresses of their client ports.
//!
//! A node knows only its own client port, and asks the others for theirs. It remembers the answers:
//! `etcdctl endpoint health --cluster` would not miss a dead voter that is listed without a URL.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use dui_kv::{AlarmRequest, Change};
use dui_node::consistent::{CLIENT_URL_QUERY, member_id};
use dui_node::core::{Member, MemberState, NodeId, Role};
use prost::Message;
use tokio::sync::mpsc;
use tonic::Status;

use crate::codec::decode;
use crate::error::status;
use crate::proto::etcdserverpb::{self, MemberListRequest, MemberListResponse};
use crate::service::{Etcd, stopped};

/// The longest time to wait for the members to report their client addresses.
const QUERY_TIME: Duration = Duration::from_secs(1);
/// How many members can wait to be asked for a URL that was sent in their name.
const DOUBTS_MAX: usize = 64;

impl Etcd {
    /// Sets the URL under which the member list shows this node. The default has the node's IP
    /// address and its client port. Only the first call has an effect.
    pub fn advertise(&self, url: String) {
        let _ = self.urls().advertised.set(url);
    }

    /// The URL of the client port of this node.
    #[doc(hidden)]
    pub fn own_url(&self, this: &Member) -> String {
        client_url(self, this)
    }
}

/// The voters, sorted by id.
async fn voters(etcd: &Etcd) -> Result<Vec<NodeId>, Status> {
    let leadership = etcd.handle().leader().await.map_err(stopped)?;
    let voters = leadership.news.map(|news| news.voters);
    Ok(voters.unwrap_or_default())
}

/// The voters, after a leader with a majority has answered. A worker has only its news of them.
async fn current_voters(etcd: &Etcd) -> Result<Vec<NodeId>, Status> {
    // This read needs no login, like the member list.
    let alarms = Change::Alarm(AlarmRequest::default());
    etcd.service().change(alarms).await.map_err(status)?;
    match etcd
        .handle()
        .group()
        .filter(|_| etcd.consistent().has_copy())
    {
        Some(group) => Ok(group.status.voters.into_iter().collect()),
        None => voters(etcd).await,
    }
}

pub(crate) async fn member_list(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let MemberListRequest { linearizable } = decode(request)?;
    let header = etcd.header().await?;
    let voters = match linearizable {
        true => current_voters(etcd).await?,
        false => voters(etcd).await?,
    };
    let mut members = etcd.handle().members().await.map_err(stopped)?;
    members.retain(|member| voters.contains(&member.id));
    let alive = members.iter().filter(|it| it.state == MemberState::Alive);
    let alive: Vec<NodeId> = alive.map(|member| member.id).collect();
    ask_for_urls(etcd, alive.clone(), Vec::new()).await;

    let described = |it: &Member| (it.id, (it.name.to_string(), it.address.to_string()));
    let mut listed: BTreeMap<_, _> = members.iter().map(described).collect();
    if listed.len() < voters.len() {
        // A node that has started after the death of a voter knows it only from the views.
        for viewed in etcd.handle().views().members {
            if voters.contains(&viewed.id) {
                listed
                    .entry(viewed.id)
                    .or_insert((viewed.name, viewed.address));
            }
        }
    }
    let mut urls = etcd.urls().of_voters();
    urls.retain(|id, _| voters.contains(id));
    let members = listed.into_iter().map(|(id, (name, address))| {
        let peer_url = format!("http://{address}");
        // Nothing answers at the peer URL of a dead voter either.
        let stand_in = || (!alive.contains(&id)).then(|| peer_url.clone());
        etcdserverpb::Member {
            id: member_id(id),
            name,
            client_urls: Vec::from_iter(urls.get(&id).cloned().or_else(stand_in)),
            peer_urls: vec![peer_url],
        }
    });
    let response = MemberListResponse {
        header: Some(header),
        members: members.collect(),
    };
    Ok(response.encode_to_vec().into())
}

/// Asks these members for their client URLs, and remembers the answers. If `own` is new to them,
/// they ask back.
async fn ask_for_urls(etcd: &Etcd, members: Vec<NodeId>, own: Vec<u8>) {
    let handle = etcd.handle();
    let asked = handle.query(members, CLIENT_URL_QUERY.into(), own, QUERY_TIME);
    for answer in asked.await.unwrap_or_default() {
        let url = answer.payload.unwrap_or_default();
        etcd.urls().note(answer.from, &url);
    }
}

/// Tells other nodes the URL of this one, and learns those of the voters. Runs until the node stops.
pub(crate) async fn share_client_urls(etcd: &Etcd) {
    let mut queries = etcd.handle().answer_queries(Some(CLIENT_URL_QUERY.into()));
    // Any member can send a query in a voter's name. Only the answer from a manager's address counts.
    let (doubts, mut doubted) = mpsc::channel(DOUBTS_MAX);
    let asking_back = async {
        while let Some(id) = doubted.recv().await {
            let members = etcd.handle().members().await.unwrap_or_default();
            if members
                .iter()
                .any(|it| it.id == id && it.role == Role::Manager)
            {
                ask_for_urls(etcd, vec![id], Vec::new()).await;
            }
        }
    };
    let answering = async {
        while let Some(query) = queries.next().await {
            if etcd.urls().is_news(query.from, &query.payload) {
                // The member list asks all live voters anyway.
                let _ = doubts.try_send(query.from);
            }
            if let Ok(this) = etcd.handle().this().await {
                query.answer(client_url(etcd, &this.member).into());
            }
        }
    };
    tokio::select! {
        () = answering => {}
        () = asking_back => {}
        () = greet_voters(etcd) => {}
    }
}

/// Exchanges URLs with the other voters when this node begins to vote, and with each new leader.
async fn greet_voters(etcd: &Etcd) {
    let (handle, consistent) = (etcd.handle(), etcd.consistent());
    loop {
        consistent.other_leader(None).await;
        consistent.voting().await;
        let leader = consistent.leader(Duration::ZERO).await.ok();
        if let (Ok(this), Some(group)) = (handle.this().await, handle.group()) {
            let voters = group.status.voters;
            etcd.urls().of_voters().retain(|id, _| voters.contains(id));
            let own = client_url(etcd, &this.member);
            ask_for_urls(etcd, voters.into_iter().collect(), own.into()).await;
        }
        consistent.other_leader(leader).await;
    }
}

fn client_url(etcd: &Etcd, this: &Member) -> String {
    if let Some(url) = etcd.urls().advertised.get() {
        return url.clone();
    }
    let port = (etcd.settings().client_port)();
    let scheme = match port.has_tls {
        true => "https",
        false => "http",
    };
    let address = SocketAddr::new(this.address.ip(), port.number);
    format!("{scheme}://{address}")
}
