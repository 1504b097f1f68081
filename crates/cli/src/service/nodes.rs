//! Nodes: where `dui service run` registers its instance.
//!
//! Usually that is the node on its host. A container has none, and reaches any node under a common
//! name. Its instance then has its own address, and can come back at each of them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::Duration;

use dui_client::{Client, MemberState};
use dui_node::{addresses_of, own_addresses};
use tokio::time::sleep;

use crate::args::Ask;
use crate::ask::{client_of_owner, given};
use crate::failure::Failure;

/// A host that goes silent closes no connection.
const LOOK_EVERY: Duration = Duration::from_secs(3);

/// The nodes that the user has named, the present one first.
pub(super) struct Nodes {
    asks: Vec<Ask>,
    pub(super) client: Client,
}

impl Nodes {
    pub(super) fn new(ask: &Ask) -> Result<Self, Failure> {
        let refusal = match client_of_owner(ask) {
            Ok(client) => {
                let asks = vec![ask.clone()];
                return Ok(Self { asks, client });
            }
            Err(refusal) => refusal,
        };
        let is_here = |url: &String| {
            let host = host_of(url);
            host == "localhost" || host.parse().is_ok_and(is_own)
        };
        let urls = given(&ask.address);
        if urls.len() < 2 || urls.iter().any(is_here) {
            return Err(refusal);
        }
        let mut asks = Vec::from_iter(urls.into_iter().map(|url| {
            let mut one = ask.clone();
            one.address.addr = vec![url];
            one
        }));
        let first = getrandom::u32().unwrap_or_default() as usize % asks.len();
        asks.rotate_left(first);
        let client = client_of_owner(&asks[0])?;
        Ok(Self { asks, client })
    }

    /// Turns to the next node, if there is another. With `is_refused`, it reads the token and the CA
    /// again in any case.
    pub(super) fn go_on(&mut self, is_refused: bool) {
        let has_others = self.asks.len() > 1;
        self.asks.rotate_left(1);
        if (has_others || is_refused)
            && let Ok(new) = client_of_owner(&self.asks[0])
            && (has_others || new.address() == self.client.address())
        {
            self.client = new;
        }
    }

    /// The address of this host on the way to the node. `None` if the node is on this host.
    pub(super) async fn own_address(&self) -> Result<Option<IpAddr>, String> {
        let host = host_of(self.client.address());
        let all = match host.parse() {
            Ok(ip) => vec![ip],
            Err(_) if host == "localhost" => return Ok(None),
            Err(_) => addresses_of(host).await.map_err(|it| it.to_string())?,
        };
        if self.asks.len() == 1 && !all.is_empty() && all.iter().copied().all(is_own) {
            return Ok(None);
        }
        let source = |to: &IpAddr| {
            let any: IpAddr = match to {
                IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
                IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
            };
            // This only chooses a route, and sends nothing.
            let socket = UdpSocket::bind((any, 0)).ok()?;
            socket.connect((*to, 1)).ok()?;
            Some(socket.local_addr().ok()?.ip())
        };
        let found = all.iter().find_map(source);
        found
            .map(Some)
            .ok_or_else(|| format!("there is no route to {host}"))
    }

    /// Waits until another node says that this one is down.
    pub(super) async fn down(&self, node_id: &str) {
        let mut others = self.asks.iter().cycle().skip(1);
        loop {
            sleep(LOOK_EVERY).await;
            // A new client, because a connection that is kept could lead to the silent node.
            if let Some(Ok(client)) = others.next().map(client_of_owner)
                && let Ok(member) = client.with_timeout(LOOK_EVERY).member(node_id).await
                && matches!(member.state, MemberState::Failed | MemberState::Left)
            {
                return;
            }
        }
    }
}

fn is_own(ip: IpAddr) -> bool {
    ip.is_loopback() || ip.is_unspecified() || own_addresses().contains(&ip)
}

fn host_of(url: &str) -> &str {
    let rest = url.rsplit("//").next().unwrap_or(url).trim_end_matches('/');
    let host = rest
        .rsplit_once(':')
        .filter(|it| it.1.parse::<u16>().is_ok());
    host.map_or(rest, |it| it.0).trim_matches(['[', ']'])
}
