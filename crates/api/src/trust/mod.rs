//! Trust: the secrets of a cluster that `dui init` has made, and how hosts get their part.
//!
//! docs/internals/protocol.md explains the design.

mod authority;
pub(crate) mod door;
pub(crate) mod follow;
mod messages;
pub(crate) mod routes;
mod secrets;
pub(crate) mod state;
mod ticket;

pub use authority::{MANAGER_NAME, NODE_NAME, TlsKey, pem};
pub use messages::{Grant, Knock};
pub use secrets::{Secrets, digest, id_of, random};
pub use state::Enrolment;
pub use ticket::{BadTicket, Kind, Ticket};
