//! Auth: users, roles, and what each client may do with which keys.
//!
//! Users and roles are a part of the [`Store`](crate::Store), so they are replicated, and are in
//! every snapshot. Their messages, rules and errors are those of etcd.

mod accounts;
mod change;
mod error;
mod key_set;
mod rights;
mod table;

pub(crate) use accounts::Stored;
pub use accounts::{AUTH_BYTES_MAX, Auth, ROLES_PER_USER_MAX, ROOT};
pub use change::{AuthChange, Grant, Membership, Permission, PermissionType, Role, User};
pub use error::AuthError;
pub use key_set::{KeySet, Span};
pub use rights::{Level, Rights};
