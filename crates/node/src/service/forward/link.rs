//! Link: many requests on one stream between two nodes.
//!
//! Each request has a *channel*, on which both sides send messages. All channels append their
//! frames to one buffer, and one task writes whatever has gathered there.
//!
//! ```text
//!   frame    kind 1 · channel 8 · number 8 · length 4 · body
//!
//!   kind     number                              body
//!   open     the method                          the credentials of the client
//!   data     bytes of this message that follow   a part of a message
//!   credit   bytes that may be sent in addition
//!   end      the error, or 0                     its text
//!   ping
//! ```
//!
//! A channel sends only as much as its receiver has allowed. So the link is always read, and a slow
//! client holds up no other one. Clients take turns, with a line for each priority.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Poll, Waker};
use std::time::Duration;
use std::{io, mem};

use dui_core::mutex::lock;
use dui_flow::client_shares::Consumer;
use dui_flow::priority::Priority;
use dui_flow::turns::Turns;
use prost::bytes::{Buf, BufMut, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use super::method::Method;
use crate::service::error::Error;

/// The credit with which each side of a channel begins, and the largest body of a frame.
pub(crate) const WINDOW_BYTES: usize = 128 << 10;
/// The most data that waits for the socket. Further senders wait for their turn.
const QUEUED_BYTES_MAX: usize = 4 * WINDOW_BYTES;
/// The leader writes at most this much at once. The caller hears nothing of a write until all of it
/// has arrived, and must not take a thin link for a dead one.
const ANSWER_WRITE_BYTES: usize = 16 << 10;
const HEAD_BYTES: usize = 21;

/// The leader sends a ping in each tick. Counting ticks ignores the time in which this node stalls.
const TICK: Duration = Duration::from_secs(1);
/// The caller gives up soon, so that its requests still have time to reach the next leader.
const CALLER_SILENT_TICKS: u32 = 3;
const LEADER_SILENT_TICKS: u32 = 30;
/// The leader is patient, and reads the pings of thousands of callers.
const CALLER_PING_TICKS: u64 = 5;
/// The caller closes a link that has had no channel for this long.
const IDLE_TICKS: u32 = 60;

const OPEN: u8 = 1;
const DATA: u8 = 2;
const CREDIT: u8 = 3;
const END: u8 = 4;
const PING: u8 = 5;

/// One side of a link.
#[derive(Debug)]
pub(crate) struct Link {
    state: Mutex<State>,
    /// Wakes the writer.
    queued: Notify,
    /// One permit for each byte that may still be queued.
    room: Semaphore,
    /// Lets one sender at a time wait for `room`.
    turns: Turns<(Option<Consumer>, Priority)>,
}

#[derive(Debug, Default)]
struct State {
    out: Vec<u8>,
    /// The permits of `Link::room` that `out` holds.
    permits: usize,
    slots: BTreeMap<u64, Slot>,
    last_id: u64,
    silent_ticks: u32,
    /// Whether anything has arrived since [`Link::has_heard`] was last called.
    has_heard: bool,
    idle_ticks: u32,
    is_closed: bool,
}

/// The state of a channel. Only one task at a time uses a channel, so one waker is enough.
#[derive(Debug, Default)]
struct Slot {
    inbox: VecDeque<Part>,
    /// How many bytes this side may still send.
    credit: usize,
    /// The bytes that this side has read, less the credit that it has returned for them.
    owed: isize,
    /// Why no further part will arrive.
    end: Option<Error>,
    /// Whether the request is better sent to a new leader than awaited from the old one.
    is_impatient: bool,
    waker: Option<Waker>,
}

/// A part of a message.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) bytes: Vec<u8>,
    /// How many bytes of the message follow.
    pub(crate) left: usize,
}

/// One side of a request. Dropping it ends the request on the other side.
#[derive(Debug)]
pub(crate) struct Channel {
    link: Arc<Link>,
    id: u64,
    pub(crate) client: Option<Consumer>,
    pub(crate) priority: Priority,
}

/// Takes a new request with its credentials. The method is `None` if only a later version knows it.
pub(super) type Accept<'a> = &'a (dyn Fn(Channel, Option<Method>, &[u8]) + Sync);

impl Link {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::default(),
            queued: Notify::new(),
            room: Semaphore::new(QUEUED_BYTES_MAX),
            turns: Turns::new(1),
        })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.room.is_closed()
    }

    pub(super) fn has_heard(&self) -> bool {
        mem::take(&mut self.state().has_heard)
    }

    pub(super) fn is_unused(&self) -> bool {
        self.state().idle_ticks > IDLE_TICKS
    }

    /// Begins a request. The other side learns of it together with its first message.
    pub(crate) fn open(
        self: Arc<Self>,
        method: Method,
        credentials: &[u8],
        is_impatient: bool,
    ) -> Channel {
        let mut state = self.state();
        state.last_id += 1;
        let id = state.last_id;
        state.add(id, is_impatient);
        state.push(OPEN, id, method as u64, credentials);
        drop(state);
        Channel {
            link: self,
            id,
            client: None,
            priority: Priority::Normal,
        }
    }

    /// Ends the requests that are better sent to the new leader.
    pub(super) fn abandon(&self) {
        let mut state = self.state();
        let impatient = state.slots.iter().filter(|(_, slot)| slot.is_impatient);
        for id in impatient.map(|(id, _)| *id).collect::<Vec<_>>() {
            state.end(id, Error::LeaderLost);
        }
        self.queued.notify_one();
    }

    /// Carries the link until it breaks. Only the leader's side has `accept`.
    pub(super) async fn run(
        self: &Arc<Self>,
        stream: impl AsyncRead + AsyncWrite,
        accept: Option<Accept<'_>>,
    ) {
        let _closing = Closing(self);
        let (reader, writer) = tokio::io::split(stream);
        let write_bytes = accept.map_or(usize::MAX, |_| ANSWER_WRITE_BYTES);
        tokio::select! {
            _ = self.read(reader, accept) => {}
            _ = self.write(writer, write_bytes) => {}
            () = self.tick(accept.is_none()) => {}
        }
    }

    async fn read(
        self: &Arc<Self>,
        mut stream: impl AsyncRead + Unpin,
        accept: Option<Accept<'_>>,
    ) -> io::Result<()> {
        loop {
            let mut head = [0; HEAD_BYTES];
            stream.read_exact(&mut head).await?;
            let mut head = &head[..];
            let (kind, id, number) = (head.get_u8(), head.get_u64(), head.get_u64());
            let length = head.get_u32() as usize;
            if length > WINDOW_BYTES {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let mut body = Vec::with_capacity(length);
            while let missing @ 1.. = length - body.len() {
                if stream.read_buf(&mut (&mut body).limit(missing)).await? == 0 {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                self.state().hear();
            }
            match accept {
                Some(accept) if kind == OPEN => {
                    self.state().add(id, false);
                    let method = i32::try_from(number).ok().and_then(|it| it.try_into().ok());
                    accept(
                        Channel {
                            link: self.clone(),
                            client: None,
                            priority: Priority::Normal,
                            id,
                        },
                        method,
                        &body,
                    );
                }
                _ => self.state().receive(kind, id, number, body),
            }
        }
    }

    async fn write(
        &self,
        mut stream: impl AsyncWrite + Unpin,
        write_bytes: usize,
    ) -> io::Result<()> {
        let mut out = Vec::new();
        loop {
            self.queued.notified().await;
            let permits = {
                let mut state = self.state();
                mem::swap(&mut state.out, &mut out);
                mem::take(&mut state.permits)
            };
            for bytes in out.chunks(write_bytes) {
                stream.write_all(bytes).await?;
            }
            stream.flush().await?;
            self.room.add_permits(permits);
            out.clear();
        }
    }

    /// Returns when the other side is silent, or the link is no longer needed.
    async fn tick(&self, is_caller: bool) {
        let silent_max = if is_caller {
            CALLER_SILENT_TICKS
        } else {
            LEADER_SILENT_TICKS
        };
        for tick in 1_u64.. {
            sleep(TICK).await;
            let mut state = self.state();
            state.silent_ticks += 1;
            state.idle_ticks += u32::from(is_caller && state.slots.is_empty());
            if state.silent_ticks > silent_max || state.idle_ticks > IDLE_TICKS {
                // Under this lock, so that no write enters an idle link while it closes.
                state.is_closed = true;
                return;
            }
            if !is_caller || tick.is_multiple_of(CALLER_PING_TICKS) {
                state.push(PING, 0, 0, &[]);
                state.out.shrink_to_fit();
                self.queued.notify_one();
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

/// Ends all channels when the task of a link ends, or is dropped.
struct Closing<'a>(&'a Link);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.room.close();
        let mut state = self.0.state();
        (state.is_closed, state.out) = (true, Vec::new());
        for slot in state.slots.values_mut() {
            slot.end.get_or_insert(Error::ConnectionLost);
            slot.wake();
        }
    }
}

impl State {
    fn hear(&mut self) {
        (self.silent_ticks, self.has_heard) = (0, true);
    }

    fn add(&mut self, id: u64, is_impatient: bool) {
        let end = self.is_closed.then_some(Error::ConnectionLost);
        self.slots.insert(
            id,
            Slot {
                credit: WINDOW_BYTES,
                end,
                is_impatient,
                ..Slot::default()
            },
        );
        self.idle_ticks = 0;
    }

    fn push(&mut self, kind: u8, id: u64, number: u64, body: &[u8]) {
        self.out.reserve(HEAD_BYTES + body.len());
        self.out.put_u8(kind);
        self.out.put_u64(id);
        self.out.put_u64(number);
        self.out.put_u32(body.len() as u32);
        self.out.put_slice(body);
    }

    /// Ends a channel on both sides, unless it has ended already.
    fn end(&mut self, id: u64, error: Error) {
        if let Some(slot) = self.slots.get_mut(&id).filter(|slot| slot.end.is_none()) {
            let (number, text) = (error.number(), error.to_string());
            slot.end = Some(error);
            slot.wake();
            self.push(END, id, number, text.as_bytes());
        }
    }

    /// Ignores frames for channels that this side has dropped, and those of unknown kinds.
    fn receive(&mut self, kind: u8, id: u64, number: u64, bytes: Vec<u8>) {
        self.hear();
        let Some(slot) = self.slots.get_mut(&id) else {
            return;
        };
        let count = usize::try_from(number).unwrap_or(usize::MAX);
        match kind {
            DATA => slot.inbox.push_back(Part { bytes, left: count }),
            CREDIT => slot.credit = slot.credit.saturating_add(count),
            END if number == 0 => slot.end = Some(Error::ConnectionLost),
            END => {
                slot.end = Some(Error::from_number(
                    number,
                    String::from_utf8_lossy(&bytes).into(),
                ))
            }
            _ => return,
        }
        slot.wake();
    }
}

impl Slot {
    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl Part {
    /// The bytes from this part to the end of its message.
    pub(crate) fn length(&self) -> usize {
        self.left.saturating_add(self.bytes.len())
    }
}

impl Channel {
    /// Sends a part of a message, which `left` bytes will follow. After an error, the other side
    /// lacks the end of the part.
    pub(crate) async fn send(&self, bytes: &[u8], left: usize) -> Result<(), Error> {
        self.queue(bytes, left).await?;
        self.link.queued.notify_one();
        Ok(())
    }

    /// Sends a whole request. On a busy link, this thread first reads its other clients, so that
    /// their requests share one wake-up of the writer, one packet, and one round at the leader.
    pub(crate) async fn request(&self, bytes: &[u8]) -> Result<(), Error> {
        self.queue(bytes, 0).await?;
        if self.link.state().slots.len() > 1 {
            yield_now().await;
        }
        if !self.link.state().out.is_empty() {
            self.link.queued.notify_one();
        }
        Ok(())
    }

    /// The caller must wake the writer for the last frame.
    async fn queue(&self, mut bytes: &[u8], left: usize) -> Result<(), Error> {
        loop {
            let wanted = bytes.len().min(WINDOW_BYTES);
            let allowed = self.until(|slot| {
                let allowed = wanted.min(slot.credit);
                slot.credit -= allowed;
                (slot.end.is_none() && (allowed > 0 || wanted == 0)).then_some(allowed)
            });
            let (part, rest) = bytes.split_at(allowed.await?);
            let permits = HEAD_BYTES + part.len();
            match self.link.room.try_acquire_many(permits as u32) {
                Ok(room) => room.forget(),
                // Waiting is rare, so its future must not enlarge that of every request.
                Err(_) => Box::pin(self.await_room(permits as u32)).await?,
            }
            {
                let mut state = self.link.state();
                state.permits += permits;
                state.push(DATA, self.id, (rest.len() + left) as u64, part);
            }
            if rest.is_empty() {
                return Ok(());
            }
            self.link.queued.notify_one();
            bytes = rest;
        }
    }

    async fn await_room(&self, permits: u32) -> Result<(), Error> {
        let room = async {
            let _turn = self
                .link
                .turns
                .take((self.client.clone(), self.priority), permits.into())
                .await;
            self.link
                .room
                .acquire_many(permits)
                .await
                .map(|it| it.forget())
        };
        tokio::select! {
            biased;
            Ok(()) = room => Ok(()),
            error = self.ended() => Err(error),
        }
    }

    /// Waits for the next part. Safe to cancel.
    pub(crate) async fn part(&self) -> Result<Part, Error> {
        // Credit returns only when more is wanted, so a short request needs none.
        self.grant(|slot| match slot.owed >= WINDOW_BYTES as isize / 2 {
            true => mem::take(&mut slot.owed).unsigned_abs(),
            false => 0,
        });
        self.until(|slot| {
            let part = slot.inbox.pop_front()?;
            slot.owed += part.bytes.len() as isize;
            Some(part)
        })
        .await
    }

    /// Waits until a message begins, and returns its length.
    pub(crate) async fn announced(&self) -> Result<usize, Error> {
        self.until(|slot| slot.inbox.front().map(Part::length))
            .await
    }

    /// Keeps `share` until the answer begins, or for `time`, even if this call is cancelled. The
    /// bytes of a cancelled request still fill the socket.
    pub(crate) async fn holding(
        self,
        share: OwnedSemaphorePermit,
        time: Duration,
    ) -> Result<Self, Error> {
        let waiting = tokio::spawn(async move {
            let _ = timeout(time, self.announced()).await;
            drop(share);
            self
        });
        waiting.await.map_err(|_| Error::Stopped)
    }

    /// Waits for the next whole message.
    pub(crate) async fn message(&self) -> Result<Bytes, Error> {
        self.complete(self.part().await?).await
    }

    /// Reads the rest of a message, and allows all of it at once.
    pub(crate) async fn complete(
        &self,
        Part {
            mut bytes,
            mut left,
        }: Part,
    ) -> Result<Bytes, Error> {
        if left > 0 {
            bytes.try_reserve_exact(left).map_err(Error::internal)?;
            self.grant(|slot| {
                slot.owed -= left as isize;
                left
            });
        }
        while left > 0 {
            let part = self.part().await?;
            if part.length() != left {
                return Err(Error::internal("a message has changed its length"));
            }
            bytes.extend_from_slice(&part.bytes);
            left = part.left;
        }
        Ok(bytes.into())
    }

    /// Keeps the request with this leader, even if another one is elected. Fails if it is too late.
    pub(crate) fn stay(&self) -> Result<(), Error> {
        let mut state = self.link.state();
        let slot = state.slots.get_mut(&self.id).ok_or(Error::ConnectionLost)?;
        match (mem::take(&mut slot.is_impatient), &slot.end) {
            (true, Some(error)) => Err(error.clone()),
            _ => Ok(()),
        }
    }

    /// Lets the other side send this much further ahead.
    pub(crate) fn widen(&self, bytes: usize) {
        self.grant(|_| bytes);
    }

    /// Waits until the other side has ended the request, or the link has broken.
    pub(super) async fn ended(&self) -> Error {
        let Err(error) = self.until(|_| None::<std::convert::Infallible>).await;
        error
    }

    /// Ends the request with an error.
    pub(super) fn fail(self, error: Error) {
        self.link.state().end(self.id, error);
        self.link.queued.notify_one();
    }

    fn grant(&self, credit: impl FnOnce(&mut Slot) -> usize) {
        let mut state = self.link.state();
        let slot = state
            .slots
            .get_mut(&self.id)
            .filter(|slot| slot.end.is_none());
        if let Some(credit @ 1..) = slot.map(credit) {
            state.push(CREDIT, self.id, credit as u64, &[]);
            self.link.queued.notify_one();
        }
    }

    /// Waits until `look` finds something, or the channel has ended.
    fn until<T>(
        &self,
        mut look: impl FnMut(&mut Slot) -> Option<T>,
    ) -> impl Future<Output = Result<T, Error>> {
        poll_fn(move |context| {
            let mut state = self.link.state();
            let Some(slot) = state.slots.get_mut(&self.id) else {
                return Poll::Ready(Err(Error::ConnectionLost));
            };
            match (look(slot), &slot.end) {
                (Some(found), _) => Poll::Ready(Ok(found)),
                (None, Some(error)) => Poll::Ready(Err(error.clone())),
                (None, None) => {
                    slot.waker = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        })
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        let mut state = self.link.state();
        if state
            .slots
            .remove(&self.id)
            .is_some_and(|slot| slot.end.is_none())
        {
            state.push(END, self.id, 0, &[]);
            self.link.queued.notify_one();
        }
    }
}
