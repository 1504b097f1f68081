//! Connection: the task of one stream, which reads and writes at the same time.
//!
//! A stream can be idle between two frames for an unlimited time. After a frame has begun, a time
//! limit applies: the sender has five seconds to send the frame, and the receiver has five seconds
//! to read it.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use dui_core::{EndOfStream, StreamId};
use tokio::io::{Interest, Ready};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use super::event::StreamEvent;
use super::foreign::protocol_of;
use super::frame::{Incoming, Outgoing, ReadAhead, Step};
use super::secure::{Sealing, Unsecured};
use crate::host::host_ip::HostIp;
use crate::host::ports::unless_looped;

/// The time limit for receiving the first frame of an accepted stream.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(2);

/// The time limit for sending or receiving one frame, measured from its first byte.
pub(super) const FRAME_TIMEOUT: Duration = Duration::from_secs(5);

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// After this node has closed its side of a stream, it waits at most this long for the other side
/// to close too.
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects from the address `source`.
///
/// # Errors
/// The reason why the connection could not be opened.
pub(crate) async fn connect(source: HostIp, to: SocketAddr) -> Result<TcpStream, EndOfStream> {
    let connecting = async {
        let to = source.toward(to);
        let socket = if to.is_ipv4() {
            TcpSocket::new_v4()?
        } else {
            TcpSocket::new_v6()?
        };
        socket.bind(source.at(0))?;
        unless_looped(socket.connect(to).await?)
    };
    match timeout(CONNECT_TIMEOUT, connecting).await {
        Ok(Ok(socket)) => Ok(socket),
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Err(EndOfStream::Refused)
        }
        Ok(Err(_)) | Err(_) => Err(EndOfStream::Broken),
    }
}

/// Makes a stream fail if the other host has confirmed no sent byte for this long.
pub(crate) fn give_up_after(socket: &TcpStream, time: Duration) {
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(socket).set_tcp_user_timeout(Some(time));
    #[cfg(not(target_os = "linux"))]
    let _ = (socket, time);
}

/// Resets a stream for which the port has no room or no time. An orderly close would tell the caller
/// of a link that this node is too old for links.
pub(crate) fn turn_away(socket: TcpStream) {
    let _ = socket.set_zero_linger();
}

/// Reports a failed handshake to the node's main task. The report includes the reason, if the
/// reason is known.
pub(super) async fn report_unsecured(
    stream: StreamId,
    why: Unsecured,
    events: &mpsc::Sender<StreamEvent>,
) {
    if let Unsecured::Refused(refusal, stranger) = why {
        // Sending fails only if the node's main task has ended. The report is then no longer
        // needed.
        let refused = StreamEvent::Refused(stream, refusal, stranger);
        let _ = events.send(refused).await;
    }
    report(stream, Some(EndOfStream::Silent), events).await;
}

/// Reports the end of a stream to the node's main task. Nothing is reported if this node has closed
/// the stream itself.
pub(super) async fn report(
    stream: StreamId,
    how: Option<EndOfStream>,
    events: &mpsc::Sender<StreamEvent>,
) {
    if let Some(how) = how {
        // Sending fails only if the node's main task has ended. The report is then no longer
        // needed.
        let _ = events.send(StreamEvent::Ended(stream, how)).await;
    }
}

/// Why the first frame of an accepted stream has not arrived.
#[derive(Debug)]
pub(super) enum NoFrame {
    /// The other side uses a different protocol. The value is the name of that protocol.
    Foreign(&'static str),
    /// How the stream has ended.
    Ended(EndOfStream),
}

impl From<EndOfStream> for NoFrame {
    fn from(how: EndOfStream) -> Self {
        Self::Ended(how)
    }
}

/// Reads the first frame of an accepted stream. Waits at most `FIRST_FRAME_TIMEOUT`.
///
/// # Errors
/// [`NoFrame`].
pub(super) async fn first_frame(
    socket: &TcpStream,
    sealing: &mut Sealing,
) -> Result<Vec<u8>, NoFrame> {
    let mut incoming = Incoming::default();
    let reading = async {
        loop {
            socket.readable().await.map_err(|error| end_of(&error))?;
            match incoming.step(|buffer| socket.try_read(buffer)) {
                Ok(Step::Frame(frame)) => {
                    return sealing.open(frame).ok_or(EndOfStream::Broken.into());
                }
                Ok(Step::Partial) => {}
                Ok(Step::End) => return Err(EndOfStream::Closed.into()),
                Ok(Step::TooLarge(start)) => {
                    let broken = NoFrame::Ended(EndOfStream::Broken);
                    return Err(protocol_of(start).map_or(broken, NoFrame::Foreign));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(end_of(&error).into()),
            }
        }
    };
    let read = timeout(FIRST_FRAME_TIMEOUT, reading).await;
    read.unwrap_or(Err(EndOfStream::Broken.into()))
}

/// Sends one short frame, before a task takes the stream over.
///
/// # Errors
/// If the stream has ended.
pub(crate) async fn say(
    socket: &TcpStream,
    sealing: &mut Sealing,
    frame: Vec<u8>,
) -> io::Result<()> {
    let sealed = sealing
        .seal(frame)
        .ok_or(io::ErrorKind::ConnectionAborted)?;
    let mut outgoing = Outgoing::new(sealed);
    loop {
        socket.writable().await?;
        match outgoing.step(|bytes| socket.try_write_vectored(bytes)) {
            Ok(true) => return Ok(()),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            Ok(false) | Err(_) => {}
        }
    }
}

/// Receives the first frame that the other side [says](say). `None` if it does not arrive in time.
pub(crate) async fn hear(socket: &TcpStream, sealing: &mut Sealing) -> Option<Vec<u8>> {
    first_frame(socket, sealing).await.ok()
}

/// The same as [`run`], for a caller with its own channel. The channel is closed
/// when the stream ends.
pub(crate) async fn carry(
    socket: TcpStream,
    sealing: Sealing,
    queue: mpsc::Receiver<Vec<u8>>,
    events: mpsc::Sender<StreamEvent>,
) {
    // Ignore how the stream has ended. The receiver of `events` only needs to see that the channel
    // is closed.
    let _ = run(StreamId(0), socket, sealing, queue, &events).await;
}

/// Sends and receives frames until the stream ends. Returns how the stream ended, or `None` if this
/// node has closed the stream.
pub(super) async fn run(
    stream: StreamId,
    socket: TcpStream,
    mut sealing: Sealing,
    mut queue: mpsc::Receiver<Vec<u8>>,
    events: &mpsc::Sender<StreamEvent>,
) -> Option<EndOfStream> {
    // If a small frame is delayed, other nodes might conclude that a member has failed. So the
    // kernel must send small frames at once, without waiting for more data. Ignore errors: a socket
    // that refuses this option will fail soon anyway.
    let _ = socket.set_nodelay(true);
    let mut incoming = Incoming::default();
    let mut ahead = ReadAhead::default();
    let mut read_by: Option<Instant> = None;
    let mut outgoing: Option<(Outgoing, Instant)> = None;
    loop {
        let interest = match outgoing {
            Some(_) => Interest::READABLE | Interest::WRITABLE,
            None => Interest::READABLE,
        };
        let write_by = outgoing.as_ref().map(|(_, by)| *by);
        let deadline = read_by.into_iter().chain(write_by).min();
        let ready = async {
            match ahead.has_bytes() {
                true => Ok(Ready::READABLE | Ready::WRITABLE),
                false => socket.ready(interest).await,
            }
        };
        let ready = tokio::select! {
            ready = ready => ready,
            frame = queue.recv(), if outgoing.is_none() => match frame {
                Some(frame) => {
                    let Some(sealed) = sealing.seal(frame) else {
                        return Some(EndOfStream::Broken);
                    };
                    outgoing = Some((Outgoing::new(sealed), Instant::now() + FRAME_TIMEOUT));
                    continue;
                }
                None => {
                    linger(socket).await;
                    return None;
                }
            },
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                return Some(EndOfStream::Broken);
            }
        };
        let ready = match ready {
            Ok(ready) => ready,
            Err(error) => return Some(end_of(&error)),
        };
        if ready.is_writable()
            && let Some((frame, _)) = &mut outgoing
        {
            match frame.step(|bytes| socket.try_write_vectored(bytes)) {
                Ok(true) => outgoing = None,
                Ok(false) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Some(end_of(&error)),
            }
        }
        if ready.is_readable() || ready.is_read_closed() {
            match incoming.step(|buffer| ahead.read_from(&socket, buffer)) {
                Ok(Step::Frame(frame)) => {
                    let Some(frame) = sealing.open(frame) else {
                        return Some(EndOfStream::Broken);
                    };
                    read_by = None;
                    events.send(StreamEvent::Frame(stream, frame)).await.ok()?;
                }
                Ok(Step::Partial) => {
                    read_by = read_by.or_else(|| Some(Instant::now() + FRAME_TIMEOUT));
                }
                Ok(Step::End) => return Some(EndOfStream::Closed),
                Ok(Step::TooLarge(_)) => return Some(EndOfStream::Broken),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Some(end_of(&error)),
            }
        }
    }
}

/// Converts an I/O error on an open stream to the reason why the stream ended.
fn end_of(error: &io::Error) -> EndOfStream {
    match error.kind() {
        io::ErrorKind::ConnectionReset
        | io::ErrorKind::ConnectionAborted
        | io::ErrorKind::BrokenPipe => EndOfStream::Closed,
        _ => EndOfStream::Broken,
    }
}

/// Shuts down the sending direction of the stream, and waits until the other side closes the
/// stream. Closing the socket earlier could leave unread data in it. The kernel would then reset
/// the connection, and the other side might not receive our last frame.
async fn linger(mut socket: TcpStream) {
    use tokio::io::AsyncWriteExt;

    let discarding = async {
        socket.shutdown().await?;
        let mut discarded = [0; 256];
        loop {
            socket.readable().await?;
            match socket.try_read(&mut discarded) {
                Ok(0) => return Ok::<(), io::Error>(()),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
    };
    // Ignore the result. After an error or the timeout, the socket is closed anyway.
    let _ = timeout(LINGER_TIMEOUT, discarding).await;
}
