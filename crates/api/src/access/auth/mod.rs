//! Auth: authentication and authorization of requests.
//!
//! The module `tokens` defines what a node stores about the tokens of its clients.
//! `policy` identifies the client of a request, and refuses requests that are not
//! allowed. `role` defines what clients may do. None of these modules uses a socket or
//! a file.

mod failures;
mod policy;
mod prefixes;
mod role;
mod tokens;

pub(crate) use dui_trust::join_token::TOKEN_START;
pub(crate) use failures::{Asked, Failures};
pub(crate) use policy::{Credential, Policy, Principal, User};
pub use prefixes::BadPrefixes;
pub use role::{Role, UnknownRole};
pub(crate) use tokens::LOCAL;
pub use tokens::{BadLine, BadToken, Token, Tokens};
