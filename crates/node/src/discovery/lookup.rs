//! Lookup: finds peers by fixed addresses and by DNS names. It resolves the names
//! periodically.
//!
//! In an orchestrator, the name of a service resolves to the addresses of all its tasks. Examples
//! are `tasks.web` in Swarm and headless services in Kubernetes. The time to live of such a DNS
//! answer does not predict when the addresses will change. So the node repeats the lookup every
//! second while it knows no other node, and every ten seconds otherwise. If a later query gets no
//! answer, the node keeps the addresses that it has found.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use super::background::{Background, Findings};
use super::provider::Situation;
use super::reach::Reach;
use super::state::Line;
use crate::options::{Host, PeerPlace};
use crate::resolve::look_up;

pub(super) const DNS: &str = "dns";
pub(super) const STATIC: &str = "static";

/// The interval between lookups while the node knows no other node. When the node knows other
/// nodes, the interval is `INTERVAL`.
const ALONE_INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_secs(10);

/// Starts the task that looks up names. Fixed addresses are reported at once.
pub(super) fn start(
    provider: &'static str,
    places: Vec<PeerPlace>,
    node: watch::Receiver<Situation>,
    line: Line,
) -> Background {
    Background::start(provider, move |findings| {
        follow(places, node, line, findings)
    })
}

async fn follow(
    places: Vec<PeerPlace>,
    mut node: watch::Receiver<Situation>,
    line: Line,
    mut findings: Findings,
) {
    let named = |place: &PeerPlace| matches!(place.host, Host::Name(_));
    let names = places.iter().any(named);
    let mut known: Vec<Vec<SocketAddr>> = vec![Vec::new(); places.len()];
    let mut failures = 0;
    loop {
        let here = node.borrow_and_update().here;
        let reach = Reach::of(here);
        let mut errors = Vec::new();
        for (place, known) in places.iter().zip(&mut known) {
            match reach.literal(place) {
                None => {}
                Some(Ok(address)) => *known = vec![address],
                Some(Err(error)) => {
                    known.clear();
                    errors.push(error);
                }
            }
        }
        if !findings.tell(known.concat()).await {
            return;
        }
        let mut unanswered = false;
        for (place, known) in places.iter().zip(&mut known) {
            let Host::Name(name) = &place.host else {
                continue;
            };
            match look_up(name, here.ip().is_ipv4()).await {
                Ok(ips) => {
                    let why = ips.first().and_then(|ip| Some((*ip, reach.why_not(*ip)?)));
                    if let Some((ip, why)) = why {
                        errors.push(format!("'{name}' resolves to {ip}: {why}"));
                    }
                    let usable = ips.into_iter().filter(|ip| reach.why_not(*ip).is_none());
                    *known = usable.map(|ip| SocketAddr::new(ip, place.port)).collect();
                }
                Err(error) => {
                    unanswered = true;
                    errors.push(error);
                }
            }
        }
        failures = if unanswered { failures + 1 } else { 0 };
        match errors.as_slice() {
            [] => line.works(),
            errors => line.fails(errors.join("; ")),
        }
        if !findings.tell(known.concat()).await {
            return;
        }
        let wait = wait(node.borrow_and_update().alone, failures);
        tokio::select! {
            () = sleep(wait), if names => {}
            // Wake up when the node's situation changes. For example, if the node has just lost all
            // other nodes, it looks the names up at once.
            changed = node.changed() => if changed.is_err() {
                return;
            }
        }
    }
}

/// The time until the next query. It is longer after several failures in a row.
fn wait(alone: bool, failures: u32) -> Duration {
    let usual = if alone { ALONE_INTERVAL } else { INTERVAL };
    (usual * (1 << failures.saturating_sub(1).min(4))).min(INTERVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_alone_asks_often_and_failures_slow_it_down() {
        let secs = |alone, failures| wait(alone, failures).as_secs();
        assert_eq!([secs(true, 0), secs(false, 0)], [1, 10]);
        let after = [1, 2, 3, 4, 5, 50].map(|failures| secs(true, failures));
        assert_eq!(after, [1, 2, 4, 8, 10, 10]);
        assert_eq!(secs(false, 50), 10);
    }
}
