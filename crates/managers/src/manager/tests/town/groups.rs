//! Groups: the simulated Raft groups. Each group is a single object. It can change
//! only while a majority of its voters is running.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{LeaderNews, NodeId};

use super::super::super::{GroupFacts, Input};
use super::disks::is_ephemeral;
use super::{Envelope, Mail, Town};
use crate::election_timeout::{ElectionTimeout, Elections};
use crate::ids::ClusterId;
use crate::join::tests::raft_status;
use crate::leadership::Round;
use crate::state::{Command, State};
use crate::status::{LogEnd, RaftStatus, StoreMetrics};
use crate::voters::Step;

/// The state on which the majority of a group has agreed.
#[derive(Clone, Default)]
pub(super) struct Group {
    pub(super) state: State,
    pub(super) voters: BTreeSet<NodeId>,
    /// The earlier voters, while a change of the voters is not complete.
    pub(super) former: Option<BTreeSet<NodeId>>,
    pub(super) learners: BTreeSet<NodeId>,
    pub(super) leader: Option<NodeId>,
    pub(super) term: u64,
    /// The number of times that the set of voters has changed.
    pub(super) changes: u64,
}

/// The group, according to the log of one manager.
#[derive(Clone)]
pub(super) struct Copy {
    pub(super) cluster: ClusterId,
    raft: RaftStatus,
    state: Arc<State>,
    /// The term in which this manager leads, as far as it knows.
    leads: Option<u64>,
}

impl Copy {
    /// A manager that is no voter any more starts an election, which nobody answers.
    pub(super) fn campaign_in_vain(&mut self) {
        (self.raft.term, self.raft.leader) = (self.raft.term + 1, None);
    }

    fn has_members_of(&self, other: &Copy) -> bool {
        let (term, leader) = (other.raft.term, other.raft.leader);
        other.raft
            == RaftStatus {
                term,
                leader,
                ..self.raft.clone()
            }
    }
}

impl Town {
    pub(super) fn runs(&self, cluster: ClusterId, id: NodeId) -> bool {
        self.runs_what(id) == Some(cluster)
    }

    pub(super) fn runs_what(&self, id: NodeId) -> Option<ClusterId> {
        let group = self.nodes.get(&id).and_then(|node| node.group.as_ref());
        group.map(|group| group.cluster)
    }

    /// Whether a majority of the voters runs the group. If there is a leader, only voters
    /// that can reach the leader are counted.
    pub(super) fn works(&self, cluster: ClusterId) -> bool {
        let group = &self.groups[&cluster];
        let reached = |id: &&NodeId| {
            let leader = group.leader;
            let cut = leader.is_some_and(|leader| self.cuts.contains(&(leader, **id)));
            self.runs(cluster, **id) && !cut
        };
        let decides =
            |voters: &BTreeSet<NodeId>| voters.iter().filter(reached).count() > voters.len() / 2;
        decides(&group.voters) && group.former.as_ref().is_none_or(decides)
    }

    // --- what a manager sees ---

    pub(super) fn group_facts(&mut self, id: NodeId) -> Option<GroupFacts> {
        // Add a random number of uncommitted records to the log. So the logs can change
        // while the managers compare them.
        let grown = if self.loopback {
            self.chance(3) as u64
        } else {
            0
        };
        let copy = self.nodes[&id].group.clone()?;
        let group = self.groups.get(&copy.cluster);
        let leads = copy.leads.is_some();
        let really = group.filter(|group| {
            group.leader == Some(id) && copy.leads == Some(group.term) && self.works(copy.cluster)
        });
        // The current leader sees the newest state of the group. Every other manager, including a
        // replaced leader, sees only its own copy.
        let (mut raft, state) = match really {
            Some(group) => (group.raft(), Arc::new(group.state.clone())),
            None => (copy.raft, copy.state),
        };
        // A former voter gets no messages, so it keeps the last leader that it has heard.
        if let Some(group) = group.filter(|group| group.takes(id)) {
            let led = self.works(copy.cluster);
            let leader = group
                .leader
                .filter(|leader| led && *leader != id && !self.cuts.contains(&(*leader, id)));
            raft.term = group.term;
            raft.leader = if leads { Some(id) } else { leader };
            let kept = &mut self.nodes.get_mut(&id)?.group.as_mut()?.raft;
            (kept.term, kept.leader) = (raft.term, raft.leader);
        }
        if let Some(term) = copy.leads {
            let everybody = raft.voters.union(&raft.learners);
            let running = everybody.filter(|id| self.runs(copy.cluster, **id));
            raft.matched = running.map(|id| (*id, 1)).collect();
            (raft.leads, raft.term, raft.last) = (true, term, 1);
            raft.quorum_heard = Some(Duration::ZERO);
        }
        let election = state.election();
        let news = election.map(|election| LeaderNews {
            cluster_id: copy.cluster.0,
            revision: state.revision(),
            leader: election.leader,
            term: election.term,
            elected_at: election.revision,
            view: state.view(),
            voters: raft.voters.iter().copied().collect(),
            ephemeral: raft.voters.iter().all(|id| is_ephemeral(*id)),
        });
        Some(GroupFacts {
            cluster: copy.cluster,
            log: LogEnd {
                term: 1,
                index: raft.applied * 4 + grown + if self.loopback { 0 } else { state.revision() },
            },
            elections: self.elections(copy.cluster, id),
            store: StoreMetrics::default(),
            raft,
            state,
            news,
        })
    }

    fn elections(&self, cluster: ClusterId, id: NodeId) -> Elections {
        let ms =
            |election_timeout: ElectionTimeout| Duration::from_millis(election_timeout.min_ms());
        let voters = self.groups.get(&cluster).map(|group| group.voters.iter());
        let others = voters
            .into_iter()
            .flatten()
            .filter(|other| self.runs(cluster, **other) && !self.cuts.contains(&(id, **other)));
        let reported = others.map(|other| self.nodes[other].election_timeout).max();
        Elections {
            timeout: ms(self.nodes[&id].election_timeout),
            reported: reported.map_or(Duration::ZERO, ms),
            outpaced: false,
            needed: ms(ElectionTimeout::of(self.sync_of(id))),
        }
    }

    // --- taking part ---

    /// Starts a group on a manager, with the data that is on the manager's disk.
    pub(super) fn join_group(&mut self, id: NodeId, cluster: ClusterId) {
        let node = self.nodes.get_mut(&id).unwrap();
        let log = node.disk.log.take().filter(|log| log.cluster == cluster);
        node.group = Some(Copy {
            leads: None,
            ..log.unwrap_or_else(|| Copy {
                cluster,
                // An empty log contains no voters.
                raft: RaftStatus {
                    configs: Vec::new(),
                    ..raft_status(&BTreeSet::new())
                },
                state: Arc::default(),
                leads: None,
            })
        });
        node.campaigns = true;
    }

    /// Sets the first voters of a group. They are the same on each manager.
    pub(super) fn configure(&mut self, id: NodeId, voters: Vec<NodeId>) {
        let Some(copy) = &mut self.nodes.get_mut(&id).unwrap().group else {
            return;
        };
        let first = Group {
            voters: voters.into_iter().collect(),
            ..Group::default()
        };
        if copy.raft.voters.is_empty() {
            copy.raft = first.raft();
        }
        self.groups.entry(copy.cluster).or_insert(first);
    }

    /// Creates a group whose only voter is the manager `id`.
    pub(super) fn create_group(&mut self, id: NodeId, cluster: ClusterId, state: State) {
        self.tell(format!("{} continues as {cluster}", id.0));
        let group = Group {
            state,
            voters: BTreeSet::from([id]),
            ..Group::default()
        };
        let copy = group.copy(cluster);
        self.groups.insert(cluster, group);
        self.nodes.get_mut(&id).unwrap().disk.log = Some(copy);
    }

    // --- elections ---

    pub(super) fn elect(&mut self, cluster: ClusterId) {
        let group = &self.groups[&cluster];
        let voters = group.voters.iter().copied();
        let able: Vec<NodeId> = voters.filter(|id| self.runs(cluster, *id)).collect();
        let leads = group.leader.filter(|id| able.contains(id));
        if leads.is_some() && self.works(cluster) {
            return;
        }
        let campaigns = |id: &NodeId| self.nodes[id].campaigns;
        let able: Vec<NodeId> = able.into_iter().filter(campaigns).collect();
        let next = self.pick(&able).filter(|_| self.random.is_multiple_of(3));
        self.groups.get_mut(&cluster).unwrap().leader = next;
        let elected = next.filter(|next| self.works(cluster) && self.outwaits(cluster, *next));
        let group = self.groups.get_mut(&cluster).unwrap();
        group.leader = elected;
        if let Some(next) = elected {
            group.term += 1;
            let term = group.term;
            let node = self.nodes.get_mut(&next).unwrap();
            if let Some(group) = &mut node.group {
                group.leads = Some(term);
            }
            self.give(next, Input::Group);
        }
    }

    /// Copies the state of the group to the managers that run the group. While faults
    /// happen, some managers are skipped, and get the state in a later step. So a replaced
    /// leader may believe for a while that it still leads.
    pub(super) fn catch_up(&mut self, cluster: ClusterId) {
        for id in self.ids() {
            if !self.runs(cluster, id) || (!self.calm && self.chance(2) == 0) {
                continue;
            }
            let Some(group) = self.groups.get(&cluster) else {
                return;
            };
            let cut = group
                .leader
                .is_some_and(|leader| self.cuts.contains(&(leader, id)));
            let known = group.takes(id) && !cut && self.works(cluster) && !self.is_starved(id);
            let copy = group.copy(cluster);
            let still = group.leader == Some(id);
            let Some(group) = &mut self.nodes.get_mut(&id).unwrap().group else {
                continue;
            };
            let leads = group.leads.filter(|_| still);
            let deposed = group.leads.is_some() && leads.is_none();
            let news = known && (group.state != copy.state || !group.has_members_of(&copy));
            group.leads = leads;
            if news {
                (group.raft, group.state) = (copy.raft, copy.state);
            }
            // As in a real node, the manager also learns that its group has lost its leader.
            let raft = self.group_facts(id).map(|facts| facts.raft);
            let changed = raft.is_some_and(|raft| self.nodes[&id].manager.must_handle(&raft));
            if deposed || news || changed {
                self.give(id, Input::Group);
            }
            if news {
                self.give(id, Input::Agreed);
            }
        }
    }

    /// Puts an agreed record into the logs of a majority. The other managers may
    /// get it later.
    pub(super) fn spread(&mut self, cluster: ClusterId, leader: NodeId) {
        let group = self.groups.get_mut(&cluster).unwrap();
        group.changes += 1;
        let copy = group.copy(cluster);
        let voters: Vec<NodeId> = group.voters.iter().copied().collect();
        let late = self.pick(&voters).filter(|id| *id != leader);
        let running = voters.iter().filter(|id| self.runs(cluster, **id)).count();
        let late = late.filter(|_| running > voters.len() / 2 + 1);
        for id in voters.into_iter().filter(|id| Some(*id) != late) {
            if self.runs(cluster, id)
                && let Some(group) = &mut self.nodes.get_mut(&id).unwrap().group
            {
                (group.raft, group.state) = (copy.raft.clone(), copy.state.clone());
            }
        }
    }

    // --- what a leader does ---

    /// Decides the outcome of a round of the leader `id`. Returns the cluster, whether the round
    /// takes effect, and whether the leader learns of the success. The two booleans can differ,
    /// because the leader may be replaced during the round.
    fn round(&mut self, id: NodeId, term: u64) -> Option<(ClusterId, bool, bool)> {
        let cluster = self.runs_what(id)?;
        let group = self.groups.get(&cluster)?;
        let leads = group.leader == Some(id) && group.term == term && self.works(cluster);
        let unsure = !self.calm && self.chance(10) == 0;
        let done = leads && (!unsure || self.chance(2) == 0);
        Some((cluster, done, leads && !unsure))
    }

    fn report(&mut self, id: NodeId, round: Round, term: u64, worked: bool) {
        self.mail.push(Envelope {
            from: id,
            to: id,
            mail: Mail::Input(Input::Round {
                round,
                term,
                worked,
            }),
        });
    }

    pub(super) fn record(&mut self, id: NodeId, round: Round, term: u64, command: &Command) {
        let Some((cluster, done, worked)) = self.round(id, term) else {
            return self.report(id, round, term, false);
        };
        if done {
            let group = self.groups.get_mut(&cluster).unwrap();
            let before = group.state.election();
            group.state.apply(command);
            let election = group.state.election().filter(|now| Some(*now) != before);
            if let Some(election) = election {
                let token = election.revision;
                self.tell(format!("{} leads {cluster} by {token}", id.0));
                if self.is_chosen(cluster) && token <= std::mem::replace(&mut self.token, token) {
                    self.complain("a token has gone back");
                }
            }
        }
        self.report(id, round, term, worked);
    }

    pub(super) fn step(&mut self, id: NodeId, term: u64, step: &Step) {
        let Some((cluster, done, worked)) = self.round(id, term) else {
            return self.report(id, Round::Step, term, false);
        };
        if done {
            self.tell(format!("{} takes {step:?}", id.0));
            let group = self.groups.get_mut(&cluster).unwrap();
            match step {
                Step::Rest => {}
                Step::AddLearners(learners) => {
                    group.learners.extend(learners.keys());
                    for learner in learners.keys() {
                        self.mail.push(Envelope {
                            from: *learner,
                            to: *learner,
                            mail: Mail::Input(Input::Wanted(cluster)),
                        });
                    }
                }
                Step::SetVoters(voters) => {
                    group.learners.retain(|id| !voters.contains(id));
                    let former = std::mem::replace(&mut group.voters, voters.clone());
                    // A change of the voters needs two log records. If the leader is told that the
                    // round failed, the simulation commits only the first record.
                    group.former = Some(former).filter(|_| !worked);
                    group.state.note_voters();
                    self.spread(cluster, id);
                }
                Step::RemoveLearners(learners) => {
                    group.learners.retain(|id| !learners.contains(id))
                }
                Step::FinishChange => group.former = None,
            }
        }
        self.report(id, Round::Step, term, worked);
    }
}

impl Group {
    pub(super) fn raft(&self) -> RaftStatus {
        let mut raft = raft_status(&self.voters);
        if let Some(former) = &self.former {
            raft.voters.extend(former);
            raft.configs.insert(0, former.clone());
        }
        raft.learners.clone_from(&self.learners);
        raft.applied = self.changes;
        let everybody = raft.voters.union(&raft.learners).copied();
        raft.ephemeral = everybody.filter(|id| is_ephemeral(*id)).collect();
        raft
    }

    fn copy(&self, cluster: ClusterId) -> Copy {
        Copy {
            cluster,
            raft: self.raft(),
            state: Arc::new(self.state.clone()),
            leads: None,
        }
    }

    pub(super) fn takes(&self, id: NodeId) -> bool {
        let former = self.former.as_ref();
        let votes = self.voters.contains(&id) || former.is_some_and(|former| former.contains(&id));
        votes || self.learners.contains(&id)
    }
}
