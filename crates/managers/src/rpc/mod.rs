//! Rpc: the requests that managers send to one another, and their encoding.
//!
//! A request about a cluster contains the id of that cluster. Each connection is bound to the node
//! ids of the caller and the responder. So a manager never gets a request that was meant for an
//! earlier manager at the same address. The caller always knows which manager has sent a response.
//!
//! The requests of the Raft library use other fields of the same messages. See the
//! crate `dui-raft`.

mod wire;

use dui_core::wire::{decode_leader_news, encode_leader_news};
use dui_core::{LeaderNews, NodeId};
use prost::Message as _;

use crate::bootstrap::{Decision, Message, Proposal};
use crate::ids::{ClusterId, ManagerKind};
use crate::state::View;
use crate::state::format::{
    BadRecord, cluster_in, clusters_in, clusters_out, id_in, ids_in, ids_out, members_in, view_in,
    view_out,
};
use crate::status::LogEnd;

/// The maximum number of managers in a proposal.
pub const VOTERS_MAX: usize = 16;

/// A manager's request to another manager.
#[derive(Debug)]
pub enum Request {
    /// A message about a proposal to bootstrap a cluster. The last field says whether the sender
    /// has a data directory. Older versions of dui do not send this field, so it can be `None`.
    Proposal(Proposal, Message, Option<ManagerKind>),
    /// Asks for the manager's [`ManagerStatus`].
    Status,
    /// Asks for all views whose number is higher than the given number.
    Views(ClusterId, u64),
    /// An operation that only the leader can do.
    Operate(ClusterId, Operation),
    /// Asks a leader to confirm that it can reach a majority. The answer is [`Response::Done`]. The
    /// request is named `Backup` because older versions of dui answer it with a backup.
    Backup(ClusterId),
    /// Asks for the predecessors of the given cluster. If a recovery has replaced a lost cluster,
    /// the lost cluster is a predecessor of the new cluster.
    Origins(ClusterId),
    /// Asks for confirmed leader news about the given cluster. A manager that runs an older version
    /// of dui answers with the error `bad_call`.
    News(ClusterId),
}

/// An operator's request to the managers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Let the given manager vote.
    Promote(NodeId),
    /// Do not let the given manager vote any more.
    Demote(NodeId),
    /// Make the given manager the leader.
    Move(NodeId),
    /// Remove the given manager, because it is leaving permanently. After the removal, it neither
    /// votes nor receives records.
    Remove(NodeId),
}

/// The status that a manager reports to other managers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagerStatus {
    /// The number of managers that bootstrap the cluster together (`--expect`), or 0 if
    /// it is not set.
    pub expect: u32,
    /// Whether this manager has neither a cluster nor an accepted bootstrap proposal.
    pub fresh: bool,
    /// The cluster to which this manager belongs. A bootstrap proposal does not count as a cluster.
    pub member: Option<ClusterId>,
    /// Whether this manager has no data directory.
    pub ephemeral: bool,
    /// The managers that this manager considers alive, including itself. At most 64.
    pub sees: Vec<NodeId>,
    /// The end of this manager's log.
    pub log: Option<LogEnd>,
}

/// The views that a manager sends to bring another node up to date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Views {
    /// The next views, without a gap.
    Next(Vec<View>),
    /// Only the newest view, with all members in its field `joined`. A manager sends this variant
    /// if the requesting node has no views, or needs views that are no longer kept.
    Whole(View),
}

impl Views {
    /// Whether there are no new views.
    pub fn is_empty(&self) -> bool {
        matches!(self, Views::Next(views) if views.is_empty())
    }
}

/// A manager's response.
#[derive(Debug)]
pub enum Response {
    /// The request was carried out. The response has no data.
    Done,
    /// The answer to [`Request::Status`].
    Status(ManagerStatus),
    /// The answer to [`Request::Views`].
    Views(Views),
    /// The bytes of a backup file. Older versions of dui answer [`Request::Backup`] with this
    /// variant.
    Backup(Vec<u8>),
    /// The answer to [`Request::Origins`]. The oldest cluster comes first.
    Origins(Vec<ClusterId>),
    /// The answer to [`Request::News`]. It contains `None` if the manager has no confirmed
    /// news of this cluster.
    News(Option<LeaderNews>),
    /// The request was not carried out.
    Refused {
        /// An error code of the API, for programs.
        code: String,
        /// A message for the user: what failed, which value caused the failure, and what to do.
        why: String,
    },
}

/// The bootstrap messages, ordered by their codes on the wire. The first code is 1.
const MESSAGES: [Message; 7] = [
    Message::Propose,
    Message::Accepted,
    Message::Query,
    Message::Pending,
    Message::Veto,
    Message::Decided(Decision::Created),
    Message::Decided(Decision::Abandoned),
];

impl Request {
    /// Encodes the request.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = wire::Request::default();
        let cluster = match self {
            Request::Proposal(proposal, message, kind) => {
                let place = MESSAGES.iter().position(|known| known == message);
                out.proposal = Some(wire::Proposal {
                    voters: Some(wire::ids(proposal.voters())),
                    message: place.map_or(0, |place| place as u32 + 1),
                    disk: kind.map_or(0, |kind| if kind.ephemeral { 2 } else { 1 }),
                });
                Some(proposal.id())
            }
            Request::Status => {
                out.status = true;
                None
            }
            Request::Views(cluster, after) => {
                out.views_after = Some(*after);
                Some(*cluster)
            }
            Request::Operate(cluster, operation) => {
                let (what, manager) = match operation {
                    Operation::Promote(id) => (1, id),
                    Operation::Demote(id) => (2, id),
                    Operation::Move(id) => (3, id),
                    Operation::Remove(id) => (4, id),
                };
                let manager = ids_out([*manager]);
                out.operate = Some(wire::Operate { manager, what });
                Some(*cluster)
            }
            Request::Backup(cluster) => {
                out.backup = true;
                Some(*cluster)
            }
            Request::Origins(cluster) => {
                out.origins = true;
                Some(*cluster)
            }
            Request::News(cluster) => {
                out.news = true;
                Some(*cluster)
            }
        };
        out.cluster = clusters_out(cluster.as_slice());
        out.encode_to_vec()
    }

    /// Decodes a request.
    ///
    /// # Errors
    /// [`BadRecord`], if this version does not know such a request.
    pub fn decode(bytes: &[u8]) -> Result<Self, BadRecord> {
        let request = wire::Request::decode(bytes).map_err(|_| BadRecord("not readable"))?;
        if request.status {
            return Ok(Request::Status);
        }
        let cluster = cluster_in(&request.cluster)?;
        if let Some(message) = &request.proposal {
            return proposal_in(cluster, message);
        }
        if let Some(after) = request.views_after {
            return Ok(Request::Views(cluster, after));
        }
        if let Some(operate) = &request.operate {
            let manager = id_in(&operate.manager)?;
            let operation = match operate.what {
                1 => Operation::Promote(manager),
                2 => Operation::Demote(manager),
                3 => Operation::Move(manager),
                4 => Operation::Remove(manager),
                _ => return Err(BadRecord("an operation that this dui does not know")),
            };
            return Ok(Request::Operate(cluster, operation));
        }
        match () {
            () if request.backup => Ok(Request::Backup(cluster)),
            () if request.origins => Ok(Request::Origins(cluster)),
            () if request.news => Ok(Request::News(cluster)),
            () => Err(BadRecord("a request that this dui does not know")),
        }
    }
}

fn proposal_in(cluster: ClusterId, message: &wire::Proposal) -> Result<Request, BadRecord> {
    let voters = message.voters.as_ref().ok_or(BadRecord("no voters"))?;
    let voters = ids_in(&voters.ids)?;
    if voters.len() > VOTERS_MAX {
        return Err(BadRecord("too many voters"));
    }
    let proposal =
        Proposal::received(cluster, voters).ok_or(BadRecord("no proposal of managers"))?;
    let place = (message.message as usize).wrapping_sub(1);
    let message_kind = MESSAGES
        .get(place)
        .ok_or(BadRecord("a message that this dui does not know"))?;
    let kind = (message.disk != 0).then_some(ManagerKind {
        ephemeral: message.disk == 2,
    });
    Ok(Request::Proposal(proposal, *message_kind, kind))
}

impl Response {
    /// A response that refuses a request.
    pub fn refused(code: &str, why: impl Into<String>) -> Self {
        let (code, why) = (code.into(), why.into());
        Response::Refused { code, why }
    }

    /// Encodes the response.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = wire::Response::default();
        match self {
            Response::Done => out.done = true,
            Response::Status(status) => {
                out.status = Some(wire::Status {
                    expect: status.expect,
                    fresh: status.fresh,
                    member: clusters_out(status.member.as_slice()),
                    sees: Some(wire::ids(&status.sees)),
                    ephemeral: status.ephemeral,
                    log: status.log,
                });
            }
            Response::Views(Views::Next(views)) => {
                out.views = Some(wire::Views {
                    next: views.iter().map(view_out).collect(),
                    whole: None,
                });
            }
            Response::Views(Views::Whole(view)) => {
                out.views = Some(wire::Views {
                    next: Vec::new(),
                    whole: Some(view_out(view)),
                });
            }
            Response::Backup(bytes) => out.backup = Some(bytes.clone()),
            Response::Origins(clusters) => out.origins = Some(clusters_out(clusters)),
            Response::News(news) => {
                out.news = Some(news.as_ref().map_or_else(Vec::new, encode_leader_news));
            }
            Response::Refused { code, why } => {
                let (code, why) = (code.clone(), why.clone());
                out.refused = Some(wire::Refused { code, why });
            }
        }
        out.encode_to_vec()
    }

    /// Decodes a response.
    ///
    /// # Errors
    /// [`BadRecord`], if this version does not know such a response.
    pub fn decode(bytes: &[u8]) -> Result<Self, BadRecord> {
        let answer = wire::Response::decode(bytes).map_err(|_| BadRecord("not readable"))?;
        if let Some(wire::Refused { code, why }) = answer.refused {
            return Ok(Response::Refused { code, why });
        }
        if let Some(status) = &answer.status {
            let member = Some(&status.member).filter(|member| !member.is_empty());
            let sees = status.sees.as_ref().map_or(&[][..], |ids| &ids.ids);
            return Ok(Response::Status(ManagerStatus {
                expect: status.expect,
                fresh: status.fresh,
                member: member.map(|member| cluster_in(member)).transpose()?,
                ephemeral: status.ephemeral,
                sees: ids_in(sees)?,
                log: status.log,
            }));
        }
        if let Some(views) = &answer.views {
            return Ok(Response::Views(match &views.whole {
                Some(whole) => Views::Whole(View {
                    number: whole.number,
                    revision: whole.revision,
                    joined: members_in(whole)?,
                    gone: Vec::new(),
                }),
                None => Views::Next(views.next.iter().map(view_in).collect::<Result<_, _>>()?),
            }));
        }
        if let Some(bytes) = answer.backup {
            return Ok(Response::Backup(bytes));
        }
        if let Some(origins) = &answer.origins {
            return Ok(Response::Origins(clusters_in(origins)?));
        }
        if let Some(bytes) = &answer.news {
            let news = (!bytes.is_empty()).then(|| decode_leader_news(bytes));
            let news = news.transpose();
            let news = news.map_err(|_| BadRecord("impossible news of a leader"))?;
            return Ok(Response::News(news));
        }
        if answer.done {
            return Ok(Response::Done);
        }
        Err(BadRecord("an answer that this dui does not know"))
    }
}

#[cfg(test)]
mod tests;
