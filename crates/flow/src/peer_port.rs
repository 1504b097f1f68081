//! Peer port: decides which streams get the room of that port.
//!
//! A stream is *busy* if closing it would do harm, and only the others make room for new ones. Most
//! busy streams are the links of workers, so those are refused first:
//!
//! | if more than | of the port are | then this is refused |
//! |---|---|---|
//! | a quarter | busy | a node's second link. It does with one |
//! | 4/5, or all but 256 | links | a worker's link, unless the worker has leases |
//! | 9/10, or all but 128 | busy | any worker's link, unless it replaces one without leases |
//!
//! The rest is for Raft and gossip.

use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use dui_core::mutex::lock;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::connections::{Admission, Admitted, Bounds};

/// The most open streams from one address. A node needs only a few.
pub const PER_ADDRESS_MAX: usize = 64;
/// The most streams that have not proven the cluster key yet. Anybody can open them.
const UNPROVEN_MAX: usize = 1_024;
const RESERVE_MAX: usize = 256;
/// For how long a refusal is reported.
const REPORTED_FOR: Duration = Duration::from_secs(60);

/// Why a node opens a link. Nodes send the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Purpose {
    /// An older node does not tell, so it may have leases.
    Untold = 0,
    /// The node has leases to renew.
    Renewals = 1,
    /// The node has a link already.
    Second = 2,
    Requests = 3,
}

/// How full the port is.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fill {
    pub busy: usize,
    pub total: usize,
    /// Whether the port has lately refused a stream that its node needed.
    pub has_refused: bool,
}

#[derive(Debug)]
pub struct PeerPort {
    admission: Admission,
    total: usize,
    unproven: AtomicUsize,
    refused_at: Mutex<Option<Instant>>,
    /// The links that give way to renewals, the latest one last.
    yielding: Mutex<Vec<Weak<KeptLink>>>,
    /// Each link has a clone.
    links: Arc<()>,
}

/// The place of a link.
#[derive(Debug)]
pub struct KeptLink {
    /// Tells the link to give way.
    pub replaced: Notify,
    _counted: Arc<()>,
}

/// Counts a stream until it has proven the cluster key.
pub struct Unproven<'a>(&'a AtomicUsize);

impl PeerPort {
    pub fn new(total: usize) -> Self {
        let bounds = Bounds {
            total,
            // Peers have no names.
            unnamed: total,
            per_address: PER_ADDRESS_MAX.min(total.div_ceil(4)),
            // All nodes of a host share the loopback address.
            per_loopback_address: total,
        };
        Self {
            admission: Admission::new(bounds),
            total,
            unproven: AtomicUsize::new(0),
            refused_at: Mutex::default(),
            yielding: Mutex::default(),
            links: Arc::default(),
        }
    }

    pub fn fill(&self) -> Fill {
        Fill {
            busy: self.admission.busy(),
            total: self.total,
            has_refused: lock(&self.refused_at).is_some_and(|at| at.elapsed() < REPORTED_FOR),
        }
    }

    /// Accepts a connection, if need be in place of one that is not busy.
    pub fn admit(&self, from: IpAddr) -> Option<Admitted> {
        if self.unproven.load(Ordering::Relaxed) >= UNPROVEN_MAX {
            self.admission.make_room();
        }
        let admitted = self.admission.admit(from);
        if admitted.is_some() || self.admission.count() < self.total {
            return admitted;
        }
        // Among hosts with few streams each, none gives way to another. But this may be Raft.
        if !self.admission.make_room() {
            self.note_refusal();
        }
        self.admission.admit(from)
    }

    pub fn unproven(&self) -> Unproven<'_> {
        self.unproven.fetch_add(1, Ordering::Relaxed);
        Unproven(&self.unproven)
    }

    /// `None` if a busy stream may not stay as a link.
    pub fn keep_link(&self, purpose: Purpose, is_of_manager: bool) -> Option<Arc<KeptLink>> {
        let mut yielding = lock(&self.yielding);
        let reserve = (self.total / 5).min(RESERVE_MAX);
        // Both numbers include the new link.
        let (busy, links) = (self.admission.busy(), Arc::strong_count(&self.links));
        let is_crowded = busy > self.total - reserve / 2;
        let (is_full, yields) = match purpose {
            Purpose::Second => (busy > self.total / 4, true),
            _ if is_of_manager => (false, false),
            Purpose::Requests => (is_crowded || links > self.total - reserve, true),
            Purpose::Renewals | Purpose::Untold => (is_crowded, false),
        };
        if is_full {
            if purpose != Purpose::Second {
                self.note_refusal();
            }
            let mut others = std::iter::from_fn(|| yielding.pop_if(|_| !yields));
            others.find_map(|it| it.upgrade())?.replaced.notify_one();
        }
        let kept = Arc::new(KeptLink {
            replaced: Notify::new(),
            _counted: self.links.clone(),
        });
        if yields {
            if yielding.len() == yielding.capacity() {
                yielding.retain(|it| it.strong_count() > 0);
            }
            yielding.push(Arc::downgrade(&kept));
        }
        Some(kept)
    }

    fn note_refusal(&self) {
        *lock(&self.refused_at) = Some(Instant::now());
    }
}

impl Drop for Unproven<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn each_kind_of_link_leaves_room_for_the_more_important_ones() {
        let (port, mut links) = (PeerPort::new(100), Vec::<(Admitted, Arc<KeptLink>)>::new());
        let gossip = [(); 5].map(|()| port.admit(Ipv4Addr::LOCALHOST.into()));
        gossip.iter().flatten().for_each(Admitted::works);
        let mut open = |purpose, is_of_manager| {
            let mut opened = 0;
            while let Some(link) = port.admit(Ipv4Addr::LOCALHOST.into()) {
                link.works();
                let Some(kept) = port.keep_link(purpose, is_of_manager) else {
                    break;
                };
                links.push((link, kept));
                links.retain(|(_, kept)| kept.replaced.notified().now_or_never().is_none());
                opened += 1;
            }
            (opened, port.fill().has_refused)
        };
        assert_eq!(open(Purpose::Second, true), (20, false));
        assert_eq!(open(Purpose::Requests, false), (60, true));
        assert_eq!(open(Purpose::Renewals, false), (85, true));
        assert_eq!(open(Purpose::Requests, true), (10, true));
        drop((links, gossip));
        assert_eq!(port.fill().busy, 0);
    }

    #[tokio::test]
    async fn a_host_with_busy_streams_replaces_the_idle_stream_of_a_host_with_fewer() {
        let (port, host) = (PeerPort::new(12), |last| IpAddr::from([10, 0, 0, last]));
        let streams = [0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10].map(|it| port.admit(host(it)));
        streams.iter().flatten().take(11).for_each(Admitted::works);
        assert!(port.admit(host(0)).is_some());
    }

    #[tokio::test]
    async fn a_large_port_has_no_more_room_for_strangers() {
        let port = PeerPort::new(100 * UNPROVEN_MAX);
        let open = |_| (port.admit(Ipv4Addr::LOCALHOST.into()), port.unproven());
        let _strangers: Vec<_> = (0..UNPROVEN_MAX + 10).map(open).collect();
        assert_eq!(port.admission.count(), UNPROVEN_MAX);
    }
}
