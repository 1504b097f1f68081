//! Owner: lets the user of a node's process make the node leave, without a token.
//!
//! That user can end the process anyway, so `dui leave` in the node's container needs no right over
//! the cluster. The node listens on an abstract Unix socket, where the kernel tells who connects.
//! An exception for 127.0.0.1 on the client port would also be one for every proxy on the host.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net;
use std::{fs, io};

use dui_api::App;
use dui_client::{LeaveOutcome, MemberState};
use nix::unistd::geteuid;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::UCred;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio::time::{Duration, sleep};

/// The request, and the first byte of the answer. The outcome follows as JSON.
const LEAVE: u8 = b'L';
const OUTCOME_BYTES_MAX: u64 = 1_024;
/// The pause after a failure to accept, such as a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(100);

/// The socket of the node that serves clients of its own host at `client`.
fn name(client: SocketAddr) -> io::Result<net::SocketAddr> {
    let home = SocketAddr::from((Ipv4Addr::LOCALHOST, client.port()));
    let client = if client.ip().is_loopback() {
        client
    } else {
        home
    };
    net::SocketAddr::from_abstract_name(format!("dui/leave/{client}"))
}

/// Serves the node's own user and root. `client` is the address of the client port.
pub(super) fn serve(app: App, client: SocketAddr, tasks: &mut JoinSet<()>) {
    let listener = name(client).and_then(|name| net::UnixListener::bind_addr(&name));
    let listener = listener.and_then(|it| it.set_nonblocking(true).map(|()| it));
    match listener.and_then(UnixListener::from_std) {
        Ok(listener) => drop(tasks.spawn(accept(app, listener))),
        Err(error) => tracing::warn!(
            target: "dui", event = "leave_needs_token", %error,
            remedy = "pass a token with the role admin to \"dui leave\", or send SIGTERM",
        ),
    }
}

async fn accept(app: App, listener: UnixListener) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        if let Some(peer) = stream.peer_cred().ok().filter(could_kill) {
            tokio::spawn(answer(app.clone(), stream, peer.uid()));
        }
    }
}

/// Another container of the pod shares the network, but not the processes.
fn could_kill(peer: &UCred) -> bool {
    // The kernel shows a process by one id for each namespace, from that of `/proc` down to its own.
    let depth = |process: &str| {
        let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        let ids = status.lines().find(|line| line.starts_with("NSpid:"))?;
        Some(ids.split_whitespace().count())
    };
    let is_here = |pid: i32| pid > 0 && depth(&pid.to_string()) == depth("self");
    [0, geteuid().as_raw()].contains(&peer.uid()) && peer.pid().is_some_and(is_here)
}

async fn answer(app: App, mut stream: UnixStream, user: u32) -> io::Result<()> {
    if stream.read_u8().await? != LEAVE {
        return Ok(());
    }
    tracing::info!(
        target: "dui", event = "audit", command = "leave", principal = format!("uid {user}"),
        result = "allowed",
    );
    let (left, told) = tokio::join!(biased; app.leave(), stream.write_u8(LEAVE));
    let left = told.and(left.map_err(io::Error::other))?;
    let outcome = LeaveOutcome {
        state: MemberState::Left,
        acked: left.acked as u64,
        wanted: left.wanted as u64,
    };
    stream.write_all(&serde_json::to_vec(&outcome)?).await
}

/// A node that has begun to leave.
pub struct Leaving(UnixStream);

/// Asks the node at `address` to leave. `None` unless it runs on this host, and this user may.
pub async fn leave(address: &str) -> Option<Leaving> {
    let address = address.rsplit("//").next()?.trim_end_matches('/');
    let address: SocketAddr = address.replace("localhost", "127.0.0.1").parse().ok()?;
    let name = name(address).ok().filter(|_| address.ip().is_loopback())?;
    let stream = net::UnixStream::connect_addr(&name).ok()?;
    stream.set_nonblocking(true).ok()?;
    let mut stream = UnixStream::from_std(stream).ok()?;
    stream.write_u8(LEAVE).await.ok()?;
    (stream.read_u8().await.ok()? == LEAVE).then_some(Leaving(stream))
}

impl Leaving {
    /// Waits until the node has left.
    pub async fn outcome(self) -> io::Result<LeaveOutcome> {
        let mut json = Vec::new();
        self.0
            .take(OUTCOME_BYTES_MAX)
            .read_to_end(&mut json)
            .await?;
        Ok(serde_json::from_slice(&json)?)
    }
}
