//! Standing: what a manager says about itself to a node that has heard of two clusters.
//!
//! Any node may ask. The request and the answer use field 42 of the messages in
//! [`rpc`](crate::rpc), so an older manager refuses the request.

use std::cmp::Ordering;
use std::time::Duration;

use prost::Message;

use crate::fork::Fork;
use crate::ids::ClusterId;
use crate::manager::GroupFacts;
use crate::state::format::{cluster_in, clusters_in, clusters_out};

/// The request: an empty message in field 42.
pub const REQUEST: [u8; 3] = [0xd2, 0x02, 0x00];

/// The part of one manager in its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// The cluster to which the manager belongs.
    pub(crate) member: Option<ClusterId>,
    /// Whether the manager runs the group of that cluster.
    pub(crate) runs: bool,
    /// The predecessors of the cluster, the oldest first.
    pub(crate) origins: Vec<ClusterId>,
    /// The revision of the manager's entries. `None` if it has not told that.
    pub(crate) revision: Option<u64>,
    /// The revision of the latest decision in its log. `None` if it has not told that.
    decision: Option<u64>,
    pub(crate) uptime: Duration,
}

#[derive(Clone, PartialEq, Message)]
struct Answer {
    #[prost(message, optional, tag = "42")]
    standing: Option<Proto>,
}

#[derive(Clone, PartialEq, Message)]
struct Proto {
    #[prost(bytes = "vec", tag = "1")]
    member: Vec<u8>,
    #[prost(bool, tag = "2")]
    runs: bool,
    #[prost(bytes = "vec", tag = "3")]
    origins: Vec<u8>,
    #[prost(uint64, optional, tag = "4")]
    revision: Option<u64>,
    #[prost(uint64, tag = "5")]
    uptime_ms: u64,
    #[prost(uint64, optional, tag = "6")]
    decision: Option<u64>,
}

impl Standing {
    pub(crate) fn new(
        member: Option<ClusterId>,
        group: Option<&GroupFacts>,
        uptime: Duration,
    ) -> Self {
        let group = group.filter(|group| Some(group.cluster) == member);
        let state = group.map(|group| &group.state);
        Self {
            member,
            runs: group.is_some(),
            origins: state.map_or(Vec::new(), |state| state.origins().to_vec()),
            revision: state.map(|state| state.kv().revision().unsigned_abs()),
            decision: state.map(|state| state.revision()),
            uptime,
        }
    }

    /// The standing of an older manager, which can only confirm the news of its cluster.
    pub fn of_older(member: Option<ClusterId>) -> Self {
        Self {
            member,
            runs: member.is_some(),
            ..Self::default()
        }
    }

    pub(crate) fn runs(&self, cluster: ClusterId) -> bool {
        self.runs && self.member == Some(cluster)
    }

    /// Whether the manager runs `cluster`, and has a decision after the one with this revision.
    /// `None` if it runs the cluster, but is too old to tell its decisions.
    pub(crate) fn is_beyond(&self, cluster: ClusterId, revision: u64) -> Option<bool> {
        match self.runs(cluster) {
            true => self.decision.map(|latest| latest > revision),
            false => Some(false),
        }
    }

    /// Encodes the answer.
    pub fn encode(&self) -> Vec<u8> {
        let standing = Some(Proto {
            member: clusters_out(self.member.as_slice()),
            runs: self.runs,
            origins: clusters_out(&self.origins),
            revision: self.revision,
            uptime_ms: self.uptime.as_millis() as u64,
            decision: self.decision,
        });
        Answer { standing }.encode_to_vec()
    }

    /// Decodes an answer. `None` if it is a refusal.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let proto = Answer::decode(bytes).ok()?.standing?;
        Some(Self {
            member: cluster_in(&proto.member).ok(),
            runs: proto.runs,
            origins: clusters_in(&proto.origins).ok()?,
            revision: proto.revision,
            decision: proto.decision,
            uptime: Duration::from_millis(proto.uptime_ms),
        })
    }

    /// Says which of two clusters has the newer data of their latest common ancestor.
    pub(crate) fn compare(&self, other: &Self) -> String {
        let mut line = self.member.iter().chain(self.origins.iter().rev());
        let common = line.find(|id| other.member == Some(**id) || other.origins.contains(id));
        let sides = common.and_then(|id| Some((*id, self.reach(*id)?, other.reach(*id)?)));
        let Some((common, mut newer, mut older)) = sides else {
            return "Their histories cannot be compared".into();
        };
        // An original is newer than a copy of its latest revision, which lacks its leases.
        let order = newer.1.cmp(&older.1);
        if order.then((newer.0 == common).cmp(&(older.0 == common))) == Ordering::Less {
            (newer, older) = (older, newer);
        }
        let ((newer, reached), (older, copied)) = (newer, older);
        let copy = format!("{older} began as a copy of {common} at revision {copied}");
        match order {
            Ordering::Equal => {
                format!(
                    "{copy}. {newer} has no later write of it, so the data of {older} is at least as new"
                )
            }
            _ => format!(
                "{copy}. {newer} has the newer data, up to revision {reached}, but lacks all that \
                 was written to the copy"
            ),
        }
    }

    /// This manager's cluster, and the last revision of `ancestor` that it has.
    fn reach(&self, ancestor: ClusterId) -> Option<(ClusterId, u64)> {
        let member = self.member?;
        let revision = match member == ancestor {
            true => self.revision?,
            false => Fork::from(ancestor, &self.origins, member)?.revision,
        };
        Some((member, revision))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::{Request, Response};

    const ORIGINAL: ClusterId = ClusterId(1);

    fn original(revision: u64) -> Standing {
        Standing {
            revision: Some(revision),
            ..Standing::of_older(Some(ORIGINAL))
        }
    }

    fn copy_at(revision: u64) -> (ClusterId, Standing) {
        let is_restored = true;
        let id = Fork {
            is_restored,
            revision,
        }
        .mark(ClusterId(2));
        let standing = Standing {
            origins: vec![ORIGINAL],
            revision: Some(1 << 40),
            decision: Some(7),
            uptime: Duration::from_secs(3),
            ..Standing::of_older(Some(id))
        };
        (id, standing)
    }

    #[test]
    fn both_sides_name_the_same_cluster_as_the_newer_one() {
        let ((early, of_early), (late, of_late)) = (copy_at(5), copy_at(8));
        for (one, other, said) in [
            (
                &original(6),
                &of_early,
                format!("{ORIGINAL} has the newer data, up to revision 6"),
            ),
            (
                &original(5),
                &of_early,
                format!("the data of {early} is at least as new"),
            ),
            (
                &of_late,
                &of_early,
                format!("{late} has the newer data, up to revision 8"),
            ),
            (
                &Standing::of_older(Some(ORIGINAL)),
                &of_early,
                "cannot be compared".into(),
            ),
            (
                &Standing::of_older(Some(ClusterId(3))),
                &of_early,
                "cannot be compared".into(),
            ),
        ] {
            assert!(one.compare(other).contains(&said), "{}", one.compare(other));
            assert_eq!(one.compare(other), other.compare(one));
        }
    }

    #[test]
    fn an_older_manager_refuses_the_request_and_a_refusal_is_no_standing() {
        let (_, standing) = copy_at(5);
        assert_eq!(Standing::decode(&standing.encode()), Some(standing));
        assert!(Request::decode(&REQUEST).is_err());
        assert_eq!(
            Standing::decode(&Response::refused("bad_call", "").encode()),
            None
        );
    }
}
