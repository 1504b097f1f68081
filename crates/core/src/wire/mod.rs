//! Wire: the messages between peers. Each message has a type, a version and a maximum size.
//!
//! A [`Packet`] is the content of a packet on a peer socket, or of a frame on a
//! stream. A [`Beacon`] is the content of a packet on a discovery socket. The
//! cluster name is compared before anything else is read. So a packet from
//! another cluster costs only one comparison. Decoded messages are valid: ids
//! have 16 bytes, names are well-formed, and every list has a maximum length.

mod decode;
mod encode;
mod examine;
mod message;
mod packet;
mod parse;
mod path;
mod proto;
pub mod section;
mod signed;

pub use encode::{
    NAME_BYTES, RUMOR_BYTES, encode_entry, encode_leader_news, entry_len, event_len, range_len,
};
pub use examine::{Examine, Examined, Way, Ways, Wishes};
pub use message::*;
pub use packet::{Packet, digest};
pub(crate) use parse::valid_event_name;
pub use parse::{DecodeError, decode_entry, decode_leader_news};
pub(crate) use path::{FIXED_BYTES, Path, Room};
pub(crate) use signed::PROOF_BYTES;
pub use signed::{Proof, Signed};
