//! Kind: tells apart the commands that the log holds as a put or a delete without a key.
//!
//! Programs match on [`Change`] exhaustively, so it cannot get a variant. But every release refuses
//! a client's write without a key, so those forms are free.

use crate::request::Change;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind<'a> {
    /// What its variant says.
    Plain,
    // Each of the others has its encoded message.
    Adoption(&'a [u8]),
    Consul(&'a [u8]),
    Stamped(&'a [u8]),
    Users(&'a [u8]),
    Roster(&'a [u8]),
}

impl Change {
    #[doc(hidden)]
    pub fn kind(&self) -> Kind<'_> {
        match self {
            Change::Put(put) if put.key.is_empty() => match (put.prev_kv, put.ignore_value) {
                (false, _) => Kind::Adoption(&put.value),
                (true, false) => Kind::Consul(&put.value),
                (true, true) => Kind::Stamped(&put.value),
            },
            Change::Delete(delete) if delete.key.is_empty() => match delete.prev_kv {
                false => Kind::Users(&delete.range_end),
                true => Kind::Roster(&delete.range_end),
            },
            _ => Kind::Plain,
        }
    }
}
