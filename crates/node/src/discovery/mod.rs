//! Discovery: runs the providers, which find the addresses of other nodes. All providers run
//! concurrently until the node stops.
//!
//! A provider receives beacons, or looks up addresses, or both. If a provider does
//! not work, the node reports the error and the remedy, and tries again. The other
//! providers continue.

mod background;
mod file;
mod lan;
mod lookup;
mod provider;
mod reach;
mod receiver;
mod state;

use std::task::{Context, Poll, Waker};

use tokio::sync::watch;

use crate::host::host_ip::HostIp;
use crate::options::{self, PeerPlace};
use lan::{Kind, Lan};
pub(crate) use provider::{Find, Provider, Situation};
pub(crate) use reach::Reach;
pub(crate) use state::Board;
pub use state::ProviderState;

/// All providers of a node.
#[derive(Debug)]
pub(crate) struct Discovery {
    providers: Vec<Box<dyn Provider>>,
    node: watch::Sender<Situation>,
    board: Board,
}

impl Discovery {
    /// Starts the chosen providers on the interface that has the address `here`. If a provider does
    /// not work, the error and the remedy are reported, and the provider tries again. The other
    /// providers continue.
    pub(crate) fn start(choices: &[options::Provider], here: HostIp, port: u16) -> Self {
        let (node, situation) = watch::channel(Situation { alone: true, here });
        let board = Board::default();
        let mut providers: Vec<Box<dyn Provider>> = Vec::new();
        // Collect all fixed addresses in one list, and all DNS names in another. The core keeps
        // only the latest address list for each provider name. So if each option had its own list,
        // the lists would overwrite each other.
        let (mut fixed, mut names): (Vec<PeerPlace>, Vec<PeerPlace>) = Default::default();
        for choice in choices {
            let kind = match choice {
                options::Provider::Multicast => Kind::Multicast,
                options::Provider::Broadcast => Kind::Broadcast,
                options::Provider::Static(places) => {
                    fixed.extend(places.iter().cloned());
                    continue;
                }
                options::Provider::Dns(place) => {
                    names.push(place.clone());
                    continue;
                }
                options::Provider::File(path) => {
                    let line = board.add(file::NAME, path.display().to_string());
                    providers.push(Box::new(file::start(path.clone(), situation.clone(), line)));
                    continue;
                }
            };
            // Skip broadcast on loopback, because multicast reaches all nodes there. IPv6 has no
            // broadcast. So if multicast is enabled (the default), skip broadcast on IPv6 too.
            let multicast = choices.contains(&options::Provider::Multicast);
            if kind == Kind::Broadcast
                && (here.ip().is_loopback() || here.ip().is_ipv6() && multicast)
            {
                continue;
            }
            let line = board.add(kind.name(), kind.detail(here, port));
            providers.push(Box::new(Lan::open(kind, here, port, line)));
        }
        for (name, mut places) in [(lookup::STATIC, fixed), (lookup::DNS, names)] {
            places.sort();
            places.dedup();
            if places.is_empty() {
                continue;
            }
            let detail: Vec<String> = places.iter().map(ToString::to_string).collect();
            let line = board.add(name, detail.join(", "));
            let lookup = lookup::start(name, places, situation.clone(), line);
            providers.push(Box::new(lookup));
        }
        Self {
            providers,
            node,
            board,
        }
    }

    /// The states of all providers.
    pub(crate) fn board(&self) -> Board {
        self.board.clone()
    }

    /// Reports when the node has moved, and whether it is alone.
    pub(crate) fn situation(&self) -> watch::Receiver<Situation> {
        self.node.subscribe()
    }

    /// Sets whether the node is alone, which means that it knows no other nodes.
    pub(crate) fn set_alone(&self, alone: bool) {
        self.node
            .send_if_modified(|node| std::mem::replace(&mut node.alone, alone) != alone);
    }

    /// Tells all providers that interfaces or addresses of this machine have changed.
    pub(crate) fn network_changed(&mut self) {
        for provider in &mut self.providers {
            provider.network_changed();
        }
    }

    /// Tells all providers that the node now uses the interface with the address `here`.
    pub(crate) fn moved(&mut self, here: HostIp) {
        for provider in &mut self.providers {
            provider.moved(here);
        }
        self.node.send_modify(|node| node.here = here);
    }

    /// Sends a beacon with every provider that can send one.
    pub(crate) fn announce(&mut self, beacon: &[u8]) {
        for provider in &mut self.providers {
            provider.announce(beacon);
        }
    }

    /// Waits until a provider has found something. Safe to cancel. If there is no provider, this
    /// function never returns.
    pub(crate) async fn next(&mut self, buffer: &mut [u8]) -> Find {
        std::future::poll_fn(|context| self.poll(context, buffer)).await
    }

    /// Returns the next beacon or address list that a provider has already found, without waiting.
    /// Returns `None` if there is nothing.
    pub(crate) fn try_next(&mut self, buffer: &mut [u8]) -> Option<Find> {
        // This call needs no waker, because it does not wait. The next call of
        // `next` registers its own waker.
        match self.poll(&mut Context::from_waker(Waker::noop()), buffer) {
            Poll::Ready(find) => Some(find),
            Poll::Pending => None,
        }
    }

    fn poll(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<Find> {
        // Poll the providers in rotation. Otherwise, a flood of beacons could starve the DNS
        // provider and the file provider.
        for _ in 0..self.providers.len() {
            self.providers.rotate_left(1);
            if let Some(provider) = self.providers.last_mut()
                && let Poll::Ready(find) = provider.poll_find(context, buffer)
            {
                return Poll::Ready(find);
            }
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::net::IpAddr;
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    fn at(text: &str) -> HostIp {
        text.parse::<IpAddr>().unwrap().into()
    }

    fn loopback() -> HostIp {
        at("127.0.0.1")
    }

    async fn beacon(discovery: &mut Discovery) -> Vec<u8> {
        let mut buffer = crate::host::udp::receive_buffer();
        let find = timeout(Duration::from_secs(5), discovery.next(&mut buffer))
            .await
            .unwrap();
        match find {
            Find::Beacon {
                provider, length, ..
            } => {
                assert_eq!(provider, "multicast");
                buffer[..length].to_vec()
            }
            other => panic!("a beacon was sent, got {other:?}"),
        }
    }

    #[tokio::test]
    async fn nodes_of_one_host_hear_one_another_and_not_themselves() {
        let choices = [options::Provider::Multicast];
        let mut ann = Discovery::start(&choices, loopback(), 17_791);
        let mut bo = Discovery::start(&choices, at("127.0.3.9"), 17_791);
        ann.announce(b"ann is here");
        assert_eq!(beacon(&mut bo).await, b"ann is here");
        bo.announce(b"bo is here");
        assert_eq!(
            beacon(&mut ann).await,
            b"bo is here",
            "the own beacon is not heard"
        );
    }

    #[tokio::test]
    async fn clusters_on_another_port_are_not_heard() {
        let choices = [options::Provider::Multicast];
        let mut blue = Discovery::start(&choices, loopback(), 17_792);
        let mut green = Discovery::start(&choices, loopback(), 17_793);
        let mut green_too = Discovery::start(&choices, loopback(), 17_793);
        blue.announce(b"blue");
        green_too.announce(b"green");
        assert_eq!(beacon(&mut green).await, b"green");
    }

    async fn found(discovery: &mut Discovery) -> Find {
        let next = discovery.next(&mut []);
        timeout(Duration::from_secs(5), next).await.unwrap()
    }

    #[tokio::test]
    async fn fixed_addresses_of_several_options_are_one_list_found_once() {
        let place = |text: &str| text.parse::<PeerPlace>().unwrap();
        let (a, b) = ("127.0.0.1:7781", "127.0.0.1:7782");
        let choices = [
            options::Provider::Static(vec![place(b), place(a)]),
            options::Provider::Static(vec![place(a)]),
        ];
        let mut discovery = Discovery::start(&choices, loopback(), 17_794);
        let expected = Find::Candidates {
            provider: "static",
            addresses: vec![a.parse().unwrap(), b.parse().unwrap()],
        };
        assert_eq!(found(&mut discovery).await, expected);
        assert_eq!(discovery.try_next(&mut []), None);
    }

    #[tokio::test]
    async fn an_address_that_this_node_cannot_use_is_told_and_the_others_are_tried() {
        let places = ["10.0.0.9:7781", "[::1]:7781"].map(|place| place.parse().unwrap());
        let choices = [options::Provider::Static(places.into())];
        let mut discovery = Discovery::start(&choices, at("::1"), 17_799);
        let expected = Find::Candidates {
            provider: "static",
            addresses: vec!["[::1]:7781".parse().unwrap()],
        };
        assert_eq!(found(&mut discovery).await, expected);
        let told = async {
            while discovery.board().read()[0].error.is_none() {
                tokio::task::yield_now().await;
            }
        };
        timeout(Duration::from_secs(5), told).await.unwrap();
        let error = discovery.board().read().remove(0).error.unwrap();
        assert!(
            error.starts_with("10.0.0.9:7781: this node is at ::1"),
            "{error}"
        );
    }

    #[tokio::test]
    async fn a_provider_that_cannot_work_says_so_and_leaves_the_others_alone() {
        let join = options::Provider::Static(vec!["[::1]:7781".parse().unwrap()]);
        let choices = [options::Provider::Multicast, join];
        let ipv6 = at("::1");
        let mut discovery = Discovery::start(&choices, ipv6, 17_795);
        assert!(matches!(
            found(&mut discovery).await,
            Find::Candidates { .. }
        ));
        let states = discovery.board().read();
        let broken = |name| states.iter().any(|s| s.name == name && s.error.is_some());
        assert!(broken("multicast") && !broken("static"), "{states:?}");
    }

    #[tokio::test]
    async fn broadcast_over_ipv6_is_missed_only_where_it_is_all_there_is() {
        let (multicast, broadcast) = (options::Provider::Multicast, options::Provider::Broadcast);
        let ipv6 = at("2001:db8::1");
        let names = |choices: &[options::Provider]| {
            let states = Discovery::start(choices, ipv6, 17_798).board().read();
            states.into_iter().map(|s| s.name).collect::<Vec<_>>()
        };
        assert_eq!(names(&[multicast, broadcast.clone()]), ["multicast"]);
        assert_eq!(names(&[broadcast]), ["broadcast"]);
    }

    #[tokio::test]
    async fn a_file_is_read_when_it_appears_and_again_when_it_changes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("peers");
        let choices = [options::Provider::File(path.clone())];
        let mut discovery = Discovery::start(&choices, loopback(), 17_797);
        let broken = || discovery.board().read()[0].error.clone();
        let told = async {
            while broken().is_none() {
                tokio::task::yield_now().await;
            }
        };
        timeout(Duration::from_secs(5), told).await.unwrap();
        assert!(broken().unwrap().contains("peers"));
        for content in ["127.0.0.1:1", "127.0.0.1:1\njunk\n127.0.0.1:20"] {
            // Write the file atomically, as other programs should: write a temporary file, and
            // rename it.
            let draft = directory.path().join("draft");
            std::fs::write(&draft, content).unwrap();
            std::fs::rename(&draft, &path).unwrap();
            let lines = content.lines().filter_map(|line| line.parse().ok());
            let expected = Find::Candidates {
                provider: "file",
                addresses: lines.collect(),
            };
            assert_eq!(found(&mut discovery).await, expected);
        }
        assert!(
            discovery.board().read()[0]
                .error
                .clone()
                .unwrap()
                .contains("line 2")
        );
    }
}
