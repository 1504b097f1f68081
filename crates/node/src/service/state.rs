//! State: what all users of the service on one node share.

use std::fmt;
use std::sync::{Arc, Mutex};

use dui_flow::allowance::Allowance;
use dui_flow::client_shares::Shares;
use dui_flow::priority::URGENT_LINK_BYTES_MAX;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};

use super::forward::links::Links;
use super::forward::ways::Ways;
use super::gathering::Gatherings;
use super::lock::arrivals::Arrivals;
use super::lock::order::Orders;
use super::rights::passwords::Passwords;
use super::rights::rules::Rules;
use super::roster::spread::Spread;
use super::tie_list::TieList;
use super::top::Latest;
use super::watch::feed::Feeds;
use super::watch::sources::Sources;
use super::watch::taps::Taps;
use super::watch::turns::Turns;
use crate::managers::ManagersState;
use crate::rpc::RpcClient;

/// How many forwarded streams of watches begin in one round of the event loop.
const OPENINGS_MAX: usize = 32;

pub(crate) struct State {
    pub(super) feeds: Feeds,
    pub(super) sources: Sources,
    pub(super) taps: Taps,
    pub(super) turns: Turns,
    /// Set while a task looks out for the loss of the leader.
    pub(super) sentry: Mutex<Option<watch::Receiver<()>>>,
    pub(super) openings: Semaphore,
    pub(super) gatherings: Gatherings,
    pub(super) orders: Orders,
    pub(super) arrivals: Arrivals,
    pub(super) links: Links,
    pub(super) urgent_bytes: Allowance,
    pub(crate) ways: Arc<Ways>,
    pub(super) rules: Rules,
    pub(super) spread: Spread,
    pub(super) passwords: Passwords,
    pub(super) ties: TieList,
    pub(super) top: Latest,
    /// What the writes in progress add to the store.
    pub(super) pending_bytes: Arc<Mutex<Shares>>,
    /// Turns true when the program closes its node. Each lease that is not revoked yet has a receiver.
    pub(super) closing: watch::Sender<bool>,
    /// The runtime of the node. That of a caller may shut down before the node stops.
    pub(super) runtime: Handle,
}

impl State {
    /// Call this on the runtime of the node.
    pub(crate) fn new(managers: &Arc<ManagersState>, rpc: Option<RpcClient>) -> Arc<Self> {
        let (copied, changed) = (managers.clone(), managers.clone());
        let ways = Arc::<Ways>::default();
        Arc::new(Self {
            feeds: Feeds::of(
                move || copied.copy(),
                move || Some(changed.replica.changes()),
            ),
            sources: Sources::default(),
            taps: Taps::default(),
            turns: Turns::default(),
            sentry: Mutex::default(),
            openings: Semaphore::new(OPENINGS_MAX),
            gatherings: Gatherings::default(),
            orders: Orders::default(),
            arrivals: Arrivals::default(),
            links: Links::new(managers.replica.clone(), rpc, ways.clone()),
            urgent_bytes: Allowance::new(URGENT_LINK_BYTES_MAX),
            ways,
            rules: Rules::default(),
            spread: Spread::default(),
            passwords: Passwords::new(),
            ties: TieList::default(),
            top: Latest::default(),
            pending_bytes: Arc::default(),
            closing: watch::Sender::default(),
            runtime: Handle::current(),
        })
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("State")
    }
}
