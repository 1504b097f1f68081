//! Relay: a voter passes the bytes of a stream on to the leader, for a node that cannot reach it.
//!
//! ```text
//!   node ── hello, with the leader's id ──▶ voter ── connects ──▶ leader
//!   node ◀───────── one frame ───────────── voter
//!   node ◀═══════ an ordinary stream, from its handshake on ════▶ leader
//! ```
//!
//! The handshake and the proofs are between the two ends, so the voter lends no right and gains none.
//! The leader sees nothing new, and can be of an older release.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_flow::connections::Admitted;
use dui_flow::peer_port::{KeptLink, PeerPort, Purpose};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::{Hello, LINK_ACCEPTED};
use crate::event_loop::core_handle::CoreHandle;
use crate::streams::{Sealing, connect, give_up_after, say};

/// A port of this size keeps 48 links. The leader takes 64 streams of this voter's address, and
/// limits their rate. Raft needs the rest.
const PLACES: usize = 53;
const SPACING: Duration = Duration::from_millis(25);
const TURN_MAX: Duration = Duration::from_millis(1_500);
/// A stream with an end that has vanished must give its place back.
const SILENT_MAX: Duration = Duration::from_secs(30);
const KEEP_ALIVE: TcpKeepalive = TcpKeepalive::new().with_time(SILENT_MAX);

pub(super) struct Relay {
    /// As at the leader's own port, nodes with leases come first.
    places: PeerPort,
    turn: Mutex<()>,
}

impl Relay {
    pub(super) fn new() -> Self {
        Self {
            places: PeerPort::new(PLACES),
            turn: Mutex::default(),
        }
    }

    /// Carries a stream until it ends. `None` if it is refused, or has broken.
    pub(super) async fn carry(
        &self,
        core: &CoreHandle,
        near: TcpStream,
        sealing: Sealing,
        hello: &Hello,
    ) -> Option<()> {
        let (_place, kept) = self.place(hello.purpose())?;
        // An orderly end would pass for the answer of an older leader.
        near.set_zero_linger().ok()?;
        tokio::select! {
            carried = self.copy(core, near, sealing, &hello.body) => carried,
            () = kept.replaced.notified() => None,
        }
    }

    fn place(&self, purpose: Purpose) -> Option<(Admitted, Arc<KeptLink>)> {
        let place = self.places.admit(Ipv4Addr::LOCALHOST.into())?;
        place.works();
        Some((place, self.places.keep_link(purpose, false)?))
    }

    async fn copy(
        &self,
        core: &CoreHandle,
        mut near: TcpStream,
        mut sealing: Sealing,
        to: &[u8],
    ) -> Option<()> {
        let leader = leader_at(core, NodeId::from_slice(to)?).await?;
        let turn = timeout(TURN_MAX, self.turn.lock()).await.ok()?;
        sleep(SPACING).await;
        drop(turn);
        let mut far = connect(near.local_addr().ok()?.into(), leader).await.ok()?;
        for socket in [&near, &far] {
            give_up_after(socket, SILENT_MAX);
            socket.set_nodelay(true).ok()?;
            SockRef::from(socket).set_tcp_keepalive(&KEEP_ALIVE).ok()?;
        }
        say(&near, &mut sealing, vec![LINK_ACCEPTED]).await.ok()?;
        copy_bidirectional(&mut near, &mut far).await.ok()?;
        SockRef::from(&near).set_linger(None).ok()
    }
}

/// The address of `id`, if it leads and this node is another voter. So a stream has one hop.
async fn leader_at(core: &CoreHandle, id: NodeId) -> Option<SocketAddr> {
    let found = core.ask(move |peer, _| {
        let (me, news) = (peer.this().member.id, peer.leader_news()?);
        let may_relay = news.leader == id && me != id && news.voters.contains(&me);
        peer.member(id).filter(|_| may_relay)
    });
    Some(found.await.ok()??.address)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn nodes_without_leases_cannot_crowd_out_those_with_leases() {
        let relay = Relay::new();
        let mut others = Vec::from_iter(std::iter::from_fn(|| relay.place(Purpose::Requests)));
        assert_eq!(others.len(), 43);
        let holders = Vec::from_iter(std::iter::from_fn(|| {
            others.retain(|it| it.1.replaced.notified().now_or_never().is_none());
            relay.place(Purpose::Renewals)
        }));
        assert_eq!((holders.len(), others.len()), (48, 0));
    }
}
