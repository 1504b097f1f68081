//! Sessions: when a session of Consul ends, because what it is bound to has ended.
//!
//! dui sees a restart of a node within milliseconds. If that ended sessions, each upgrade would cause
//! failovers. So a lost node or check gets some time. But whatever returns within that time would keep
//! a dead holder's lock. So a session also has a *mark* of its node: the boot of the host, and the
//! registrations of its checks. Whenever one of these may have changed, the leader asks for it again.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{Mono, NodeId};

use crate::catalog::{Catalog, Node, Presence};
use crate::owner::Owner;
use crate::record::Status;

/// The check that stands for the node itself.
pub const NODE_CHECK: &str = "serfHealth";

/// What is wrong with a bond, and for how long that may last.
type Trouble = (&'static str, Duration);
const NODE_GONE: Trouble = ("its node is gone", Duration::from_secs(30));
/// The leader's catalog can be a moment behind that of the session's node.
const CHECK_FAILED: Trouble = ("a check has failed", Duration::from_secs(1));
const CHECK_GONE: Trouble = ("a check was removed", Duration::from_secs(5));
const ASK_AGAIN: Duration = Duration::from_secs(5);

/// What some sessions depend on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bond {
    /// The name of the node.
    pub node: String,
    /// Its id, a space and its [`mark`]. Only the id if the holder is on another host and has a TTL,
    /// or if an older release has stored it.
    pub anchor: String,
    pub checks: Vec<String>,
    /// Whether the sessions have a TTL, and the node is not expelled.
    pub may_wait: bool,
}

/// What the leader sees of a mark: the node, its incarnation, and when the checks were registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sight(pub NodeId, u64, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// Ask the node for its mark, and call [`Reaper::handle_mark`] if it answers.
    Ask(Sight),
    /// End the sessions, for this reason.
    End(&'static str),
}

/// It lasts for one term of a leader.
#[derive(Debug, Default)]
pub struct Reaper(BTreeMap<Bond, Known>);

#[derive(Debug, Default)]
struct Known {
    trouble: Option<(Trouble, Mono)>,
    confirmed: Option<Sight>,
    /// The last mark with all checks, if the node has restarted since the anchor.
    mark: Option<String>,
    ask_at: Mono,
    broken: Option<&'static str>,
}

impl Reaper {
    pub fn look<'a>(
        &mut self,
        now: Mono,
        bonds: impl Iterator<Item = &'a Bond>,
        catalog: &Catalog,
        incarnation: impl Fn(NodeId) -> u64,
    ) -> Vec<(&'a Bond, Output)> {
        let (mut before, mut outputs) = (take(&mut self.0), Vec::new());
        for bond in bonds {
            let (own, mut known) = before
                .remove_entry(bond)
                .unwrap_or_else(|| (bond.clone(), Known::default()));
            let node = bond.node_in(catalog);
            let trouble = node.map_or(bond.loss(catalog), |it| bond.trouble(catalog, it));
            known.trouble =
                trouble.map(|it| known.trouble.filter(|old| old.0 == it).unwrap_or((it, now)));
            let due = known
                .trouble
                .filter(|((_, patience), since)| now - *since >= *patience);
            let sight = node
                .filter(|_| bond.mark().is_some())
                .map(|it| Sight(it.id, incarnation(it.id), bond.registered(catalog, it.id)));
            if let Some(reason) = known.broken.or(due.map(|it| it.0.0)) {
                outputs.push((bond, Output::End(reason)));
            } else if let Some(sight) =
                sight.filter(|it| known.confirmed != Some(*it) && now >= known.ask_at)
            {
                known.ask_at = now + ASK_AGAIN;
                outputs.push((bond, Output::Ask(sight)));
            }
            self.0.insert(own, known);
        }
        outputs
    }

    /// The mark is empty if the node is older, or only starts. It is then asked again.
    pub fn handle_mark(&mut self, bond: &Bond, sight: Sight, mark: &str) {
        let Some(known) = self.0.get_mut(bond) else {
            return;
        };
        let then = known.mark.as_deref().or(bond.mark()).and_then(Mark::parse);
        let Some((then, now)) = then.zip(Mark::parse(mark)) else {
            return;
        };
        (known.confirmed, known.ask_at) = (Some(sight), Mono::ZERO);
        if then.boot != now.boot && !then.boot.is_empty() && !now.boot.is_empty() {
            known.broken = Some("its host has rebooted");
        } else if then.run == now.run && then.times != now.times {
            known.broken = Some(CHECK_GONE.0);
        } else if then.count == now.count {
            known.mark = Some(mark.into());
        }
    }
}

struct Mark<'a> {
    boot: &'a str,
    run: &'a str,
    /// How many of the checks are registered, and the sum of the times at which they were.
    count: &'a str,
    times: &'a str,
}

impl<'a> Mark<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let [boot, run, count, times] = Vec::from_iter(text.split(' ')).try_into().ok()?;
        Some(Self {
            boot,
            run,
            count,
            times,
        })
    }
}

impl Bond {
    fn mark(&self) -> Option<&str> {
        Some(self.anchor.split_once(' ')?.1).filter(|it| !it.is_empty())
    }

    fn own_node<'a>(&self, catalog: &'a Catalog) -> Option<&'a Arc<Node>> {
        catalog.node(self.anchor.split(' ').next()?.parse().ok()?)
    }

    /// Containers leave for good at each upgrade, while a holder behind their load balancer lives on.
    fn loss(&self, catalog: &Catalog) -> Option<Trouble> {
        let has_failed = self.own_node(catalog).is_some_and(|it| !it.has_left);
        (has_failed || !self.may_wait || self.mark().is_some()).then_some(NODE_GONE)
    }

    /// A node without a data directory returns with another id. But while the session's own node may
    /// only be restarting, a namesake on another host is not its successor.
    fn node_in<'a>(&'a self, catalog: &'a Catalog) -> Option<&'a Node> {
        let own = self.own_node(catalog);
        let may_succeed = |it: &Node| {
            own.is_none_or(|own| {
                own.presence == Presence::Down || own.address.ip() == it.address.ip()
            })
        };
        let mut all = own
            .into_iter()
            .chain(catalog.named(&self.node))
            .map(|it| &**it);
        all.find(|it| it.presence == Presence::Up && may_succeed(it))
    }

    fn trouble(&self, catalog: &Catalog, node: &Node) -> Option<Trouble> {
        self.checks
            .iter()
            .find_map(|id| match status_of(catalog, node, id) {
                None => Some(CHECK_GONE),
                Some(Status::Critical) => Some(CHECK_FAILED),
                Some(_) => None,
            })
    }

    fn registered(&self, catalog: &Catalog, node: NodeId) -> u64 {
        let all = catalog.records_of(node).map(|it| it.1);
        let checked = all.filter(|it| {
            it.checks
                .iter()
                .any(|check| self.checks.contains(&check.id))
        });
        checked.fold(0, |sum, it| sum.wrapping_add(it.created_ms))
    }
}

/// `run` names the process of the node. Instances register again after its restart, so only within one
/// run does a new registration show a new holder.
pub fn mark<'a>(
    boot: &str,
    run: &str,
    owner: &Owner,
    checks: impl Iterator<Item = &'a str>,
) -> String {
    let instances = checks.filter_map(|it| owner.instance(&owner.of_check(it)?.definition.id()));
    let (count, times) = instances.fold((0, 0_u64), |(count, sum), it| {
        (count + 1, sum.wrapping_add(it.created_ms))
    });
    format!("{boot} {run} {count} {times}")
}

pub fn status_of(catalog: &Catalog, node: &Node, check: &str) -> Option<Status> {
    if check == NODE_CHECK {
        return Some(if node.presence == Presence::Up {
            Status::Passing
        } else {
            Status::Critical
        });
    }
    let of_instances = catalog.of_node(node.id).flat_map(|it| &it.1.checks);
    let found = catalog
        .checks_of(node.id)
        .chain(of_instances)
        .find(|it| it.id == check)?;
    // A check that is only held back has not failed again.
    Some(if found.held_back.is_some() {
        Status::Passing
    } else {
        found.status()
    })
}
