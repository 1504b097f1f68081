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

use std::net::SocketAddr;
use std::time::Duration;

use dui_core::NodeId;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{sleep, timeout};

use super::LINK_ACCEPTED;
use crate::event_loop::core_handle::CoreHandle;
use crate::limits::peer_port::PER_ADDRESS_MAX;
use crate::streams::{Sealing, connect, give_up_after, say};

/// The leader limits the streams of this voter's address, and their rate. Raft needs the rest.
const STREAMS_MAX: usize = PER_ADDRESS_MAX * 3 / 4;
const SPACING: Duration = Duration::from_millis(25);
const TURN_MAX: Duration = Duration::from_millis(1_500);
/// A stream with an end that has vanished must give its place back.
const SILENT_MAX: Duration = Duration::from_secs(30);
const KEEP_ALIVE: TcpKeepalive = TcpKeepalive::new().with_time(SILENT_MAX);

pub(super) struct Relay {
    places: Semaphore,
    turn: Mutex<()>,
}

impl Relay {
    pub(super) fn new() -> Self {
        Self {
            places: Semaphore::new(STREAMS_MAX),
            turn: Mutex::default(),
        }
    }

    /// Carries a stream until it ends. `None` if it is refused, or has broken.
    pub(super) async fn carry(
        &self,
        core: &CoreHandle,
        mut near: TcpStream,
        mut sealing: Sealing,
        to: &[u8],
    ) -> Option<()> {
        let _place = self.places.try_acquire().ok()?;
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
        if copy_bidirectional(&mut near, &mut far).await.is_err() {
            // An orderly end would pass for the answer of an older leader.
            _ = near.set_zero_linger();
        }
        Some(())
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
