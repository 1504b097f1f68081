//! Answer: sends entries of this node to a peer.
//!
//! An answer has a limited size, and this node keeps no state about the answer. The answer ends
//! with [`Given`], which says where the next answer continues. If an entry does not fit, this node
//! sends the entry's name (its hash) instead, or a range of names that includes this name.

use std::collections::BTreeSet;

use super::state::{Source, State};
use crate::clock::Now;
use crate::entry::Entry;
use crate::reconcile::{
    Fingerprint, HIGHEST, KEYS_MAX, Key, LOWEST, RANGES_MAX, Range, RangeBody, Set,
};
use crate::wire::{self, Given, NAME_BYTES, Part, PartOf, Path, Span, section};

/// Maximum number of frames in one answer. Four frames contain up to 256 KiB, and take a
/// few milliseconds to transfer.
const ANSWER_FRAMES: usize = 4;
/// Maximum number of frames in which a node sends entries that the peer has not requested. If the
/// peer needs more entries, it requests them.
const PUSHED_FRAMES: usize = 1;
/// Maximum number of packets in which this node sends entries in response to one received packet.
const ANSWER_PACKETS: usize = 24;
/// Maximum number of entries in one frame. The value must not exceed 1,024, the limit for any list
/// in a message.
const FRAME_ENTRIES: usize = 1_000;
/// The size, in bytes, of the parts in which a large entry is sent.
const PART_BYTES: usize = 60 * 1024;
/// The encoded size of one `Contact` in a message, in bytes.
const CONTACT_BYTES: usize = 32;

/// The packets or frames of one answer. `next` is the name of the first entry that did not fit, if
/// there is such an entry.
struct Load {
    packets: Vec<(Vec<Entry>, Vec<Key>)>,
    next: Option<Key>,
}

/// Sends the ranges in `reply`, and requests the entries in `wanted`. Uses as many
/// messages as needed. The last message marks the end of the answer.
pub(super) fn give_ranges(
    state: &mut State,
    now: Now,
    to: Source,
    mut section: section::Entries,
    reply: Vec<Range>,
    wanted: &[Key],
) {
    let room = state.room.on(to.path);
    for some in wanted.chunks(room / NAME_BYTES) {
        let wish = section::Entries {
            want: some.to_vec(),
            ..section::Entries::default()
        };
        state.send(to.path, to.from, wish);
    }
    section.lost_contacts = state.lost_contacts(now);
    let mut used = section.lost_contacts.len() * CONTACT_BYTES;
    for range in reply {
        let bytes = wire::range_len(&range);
        if used + bytes > room || section.ranges.len() == RANGES_MAX {
            state.send(to.path, to.from, std::mem::take(&mut section));
            used = 0;
        }
        used += bytes;
        section.ranges.push(range);
    }
    let says = !section.ranges.is_empty() || !section.offers.is_empty();
    if says || to.asks {
        // `given` marks the message as an answer. Set it for packets too, and not only for streams.
        // Without `given`, the receiver would treat the answer as the start of a new comparison.
        section.given = Some(Given { next: None });
        state.send(to.path, to.from, section);
    }
}

/// Sends the entries with these names. `ends` is `true` if these entries are the complete
/// answer to a request.
pub(super) fn give_named(
    state: &mut State,
    now: Now,
    to: Source,
    names: &BTreeSet<Key>,
    ends: bool,
) {
    let store = &state.store;
    let items = names
        .iter()
        .filter_map(|name| Some((*name, store.named(name)?)));
    let frames_max = if ends { ANSWER_FRAMES } else { PUSHED_FRAMES };
    let room = state.room.on(to.path);
    let mut load = pack(room, to.path, items, frames_max);
    let next = load.next.take_if(|_| !ends);
    if let Some(next) = next {
        let left_out: Vec<Key> = names.range(next..).copied().collect();
        if left_out.len() <= (room / NAME_BYTES).min(FRAME_ENTRIES) {
            load.packets.push((Vec::new(), left_out));
        } else {
            let hi = left_out.last().copied().unwrap_or(next);
            let section = section::Entries {
                offers: vec![Span { lo: next, hi }],
                ..section::Entries::default()
            };
            state.send(to.path, to.from, section);
        }
    }
    give(state, now, to, load, ends);
}

/// Sends the entries in a span of names, as many as fit into one answer.
pub(super) fn give_span(state: &mut State, now: Now, to: Source, span: Span) {
    let items = state.store.span(&span.lo, &span.hi);
    let load = pack(state.room.on(to.path), to.path, items, ANSWER_FRAMES);
    give(state, now, to, load, true);
}

/// Sends parts of a large entry, starting at the requested offset.
pub(super) fn give_parts(state: &mut State, to: Source, from: PartOf) {
    let named = state.store.named(&from.name);
    let encoding = named.as_ref().map(wire::encode_entry);
    let encoding = encoding.unwrap_or_default();
    let mut offset = from.offset as usize;
    for _ in 0..ANSWER_FRAMES {
        let Some(rest) = encoding.get(offset..).filter(|rest| !rest.is_empty()) else {
            break;
        };
        let part = Part {
            of: PartOf {
                name: from.name,
                offset: offset as u32,
            },
            total: encoding.len() as u32,
            bytes: rest[..rest.len().min(PART_BYTES)].to_vec(),
        };
        let section = section::Entries {
            part: Some(part),
            ..section::Entries::default()
        };
        offset += PART_BYTES;
        state.send(to.path, to.from, section);
    }
    let section = section::Entries {
        given: Some(Given { next: None }),
        ..section::Entries::default()
    };
    state.send(to.path, to.from, section);
}

/// The range of all names, with its fingerprint.
pub(super) fn whole(state: &State) -> Range {
    let (lo, hi) = (LOWEST, HIGHEST);
    describe(state, Span { lo, hi })
}

/// Returns the range from `lo` to `hi`, with the fingerprint of our entries in that range.
pub(super) fn describe(state: &State, Span { lo, hi }: Span) -> Range {
    let print = state.store.names().fingerprint(&lo, &hi);
    let body = RangeBody::Fingerprint(print);
    Range { lo, hi, body }
}

/// Whether the peer has many entries in `range`, but this node has very few entries there.
pub(super) fn lacks_most_of(state: &State, range: &Range) -> bool {
    let RangeBody::Fingerprint(Fingerprint { count, .. }) = range.body else {
        return false;
    };
    let few = |(lo, hi)| state.store.names().fingerprint(lo, hi).count <= KEYS_MAX as u64;
    count > 4 * KEYS_MAX as u64 && range.lo <= range.hi && few((&range.lo, &range.hi))
}

/// Whether these ranges look like the first message of a comparison: one fingerprint of all
/// entries. A reply can have the same form, so the caller must check that the message is not a
/// reply.
pub(super) fn is_opening(ranges: &[Range]) -> bool {
    let [Range { lo, hi, body }] = ranges else {
        return false;
    };
    (*lo, *hi) == (LOWEST, HIGHEST) && matches!(body, RangeBody::Fingerprint(_))
}

/// Packs entries into packets or frames, up to the size limit for one answer on `path`.
fn pack(
    room: usize,
    path: Path,
    items: impl Iterator<Item = (Key, Entry)>,
    frames_max: usize,
) -> Load {
    let packets_max = match path {
        Path::Stream(..) => frames_max,
        Path::Packet(_) | Path::Multicast(_) => ANSWER_PACKETS,
    };
    let mut packets: Vec<(Vec<Entry>, Vec<Key>)> = Vec::new();
    let mut used = usize::MAX;
    let mut count = 0;
    for (name, entry) in items {
        let len = wire::entry_len(&entry);
        let large = len > room;
        let len = if large { NAME_BYTES } else { len };
        if used.saturating_add(len) > room || count == FRAME_ENTRIES {
            if packets.len() == packets_max {
                let next = Some(name);
                return Load { packets, next };
            }
            packets.push((Vec::new(), Vec::new()));
            (used, count) = (0, 0);
        }
        used += len;
        count += 1;
        if let Some((entries, names)) = packets.last_mut() {
            if large {
                names.push(name);
            } else {
                entries.push(entry);
            }
        }
    }
    Load {
        packets,
        next: None,
    }
}

fn give(state: &mut State, now: Now, to: Source, load: Load, ends: bool) {
    for (records, large) in load.packets {
        let section = section::Entries {
            records,
            large,
            ..section::Entries::default()
        };
        state.send(to.path, to.from, section);
    }
    if ends {
        let section = section::Entries {
            given: Some(Given { next: load.next }),
            lost_contacts: state.lost_contacts(now),
            ..section::Entries::default()
        };
        state.send(to.path, to.from, section);
    }
}
