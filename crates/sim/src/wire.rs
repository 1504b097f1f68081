//! Wire: a simulated TCP connection, which carries one stream between two processes.
//!
//! Frames arrive complete and in order. While the network is cut, frames wait at the sender. The
//! simulated kernel retransmits the frames at growing intervals, until the connection times out. So
//! a frame that is sent during a cut arrives only after the cut has ended. If one side closes the
//! stream, the other side first receives all earlier frames, and then sees that the stream is
//! closed.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use dui_core::StreamId;

use crate::host::Place;
use crate::queue::Ns;

/// A connection attempt fails if no answer arrives within this time.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// A handshake fails if the accepting side does not answer within this time.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest time that the accepting side waits for the first frame. After this time, it
/// closes the stream.
pub(crate) const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay before the first retransmission. The delay doubles after each attempt, up to
/// `RETRY_MAX`.
const RETRY_FIRST: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(120);
/// The longest time for which the kernel retransmits a segment (Linux: tcp_retries2 = 15).
const RETRY_FOR: Duration = Duration::from_secs(924);
/// The maximum number of frames that can wait for retransmission. If the process sends one
/// more frame, the stream breaks.
const BACKLOG_MAX: usize = 128;

/// One item that a wire transports.
#[derive(Debug)]
pub(crate) enum Segment {
    Frame(Vec<u8>),
    Fin,
}

/// One of the two sides of a simulated TCP connection.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) place: Place,
    pub(crate) life: u32,
    pub(crate) stream: StreamId,
    /// The address of this side when the stream was opened. It never changes.
    pub(crate) address: SocketAddr,
    /// Whether the process has closed this side, or has exited.
    pub(crate) gone: bool,
    /// Whether the other side has received anything from this side.
    pub(crate) spoke: bool,
    /// Segments that must be sent again.
    pub(crate) backlog: VecDeque<Segment>,
    blocked_since: Ns,
    wait: Duration,
    /// The arrival time of the most recent segment from this side. The next segment cannot arrive
    /// earlier.
    last_at: Ns,
}

impl End {
    pub(crate) fn new(place: Place, life: u32, stream: StreamId, address: SocketAddr) -> Self {
        Self {
            place,
            life,
            stream,
            address,
            gone: false,
            spoke: false,
            backlog: VecDeque::new(),
            blocked_since: 0,
            wait: RETRY_FIRST,
            last_at: 0,
        }
    }

    /// Returns the arrival time of a segment that is sent at `at` and takes `delay`. A
    /// segment never arrives before the previous segment.
    pub(crate) fn in_order(&mut self, at: Ns, delay: Ns) -> Ns {
        self.last_at = self.last_at.max(at + delay);
        self.last_at
    }

    /// Adds a segment to the backlog, because the network cannot deliver it now. If the
    /// backlog was empty, returns the time of the first retransmission. Returns `Err` if
    /// too many segments wait.
    pub(crate) fn hold(&mut self, now: Ns, segment: Segment) -> Result<Option<Ns>, ()> {
        let first = self.backlog.is_empty();
        if self.backlog.len() >= BACKLOG_MAX && matches!(segment, Segment::Frame(_)) {
            return Err(());
        }
        self.backlog.push_back(segment);
        if !first {
            return Ok(None);
        }
        self.blocked_since = now;
        self.wait = RETRY_FIRST;
        Ok(Some(now + RETRY_FIRST.as_nanos() as Ns))
    }

    /// Doubles the retransmission interval after a failed attempt. Returns the time of the next
    /// attempt, or `None` if the connection has timed out.
    pub(crate) fn try_later(&mut self, now: Ns) -> Option<Ns> {
        if now - self.blocked_since > RETRY_FOR.as_nanos() as Ns {
            return None;
        }
        self.wait = (self.wait * 2).min(RETRY_MAX);
        Some(now + self.wait.as_nanos() as Ns)
    }
}

/// A stream with its two sides.
#[derive(Debug)]
pub(crate) struct Wire {
    /// The two ends of the connection: first the connecting side, then the accepting side. The
    /// second end is `None` until the connection is accepted.
    pub(crate) ends: [Option<End>; 2],
    pub(crate) to: SocketAddr,
    /// The cluster key of the handshake.
    pub(crate) key: dui_core::KeyFingerprint,
    pub(crate) opened_at: Ns,
    /// The time at which the connecting side can send its first frame. `None` while the stream is
    /// not connected.
    pub(crate) ready_at: Option<Ns>,
    /// Whether the kernel of the accepting host has accepted the connection, but its process has
    /// not yet answered the handshake.
    pub(crate) connected: bool,
    /// Frames that the connecting side sent before the connection was established.
    pub(crate) early: Vec<Segment>,
}
