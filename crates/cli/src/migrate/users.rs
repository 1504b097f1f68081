//! Users: copies the users and roles of the source, with their passwords.
//!
//! Etcd's API does not show the hashes of passwords, so they are read from a snapshot. It does
//! accept a hash in place of a new password, and so does dui.

use std::collections::BTreeSet;
use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_client::Error;
use dui_etcd::SnapshotFile;
use dui_node::kv::{Auth, Permission, PermissionType, Role, User};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::gateway::Gateway;
use super::wire::encoded;
use crate::bar::Bar;
use crate::failure::Failure;

/// The gRPC code `FAILED_PRECONDITION`.
const REFUSED: i32 = 9;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Listed {
    users: Vec<String>,
    roles: Vec<String>,
    enabled: bool,
    perm: Vec<Granted>,
}

/// A permission in the JSON of etcd's gateway.
#[derive(Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
struct Granted {
    #[serde(rename = "permType")]
    kind: Kind,
    key: String,
    range_end: String,
}

#[derive(Default, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
enum Kind {
    #[default]
    Read,
    Write,
    ReadWrite,
    /// A store keeps any number as a kind, but such a permission allows nothing.
    #[serde(untagged)]
    Unknown(i32),
}

impl Granted {
    fn of(permission: &Permission) -> Self {
        let kind = match PermissionType::try_from(permission.kind) {
            Ok(PermissionType::Read) => Kind::Read,
            Ok(PermissionType::Write) => Kind::Write,
            Ok(PermissionType::ReadWrite) => Kind::ReadWrite,
            Err(_) => Kind::Unknown(permission.kind),
        };
        Self {
            kind,
            key: encoded(&permission.key),
            range_end: encoded(&permission.range_end),
        }
    }

    fn range(&self) -> (&str, &str) {
        (&self.key, &self.range_end)
    }
}

#[derive(Deserialize)]
struct Streamed {
    result: Option<Piece>,
}

#[derive(Deserialize)]
struct Piece {
    #[serde(default)]
    blob: String,
}

/// The users and roles of a store. `None` if it has none.
pub(super) async fn read(from: &Gateway) -> Result<Option<Auth>, Failure> {
    let users: Listed = from.ask("auth/user/list", &json!({})).await?;
    let roles: Listed = from.ask("auth/role/list", &json!({})).await?;
    if users.users.is_empty() && roles.roles.is_empty() {
        return Ok(None);
    }
    let unusable = |why: &dyn std::fmt::Display| Failure::failed(format!("its snapshot: {why}"));
    let mut file = tempfile::tempfile().map_err(|error| unusable(&error))?;
    let mut pieces = from.stream("maintenance/snapshot", &json!({})).await?;
    let (mut bar, mut bytes) = (Bar::new(), 0);
    while let Some(Streamed { result }) = pieces.next().await? {
        let blob = result
            .ok_or_else(|| unusable(&"the transfer has failed"))?
            .blob;
        let blob = STANDARD.decode(blob).map_err(|error| unusable(&error))?;
        file.write_all(&blob).map_err(|error| unusable(&error))?;
        bytes += blob.len();
        bar.show(
            "users",
            0.0,
            format_args!("{} MiB of a snapshot", bytes >> 20),
        );
    }
    bar.clear();
    let auth = SnapshotFile(file).read_auth();
    Ok(Some(auth.map_err(|error| unusable(&error))?))
}

/// Makes each of these users and roles the same at the destination. Others stay as they are.
pub(super) async fn write(auth: &Auth, to: &Gateway) -> Result<(), Failure> {
    // A new user needs a password until it gets its hash. Nobody may know that one.
    let mut unknown = [0; 32];
    getrandom::fill(&mut unknown)
        .map_err(|why| Failure::failed(format!("no randomness: {why}")))?;
    let password = encoded(unknown);
    for role in auth.roles() {
        write_role(role, to).await?;
    }
    for user in auth.users() {
        write_user(user, &password, to).await?;
    }
    Ok(())
}

/// Whether the store refuses clients without a token.
pub(super) async fn is_closed(store: &Gateway) -> bool {
    let status = store.ask::<Listed>("auth/status", &json!({})).await;
    status.is_ok_and(|status| status.enabled)
}

pub(super) async fn enable(to: &Gateway) -> Result<(), Error> {
    match tell(to, "auth/enable", json!({})).await {
        // The store demands a login, so an earlier attempt has worked, and its answer was lost.
        Err(Error::Etcd { why, .. }) if why.ends_with("user name is empty") => Ok(()),
        told => told,
    }
}

async fn write_role(role: &Role, to: &Gateway) -> Result<(), Error> {
    let name = &role.name;
    add(to, "auth/role/add", json!({"name": name})).await?;
    let had: Listed = to.ask("auth/role/get", &json!({"role": name})).await?;
    let wanted: Vec<Granted> = role.permissions.iter().map(Granted::of).collect();
    // Etcd may add a permission beside one for the same range, so a grant cannot take a right away.
    let unwanted = had.perm.iter().filter(|it| !wanted.contains(it));
    let revoked: BTreeSet<_> = unwanted.map(Granted::range).collect();
    for (key, range_end) in &revoked {
        let request = json!({"role": name, "key": key, "range_end": range_end});
        revoke(to, "auth/role/revoke", request).await?;
    }
    for perm in &wanted {
        if !had.perm.contains(perm) || revoked.contains(&perm.range()) {
            tell(to, "auth/role/grant", json!({"name": name, "perm": perm})).await?;
        }
    }
    Ok(())
}

async fn write_user(user: &User, password: &str, to: &Gateway) -> Result<(), Error> {
    let (name, options) = (&user.name, json!({"no_password": user.has_no_password()}));
    let request = json!({"name": name, "password": password, "options": options});
    add(to, "auth/user/add", request).await?;
    let had: Listed = to.ask("auth/user/get", &json!({"name": name})).await?;
    for role in &user.roles {
        tell(to, "auth/user/grant", json!({"user": name, "role": role})).await?;
    }
    for role in had.roles.iter().filter(|role| !user.roles.contains(role)) {
        revoke(to, "auth/user/revoke", json!({"name": name, "role": role})).await?;
    }
    let request = json!({"name": name, "hashedPassword": encoded(&user.hash)});
    tell(to, "auth/user/changepw", request).await
}

/// Adds a user or a role, unless it exists.
async fn add(to: &Gateway, method: &str, request: Value) -> Result<(), Error> {
    unless_done(tell(to, method, request).await, "already exists")
}

/// Takes a permission or a role away, unless it is gone. It is gone if the answer to an earlier
/// attempt was lost. Etcd 3.6 also lists a permission for the role `root` that it does not store.
async fn revoke(to: &Gateway, method: &str, request: Value) -> Result<(), Error> {
    unless_done(tell(to, method, request).await, "is not granted")
}

/// Ignores a refusal with these words, which say that there is nothing to do.
fn unless_done(told: Result<(), Error>, words: &str) -> Result<(), Error> {
    match told {
        Err(Error::Etcd { code, why, .. }) if code == REFUSED && why.contains(words) => Ok(()),
        told => told,
    }
}

async fn tell(to: &Gateway, method: &str, request: Value) -> Result<(), Error> {
    to.ask::<IgnoredAny>(method, &request).await.map(drop)
}
