//! Parse: checks and converts the parts of a message. Invalid parts are
//! refused.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use prost::Message;

use super::examine::{Examine, Examined, Way, Ways, Wishes};
use super::message::{
    BRIEF_ID_BYTES, Body, Confirm, Contact, EVENT_NAME_BYTES_MAX, EVENT_PAYLOAD_BYTES_MAX,
    EntryNews, Given, ITEMS_MAX, MemberInfo, MemberRecord, OldEvent, Part, PartOf, Relay, Report,
    Rumor, RumorId, RumorIds, Span, Subject, VERSION_BYTES_MAX, Verdict,
};
use super::proto;
use crate::clock::Timestamp;
use crate::entry::{CONTENT_TYPE_BYTES_MAX, Entry, EntryKey, VALUE_BYTES_MAX, Version};
use crate::id::{Incarnation, MessageCounter, NodeId, RunId};
use crate::reconcile::{Fingerprint, Key, Range, RangeBody};
use crate::types::{LeaderNews, MemberState, Role, UserEvent, VOTERS_MAX};

/// Why a packet could not be decoded. Such a packet has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The packet belongs to another cluster. The value is the name of that cluster.
    #[error("the packet is of cluster '{0}'")]
    OtherCluster(String),
    /// The packet is not valid Protocol Buffers, or does not begin with a
    /// cluster name.
    #[error("the packet is garbled")]
    Garbled,
    /// A field has an invalid value, which a correct node would never send.
    #[error("the packet's {0} is out of bounds")]
    Bounds(&'static str),
}

use DecodeError::{Bounds, Garbled};

/// Converts the items of a list, and leaves the list empty.
pub(super) fn list<Raw, Item>(
    raw: &mut Vec<Raw>,
    item: impl FnMut(Raw) -> Result<Item, DecodeError>,
) -> Result<Vec<Item>, DecodeError> {
    if raw.len() > ITEMS_MAX {
        return Err(Bounds("list"));
    }
    std::mem::take(raw).into_iter().map(item).collect()
}

pub(super) fn node_id(bytes: &[u8]) -> Result<NodeId, DecodeError> {
    NodeId::from_slice(bytes).ok_or(Bounds("node id"))
}

/// Decodes the id of the sender. Also returns whether `bytes` has only the first half of the id.
pub(super) fn sender(bytes: &[u8]) -> Result<(NodeId, bool), DecodeError> {
    if let Ok(half) = <[u8; BRIEF_ID_BYTES]>::try_from(bytes) {
        return Ok((NodeId::from_prefix(u64::from_be_bytes(half)), true));
    }
    Ok((node_id(bytes)?, false))
}

pub(super) fn run_id(bytes: &[u8]) -> Result<RunId, DecodeError> {
    RunId::from_slice(bytes).ok_or(Bounds("run"))
}

pub(super) fn key(bytes: &[u8]) -> Result<Key, DecodeError> {
    bytes.try_into().map_err(|_| Bounds("key"))
}

pub(super) fn address(bytes: &[u8]) -> Result<SocketAddr, DecodeError> {
    let (ip, port) = bytes.split_last_chunk::<2>().ok_or(Bounds("address"))?;
    let ip: IpAddr = if let Ok(v4) = <[u8; 4]>::try_from(ip) {
        v4.into()
    } else if let Ok(v6) = <[u8; 16]>::try_from(ip) {
        v6.into()
    } else {
        return Err(Bounds("address"));
    };
    let port = u16::from_be_bytes(*port);
    // Refuse addresses that no node can have. These include multicast and broadcast addresses: a
    // packet to such an address would reach many hosts.
    let plain = ip.to_canonical();
    let broadcast = plain == IpAddr::V4(Ipv4Addr::BROADCAST);
    if port == 0 || plain.is_unspecified() || plain.is_multicast() || broadcast {
        return Err(Bounds("address"));
    }
    Ok(SocketAddr::new(ip, port))
}

/// Decodes a role. An unknown role comes from a later version, and is treated as a worker.
pub(super) fn role(raw: u32) -> Role {
    match raw {
        0 => Role::Manager,
        _ => Role::Worker,
    }
}

pub(super) fn relay(raw: proto::Relay) -> Result<Relay, DecodeError> {
    Ok(Relay {
        seq: raw.seq,
        target: node_id(&raw.target)?,
        address: address(&raw.address)?,
    })
}

/// Decodes a list of rumors. Skips a rumor of an unknown kind, which a later version of dui may
/// send. This is not an error.
pub(super) fn rumors(mut raw: Vec<proto::Rumor>) -> Result<Vec<Rumor>, DecodeError> {
    Ok(list(&mut raw, rumor)?.into_iter().flatten().collect())
}

pub(super) fn rumor(raw: proto::Rumor) -> Result<Option<Rumor>, DecodeError> {
    let id = RumorId {
        origin: node_id(&raw.origin)?,
        run: run_id(&raw.run)?,
        counter: MessageCounter(raw.counter),
    };
    let body = if let Some(info) = raw.alive {
        let info = member_info(info)?;
        // Only the member itself can announce that it is alive.
        if info.id != id.origin || info.run != id.run {
            return Err(Bounds("alive rumor"));
        }
        Body::Alive(info)
    } else if let Some(mut subjects) = raw.suspect {
        Body::Suspect(list(&mut subjects.list, subject)?)
    } else if let Some(mut subjects) = raw.failed {
        let subjects = list(&mut subjects.list, subject)?;
        if raw.crashed {
            Body::Crashed(subjects)
        } else {
            Body::Failed(subjects)
        }
    } else if let Some(subjects) = raw.left {
        let left = single(subjects)?;
        if left.id != id.origin {
            return Err(Bounds("left rumor"));
        }
        Body::Left(left)
    } else if let Some(subjects) = raw.forget {
        Body::Forget(single(subjects)?)
    } else if let Some(raw) = raw.event {
        let event = event(raw)?;
        if event.origin != id.origin {
            return Err(Bounds("event rumor"));
        }
        Body::Event(event)
    } else if let Some(raw) = raw.entries {
        Body::Entries(entry_news(raw)?)
    } else if let Some(raw) = raw.leader {
        Body::Leader(leader_news(raw)?)
    } else {
        return Ok(None);
    };
    Ok(Some(Rumor { id, body }))
}

pub(super) fn single(subjects: proto::Subjects) -> Result<Subject, DecodeError> {
    let [only] = <[proto::Subject; 1]>::try_from(subjects.list).map_err(|_| Bounds("subject"))?;
    subject(only)
}

pub(super) fn subject(raw: proto::Subject) -> Result<Subject, DecodeError> {
    Ok(Subject {
        id: node_id(&raw.id)?,
        incarnation: Incarnation(raw.incarnation),
    })
}

pub(super) fn rumor_ids(mut raw: proto::RumorIds) -> Result<RumorIds, DecodeError> {
    Ok(RumorIds {
        origin: node_id(&raw.origin)?,
        run: run_id(&raw.run)?,
        counters: list(&mut raw.counters, |counter| Ok(MessageCounter(counter)))?,
        large: list(&mut raw.large, |counter| Ok(MessageCounter(counter)))?,
    })
}

pub(super) fn member_info(raw: proto::MemberInfo) -> Result<MemberInfo, DecodeError> {
    if raw.version.len() > VERSION_BYTES_MAX || raw.version.chars().any(char::is_control) {
        return Err(Bounds("version"));
    }
    Ok(MemberInfo {
        id: node_id(&raw.id)?,
        run: run_id(&raw.run)?,
        incarnation: Incarnation(raw.incarnation),
        name: raw.name.parse().map_err(|_| Bounds("node name"))?,
        role: role(raw.role),
        address: address(&raw.address)?,
        version: raw.version.into(),
        cookie: raw.cookie,
        messages: MessageCounter(raw.messages),
    })
}

pub(super) fn member_record(raw: proto::MemberRecord) -> Result<MemberRecord, DecodeError> {
    Ok(MemberRecord {
        info: member_info(raw.info.ok_or(Bounds("member"))?)?,
        state: match raw.state {
            1 => MemberState::Alive,
            2 => MemberState::Suspect,
            3 => MemberState::Failed,
            4 => MemberState::Left,
            _ => return Err(Bounds("member state")),
        },
    })
}

pub(super) fn event(raw: proto::EventRecord) -> Result<UserEvent, DecodeError> {
    if raw.payload.len() > EVENT_PAYLOAD_BYTES_MAX {
        return Err(Bounds("event payload"));
    }
    if !valid_event_name(&raw.name) {
        return Err(Bounds("event name"));
    }
    Ok(UserEvent {
        timestamp: Timestamp(raw.timestamp),
        origin: node_id(&raw.origin)?,
        name: raw.name,
        payload: raw.payload,
        replayed: false,
    })
}

pub(super) fn old_event(raw: proto::EventRecord) -> Result<OldEvent, DecodeError> {
    let age_ms = raw.age_ms;
    let event = event(raw)?;
    Ok(OldEvent { event, age_ms })
}

/// Decodes a single shared entry. If the entry arrived in parts, the caller must join them first.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode_entry(bytes: &[u8]) -> Result<Entry, DecodeError> {
    entry(proto::EntryRecord::decode(bytes).map_err(|_| Garbled)?)
}

pub(super) fn entry(raw: proto::EntryRecord) -> Result<Entry, DecodeError> {
    let key = EntryKey::new(&raw.key).map_err(|_| Bounds("entry key"))?;
    let type_len = raw.content_type.as_ref().map_or(0, Vec::len);
    if type_len > CONTENT_TYPE_BYTES_MAX {
        return Err(Bounds("content type"));
    }
    let version = Version {
        timestamp: Timestamp(raw.timestamp),
        origin: node_id(&raw.origin)?,
    };
    let ttl = (raw.ttl_ms > 0).then(|| Duration::from_millis(raw.ttl_ms));
    let (key, content_type) = (key.as_str(), raw.content_type.as_deref());
    Ok(match raw.value {
        Some(value) if value.len() > VALUE_BYTES_MAX => return Err(Bounds("entry value")),
        Some(value) => Entry::value_of(key, version, &value, content_type, ttl),
        None if ttl.is_some() => Entry::value_of(key, version, &[], None, ttl).expired(),
        None => Entry::tombstone(key, version),
    })
}

pub(super) fn entry_news(mut raw: proto::EntryNews) -> Result<EntryNews, DecodeError> {
    Ok(EntryNews {
        entries: list(&mut raw.entries, entry)?,
        large: list(&mut raw.large, |bytes| key(&bytes))?,
        confirm: raw.confirm,
    })
}

/// Decodes a `LeaderNews` that was encoded alone, and not as a part of a packet.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode_leader_news(bytes: &[u8]) -> Result<LeaderNews, DecodeError> {
    leader_news(proto::LeaderNews::decode(bytes).map_err(|_| Garbled)?)
}

pub(super) fn leader_news(mut raw: proto::LeaderNews) -> Result<LeaderNews, DecodeError> {
    if raw.voters.len() > VOTERS_MAX {
        return Err(Bounds("number of voters"));
    }
    let voters = list(&mut raw.voters, |bytes| node_id(&bytes))?;
    if !voters.is_sorted_by(|one, next| one < next) {
        return Err(Bounds("order of voters"));
    }
    let cluster_id = raw.cluster_id.try_into();
    let news = LeaderNews {
        cluster_id: u128::from_be_bytes(cluster_id.map_err(|_| Bounds("cluster id"))?),
        revision: raw.revision,
        leader: node_id(&raw.leader)?,
        term: raw.term,
        elected_at: raw.elected_at,
        view: raw.view,
        voters,
        ephemeral: raw.ephemeral,
    };
    if news.voters.is_empty() || !news.is_decodable() {
        return Err(Bounds("numbers of leader news"));
    }
    Ok(news)
}

pub(super) fn span(raw: proto::Span) -> Result<Span, DecodeError> {
    Ok(Span {
        lo: key(&raw.lo)?,
        hi: key(&raw.hi)?,
    })
}

pub(super) fn given(raw: proto::Given) -> Result<Given, DecodeError> {
    let next = (!raw.next.is_empty()).then(|| key(&raw.next));
    Ok(Given {
        next: next.transpose()?,
    })
}

pub(super) fn part_of(raw: proto::PartOf) -> Result<PartOf, DecodeError> {
    Ok(PartOf {
        name: key(&raw.name)?,
        offset: raw.offset,
    })
}

pub(super) fn part(raw: proto::Part) -> Result<Part, DecodeError> {
    Ok(Part {
        of: part_of(raw.of.ok_or(Bounds("part"))?)?,
        total: raw.total,
        bytes: raw.bytes,
    })
}

pub(super) fn contact(raw: proto::Contact) -> Result<Contact, DecodeError> {
    Ok(Contact {
        id: node_id(&raw.id)?,
        at_ms: raw.at_ms,
    })
}

/// Whether this is a valid name of an event: 1 to 128 bytes without control
/// characters.
pub(crate) fn valid_event_name(name: &str) -> bool {
    (1..=EVENT_NAME_BYTES_MAX).contains(&name.len()) && !name.chars().any(char::is_control)
}

pub(super) fn range(raw: proto::Range) -> Result<Range, DecodeError> {
    let body = match raw.fingerprint {
        Some(print) => RangeBody::Fingerprint(Fingerprint {
            count: print.count,
            sum: print.sum,
        }),
        None => {
            let (keys, rest) = raw.keys.as_chunks::<24>();
            if !rest.is_empty() || keys.len() > ITEMS_MAX {
                return Err(Bounds("range keys"));
            }
            RangeBody::Keys(keys.to_vec())
        }
    };
    Ok(Range {
        lo: key(&raw.lo)?,
        hi: key(&raw.hi)?,
        body,
    })
}

pub(super) fn confirm(raw: proto::Confirm) -> Result<Confirm, DecodeError> {
    Ok(Confirm {
        seq: raw.seq,
        subject: Subject {
            id: node_id(&raw.target)?,
            incarnation: Incarnation(raw.incarnation),
        },
    })
}

/// Decodes a request to test a transport. Returns `None` if the request names a transport that only
/// a later version of dui knows. This node cannot answer such a request, so it ignores the request.
pub(super) fn examine(raw: proto::Examine) -> Result<Option<Examine>, DecodeError> {
    let Some(way) = way(raw.way) else {
        return Ok(None);
    };
    Ok(Some(Examine {
        number: raw.number,
        clock_ms: raw.clock_ms,
        cookie: raw.cookie,
        address: address(&raw.address)?,
        way,
        wishes: Wishes {
            packets: raw.wishes & 1 != 0,
            stream: raw.wishes & 2 != 0,
            beacon: raw.wishes & 4 != 0,
        },
    }))
}

pub(super) fn examined(raw: proto::Examined) -> Result<Option<Examined>, DecodeError> {
    let Some(way) = way(raw.way) else {
        return Ok(None);
    };
    Ok(Some(Examined {
        number: raw.number,
        clock_ms: raw.clock_ms,
        asked_ms: raw.asked_ms,
        address: address(&raw.address)?,
        way,
        arrived: ways(raw.arrived),
        links: ways(raw.links),
    }))
}

pub(super) fn way(raw: u32) -> Option<Way> {
    Way::ALL.get(raw as usize).copied()
}

/// Keeps only the transports that this version knows.
pub(super) fn ways(raw: u32) -> Ways {
    let all: Ways = Way::ALL.into_iter().collect();
    Ways(raw & all.0)
}

pub(super) fn report(raw: proto::Report) -> Result<Report, DecodeError> {
    Ok(Report {
        seq: raw.seq,
        verdict: match raw.verdict {
            1 => Verdict::Answered,
            2 => Verdict::Refused,
            3 => Verdict::StreamLost,
            _ => Verdict::Silent,
        },
    })
}
