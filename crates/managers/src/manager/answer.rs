//! Answer: handles requests from other managers. A manager can also forward a request from an
//! operator.

use dui_core::NodeId;

use super::{Manager, Output, Reply, Ticket};
use crate::ids::ClusterId;
use crate::join::is_manager_here;
use crate::rpc::{ManagerStatus, Operation, Request, Response};

/// An error code of the API, and a human-readable reason.
type Refusal = (&'static str, String);

impl Manager {
    /// Handles a request from another manager, or from this node itself.
    pub(super) fn handle_request(&mut self, from: NodeId, request: Request, ticket: Ticket) {
        let answer = match request {
            Request::Proposal(proposal, message, kind) => {
                let observed = &self.facts.observed;
                let judged = self.join.judge(&proposal, message, kind, observed);
                if let Some(reachable) = judged.filter(|_| !self.leaving.departing) {
                    let outputs = self.bootstrap.handle(from, &proposal, message, reachable);
                    self.carry_out(outputs);
                }
                Response::Done
            }
            Request::Status => Response::Status(self.status()),
            Request::Views(cluster, after) => self.views_after(cluster, after),
            Request::Operate(cluster, operation) => {
                return self.operate(cluster, operation, ticket);
            }
            Request::Backup(cluster) if self.group_of(cluster).is_some() => {
                return self.push(Output::BackUp(cluster, ticket));
            }
            Request::Origins(cluster) if self.group_of(cluster).is_some() => {
                let group = self.facts.group.iter();
                let origins = group.flat_map(|group| group.state.origins());
                Response::Origins(origins.copied().collect())
            }
            Request::Backup(cluster) | Request::Origins(cluster) => Response::refused(
                "other_cluster",
                format!("this manager has no part in cluster {cluster}"),
            ),
            Request::News(_) if self.yields() => Response::News(None),
            Request::News(cluster) => Response::News(self.confirmed_news(cluster)),
        };
        self.push(Output::Reply(ticket, Reply::Response(answer)));
    }

    pub(super) fn status(&self) -> ManagerStatus {
        let group = self.facts.own_group(self.group.written);
        let (observed, departing) = (&self.facts.observed, self.hides_cluster());
        let status = self
            .join
            .status(&self.bootstrap, group, observed, departing);
        // If a manager has lost the in-memory log of its Raft group, it can never take part
        // in the group again. So it must no longer report that it belongs to the cluster.
        let unusable = &self.group.unusable;
        let member = status.member.filter(|cluster| !unusable.contains(cluster));
        ManagerStatus { member, ..status }
    }

    /// Handles an operator's request, which only the leader can carry out.
    fn operate(&mut self, cluster: ClusterId, operation: Operation, ticket: Ticket) {
        if let Err((code, why)) = self.allows(cluster, operation) {
            let refused = Reply::Response(Response::refused(code, why));
            return self.push(Output::Reply(ticket, refused));
        }
        if let (Operation::Remove(id), Some(leadership)) = (operation, &mut self.leadership) {
            leadership.handle_removed(id);
            self.lead();
        }
        self.push(Output::Operate(operation, ticket));
    }

    /// Checks that this leader can carry out the operation now.
    fn allows(&self, cluster: ClusterId, operation: Operation) -> Result<(), Refusal> {
        let (Some(group), Some(_)) = (&self.facts.group, &self.leadership) else {
            let why = "this manager does not lead";
            return Err(("not_leader", why.into()));
        };
        if group.cluster != cluster {
            let why = format!("this manager leads cluster {}", group.cluster);
            return Err(("other_cluster", why));
        }
        let raft = &group.raft;
        let (Operation::Promote(id)
        | Operation::Demote(id)
        | Operation::Move(id)
        | Operation::Remove(id)) = operation;
        let named = self.facts.observed.member(id);
        let name = named.map_or_else(|| id.to_string(), |member| member.name.to_string());
        let here = named.is_some_and(is_manager_here);
        let votes = raft.voters.contains(&id);
        match operation {
            Operation::Promote(_) | Operation::Move(_) if !here => Err((
                "not_a_manager",
                format!("{name} is no manager that is alive"),
            )),
            Operation::Demote(_) if !here && !votes => Err((
                "not_a_manager",
                format!("{name} is no manager: only managers can be demoted"),
            )),
            Operation::Demote(_) if votes && raft.voters.len() == 1 => Err((
                "no_quorum",
                format!("{name} is the only voter: start two more managers first"),
            )),
            Operation::Move(_) if !votes => Err((
                "not_a_voter",
                format!(
                    "{name} stands by, and only voters may lead: \"dui managers\" shows the \
                     voters"
                ),
            )),
            _ => Ok(()),
        }
    }
}
