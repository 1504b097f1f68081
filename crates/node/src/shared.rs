//! Shared: tracks pending writes of shared entries. Also splits the list of all entries into parts
//! when a checkpoint is written.
//!
//! When the core accepts a write, it returns a ticket (a number that identifies the write). The
//! result comes later, when the write is durable on this node and on the requested number of other
//! members. All writes of one request are answered together.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::reconcile::Key;
use dui_core::{
    Acks, Entry, EntryKey, Lost, Now, Peer, Ticket, Wanted, Write, WriteError, Written,
};

use crate::event_loop::replies::{Reply, ReplyTo};

/// A write of a shared entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SharedWrite {
    /// Sets the value of a key.
    Put {
        /// The key.
        key: EntryKey,
        /// The value: arbitrary bytes, at most 1 MiB.
        value: Vec<u8>,
        /// The content type, at most 254 bytes long. Readers get it back unchanged.
        content_type: Option<Vec<u8>>,
        /// How long the entry exists. If this is `None`, the entry exists until it is deleted.
        ttl: Option<Duration>,
    },
    /// Deletes the value of a key.
    Delete {
        /// The key.
        key: EntryKey,
    },
}

impl SharedWrite {
    fn borrowed(&self) -> Write<'_> {
        match self {
            Self::Put {
                key,
                value,
                content_type,
                ttl,
            } => Write::Put {
                key,
                value,
                content_type: content_type.as_deref(),
                ttl: *ttl,
            },
            Self::Delete { key } => Write::Delete { key },
        }
    }
}

/// Why a write has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteFailure {
    /// The key that should be deleted does not exist. Nothing was changed.
    #[error("there is no entry under this key")]
    Unknown,
    /// The core has refused the write: see [`WriteError`]. Nothing was changed.
    #[error(transparent)]
    Refused(#[from] WriteError),
    /// The write could not be made durable: see [`Lost`]. Nothing was changed.
    #[error(transparent)]
    Lost(#[from] Lost),
    /// Not enough members have stored the write in time. The write is not undone, and may still
    /// reach the other members.
    #[error("too few members have stored the write durably in time, only {acked}")]
    Timeout {
        /// How many members have stored the write, including this node. The value is 0 if no member
        /// has stored it yet.
        acked: usize,
    },
}

/// The result of a write.
pub type WriteResult = Result<Written, WriteFailure>;

/// The writes of one request.
pub(crate) struct WriteRequest {
    pub(crate) writes: Vec<SharedWrite>,
    pub(crate) acks: Acks,
    pub(crate) timeout: Duration,
    pub(crate) reply: ReplyTo<Answer>,
}

/// The results of a request, and the original writes of that request. The writes are returned so
/// that the caller frees them. Freeing memory is faster on the thread that has allocated the
/// memory. If the request waits for other members, the list of writes is empty.
type Answer = (Vec<WriteResult>, Vec<SharedWrite>);

/// The pending requests to write entries. They wait for their results from the core. The map key is
/// the ticket of a request's first write.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    requests: BTreeMap<Ticket, Waiting>,
    /// How many requests the core has accepted since the last call of
    /// [`Self::take_begun`].
    begun: usize,
}

#[derive(Debug)]
struct Waiting {
    writes: Vec<SharedWrite>,
    /// The result of each write. An element is `None` while its write has no result.
    results: Vec<Option<WriteResult>>,
    /// The indices in `results` of the writes that the core has accepted. The core has given these
    /// writes consecutive ticket numbers.
    accepted: Vec<usize>,
    open: usize,
    reply: ReplyTo<Answer>,
}

impl Writes {
    /// Passes the writes of several requests to the core in one call, and keeps their order. This
    /// is almost as fast as passing a single request. If the core accepts none of the writes of a
    /// request, the reply to that request is returned at once. The other requests are answered
    /// later.
    pub(crate) fn begin(
        &mut self,
        peer: &mut Peer,
        now: Now,
        requests: Vec<WriteRequest>,
    ) -> Vec<Reply> {
        let all = requests.iter().flat_map(|request| {
            let writes = request.writes.iter().map(SharedWrite::borrowed);
            let (acks, within) = (request.acks, request.timeout);
            writes.map(move |write| (write, Wanted { acks, within }))
        });
        let mut taken = peer.write_all(now, all).into_iter();
        let mut answered = Vec::new();
        for request in requests {
            let WriteRequest {
                mut writes,
                acks,
                reply,
                ..
            } = request;
            let mut results = Vec::with_capacity(writes.len());
            let mut accepted = Vec::new();
            let mut first = None;
            for (place, taken) in taken.by_ref().take(writes.len()).enumerate() {
                results.push(match taken {
                    Ok(Some(pending)) => {
                        accepted.push(place);
                        first.get_or_insert(pending.ticket);
                        None
                    }
                    Ok(None) => Some(Err(WriteFailure::Unknown)),
                    Err(error) => Some(Err(error.into())),
                });
            }
            if acks != Acks::Here {
                // Free the writes now instead of keeping them until the reply. Acks from other
                // members can take a minute, and the caller might give up earlier. After the caller
                // has given up, the writes no longer count towards the node's memory limit for
                // requests. So keeping the writes could exceed that limit.
                writes = Vec::new();
            }
            let waiting = Waiting {
                writes,
                results,
                open: accepted.len(),
                accepted,
                reply,
            };
            match first {
                Some(first) => {
                    self.requests.insert(first, waiting);
                    self.begun += 1;
                }
                None => answered.push(waiting.answer()),
            }
        }
        answered
    }

    /// How many requests the core has accepted since the last call.
    pub(crate) fn take_begun(&mut self) -> usize {
        std::mem::take(&mut self.begun)
    }

    /// Handles the core's result for a write. Returns the reply if all writes of
    /// the request have a result now.
    pub(crate) fn done(&mut self, ticket: Ticket, result: Result<Written, Lost>) -> Option<Reply> {
        self.settle(ticket, result.map_err(WriteFailure::Lost))
    }

    /// Records that a write has timed out after `acked` members stored it. Returns the reply if all
    /// writes of the request have a result now.
    pub(crate) fn over(&mut self, ticket: Ticket, acked: usize) -> Option<Reply> {
        self.settle(ticket, Err(WriteFailure::Timeout { acked }))
    }

    fn settle(&mut self, ticket: Ticket, result: WriteResult) -> Option<Reply> {
        let (&first, waiting) = self.requests.range_mut(..=ticket).next_back()?;
        let &place = waiting.accepted.get((ticket.0 - first.0) as usize)?;
        if waiting.results[place].replace(result).is_none() {
            waiting.open -= 1;
        }
        if waiting.open > 0 {
            return None;
        }
        self.requests.remove(&first).map(Waiting::answer)
    }
}

impl Waiting {
    fn answer(self) -> Reply {
        let results = self.results.into_iter().flatten().collect();
        self.reply.with((results, self.writes))
    }
}

/// The limits for one part of a checkpoint: the number of entries, and their total size in bytes.
/// The node's main loop can do other work between two parts.
const PART_ENTRIES_MAX: usize = 1_000;
const PART_BYTES_MAX: usize = 1 << 20;

/// Remembers which entries were already copied to the checkpoint.
#[derive(Debug, Default)]
pub(crate) struct Copying {
    after: Option<Key>,
}

impl Copying {
    /// Returns the next entries to copy to the checkpoint, and whether they are the last entries.
    pub(crate) fn part(&mut self, peer: &Peer) -> (Vec<Entry>, bool) {
        let mut part = peer.contents(self.after.as_ref(), PART_ENTRIES_MAX);
        let mut bytes = 0;
        let within = part.iter().take_while(|entry| {
            let fits = bytes < PART_BYTES_MAX;
            bytes += entry.as_bytes().len();
            fits
        });
        let taken = within.count();
        let last = taken == part.len() && taken < PART_ENTRIES_MAX;
        part.truncate(taken);
        self.after = part.last().map(Entry::name);
        (part, last)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_core::{Config, Incarnation, Keyring, NodeId, Role, RunId, SharedConfig};

    use super::*;
    use crate::clock;

    fn peer() -> Peer {
        let config = Config {
            cluster: "green".parse().unwrap(),
            name: "ann".parse().unwrap(),
            role: Role::Worker,
            version: "0.1.0".into(),
            id: NodeId(1),
            run: RunId(1),
            incarnation: Incarnation(1),
            address: "127.0.0.1:7781".parse().unwrap(),
            keys: Keyring::default(),
            known: Vec::new(),
            forgotten: Vec::new(),
            probe_interval: Duration::from_secs(1),
            shared: SharedConfig::default(),
        };
        Peer::new(config, clock::now(), [1; 32])
    }

    #[test]
    fn a_write_that_waits_for_other_members_does_not_keep_its_value() {
        for (acks, kept) in [(Acks::Here, 1), (Acks::Count(2), 0), (Acks::All, 0)] {
            let (reply, _answer) = ReplyTo::this_task();
            let put = SharedWrite::Put {
                key: EntryKey::new("a").unwrap(),
                value: vec![7; 1 << 20],
                content_type: None,
                ttl: None,
            };
            let request = WriteRequest {
                writes: vec![put],
                acks,
                timeout: Duration::from_secs(60),
                reply,
            };
            let mut writes = Writes::default();
            let answered = writes.begin(&mut peer(), clock::now(), vec![request]);
            assert!(answered.is_empty());
            let waiting = writes.requests.values().next().unwrap();
            assert_eq!(waiting.writes.len(), kept, "{acks:?}");
        }
    }
}
