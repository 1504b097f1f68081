//! Identity: the ids of a node and of its processes, and the version numbers of the node's state.
//!
//! A node is identified by its [`NodeId`], and not by its address. If two reports about the state
//! of one node differ, only the [`Incarnation`] decides which report is newer. [`RunId`]
//! distinguishes two processes with the same node id. Such processes exist if somebody copied a
//! data directory. The [`MessageCounter`] starts again whenever the node restarts.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

/// 128 random bits that identify a node. The node keeps this id for the lifetime of its data
/// directory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u128);

/// 128 random bits that identify a process. A node generates a new value at each start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(pub u128);

/// The version number of a node's state. If two reports about one node id differ, the report with
/// the higher incarnation wins.
///
/// When a node starts, its incarnation is `max(wall clock in ms, last persisted + 1)`.
/// The node adds 1 when it refutes a suspicion or changes its address. The number falls only if
/// it is more than a day ahead of the clocks of this node and of a peer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Incarnation(pub u64);

/// The sequence number of a rumor that a node has created. The numbering begins at 1 whenever the
/// node starts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct MessageCounter(pub u64);

impl Incarnation {
    /// The incarnation with which a node starts.
    pub fn at_start(wall_ms: u64, last_persisted: Option<Incarnation>) -> Self {
        let after_last = last_persisted.map_or(0, |last| last.0.saturating_add(1));
        Self(wall_ms.max(after_last))
    }

    /// Whether a node with this incarnation was started less than `time` ago. The result is correct
    /// only if that node's clock agrees with ours.
    pub(crate) fn is_within(self, time: Duration, wall_ms: u64) -> bool {
        Duration::from_millis(wall_ms.abs_diff(self.0)) < time
    }

    /// Returns the next higher incarnation. A node uses it to refute a suspicion.
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl NodeId {
    /// Length of the binary form in bytes.
    pub const BYTES: usize = 16;

    /// The id in big-endian bytes, which sort in the same order as the numbers.
    pub fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    /// Reads an id from exactly 16 bytes. Returns `None` for any other length.
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        Some(Self(u128::from_be_bytes(bytes.try_into().ok()?)))
    }

    /// The lowest id whose binary form begins with these 8 bytes.
    pub(crate) fn from_prefix(prefix: u64) -> Self {
        Self(u128::from(prefix) << 64)
    }
}

impl RunId {
    /// The run id in big-endian bytes.
    pub fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    /// Reads a run id from exactly 16 bytes. Returns `None` for any other length.
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        Some(Self(u128::from_be_bytes(bytes.try_into().ok()?)))
    }
}

/// Converts each byte to two hexadecimal digits. This function exists for speed: every
/// response to a write contains such digits, and the formatting of the standard library
/// takes several times as long.
pub(crate) fn hex<const N: usize>(bytes: [u8; N]) -> [[u8; 2]; N] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    bytes.map(|byte| [byte >> 4, byte & 15].map(|digit| DIGITS[usize::from(digit)]))
}

macro_rules! hex_text {
    ($type:ident) => {
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let digits = hex(self.0.to_be_bytes());
                f.write_str(str::from_utf8(digits.as_flattened()).unwrap_or_default())
            }
        }

        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({:08x}…)", stringify!($type), (self.0 >> 96) as u32)
            }
        }

        impl FromStr for $type {
            type Err = NameError;

            fn from_str(text: &str) -> Result<Self, NameError> {
                if text.len() != 32 || !text.bytes().all(|b| b.is_ascii_hexdigit()) {
                    return Err(NameError::NotHex {
                        got: text.chars().take(64).collect(),
                    });
                }
                u128::from_str_radix(text, 16)
                    .map(Self)
                    .map_err(|_| NameError::NotHex { got: text.into() })
            }
        }
    };
}

hex_text!(NodeId);
hex_text!(RunId);

/// Why a name or an id was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NameError {
    /// The string does not consist of 32 hexadecimal digits.
    #[error("'{got}' is not an id: an id is 32 hexadecimal digits")]
    NotHex {
        /// The string, truncated to 64 characters.
        got: String,
    },
    /// The name is empty, or longer than 63 bytes.
    #[error("a {what} must have 1 to {max} bytes, this one has {got}")]
    Length {
        /// The kind of name.
        what: &'static str,
        /// The maximum length.
        max: usize,
        /// The length of this name.
        got: usize,
    },
    /// The name has a character that could break a table, a log line or a URL.
    #[error("a {what} can contain letters, digits, '.', '_' and '-' only, this one has {got:?}")]
    Character {
        /// The kind of name.
        what: &'static str,
        /// The first such character.
        got: char,
    },
}

/// Maximum length of a cluster name or node name in bytes. A DNS label has the same limit.
pub const NAME_BYTES_MAX: usize = 63;

fn check_name(what: &'static str, text: &str) -> Result<(), NameError> {
    if text.is_empty() || text.len() > NAME_BYTES_MAX {
        return Err(NameError::Length {
            what,
            max: NAME_BYTES_MAX,
            got: text.len(),
        });
    }
    match text
        .chars()
        .find(|c| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '_' | '-'))
    {
        Some(got) => Err(NameError::Character { what, got }),
        None => Ok(()),
    }
}

/// The string of a name. A node stores the name of each member, and most names are short.
/// Short names are stored inline and need no allocation.
#[derive(Clone)]
enum Label {
    Short { len: u8, bytes: [u8; SHORT_BYTES] },
    Long(Arc<str>),
}

/// The maximum length in bytes of a string that is stored inline. With a higher limit, a
/// `Label` would be larger than a `String`.
const SHORT_BYTES: usize = 22;

impl Label {
    fn new(text: &str) -> Self {
        let mut bytes = [0; SHORT_BYTES];
        match bytes.get_mut(..text.len()) {
            Some(place) => {
                place.copy_from_slice(text.as_bytes());
                let len = text.len() as u8;
                Self::Short { len, bytes }
            }
            None => Self::Long(text.into()),
        }
    }

    /// Returns the bytes of the label. Comparisons use the bytes, because bytes sort in the
    /// same order as the string and need no UTF-8 validation.
    fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Short { len, bytes } => &bytes[..usize::from(*len)],
            Self::Long(text) => text.as_bytes(),
        }
    }

    fn as_str(&self) -> &str {
        match self {
            Self::Short { .. } => {
                std::str::from_utf8(self.as_bytes()).expect("a label is made of a whole text")
            }
            Self::Long(text) => text,
        }
    }
}

impl PartialEq for Label {
    fn eq(&self, other: &Self) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl Eq for Label {}

impl PartialOrd for Label {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Label {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl Hash for Label {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

impl fmt::Debug for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}

macro_rules! checked_name {
    ($(#[$doc:meta])* $type:ident, $what:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        pub struct $type(Label);

        impl $type {
            /// The name as a string.
            pub fn as_str(&self) -> &str {
                self.0.as_str()
            }
        }

        impl FromStr for $type {
            type Err = NameError;

            fn from_str(text: &str) -> Result<Self, NameError> {
                check_name($what, text)?;
                Ok(Self(Label::new(text)))
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}

checked_name!(
    /// The name of a cluster. Nodes with the same cluster name and key form one cluster. 1 to 63
    /// bytes of letters, digits, `.`, `_`, `-`.
    ClusterName,
    "cluster name"
);
checked_name!(
    /// A human-readable label of a node. It does not identify the node, because several nodes can
    /// have the same name. 1 to 63 bytes of letters, digits, `.`, `_`, `-`.
    NodeName,
    "node name"
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incarnation_never_goes_back_when_the_wall_clock_does() {
        let before = Incarnation(5_000);
        assert_eq!(
            Incarnation::at_start(1_000, Some(before)),
            Incarnation(5_001)
        );
        assert_eq!(
            Incarnation::at_start(9_000, Some(before)),
            Incarnation(9_000)
        );
        assert_eq!(Incarnation(u64::MAX).next(), Incarnation(u64::MAX));
    }

    #[test]
    fn ids_read_back_what_they_print() {
        let id = NodeId(0x00ab_u128 << 64 | 7);
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!(NodeId::from_slice(&id.to_bytes()), Some(id));
        assert!("+b".parse::<NodeId>().is_err());
        assert!(format!("+{:031x}", 7).parse::<NodeId>().is_err());
    }

    #[test]
    fn a_name_reads_the_same_whether_it_is_short_or_long() {
        let names: Vec<String> = (1..=NAME_BYTES_MAX).map(|len| "n".repeat(len)).collect();
        let parsed: Vec<NodeName> = names
            .iter()
            .map(|name| name.parse().expect("a name"))
            .collect();
        assert!(
            names
                .iter()
                .zip(&parsed)
                .all(|(name, read)| name == read.as_str())
        );
        assert!(parsed.is_sorted() && parsed[21] != parsed[22]);
        assert_eq!(size_of::<NodeName>(), size_of::<String>());
    }

    #[test]
    fn names_that_would_break_a_table_are_refused() {
        assert!("grace-hopper-7f3a".parse::<NodeName>().is_ok());
        for bad in ["", "a b", "a\n", "ä", &"x".repeat(64)] {
            assert!(bad.parse::<NodeName>().is_err(), "{bad:?}");
        }
    }
}
