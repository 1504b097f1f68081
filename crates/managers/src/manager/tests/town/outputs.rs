//! Outputs: carries out the outputs of the simulated managers.

use std::time::Duration;

use dui_core::NodeId;

use super::super::super::{Done, Input, Lock, Output, Reply, Stage};
use super::departures::PREPARE_MAX;
use super::disks::is_ephemeral;
use super::{Envelope, Mail, Mistake, Town};
use crate::election_timeout::ElectionTimeout;
use crate::rpc::{Request, Response, Views};
use crate::status::FullCopy;

impl Town {
    /// Passes an input to a manager, and carries out its outputs. The process may
    /// crash between two outputs.
    pub(super) fn give(&mut self, id: NodeId, input: Input) {
        let mut next = Some(input);
        while let Some(input) = next.take() {
            if !self.nodes.contains_key(&id) {
                return;
            }
            let (now, facts) = (self.clock(id), self.facts(id));
            let node = self.nodes.get_mut(&id).unwrap();
            node.manager.handle(now, facts, input);
            while next.is_none() {
                let Some(node) = self.nodes.get_mut(&id) else {
                    return;
                };
                let Some(output) = node.manager.poll_output() else {
                    break;
                };
                if !self.calm && self.chance(20_000) == 0 {
                    self.crash(id);
                }
                // `crash` skips some managers, so this manager might not have crashed. If the
                // manager is still running, its output must be carried out.
                if self.nodes.contains_key(&id) {
                    next = self.carry_out(id, output).map(Input::Done);
                }
            }
        }
        while let Some(node) = self.nodes.get_mut(&id)
            && let Some((to, _)) = node.manager.poll_question()
        {
            let (from, mail) = (id, Mail::Question);
            self.mail.push(Envelope { from, to, mail });
        }
    }

    /// Passes an input to a manager later.
    pub(super) fn later(&mut self, id: NodeId, input: Input) {
        self.mail.push(Envelope {
            from: id,
            to: id,
            mail: Mail::Input(input),
        });
    }

    fn carry_out(&mut self, id: NodeId, output: Output) -> Option<Done> {
        let node = self.nodes.get_mut(&id).unwrap();
        match output {
            Output::Write(written) => node.disk.written = written,
            Output::Start { cluster, floor, .. } => {
                self.set_election_timeout(id, floor);
                self.join_group(id, cluster);
                return Some(Done::Started(cluster, Ok(())));
            }
            Output::Restart(floor) => {
                let cluster = node.group.as_ref()?.cluster;
                self.set_election_timeout(id, floor);
                return Some(Done::Started(cluster, Ok(())));
            }
            Output::Configure(voters) => self.configure(id, voters),
            Output::Stop => node.disk.log = node.group.take().or(node.disk.log.take()),
            Output::Remove(cluster) => {
                node.disk.log.take_if(|log| log.cluster == cluster);
            }
            Output::PutAside(_) => {}
            Output::SetCampaigning(campaigns) => node.campaigns = campaigns,
            Output::Campaign(leader) if node.silent.contains(&leader) => {
                self.complain("a voter campaigns without a pre-vote against a silent leader");
            }
            Output::Campaign(leader) => {
                let copy = node.group.as_mut()?;
                let group = self.groups.get_mut(&copy.cluster)?;
                if group.takes(id) {
                    group.leader.take_if(|leads| *leads == leader);
                } else {
                    copy.campaign_in_vain();
                }
            }
            Output::Record(round, term, command) => self.record(id, round, term, &command),
            Output::Step(term, step) => self.step(id, term, &step),
            Output::HandOver(_) => {
                let group = self.groups.get_mut(&node.group.as_ref()?.cluster)?;
                group.leader.take_if(|leads| *leads == id);
            }
            Output::Send(to, request) => self.send(id, to, request),
            Output::AskStatus(to) => self.send(id, to, Request::Status),
            Output::AskViews(cluster, after, voters) => {
                let reported = voters.iter().any(|voter| self.runs(cluster, *voter));
                let state = &self.groups[&cluster].state;
                let views = state.views_after(after).filter(|_| reported);
                self.later(id, Input::Views(cluster, views.map(Views::Next)));
            }
            Output::AskOrigins(other, voters) => {
                let reported = voters.iter().any(|voter| self.runs(other, *voter));
                let origins = self.groups[&other].state.origins().to_vec();
                self.later(id, Input::Origins(other, reported.then_some(origins)));
            }
            Output::PublishLeader(news) | Output::ConfirmLeader(news) => self.confirm(id, news),
            Output::DenyLeader(claim) => node.claims.deny(self.now, claim),
            Output::AskWitnesses(claim, asked) => {
                let (from, to, mail) = (id, id, Mail::Witnesses(claim, asked));
                self.mail.push(Envelope { from, to, mail });
            }
            Output::Views(cluster, views) => {
                let number = match views {
                    Views::Next(views) => views.last().map_or(0, |view| view.number),
                    Views::Whole(view) => view.number,
                };
                node.view = Some((cluster, number));
            }
            Output::TakeLock(lock) => return Some(Done::Lock(lock, Ok(self.lock(id, lock)))),
            Output::ReleaseLock => self.successors.retain(|_, successor| *successor != id),
            Output::ShowMembership(shows_membership) => node.shows_membership = shows_membership,
            Output::ReadAll => {
                let log = node.group.as_ref().or(node.disk.log.as_ref())?;
                let state = self.groups[&log.cluster].state.clone();
                return Some(Done::Read(Ok(Box::new(FullCopy { state, unknown: 0 }))));
            }
            Output::CreateGroup(cluster, state) => {
                self.create_group(id, cluster, *state);
                return Some(Done::GroupCreated(Ok(())));
            }
            Output::Reply(_, Reply::Response(news @ Response::News(_))) => {
                self.response = Some(news)
            }
            Output::Reply(ticket, reply) => {
                let asker = self.open.remove(&ticket);
                if let (Some((asker, _)), Reply::Response(Response::Status(mut status))) =
                    (asker, reply)
                {
                    if self.mistake == Some(Mistake::HidesItsKind) {
                        status.ephemeral = is_ephemeral(asker);
                    }
                    let lost = self.cuts.contains(&(id, asker));
                    let status = Some(status).filter(|_| !lost);
                    self.later(asker, Input::Status(id, status));
                }
            }
            Output::Depart { .. } => {
                if node.manager.stage() == Stage::Leading {
                    self.departures.insert(id, self.now + PREPARE_MAX);
                }
            }
            Output::Prepared => {
                self.departures.insert(id, self.now);
            }
            Output::MarkReset => self.complain("a manager discards its log without an operator"),
            // Only an operator causes these outputs.
            Output::AskLeaders(_)
            | Output::AskForLead
            | Output::Operate(..)
            | Output::BackUp(..) => self.complain("nobody has asked for that"),
        }
        None
    }

    fn send(&mut self, from: NodeId, to: NodeId, request: Request) {
        self.mail.push(Envelope {
            from,
            to,
            mail: Mail::Request(request),
        });
    }

    /// Returns the request as the receiver gets it. With `Mistake::HidesItsKind`, the request no
    /// longer says whether its sender has a data directory.
    pub(super) fn on_the_way(&self, request: Request) -> Request {
        match request {
            Request::Proposal(proposal, message, _)
                if self.mistake == Some(Mistake::HidesItsKind) =>
            {
                Request::Proposal(proposal, message, None)
            }
            request => request,
        }
    }

    fn set_election_timeout(&mut self, id: NodeId, floor: Duration) {
        let floor = match self.mistake {
            Some(Mistake::NeverWaitsLonger) => Duration::ZERO,
            _ => floor,
        };
        let election_timeout = ElectionTimeout::of(self.sync_of(id)).at_least(floor);
        self.nodes.get_mut(&id).unwrap().election_timeout = election_timeout;
    }

    /// Whether the kernel gives this lock to a node.
    fn lock(&mut self, id: NodeId, lock: Lock) -> bool {
        match lock {
            Lock::Bootstrap => {
                let lock_holder = *self.lock_holder.get_or_insert(id);
                let taken = self.nodes.values().any(|node| node.shows_membership);
                lock_holder == id && (!taken || self.mistake == Some(Mistake::IgnoresMembers))
            }
            Lock::Successor(origin) => {
                let successor = self.successors.get(&origin);
                let first = successor.is_none_or(|successor| {
                    *successor == id || !self.nodes.contains_key(successor)
                });
                let compared = self.nodes[&id].manager.compared();
                let mut logs = self.nodes.keys().filter(|id| self.runs(origin, **id));
                let knows_all = logs.all(|id| compared.contains(id))
                    || self.mistake == Some(Mistake::MissesManagers);
                let may = first && knows_all || self.mistake == Some(Mistake::EachContinues);
                if may {
                    self.successors.insert(origin, id);
                }
                may
            }
        }
    }
}
