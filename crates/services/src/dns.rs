//! DNS: the sockets of the DNS server, and its limits.
//!
//! The server has a thread of its own, so a flood of queries cannot delay the node's probes.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::num::{NonZeroU16, NonZeroU32};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use dui_catalog::dns::{
    Endpoint, Finding, Pools, QUERY_BYTES_MAX, Request, Subject, Transport, Zones,
};
use dui_node::core::mutex::lock;
use dui_node::service::{self, Service};
use dui_node::{Admission, Bounds};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::services::Services;
use crate::udp::{Asker, Udp};

const CONNECTIONS: Bounds = Bounds {
    total: 128,
    unnamed: 128,
    per_address: 32,
    per_loopback_address: 128,
};
/// The longest time for the next query of a connection, with its answer.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// The pause after a failure of a socket, such as a lack of files.
const PAUSE: Duration = Duration::from_millis(100);
/// A lookup of an election asks the managers, so their number and time are limited.
const ELECTIONS_MAX: usize = 64;
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// Addresses share this many counters, so forged ones take no memory.
const COUNTERS: usize = 4_096;

/// A DNS server whose ports are open.
#[derive(Debug)]
pub struct Dns {
    udp: std::net::UdpSocket,
    tcp: std::net::TcpListener,
    address: SocketAddr,
    rate: NonZeroU32,
    token: DnsToken,
    records_max: Option<NonZeroU16>,
}

/// The token of a DNS server, which can change while it runs.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct DnsToken(Arc<Mutex<Option<String>>>);

impl DnsToken {
    pub fn replace(&self, token: Option<String>) {
        *lock(&self.0) = token;
    }

    fn given_to(&self, service: Service) -> Service {
        match &*lock(&self.0) {
            Some(token) => service.with_token(token),
            None => service,
        }
    }
}

impl Dns {
    /// Opens UDP and TCP at this address. With port 0, both get the same free port.
    ///
    /// # Errors
    /// Those of the system.
    pub fn bind(at: SocketAddr) -> io::Result<Self> {
        let both = || {
            let tcp = std::net::TcpListener::bind(at)?;
            let address = tcp.local_addr()?;
            io::Result::Ok((Udp::bind(address)?, tcp, address))
        };
        let retries = if at.port() == 0 { 8 } else { 0 };
        let (udp, tcp, address) =
            (0..retries).fold(both(), |opened, _| opened.or_else(|_| both()))?;
        tcp.set_nonblocking(true)?;
        Ok(Self {
            udp,
            tcp,
            address,
            rate: NonZeroU32::new(5_000).expect("it is not 0"),
            token: DnsToken::default(),
            records_max: None,
        })
    }

    /// The address of both ports.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets how many answers one remote address gets by UDP in a second. Default 5,000.
    #[must_use]
    pub fn with_rate(self, rate: NonZeroU32) -> Self {
        Self { rate, ..self }
    }

    /// Puts at most so many instances into an answer, chosen at random. Default: all that fit.
    #[must_use]
    #[doc(hidden)]
    pub fn with_records_max(self, records_max: Option<NonZeroU16>) -> Self {
        Self {
            records_max,
            ..self
        }
    }

    /// Asks for the leaders of elections with this token, and not with the rights of the node.
    #[must_use]
    pub fn with_token(self, token: Option<String>) -> Self {
        self.token.replace(token);
        self
    }

    #[doc(hidden)]
    pub fn token(&self) -> DnsToken {
        self.token.clone()
    }

    /// Answers queries on a new thread, until the node leaves or stops.
    ///
    /// # Errors
    /// Those of the system.
    pub fn serve(self, services: Services) -> io::Result<()> {
        self.spawn(services).map(drop)
    }

    /// Like [`Self::serve`]. The ports are free when the thread has ended.
    #[doc(hidden)]
    pub fn spawn(self, services: Services) -> io::Result<JoinHandle<()>> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (udp, tcp) = {
            let _entered = runtime.enter();
            (Udp::of(self.udp)?, TcpListener::from_std(self.tcp)?)
        };
        let elections = services.state.node.service().with_timeout(ELECTION_TIMEOUT);
        let mut zones = Zones::default();
        (zones.datacenter, zones.records_max) = (services.datacenter(), self.records_max);
        let server = Arc::new(Server {
            zones,
            address: Some(self.address.ip()).filter(|ip| !ip.is_unspecified()),
            services,
            elections,
            token: self.token,
            open_elections: Arc::new(Semaphore::new(ELECTIONS_MAX)),
            udp,
            random: RandomState::new(),
            pools: Mutex::default(),
        });
        let serve = move || {
            runtime.spawn(server.clone().serve_udp(self.rate));
            runtime.spawn(server.clone().serve_tcp(tcp));
            runtime.block_on(server.services.state.stopped());
        };
        std::thread::Builder::new()
            .name("dui-dns".into())
            .spawn(serve)
    }
}

struct Server {
    zones: Zones,
    /// `None` if the server has all addresses of its host.
    address: Option<IpAddr>,
    services: Services,
    elections: Service,
    token: DnsToken,
    open_elections: Arc<Semaphore>,
    udp: Udp,
    random: RandomState,
    pools: Mutex<Pools>,
}

impl Server {
    async fn serve_udp(self: Arc<Self>, rate: NonZeroU32) {
        let (mut rates, mut query) = (Rates::new(rate), [0; QUERY_BYTES_MAX as usize]);
        loop {
            let Ok((length, asker)) = self.udp.receive(&mut query).await else {
                sleep(PAUSE).await;
                continue;
            };
            let answer = match Request::decode_for(&self.zones, &query[..length], Transport::Udp) {
                Err(refusal) => refusal,
                Ok(request) if !rates.admit(asker.from.ip(), Instant::now()) => {
                    request.answer(Finding::TooOften, 0)
                }
                Ok(request) if matches!(request.subject(), Subject::Leader(_)) => {
                    let server = self.clone();
                    tokio::spawn(async move { server.send(server.answer(&request).await, &asker) });
                    continue;
                }
                Ok(request) => self.answer(&request).await,
            };
            self.send(answer, &asker);
        }
    }

    fn send(&self, answer: Option<Vec<u8>>, to: &Asker) {
        if let Some(answer) = answer {
            self.udp.send(&answer, to);
        }
    }

    async fn serve_tcp(self: Arc<Self>, listener: TcpListener) {
        let admission = Admission::new(CONNECTIONS);
        loop {
            let Ok((mut stream, from)) = listener.accept().await else {
                sleep(PAUSE).await;
                continue;
            };
            let (server, Some(place)) = (self.clone(), admission.admit(from.ip())) else {
                continue;
            };
            tokio::spawn(async move {
                _ = stream.set_nodelay(true);
                let serve = async {
                    while let Ok(Some(())) = timeout(IDLE_MAX, server.exchange(&mut stream)).await {
                        place.waits();
                    }
                };
                tokio::select! {
                    () = serve => {}
                    () = place.evicted() => {}
                }
            });
        }
    }

    async fn exchange(&self, stream: &mut TcpStream) -> Option<()> {
        let length = stream
            .read_u16()
            .await
            .ok()
            .filter(|it| *it <= QUERY_BYTES_MAX)?;
        let mut query = vec![0; length.into()];
        stream.read_exact(&mut query).await.ok()?;
        let answer = match Request::decode_for(&self.zones, &query, Transport::Tcp) {
            Ok(request) => self.answer(&request).await?,
            Err(refusal) => refusal?,
        };
        let length = u16::try_from(answer.len()).ok()?.to_be_bytes();
        stream
            .write_all(&[&length[..], &answer].concat())
            .await
            .ok()
    }

    async fn answer(&self, request: &Request) -> Option<Vec<u8>> {
        let seed = self.random.hash_one(Instant::now());
        let finding = match request.subject() {
            Subject::Leader(name) => Box::pin(self.leader(name)).await,
            Subject::Server => self.find(&Subject::Server),
            _ => {
                let mut pools = lock(&self.pools);
                self.services
                    .read(|it| request.find(it, &mut pools, seed))
                    .unwrap_or(Finding::Failed)
            }
        };
        request.answer_with(finding, seed, &|it| self.find(it))
    }

    fn find(&self, subject: &Subject) -> Finding {
        if *subject == Subject::Server {
            let address = self.address.or_else(|| self.services.state.address());
            return address.map_or(Finding::Failed, |ip| self.find(&Subject::Address(ip)));
        }
        self.services
            .read(|it| subject.find(it))
            .unwrap_or(Finding::Failed)
    }

    async fn leader(&self, name: &str) -> Finding {
        let Ok(_place) = self.open_elections.try_acquire() else {
            return Finding::Failed;
        };
        match timeout(
            ELECTION_TIMEOUT,
            self.token.given_to(self.elections.clone()).elected(name),
        )
        .await
        {
            Ok(Ok(announced)) => {
                let endpoint = announced
                    .leader()
                    .and_then(|it| Endpoint::announced(it.fields().value));
                endpoint.map_or(Finding::Nothing, |it| Finding::Endpoints(vec![it]))
            }
            Ok(Err(service::Error::Denied(_))) => Finding::Refused,
            _ => Finding::Failed,
        }
    }
}

/// Counts the answers for each address in the current second. The source of a datagram can be
/// forged, and a large answer would then flood its victim.
struct Rates {
    max: u32,
    counts: Vec<u32>,
    began: Instant,
    random: RandomState,
}

impl Rates {
    fn new(max: NonZeroU32) -> Self {
        Self {
            max: max.get(),
            counts: vec![0; COUNTERS],
            began: Instant::now(),
            random: RandomState::new(),
        }
    }

    fn admit(&mut self, from: IpAddr, now: Instant) -> bool {
        if from.to_canonical().is_loopback() {
            return true;
        }
        if now.duration_since(self.began) >= Duration::from_secs(1) {
            self.counts.fill(0);
            self.began = now;
        }
        let count = &mut self.counts[self.random.hash_one(from) as usize % COUNTERS];
        *count = count.saturating_add(1);
        *count <= self.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_address_gets_its_rate_in_each_second_and_this_host_any() {
        let mut rates = Rates::new(NonZeroU32::MIN.saturating_add(2));
        let began = rates.began;
        let mut admitted = |from: [u8; 4], ms| {
            let now = began + Duration::from_millis(ms);
            (0..10).filter(|_| rates.admit(from.into(), now)).count()
        };
        assert_eq!(
            [0, 999, 1_000].map(|ms| admitted([10, 0, 0, 1], ms)),
            [3, 0, 3]
        );
        assert_eq!(admitted([127, 0, 0, 1], 1_000), 10);
    }
}
