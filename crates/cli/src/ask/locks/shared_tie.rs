//! Shared tie: keeps the connection of `dui lock --tied` open for as long as the command lives.
//!
//! The node revokes the lease when the last copy of that socket closes. A socket that waits in the
//! queue of a Unix socket counts as a copy, and every descendant inherits that queue. So the proof
//! waits for the [guard](crate::command_guard), which ends last. If the guard is killed too, it waits
//! for the descendants that have kept the descriptor. A tie that is made later joins the same queue.

use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixDatagram;
use std::sync::OnceLock;

use dui_client::Client;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};
use tokio::net::TcpStream;

/// The end that sends, and the end with the queue.
static ENDS: OnceLock<(UnixDatagram, UnixDatagram)> = OnceLock::new();

/// Returns a client whose ties all later children of this process share.
pub(super) fn tied(client: Client) -> io::Result<Client> {
    let (sender, queue) = UnixDatagram::pair()?;
    queue.set_nonblocking(true)?;
    fcntl(&queue, FcntlArg::F_SETFD(FdFlag::empty()))?;
    ENDS.get_or_init(|| (sender, queue));
    Ok(client.with_tied_leases(true).sharing_ties(share))
}

fn share(socket: &TcpStream) -> io::Result<()> {
    let (sender, queue) = ENDS.get().ok_or(io::ErrorKind::NotConnected)?;
    // This closes the copy of the tie before, which has ended.
    while queue.recv(&mut [0]).is_ok() {}
    let rights = [ControlMessage::ScmRights(&[socket.as_raw_fd()])];
    let (byte, flags) = ([IoSlice::new(&[0])], MsgFlags::MSG_DONTWAIT);
    sendmsg::<()>(sender.as_raw_fd(), &byte, &rights, flags, None)?;
    Ok(())
}
