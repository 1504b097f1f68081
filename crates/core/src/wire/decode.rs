//! Decode: turns bytes into typed messages, section by section.

use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};

use super::message::{Beacon, Greeting, ITEMS_MAX, Purpose};
use super::packet::Packet;
use super::parse::{
    self, DecodeError, address, contact, entry, key, list, member_record, node_id, old_event,
    range, role, rumor_ids, span,
};
use super::{proto, section};
use crate::id::{ClusterName, MessageCounter, NAME_BYTES_MAX};

use DecodeError::{Bounds, Garbled};

/// Maximum number of fields in a packet or frame. Each item of a list counts as one field.
const FIELDS_MAX: usize = 2 * ITEMS_MAX;

impl Packet {
    /// Decodes the content of a packet after decryption.
    ///
    /// # Errors
    /// See [`DecodeError`]. The cluster name is compared before anything else
    /// is read.
    pub fn decode(bytes: &[u8], cluster: &ClusterName) -> Result<Self, DecodeError> {
        compare_cluster(bytes, cluster)?;
        count_fields(bytes)?;
        let mut raw = proto::Packet::decode(bytes).map_err(|_| Garbled)?;
        let (from, brief) = parse::sender(&raw.from)?;
        Ok(Self {
            from,
            brief,
            digest: raw.digest,
            echo: raw.echo,
            challenge: raw.challenge,
            stream: match raw.stream {
                1 => Some(Purpose::Ring),
                2 => Some(Purpose::Probe),
                3 => Some(Purpose::Bulk),
                4 => Some(Purpose::Goodbye),
                5 => Some(Purpose::Detour),
                6 => Some(Purpose::Exchange),
                7 => Some(Purpose::Examine),
                _ => None,
            },
            rumors: parse::rumors(std::mem::take(&mut raw.rumors))?,
            leader: raw.leader.take().map(parse::leader_news).transpose()?,
            probe: probe(&mut raw)?,
            meeting: meeting(&raw)?,
            gossip: gossip(&mut raw)?,
            members: members(&mut raw)?,
            events: events(&mut raw)?,
            entries: entries(&mut raw)?,
            examination: examination(&mut raw)?,
        })
    }
}

fn probe(raw: &mut proto::Packet) -> Result<section::Probe, DecodeError> {
    Ok(section::Probe {
        ping: raw.ping,
        ack: raw.ack,
        nack: raw.nack,
        relay: raw.relay.take().map(parse::relay).transpose()?,
        confirm: raw.confirm.take().map(parse::confirm).transpose()?,
        report: raw.report.take().map(parse::report).transpose()?,
        clock: raw.clock,
    })
}

fn meeting(raw: &proto::Packet) -> Result<section::Meeting, DecodeError> {
    Ok(section::Meeting {
        greeting: match raw.greeting {
            1 => Some(Greeting::Hello),
            2 => Some(Greeting::Welcome),
            _ => None,
        },
        seen: if raw.seen.is_empty() {
            None
        } else {
            Some(address(&raw.seen)?)
        },
        forgotten: if raw.forgotten.is_empty() {
            None
        } else {
            Some(node_id(&raw.forgotten)?)
        },
    })
}

fn gossip(raw: &mut proto::Packet) -> Result<section::Gossip, DecodeError> {
    Ok(section::Gossip {
        ids: list(&mut raw.ids, rumor_ids)?,
        pull: list(&mut raw.pull, rumor_ids)?,
        confirmed: list(&mut raw.confirmed, rumor_ids)?,
    })
}

fn members(raw: &mut proto::Packet) -> Result<section::Members, DecodeError> {
    Ok(section::Members {
        ranges: list(&mut raw.member_ranges, range)?,
        want: list(&mut raw.want_members, |bytes| key(&bytes))?,
        records: list(&mut raw.members, member_record)?,
        forgotten_ranges: list(&mut raw.forgotten_ranges, range)?,
        forgotten_ids: list(&mut raw.forgotten_ids, |bytes| node_id(&bytes))?,
    })
}

fn events(raw: &mut proto::Packet) -> Result<section::Events, DecodeError> {
    Ok(section::Events {
        ranges: list(&mut raw.event_ranges, range)?,
        want: list(&mut raw.want_events, |bytes| key(&bytes))?,
        records: list(&mut raw.events, old_event)?,
        large: list(&mut raw.large_events, |bytes| key(&bytes))?,
    })
}

fn entries(raw: &mut proto::Packet) -> Result<section::Entries, DecodeError> {
    Ok(section::Entries {
        ranges: list(&mut raw.entry_ranges, range)?,
        want: list(&mut raw.want_entries, |bytes| key(&bytes))?,
        records: list(&mut raw.entries, entry)?,
        large: list(&mut raw.large_entries, |bytes| key(&bytes))?,
        want_span: raw.want_span.take().map(span).transpose()?,
        offers: list(&mut raw.offers, span)?,
        given: raw.given.take().map(parse::given).transpose()?,
        want_part: raw.want_part.take().map(parse::part_of).transpose()?,
        part: raw.part.take().map(parse::part).transpose()?,
        stored: list(&mut raw.stored, |bytes| key(&bytes))?,
        ask_stored: list(&mut raw.ask_stored, |bytes| key(&bytes))?,
        lost_contacts: list(&mut raw.lost_contacts, contact)?,
    })
}

fn examination(raw: &mut proto::Packet) -> Result<section::Examination, DecodeError> {
    let (examine, examined) = (raw.examine.take(), raw.examined.take());
    Ok(section::Examination {
        examine: examine.map(parse::examine).transpose()?.flatten(),
        examined: examined.map(parse::examined).transpose()?.flatten(),
        padding: raw.padding.len(),
    })
}

impl Beacon {
    /// Decodes the content of a beacon after decryption.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(bytes: &[u8], cluster: &ClusterName) -> Result<Self, DecodeError> {
        compare_cluster(bytes, cluster)?;
        let raw = proto::Beacon::decode(bytes).map_err(|_| Garbled)?;
        Ok(Self {
            id: node_id(&raw.id)?,
            name: raw.name.parse().map_err(|_| Bounds("node name"))?,
            address: address(&raw.address)?,
            role: role(raw.role),
            messages: MessageCounter(raw.messages),
            view: raw.view,
            examination: raw.examination,
            examined: raw.examined,
        })
    }

    /// Whether this beacon belongs to an examination (`dui doctor`). The beacon may come from any
    /// cluster.
    pub fn is_examination(bytes: &[u8]) -> bool {
        proto::Beacon::decode(bytes).is_ok_and(|raw| raw.examination.is_some())
    }
}

/// Compares the cluster name. The name is field 1 in every packet, and has a
/// length prefix.
fn compare_cluster(bytes: &[u8], cluster: &ClusterName) -> Result<(), DecodeError> {
    const FIRST_FIELD: u8 = 1 << 3 | 2;
    let [FIRST_FIELD, len, rest @ ..] = bytes else {
        return Err(Garbled);
    };
    let name = rest.get(..usize::from(*len)).ok_or(Garbled)?;
    if name == cluster.as_str().as_bytes() {
        return Ok(());
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(Bounds("cluster name"));
    }
    let name = std::str::from_utf8(name).map_err(|_| Bounds("cluster name"))?;
    name.parse::<ClusterName>()
        .map_err(|_| Bounds("cluster name"))?;
    Err(DecodeError::OtherCluster(name.into()))
}

/// Refuses a message that has too many fields. This check runs before decoding, to limit memory
/// use: an empty list item has two bytes on the wire, but takes hundreds of bytes in memory.
fn count_fields(mut bytes: &[u8]) -> Result<(), DecodeError> {
    let mut fields = 0;
    while !bytes.is_empty() {
        fields += 1;
        if fields > FIELDS_MAX {
            return Err(Bounds("number of fields"));
        }
        let (tag, wire_type) = decode_key(&mut bytes).map_err(|_| Garbled)?;
        skip_field(wire_type, tag, &mut bytes, DecodeContext::default()).map_err(|_| Garbled)?;
    }
    Ok(())
}
