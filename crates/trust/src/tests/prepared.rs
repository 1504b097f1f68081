//! Prepared: three managers with common secrets start in any order, crash, are cut off and lose their
//! disks, while the key changes.
//!
//! The founding is a model of the rule that the checker in `dui-managers` proves: as many managers as
//! they expect, none of which has a cluster, make one as soon as they understand each other.

use dui_kv::roster::{Edit, Host, Standing};
use dui_sim::Place;

use super::cluster::{CLIENT_PORT, Cluster, DNS_NAME, NAMES, Stage, WORKERS, issuer, secrets};
use super::shell::PUBLIC_KEY;
use crate::bugs::{Bug, PLANTED};
use crate::host::HostFile;

const MANAGERS: usize = 3;

impl Cluster {
    /// `dui init --secrets FILE --join NAME`.
    pub(super) fn start_prepared(&mut self, place: Place) {
        if self.hosts[place].file.is_none() {
            let mut file = HostFile::new(self.dice.entropy(), Vec::new(), [0; 16]);
            let said = Host {
                invitation: Host::PREPARED.into(),
                ..self.said(place)
            };
            let wall_ms = self.now(place).wall_ms;
            file.found(
                &issuer(secrets()),
                Standing::default(),
                said,
                PUBLIC_KEY.into(),
                wall_ms,
            )
            .unwrap();
            file.remember(&[], &[DNS_NAME.into()], CLIENT_PORT);
            self.hosts[place].file = Some(file.to_bytes());
        }
        self.start(place, None);
        self.contact(
            place,
            "dns",
            (0..MANAGERS).map(|it| self.address(it)).collect(),
        );
    }

    /// `members` says which managers have the files of a cluster.
    fn found(&mut self, members: &mut [bool; MANAGERS]) {
        for place in 0..MANAGERS {
            members[place] |= self.node(place).is_some_and(|it| it.copy.is_some());
            let expected = |at: Place| {
                self.node(at)?
                    .renewer
                    .file()
                    .founders(MANAGERS as u32)
                    .filter(|_| !members[at])
            };
            let fresh =
                (0..MANAGERS).filter(|it| expected(*it).is_some() && self.understands(place, *it));
            let fresh = Vec::from_iter(fresh);
            if expected(place).is_some_and(|it| fresh.len() >= it as usize) {
                if !self.voters.is_empty() {
                    self.complain(place, "founds a second cluster");
                }
                fresh.iter().for_each(|it| members[*it] = true);
                self.voters.extend(fresh);
            }
        }
    }

    pub(super) fn is_in(&self, place: Place) -> bool {
        self.leader()
            .is_some_and(|leader| self.understands(place, leader))
            && self
                .stored_file(place)
                .is_some_and(|it| self.roster.standing(&it.id()).is_some())
    }

    fn is_whole(&self) -> bool {
        (0..MANAGERS).chain([WORKERS]).all(|it| self.is_in(it))
    }
}

fn run(seed: u64) -> Result<(), String> {
    let (mut cluster, mut members) = (Cluster::new(seed), [false; MANAGERS]);
    cluster.voters.clear();
    cluster.join(WORKERS, secrets().first_invitation(), 0, true);
    for tick in 0..1_600 {
        let (place, is_calm) = (cluster.dice.below(MANAGERS as u64) as Place, tick >= 400);
        cluster.loss = if is_calm { 0 } else { seed % 3 * 30 };
        let is_off = matches!(cluster.hosts[place].stage, Stage::Off);
        match cluster.dice.below(if is_calm { 14 } else { 100 }) {
            0..10 if is_off => cluster.start_prepared(place),
            10..14 => _ = cluster.town.heal(),
            14 => _ = cluster.town.partition(&[NAMES[place]]),
            15 if !is_off => cluster.kill(place),
            16 => _ = cluster.commit(&Edit::Rotate(true)),
            17 if !is_off && (members == [true; MANAGERS] || !members[place]) => {
                cluster.kill(place);
                cluster.town.world.renew(place);
                let host = &mut cluster.hosts[place];
                (host.file, host.token_list, members[place]) = (None, None, false);
            }
            _ => {}
        }
        cluster.tick();
        cluster.found(&mut members);
        let given = cluster.stored_file(WORKERS).and_then(|it| it.credentials);
        if given.is_some_and(|it| it.keys.contains(&secrets().cluster_keys(0)[0])) {
            cluster.complain(WORKERS, "has the key of a manager without a disk");
        }
        if cluster.complaint.is_some() || is_calm && cluster.is_whole() {
            return cluster.complaint.map_or(Ok(()), Err);
        }
    }
    Err("a host is locked out".into())
}

#[test]
fn managers_with_common_secrets_make_one_cluster_which_all_join() {
    let failed = super::seeds().filter_map(|seed| Some((seed, run(seed).err()?)));
    assert_eq!(Vec::from_iter(failed.take(10)), []);
}

#[test]
fn a_second_cluster_and_a_manager_outside_are_noticed() {
    for (bug, complaint) in [
        (Bug::FoundsAlone, "a second cluster"),
        (Bug::KeepsFirstKey, "locked out"),
        (Bug::AdmitsEarly, "locked out"),
        (Bug::SharesFirstKey, "has the key of a manager"),
    ] {
        PLANTED.set(Some(bug));
        assert!(
            (0..400).any(|seed| run(seed).is_err_and(|it| it.contains(complaint))),
            "{bug:?}"
        );
    }
}
