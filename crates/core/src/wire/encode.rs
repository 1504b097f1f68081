//! Encode: turns typed messages into bytes.

use std::net::{IpAddr, SocketAddr};

use prost::Message;

use super::message::{
    BRIEF_ID_BYTES, Beacon, Body, Contact, Greeting, MemberInfo, MemberRecord, OldEvent, PartOf,
    Purpose, Rumor, RumorIds, Span, Subject, Verdict,
};
use super::packet::Packet;
use super::{proto, section};
use crate::entry::{Entry, Kind, Version};
use crate::id::{ClusterName, NodeId};
use crate::reconcile::{Key, Range, RangeBody};
use crate::types::{LeaderNews, MemberState, Role, UserEvent};

impl Packet {
    /// The content of a packet, before encryption.
    pub fn encode(&self, cluster: &ClusterName) -> Vec<u8> {
        self.proto(cluster).encode_to_vec()
    }

    /// Adds padding, so that the packet is `bytes` long before encryption. If the packet
    /// is already longer, it does not change.
    pub fn pad(&mut self, cluster: &ClusterName, bytes: usize) {
        /// The size of the tag and the length prefix of the padding field, in bytes.
        const HEAD_BYTES: usize = 4;
        self.examination.padding = 0;
        let missing = bytes.saturating_sub(self.encode(cluster).len());
        self.examination.padding = missing.saturating_sub(HEAD_BYTES);
    }

    fn proto(&self, cluster: &ClusterName) -> proto::Packet {
        let mut out = proto::Packet {
            cluster: cluster.as_str().into(),
            from: if self.brief {
                self.from.to_bytes()[..BRIEF_ID_BYTES].into()
            } else {
                self.from.to_bytes().into()
            },
            digest: self.digest,
            echo: self.echo,
            challenge: self.challenge,
            stream: match self.stream {
                None => 0,
                Some(Purpose::Ring) => 1,
                Some(Purpose::Probe) => 2,
                Some(Purpose::Bulk) => 3,
                Some(Purpose::Goodbye) => 4,
                Some(Purpose::Detour) => 5,
                Some(Purpose::Exchange) => 6,
                Some(Purpose::Examine) => 7,
            },
            rumors: self.rumors.iter().map(rumor).collect(),
            leader: self.leader.as_ref().map(leader_news),
            ..proto::Packet::default()
        };
        probe(&mut out, &self.probe);
        meeting(&mut out, &self.meeting);
        gossip(&mut out, &self.gossip);
        members(&mut out, &self.members);
        events(&mut out, &self.events);
        entries(&mut out, &self.entries);
        examination(&mut out, &self.examination);
        out
    }
}

fn probe(out: &mut proto::Packet, from: &section::Probe) {
    out.ping = from.ping;
    out.ack = from.ack;
    out.nack = from.nack;
    out.relay = from.relay.map(|relay| proto::Relay {
        seq: relay.seq,
        target: relay.target.to_bytes().into(),
        address: address(relay.address),
    });
    out.confirm = from.confirm.map(|confirm| proto::Confirm {
        seq: confirm.seq,
        target: confirm.subject.id.to_bytes().into(),
        incarnation: confirm.subject.incarnation.0,
    });
    out.report = from.report.map(|report| proto::Report {
        seq: report.seq,
        verdict: match report.verdict {
            Verdict::Answered => 1,
            Verdict::Refused => 2,
            Verdict::StreamLost => 3,
            Verdict::Silent => 4,
        },
    });
    out.clock = from.clock;
}

fn meeting(out: &mut proto::Packet, from: &section::Meeting) {
    out.greeting = match from.greeting {
        None => 0,
        Some(Greeting::Hello) => 1,
        Some(Greeting::Welcome) => 2,
    };
    out.seen = from.seen.map(address).unwrap_or_default();
    out.forgotten = from
        .forgotten
        .map(|id| id.to_bytes().into())
        .unwrap_or_default();
}

fn gossip(out: &mut proto::Packet, from: &section::Gossip) {
    out.ids = from.ids.iter().map(rumor_ids).collect();
    out.pull = from.pull.iter().map(rumor_ids).collect();
    out.confirmed = from.confirmed.iter().map(rumor_ids).collect();
}

fn members(out: &mut proto::Packet, from: &section::Members) {
    out.member_ranges = from.ranges.iter().map(range).collect();
    out.want_members = keys(&from.want);
    out.members = from.records.iter().map(member_record).collect();
    out.forgotten_ranges = from.forgotten_ranges.iter().map(range).collect();
    out.forgotten_ids = ids(&from.forgotten_ids);
}

fn events(out: &mut proto::Packet, from: &section::Events) {
    out.event_ranges = from.ranges.iter().map(range).collect();
    out.want_events = keys(&from.want);
    out.events = from.records.iter().map(old_event).collect();
    out.large_events = keys(&from.large);
}

fn entries(out: &mut proto::Packet, from: &section::Entries) {
    out.entry_ranges = from.ranges.iter().map(range).collect();
    out.want_entries = keys(&from.want);
    out.entries = from.records.iter().map(entry).collect();
    out.large_entries = keys(&from.large);
    out.want_span = from.want_span.map(span);
    out.offers = from.offers.iter().copied().map(span).collect();
    out.given = from.given.map(|given| proto::Given {
        next: given.next.map(Into::into).unwrap_or_default(),
    });
    out.want_part = from.want_part.map(part_of);
    out.part = from.part.as_ref().map(|part| proto::Part {
        of: Some(part_of(part.of)),
        total: part.total,
        bytes: part.bytes.clone(),
    });
    out.stored = keys(&from.stored);
    out.ask_stored = keys(&from.ask_stored);
    out.lost_contacts = from.lost_contacts.iter().map(contact).collect();
}

fn examination(out: &mut proto::Packet, from: &section::Examination) {
    out.examine = from.examine.map(|examine| proto::Examine {
        number: examine.number,
        clock_ms: examine.clock_ms,
        cookie: examine.cookie,
        address: address(examine.address),
        way: examine.way as u32,
        wishes: u32::from(examine.wishes.packets)
            | u32::from(examine.wishes.stream) << 1
            | u32::from(examine.wishes.beacon) << 2,
    });
    out.examined = from.examined.map(|examined| proto::Examined {
        number: examined.number,
        clock_ms: examined.clock_ms,
        asked_ms: examined.asked_ms,
        address: address(examined.address),
        way: examined.way as u32,
        arrived: examined.arrived.0,
        links: examined.links.0,
    });
    out.padding = vec![0; from.padding];
}

impl Beacon {
    /// The content of a beacon, before encryption.
    pub fn encode(&self, cluster: &ClusterName) -> Vec<u8> {
        proto::Beacon {
            cluster: cluster.as_str().into(),
            id: self.id.to_bytes().into(),
            name: self.name.as_str().into(),
            address: address(self.address),
            role: role(self.role),
            messages: self.messages.0,
            view: self.view,
            examination: self.examination,
            examined: self.examined,
        }
        .encode_to_vec()
    }
}

impl Rumor {
    /// The encoded size of the rumor in a packet, in bytes. For entries, see [`entry_len`].
    pub fn encoded_len(&self) -> usize {
        match &self.body {
            Body::Entries(news) => {
                let entries: usize = news.entries.iter().map(entry_len).sum();
                RUMOR_BYTES + entries + NAME_BYTES * news.large.len()
            }
            _ => in_list(rumor(self).encoded_len()),
        }
    }
}

impl MemberRecord {
    /// The encoded size of the record in a packet, in bytes.
    pub fn encoded_len(&self) -> usize {
        in_list(member_record(self).encoded_len())
    }
}

/// Maximum size in bytes of a rumor that carries entries. The size does not include the
/// entries.
pub const RUMOR_BYTES: usize = 60;
/// The encoded size of an entry's name (its hash) in a packet, in bytes.
pub const NAME_BYTES: usize = 27;

/// The encoded size of an event in a reconciliation packet, in bytes.
pub fn event_len(item: &OldEvent) -> usize {
    in_list(old_event(item).encoded_len())
}

/// The encoded size of a range in a packet, in bytes.
pub fn range_len(item: &Range) -> usize {
    in_list(range(item).encoded_len())
}

/// An upper bound for the encoded size of the shared entry `item` in a packet, in bytes.
pub fn entry_len(item: &Entry) -> usize {
    // The sum covers key, origin, timestamp, ttl, content type and value, each with its tag. It
    // would be too slow to encode each entry only to get its size, because a new node may need
    // millions of entries.
    let type_len = item.content_type().map_or(0, |bytes| bytes.len() + 3);
    in_list(item.key().len() + 3 + 18 + 9 + 11 + type_len + item.value().len() + 5)
}

/// Encodes a single shared entry. If the entry is large, the result is sent in several parts.
pub fn encode_entry(item: &Entry) -> Vec<u8> {
    entry(item).encode_to_vec()
}

/// The size of a list item whose content has `len` bytes. Each item also has a tag (up to
/// 2 bytes) and a length prefix (up to 3 bytes).
fn in_list(len: usize) -> usize {
    len + 5
}

fn rumor(rumor: &Rumor) -> proto::Rumor {
    let mut out = proto::Rumor {
        origin: rumor.id.origin.to_bytes().into(),
        run: rumor.id.run.to_bytes().into(),
        counter: rumor.id.counter.0,
        ..proto::Rumor::default()
    };
    match &rumor.body {
        Body::Alive(info) => out.alive = Some(member_info(info)),
        Body::Suspect(list) => out.suspect = Some(subjects(list)),
        Body::Failed(list) => out.failed = Some(subjects(list)),
        Body::Crashed(list) => {
            out.failed = Some(subjects(list));
            out.crashed = true;
        }
        Body::Left(subject) => out.left = Some(subjects(&[*subject])),
        Body::Forget(subject) => out.forget = Some(subjects(&[*subject])),
        Body::Event(item) => out.event = Some(event(item)),
        Body::Entries(news) => {
            out.entries = Some(proto::EntryNews {
                entries: news.entries.iter().map(entry).collect(),
                large: keys(&news.large),
                confirm: news.confirm,
            });
        }
        Body::Leader(news) => out.leader = Some(leader_news(news)),
    }
    out
}

/// Encodes leader news without a packet around it, for RPCs between nodes and managers.
pub fn encode_leader_news(news: &LeaderNews) -> Vec<u8> {
    leader_news(news).encode_to_vec()
}

fn leader_news(news: &LeaderNews) -> proto::LeaderNews {
    proto::LeaderNews {
        cluster_id: news.cluster_id.to_be_bytes().into(),
        revision: news.revision,
        leader: news.leader.to_bytes().into(),
        term: news.term,
        elected_at: news.elected_at,
        view: news.view,
        voters: ids(&news.voters),
        ephemeral: news.ephemeral,
    }
}

fn rumor_ids(ids: &RumorIds) -> proto::RumorIds {
    proto::RumorIds {
        origin: ids.origin.to_bytes().into(),
        run: ids.run.to_bytes().into(),
        counters: ids.counters.iter().map(|counter| counter.0).collect(),
        large: ids.large.iter().map(|counter| counter.0).collect(),
    }
}

fn member_info(info: &MemberInfo) -> proto::MemberInfo {
    proto::MemberInfo {
        id: info.id.to_bytes().into(),
        run: info.run.to_bytes().into(),
        incarnation: info.incarnation.0,
        name: info.name.as_str().into(),
        role: role(info.role),
        address: address(info.address),
        version: info.version.as_ref().into(),
        cookie: info.cookie,
        messages: info.messages.0,
    }
}

fn member_record(record: &MemberRecord) -> proto::MemberRecord {
    proto::MemberRecord {
        info: Some(member_info(&record.info)),
        state: match record.state {
            MemberState::Alive => 1,
            MemberState::Suspect => 2,
            MemberState::Failed => 3,
            MemberState::Left => 4,
        },
    }
}

fn subjects(list: &[Subject]) -> proto::Subjects {
    let list = list
        .iter()
        .map(|subject| proto::Subject {
            id: subject.id.to_bytes().into(),
            incarnation: subject.incarnation.0,
        })
        .collect();
    proto::Subjects { list }
}

fn event(event: &UserEvent) -> proto::EventRecord {
    proto::EventRecord {
        timestamp: event.timestamp.0,
        origin: event.origin.to_bytes().into(),
        name: event.name.clone(),
        payload: event.payload.clone(),
        age_ms: None,
    }
}

fn old_event(old: &OldEvent) -> proto::EventRecord {
    proto::EventRecord {
        age_ms: old.age_ms,
        ..event(&old.event)
    }
}

fn entry(entry: &Entry) -> proto::EntryRecord {
    let Version { timestamp, origin } = entry.version();
    proto::EntryRecord {
        key: entry.key().into(),
        timestamp: timestamp.0,
        origin: origin.to_bytes().into(),
        value: (entry.kind() == Kind::Value).then(|| entry.value().into()),
        content_type: entry.content_type().map(Into::into),
        ttl_ms: entry.ttl().map_or(0, |ttl| ttl.as_millis() as u64),
    }
}

fn span(span: Span) -> proto::Span {
    proto::Span {
        lo: span.lo.into(),
        hi: span.hi.into(),
    }
}

fn part_of(part: PartOf) -> proto::PartOf {
    proto::PartOf {
        name: part.name.into(),
        offset: part.offset,
    }
}

fn contact(contact: &Contact) -> proto::Contact {
    proto::Contact {
        id: contact.id.to_bytes().into(),
        at_ms: contact.at_ms,
    }
}

fn range(range: &Range) -> proto::Range {
    let (fingerprint, keys) = match &range.body {
        RangeBody::Fingerprint(print) => (
            Some(proto::Fingerprint {
                count: print.count,
                sum: print.sum,
            }),
            Vec::new(),
        ),
        RangeBody::Keys(keys) => (None, keys.concat()),
    };
    proto::Range {
        lo: range.lo.into(),
        hi: range.hi.into(),
        fingerprint,
        keys,
    }
}

fn keys(keys: &[Key]) -> Vec<Vec<u8>> {
    keys.iter().map(|key| key.to_vec()).collect()
}

fn ids(ids: &[NodeId]) -> Vec<Vec<u8>> {
    ids.iter().map(|id| id.to_bytes().into()).collect()
}

fn role(role: Role) -> u32 {
    match role {
        Role::Manager => 0,
        Role::Worker => 1,
    }
}

/// Encodes an address: 4 or 16 bytes for the IP address, and then 2 bytes for the port, big-endian.
pub(super) fn address(address: SocketAddr) -> Vec<u8> {
    let mut bytes = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    bytes.extend(address.port().to_be_bytes());
    bytes
}
