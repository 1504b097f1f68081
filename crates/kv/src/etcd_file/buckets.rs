//! Buckets: the content of the database file. An etcd 3.5 server with the same entries
//! would have the same content in its file.
//!
//! The buckets for members and alarms are empty. Etcd fills these buckets itself when it
//! restores a cluster from the file.

use std::borrow::Cow;
use std::iter;
use std::sync::Arc;

use prost::Message;

use crate::{AllVersions, Auth, Record, Store};

/// The names of all buckets, sorted.
pub const NAMES: [&str; 10] = [
    "alarm",
    "auth",
    "authRoles",
    "authUsers",
    "cluster",
    "key",
    "lease",
    "members",
    "members_removed",
    "meta",
];

/// The items of all buckets.
#[derive(Debug)]
pub(super) struct Buckets {
    versions: AllVersions,
    leases: Vec<Lease>,
    compacted: i64,
    auth: Arc<Auth>,
}

/// Etcd's message `Lease`. After a restore, each lease is reset to its full time to live.
#[derive(Clone, PartialEq, Message)]
struct Lease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
}

/// A key and a value.
type Item<'a> = (Vec<u8>, Cow<'a, [u8]>);

impl Buckets {
    pub(super) fn new(store: &Store) -> Self {
        // Pass the time 0, at which no lease has expired. At a later time, `Store::lease`
        // would return `None` for an expired lease.
        let ttl = |id| store.lease(id, 0).map(|lease| lease.ttl);
        let leases = store.leases();
        let leases = leases.filter_map(|id| Some(Lease { id, ttl: ttl(id)? }));
        let mut leases: Vec<Lease> = leases.collect();
        leases.sort_unstable_by_key(|lease| lease.id as u64);
        Self {
            versions: store.versions(),
            leases,
            compacted: store.compacted(),
            auth: store.auth().clone(),
        }
    }

    /// The items of a bucket, sorted by key. Skips the first `skipped` items.
    pub(super) fn items(
        &self,
        bucket: &str,
        skipped: usize,
    ) -> Box<dyn Iterator<Item = Item<'_>> + '_> {
        match bucket {
            "key" => Box::new(self.versions.iter_from(skipped).map(Record::as_stored)),
            "lease" => Box::new(self.leases.iter().skip(skipped).map(Lease::as_stored)),
            "auth" => Box::new(self.auth().into_iter().skip(skipped)),
            "authRoles" => Box::new(
                self.auth
                    .roles()
                    .skip(skipped)
                    .map(|it| named(&it.name, it)),
            ),
            "authUsers" => Box::new(
                self.auth
                    .users()
                    .skip(skipped)
                    .map(|it| named(&it.name, it)),
            ),
            "meta" => Box::new(self.compaction().into_iter().skip(skipped)),
            _ => Box::new(iter::empty()),
        }
    }

    /// Whether users are enabled, and their revision. Empty if there have never been any.
    fn auth(&self) -> Vec<Item<'_>> {
        if !self.auth.is_used() {
            return Vec::new();
        }
        let (is_enabled, revision) = (self.auth.is_enabled(), self.auth.revision());
        vec![
            ("authEnabled".into(), vec![u8::from(is_enabled)].into()),
            (
                "authRevision".into(),
                revision.to_be_bytes().to_vec().into(),
            ),
        ]
    }

    /// The items that describe the last compaction. They belong to the bucket `meta`. Empty if
    /// nothing was compacted.
    fn compaction(&self) -> Vec<Item<'_>> {
        if self.compacted <= 0 {
            return Vec::new();
        }
        let revision = [&self.compacted.to_be_bytes()[..], b"_", &[0; 8]].concat();
        let item = |key: &str| -> Item<'_> { (key.into(), revision.clone().into()) };
        vec![item("finishedCompactRev"), item("scheduledCompactRev")]
    }
}

fn named<'a>(name: &str, message: &impl Message) -> Item<'a> {
    (name.into(), message.encode_to_vec().into())
}

impl Lease {
    fn as_stored(&self) -> Item<'_> {
        (self.id.to_be_bytes().into(), self.encode_to_vec().into())
    }
}
