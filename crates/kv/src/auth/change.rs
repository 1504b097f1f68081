//! Change: users and roles as etcd stores them, and the changes that an administrator can make.

use prost::{Enumeration, Message, Oneof};

use crate::keys::Keys;
use crate::kind::Kind;
use crate::request::{Change, DeleteRangeRequest};

/// A user: etcd's message `User`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct User {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The bcrypt hash of the password. If it is empty, no password is right.
    #[prost(bytes = "vec", tag = "2")]
    pub hash: Vec<u8>,
    /// The names of the user's roles, sorted.
    #[prost(string, repeated, tag = "3")]
    pub roles: Vec<String>,
    #[prost(message, optional, tag = "4")]
    options: Option<Options>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Options {
    #[prost(bool, tag = "1")]
    no_password: bool,
}

impl User {
    /// A user without roles. Without `hash`, it never has a password, and needs a certificate.
    pub fn new(name: String, hash: Option<Vec<u8>>) -> Self {
        let no_password = hash.is_none();
        Self {
            name,
            hash: hash.unwrap_or_default(),
            roles: Vec::new(),
            options: Some(Options { no_password }),
        }
    }

    /// Whether the user was created without a password.
    pub fn has_no_password(&self) -> bool {
        self.options.is_some_and(|options| options.no_password)
    }
}

/// A role: etcd's message `Role`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Role {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// What the role allows, sorted by the first key.
    #[prost(message, repeated, tag = "2")]
    pub permissions: Vec<Permission>,
}

/// The right to a key or a range: etcd's message `Permission`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Permission {
    /// What is allowed.
    #[prost(enumeration = "PermissionType", tag = "1")]
    pub kind: i32,
    /// The first key.
    #[prost(bytes = "vec", tag = "2")]
    pub key: Vec<u8>,
    /// The end of the range, as in [`RangeRequest`](crate::RangeRequest).
    #[prost(bytes = "vec", tag = "3")]
    pub range_end: Vec<u8>,
}

impl Permission {
    /// Creates a permission.
    pub fn new(kind: PermissionType, key: Vec<u8>, range_end: Vec<u8>) -> Self {
        Self {
            kind: kind.into(),
            key,
            range_end,
        }
    }

    pub(super) fn keys(&self) -> Keys<'_> {
        Keys::new(&self.key, &self.range_end)
    }
}

/// What a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum PermissionType {
    /// Reading and watching.
    Read = 0,
    /// Writing and deleting.
    Write = 1,
    /// Both.
    ReadWrite = 2,
}

/// A user and a role: etcd's `AuthUserGrantRoleRequest` and `AuthUserRevokeRoleRequest`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Membership {
    /// The name of the user.
    #[prost(string, tag = "1")]
    pub user: String,
    /// The name of the role.
    #[prost(string, tag = "2")]
    pub role: String,
}

/// A role and a permission: etcd's `AuthRoleGrantPermissionRequest`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Grant {
    /// The name of the role.
    #[prost(string, tag = "1")]
    pub role: String,
    /// The permission.
    #[prost(message, optional, tag = "2")]
    pub permission: Option<Permission>,
}

/// A change of users and roles. It never contains a password.
#[derive(Clone, PartialEq, Eq, Oneof)]
#[non_exhaustive]
pub enum AuthChange {
    /// Enables or disables users.
    #[prost(bool, tag = "1")]
    Enable(bool),
    /// Adds a user, without its roles.
    #[prost(message, tag = "2")]
    AddUser(User),
    /// Deletes a user.
    #[prost(string, tag = "3")]
    DeleteUser(String),
    /// Replaces the hash of a user.
    #[prost(message, tag = "4")]
    SetPassword(User),
    /// Gives a role to a user.
    #[prost(message, tag = "5")]
    GrantRole(Membership),
    /// Takes a role from a user.
    #[prost(message, tag = "6")]
    RevokeRole(Membership),
    /// Adds a role.
    #[prost(string, tag = "7")]
    AddRole(String),
    /// Deletes a role, and takes it from all users.
    #[prost(string, tag = "8")]
    DeleteRole(String),
    /// Gives a permission to a role. It replaces one for the same range.
    #[prost(message, tag = "9")]
    GrantPermission(Grant),
    /// Takes the permission for a range from a role.
    #[prost(message, tag = "10")]
    RevokePermission(Grant),
    /// Sets the 32 random bytes from which login tokens are derived, unless there are some.
    #[prost(bytes, tag = "11")]
    Secret(Vec<u8>),
}

#[derive(Message)]
struct Wrapped {
    #[prost(oneof = "AuthChange", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11")]
    change: Option<AuthChange>,
}

impl AuthChange {
    /// The form in the log, and between nodes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        bytes
    }

    /// The inverse of [`Self::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Wrapped::decode(bytes).ok()?.change
    }

    /// The change for the log.
    ///
    /// Programs match on [`Change`] exhaustively, so it cannot get a variant. This is a deletion
    /// without a key. Every release refuses such a deletion, so no older log has one.
    pub fn to_change(&self) -> Change {
        Change::Delete(DeleteRangeRequest {
            range_end: self.to_bytes(),
            ..DeleteRangeRequest::default()
        })
    }
}

impl Change {
    /// Whether this change comes from [`AuthChange::to_change`].
    pub fn is_auth(&self) -> bool {
        matches!(self.kind(), Kind::Users(_) | Kind::Roster(_))
    }
}
