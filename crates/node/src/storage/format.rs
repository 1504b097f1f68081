//! Format: the contents of the state file. The first line has a version and a checksum. The
//! rest is JSON.
//!
//! The checksum covers the bytes of the JSON text. So a reader can detect damage before it decodes
//! the JSON, and does not mistake a newer format for damage. Unknown JSON fields are ignored. So an
//! older dui can read a file that a newer dui has written, if the format version is the same.

use std::net::SocketAddr;

use dui_core::{Incarnation, Known, NodeId};
use serde::{Deserialize, Serialize};

use super::{Reckoning, State};

/// The format version that this build of dui writes. Newer format versions cannot be read.
pub(super) const VERSION: u32 = 1;

const MAGIC: &str = "dui-node";

/// Why the bytes are not a valid state.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FormatError {
    /// A newer version of dui has written the file.
    Newer { found: u32 },
    /// The file is incomplete, damaged, or not a state file.
    Damaged(String),
}

#[derive(Serialize, Deserialize)]
struct Body {
    id: String,
    incarnation: u64,
    /// Whether the manager has written its bootstrap record. If so, the record file must exist.
    /// Older state files do not have this field.
    #[serde(default)]
    founding: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<SocketAddr>,
    known: Vec<KnownLine>,
    forgotten: Vec<String>,
    /// For each other node: the time when this node last exchanged shared entries with that node.
    /// This field is missing in files from old versions of dui, which had no shared entries.
    #[serde(default)]
    contacts: Vec<ContactLine>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reckoning: Option<Reckoning>,
}

#[derive(Serialize, Deserialize)]
struct ContactLine {
    id: String,
    at_ms: u64,
}

#[derive(Serialize, Deserialize)]
struct KnownLine {
    id: String,
    address: String,
}

pub(super) fn encode(state: &State) -> Vec<u8> {
    let body = Body {
        id: state.id.to_string(),
        incarnation: state.incarnation.0,
        founding: state.founding,
        address: state.address,
        known: state
            .known
            .iter()
            .map(|known| KnownLine {
                id: known.id.to_string(),
                address: known.address.to_string(),
            })
            .collect(),
        forgotten: state.forgotten.iter().map(NodeId::to_string).collect(),
        contacts: state
            .contacts
            .iter()
            .map(|(id, at_ms)| ContactLine {
                id: id.to_string(),
                at_ms: *at_ms,
            })
            .collect(),
        reckoning: state.reckoning.clone(),
    };
    let json = serde_json::to_string(&body).expect("strings and numbers are always JSON");
    let checksum = blake3::hash(json.as_bytes());
    format!("{MAGIC} {VERSION} {checksum}\n{json}").into_bytes()
}

pub(super) fn decode(bytes: &[u8]) -> Result<State, FormatError> {
    let text = std::str::from_utf8(bytes).map_err(|_| damaged("not text"))?;
    let (header, json) = text.split_once('\n').ok_or_else(|| damaged("no header"))?;
    let mut words = header.split(' ');
    if words.next() != Some(MAGIC) {
        return Err(damaged("not a state file of dui"));
    }
    let version: u32 = parse(words.next().unwrap_or_default(), "version")?;
    if version > VERSION {
        return Err(FormatError::Newer { found: version });
    }
    if version == 0 {
        return Err(damaged("versions begin at 1"));
    }
    if words.next() != Some(blake3::hash(json.as_bytes()).to_hex().as_str()) {
        return Err(damaged("its checksum does not match"));
    }
    let body: Body =
        serde_json::from_str(json).map_err(|error| FormatError::Damaged(error.to_string()))?;
    let known = |line: KnownLine| {
        Ok(Known {
            id: parse(&line.id, "peer id")?,
            address: parse(&line.address, "peer address")?,
        })
    };
    Ok(State {
        id: parse(&body.id, "id")?,
        incarnation: Incarnation(body.incarnation),
        founding: body.founding,
        address: body.address,
        known: body
            .known
            .into_iter()
            .map(known)
            .collect::<Result<_, _>>()?,
        forgotten: body
            .forgotten
            .iter()
            .map(|id| parse(id, "forgotten id"))
            .collect::<Result<_, _>>()?,
        contacts: body
            .contacts
            .iter()
            .map(|line| Ok((parse(&line.id, "contact id")?, line.at_ms)))
            .collect::<Result<_, _>>()?,
        reckoning: body.reckoning,
    })
}

fn parse<T: std::str::FromStr>(text: &str, what: &str) -> Result<T, FormatError> {
    text.parse()
        .map_err(|_| FormatError::Damaged(format!("{what} '{}'", text.escape_debug())))
}

fn damaged(what: &str) -> FormatError {
    FormatError::Damaged(what.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn state() -> State {
        State {
            id: NodeId(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef),
            incarnation: Incarnation(u64::MAX),
            founding: true,
            address: "[fd00::8]:7781".parse().ok(),
            known: vec![Known {
                id: NodeId(1),
                address: "[fd00::7]:7781".parse().unwrap(),
            }],
            forgotten: vec![NodeId(u128::MAX)],
            contacts: vec![(NodeId(5), 1_790_000_000_000)],
            reckoning: Some(Reckoning {
                boot: "0f3d".into(),
                at_ms: 5,
                ms: 1_790_000_000_000,
            }),
        }
    }

    #[test]
    fn what_was_written_is_read() {
        assert_eq!(decode(&encode(&state())), Ok(state()));
    }

    #[test]
    fn no_flipped_bit_goes_unnoticed() {
        let good = encode(&state());
        for at in 0..good.len() {
            for bit in 0..8 {
                let mut bad = good.clone();
                bad[at] ^= 1 << bit;
                assert!(decode(&bad).is_err(), "bit {bit} of byte {at}");
            }
        }
    }

    #[test]
    fn no_truncation_goes_unnoticed() {
        let good = encode(&state());
        for length in 0..good.len() {
            let damaged = decode(&good[..length]);
            assert!(
                matches!(damaged, Err(FormatError::Damaged(_))),
                "{length} bytes"
            );
        }
    }

    #[test]
    fn fields_of_later_days_are_skipped() {
        let json = format!(
            r#"{{"id":"{}","incarnation":3,"known":[],"forgotten":[],"mood":"fine"}}"#,
            NodeId(7)
        );
        let bytes = format!("dui-node 1 {}\n{json}", blake3::hash(json.as_bytes()));
        assert_eq!(
            decode(bytes.as_bytes()).unwrap().incarnation,
            Incarnation(3)
        );
    }
}
