//! Act: applies one fault of a chaos plan to the simulated world.
//!
//! Some faults are impossible in the current state. Example: a restart when no
//! node is dead. Such a fault does nothing. So every plan can run in any state
//! of the hosts.

use std::net::SocketAddr;
use std::time::Duration;

use dui_core::wire::{Body, Packet, Rumor, RumorId};
use dui_core::{LeaderNews, MessageCounter, NodeId, RunId};

use super::Fault;
use super::stage::{Relief, Stage};
use crate::check::{LIAR, Violation};
use crate::host::{Pause, Place};

impl Stage {
    #[expect(clippy::too_many_lines, reason = "one line or a few for each fault")]
    pub(super) fn befall(&mut self, fault: &Fault) -> Result<(), Violation> {
        self.world.note("fault", fault);
        if !matches!(
            fault,
            Fault::Publish(..)
                | Fault::Lead(..)
                | Fault::Lie(..)
                | Fault::LieOfEnd(..)
                | Fault::Rest(_)
        ) {
            self.truth.calm_since = None;
        }
        match *fault {
            Fault::Kill(one) => {
                if let Some(place) = self.expendable(one) {
                    self.world.kill(place);
                }
            }
            Fault::Vanish(one) => {
                if let Some(place) = self.expendable(one) {
                    self.world.vanish(place);
                }
            }
            Fault::Leave(one) => {
                // Skip a stopped process, because it would not notice SIGTERM.
                if let Some(place) = self.expendable(one)
                    && self.world.host(place).runs()
                {
                    self.world.leave(place);
                }
            }
            Fault::Restart(one) => {
                if let Some(place) = self.dead(one) {
                    self.start(place);
                }
            }
            Fault::RestartElsewhere(one) => {
                if let Some(place) = self.dead(one).filter(|place| self.may_move(*place)) {
                    let address = self.world.free_address();
                    self.world.move_to(place, address);
                    self.start(place);
                }
            }
            Fault::Replace(one) => {
                if let Some(place) = self.dead(one) {
                    self.world.renew(place);
                    self.start(place);
                }
            }
            Fault::Swap(one, other) => self.swap(one, other),
            Fault::TakeOver(one, other) => self.take_over(one, other),
            Fault::Move(one) => {
                let place = self.any(one);
                if self.may_move(place) && self.world.host(place).runs() {
                    let address = self.world.free_address();
                    self.relocate(place, address);
                }
            }
            Fault::Exchange(one, other) => self.exchange(one, other),
            Fault::Stop(one, span) => self.pause(one, Pause::Stopped, span),
            Fault::Sleep(one, span) => self.pause(one, Pause::Asleep, span),
            Fault::Slow(one, cost, span) => {
                let place = self.any(one);
                self.world.host_mut(place).cost = cost;
                self.relieve(span, Relief::Quicken(place));
            }
            Fault::CutOneWay(one, other) => self.cut(one, other),
            Fault::Cut(one, other) => {
                self.cut(one, other);
                self.cut(other, one);
            }
            Fault::BlockUdpOut(one) => {
                let place = self.any(one);
                self.world.network.nic_mut(place).udp_out_cut = true;
            }
            Fault::BlockUdpIn(one) => {
                let place = self.any(one);
                self.world.network.nic_mut(place).udp_in_cut = true;
            }
            Fault::Partition(bits) => {
                for place in 0..self.world.hosts().len() {
                    let group = bits >> (2 * (place % 64)) & 3;
                    self.world.network.nic_mut(place).group = group as u32;
                }
            }
            Fault::Join => {
                for place in 0..self.world.hosts().len() {
                    self.world.network.nic_mut(place).group = 0;
                }
            }
            Fault::Lose(ppm) => self.world.network.loss_ppm = ppm,
            Fault::LoseAt(one, inward_ppm, out_ppm) => {
                let place = self.any(one);
                let nic = self.world.network.nic_mut(place);
                (nic.loss_in_ppm, nic.loss_out_ppm) = (inward_ppm, out_ppm);
            }
            Fault::Duplicate(ppm) => self.world.network.duplication_ppm = ppm,
            Fault::Reorder(ppm) => self.world.network.reorder_ppm = ppm,
            Fault::Narrow(one, bytes) => {
                let to = self.any(one);
                for from in 0..self.world.hosts().len() {
                    self.world.network.link_mut(from, to).packet_bytes_max = Some(bytes);
                }
            }
            Fault::Delay(one, delay) => {
                let place = self.any(one);
                self.world.network.nic_mut(place).delay = delay;
            }
            Fault::ClockAhead(one, ahead_ms) => {
                let place = self.any(one);
                let ahead_ms = ahead_ms + (self.hours * 3_600_000) as i64;
                self.world.host_mut(place).clock.set_ahead(ahead_ms);
            }
            Fault::Drift(one, ppm) => {
                let place = self.any(one);
                self.world.set_drift(place, ppm);
            }
            Fault::HoursPass(hours) => {
                self.hours += hours;
                for place in 0..self.world.hosts().len() {
                    let clock = &mut self.world.host_mut(place).clock;
                    clock.set_ahead(clock.ahead_ms() + (hours * 3_600_000) as i64);
                }
            }
            Fault::Readdress(one) => {
                let (place, address) = (self.any(one), self.world.free_address());
                self.world.readdress(place, address);
            }
            Fault::DiskFull(one) => {
                let place = self.any(one);
                self.world.host_mut(place).disk.full = true;
            }
            Fault::DiskFree(one) => {
                let place = self.any(one);
                self.world.host_mut(place).disk.full = false;
            }
            Fault::Publish(one, bytes) => {
                let place = self.any(one);
                self.publish(place, bytes);
            }
            Fault::Lead(one, before) => {
                let place = self.any(one);
                self.lead(place, before);
            }
            Fault::Lie(one, other, what) => {
                self.lied += 1;
                let (to, body) = (self.any(one), Body::Leader(lie(what)));
                self.forge(to, other, |packet, id| {
                    packet.rumors.push(Rumor { id, body });
                });
            }
            Fault::LieOfEnd(one, other) => {
                let to = self.any(one);
                let victim = self.world.host(to).id;
                self.forge(to, other, |packet, _| {
                    packet.meeting.forgotten = Some(victim)
                });
            }
            Fault::Forget(one, other) => {
                let (by, whom) = (self.any(one), self.any(other));
                let id = self.world.host(whom).id;
                let may_go =
                    self.expendable(other) == Some(whom) || self.world.host(whom).peer().is_none();
                if may_go && self.world.host(by).runs() {
                    // Ignore the result: if the call fails, it changes nothing.
                    let _ = self.world.with(by, |peer, now| peer.forget(now, id, true));
                }
            }
            Fault::Rest(span) => {
                self.heal();
                self.run(span)?;
            }
        }
        self.listen()
    }

    fn swap(&mut self, one: u64, other: u64) {
        let (a, b) = (self.any(one), self.any(other));
        if a == b || !self.may_move(a) || !self.may_move(b) {
            return;
        }
        let (here, there) = (self.world.host(a).address, self.world.host(b).address);
        for place in [a, b] {
            self.world.kill(place);
        }
        self.world.move_to(a, there);
        self.world.move_to(b, here);
        for place in [a, b] {
            self.start(place);
        }
    }

    fn exchange(&mut self, one: u64, other: u64) {
        let (a, b) = (self.any(one), self.any(other));
        let may = |place| self.may_move(place) && self.world.host(place).runs();
        if a != b && may(a) && may(b) {
            let (here, there) = (self.world.host(a).address, self.world.host(b).address);
            self.relocate(a, there);
            self.relocate(b, here);
        }
    }

    fn relocate(&mut self, place: Place, address: SocketAddr) {
        self.truth.moved.insert(place, self.world.now());
        self.world.move_to(place, address);
    }

    fn take_over(&mut self, one: u64, other: u64) {
        let (a, b) = (self.any(one), self.any(other));
        if a == b || !self.may_move(a) || !self.may_move(b) {
            return;
        }
        let (here, elsewhere) = (self.world.host(a).address, self.world.free_address());
        for place in [a, b] {
            self.world.kill(place);
        }
        self.world.move_to(a, elsewhere);
        self.world.move_to(b, here);
        for place in [b, a] {
            self.start(place);
        }
    }

    fn pause(&mut self, one: u64, how: Pause, span: Duration) {
        let place = self.any(one);
        let host = self.world.host(place);
        if host.pause() == Some(Pause::No) {
            let relief = Relief::GoOn(place, host.life(), self.world.now());
            self.world.pause(place, how);
            self.relieve(span, relief);
        }
    }

    fn cut(&mut self, one: u64, other: u64) {
        let (from, to) = (self.any(one), self.any(other));
        if from != to {
            self.world.network.link_mut(from, to).cut = true;
        }
    }

    pub(super) fn publish(&mut self, place: Place, bytes: usize) {
        if !self.world.host(place).runs() {
            return;
        }
        self.published += 1;
        let mut payload = vec![0; bytes.max(8)];
        payload[..8].copy_from_slice(&self.published.to_le_bytes());
        let name = format!("event-{}", self.published);
        // Ignore the result. A node that is leaving refuses to publish, and in that case this fault
        // has no effect.
        let _ = self.world.with(place, |peer, now| {
            peer.publish(now, &name, &payload).is_ok()
        });
    }

    fn lead(&mut self, place: Place, before: u64) {
        if !self.world.host(place).runs() {
            return;
        }
        self.revision += u64::from(before == 0);
        let revision = self.revision.saturating_sub(before);
        // The number of voters varies with the revision. Two announcements with the same revision
        // always list the same voters.
        let voters = (0..=u128::from(revision % 16)).map(NodeId).collect();
        let news = LeaderNews {
            cluster_id: 1,
            revision,
            leader: NodeId(u128::from(revision)),
            term: revision / 2,
            elected_at: revision / 2 * 2,
            view: revision,
            voters,
            ephemeral: false,
        };
        self.world
            .with(place, |peer, now| peer.tell_leader(now, news));
    }

    /// Injects a forged packet that seems to come from host `by`. Does nothing
    /// if packets are encrypted.
    fn forge(&mut self, to: Place, by: u64, put: impl FnOnce(&mut Packet, RumorId)) {
        let by = self.any(by);
        let (victim, liar) = (self.world.host(to), self.world.host(by));
        if self.plan.keyed || to == by || victim.cluster != liar.cluster || !victim.runs() {
            return;
        }
        let mut packet = Packet::new(liar.id);
        let id = RumorId {
            origin: liar.id,
            run: RunId(LIAR.0),
            counter: MessageCounter(self.lied),
        };
        put(&mut packet, id);
        let mut bytes = vec![dui_core::seal::VERSION, 0, 0, 0, 0];
        let cluster = liar.cluster.parse().expect("a cluster name");
        bytes.extend(packet.encode(&cluster));
        let from = liar.address;
        self.world.inject(to, from, &bytes);
    }

    // --- hosts ---

    fn any(&self, number: u64) -> Place {
        (number % self.world.hosts().len() as u64) as Place
    }

    /// Selects a running node to remove. Returns `None` if the selected host has no process, or is
    /// not in the main cluster. Also returns `None` if fewer than two other nodes would remain.
    fn expendable(&self, number: u64) -> Option<Place> {
        let hosts = self.world.hosts().iter();
        let staying = hosts
            .filter(|host| host.peer().is_some() && !host.is_leaving())
            .count();
        let place = self.any(number);
        let runs = self.world.host(place).peer().is_some();
        (runs && staying > 2 && place < self.plan.nodes).then_some(place)
    }

    /// Uses `number` to select one of the hosts that have no process. Returns `None` if
    /// every host has a process.
    fn dead(&self, number: u64) -> Option<Place> {
        let hosts = self.world.hosts().iter().enumerate();
        let dead: Vec<Place> = hosts
            .filter(|(_, host)| host.peer().is_none())
            .map(|(place, _)| place)
            .collect();
        let pick = number.checked_rem(dead.len() as u64)? as usize;
        dead.get(pick).copied()
    }

    /// Returns the hosts through which new nodes join. The result has three hosts of the main
    /// cluster. If there is a second cluster, the result also has one host of that cluster.
    pub(super) fn first(&self) -> impl Iterator<Item = Place> + use<> {
        let strangers = self.plan.nodes..self.plan.nodes + self.plan.strangers;
        (0..3.min(self.plan.nodes)).chain(strangers.take(1))
    }

    /// Whether the other nodes could still find this host if it moved to another address.
    fn may_move(&self, place: Place) -> bool {
        let host = self.world.host(place);
        let found_anywhere = self.plan.multicast || (host.disk.kept && place >= 3);
        let found_anywhere = found_anywhere && (self.plan.multicast || place != self.plan.nodes);
        found_anywhere && host.outer == host.address
    }
}

/// Builds a forged announcement of a leader. `what` selects which false values the announcement
/// contains.
fn lie(what: u64) -> LeaderNews {
    let near = 1 + what / 8 % 100;
    let (cluster_id, revision) = match what % 8 {
        0 => (1, 1 << 62),
        1 => (1, 1 << 50),
        2 => (1, (1 << 52) + near),
        3 => (99, near),
        4 => (99, 1 << 50),
        5 => (99, 1 << 62),
        6 => (1 + u128::from(near), near << 20),
        _ => (0, near),
    };
    LeaderNews {
        cluster_id,
        revision,
        leader: LIAR,
        term: if what % 16 > 7 { 1 << 60 } else { near },
        elected_at: near,
        view: if what % 32 > 15 { 1 << 61 } else { near },
        voters: vec![LIAR],
        ephemeral: false,
    }
}
