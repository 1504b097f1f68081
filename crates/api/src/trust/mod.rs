//! Trust: the secrets of a cluster that `dui init` has made, and how hosts get their part.
//!
//! docs/internals/protocol.md explains the design.

mod ca;
pub(crate) mod follow;
pub(crate) mod issuer;
mod join_token;
mod messages;
pub(crate) mod routes;
mod secrets;
pub(crate) mod state;

pub use ca::{MANAGER_NAME, NODE_NAME, TlsKey, pem};
pub use join_token::{BadJoinToken, JoinToken, Kind};
pub use messages::{Credentials, JoinRequest};
pub use secrets::{Secrets, digest, id_of, random};
pub use state::Enrolment;
