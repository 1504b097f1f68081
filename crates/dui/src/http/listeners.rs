//! Listeners: opens the client port, the health port and further ports. When the node's address
//! changes, the ports are reopened at the new address.
//!
//! If a port is bound to an address other than loopback, it is also opened on 127.0.0.1. So
//! `dui leave` and health checks on the same host do not need to know the node's address. These
//! local clients keep working when the node's address changes.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use dui_node::{HostIp, Port, bind_tcp};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

/// How long to wait after the first failed attempt to reopen a port at the node's new address. The
/// delay doubles with each attempt.
const RETRY_FIRST: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// The listeners of one port.
pub(super) struct Listeners {
    pub(super) what: &'static str,
    pub(super) address: SocketAddr,
    pub(super) first: TcpListener,
    /// A second listener, on the loopback address. `None` if the first listener is
    /// bound to loopback or to all addresses.
    pub(super) home: Option<TcpListener>,
}

impl Listeners {
    /// Listens on `port` at the IP address `bind`.
    ///
    /// # Errors
    /// Why the port cannot be opened, and what to do.
    pub(super) fn open(what: &'static str, bind: HostIp, port: Port) -> Result<Self, String> {
        let first = listen(bind, port)?;
        let address: SocketAddr = first.local_addr().map_err(|error| error.to_string())?;
        let apart = !bind.ip().is_loopback() && !bind.ip().is_unspecified();
        let home: IpAddr = Ipv4Addr::LOCALHOST.into();
        let home = apart.then(|| listen(home.into(), same(address)));
        Ok(Self {
            what,
            address,
            first,
            home: home.transpose()?,
        })
    }
}

/// Reopens one port at the new address when the node's address changes.
pub(super) struct Mover {
    what: &'static str,
    at: SocketAddr,
    moves: mpsc::Sender<TcpListener>,
}

impl Mover {
    /// Creates a `Mover`, which opens this port again when the node's address changes. Also returns
    /// a channel that receives each new listener.
    pub(super) fn of(listeners: &Listeners) -> (Self, mpsc::Receiver<TcpListener>) {
        let (moves, moved) = mpsc::channel(1);
        let mover = Self {
            what: listeners.what,
            at: listeners.address,
            moves,
        };
        (mover, moved)
    }

    /// Opens the port at `ip`. Returns `false` on failure, and the caller must then try again
    /// later. `told` records whether the failure was already logged.
    async fn go(&mut self, ip: HostIp, told: &mut bool) -> bool {
        if ip == self.at.into() {
            return true;
        }
        match listen(ip, same(self.at)) {
            Ok(listener) => {
                // `local_addr` cannot fail, because the listener was just opened.
                self.at = listener.local_addr().unwrap_or(self.at);
                // Ignore the error. `send` fails only during shutdown, after the server has ended.
                let _ = self.moves.send(listener).await;
                true
            }
            Err(reason) => {
                if !std::mem::replace(told, true) {
                    tracing::warn!(
                        target: "dui", event = "move_failed", port = self.what, address = %ip,
                        reason, remedy = "the node retries every few seconds; the port still works on 127.0.0.1",
                    );
                }
                false
            }
        }
    }
}

/// Each time the node's address changes, reopens all ports at the new address.
pub(super) async fn follow(
    mut bound: watch::Receiver<SocketAddr>,
    mut client: Mover,
    mut health: Mover,
    mut further: Vec<Mover>,
    moved: impl Fn(SocketAddr, SocketAddr),
) {
    while bound.changed().await.is_ok() {
        let (mut wait, mut told) = (RETRY_FIRST, vec![false; 2 + further.len()]);
        loop {
            let ip = (*bound.borrow_and_update()).into();
            let mut have_all_moved = true;
            for (mover, told) in [&mut client, &mut health]
                .into_iter()
                .chain(&mut further)
                .zip(&mut told)
            {
                have_all_moved &= mover.go(ip, told).await;
            }
            moved(client.at, health.at);
            if have_all_moved {
                break;
            }
            // If the address changes again during this wait, try the newest address at once.
            let again = tokio::select! {
                () = sleep(wait) => Ok(()),
                changed = bound.changed() => changed,
            };
            if again.is_err() {
                return;
            }
            wait = (wait * 2).min(RETRY_MAX);
        }
    }
}

fn listen(ip: HostIp, port: Port) -> Result<TcpListener, String> {
    let listener = bind_tcp(ip, port).map_err(|error| error.to_string())?;
    TcpListener::from_std(listener).map_err(|error| error.to_string())
}

/// Returns a `Port` that requires exactly the port number of `address`. The number must not change,
/// because other programs already know it.
fn same(address: SocketAddr) -> Port {
    Port {
        number: address.port(),
        asked: true,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const ANY: Port = Port {
        number: 0,
        asked: true,
    };

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([127, 0, 92, last])
    }

    fn host(last: u8) -> HostIp {
        ip(last).into()
    }

    #[tokio::test]
    async fn a_port_that_is_taken_at_the_new_address_is_moved_to_once_it_is_free() {
        let client = Listeners::open("client", host(1), ANY).unwrap();
        let health = Listeners::open("health", host(1), ANY).unwrap();
        let taken = listen(host(2), same(client.address)).unwrap();
        let (client_mover, mut clients) = Mover::of(&client);
        let (health_mover, mut probes) = Mover::of(&health);
        let (node, bound) = watch::channel(SocketAddr::new(ip(1), 1));
        let (seen, mut places) = watch::channel((client.address, health.address));
        let etcd = Listeners::open("etcd", host(1), ANY).unwrap();
        let (etcd_mover, mut more) = Mover::of(&etcd);
        let moved = move |c, h| {
            seen.send_replace((c, h));
        };
        let etcd_mover = vec![etcd_mover];
        let follower = follow(bound, client_mover, health_mover, etcd_mover, moved);
        let follower = tokio::spawn(follower);
        node.send_replace(SocketAddr::new(ip(2), 1));
        let moved = probes.recv().await.unwrap().local_addr().unwrap();
        assert_eq!(moved, SocketAddr::new(ip(2), health.address.port()));
        let moved = more.recv().await.unwrap().local_addr().unwrap();
        assert_eq!(moved, SocketAddr::new(ip(2), etcd.address.port()));
        let (at, _) = *places
            .wait_for(|(_, health)| health.ip() == ip(2))
            .await
            .unwrap();
        assert_eq!(at.ip(), ip(1), "the client port is where it was");
        drop(taken);
        let moved = clients.recv().await.unwrap().local_addr().unwrap();
        assert_eq!(moved, SocketAddr::new(ip(2), client.address.port()));
        drop(node);
        follower.await.unwrap();
    }
}
