//! Accounts: all users and roles, the rules for changing them, and the tokens of logins.
//!
//! A login token is not stored. It is a keyed hash of the user's name and password hash. So any
//! voter can check it, a login writes nothing, and a new password ends all older tokens.

use std::fmt::{self, Write};
use std::sync::{Arc, OnceLock};

use prost::Message;

use super::change::{AuthChange, Grant, Membership, Permission, PermissionType, Role, User};
use super::error::AuthError;
use super::key_set::{KeySet, Span};
use super::rights::{Level, Rights};
use super::table::Table;
use crate::keys::Keys;

/// The name of the user that must exist, and of the role that allows everything.
pub const ROOT: &str = "root";
/// The largest size of all users and roles together. It is enough for 20,000 of each.
pub const AUTH_BYTES_MAX: usize = 4 << 20;
/// The largest number of roles of one user.
pub const ROLES_PER_USER_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 512;
/// A login token is this text, its hash, a dot, and the user's name in hexadecimal digits.
const LOGIN: &str = "login.";

/// The users and roles of a cluster.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Auth {
    is_enabled: bool,
    changes: u64,
    secret: Option<[u8; 32]>,
    users: Table<Arc<Account>>,
    roles: Table<Arc<Role>>,
    /// The users of each role that has some.
    members: Table<Table<()>>,
    bytes: usize,
}

struct Account {
    user: User,
    /// Worked out at the first request. A change of one of its roles replaces the account.
    rights: OnceLock<Rights>,
    /// The hash in the login token. A new secret replaces the account.
    proof: OnceLock<blake3::Hash>,
}

impl PartialEq for Account {
    fn eq(&self, other: &Self) -> bool {
        self.user == other.user
    }
}

impl Eq for Account {}

/// [`Auth`] in a snapshot.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Stored {
    #[prost(bool, tag = "1")]
    is_enabled: bool,
    #[prost(uint64, tag = "2")]
    changes: u64,
    #[prost(bytes = "vec", tag = "3")]
    secret: Vec<u8>,
    #[prost(message, repeated, tag = "4")]
    users: Vec<User>,
    #[prost(message, repeated, tag = "5")]
    roles: Vec<Role>,
}

impl Auth {
    /// Takes over the users and roles of another store.
    pub fn of(is_enabled: bool, revision: u64, users: Vec<User>, roles: Vec<Role>) -> Self {
        let mut auth = Self {
            is_enabled,
            changes: revision.saturating_sub(1),
            ..Self::default()
        };
        roles.into_iter().for_each(|role| auth.put_role(role));
        users.into_iter().for_each(|user| auth.put_user(user));
        auth
    }

    // --- getters ---

    /// Whether users have ever been administered.
    pub fn is_used(&self) -> bool {
        self.is_enabled || self.changes > 0 || !self.users.is_empty() || !self.roles.is_empty()
    }

    /// Whether clients must log in.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// A number that begins at 1, and rises with the changes as in etcd.
    pub fn revision(&self) -> u64 {
        self.changes.saturating_add(1)
    }

    /// The size of all users and roles. See [`AUTH_BYTES_MAX`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// All users, sorted by name.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.users.values().map(|account| &account.user)
    }

    /// All roles, sorted by name.
    pub fn roles(&self) -> impl Iterator<Item = &Role> {
        self.roles.values().map(|role| &**role)
    }

    /// A user.
    ///
    /// # Errors
    /// [`AuthError::UnknownUser`].
    pub fn user(&self, name: &str) -> Result<&User, AuthError> {
        let account = self.users.get(name).ok_or(AuthError::UnknownUser)?;
        Ok(&account.user)
    }

    /// A role.
    ///
    /// # Errors
    /// [`AuthError::UnknownRole`].
    pub fn role(&self, name: &str) -> Result<&Role, AuthError> {
        let role = self.roles.get(name).ok_or(AuthError::UnknownRole)?;
        Ok(role)
    }

    /// The name and the rights of a user.
    pub fn rights_of(&self, name: &str) -> Option<(&Arc<str>, &Rights)> {
        let (name, account) = self.users.get_key_value(name)?;
        let rights = account.rights.get_or_init(|| self.sum(&account.user.roles));
        Some((name, rights))
    }

    fn sum(&self, roles: &[String]) -> Rights {
        if roles.iter().any(|role| role == ROOT) {
            return Rights::ALL;
        }
        let keys = |kind: PermissionType| -> KeySet {
            let kinds = [kind.into(), PermissionType::ReadWrite.into()];
            let roles = roles.iter().filter_map(|name| self.roles.get(name));
            let permissions = roles.flat_map(|role| &role.permissions);
            let permissions = permissions.filter(|it| kinds.contains(&it.kind));
            permissions.map(|it| Span::from(it.keys())).collect()
        };
        let (read, write) = (keys(PermissionType::Read), keys(PermissionType::Write));
        Rights::new(Level::Write, read, write)
    }

    // --- logins ---

    /// Whether `token` has the form of a login token.
    pub fn is_login(token: &str) -> bool {
        token.starts_with(LOGIN)
    }

    /// Whether a login must first set [`AuthChange::Secret`].
    pub fn lacks_secret(&self) -> bool {
        self.secret.is_none()
    }

    /// The token for a user who has shown its password.
    pub fn login(&self, name: &str) -> Option<String> {
        let mut token = format!("{LOGIN}{}.", self.proof(name)?.to_hex());
        name.bytes()
            .try_for_each(|byte| write!(token, "{byte:02x}"))
            .ok()?;
        Some(token)
    }

    /// The name and the rights of the user who got `token`, if the token is still valid.
    pub fn logged_in(&self, token: &str) -> Option<(&Arc<str>, &Rights)> {
        let (proof, digits) = token.strip_prefix(LOGIN)?.split_once('.')?;
        let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
        let name: Option<Vec<u8>> = (0..digits.len()).step_by(2).map(byte).collect();
        let name = String::from_utf8(name?).ok()?;
        // Hashes are compared in constant time.
        (blake3::Hash::from_hex(proof).ok()? == self.proof(&name)?).then_some(())?;
        self.rights_of(&name)
    }

    fn proof(&self, name: &str) -> Option<blake3::Hash> {
        let (secret, account) = (self.secret.as_ref()?, self.users.get(name)?);
        Some(*account.proof.get_or_init(|| {
            let proven = User::new(name.into(), Some(account.user.hash.clone()));
            blake3::keyed_hash(secret, &proven.encode_to_vec())
        }))
    }

    /// The same users without the secret of their tokens. Whoever reads the secret can make tokens.
    #[must_use]
    pub fn without_secret(&self) -> Self {
        let mut auth = self.clone();
        auth.set_secret(None);
        auth
    }

    // --- changes ---

    /// The users and roles after a change.
    ///
    /// # Errors
    /// Why the change is refused.
    pub fn changed(&self, change: &AuthChange) -> Result<Self, AuthError> {
        let mut next = self.clone();
        if next.change(change)? {
            next.changes = next.changes.saturating_add(1);
        }
        match next.bytes > AUTH_BYTES_MAX.max(self.bytes) {
            true => Err(AuthError::TooLarge),
            false => Ok(next),
        }
    }

    /// Whether the work for a change can grow with the number of users.
    pub(crate) fn is_sweeping(&self, change: &AuthChange) -> bool {
        match change {
            AuthChange::Enable(_) | AuthChange::Secret(_) => true,
            AuthChange::AddRole(role)
            | AuthChange::DeleteRole(role)
            | AuthChange::GrantPermission(Grant { role, .. })
            | AuthChange::RevokePermission(Grant { role, .. }) => self.members.get(role).is_some(),
            _ => false,
        }
    }

    /// Returns whether the change counts in the revision.
    fn change(&mut self, change: &AuthChange) -> Result<bool, AuthError> {
        match change {
            AuthChange::Enable(is_wanted) => return self.enable(*is_wanted),
            AuthChange::Secret(secret) => {
                if self.is_enabled && self.lacks_secret() {
                    self.set_secret(secret[..].try_into().ok());
                }
                return Ok(false);
            }
            AuthChange::AddUser(user) => {
                check_name(&user.name, AuthError::NoUser)?;
                refuse_if(self.user(&user.name).is_ok(), AuthError::UserExists)?;
                let hash = (!user.has_no_password()).then(|| user.hash.clone());
                self.put_user(User::new(user.name.clone(), hash));
            }
            AuthChange::DeleteUser(name) => {
                self.spare_root(name == ROOT)?;
                self.user(name)?;
                self.remove_user(name);
            }
            AuthChange::SetPassword(new) => {
                let mut user = self.user(&new.name)?.clone();
                if !user.has_no_password() {
                    user.hash.clone_from(&new.hash);
                }
                self.put_user(user);
            }
            AuthChange::GrantRole(membership) => return self.grant_role(membership),
            AuthChange::RevokeRole(Membership { user, role }) => {
                self.spare_root(user == ROOT && role == ROOT)?;
                let mut user = self.user(user)?.clone();
                refuse_if(!user.roles.contains(role), AuthError::RoleNotGranted)?;
                user.roles.retain(|own| own != role);
                self.put_user(user);
            }
            AuthChange::AddRole(name) => {
                check_name(name, AuthError::NoRole)?;
                refuse_if(self.role(name).is_ok(), AuthError::RoleExists)?;
                self.put_role(Role {
                    name: name.clone(),
                    permissions: Vec::new(),
                });
            }
            AuthChange::DeleteRole(name) => {
                self.spare_root(name == ROOT)?;
                self.bytes -= self.role(name)?.encoded_len();
                self.roles.remove(name);
                for mut user in self.users_with(name) {
                    user.roles.retain(|own| own != name);
                    self.put_user(user);
                }
            }
            AuthChange::GrantPermission(grant) => self.grant_permission(grant)?,
            AuthChange::RevokePermission(Grant { role, permission }) => {
                let mut role = self.role(role)?.clone();
                let is_it = |own: &Permission| permission.iter().any(|it| is_same_range(it, own));
                let is_granted = role.permissions.iter().any(is_it);
                refuse_if(!is_granted, AuthError::PermissionNotGranted)?;
                role.permissions.retain(|own| !is_it(own));
                self.put_role(role);
            }
        }
        Ok(true)
    }

    fn enable(&mut self, is_wanted: bool) -> Result<bool, AuthError> {
        if is_wanted {
            let root = self.user(ROOT).map_err(|_| AuthError::NoRoot)?;
            let is_admin = root.roles.iter().any(|role| role == ROOT);
            refuse_if(!is_admin, AuthError::RootLacksRole)?;
        } else {
            self.set_secret(None);
        }
        Ok(std::mem::replace(&mut self.is_enabled, is_wanted) && !is_wanted)
    }

    fn grant_role(&mut self, Membership { user, role }: &Membership) -> Result<bool, AuthError> {
        let mut user = self.user(user)?.clone();
        if role != ROOT {
            self.role(role)?;
        }
        let Err(place) = user.roles.binary_search(role) else {
            return Ok(false);
        };
        refuse_if(user.roles.len() >= ROLES_PER_USER_MAX, AuthError::TooLarge)?;
        user.roles.insert(place, role.clone());
        self.put_user(user);
        Ok(true)
    }

    fn grant_permission(&mut self, Grant { role, permission }: &Grant) -> Result<(), AuthError> {
        let new = permission.as_ref().ok_or(AuthError::NoPermission)?;
        let is_empty = matches!(new.keys(), Keys::Between(first, end) if first >= end);
        refuse_if(is_empty || new.key.is_empty(), AuthError::Invalid)?;
        let mut role = self.role(role)?.clone();
        let all = &mut role.permissions;
        match all.iter_mut().find(|own| is_same_range(own, new)) {
            Some(own) => own.kind = new.kind,
            None => all.insert(all.partition_point(|own| own.key <= new.key), new.clone()),
        }
        self.put_role(role);
        Ok(())
    }

    /// While users are enabled, `root` stays an administrator.
    fn spare_root(&self, is_about_root: bool) -> Result<(), AuthError> {
        refuse_if(self.is_enabled && is_about_root, AuthError::Invalid)
    }

    fn set_secret(&mut self, secret: Option<[u8; 32]>) {
        self.secret = secret;
        for user in Vec::from_iter(self.users().cloned()) {
            self.renew_account(user);
        }
    }

    fn users_with(&self, role: &str) -> Vec<User> {
        let names = self.members.get(role).into_iter().flat_map(Table::names);
        names.filter_map(|it| self.user(it).ok()).cloned().collect()
    }

    fn put_user(&mut self, user: User) {
        self.remove_user(&user.name);
        self.bytes += user.encoded_len();
        let name: Arc<str> = (*user.name).into();
        for role in &user.roles {
            let mut members = self.members.remove(role).unwrap_or_default();
            members.insert(name.clone(), ());
            self.members.insert((**role).into(), members);
        }
        self.renew_account(user);
    }

    fn remove_user(&mut self, name: &str) {
        let Some(old) = self.users.remove(name) else {
            return;
        };
        self.bytes -= old.user.encoded_len();
        for role in &old.user.roles {
            let mut members = self.members.remove(role).unwrap_or_default();
            members.remove(name);
            if !members.is_empty() {
                self.members.insert((**role).into(), members);
            }
        }
    }

    /// Forgets the rights and the proof that were worked out for this user.
    fn renew_account(&mut self, user: User) {
        self.users.insert((*user.name).into(), Account::of(user));
    }

    fn put_role(&mut self, role: Role) {
        for user in self.users_with(&role.name) {
            self.renew_account(user);
        }
        self.bytes += role.encoded_len();
        if let Some(old) = self.roles.insert((*role.name).into(), role.into()) {
            self.bytes -= old.encoded_len();
        }
    }

    // --- snapshots ---

    /// `None` if there is nothing to store, so that older releases can read the snapshot.
    pub(crate) fn stored(&self) -> Option<Stored> {
        self.is_used().then(|| Stored {
            is_enabled: self.is_enabled,
            changes: self.changes,
            secret: self.secret.map_or_else(Vec::new, Vec::from),
            users: self.users().cloned().collect(),
            roles: self.roles().cloned().collect(),
        })
    }

    pub(crate) fn restored(stored: Stored) -> Self {
        Self {
            changes: stored.changes,
            secret: stored.secret.try_into().ok(),
            ..Self::of(stored.is_enabled, 0, stored.users, stored.roles)
        }
    }
}

impl Account {
    fn of(user: User) -> Arc<Self> {
        Arc::new(Self {
            user,
            rights: OnceLock::new(),
            proof: OnceLock::new(),
        })
    }
}

/// Shows neither the secret nor a hash.
impl fmt::Debug for Auth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Auth")
            .field("is_enabled", &self.is_enabled)
            .field("revision", &self.revision())
            .finish_non_exhaustive()
    }
}

fn is_same_range(one: &Permission, other: &Permission) -> bool {
    one.key == other.key && one.range_end == other.range_end
}

fn check_name(name: &str, if_empty: AuthError) -> Result<(), AuthError> {
    refuse_if(name.is_empty(), if_empty)?;
    refuse_if(name.len() > NAME_BYTES_MAX, AuthError::TooLarge)
}

fn refuse_if(is_wrong: bool, error: AuthError) -> Result<(), AuthError> {
    if is_wrong { Err(error) } else { Ok(()) }
}
