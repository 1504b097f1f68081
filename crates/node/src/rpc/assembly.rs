//! Assembly: reassembles messages from the frames of a connection.
//!
//! The node has a memory [budget](Budget) for incoming messages. When a frame arrives, its size is
//! reserved in this budget. If the budget is used up, the connection stops reading until memory is
//! free again. If the rest of a message does not arrive, the connection is closed, which frees the
//! memory.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use dui_flow::budget::{Account, Budget};
use dui_flow::buffer::Buffer;
use dui_flow::pace::Pace;
use tokio::time::{Instant, timeout_at};

use super::{HEAD_BYTES, MESSAGE_BYTES_MAX, OPEN_MAX, UNCOUNTED_BYTES};

/// The longest time that a connection waits for the next MiB of a message. The same limit applies
/// to the last part of the message, which can be shorter than 1 MiB.
const PART_TIMEOUT: Duration = Duration::from_secs(10);

/// A message of up to this many frames stays on the heap, which is enough for a batch of records.
/// A longer one moves into a [`Buffer`], whose fresh pages cost more time than the copy.
const HEAP_FRAMES_MAX: usize = 32;

/// The incomplete messages of one connection.
#[derive(Debug)]
pub(super) struct Assembly {
    budget: Budget,
    open: HashMap<u32, Part>,
    bytes: usize,
}

/// The bytes of one message that have arrived so far.
#[derive(Debug)]
pub(super) struct Part {
    /// The start of a long message.
    moved: Buffer,
    /// The bodies of the frames after that.
    frames: Vec<Bytes>,
    length: usize,
    account: Account,
    pace: Pace,
}

/// A complete message.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) number: u32,
    pub(super) bytes: Bytes,
    /// The share of the node's memory budget that this message uses.
    pub(super) account: Account,
}

/// The connection must be closed. The other side has sent an invalid frame, has sent too much data,
/// or is sending too slowly.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unfit;

impl Assembly {
    pub(super) fn new(budget: Budget) -> Self {
        Self {
            budget,
            open: HashMap::new(),
            bytes: 0,
        }
    }

    /// Adds a frame. First waits until the node's memory budget has room for the frame. Returns the
    /// message if it is complete.
    ///
    /// # Errors
    /// [`Unfit`]: the connection must be closed.
    pub(super) async fn take(&mut self, frame: Vec<u8>) -> Result<Option<Message>, Unfit> {
        let (head, rest) = frame.split_first_chunk::<HEAD_BYTES>().ok_or(Unfit)?;
        let [number @ .., last] = *head;
        let number = u32::from_be_bytes(number);
        if !self.open.contains_key(&number) && self.open.len() >= OPEN_MAX {
            return Err(Unfit);
        }
        self.bytes += rest.len();
        if self.bytes > MESSAGE_BYTES_MAX {
            return Err(Unfit);
        }
        let part = self.open.entry(number).or_insert_with(|| Part {
            moved: Buffer::default(),
            frames: Vec::new(),
            length: 0,
            account: self.budget.call(),
            pace: Pace::new(PART_TIMEOUT),
        });
        part.add(Bytes::from(frame).slice(HEAD_BYTES..)).await?;
        if last == 0 {
            return Ok(None);
        }
        let whole = self.forget(number);
        Ok(whole.map(|part| part.into_message(number)))
    }

    /// The deadline after which the connection counts as too slow. Returns `None` if no message is
    /// incomplete.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.open.values().map(|part| part.pace.deadline()).min()
    }

    /// Removes the message with this number, and returns the part that has arrived so far.
    pub(super) fn forget(&mut self, number: u32) -> Option<Part> {
        let part = self.open.remove(&number)?;
        self.bytes -= part.length;
        Some(part)
    }
}

impl Part {
    async fn add(&mut self, more: Bytes) -> Result<(), Unfit> {
        let length = self.length + more.len();
        let counted = self.length.max(UNCOUNTED_BYTES);
        if length > counted {
            let room = self.account.wait(length - counted);
            let waited = timeout_at(self.pace.deadline(), room).await;
            waited.map_err(|_| Unfit)?;
        }
        self.pace.pass(more.len());
        self.length = length;
        self.frames.push(more);
        if self.frames.len() > HEAP_FRAMES_MAX || !self.moved.is_empty() {
            self.frames
                .drain(..)
                .for_each(|body| self.moved.push(&body));
        }
        Ok(())
    }

    fn into_message(self, number: u32) -> Message {
        let bytes = match &self.frames[..] {
            [] => Bytes::from_owner(self.moved),
            [only] => only.clone(),
            several => several.concat().into(),
        };
        Message {
            number,
            bytes,
            account: self.account,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::super::{PART_BYTES_MAX, parts};
    use super::*;

    fn assembly() -> Assembly {
        Assembly::new(Budget::new(8 << 20))
    }

    #[tokio::test]
    async fn a_message_of_any_length_is_joined_again() {
        for length in [0, 1, PART_BYTES_MAX, PART_BYTES_MAX + 1, 300_000, 3 << 20] {
            let message: Vec<u8> = (0..length).map(|at| at as u8).collect();
            let mut assembly = assembly();
            let mut whole = None;
            for frame in parts(7, &message) {
                assert!(whole.is_none(), "the last frame is the last");
                whole = assembly.take(frame).await.unwrap();
            }
            let whole = whole.unwrap();
            assert_eq!((whole.number, &*whole.bytes), (7, &*message));
            assert_eq!((assembly.bytes, assembly.open.len()), (0, 0));
        }
    }

    #[tokio::test]
    async fn the_frames_of_two_messages_may_alternate() {
        let (one, other) = (vec![1; 150_000], vec![2; 150_000]);
        let mut assembly = assembly();
        let mut whole = Vec::new();
        for (a, b) in parts(1, &one).zip(parts(2, &other)) {
            whole.extend(assembly.take(a).await.unwrap());
            whole.extend(assembly.take(b).await.unwrap());
        }
        let whole: Vec<_> = whole
            .into_iter()
            .map(|it| (it.number, it.bytes.to_vec()))
            .collect();
        assert_eq!(whole, [(1, one), (2, other)]);
    }

    #[tokio::test]
    async fn endless_messages_and_short_frames_are_refused() {
        let mut short = assembly();
        assert_eq!(short.take(vec![1, 2, 3]).await.unwrap_err(), Unfit);
        for number in 0..OPEN_MAX as u32 {
            let first_frame = [&number.to_be_bytes()[..], &[0, 9]].concat();
            assert!(short.take(first_frame).await.unwrap().is_none());
        }
        assert!(short.take(vec![255, 0, 0, 0, 0, 9]).await.is_err());
        let mut endless = assembly();
        let part = [&[0; HEAD_BYTES][..], &[0; PART_BYTES_MAX]].concat();
        let mut taken = 0;
        while endless.take(part.clone()).await.is_ok() {
            taken += PART_BYTES_MAX;
        }
        assert!(taken <= MESSAGE_BYTES_MAX && taken > MESSAGE_BYTES_MAX / 2);
    }

    #[tokio::test(start_paused = true)]
    async fn an_unfinished_message_holds_its_bytes_of_the_budget_for_a_short_time() {
        let budget = Budget::new(8 << 20);
        let part = [&[0; HEAD_BYTES][..], &[0; PART_BYTES_MAX]].concat();
        let mut all: Vec<_> = (0..16).map(|_| Assembly::new(budget.clone())).collect();
        let began = Instant::now();
        for assembly in &mut all {
            for _ in 0..32 {
                if assembly.take(part.clone()).await.is_err() {
                    break;
                }
            }
            assert!(budget.used() <= budget.bytes_max());
        }
        assert!(began.elapsed() >= PART_TIMEOUT, "some waited in vain");
        assert!(all[0].deadline().unwrap() <= Instant::now());
        // The budget is used up. But a heartbeat is still accepted, because small messages do not
        // count towards the budget.
        let mut other = Assembly::new(budget.clone());
        let heartbeat = parts(1, &[7; 300]).next().unwrap();
        assert!(other.take(heartbeat).await.unwrap().is_some());
        all.clear();
        assert_eq!(budget.used(), 0);
    }
}
