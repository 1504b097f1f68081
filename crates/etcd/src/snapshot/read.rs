//! Read: the entries, leases and users in a snapshot of etcd 3.4 or 3.5, or in its file `member/snap/db`.
//!
//! The bucket `key` has all versions in the order of their revisions. Only the last version of each
//! key is kept, because a restore compacts the past anyway.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Seek, SeekFrom};

use dui_kv::{
    ADOPTED_REVISION_MAX, AUTH_BYTES_MAX, AdoptedLease, Auth, Entry, Keys, Permission,
    PermissionType, Role, Store, User,
};
use prost::Message;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};

use super::pages::BadSnapshot::{self, Damaged};
use super::pages::{Database, META_BYTES, is_snapshot};

/// The pages fill a multiple of this many bytes. What follows them is the hash.
const SECTOR_BYTES: u64 = 512;
/// The buckets that matter.
const BUCKETS: [&[u8]; 6] = [
    b"auth",
    b"authRoles",
    b"authUsers",
    b"key",
    b"lease",
    b"meta",
];

/// A file that `etcdctl snapshot save` has written.
#[derive(Debug)]
pub struct SnapshotFile<F>(pub F);

/// What a snapshot holds.
#[derive(Debug)]
#[non_exhaustive]
pub struct SnapshotContent {
    /// The newest version of each key, the leases, and the users and roles.
    pub store: Store,
    /// Whether the file ends with a hash. A copy of `member/snap/db` has none.
    pub has_hash: bool,
    /// Whether etcd has demanded logins.
    pub has_auth: bool,
    /// The keys whose lease is missing from the file. In `store` they have none, and never expire.
    #[doc(hidden)]
    pub orphans: Vec<Vec<u8>>,
}

#[derive(Default)]
struct Found {
    entries: BTreeMap<Vec<u8>, Entry>,
    leases: Vec<AdoptedLease>,
    revision: i64,
    /// The key of the latest version in the bucket `key`.
    last: Vec<u8>,
    has_auth: bool,
    auth_revision: u64,
    users: Vec<User>,
    roles: Vec<Role>,
}

impl<F: Read + Seek> SnapshotFile<F> {
    /// Reads the file. `progress` gets the fraction that is done, from 0 to 1.
    ///
    /// # Errors
    /// [`BadSnapshot`]. A foreign file is refused from its first bytes.
    pub fn read(self, progress: impl FnMut(f64)) -> Result<SnapshotContent, BadSnapshot> {
        self.read_some(|_| true, progress)
    }

    /// Reads only the users and roles. It needs no memory for the entries.
    ///
    /// # Errors
    /// [`BadSnapshot`].
    pub fn read_auth(self) -> Result<Auth, BadSnapshot> {
        let content = self.read_some(|bucket| bucket.starts_with(b"auth"), |_| {})?;
        Ok(Auth::clone(content.store.auth()))
    }

    fn read_some(
        self,
        is_wanted: fn(&[u8]) -> bool,
        mut progress: impl FnMut(f64),
    ) -> Result<SnapshotContent, BadSnapshot> {
        let Self(mut file) = self;
        let mut beginning = Vec::new();
        file.rewind()?;
        (file.by_ref().take(META_BYTES as u64)).read_to_end(&mut beginning)?;
        if !is_snapshot(&beginning) {
            return Err(BadSnapshot::Foreign);
        }
        let length = file.seek(SeekFrom::End(0))?;
        let hash_bytes = length % SECTOR_BYTES;
        let mut database = Database::open(&mut file, length - hash_bytes)?;
        let (mut found, mut buckets) = (Found::default(), BTreeMap::new());
        database.buckets(&mut |name, value, is_bucket| {
            let is_known = is_bucket && BUCKETS.contains(&name);
            if is_known && buckets.insert(name.to_vec(), value.to_vec()).is_some() {
                return Err(Damaged("two buckets have the same name"));
            }
            Ok(())
        })?;
        if !buckets.contains_key(&b"key"[..]) {
            // Other programs use bbolt too.
            return Err(BadSnapshot::Foreign);
        }
        let (all, mut done) = (database.length() as f64, 0);
        for (name, bucket) in buckets.into_iter().filter(|(name, _)| is_wanted(name)) {
            database.items(&bucket, &mut |key, value, _| {
                done += key.len() + value.len();
                progress(done as f64 / all / 2.0);
                found.add(&name, key, value)
            })?;
        }
        match hash_bytes as usize {
            0 => {}
            SHA256_OUTPUT_LEN => check_hash(&mut file, length - hash_bytes, progress)?,
            _ => return Err(Damaged("it ends in the middle of a page")),
        }
        let orphans = found.detach_orphans();
        let store = Store::of(found.revision, found.entries, &found.leases);
        let store = store.map_err(|_| Damaged("an entry or a lease has impossible numbers"))?;
        let auth = Auth::of(
            found.has_auth,
            found.auth_revision,
            found.users,
            found.roles,
        );
        if auth.bytes() > AUTH_BYTES_MAX {
            return Err(Damaged("its users and roles have more than 4 MiB"));
        }
        Ok(SnapshotContent {
            store: store.with_auth(auth),
            has_hash: hash_bytes > 0,
            has_auth: found.has_auth,
            orphans,
        })
    }
}

impl Found {
    fn add(&mut self, bucket: &[u8], key: &[u8], value: &[u8]) -> Result<(), BadSnapshot> {
        match (bucket, key) {
            (b"key", _) => self.add_version(key, value)?,
            (b"lease", _) => {
                let lease = AdoptedLease::decode(value).ok();
                let lease = lease.filter(|it| key == it.id.to_be_bytes());
                self.leases
                    .push(lease.ok_or(Damaged("a lease is not readable"))?);
            }
            // A compaction can remove the deletion that had the newest revision.
            (b"meta", b"finishedCompactRev" | b"scheduledCompactRev") => {
                self.revision = self.revision.max(revision_in(value)?);
            }
            (b"auth", b"authEnabled") => self.has_auth = value == [1],
            (b"auth", b"authRevision") => {
                self.auth_revision = value.try_into().map_or(0, u64::from_be_bytes);
            }
            (b"authUsers", _) => {
                let user = User::decode(value).ok().filter(|it| is_name(&it.name, key));
                self.users
                    .push(user.ok_or(Damaged("a user is not readable"))?);
            }
            (b"authRoles", _) => {
                let role = Role::decode(value).ok().filter(|it| is_name(&it.name, key));
                let mut role = role.ok_or(Damaged("a role is not readable"))?;
                role.permissions = effective(&role.permissions);
                self.roles.push(role);
            }
            _ => {}
        }
        Ok(())
    }

    /// Etcd keeps a key whose lease is missing. So do we, but a store needs each lease to exist.
    /// Returns these keys.
    fn detach_orphans(&mut self) -> Vec<Vec<u8>> {
        let ids: BTreeSet<i64> = self.leases.iter().map(|lease| lease.id).collect();
        let mut orphans = Vec::new();
        for (key, entry) in &mut self.entries {
            if entry.lease != 0 && !ids.contains(&entry.lease) {
                entry.lease = 0;
                orphans.push(key.clone());
            }
        }
        orphans
    }

    /// `place` is the revision, `_`, the number within the revision, and `t` for a deletion.
    fn add_version(&mut self, place: &[u8], value: &[u8]) -> Result<(), BadSnapshot> {
        if *place <= *self.last {
            return Err(Damaged("its revisions are out of order"));
        }
        place.clone_into(&mut self.last);
        self.revision = self.revision.max(revision_in(place)?);
        let mut entry = Entry::decode(value).map_err(|_| Damaged("an entry is not readable"))?;
        let key = std::mem::take(&mut entry.key);
        match place.get(17..) {
            Some(b"t") => self.entries.remove(&key),
            // `etcdutl snapshot restore --bump-revision` writes such a record.
            _ if key.is_empty() => None,
            _ => self.entries.insert(key, entry),
        };
        Ok(())
    }
}

/// Etcd stores each user and role under its name, which is never empty.
fn is_name(name: &str, key: &[u8]) -> bool {
    !name.is_empty() && name.as_bytes() == key
}

/// What these permissions allow in etcd, with one permission for each range.
///
/// Etcd can have a range twice, and then allows what either of them does.
fn effective(stored: &[Permission]) -> Vec<Permission> {
    let (mut merged, mut places) = (Vec::<Permission>::new(), BTreeMap::new());
    for permission in stored.iter().filter(|it| has_effect(it)) {
        let range = (&permission.key, &permission.range_end);
        let place = *places.entry(range).or_insert(merged.len());
        match merged.get_mut(place) {
            None => merged.push(permission.clone()),
            Some(first) if first.kind == permission.kind => {}
            Some(first) => first.set_kind(PermissionType::ReadWrite),
        }
    }
    merged
}

/// Older versions of etcd store any range. An empty key allows nothing there, whatever the end is.
fn has_effect(permission: &Permission) -> bool {
    let keys = Keys::new(&permission.key, &permission.range_end);
    let is_void = matches!(keys, Keys::Between(first, end) if first >= end);
    !is_void && !permission.key.is_empty() && PermissionType::is_valid(permission.kind)
}

fn revision_in(place: &[u8]) -> Result<i64, BadSnapshot> {
    let revision = place.first_chunk().map(|it| i64::from_be_bytes(*it));
    let revision = revision.filter(|it| (0..=ADOPTED_REVISION_MAX).contains(it));
    revision.ok_or(Damaged("a revision is not readable"))
}

/// Compares the first `length` bytes of the file with the hash behind them.
fn check_hash(
    file: &mut (impl Read + Seek),
    length: u64,
    mut progress: impl FnMut(f64),
) -> Result<(), BadSnapshot> {
    let (mut hash, mut buffer, mut done) = (Context::new(&SHA256), vec![0; 256 << 10], 0);
    file.rewind()?;
    while done < length {
        let bytes = (length - done).min(buffer.len() as u64);
        let piece = &mut buffer[..bytes as usize];
        file.read_exact(piece)?;
        hash.update(piece);
        done += bytes;
        progress(0.5 + done as f64 / length as f64 / 2.0);
    }
    let mut stated = [0; SHA256_OUTPUT_LEN];
    file.read_exact(&mut stated)?;
    match hash.finish().as_ref() == stated {
        true => Ok(()),
        false => Err(Damaged("its hash is wrong")),
    }
}
