//! Supervisor: sends status messages to the program that started this node. The messages say that
//! the node is ready, and that it is still working.
//!
//! systemd gives a service the address of a socket in the variable `NOTIFY_SOCKET`. With
//! `Type=notify`, a service counts as started when it has sent `READY=1`. With `WatchdogSec=`, the
//! service must send `WATCHDOG=1` regularly, or systemd restarts it. A node sends nothing while its
//! process is suspended or its main loop hangs. If `NOTIFY_SOCKET` is not set, the node sends no
//! notifications.
//!
//! Source: sd_notify(3), sd_watchdog_enabled(3).

use std::env;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use dui_node::Handle;
use tokio::time::sleep;

static HAS_WAITED: AtomicBool = AtomicBool::new(false);

/// Shows in `systemctl status` what the start waits for.
///
/// This does not extend the time-out of the start. The boot waits for that start, and a later unit
/// may be the one that brings the address. After the time-out, systemd starts the node again.
pub(crate) fn waiting(why: &str) {
    HAS_WAITED.store(true, Relaxed);
    tell(&format!("STATUS=Waiting for an address: {why}"));
}

/// Tells systemd that the node accepts connections. If systemd's watchdog is enabled, also starts a
/// task that sends regular keep-alive messages.
pub(crate) fn ready(node: Handle) {
    tell("READY=1");
    if HAS_WAITED.load(Relaxed) {
        tell("STATUS=");
    }
    if let Some(limit) = watchdog_limit() {
        // Send two messages per watchdog timeout, as systemd recommends.
        tokio::spawn(keep_alive(node, limit / 2));
    }
}

/// Reports that the node is leaving, and that its process will end soon.
pub(crate) fn leaving() {
    tell("STOPPING=1");
}

/// Sends `WATCHDOG=1` to systemd at each `interval`, as long as the node's main loop responds.
async fn keep_alive(node: Handle, interval: Duration) {
    while node.this().await.is_ok() {
        tell("WATCHDOG=1");
        sleep(interval).await;
    }
}

/// The watchdog timeout: if this process sends nothing for this long, the supervisor
/// restarts it. `None` if there is no watchdog.
fn watchdog_limit() -> Option<Duration> {
    let number = |name: &str| env::var(name).ok()?.parse::<u64>().ok();
    let limit = number("WATCHDOG_USEC").filter(|limit| *limit > 0)?;
    // This process may have inherited the `WATCHDOG_*` variables from its parent. If `WATCHDOG_PID`
    // is set, the watchdog applies only to the process with that PID.
    let ours = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(process::id()));
    ours.then(|| Duration::from_micros(limit))
}

fn tell(state: &str) {
    let Some(place) = env::var_os("NOTIFY_SOCKET").filter(|place| !place.is_empty()) else {
        return;
    };
    if let Err(error) = send(&place, state) {
        tracing::warn!(
            target: "dui", event = "supervisor_not_told", state, %error,
            remedy = "check NOTIFY_SOCKET: systemd gets no notifications, so it may restart this node",
        );
    }
}

fn send(place: &OsStr, state: &str) -> io::Result<()> {
    let address = match place.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(place)?,
    };
    let socket = UnixDatagram::unbound()?;
    // Do not wait if the supervisor is busy.
    socket.set_nonblocking(true)?;
    socket.send_to_addr(state.as_bytes(), &address)?;
    Ok(())
}
