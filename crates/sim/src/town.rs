//! Town: a small simulated cluster for tests, in which a test refers to each host by its name.
//!
//! The name of the cluster is `town`. Its nodes receive beacons and have data directories. A town
//! also stores the events that each node reported since its last start.

use std::net::SocketAddr;
use std::time::Duration;

use dui_core::{Event, Key, Keyring, Known, LeaderNews, MemberState, Mono, NodeId, Now, Peer};

use crate::host::{Host, Pause, Place};
use crate::network::Latency;
use crate::world::{Habitat, World};

/// A few hosts with names.
#[derive(Debug)]
pub struct Town {
    /// The underlying world. Use it directly if `Town` has no method for an operation.
    pub world: World,
    told: Vec<(u32, Vec<(Mono, Event)>)>,
    seed: u64,
}

impl Town {
    /// Creates a town without hosts.
    pub fn new(seed: u64) -> Self {
        Self {
            world: World::new(seed),
            told: Vec::new(),
            seed,
        }
    }

    /// Starts a node for each name, runs for 3 s, and asserts that all nodes see one another.
    pub fn of<const N: usize>(seed: u64, names: [&str; N]) -> Self {
        let mut town = Self::new(seed);
        for name in names {
            town.move_in(name);
        }
        town.run(secs(3));
        town.assert_all_met();
        town
    }

    /// The same as [`Town::of`], for `n` nodes with the names n0, n1, …
    pub fn of_size(seed: u64, n: usize) -> Self {
        let mut town = Self::new(seed);
        for place in 0..n {
            town.move_in(&format!("n{place}"));
        }
        town.run(secs(5));
        town.assert_all_met();
        town
    }

    /// The same as [`Town::of`], but all nodes run on one machine and have loopback addresses.
    pub fn on_loopback<const N: usize>(seed: u64, names: [&str; N]) -> Self {
        let mut town = Self::new(seed);
        for (name, last) in names.into_iter().zip(1..) {
            town.world.build(Habitat {
                address: Some(SocketAddr::from(([127, 0, 1, last], 7781))),
                ..Habitat::named(name)
            });
            town.told.push((0, Vec::new()));
            town.start(name);
        }
        town.run(secs(3));
        town.assert_all_met();
        town
    }

    fn assert_all_met(&self) {
        let all = self.world.hosts().len();
        for host in self.world.hosts() {
            let seen = self.alive(&host.name).len();
            assert_eq!(
                seen, all,
                "{} does not see all, seed {}",
                host.name, self.seed
            );
        }
    }

    // --- starts and stops ---

    /// Starts a node of the cluster `town`, without a cluster key.
    pub fn move_in(&mut self, name: &str) -> &mut Self {
        self.move_in_with(name, "town", Keyring::default())
    }

    /// Starts a node that belongs to `cluster` and uses `keys`.
    pub fn move_in_with(&mut self, name: &str, cluster: &str, keys: Keyring) -> &mut Self {
        self.reserve(name, cluster, keys).start(name)
    }

    /// Builds a host. A node can start there later.
    pub fn reserve(&mut self, name: &str, cluster: &str, keys: Keyring) -> &mut Self {
        self.world.build(Habitat {
            cluster: cluster.into(),
            keys,
            ..Habitat::named(name)
        });
        self.told.push((0, Vec::new()));
        self
    }

    /// Starts a node. If the node has run before, it uses the data on its disk.
    pub fn start(&mut self, name: &str) -> &mut Self {
        let place = self.place(name);
        assert!(self.world.start(place), "{name} does not start");
        self.listen();
        self
    }

    /// Starts a new node with a new id, on the host of a node that no longer runs.
    pub fn replace(&mut self, gone: &str, name: &str) -> &mut Self {
        let place = self.place(gone);
        assert!(
            self.world.host(place).peer().is_none(),
            "{gone} still lives"
        );
        self.world.host_mut(place).name = name.into();
        self.world.renew(place);
        self.start(name)
    }

    /// Copies the node id of `original` to the node `name`. Both nodes keep their addresses.
    pub fn copy_identity(&mut self, original: &str, name: &str) -> &mut Self {
        let (id, place) = (self.id(original), self.place(name));
        self.world.host_mut(place).id = id;
        self
    }

    /// Starts a node that diagnoses the cluster, like `dui doctor`. The node does not become a
    /// member.
    pub fn start_examiner(&mut self, name: &str) -> &mut Self {
        let place = self.place(name);
        self.world.host_mut(place).examiner = true;
        self.start(name)
    }

    /// Kills the process of this node, like SIGKILL.
    pub fn kill(&mut self, name: &str) -> &mut Self {
        self.world.kill(self.place(name));
        self
    }

    /// Suspends the process of this node, like SIGSTOP.
    pub fn stop(&mut self, name: &str) -> &mut Self {
        self.world.pause(self.place(name), Pause::Stopped);
        self
    }

    /// Resumes the process of this node, like SIGCONT.
    pub fn resume(&mut self, name: &str) -> &mut Self {
        self.world.pause(self.place(name), Pause::No);
        self
    }

    /// Sets the wall clock of one host ahead of the true time, or behind it.
    pub fn set_clock_ahead(&mut self, name: &str, ahead_ms: i64) -> &mut Self {
        let place = self.place(name);
        self.world.host_mut(place).clock.set_ahead(ahead_ms);
        self
    }

    /// Changes the key file of a node. The node reads the new keys at once.
    pub fn give_keys(&mut self, name: &str, keys: Keyring) -> &mut Self {
        let place = self.place(name);
        self.world.host_mut(place).keys = keys.clone();
        let given = self.with(name, |peer, now| peer.replace_keys(now, keys));
        assert_eq!(given, Ok(()), "{name} has keys from the start on");
        self.world.close_streams_of_removed_keys(place);
        self
    }

    /// Gives the host of a node another address.
    pub fn readdress(&mut self, name: &str, address: SocketAddr) -> &mut Self {
        self.world.move_to(self.place(name), address);
        self.listen();
        self
    }

    /// Exchanges the addresses of two hosts. If a host has no process, its next
    /// process uses the new address.
    pub fn swap(&mut self, one: &str, other: &str) -> &mut Self {
        let (a, b) = (self.address(one), self.address(other));
        self.readdress(one, b).readdress(other, a)
    }

    // --- the network ---

    /// Blocks all traffic from one host to the other. The opposite direction still works.
    pub fn cut_one_way(&mut self, from: &str, to: &str) -> &mut Self {
        let (from, to) = (self.place(from), self.place(to));
        self.world.network.link_mut(from, to).cut = true;
        self
    }

    /// Drops UDP packets from `from` to `to`. Streams still work.
    pub fn block_udp(&mut self, from: &str, to: &str) -> &mut Self {
        let (from, to) = (self.place(from), self.place(to));
        self.world.network.link_mut(from, to).udp_cut = true;
        self
    }

    /// Cuts both directions between two hosts.
    pub fn cut(&mut self, a: &str, b: &str) -> &mut Self {
        self.cut_one_way(a, b).cut_one_way(b, a)
    }

    /// Cuts all links between these hosts and the remaining hosts.
    pub fn partition(&mut self, side: &[&str]) -> &mut Self {
        let hosts = self.world.hosts().iter();
        let names: Vec<String> = hosts.map(|host| host.name.clone()).collect();
        for a in side {
            for b in names.iter().filter(|name| !side.contains(&name.as_str())) {
                self.cut(a, b);
            }
        }
        self
    }

    /// Ends every cut.
    pub fn heal(&mut self) -> &mut Self {
        let loss_ppm = self.world.network.loss_ppm;
        self.world.network.heal();
        self.world.network.loss_ppm = loss_ppm;
        self
    }

    /// Makes the network drop this percentage of all packets.
    pub fn lose_percent(&mut self, percent: u32) -> &mut Self {
        self.world.network.loss_ppm = percent * 10_000;
        self
    }

    /// Sets the delay of every packet.
    pub fn take(&mut self, latency: Duration) -> &mut Self {
        self.world.network.latency = Latency::Constant(latency);
        self
    }

    // --- commands ---

    /// Calls `act` with the node of this name, and returns the result.
    pub fn with<T>(&mut self, name: &str, act: impl FnOnce(&mut Peer, Now) -> T) -> T {
        let place = self.place(name);
        let told = self.world.with(place, act);
        self.listen();
        told.unwrap_or_else(|| panic!("{name} does not run"))
    }

    /// Passes an announcement of a leader to a node, as if the managers had sent it.
    pub fn tell_leader(&mut self, name: &str, news: LeaderNews) -> &mut Self {
        self.with(name, |peer, now| peer.tell_leader(now, news));
        self
    }

    /// Removes a node from the town, and returns its `Peer` and the current time on its
    /// clocks. From then on, the test calls the node directly.
    pub fn take_out(&mut self, name: &str) -> (Peer, Now) {
        let place = self.place(name);
        let taken = self.world.take_out(place);
        taken.unwrap_or_else(|| panic!("{name} does not run"))
    }

    /// Passes a packet to a node, as if the network had delivered it.
    pub fn inject(&mut self, to: &str, from: SocketAddr, bytes: &[u8]) {
        self.world.inject(self.place(to), from, bytes);
        self.listen();
    }

    // --- the state of the nodes ---

    /// The node with this name.
    pub fn peer(&self, name: &str) -> &Peer {
        let peer = self.resident(name).peer();
        peer.unwrap_or_else(|| panic!("{name} does not run"))
    }

    /// The host of this node.
    pub fn resident(&self, name: &str) -> &Host {
        self.world.host(self.place(name))
    }

    /// The node id.
    pub fn id(&self, name: &str) -> NodeId {
        self.resident(name).id
    }

    /// The address of the node.
    pub fn address(&self, name: &str) -> SocketAddr {
        self.resident(name).address
    }

    /// Names of the members that `viewer` considers alive.
    pub fn alive(&self, viewer: &str) -> Vec<String> {
        let members = self.peer(viewer).members().into_iter();
        let alive = members.filter(|member| member.state == MemberState::Alive);
        alive.map(|member| member.name.to_string()).collect()
    }

    /// The address of `member` according to `viewer`.
    pub fn address_of(&self, viewer: &str, member: &str) -> Option<SocketAddr> {
        let id = self.id(member);
        self.peer(viewer).member(id).map(|member| member.address)
    }

    /// The state of `member` according to `viewer`. Returns `None` if `viewer` does not
    /// list `member`.
    pub fn belief(&self, viewer: &str, member: &str) -> Option<MemberState> {
        let id = self.id(member);
        self.peer(viewer).member(id).map(|member| member.state)
    }

    /// The announcement of the leader that `viewer` has stored.
    pub fn leader_news(&self, viewer: &str) -> Option<&LeaderNews> {
        self.peer(viewer).leader_news()
    }

    /// The events that a node reported since its last start.
    pub fn events(&self, viewer: &str) -> &[(Mono, Event)] {
        &self.told[self.place(viewer)].1
    }

    /// Searches the `events` of all nodes for a `MemberFailed` event. Returns the name of
    /// the node that reported the event, and the name of the failed member.
    pub fn anybody_failed(&self) -> Option<(String, String)> {
        for (host, (_, events)) in self.world.hosts().iter().zip(&self.told) {
            for (_, event) in events {
                if let Event::MemberFailed(member) = event {
                    return Some((host.name.clone(), member.name.to_string()));
                }
            }
        }
        None
    }

    /// Number of open streams between `holder` and `other`, according to `holder`.
    pub fn streams(&self, holder: &str, other: &str) -> usize {
        self.world.streams(self.place(holder), self.place(other))
    }

    /// The peers that the node has saved on its disk.
    pub fn known(&self, name: &str) -> Vec<Known> {
        let durable = self.resident(name).disk.durable();
        durable
            .map(|record| record.known.clone())
            .unwrap_or_default()
    }

    /// The total number of packets that the nodes have sent.
    pub fn sent(&self) -> u64 {
        self.world.traffic().packets
    }

    // --- time ---

    /// The simulated time since the town was built.
    pub fn now(&self) -> Mono {
        self.world.now()
    }

    /// Runs the simulation for the duration `span`.
    pub fn run(&mut self, span: Duration) -> &mut Self {
        self.world.run(span);
        self.listen();
        self
    }

    /// Runs until the condition holds. Returns the elapsed time, or `None` if the limit has passed.
    pub fn until(
        &mut self,
        limit: Duration,
        mut holds: impl FnMut(&Self) -> bool,
    ) -> Option<Duration> {
        let start = self.now();
        loop {
            if holds(self) {
                return Some(self.now() - start);
            }
            if !self.world.step(start + limit) {
                return None;
            }
            self.listen();
        }
    }

    // --- helpers ---

    /// The index of the host with this name.
    pub fn place(&self, name: &str) -> Place {
        let place = self.world.hosts().iter().position(|host| host.name == name);
        place.unwrap_or_else(|| panic!("nobody is called {name}"))
    }

    /// Takes the new events from `world.news`, and adds each event to the list of the node that
    /// reported it. If a new process reports an event, the list of its host is cleared first.
    fn listen(&mut self) {
        for news in self.world.news.drain(..) {
            let (life, events) = &mut self.told[news.place];
            if *life != news.life {
                *life = news.life;
                events.clear();
            }
            events.push((news.at, news.event));
        }
    }
}

/// A duration in seconds.
pub fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

/// A duration in milliseconds.
pub fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// A keyring with one key.
pub fn key(byte: u8) -> Keyring {
    keys(&[byte])
}

/// Creates a keyring for tests. Each element of `bytes` is repeated 32 times to form one key.
pub fn keys(bytes: &[u8]) -> Keyring {
    let key = |byte: &u8| Key::from_slice(&[*byte; 32]).expect("32 bytes are a key");
    Keyring::new(bytes.iter().map(key).collect()).expect("a keyring has room for a few keys")
}
