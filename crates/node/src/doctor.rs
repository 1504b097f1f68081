//! Doctor: finds out why nodes do not find one another.
//!
//! The crate `dui-core` tests the connections to other nodes, and explains the results. This module
//! adds the facts that need I/O: ports, interfaces and DNS names. The examination needs a node. If
//! no node runs on this host, this module starts an *examiner*: a temporary node that does not join
//! the cluster. If the cluster name is the only reason why a peer refuses this node, a second
//! examiner repeats the examination with the peer's cluster name. If no peer is known, this module
//! scans the local network for peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use dui_core::diagnosis::{
    Diagnosis, Examination, Local, Network, PeerSeen, Provider as Tried, Taken, diagnose,
};
use dui_core::mutex::lock;
use dui_core::{EXAMINATION_LASTS, ExamineAlso, MemberState, Refusal};
use nix::sys::socket::{getsockopt, sockopt};
use tokio::net::TcpSocket;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::discovery::{ProviderState, Reach};
use crate::error::StartError;
use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::host::holder::Holder;
use crate::host::host_ip::HostIp;
use crate::host::interfaces::Interface;
use crate::host::place::Place;
use crate::host::ports;
use crate::kit::Kit;
use crate::node::Node;
use crate::options::{Host, Options, PeerPlace, Port, Provider};
use crate::resolve::look_up;

/// The polling interval while this module waits for an examination or a lookup to finish.
const LOOK: Duration = Duration::from_millis(50);
/// How long a new node waits for beacons before it examines its connections.
const LISTEN: Duration = Duration::from_millis(1_200);
/// The timeout for DNS lookups. Each name server is asked twice, and has two seconds to
/// answer each time.
const NAMES: Duration = Duration::from_millis(4_500);
/// How long to wait for a host to accept a connection at the peer port.
const KNOCK: Duration = Duration::from_millis(400);
/// The doctor scans a network for peers only if the network prefix has at least this many bits.
/// Such a network has at most 254 hosts.
const PREFIX_MIN: u32 = 24;
/// The largest number of other cluster names that the doctor tries. If the cluster name of some
/// peers differs from this node's cluster name, the doctor repeats the examination with the cluster
/// name of these peers.
const CLUSTERS_MAX: usize = 4;

impl Handle {
    /// Examines the connections between this node and its known peers, and the
    /// connections to the peers in `also`. Takes about three seconds, and longer if
    /// a name has to be looked up. Only one examination runs at a time, and others
    /// wait.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn examine(&self, also: &[PeerPlace]) -> Result<Diagnosis, HandleError> {
        let _turn = self.examining.lock().await;
        let (mut local, mut expected) = (Local::default(), Vec::new());
        if !also.is_empty() {
            let own = self.this().await?.member.address;
            expected = look_all_up(also, own.ip().into(), &mut local).await;
        }
        let alone = self.core.ask(|peer, _| peer.alone()).await?;
        let mut seen = look_closely(self, &self.kit, expected.clone(), alone).await?;
        if self.kit.is_enrolled && self.leader().await?.leader.is_some() {
            let mut vacated = self.vacated().await?;
            vacated.retain(|it| !expected.contains(it));
            seen.peers
                .retain(|it| it.answered() || !vacated.contains(&it.address));
        }
        Ok(judge(self, &self.kit, seen, local).await)
    }

    /// Notes that a provider greets these addresses only because hosts have been there.
    #[doc(hidden)]
    pub fn note_former(&self, provider: &'static str, addresses: Vec<SocketAddr>) {
        lock(&self.kit.former).insert(provider, addresses);
    }

    /// The addresses that hosts have had, unless a member is still expected there.
    async fn vacated(&self) -> Result<BTreeSet<SocketAddr>, HandleError> {
        let (members, replaced) = (self.members().await?, self.cluster_health().await?.replaced);
        let mut former = BTreeSet::from_iter(members.iter().map(|it| it.address));
        former.extend(lock(&self.kit.former).values().flatten());
        for it in members {
            if it.state != MemberState::Left && !replaced.contains(&it.id.to_string()) {
                former.remove(&it.address);
            }
        }
        Ok(former)
    }
}

/// Examines the connections that a node with these options would have on this host. The examination
/// uses a temporary node, which does not join the cluster. `tcp` lists the other ports that the
/// program opens, each with its name.
pub async fn examine_here(options: Options, tcp: &[(&'static str, Port)]) -> Diagnosis {
    let mut local = Local::default();
    let mut options = options;
    let mut located = options.locate().await;
    // The data directory cannot be read, so try again without it. The directory is needed only for
    // the addresses of earlier peers, which help to select the node's own address.
    if let Err(StartError::Storage(_)) = located {
        options.data_dir = None;
        located = options.locate().await;
    }
    let location = match located {
        Ok(location) => location,
        Err(error) => return not_at_all(local, error.to_string()),
    };
    // Keep every port open until all ports have been tested. This detects two settings that use the
    // same port number.
    let mut held = Vec::new();
    let bind = location.bind();
    let home = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let apart = !bind.ip().is_loopback() && !bind.ip().is_unspecified();
    for (what, port) in tcp {
        for ip in [Some(bind), apart.then_some(home.into())]
            .into_iter()
            .flatten()
        {
            match ports::bind_tcp(ip, *port) {
                Ok(listener) => held.push(listener),
                Err(error) => note(&mut local, what, error),
            }
        }
    }
    options.data_dir = None;
    // Pass the addresses from `locate` to the temporary node, so that the node does not look them
    // up again.
    options.bind = location.bind().into();
    options.advertise = Some(Place::Address(location.advertise()));
    let usual_port = options.peer_port.number;
    if let Err(error) = ports::bind_peer(location.bind(), options.peer_port) {
        note(&mut local, "peer", error);
        options.peer_port = any_port();
    }
    drop(held);
    let kit = Kit {
        usual_port,
        ..Kit::of(&options, false)
    };
    let examiner = match Node::examiner(options).await {
        Ok(examiner) => examiner,
        Err(error) => return not_at_all(local, error.to_string()),
    };
    let handle = examiner.handle();
    let diagnosis = async {
        listen(&handle).await?;
        let nobody = handle.core.ask(|peer, _| !peer.overheard()).await?;
        let seen = look_closely(&handle, &kit, Vec::new(), nobody).await?;
        Ok::<_, HandleError>(judge(&handle, &kit, seen, local.clone()).await)
    };
    let diagnosis = diagnosis.await;
    examiner.stop().await;
    diagnosis.unwrap_or_else(|error| not_at_all(local, error.to_string()))
}

/// The result if no node could be started for the examination.
fn not_at_all(mut local: Local, why: String) -> Diagnosis {
    if local.taken.is_empty() && !local.unusable.contains(&why) {
        local.unusable.push(why);
    }
    let nothing = Examination {
        own: SocketAddr::from(([0, 0, 0, 0], 0)),
        member: false,
        peers: Vec::new(),
        left_out: 0,
        refusals: Vec::new(),
        heard: Default::default(),
    };
    diagnose(&nothing, &local)
}

fn any_port() -> Port {
    Port {
        number: 0,
        asked: true,
    }
}

/// Stores why a port cannot be opened.
fn note(local: &mut Local, what: &'static str, error: StartError) {
    match error {
        StartError::PortTaken { address, by } if by != Holder::Ourselves => {
            let taken = Taken {
                what,
                address,
                holder: by.name(),
            };
            if !local.taken.iter().any(|it| it.what == what) {
                local.taken.push(taken);
            }
        }
        other => {
            let text = other.to_string();
            if !local.unusable.contains(&text) {
                local.unusable.push(text);
            }
        }
    }
}

/// Sends one beacon, and then waits for answers and for DNS lookups. Other nodes answer the beacon
/// with a *hello* message. More beacons would not help. If a node receives many beacons from
/// unknown senders, it answers each beacon with a lower probability.
async fn listen(handle: &Handle) -> Result<(), HandleError> {
    handle.core.ask(|peer, now| peer.call_out(now)).await?;
    sleep(LISTEN).await;
    let tried = async {
        while handle.providers().iter().any(|line| !line.tried) {
            sleep(LOOK).await;
        }
    };
    // Ignore the timeout. If a lookup is still running after the timeout, the state of its provider
    // shows this.
    let _ = timeout(NAMES, tried).await;
    Ok(())
}

/// Examines the connections. If peers refuse this node, and its cluster name is the only reason,
/// repeats the examination with the cluster names of these peers.
async fn look_closely(
    handle: &Handle,
    kit: &Kit,
    expected: Vec<SocketAddr>,
    nobody: bool,
) -> Result<Examination, HandleError> {
    let own = handle.this().await?.member.address;
    let mut also = ExamineAlso {
        expected,
        possible: Vec::new(),
    };
    if nobody && kit.looks_around() {
        let port = match kit.usual_port {
            0 => own.port(),
            port => port,
        };
        also.possible = knock(own.ip(), port).await;
    }
    let mut seen = examine(handle, also.clone()).await?;
    seen.drop_explained();
    if seen.has_late_stranger() {
        // An unknown node that uses another cluster key has sent a packet during the examination.
        // Repeat the examination, so that it includes that node.
        seen = examine(handle, also).await?;
        seen.drop_explained();
    }
    for (name, peers) in other_clusters(&seen) {
        let mut options = kit.options.clone();
        let Ok(cluster) = name.parse() else {
            continue;
        };
        options.cluster = cluster;
        options.keys = handle.security.keys();
        options.peer_port = any_port();
        // Keep only multicast and broadcast discovery. This temporary node uses another cluster
        // name, and must not join the peers that the other providers would find.
        options
            .discovery
            .retain(|provider| matches!(provider, Provider::Multicast | Provider::Broadcast));
        let Ok(examiner) = Node::examiner(options).await else {
            continue;
        };
        let also = ExamineAlso {
            expected: peers,
            possible: Vec::new(),
        };
        if let Ok(closer) = examine(&examiner.handle(), also).await {
            merge(&mut seen.peers, closer.peers);
        }
        examiner.stop().await;
    }
    Ok(seen)
}

async fn examine(handle: &Handle, also: ExamineAlso) -> Result<Examination, HandleError> {
    handle
        .core
        .ask(move |peer, now| peer.examine(now, &also))
        .await?;
    for _ in 0..(2 * EXAMINATION_LASTS.as_millis() / LOOK.as_millis()) {
        sleep(LOOK).await;
        if let Some(seen) = handle.core.ask(|peer, now| peer.examination(now)).await? {
            return Ok(seen);
        }
    }
    Err(HandleError::Stopped)
}

/// Finds the peers that probably should be in this node's cluster, but use another cluster name.
/// Groups these peers by their cluster name.
fn other_clusters(seen: &Examination) -> Vec<(String, Vec<SocketAddr>)> {
    let mut clusters: BTreeMap<String, Vec<SocketAddr>> = BTreeMap::new();
    for peer in seen.peers.iter().filter(|peer| !seen.is_foreign(peer)) {
        if let Some(Refusal::OtherCluster { theirs, .. }) = &peer.refusal {
            clusters
                .entry(theirs.clone())
                .or_default()
                .push(peer.address);
        }
    }
    clusters.into_iter().take(CLUSTERS_MAX).collect()
}

/// Replaces the results in `peers` with the results in `closer`, which come from a second
/// examination with another cluster name. Keeps the reasons why these peers refused this node.
fn merge(peers: &mut [PeerSeen], closer: Vec<PeerSeen>) {
    for seen in closer {
        if let Some(peer) = peers.iter_mut().find(|peer| peer.address == seen.address) {
            *peer = PeerSeen {
                name: peer.name.take(),
                state: peer.state,
                expected: peer.expected,
                refusal: peer.refusal.take(),
                // Discard the source address that the peer saw. The second examination used a
                // temporary node with a different port, so the address is not this node's address.
                seen: None,
                ..seen
            };
        }
    }
}

async fn judge(handle: &Handle, kit: &Kit, seen: Examination, mut local: Local) -> Diagnosis {
    let ip = seen.own.ip();
    local.network = Interface::of(ip.into()).ok().and_then(|at| at.network(ip));
    local.mtu = local.network.and_then(mtu);
    let discovery = kit.options.discovery_port.number;
    for line in handle.providers() {
        let taken = line
            .error
            .as_deref()
            .is_some_and(|error| error.contains(IN_USE));
        if taken && !local.taken.iter().any(|it| it.what == "discovery") {
            let address = SocketAddr::new(ip, discovery);
            let by = Holder::of(address);
            note(
                &mut local,
                "discovery",
                StartError::PortTaken { address, by },
            );
        }
        local.providers.push(tried(line));
    }
    diagnose(&seen, &local)
}

/// The system's text for the error EADDRINUSE.
const IN_USE: &str = "Address already in use";

fn tried(line: ProviderState) -> Tried {
    Tried {
        name: line.name.into(),
        detail: line.detail,
        error: line.error,
    }
}

/// Looks up the addresses of the additional peers that the caller wants to examine.
async fn look_all_up(places: &[PeerPlace], here: HostIp, local: &mut Local) -> Vec<SocketAddr> {
    let (reach, mut found) = (Reach::of(here), Vec::new());
    for place in places {
        let looked_up = match (&place.host, reach.literal(place)) {
            (_, Some(address)) => address.map(|address| vec![address]),
            (Host::Name(name), None) => {
                let ips = timeout(NAMES, look_up(name, here.ip().is_ipv4())).await;
                let ips =
                    ips.unwrap_or_else(|_| Err(format!("no name server answers for '{name}'")));
                let at = |ip| SocketAddr::new(ip, place.port);
                ips.map(|ips| ips.into_iter().map(at).collect())
            }
            (_, None) => Ok(Vec::new()),
        };
        local.providers.push(Tried {
            name: "static".into(),
            detail: place.to_string(),
            error: looked_up.as_ref().err().cloned(),
        });
        found.extend(looked_up.unwrap_or_default());
    }
    found
}

/// Scans the local network for hosts that accept connections at the peer port. The scan runs only
/// if no peer is known. In that case, there is no other way to find peers.
async fn knock(own: IpAddr, port: u16) -> Vec<SocketAddr> {
    let network = Interface::of(own.into())
        .ok()
        .and_then(|at| at.network(own));
    let (Some(network), IpAddr::V4(v4)) = (network, own) else {
        return Vec::new();
    };
    if network.prefix < PREFIX_MIN || own.is_loopback() {
        return Vec::new();
    }
    let base = u32::from(v4) & (u32::MAX << (32 - network.prefix.min(31)));
    let count = 1_u32 << (32 - network.prefix);
    let mut knocks = JoinSet::new();
    for host in 1..count.saturating_sub(1) {
        let ip = Ipv4Addr::from(base + host);
        if ip != v4 {
            knocks.spawn(takes_connections(own, SocketAddr::from((ip, port))));
        }
    }
    let mut open: Vec<SocketAddr> = knocks.join_all().await.into_iter().flatten().collect();
    open.sort_unstable();
    open
}

async fn takes_connections(own: IpAddr, to: SocketAddr) -> Option<SocketAddr> {
    let socket = TcpSocket::new_v4().ok()?;
    socket.bind(SocketAddr::new(own, 0)).ok()?;
    let connected = timeout(KNOCK, socket.connect(to)).await;
    matches!(connected, Ok(Ok(_))).then_some(to)
}

/// The MTU that the kernel reports for the route to `network`. `None` for loopback and for IPv6.
fn mtu(network: Network) -> Option<u32> {
    let IpAddr::V4(own) = network.address else {
        return None;
    };
    if own.is_loopback() {
        return None;
    }
    let neighbour = Ipv4Addr::from(u32::from(own) ^ 1);
    let socket = UdpSocket::bind((own, 0)).ok()?;
    socket.connect((neighbour, 9)).ok()?;
    let mtu = getsockopt(&socket, sockopt::IpMtu).ok()?;
    u32::try_from(mtu).ok()
}
