//! Moving: opens the peer sockets again at the node's new address.
//!
//! First, the new sockets are opened. Then all packets in the old sockets are read, and the old
//! sockets are closed. Finally, the node announces its new address to the other nodes. Packets can
//! be lost during the move. If another program uses the port at the new address, the node keeps its
//! old sockets and tries again.

use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use dui_core::Input;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::error::StartError;
use crate::event_loop::readiness::Readiness;
use crate::event_loop::shell::Shell;
use crate::host::ports;
use crate::host::udp::{Look, PeerSocket};
use crate::location::Location;
use crate::options::Port;
use crate::streams::Listener;

/// The delay before the first retry of a failed move to a new address. The delay doubles with each
/// retry, up to `RETRY_MAX`.
const RETRY_FIRST: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// The largest number of packets that the node reads from its old socket before it closes that
/// socket.
const LAST_PACKETS_MAX: usize = 1_024;

/// The address of a node, and the sockets that are bound to that address.
#[derive(Debug)]
pub(crate) struct Home {
    pub(crate) udp: Readiness,
    pub(crate) listener: Listener,
    location: Location,
    /// Publishes the bound address of the sockets to other parts of the program.
    bound: watch::Sender<SocketAddr>,
}

impl Home {
    /// Opens the sockets.
    ///
    /// # Errors
    /// The same as for [`bind_tcp`](crate::bind_tcp).
    pub(crate) fn open(location: Location, port: Port) -> Result<Self, StartError> {
        let (udp, listener, bound) = sockets(&location, port)?;
        Ok(Self {
            udp,
            listener,
            location,
            bound: watch::Sender::new(bound),
        })
    }

    /// The address to which the sockets are bound. The returned channel is notified of each change
    /// of this address.
    pub(crate) fn bound(&self) -> watch::Receiver<SocketAddr> {
        self.bound.subscribe()
    }

    /// The address that is advertised to other nodes.
    pub(crate) fn advertised(&self) -> SocketAddr {
        let port = self.bound.borrow().port();
        SocketAddr::new(self.location.advertise(), port)
    }

    async fn move_to(
        &mut self,
        to: &Location,
        shell: &mut Shell,
        buffer: &mut [u8],
    ) -> Result<(), StartError> {
        let from = self.advertised();
        if to.bind() != self.location.bind() {
            // Use the same port number at the new address, because other nodes know this number.
            let port = Port {
                number: from.port(),
                asked: true,
            };
            let (udp, listener, bound) = sockets(to, port)?;
            for _ in 0..LAST_PACKETS_MAX {
                match self.udp.socket().receive(buffer) {
                    Look::Found((length, from)) => {
                        let bytes = &buffer[..length];
                        shell.tell(Input::Datagram { from, bytes }).await;
                    }
                    Look::Useless => {}
                    Look::Empty => break,
                }
            }
            self.udp = udp;
            self.listener = listener;
            self.bound.send_replace(bound);
            shell.use_socket(self.udp.socket().clone(), to.bind());
        }
        self.location = to.clone();
        shell.discovery.moved(to.interface());
        let address = self.advertised();
        tracing::info!(
            target: "dui", event = "address_changed", %from, %address, reason = to.reason(),
        );
        shell.tell(Input::Readdressed { address }).await;
        Ok(())
    }
}

fn sockets(at: &Location, port: Port) -> Result<(Readiness, Listener, SocketAddr), StartError> {
    let (udp, listener) = ports::bind_peer(at.bind(), port)?;
    let failed = |source| StartError::Socket {
        address: at.bind().at(port.number),
        source,
    };
    let bound = udp.local_addr().map_err(failed)?;
    let udp = PeerSocket::new(udp, at.bind()).map_err(failed)?;
    let udp = Readiness::new(udp).map_err(failed)?;
    let listener = Listener::new(listener).map_err(failed)?;
    Ok((udp, listener, bound))
}

/// A pending change of the node's address.
#[derive(Debug, Default)]
pub(crate) struct Moving {
    open: Option<Open>,
}

#[derive(Debug)]
struct Open {
    to: Location,
    due: Instant,
    wait: Duration,
    /// The last failure that was logged.
    told: Option<String>,
}

impl Moving {
    /// Sets the address to which the node must move.
    pub(crate) fn want(&mut self, to: Location) {
        self.open = Some(Open {
            to,
            due: Instant::now(),
            wait: RETRY_FIRST,
            told: None,
        });
    }

    /// Waits until it is time to move the node to its new address. Safe to cancel.
    pub(crate) async fn due(&self) {
        match &self.open {
            Some(open) => sleep_until(open.due).await,
            None => pending().await,
        }
    }

    /// Moves the node to its new address, if a move is due. Returns whether the node has moved.
    pub(crate) async fn go(
        &mut self,
        home: &mut Home,
        shell: &mut Shell,
        buffer: &mut [u8],
    ) -> bool {
        let now = Instant::now();
        let Some(mut open) = self.open.take_if(|open| open.due <= now) else {
            return false;
        };
        if open.to.is(&home.location) {
            // The node already uses the target address, because the network has returned to its
            // previous state. So no move is needed.
            return false;
        }
        let Err(error) = home.move_to(&open.to, shell, buffer).await else {
            return true;
        };
        let reason = error.to_string();
        if open.told.as_ref() != Some(&reason) {
            tracing::warn!(
                target: "dui", event = "move_failed", address = %open.to.bind(), reason,
                remedy = "the node stays where it was and tries again every few seconds",
            );
            open.told = Some(reason);
        }
        open.due = now + open.wait;
        open.wait = (open.wait * 2).min(RETRY_MAX);
        self.open = Some(open);
        false
    }
}
