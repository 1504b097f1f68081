//! Driver: the main task of a node. It waits for the next event and handles it.
//!
//! The driver owns the core and receives all of its inputs, so no locks are needed. The driver does
//! not wake up regularly, so an idle node uses no CPU time. If many inputs of one kind arrive at
//! once, the driver handles them in batches. The size of a batch is limited, so that other inputs
//! do not wait long. If the waiting packets do not fit into one batch, the driver handles one other
//! input before the next batch.

use std::future::pending;
use std::io;
use std::net::SocketAddr;

use dui_core::{Fatal, Input, Mono};
use tokio::io::Ready;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, yield_now};

use crate::clock;
use crate::discovery::Find;
use crate::entries::Outcome;
use crate::event_loop::alarm::Alarm;
use crate::event_loop::core_handle::{Request, Requests};
use crate::event_loop::moving::{Home, Moving};
use crate::event_loop::shell::{DataDir, Shell};
use crate::host::udp::{self, Look, PeerSocket};
use crate::location::follow::{Follower, News};
use crate::streams::StreamEvent;

/// The largest number of inputs in one batch. All inputs in a batch are of the same kind, such as
/// packets.
const BATCH_MAX: usize = 64;

/// The number of client writes after which the driver ends a batch and handles other inputs. Such a
/// batch takes only a few hundred microseconds. So even with a busy client, this node answers
/// probes in time.
const WRITES_MAX: usize = 128;

/// A running node, with everything that its driver needs.
#[derive(Debug)]
pub(crate) struct Driver {
    pub(crate) shell: Shell,
    pub(crate) home: Home,
    pub(crate) alarm: Alarm,
    pub(crate) stream_events: mpsc::Receiver<StreamEvent>,
    pub(crate) requests: Requests,
    /// A source of notifications about network changes. The value is `None` on loopback, where the
    /// network does not change.
    pub(crate) follower: Option<Follower>,
    /// Resolves when the node must stop, or when its owner was dropped.
    pub(crate) stop: oneshot::Receiver<()>,
}

/// The events for which the driver waits.
enum Wake {
    Packets(io::Result<Ready>),
    Found(Find),
    Accepted((TcpStream, SocketAddr)),
    Stream(StreamEvent),
    Requests,
    Network(News),
    Move,
    Disk(Outcome),
    Timer,
    Stop,
}

impl Driver {
    /// Starts the driver's task.
    ///
    /// This function is not async, so the driver is compiled as a part of this crate, which is
    /// optimized for speed. An async function would be compiled with the settings of the calling
    /// crate.
    #[inline(never)]
    pub(crate) fn spawn(self: Box<Self>) -> JoinHandle<Option<Fatal>> {
        tokio::spawn(self.run())
    }

    /// Runs the node until it has to stop, or until the core reports an error after
    /// which it cannot continue.
    async fn run(self: Box<Self>) -> Option<Fatal> {
        let Self {
            mut shell,
            mut home,
            mut alarm,
            mut stream_events,
            mut requests,
            mut follower,
            mut stop,
        } = *self;
        let mut buffer = udp::receive_buffer();
        let mut moving = Moving::default();
        // Whether the last batch of packets was full, so that more packets may be waiting.
        let mut flooded = false;

        shell.carry_out().await;
        while shell.fatal.is_none() {
            // The core can allow the driver to stop reading the socket for a while. During such a
            // pause, the driver also delays the core's timers. Otherwise, a timeout could expire
            // although the expected packet is already waiting in the socket.
            if !home.udp.is_due() {
                let next = home.udp.pause_end().or(shell.next_timer());
                alarm.set(next.unwrap_or(Mono::MAX));
            }
            let wake = {
                let others = async {
                    // `select!` picks a ready input at random. This prevents a flood of one kind of
                    // input from blocking the other kinds.
                    tokio::select! {
                        find = shell.discovery.next(&mut buffer) => Wake::Found(find),
                        accepted = home.listener.accept() => Wake::Accepted(accepted),
                        Some(event) = stream_events.recv() => Wake::Stream(event),
                        outcome = next_outcome(&mut shell.data_dir) => Wake::Disk(outcome),
                        () = requests.arrived() => Wake::Requests,
                        news = news_of(&mut follower) => Wake::Network(news),
                    }
                };
                tokio::pin!(others);
                let turn = match std::mem::take(&mut flooded) {
                    true => at_once(others.as_mut()).await,
                    false => None,
                };
                match turn {
                    Some(wake) => wake,
                    None => tokio::select! {
                        // Handle packets before timers. Otherwise, the core could suspect a member
                        // whose answer has already arrived.
                        biased;
                        _ = &mut stop => Wake::Stop,
                        ready = home.udp.wait() => Wake::Packets(ready),
                        wake = others => wake,
                        () = moving.due() => Wake::Move,
                        rung = alarm.rings() => rung.map_or(Wake::Stop, |()| Wake::Timer),
                    },
                }
            };
            let runs_timers = home.udp.pause_end().is_none() || matches!(wake, Wake::Packets(_));
            match wake {
                Wake::Packets(Ok(ready)) => {
                    flooded = take_packets(&mut shell, home.udp.socket(), ready, &mut buffer).await;
                    if !flooded {
                        home.udp.drained(shell.pause());
                    }
                }
                // Stop the driver. An error of the socket means that the runtime is shutting down.
                Wake::Packets(Err(_)) | Wake::Stop => break,
                Wake::Found(find) => take_finds(&mut shell, find, &mut buffer).await,
                Wake::Accepted((socket, from)) => {
                    if let Some(stream) = shell.streams.accept(socket, from) {
                        shell.tell(Input::StreamAccepted { stream, from }).await;
                    }
                }
                Wake::Stream(event) => take_stream_event(&mut shell, event).await,
                Wake::Disk(outcome) => take_outcomes(&mut shell, outcome).await,
                Wake::Requests => take_requests(&mut shell, &mut requests).await,
                Wake::Network(news) => {
                    if let Some(location) = news.location {
                        moving.want(location);
                    }
                    // If the node moves to a new address, `go` passes this address to the discovery
                    // providers. In that case, the providers need no separate notice of the network
                    // change.
                    let moved = moving.go(&mut home, &mut shell, &mut buffer).await;
                    if news.network && !moved {
                        shell.discovery.network_changed();
                    }
                }
                Wake::Move => {
                    moving.go(&mut home, &mut shell, &mut buffer).await;
                }
                // Nothing to do here: the code after this `match` handles the core's due timers.
                Wake::Timer => {}
            }
            if !runs_timers {
                continue;
            }
            // Before a due timer is handled, first handle the beacons and addresses that discovery
            // has found. These inputs may make the timer unnecessary.
            if shell.next_timer().is_some_and(|at| at <= clock::mono())
                && let Some(find) = shell.discovery.try_next(&mut buffer)
            {
                take_finds(&mut shell, find, &mut buffer).await;
            }
            shell.take_due_timers().await;
        }
        shell.finish().await
    }
}

/// Polls a future once. Returns its result, or `None` if the future is not ready.
async fn at_once<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        value = future => Some(value),
        () = std::future::ready(()) => None,
    }
}

/// Waits for the result of the next disk write. Without a data directory, this function never
/// returns.
async fn next_outcome(data_dir: &mut Option<DataDir>) -> Outcome {
    if let Some(dir) = data_dir
        && let Some(outcome) = dir.entries.outcome().await
    {
        return outcome;
    }
    pending().await
}

/// Handles the results of disk writes that have arrived, up to the limit of a batch.
async fn take_outcomes(shell: &mut Shell, first: Outcome) {
    shell.take_outcome(first).await;
    for _ in 1..BATCH_MAX {
        let dir = shell.data_dir.as_mut();
        let Some(next) = dir.and_then(|dir| dir.entries.try_outcome()) else {
            return;
        };
        shell.take_outcome(next).await;
    }
}

/// Handles the waiting requests in their order, up to the limit of a batch. Consecutive writes are
/// passed to the core together.
async fn take_requests(shell: &mut Shell, requests: &mut Requests) {
    let mut writes = Vec::new();
    let mut entries = 0;
    for _ in 0..BATCH_MAX {
        match requests.try_next() {
            Some(Request::Write(request)) => {
                entries += request.writes.len();
                writes.push(request);
            }
            Some(other) => {
                shell.write(std::mem::take(&mut writes));
                shell.serve(other).await;
            }
            None => {
                shell.write(writes);
                return shell.carry_out().await;
            }
        }
        if entries >= WRITES_MAX {
            break;
        }
    }
    shell.write(writes);
    shell.carry_out().await;
    requests.look_again();
    yield_now().await;
}

/// Waits for the next change of the network. If `follower` is `None`, this function never returns.
async fn news_of(follower: &mut Option<Follower>) -> News {
    match follower {
        Some(follower) => follower.next().await,
        None => pending().await,
    }
}

/// Handles the packets and the ICMP *port unreachable* errors that have arrived, up to the
/// limit of a batch. Returns whether more are waiting.
async fn take_packets(
    shell: &mut Shell,
    udp: &PeerSocket,
    ready: Ready,
    buffer: &mut [u8],
) -> bool {
    let more_refusals = ready.is_error() && take_refusals(shell, udp).await;
    for _ in 0..BATCH_MAX {
        match udp.receive(buffer) {
            Look::Found((length, from)) => {
                let bytes = &buffer[..length];
                shell.tell(Input::Datagram { from, bytes }).await;
            }
            Look::Useless => {}
            Look::Empty if more_refusals => break,
            Look::Empty => return false,
        }
    }
    yield_now().await;
    true
}

/// Handles ICMP *port unreachable* errors, up to the limit of a batch. Returns whether more
/// are waiting.
async fn take_refusals(shell: &mut Shell, udp: &PeerSocket) -> bool {
    for _ in 0..BATCH_MAX {
        match udp.refusal() {
            Look::Found(refusal) => {
                let (peer, quoted) = (refusal.peer, refusal.quoted());
                shell.tell(Input::Unreachable { peer, quoted }).await;
            }
            Look::Useless => {}
            Look::Empty => return false,
        }
    }
    true
}

/// Handles the beacons and addresses that have arrived, up to the limit of a batch.
async fn take_finds(shell: &mut Shell, first: Find, buffer: &mut [u8]) {
    take_find(shell, first, buffer).await;
    for _ in 1..BATCH_MAX {
        let Some(next) = shell.discovery.try_next(buffer) else {
            return;
        };
        take_find(shell, next, buffer).await;
    }
    yield_now().await;
}

async fn take_find(shell: &mut Shell, find: Find, buffer: &[u8]) {
    let input = match find {
        Find::Beacon {
            provider,
            from,
            length,
        } => Input::Beacon {
            from,
            bytes: &buffer[..length],
            provider,
        },
        Find::Candidates {
            provider,
            addresses,
        } => Input::Candidates {
            provider,
            addresses,
        },
    };
    shell.tell(input).await;
}

async fn take_stream_event(shell: &mut Shell, event: StreamEvent) {
    match shell.streams.admit(event) {
        Some(StreamEvent::Frame(stream, frame)) => {
            let bytes = &frame[..];
            shell.tell(Input::StreamFrame { stream, bytes }).await;
        }
        Some(StreamEvent::Refused(_, refusal, stranger)) => {
            let input = Input::StreamRefused { refusal, stranger };
            shell.tell(input).await;
        }
        Some(StreamEvent::Ended(stream, how)) => {
            shell.tell(Input::StreamEnded { stream, how }).await;
        }
        None => {}
    }
}
