//! Connections: limits the connections of a port, and selects a connection to close when a limit is
//! reached.
//!
//! A port has a total limit and a limit per host. When a limit is reached, a new connection
//! *replaces* an old connection: the node closes the connection that has waited longest for its
//! client. A connection waits for its client if it is idle, if its request is incomplete, or if the
//! client has not read an answer. A connection is never replaced while the node processes its
//! request. So a slow or idle client cannot prevent other clients from connecting.
//!
//! A new connection from host A can replace a connection of host B only if B has more connections
//! than A. So the host with the most connections replaces only its own connections.
//!
//! After a client has authenticated, its connections no longer count towards the limit per host.
//! They count towards a limit per client name. The limit per name depends on the number of free
//! connection slots (see [`client_shares`](crate::client_shares)). A single client can use three quarters of all
//! slots. A client above its limit can still replace idle connections of a client that has more
//! connections. So the client that connected first has no advantage. A small reserve of connections
//! is kept for new clients that still have to authenticate. An unauthenticated connection can
//! replace an authenticated connection only if this reserve is not full.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use dui_core::mutex::{lock, unpoisoned};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::client_shares::{Consumer, may_take};

/// The limit for one authenticated client, as a multiple of the port's free connection slots. With
/// the factor 3, a single client can use three quarters of all slots. This is enough for the
/// client's event streams, which can use at most two thirds of all slots.
const SHARE: usize = 3;

/// The value of `waits_since` while the node processes a request of the connection.
const WORKING: u64 = u64::MAX;

/// The limits for the connections of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The limit for all clients together.
    pub total: usize,
    /// The number of connections that are reserved for unauthenticated clients.
    pub unnamed: usize,
    /// The limit for unauthenticated connections from one address. An IPv6 host can have
    /// any number of addresses. So for IPv6, this is the limit for a /64 network.
    pub per_address: usize,
    /// The limit for one loopback address. All programs of a host share this
    /// address.
    pub per_loopback_address: usize,
}

/// The connections of one port, from all of its listeners. Clones share the same
/// connections.
#[derive(Clone, Debug)]
pub struct Admission(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    bounds: Bounds,
    began: Instant,
    table: Mutex<Table>,
    busy: AtomicUsize,
}

#[derive(Debug, Default)]
struct Table {
    total: usize,
    /// How many connections belong to authenticated clients.
    named: usize,
    next: u64,
    /// The connections of each client, oldest first. No inner map is empty.
    connections: HashMap<Consumer, BTreeMap<u64, Arc<State>>>,
}

#[derive(Debug)]
struct State {
    /// The time at which the connection began to wait for its client, in ms. The value is
    /// [`WORKING`] while the node processes a request of this connection.
    waits_since: AtomicU64,
    evicted: Notify,
}

/// A connection that the port has accepted. When this value is dropped, the connection is removed
/// from the table.
#[derive(Debug)]
pub struct Admitted {
    admission: Admission,
    /// The client or host whose limit applies to this connection.
    consumer: Mutex<Consumer>,
    number: u64,
    state: Arc<State>,
}

impl Admission {
    /// Creates a table without connections.
    pub fn new(bounds: Bounds) -> Self {
        Self(Arc::new(Shared {
            bounds,
            began: Instant::now(),
            table: Mutex::default(),
            busy: AtomicUsize::new(0),
        }))
    }

    /// The number of connections.
    pub fn count(&self) -> usize {
        self.lock().total
    }

    /// The number of connections that no new one can replace.
    #[doc(hidden)]
    pub fn busy(&self) -> usize {
        self.0.busy.load(Ordering::Relaxed)
    }

    /// Accepts a connection from `ip`. The new connection is marked as waiting for its client. If a
    /// limit is reached, the new connection replaces a connection that is waiting for its client.
    /// Returns `None` if no connection can be replaced. The caller must then close the new
    /// connection.
    pub fn admit(&self, ip: IpAddr) -> Option<Admitted> {
        let bounds = self.0.bounds;
        let own_max = if ip.to_canonical().is_loopback() {
            bounds.per_loopback_address
        } else {
            bounds.per_address
        };
        let host = Consumer::at(ip);
        let state = Arc::new(State {
            waits_since: AtomicU64::new(self.now()),
            evicted: Notify::new(),
        });
        let mut table = self.lock();
        let own = table.count(&host);
        if own >= own_max {
            table.evict(|other, _| *other == host)?;
        } else if table.total >= bounds.total {
            let has_reserve = table.total - table.named >= bounds.unnamed;
            table.evict(|other, count| {
                let keeps = has_reserve && matches!(other, Consumer::Named(_));
                !keeps && (count > own || *other == host)
            })?;
        }
        let number = table.next;
        table.next += 1;
        table.insert(host.clone(), number, state.clone());
        Some(Admitted {
            admission: self.clone(),
            consumer: Mutex::new(host),
            number,
            state,
        })
    }

    /// Closes the connection that has waited longest for its client. Call this when the system has
    /// no file descriptor left. Returns `false` if all connections are busy.
    pub fn make_room(&self) -> bool {
        self.lock().evict(|_, _| true).is_some()
    }

    fn now(&self) -> u64 {
        let elapsed = self.0.began.elapsed().as_millis();
        u64::try_from(elapsed).unwrap_or(WORKING - 1)
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        lock(&self.0.table)
    }
}

impl Table {
    fn count(&self, consumer: &Consumer) -> usize {
        self.connections.get(consumer).map_or(0, BTreeMap::len)
    }

    /// Closes one connection that waits for its client. The callback `may` gets a client and its
    /// connection count, and returns whether a connection of this client can be closed. Among the
    /// allowed clients, this function selects the client with the most connections. It closes that
    /// client's longest-waiting connection.
    fn evict(&mut self, may: impl Fn(&Consumer, usize) -> bool) -> Option<()> {
        let waiting = |of_consumer: &BTreeMap<u64, Arc<State>>| {
            let all = of_consumer.iter();
            let since = all.map(|(number, state)| (state.waits_since(), *number));
            since.min().filter(|(since, _)| *since != WORKING)
        };
        let eligible = self.connections.iter();
        let eligible = eligible.filter(|(consumer, all)| may(consumer, all.len()));
        let longest = eligible.filter_map(|(consumer, all)| {
            let (since, number) = waiting(all)?;
            Some((std::cmp::Reverse(all.len()), since, number, consumer))
        });
        let (_, _, number, consumer) = longest.min()?;
        let consumer = consumer.clone();
        self.remove(&consumer, number)?.evicted.notify_one();
        Some(())
    }

    fn insert(&mut self, consumer: Consumer, number: u64, state: Arc<State>) {
        self.total += 1;
        self.named += usize::from(matches!(consumer, Consumer::Named(_)));
        let of_consumer = self.connections.entry(consumer).or_default();
        of_consumer.insert(number, state);
    }

    fn remove(&mut self, consumer: &Consumer, number: u64) -> Option<Arc<State>> {
        let of_consumer = self.connections.get_mut(consumer)?;
        let state = of_consumer.remove(&number)?;
        if of_consumer.is_empty() {
            self.connections.remove(consumer);
        }
        self.total -= 1;
        self.named -= usize::from(matches!(consumer, Consumer::Named(_)));
        Some(state)
    }
}

impl State {
    fn waits_since(&self) -> u64 {
        self.waits_since.load(Ordering::Relaxed)
    }
}

impl Admitted {
    /// Marks this connection as busy: the node is processing its request. A busy connection
    /// is not replaced.
    pub fn works(&self) {
        if self.state.waits_since.swap(WORKING, Ordering::Relaxed) != WORKING {
            self.admission.0.busy.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Records that the connection is waiting for its client.
    pub fn waits(&self) {
        if self.state.waits_since() == WORKING {
            let now = self.admission.now();
            if self.state.waits_since.swap(now, Ordering::Relaxed) == WORKING {
                self.admission.0.busy.fetch_sub(1, Ordering::Relaxed);
            }
        }
    }

    /// Whether this connection already counts towards the limit of the client `name`.
    #[doc(hidden)]
    pub fn is_of(&self, name: &str) -> bool {
        let consumer = lock(&self.consumer);
        matches!(&*consumer, Consumer::Named(known) if &**known == name)
    }

    /// Counts this connection towards the limit of the client that has authenticated as `name`.
    /// Returns `false` if this client has reached its limit, and all connections that could be
    /// replaced are busy.
    pub fn belongs_to(&self, name: &Arc<str>) -> bool {
        let mut consumer = lock(&self.consumer);
        if matches!(&*consumer, Consumer::Named(known) if known == name) {
            return true;
        }
        let named = Consumer::Named(name.clone());
        let mut table = self.admission.lock();
        let free = self.admission.0.bounds.total - table.named;
        let own = table.count(&named);
        let gives_way = |other: &Consumer, count: usize| {
            *other == named || matches!(other, Consumer::Named(_)) && count > own + 1
        };
        if !may_take(own, 1, free, SHARE) && table.evict(gives_way).is_none() {
            return false;
        }
        // If a new connection has already replaced `self`, `self` is no longer in the table. Do not
        // add it again, because it will be closed soon.
        if table.remove(&consumer, self.number).is_some() {
            table.insert(named.clone(), self.number, self.state.clone());
        }
        *consumer = named;
        true
    }

    /// Resolves when this connection has been replaced by a new connection. The caller must then
    /// close this connection.
    pub async fn evicted(&self) {
        self.state.evicted.notified().await;
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.waits();
        let consumer = self.consumer.get_mut();
        let consumer = unpoisoned(consumer);
        // The connection may already be missing from the table, because a new connection has
        // replaced it. Then `remove` does nothing.
        self.admission.lock().remove(consumer, self.number);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::pin::pin;
    use std::task::{Context, Waker};
    use std::time::Duration;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn admission() -> Admission {
        Admission::new(Bounds {
            total: 8,
            unnamed: 2,
            per_address: 4,
            per_loopback_address: 8,
        })
    }

    fn host(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    fn is_evicted(admitted: &Admitted) -> bool {
        let evicted = pin!(admitted.evicted());
        evicted
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_ready()
    }

    async fn later() {
        tokio::time::advance(Duration::from_millis(10)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn the_one_that_waited_the_longest_gives_way() {
        let admission = admission();
        let mut all = Vec::new();
        for _ in 0..8 {
            all.push(admission.admit(HERE).unwrap());
            later().await;
        }
        // Simulate a request on each of the first two connections. After that, the third connection
        // is the one that has waited longest.
        for one in &all[..2] {
            one.works();
            one.waits();
        }
        let newcomer = admission.admit(HERE).unwrap();
        let gone: Vec<_> = all.iter().map(is_evicted).collect();
        assert_eq!(gone.iter().position(|gone| *gone), Some(2));
        assert_eq!(gone.iter().filter(|gone| **gone).count(), 1);
        assert_eq!(admission.count(), 8);
        drop((all, newcomer));
        assert_eq!(admission.count(), 0);
        assert!(admission.lock().connections.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_on_does_not_make_it_younger() {
        let admission = admission();
        let all: Vec<_> = (0..8).map(|_| admission.admit(HERE).unwrap()).collect();
        later().await;
        all[0].waits();
        let _newcomer = admission.admit(HERE).unwrap();
        assert!(is_evicted(&all[0]));
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_gives_way_that_the_node_works_for() {
        let admission = admission();
        let all: Vec<_> = (0..8).map(|_| admission.admit(HERE).unwrap()).collect();
        all.iter().for_each(Admitted::works);
        assert!(admission.admit(HERE).is_none());
        assert!(admission.admit(host(1)).is_none());
        assert!(!admission.make_room());
        all[5].waits();
        assert!(admission.admit(host(1)).is_some());
        assert!(is_evicted(&all[5]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_host_that_opens_many_competes_with_itself() {
        let admission = admission();
        let probe = admission.admit(host(1)).unwrap();
        later().await;
        let greedy: Vec<_> = (0..600)
            .map(|_| admission.admit(host(2)).unwrap())
            .collect();
        assert_eq!(admission.count(), 5);
        assert_eq!(greedy.iter().filter(|one| is_evicted(one)).count(), 596);
        // These connections fill the port. After that, each new connection replaces a connection of
        // the address that has the most connections.
        let others: Vec<_> = (3..9)
            .map(|last| admission.admit(host(last)).unwrap())
            .collect();
        assert_eq!(admission.count(), 8);
        assert!(!is_evicted(&probe) && !others.iter().any(is_evicted));
        // Now no address has more than one connection.
        let _second = admission.admit(host(3)).unwrap();
        assert!(is_evicted(&others[0]) && !is_evicted(&probe));
        let _first = admission.admit(host(9)).unwrap();
        assert!(is_evicted(&probe), "it was idle for the longest time");
    }

    #[tokio::test(start_paused = true)]
    async fn connections_with_a_name_keep_their_places_but_for_a_reserve() {
        let admission = admission();
        let names: [Arc<str>; 2] = ["ann".into(), "bo".into()];
        let admit = |last, name: &Arc<str>| {
            let admitted = admission.admit(host(last)).unwrap();
            assert!(admitted.belongs_to(name) && admitted.belongs_to(name));
            admitted
        };
        let known: Vec<_> = (0..6).map(|last| admit(last, &names[0])).collect();
        later().await;
        let strangers: Vec<_> = (10..40)
            .map(|last| admission.admit(host(last)).unwrap())
            .collect();
        assert_eq!(admission.count(), 8);
        assert!(!known.iter().any(is_evicted));
        assert_eq!(strangers.iter().filter(|one| is_evicted(one)).count(), 28);
        // A new client can still authenticate. Its connection then leaves the reserve for
        // unauthenticated clients. To refill this reserve, the next new connection replaces an
        // authenticated connection.
        let newcomer = strangers.last().unwrap();
        assert!(newcomer.belongs_to(&names[1]));
        let next = admission.admit(host(50)).unwrap();
        assert!(is_evicted(&known[0]) && !is_evicted(newcomer));
        drop((known, strangers, next));
        assert_eq!((admission.count(), admission.lock().named), (0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_with_many_connections_gives_up_its_own() {
        let admission = admission();
        let name: Arc<str> = "ann".into();
        let mut all = Vec::new();
        for last in 0..6 {
            all.push(admission.admit(host(last)).unwrap());
            assert!(all[usize::from(last)].belongs_to(&name));
            later().await;
        }
        // The last two connection slots are reserved for other clients. So when this client opens a
        // seventh connection, the client's oldest connection is closed.
        all.push(admission.admit(host(7)).unwrap());
        assert!(all[6].belongs_to(&name));
        let gone: Vec<_> = all.iter().map(is_evicted).collect();
        assert_eq!(gone.iter().position(|gone| *gone), Some(0));
        all.iter().for_each(Admitted::works);
        let one_more = admission.admit(host(8)).unwrap();
        assert!(!one_more.belongs_to(&name));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_came_first_shares_its_idle_connections() {
        let names: [Arc<str>; 2] = ["ann".into(), "bo".into()];
        let left = |all: &[Admitted]| all.iter().filter(|one| !is_evicted(one)).count();
        for (works, shared) in [(false, (4, 3)), (true, (6, 1))] {
            let admission = admission();
            let admit = |last, name: &Arc<str>| {
                let admitted = admission.admit(host(last)).unwrap();
                assert!(admitted.belongs_to(name));
                admitted
            };
            let first: Vec<_> = (0..6).map(|last| admit(last, &names[0])).collect();
            if works {
                first.iter().for_each(Admitted::works);
            }
            let second: Vec<_> = (10..20).map(|last| admit(last, &names[1])).collect();
            assert_eq!((left(&first), left(&second)), shared);
        }
    }
}
