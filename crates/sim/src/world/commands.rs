//! Commands: changes to the world from outside, such as starts, stops and moves.

use std::net::SocketAddr;
use std::time::Duration;

use dui_core::wire::{MemberRecord, Packet};
use dui_core::{Config, EndOfStream, Incarnation, Input, NodeId, Now, Peer, RunId, StreamId};

use super::{Happening, World};
use crate::host::{Arrival, Host, Pause, Place, Process};

/// The longest time that a leaving node waits for acknowledgements before it exits. A real node
/// uses this value by default.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(8);
/// The number of member records in one frame. These records always fit into the frame, even if all
/// members have the longest possible names.
const RECORDS_PER_FRAME: usize = 250;

impl World {
    // --- processes ---

    /// Starts a process on a host. If the disk has the state of a node, the process restarts that
    /// node. Otherwise it starts a new node. Returns `false` if the host already runs a process, or
    /// if its disk is full.
    pub fn start(&mut self, place: Place) -> bool {
        if self.hosts[place].process.is_some() {
            return false;
        }
        let fresh = NodeId(self.dice.wide());
        let run = RunId(self.dice.wide());
        let seed = self.dice.entropy();
        let (probe_interval, tuning) = (self.probe_interval, self.tuning);
        let host = &mut self.hosts[place];
        let now = host.clock.now(self.now);
        let record = host.disk.durable().cloned();
        let last = record.as_ref().map(|record| record.incarnation);
        let incarnation = Incarnation::at_start(now.wall_ms, last);
        if !host.disk.open(incarnation) {
            return false;
        }
        if host.life > 0 && !host.disk.kept {
            host.id = fresh;
        }
        host.on = true;
        host.life += 1;
        let mut shared = host.shared.clone();
        let (known, forgotten) = match record {
            Some(record) => {
                shared.contacts = record.contacts;
                // The monotonic clock keeps running while the node is down. So take the value `ms`
                // that was saved in `record`, and add the time that has elapsed since the save.
                shared.reckoned_ms = record.reckoning.map(|(at, ms)| {
                    let elapsed = now.mono.saturating_sub(at);
                    ms.saturating_add(elapsed.as_millis() as u64)
                });
                (record.known, record.forgotten)
            }
            None => (Vec::new(), Vec::new()),
        };
        let config = Config {
            cluster: host.cluster.parse().expect("a cluster name"),
            name: host.name.parse().expect("a node name"),
            role: host.role,
            version: "0.1.0".into(),
            id: host.id,
            run,
            incarnation,
            address: host.address,
            keys: host.keys.clone(),
            known,
            forgotten,
            probe_interval,
            #[cfg(feature = "bugs")]
            bug: self.bug,
            shared,
        };
        let addresses = host.joins.clone();
        let mut peer = if host.examiner {
            Peer::examiner(config, now, seed)
        } else {
            Peer::with_managers_keys(config, host.managers_keys.clone(), &tuning, now, seed)
        };
        peer.load(now, host.disk.entries.values().cloned().collect());
        host.process = Some(Process::new(peer));
        self.carry_out(place);
        if !addresses.is_empty() {
            self.deliver(place, Arrival::Candidates { addresses });
        }
        true
    }

    /// Makes all running nodes know one another, as if they had been a cluster for a long
    /// time. This avoids the simulation of thousands of joins.
    pub fn acquaint(&mut self) {
        const STREAM: StreamId = StreamId(u64::MAX);
        let running = |(_, host): &(Place, &Host)| host.process.is_some();
        let (places, records): (Vec<Place>, Vec<MemberRecord>) = self
            .hosts
            .iter()
            .enumerate()
            .filter(running)
            .filter_map(|(place, host)| Some((place, host.peer()?.record())))
            .unzip();
        let frames = |teller: NodeId, cluster: &str| -> Vec<Vec<u8>> {
            let frame = |some: &[MemberRecord]| {
                let mut packet = Packet::new(teller);
                packet.members.records = some.to_vec();
                packet.encode(&cluster.parse().expect("a cluster name"))
            };
            records.chunks(RECORDS_PER_FRAME).map(frame).collect()
        };
        let [first, second, ..] = places[..] else {
            return;
        };
        let cluster = self.hosts[first].cluster.clone();
        let by_first = frames(self.hosts[first].id, &cluster);
        let by_second = frames(self.hosts[second].id, &cluster);
        for place in places {
            let (frames, teller) = if place == first {
                (&by_second, second)
            } else {
                (&by_first, first)
            };
            let from = self.hosts[teller].address;
            let stream = STREAM;
            self.handle(place, Input::StreamAccepted { stream, from });
            for bytes in frames {
                self.handle(place, Input::StreamFrame { stream, bytes });
            }
            let how = EndOfStream::Broken;
            self.handle(place, Input::StreamEnded { stream, how });
            if let Some(process) = &mut self.hosts[place].process {
                process.busy_until = self.now;
            }
        }
    }

    /// Kills the process with SIGKILL. The kernel closes its streams.
    pub fn kill(&mut self, place: Place) {
        self.end_process(place, false);
    }

    /// Cuts the power of the host. The process dies, and the kernel no longer answers packets.
    pub fn vanish(&mut self, place: Place) {
        self.hosts[place].on = false;
        self.end_process(place, false);
    }

    /// Turns the host on again. No process runs yet, so the host answers packets with ICMP errors.
    pub fn power_on(&mut self, place: Place) {
        self.hosts[place].on = true;
    }

    /// Sends SIGTERM: the node leaves. Its process exits when enough peers have acknowledged that
    /// the node leaves.
    pub fn leave(&mut self, place: Place) {
        let life = self.hosts[place].life;
        if let Some(process) = &mut self.hosts[place].process
            && !process.leaving
        {
            process.leaving = true;
            self.later(LEAVE_TIMEOUT, Happening::GiveUpLeaving { to: place, life });
            self.with(place, |peer, now| peer.leave(now));
        }
    }

    /// Stops the process, puts its machine to sleep, or resumes the process.
    pub fn pause(&mut self, place: Place, how: Pause) {
        let Some(process) = &mut self.hosts[place].process else {
            return;
        };
        process.pause = how;
        if how == Pause::No {
            self.plan_going_on(place);
        }
    }

    /// Replaces the data directory of a host, so that its next process is a new
    /// node. The host must have no process.
    pub fn renew(&mut self, place: Place) {
        let id = NodeId(self.dice.wide());
        self.hosts[place].disk.wipe();
        self.hosts[place].id = id;
    }

    /// Calls the node on this host. Returns `None` if no process runs.
    pub fn with<T>(&mut self, place: Place, act: impl FnOnce(&mut Peer, Now) -> T) -> Option<T> {
        self.call(place, act)
    }

    /// Removes a node from the world, and returns its `Peer` and the current time on its
    /// clocks. For the other nodes, the effect is the same as if the process had been
    /// killed.
    pub fn take_out(&mut self, place: Place) -> Option<(Peer, Now)> {
        let now = self.hosts[place].clock.now(self.now);
        let process = self.end_process(place, false)?;
        Some((*process, now))
    }

    /// Makes a node join the cluster through these addresses, now and at each later start.
    pub fn join(&mut self, place: Place, addresses: Vec<SocketAddr>) {
        self.hosts[place].joins.clone_from(&addresses);
        self.deliver(place, Arrival::Candidates { addresses });
    }

    /// Passes a packet to a node, as if the network had delivered it.
    pub fn inject(&mut self, to: Place, from: SocketAddr, bytes: &[u8]) {
        self.handle(to, Input::Datagram { from, bytes });
    }

    // --- clocks and addresses ---

    /// Changes the speed of a host's clocks. From now on, they run faster than
    /// the true time by `ppm` parts per million.
    pub fn set_drift(&mut self, place: Place, ppm: i32) {
        let now = self.now;
        self.hosts[place].clock.set_drift(now, ppm);
        // The new drift changes the simulated time at which the timer of the process expires. So
        // discard the scheduled wake-up.
        if let Some(process) = &mut self.hosts[place].process {
            process.armed = None;
        }
        self.plan_going_on(place);
    }

    /// Gives a host another address on the network, without informing its node. Peers see the new
    /// source address, and nobody answers at the old address. In a real network, this happens when
    /// a NAT changes its mapping or a DHCP lease expires.
    pub fn readdress(&mut self, place: Place, outer: SocketAddr) {
        let old = self.hosts[place].outer;
        if self.by_address.get(&old) == Some(&place) {
            self.by_address.remove(&old);
        }
        self.hosts[place].outer = outer;
        self.by_address.insert(outer, place);
    }

    /// Gives a host another address, and informs its node of the change. The host loses its old
    /// address and all its streams. Peers are not informed.
    pub fn move_to(&mut self, place: Place, address: SocketAddr) {
        self.readdress(place, address);
        let host = &mut self.hosts[place];
        host.address = address;
        if let Some(process) = &mut host.process {
            let ends = std::mem::take(&mut process.streams);
            self.end_streams(ends.into_values().collect(), false);
            self.handle(place, Input::Readdressed { address });
        }
    }

    // --- helpers ---

    pub(super) fn end_process(&mut self, place: Place, in_order: bool) -> Option<Box<Peer>> {
        let now = self.now;
        let host = &mut self.hosts[place];
        let process = host.process.take()?;
        host.disk.close(now, in_order);
        let told = host.on;
        let ends = process.streams.into_values().collect();
        self.end_streams(ends, told);
        Some(process.peer)
    }
}
