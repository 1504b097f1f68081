//! Record: reads one entry of an imported file.
//!
//! The fields of a record show which program wrote it:
//!
//! | program | sign | key | value |
//! |---|---|---|---|
//! | etcd | `mod_revision` | base64 | base64, missing if empty |
//! | `dui history` | `held` and `revision` | as below | as below |
//! | Consul | `flags` without `revision` | text | base64 |
//! | dui | neither | `key` or `key_base64` | `value` or `value_base64` |

use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui::files::text_file::utf8;
use dui_api::TTL_MAX;
use dui_client::Binary;
use dui_client::history::PastVersion;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::bounded::{Names, Scalar};
use super::split::{Kind, Piece};
use crate::time::parse_duration;

/// Fields that describe an earlier write. A new write gets its own.
const OF_THE_WRITE: [&str; 6] = [
    "version",
    "timestamp",
    "at",
    "updated_by",
    "revision",
    "create_revision",
];
/// The fields of [`Fields`].
const KNOWN: [&str; 11] = [
    "key",
    "key_base64",
    "value",
    "value_base64",
    "content_type",
    "ttl_ms",
    "ttl",
    "lease",
    "flags",
    "mod_revision",
    "more",
];
/// The most unknown fields that a warning names, and the most characters of each name.
const NAMES_MAX: usize = 16;
const NAME_CHARS_MAX: usize = 40;

/// An entry to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
    pub(super) content_type: Option<String>,
    pub(super) ttl_ms: Option<u64>,
    /// The id of the entry's lease. It is set only together with `ttl_ms`.
    pub(super) lease: Option<i64>,
    /// Whether it has a time to live or had a lease.
    pub(super) expires: bool,
    /// Only in a record of Consul.
    pub(super) flags: Option<u64>,
}

/// What the file has, and the import does not keep.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// Whether records of Consul have become shared entries.
    pub(super) of_consul: bool,
    /// Whether values that may be base64 were taken as text.
    pub(super) has_doubt: bool,
    /// The names in a directory that begin with a dot.
    pub(super) hidden: BTreeSet<String>,
    /// The keys of the lines of a history so far.
    versions: BTreeSet<Vec<u8>>,
    fields: BTreeSet<String>,
    /// The number of entries that had a lease, but no time to live.
    pub(super) leases: u64,
    /// Whether etcd had more keys than it has printed.
    pub(super) more: bool,
}

impl Losses {
    pub(super) fn field(&mut self, name: &str) {
        if self.fields.len() < NAMES_MAX {
            self.fields
                .insert(name.chars().take(NAME_CHARS_MAX).collect());
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.fields.is_empty() {
            let names: Vec<_> = self.fields.iter().map(|it| format!("'{it}'")).collect();
            warnings.push(format!("these fields are ignored: {}", names.join(", ")));
        }
        if !self.hidden.is_empty() {
            let names = self.hidden.iter().take(NAMES_MAX);
            let names = Vec::from_iter(names.map(|it| format!("'{it}'"))).join(", ");
            let more = if self.hidden.len() > NAMES_MAX {
                ", …"
            } else {
                ""
            };
            warnings.push(format!(
                "names that begin with a dot are left out: {names}{more}"
            ));
        }
        if self.leases > 0 {
            warnings.push(format!(
                "{} of the entries had a lease and now never expire, because the file does not \
                 say when their leases end: \"dui migrate etcd\" copies leases",
                self.leases
            ));
        }
        if self.has_doubt {
            warnings.push("the values look like base64, but are stored as text: if the file is for Consul, add \"flags\": 0 to its first record, and import it again".into());
        }
        if self.more {
            warnings.push(
                "etcd has more keys than the file: run \"etcdctl get\" without --limit".into(),
            );
        }
        warnings
    }
}

#[derive(Deserialize)]
struct Fields {
    key: Option<String>,
    key_base64: Option<Binary>,
    value: Option<String>,
    value_base64: Option<Binary>,
    content_type: Option<String>,
    ttl_ms: Option<Scalar>,
    ttl: Option<Scalar>,
    lease: Option<Scalar>,
    flags: Option<Scalar>,
    mod_revision: Option<IgnoredAny>,
    more: Option<Scalar>,
    #[serde(skip)]
    others: BTreeSet<String>,
}

/// Reads a piece of the file. Returns `None` for the part of etcd's answer that has no entry.
pub(super) fn parse(piece: &Piece, losses: &mut Losses) -> Result<Option<Record>, String> {
    piece.check()?;
    let json = utf8(piece.json.trim_ascii_end(), piece.line)?;
    let located = |error: &serde_json::Error| {
        // The parser counts lines from the start of the piece.
        let text = error.to_string();
        let what = text.split(" at line ").next().unwrap_or_default();
        match error.line() as u64 {
            0 | 1 => format!("{what}, at character {}", error.column()),
            line => format!("{what}, in line {}", piece.line + line - 1),
        }
    };
    let Names(names) = serde_json::from_str(json).map_err(|error| located(&error))?;
    if is_of_history(&names) {
        let version = serde_json::from_str(json).map_err(|error| located(&error))?;
        return of_history(&version, losses).map(Some);
    }
    let fields = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(json));
    let mut fields: Fields = fields.map_err(|error| match error.path().iter().next() {
        Some(field) => format!("{field}: {}", located(error.inner())),
        None => located(error.inner()),
    })?;
    fields.others = names;
    fields.others.retain(|name| !KNOWN.contains(&name.as_str()));
    // If etcd finds no key, its answer has only the header.
    let is_answer = fields.key.is_none()
        && fields.others.contains("header")
        && fields
            .others
            .iter()
            .all(|name| name == "header" || name == "count");
    if piece.kind == Kind::EtcdRest || is_answer {
        losses.more |= fields.more.as_deref() == Some(&Value::Bool(true));
        return Ok(None);
    }
    let (key, value) = fields.key_and_value(piece.kind)?;
    let ttl_ms = fields.ttl_ms()?;
    let lease = fields.lease();
    losses.leases += u64::from(lease.is_some() && ttl_ms.is_none());
    for name in fields.ignored() {
        losses.field(name);
    }
    Ok(Some(Record {
        key,
        value,
        flags: fields
            .exact_flags()
            .or((piece.kind == Kind::ConsulRecord && ttl_ms.is_none()).then_some(0)),
        content_type: fields.content_type,
        ttl_ms,
        lease: ttl_ms.and(lease),
        expires: ttl_ms.is_some() || lease.is_some(),
    }))
}

fn is_of_history(names: &BTreeSet<String>) -> bool {
    names.contains("held") && names.contains("revision")
}

/// A history begins with the newest version, so a later line would replace that with an older one.
fn of_history(version: &PastVersion, losses: &mut Losses) -> Result<Record, String> {
    let remedy = "keep one line for each key, or use \"dui revert\"";
    if version.entry.version == 0 {
        return Err(format!("it is a deletion in a history: {remedy}"));
    } else if !losses.versions.insert(version.key().into()) {
        return Err(format!(
            "it is a second version of its key in a history: {remedy}"
        ));
    }
    losses.leases += u64::from(version.held);
    let flags = version.flags.as_ref().and_then(|it| it.parse().ok());
    Ok(Record {
        key: version.key().into(),
        value: version.entry.value.as_bytes().into(),
        expires: version.held,
        flags: flags.filter(|it| *it != 0),
        ..Record::default()
    })
}

/// `None` if the record could also be one of ours.
pub(super) fn is_of_consul(piece: &Piece) -> Option<bool> {
    let (Ok(fields), Ok(Names(names))) = (
        serde_json::from_slice::<Fields>(&piece.json),
        serde_json::from_slice(&piece.json),
    ) else {
        return Some(false);
    };
    if names.contains("revision") {
        return Some(false);
    }
    let is_bare = names
        .iter()
        .all(|it| ["key", "value", "flags"].contains(&&**it));
    let could_be = is_bare && fields.value.iter().all(|it| STANDARD.decode(it).is_ok());
    Some(fields.flags().is_some() || could_be && names.contains("flags"))
        .filter(|is| *is || !could_be)
}

impl Fields {
    fn key_and_value(&mut self, kind: Kind) -> Result<(Vec<u8>, Vec<u8>), String> {
        let of_etcd = kind == Kind::EtcdRecord || self.mod_revision.is_some();
        let encoder = match of_etcd {
            true => Some("etcd"),
            false if self.flags().is_some() && !self.others.contains("revision") => {
                Some("Consul (it has `flags`)")
            }
            false => {
                (kind == Kind::ConsulRecord).then_some("Consul (others of its array have `flags`)")
            }
        };
        let bytes = |name: &str, text: String, encoder: Option<&str>| match encoder {
            None => Ok(text.into_bytes()),
            Some(program) => STANDARD.decode(text).map_err(|_| {
                format!("it is a record of {program}, but its `{name}` is not base64")
            }),
        };
        let key = match (self.key.take(), self.key_base64.take()) {
            (Some(_), Some(_)) => return Err("it has both `key` and `key_base64`".into()),
            (Some(text), None) => bytes("key", text, encoder.filter(|_| of_etcd))?,
            (None, Some(Binary(key))) => key,
            (None, None) => {
                return Err("missing field `key` (a map of settings needs --prefix)".into());
            }
        };
        let value = match (self.value.take(), self.value_base64.take()) {
            (Some(_), Some(_)) => return Err("it has both `value` and `value_base64`".into()),
            (Some(text), None) => bytes("value", text, encoder)?,
            (None, Some(Binary(value))) => value,
            (None, None) if encoder.is_some() => Vec::new(),
            (None, None) => return Err("missing field `value` or `value_base64`".into()),
        };
        Ok((key, value))
    }

    /// Consul's flags are a number. Tools that convert JSON may have put it in quotes.
    fn flags(&self) -> Option<f64> {
        let flags = self.flags.as_ref()?;
        flags.as_f64().or_else(|| flags.as_str()?.parse().ok())
    }

    /// `None` also if the entry cannot be one of Consul, because it expires.
    fn exact_flags(&self) -> Option<u64> {
        let flags = self
            .flags
            .as_ref()
            .filter(|_| self.ttl.is_none() && self.ttl_ms.is_none())?;
        // Some tools write each number with a fraction. Above 2^53, they have rounded it.
        let whole = flags
            .as_f64()
            .filter(|it| it.fract() == 0.0 && (0.0..9e15).contains(it));
        flags
            .as_u64()
            .or(whole.map(|it| it as u64))
            .or_else(|| flags.as_str()?.parse().ok())
    }

    fn ttl_ms(&self) -> Result<Option<u64>, String> {
        let (name, ttl) = match (self.ttl_ms.as_deref(), self.ttl.as_deref()) {
            (None, None) => return Ok(None),
            (Some(ms), _) => {
                // Some tools write every number as a float.
                let ms = ms.as_f64().filter(|ms| ms.fract() == 0.0);
                let ms = ms.ok_or("ttl_ms must be a whole number")? as u64;
                ("ttl_ms must be at least 1", Duration::from_millis(ms))
            }
            (None, Some(ttl)) if ttl == "" => return Ok(None),
            (None, Some(ttl)) => {
                let ttl = ttl.as_str().and_then(parse_duration);
                let form = "ttl must be a duration with a unit, such as \"60s\"";
                ("ttl must be at least 1ms", ttl.ok_or(form)?)
            }
        };
        if !(Duration::from_millis(1)..=TTL_MAX).contains(&ttl) {
            return Err(format!("{name}, and at most 100 years"));
        }
        Ok(u64::try_from(ttl.as_millis()).ok())
    }

    /// dui writes the id of a lease in hexadecimal digits, and `etcdctl` as a number. The ids in
    /// records of etcd are never used, because these records have no time to live.
    fn lease(&self) -> Option<i64> {
        let id = match self.lease.as_deref()? {
            Value::String(id) if self.mod_revision.is_some() => id.parse().ok(),
            Value::String(id) => u64::from_str_radix(id, 16).ok().map(u64::cast_signed),
            id => id.as_i64(),
        };
        id.filter(|id| *id != 0)
    }

    fn ignored(&self) -> impl Iterator<Item = &str> {
        let has_lease = self.lease.as_deref().is_some_and(|lease| *lease != 0);
        let unused = [
            (
                "flags",
                self.flags.is_some() && self.flags() != Some(0.0) && self.exact_flags().is_none(),
            ),
            ("lease", has_lease && self.lease().is_none()),
            ("more", self.more.is_some()),
            ("ttl", self.ttl.is_some() && self.ttl_ms.is_some()),
        ];
        let unused = unused.into_iter().filter(|(_, is)| *is);
        let others = self.others.iter().map(String::as_str);
        let others = others.filter(|name| !OF_THE_WRITE.contains(name));
        others.chain(unused.map(|(name, _)| name))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::split::Pieces;
    use super::*;

    fn read(text: impl AsRef<[u8]>) -> Result<(Vec<Record>, Vec<String>), String> {
        let (mut records, mut losses) = (Vec::new(), Losses::default());
        let mut pieces = Pieces::new(text.as_ref(), 1_000);
        while let Some(piece) = pieces.next().unwrap() {
            records.extend(parse(&piece, &mut losses)?);
        }
        Ok((records, losses.warnings()))
    }

    fn record(key: &[u8], value: &[u8]) -> Record {
        Record {
            key: key.into(),
            value: value.into(),
            ..Record::default()
        }
    }

    #[test]
    fn each_program_has_its_own_way_to_write_the_same_entry() {
        for text in [
            r#"{"key":"a","value":"80"}"#,
            r#"{"key_base64":"YQ==","value_base64":"ODA="}"#,
            r#"{"key":"a","value":"80","version":"01-02","content_type":null,"ttl_ms":null}"#,
            r#"{"key":"a","value":"80","revision":2,"create_revision":2,"version":1,"lease":null}"#,
            r#"{"key":"a","flags":0,"value":"ODA="}"#,
            r#"{"key":"a","flags":"0","value":"ODA="}"#,
            r#"[{"key":"a","flags":0,"value":"ODA="}]"#,
            r#"{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"ODA="}"#,
            r#"{"header":{"revision":4},"kvs":[{"key":"YQ==","value":"ODA="}],"count":1}"#,
        ] {
            let flags = text.contains("flags").then_some(0);
            let expected = (
                vec![Record {
                    flags,
                    ..record(b"a", b"80")
                }],
                Vec::new(),
            );
            assert_eq!(read(text).unwrap(), expected, "{text}");
        }
        let empty = read(r#"{"key":"/w==","mod_revision":2}"#).unwrap().0;
        assert_eq!(empty, [record(b"\xff", b"")]);
        assert_eq!(read(r#"{"header":{"revision":4}} []"#).unwrap().0, []);
    }

    #[test]
    fn a_ttl_counts_and_what_is_lost_is_named() {
        let (records, warnings) = read(
            r#"{"key":"a","value":"80","ttl":"60s","colour":"red"}
            {"key":"a","value":"","ttl_ms":9,"lease":"2a"}
            {"key":"a","flags":42,"value":""}
            {"kvs":[{"key":"YQ==","lease":7587899891125647367}],"more":true}"#,
        )
        .unwrap();
        let lives: Vec<_> = records.iter().map(|it| (it.ttl_ms, it.lease)).collect();
        let none = (None, None);
        assert_eq!(
            lives,
            [(Some(60_000), None), (Some(9), Some(42)), none, none]
        );
        assert_eq!(warnings[0], "these fields are ignored: 'colour'");
        assert_eq!(records[2].flags, Some(42));
        assert!(warnings[1].starts_with("1 of the entries had a lease"));
        assert!(warnings[2].contains("--limit"));
    }

    #[test]
    fn a_float_can_be_a_ttl_and_a_wrong_field_is_named() {
        let with = |field| read(format!(r#"{{"key":"a","value":"",{field}}}"#));
        let ttl_ms = with(r#""ttl_ms":6000000.0"#).unwrap().0[0].ttl_ms;
        assert_eq!(ttl_ms, Some(6_000_000));
        for (field, told) in [
            (r#""ttl_ms":0.5"#, "ttl_ms must be a whole"),
            (r#""ttl_ms":-1"#, "ttl_ms must be at least"),
            (r#""ttl_ms":[1]"#, "ttl_ms must be a whole"),
            (r#""content_type":7"#, "content_type: invalid type"),
        ] {
            assert!(with(field).unwrap_err().starts_with(told), "{field}");
        }
    }

    #[test]
    fn a_broken_record_is_told_with_the_place() {
        for (text, told) in [
            (&br#"{"key":"a""#[..], "at character 10"),
            (b"key = 1", "expected value, at character 1"),
            (b"\n{\n\"key\": a}", "expected value, in line 3"),
            (b"\n{\"key\":\"gr\xfcn\"}", "line 2 is not UTF-8"),
            (br#"{"value":"1"}"#, "missing field `key`"),
            (br#"{"key":"a"}"#, "missing field `value`"),
            (br#"{"key":"a","flags":0,"value":"8!"}"#, "not base64"),
            (br#"{"key":"a","value":"","ttl":60}"#, "with a unit"),
            (br#"{"key":"a","value":"","ttl":"0s"}"#, "at least 1ms"),
            (br#"{"kvs":[]"#, "EOF"),
        ] {
            let why = read(text).unwrap_err();
            assert!(why.contains(told), "{why}");
        }
    }
}
