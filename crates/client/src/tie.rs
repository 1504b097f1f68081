//! Tie: a connection whose end tells a node that this process has ended, so that it revokes a lease.
//!
//! The node takes a close for that proof, unless a goodbye comes first. So the socket never enters a
//! pool, and `Armed` alone closes it. A tie that fails is no error: the time to live decides.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use http_body_util::Empty;
use hyper::header::{AUTHORIZATION, CONNECTION, HOST, UPGRADE};
use hyper::{Request, StatusCode};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::client::Client;
use crate::connect::{into_socket, socket_of};
use crate::error::Error;
use crate::lease::path_of;
use crate::path::query;
use crate::problem::Code;
use crate::retry;
use crate::sending::{body, no_answer, refused, within};

/// The value of the header `Upgrade`.
pub const PROTOCOL: &str = "dui-tie";
pub const ARM: u8 = b'+';
const GOODBYE: &[u8] = b"-";
/// The source of a tie on loopback. A tunnel has 127.0.0.1 at both ends, so a node refuses that.
pub const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 100, 117, 105);
/// How long the caller waits for the first attempt.
const FIRST_MAX: Duration = Duration::from_secs(1);
/// The pause after a refusal that will last, unless the client turns to another node.
const REFUSED_FOR: Duration = Duration::from_secs(60);
const PROBE_EVERY: Duration = Duration::from_secs(5);

/// Makes the kernel notice if the other host vanishes. Its probes carry no bytes.
pub fn keep_alive(socket: &TcpStream) -> io::Result<()> {
    let probes = TcpKeepalive::new().with_time(PROBE_EVERY);
    SockRef::from(socket).set_tcp_keepalive(&probes.with_interval(PROBE_EVERY))
}

/// Keeps one lease tied until it is dropped.
#[derive(Debug)]
pub(crate) struct Tie {
    /// `None` during the first attempt.
    is_armed: watch::Receiver<Option<bool>>,
    _task: JoinSet<()>,
}

impl Tie {
    /// Waits briefly for the first attempt.
    pub(crate) async fn begin(client: &Client, lease: &str) -> Self {
        let ((tell, mut is_armed), mut task) = (watch::channel(None), JoinSet::new());
        task.spawn(keep(client.clone(), lease.into(), tell));
        let _ = timeout(FIRST_MAX, is_armed.wait_for(Option::is_some)).await;
        Self {
            is_armed,
            _task: task,
        }
    }

    pub(crate) fn is_armed(&self) -> bool {
        // The task also ends with its runtime.
        self.is_armed.has_changed().is_ok() && *self.is_armed.borrow() == Some(true)
    }
}

async fn keep(client: Client, lease: String, tell: watch::Sender<Option<bool>>) {
    let places = &client.keepers.ties;
    if places.available_permits() == 0 {
        tell.send_replace(Some(false));
    }
    let _place = places.acquire().await;
    let (mut failures, mut is_reported) = (0, client.ties.is_none());
    loop {
        let turn = client.keepers.tying.acquire().await;
        let address = client.address();
        let opened = within(client.timeout, address, open(&client, &lease, address)).await;
        drop(turn);
        let error = match opened {
            Ok(mut armed) => {
                tell.send_replace(Some(true));
                let _ = armed.0.read_u8().await;
                failures = 0;
                None
            }
            Err(error) => Some(error),
        };
        tell.send_replace(Some(false));
        failures += 1;
        let mut pause = retry::wait(failures);
        match error {
            Some(error) if error.is(Code::UnknownLease) => return,
            Some(error) if !error.may_pass() && !error.is(Code::WrongToken) => {
                tracing::debug!(event = "lease_not_tied", lease, %error);
                if !std::mem::replace(&mut is_reported, true) {
                    let advice = format!("the lease {lease} is not tied to this process: {error}");
                    tracing::warn!(event = "lease_not_tied", advice);
                    (client.advise)(&advice);
                }
                pause = REFUSED_FOR;
            }
            _ => {}
        }
        let until = Instant::now() + pause;
        while Instant::now() < until && client.address() == address {
            sleep(pause.min(FIRST_MAX)).await;
        }
    }
}

async fn open(client: &Client, lease: &str, address: &str) -> Result<Armed, Error> {
    let broken = |error: &(dyn std::error::Error + 'static)| no_answer(address, error, true);
    let authority = address.split_once("://").map_or(address, |it| it.1);
    let host = authority.rsplit_once(':').map_or(authority, |it| it.0);
    let mut reach = client.reach.clone();
    if host.eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|it| Ipv4Addr::is_loopback(&it))
    {
        reach.source = Some(SOURCE.into());
    }
    reach.has_own_port = true;
    let stream = reach.connect(address).await;
    let stream = stream.map_err(|it| no_answer(address, &*it, false))?;
    let from = socket_of(&stream).local_addr().map_err(|it| broken(&it))?;
    let path = format!("{}/tie", path_of(lease));
    let mut request = Request::post(query(&path, &[("from", Some(&from.to_string()))]))
        .header(HOST, authority)
        .header(CONNECTION, "upgrade")
        .header(UPGRADE, PROTOCOL);
    if let Some(token) = client.authorization() {
        request = request.header(AUTHORIZATION, token);
    }
    let request = request.body(Empty::<bytes::Bytes>::new());
    let handshake = hyper::client::conn::http1::handshake(stream.into_inner()).await;
    let (mut sender, connection) = handshake.map_err(|it| broken(&it))?;
    let answer = async {
        let response = sender.send_request(request.map_err(|it| broken(&it))?);
        let response = response.await.map_err(|it| broken(&it))?;
        let status = response.status();
        if status == StatusCode::UNAUTHORIZED {
            client.token.reload().await;
        }
        match status == StatusCode::SWITCHING_PROTOCOLS {
            true => Ok(()),
            false => Err(refused(address, status, &body(response, address).await?)),
        }
    };
    let parts = async {
        connection
            .without_shutdown()
            .await
            .map_err(|it| broken(&it))
    };
    let ((), parts) = tokio::try_join!(answer, parts)?;
    let mut armed = Armed(into_socket(parts.io));
    let arming = async {
        keep_alive(&armed.0)?;
        (client.share_tie)(&armed.0)?;
        armed.0.write_u8(ARM).await
    };
    arming.await.map_err(|it| broken(&it))?;
    Ok(armed)
}

/// A socket that says goodbye before it closes.
struct Armed(TcpStream);

impl Drop for Armed {
    fn drop(&mut self) {
        #[cfg(target_os = "linux")]
        let flags = nix::sys::socket::MsgFlags::MSG_NOSIGNAL.bits();
        #[cfg(not(target_os = "linux"))]
        let flags = 0;
        // This needs no runtime. The buffer has room, so it fails only if the connection is gone.
        let _ = SockRef::from(&self.0).send_with_flags(GOODBYE, flags);
    }
}

impl Client {
    /// Sets which leases are *tied*: the node revokes such a lease as soon as this process has ended.
    /// By default, only [`Self::lead`] and [`Self::once`] tie theirs. With `true`, so do locks,
    /// elections and kept leases. With `false`, none do.
    #[must_use]
    pub fn with_tied_leases(self, are_tied: bool) -> Self {
        let ties = Some(are_tied);
        Self { ties, ..self }
    }

    /// `share` gets each tie before it counts. The lease then outlasts every copy of that socket.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing_ties(self, share_tie: fn(&TcpStream) -> io::Result<()>) -> Self {
        Self { share_tie, ..self }
    }

    /// The ids of the leases that are tied.
    #[doc(hidden)]
    pub async fn tied_leases(&self) -> Result<Vec<String>, Error> {
        self.list_leases("/v1/leases:tied").await
    }
}
