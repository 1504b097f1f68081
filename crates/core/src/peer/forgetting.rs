//! Forgetting: synchronizes the ids that an operator has removed permanently (`dui forget`).
//!
//! A running node learns from a rumor that an id was forgotten. A node misses this rumor if the
//! node starts later or is unreachable at that time. Its fingerprints then differ from those of the
//! other nodes, and it finds the missing ids by [reconciliation](crate::reconcile). The nodes
//! exchange only lists of ids:
//!
//! ```text
//! a newcomer                      a node that has forgotten 7 and 9
//! fingerprints of its view    ─▶
//!                             ◀─  the forgotten ids: 7, 9
//! ```
//!
//! In a reconciliation, nodes compare their member lists one key range at a time. When a node sends
//! the range that starts at the lowest key, it adds a fingerprint of its forgotten ids. A node
//! without forgotten ids omits this fingerprint.
//!
//! A node that demands the proof takes only signed ids. It asks a manager about the others, in the
//! same way as it asks for member records.

use super::leading::begins;
use super::pack::Packer;
use crate::id::NodeId;
use crate::membership::Forgotten;
use crate::reconcile::{self, Fingerprint, HIGHEST, LOWEST, Range, RangeBody};
use crate::wire::{self, Packet, Path, section};

/// Maximum number of forgotten ids in one answer. If the receiver lacks more ids, it notices that
/// the fingerprints still differ, and asks again.
const IDS_MAX: usize = 512;
/// The same limit for ids with proofs. A manager signs them within a few milliseconds.
const SIGNED_IDS_MAX: usize = 64;
/// The encoded size of one node id in a packet, in bytes.
const ID_BYTES: usize = 19;

/// The result of comparing a packet's forgotten ids with ours.
#[derive(Debug)]
pub(super) struct Compared {
    /// Ids that the sender has forgotten.
    pub(super) told: Vec<NodeId>,
    /// The packets to send as an answer.
    pub(super) answers: Vec<Packet>,
}

/// Returns the fingerprint of our forgotten ids, to be added to a reconciliation message. `members`
/// contains the key ranges of that message. Returns the fingerprint only if these ranges begin at
/// the lowest key and this node has forgotten at least one id.
pub(super) fn beside(forgotten: &Forgotten, members: &[Range]) -> Vec<Range> {
    let forgotten = forgotten.print();
    let said = forgotten.count > 0 && members.first().is_some_and(begins);
    said.then(|| everything(forgotten)).into_iter().collect()
}

/// Compares the forgotten ids in a packet with ours. Returns `None` if the
/// packet says nothing about them.
pub(super) fn compare(
    forgotten: &Forgotten,
    said: &section::Members,
    packer: &Packer,
    path: Path,
) -> Option<Compared> {
    let none = [everything(Fingerprint::default())];
    let theirs = match &said.forgotten_ranges[..] {
        [] if said.ranges.first().is_some_and(begins) => &none,
        theirs => theirs,
    };
    let asked = said.want.iter().map(|key| wire::member_of_key(key).id);
    let asked: Vec<NodeId> = asked.filter(|id| forgotten.has(*id)).collect();
    if theirs.is_empty() && said.forgotten_ids.is_empty() && asked.is_empty() {
        return None;
    }
    let answer = reconcile::answer(forgotten.keys(), theirs);
    let named = answer.ours_missing.iter().map(wire::member_of_key);
    let told = said.forgotten_ids.iter().copied();
    let told = told.chain(named.map(|subject| subject.id)).collect();
    let mut answers = Vec::new();
    if !answer.reply.is_empty() {
        let put = |packet: &mut Packet, range| packet.members.forgotten_ranges.push(range);
        let first = packer.empty();
        answers.extend(packer.list(path, first, answer.reply, wire::range_len, put));
    }
    let most = if packer.proof_bytes == 0 {
        IDS_MAX
    } else {
        SIGNED_IDS_MAX
    };
    let lacking = answer
        .theirs_missing
        .iter()
        .map(|key| wire::member_of_key(key).id);
    let lacking: Vec<NodeId> = lacking.chain(asked).take(most).collect();
    if !lacking.is_empty() {
        let put = |packet: &mut Packet, id| packet.members.forgotten_ids.push(id);
        let len = |_: &NodeId| ID_BYTES + packer.proof_bytes;
        answers.extend(packer.list(path, packer.empty(), lacking, len, put));
    }
    Some(Compared { told, answers })
}

/// The range of all keys, with this fingerprint.
fn everything(print: Fingerprint) -> Range {
    Range {
        lo: LOWEST,
        hi: HIGHEST,
        body: RangeBody::Fingerprint(print),
    }
}
