//! Error: the reasons to refuse a client, or a change of users and roles.

/// Why a client or a change was refused. Nothing has changed. Clients compare the codes and texts,
/// so they are those of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AuthError {
    /// The request names no user: it has no credential, or adds a user without a name.
    #[error("etcdserver: user name is empty")]
    NoUser,
    /// The token is not valid, or not any more.
    #[error("etcdserver: invalid auth token")]
    WrongToken,
    /// The client lacks the right.
    #[error("etcdserver: permission denied")]
    Forbidden,
    /// The user does not exist, or has another password.
    #[error("etcdserver: authentication failed, invalid user ID or password")]
    WrongPassword,
    /// The user has no password.
    #[error("auth: authentication failed, password was given for no password user")]
    NoPassword,
    /// Users are not enabled.
    #[error("etcdserver: authentication is not enabled")]
    NotEnabled,
    /// Users cannot be enabled without the user `root`.
    #[error("etcdserver: root user does not exist")]
    NoRoot,
    /// Users cannot be enabled unless `root` has the role `root`.
    #[error("etcdserver: root user does not have root role")]
    RootLacksRole,
    /// The user exists already.
    #[error("etcdserver: user name already exists")]
    UserExists,
    /// The user does not exist.
    #[error("etcdserver: user name not found")]
    UnknownUser,
    /// The role exists already.
    #[error("etcdserver: role name already exists")]
    RoleExists,
    /// The role does not exist.
    #[error("etcdserver: role name not found")]
    UnknownRole,
    /// A new role has no name.
    #[error("etcdserver: role name is empty")]
    NoRole,
    /// The request has no permission to grant.
    #[error("etcdserver: permission not given")]
    NoPermission,
    /// The user does not have the role.
    #[error("etcdserver: role is not granted to the user")]
    RoleNotGranted,
    /// The role does not have the permission.
    #[error("etcdserver: permission is not granted to the role")]
    PermissionNotGranted,
    /// The change would remove the last administrator, or grants an empty range.
    #[error("etcdserver: invalid auth management")]
    Invalid,
    /// The change exceeds a limit. Etcd does not have this error.
    #[error(
        "dui: users and roles have at most 4 MiB together, a name 512 bytes, and a user 256 roles"
    )]
    TooLarge,
    /// The password or its hash cannot be used. Etcd does not have this error.
    #[error("dui: a password has at most 72 bytes, and a hash is bcrypt with a cost of at most 16")]
    BadPassword,
}

impl AuthError {
    /// The gRPC status code for this error.
    pub const fn code(self) -> i32 {
        match self {
            Self::NoPassword => 2,
            Self::NoUser
            | Self::WrongPassword
            | Self::NoRole
            | Self::NoPermission
            | Self::Invalid
            | Self::TooLarge
            | Self::BadPassword => 3,
            Self::Forbidden => 7,
            Self::NotEnabled
            | Self::NoRoot
            | Self::RootLacksRole
            | Self::UserExists
            | Self::UnknownUser
            | Self::RoleExists
            | Self::UnknownRole
            | Self::RoleNotGranted
            | Self::PermissionNotGranted => 9,
            Self::WrongToken => 16,
        }
    }
}
