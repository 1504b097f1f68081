//! Pack: divides lists into packets of the right size.

use crate::id::{ClusterName, NodeId};
use crate::wire::{FIXED_BYTES, MemberRecord, Packet, Path, Room, Signed};

/// The number of bytes that each packet reserves for a cookie. The cookie is added after the packet
/// is filled. The cookie goes into the field `echo`, or into `challenge` if there is no cluster
/// key.
const ECHO_BYTES: usize = 9;

/// The parts that all packets of this node have in common.
#[derive(Debug)]
pub(super) struct Packer {
    pub(super) me: NodeId,
    pub(super) cluster: ClusterName,
    pub(super) room: Room,
    /// The room that a signed item needs for its proof. It is 0 without a managers' key.
    pub(super) proof_bytes: usize,
}

impl Packer {
    /// A packet without any section.
    pub(super) fn empty(&self) -> Packet {
        Packet::new(self.me)
    }

    /// The room for the proof of an item that says `signed`.
    pub(super) fn proof_len(&self, signed: Option<Signed<'_>>) -> usize {
        self.proof_bytes * usize::from(signed.is_some_and(|it| !it.is_of_worker()))
    }

    /// The size of a member record, with its proof.
    pub(super) fn record_len(&self, record: &MemberRecord) -> usize {
        record.encoded_len() + self.proof_len(Signed::of_record(record))
    }

    /// Adds `items` to the packet `first`, and to as many further packets as needed.
    /// `len` returns the size of an item in bytes. `put` adds an item to a packet.
    pub(super) fn list<Item>(
        &self,
        path: Path,
        mut first: Packet,
        items: Vec<Item>,
        len: impl Fn(&Item) -> usize,
        put: impl Fn(&mut Packet, Item),
    ) -> Vec<Packet> {
        let room = self.room.on(path);
        let mut full = Vec::new();
        // The packet `first` may already be longer than [`FIXED_BYTES`]. The extra bytes
        // reduce the room for items.
        let proofs = self.proof_bytes * Signed::all_in(&first).count();
        let besides = first.encode(&self.cluster).len() + proofs + ECHO_BYTES;
        let mut used = besides.saturating_sub(FIXED_BYTES);
        for item in items {
            let bytes = len(&item);
            if bytes > room {
                continue;
            }
            if used + bytes > room {
                full.push(std::mem::replace(&mut first, self.empty()));
                used = 0;
            }
            used += bytes;
            put(&mut first, item);
        }
        full.push(first);
        full
    }
}
