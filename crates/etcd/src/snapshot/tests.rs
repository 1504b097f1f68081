//! Tests of snapshots. They read a file in the same way as etcd's library.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::io::Cursor;

use dui_kv::etcd_file::bolt::{self, PAGE_BYTES, Pages, Tree};
use dui_kv::etcd_file::{File, NAMES};
use dui_kv::{
    Auth, Change, Command, CompactionRequest, DeleteRangeRequest, Entry, Header, Keys,
    LeaseGrantRequest, Permission, PermissionType, PutRequest, Role, Store, User,
};
use prost::Message;
use ring::digest::digest;

use super::*;

/// A file, and the ids of the pages that were read.
struct Reader<'a> {
    file: &'a [u8],
    read: BTreeSet<u64>,
}

/// A key, its value, and the kind of this value.
type Item = (Vec<u8>, Vec<u8>, u32);

fn number(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().unwrap())
}

fn numbers(bytes: &[u8], at: usize) -> [usize; 4] {
    let number = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap());
    [0, 4, 8, 12].map(|offset| number(at + offset) as usize)
}

impl<'a> Reader<'a> {
    /// Reads the head of the file. Returns the reader and the id of the root page.
    fn new(file: &'a [u8]) -> (Self, u64) {
        assert_eq!(numbers(file, 16), [0xed0c_daed, 2, PAGE_BYTES, 0]);
        let (root, free, pages) = (number(file, 32), number(file, 48), number(file, 56));
        assert_eq!(pages * PAGE_BYTES as u64, file.len() as u64);
        let mut reader = Self {
            file,
            read: BTreeSet::new(),
        };
        for (page, kind) in [(0, 4), (1, 4), (free, 16)] {
            assert_eq!(reader.page(page).0, (kind, 0));
        }
        assert_eq!(number(file, PAGE_BYTES + 64), 1, "the newer version");
        (reader, root)
    }

    /// Returns the kind of a page, the number of its items, and its bytes.
    fn page(&mut self, page: u64) -> ((usize, usize), &'a [u8]) {
        let bytes = &self.file[page as usize * PAGE_BYTES..];
        let [id, _, kind_and_items, more] = numbers(bytes, 0);
        assert_eq!(id as u64, page);
        for page in page..=page + more as u64 {
            assert!(self.read.insert(page), "page {page} is used twice");
        }
        let kind = (kind_and_items & 0xffff, kind_and_items >> 16);
        (kind, &bytes[..(more + 1) * PAGE_BYTES])
    }

    /// Reads a tree, and adds its items to `found`, sorted by key.
    fn tree(&mut self, page: u64, is_root: bool, found: &mut Vec<Item>) {
        let ((kind, items), bytes) = self.page(page);
        assert!(kind == 2 || kind == 1 && items > 1, "{items} in {kind}");
        assert!(is_root || items > 0);
        for header in (1..=items).map(|item| item * 16) {
            let fields = numbers(bytes, header);
            let text = |at: usize, length: usize| bytes[header + at..][..length].to_vec();
            if kind == 2 {
                let [kind, at, key, value] = fields;
                found.push((text(at, key), text(at + key, value), kind as u32));
            } else {
                let [at, key, ..] = fields;
                let first = found.len();
                self.tree(number(bytes, header + 8), false, found);
                assert_eq!(found[first].0, text(at, key));
            }
        }
    }
}

/// All buckets of a file, with their items.
fn buckets(file: &[u8]) -> Vec<(String, Vec<Item>)> {
    let (mut reader, root) = Reader::new(file);
    let mut all = Vec::new();
    reader.tree(root, true, &mut all);
    let buckets = all.into_iter().map(|(name, value, kind)| {
        assert_eq!(kind, 1);
        let mut items = Vec::new();
        reader.tree(number(&value, 0), true, &mut items);
        assert!(items.is_sorted());
        (String::from_utf8(name).unwrap(), items)
    });
    let buckets = buckets.collect();
    assert_eq!(reader.read.len(), file.len() / PAGE_BYTES, "all are used");
    buckets
}

/// A store with small and large values, deletions, leases and a compaction.
fn store() -> Store {
    let mut store = Store::default();
    let mut apply = |change| {
        let change = Some(change);
        store.apply(&Command { now_ms: 1, change }).unwrap();
    };
    for id in [7, -7, 300] {
        apply(Change::Grant(LeaseGrantRequest { id, ttl: 60 }));
    }
    for count in 0..4_000_usize {
        let key = (count % 3_000).to_string().into_bytes();
        let length = if count % 1_000 == 0 {
            9_000
        } else {
            count % 50
        };
        apply(Change::Put(PutRequest {
            key: key.clone(),
            value: vec![1; length],
            lease: if count % 100 == 0 { 7 } else { 0 },
            ..PutRequest::default()
        }));
        if count % 70 == 0 {
            apply(Change::Delete(DeleteRangeRequest {
                key,
                ..DeleteRangeRequest::default()
            }));
        }
    }
    apply(Change::Compact(CompactionRequest {
        revision: 2_000,
        physical: false,
    }));
    apply(Change::Sweep(u64::MAX));
    store
}

#[tokio::test]
async fn a_snapshot_has_all_versions_leases_and_the_compaction() {
    let store = store();
    let header = Header {
        revision: store.revision(),
        ..Header::default()
    };
    let mut file = Vec::new();
    let mut remaining = Vec::new();
    let parts = SnapshotResponse::parts(File::new(&store), header);
    let mut responses = responses(stream::iter(parts).map(Ok).boxed());
    while let Some(response) = responses.try_next().await.unwrap() {
        let response = SnapshotResponse::decode(response).unwrap();
        assert_eq!(response.header, Some(header));
        assert!(response.blob.len() <= 32 * 1_024);
        file.extend(response.blob);
        remaining.push((file.len() as u64, response.remaining_bytes));
    }
    let (file, hash) = file.split_at(file.len() - 32);
    assert_eq!(hash, digest(&SHA256, file).as_ref());
    remaining.pop();
    let length = file.len() as u64;
    assert!(remaining.iter().all(|(sent, left)| sent + left == length));

    let buckets = buckets(file);
    assert!(buckets.iter().map(|(name, _)| name).eq(&NAMES));
    let items = |name: &str| {
        let bucket = buckets.iter().find(|(bucket, _)| bucket == name);
        let items = bucket.unwrap().1.iter();
        items.map(|(key, value, _)| (key.clone(), value.clone()))
    };
    let versions = store.versions();
    let versions = versions.iter_from(0).map(|version| version.as_stored());
    assert!(items("key").eq(versions.map(|(key, value)| (key, value.into_owned()))));
    let leases: Vec<_> = items("lease").collect();
    assert_eq!(leases.len(), 3);
    assert_eq!(
        leases[0],
        (vec![0, 0, 0, 0, 0, 0, 0, 7], vec![8, 7, 16, 60])
    );
    let revision = [0, 0, 0, 0, 0, 0, 7, 208, b'_', 0, 0, 0, 0, 0, 0, 0, 0];
    for key in ["finishedCompactRev", "scheduledCompactRev"] {
        assert!(items("meta").any(|item| item == (key.into(), revision.into())));
    }
}

/// A leaf has room for 123 items, and a branch has room for 123 children. The tested sizes
/// lie at the boundaries where the tree needs another node or another level.
#[test]
fn trees_of_any_size_can_be_read() {
    for count in [0, 1, 123, 124, 15_129, 15_130, 15_252, 15_253] {
        let mut pages = Pages::behind_head();
        let mut tree = Tree::default();
        for key in 0..count {
            tree.add(format!("{key:017}").as_bytes(), b"", &mut pages);
        }
        let root = tree.finish(&mut pages);
        let mut file = bolt::head(root, pages.count());
        file.extend(pages.take());
        let (mut reader, root) = Reader::new(&file);
        let mut items = Vec::new();
        reader.tree(root, true, &mut items);
        let keys = items.iter().map(|(key, _, _)| key.clone());
        assert!(keys.eq((0..count).map(|key| format!("{key:017}").into_bytes())));
    }
}

/// The file that `etcdctl snapshot save` gets, without its hash.
fn pages_of(store: &Store) -> Vec<u8> {
    File::new(store).flatten().collect()
}

fn read(file: &[u8]) -> Result<SnapshotContent, BadSnapshot> {
    SnapshotFile(Cursor::new(file)).read(drop)
}

#[test]
fn a_snapshot_is_read_back_with_revisions_versions_and_leases() {
    let (store, newest) = (store(), |store: &Store| -> Vec<Entry> {
        let all = store.newest(Keys::ALL);
        all.map(|it| it.fields().into()).collect()
    });
    let pages = pages_of(&store);
    let file = [&pages, digest(&SHA256, &pages).as_ref()].concat();
    let content = read(&file).unwrap();
    assert_eq!(newest(&content.store), newest(&store));
    assert_eq!(content.store.revision(), store.revision());
    assert_eq!(content.store.lease(-7, 0).unwrap().ttl, 60);
    assert!(content.store.lease_keys(7).eq(store.lease_keys(7)));
    assert!(content.has_hash && !read(&pages).unwrap().has_hash);

    let why = |file: &[u8]| read(file).unwrap_err().to_string();
    assert!(why(&file[..file.len() / 2]).contains("bytes instead of"));
    assert!(why(&file[..file.len() - 1]).contains("middle of a page"));
    assert!(why(b"SQLite format 3").contains("no snapshot of etcd"));
    let mut flipped = file.clone();
    let value = file.windows(9).position(|it| it == [1; 9]).unwrap();
    flipped[value + 4] ^= 1;
    assert!(why(&flipped).contains("hash is wrong"));
}

#[test]
fn the_revision_of_a_store_without_keys_is_that_of_its_compaction() {
    let store = Store::default().continued_at(5_000);
    assert_eq!(read(&pages_of(&store)).unwrap().store.revision(), 5_000);
}

#[test]
fn a_user_or_role_must_have_the_name_under_which_it_is_stored() {
    let file = |user_name: &str, role_name: &str| {
        let (user, mut role) = (User::new(user_name.into(), None), Role::default());
        role.name = role_name.into();
        pages_of(&Store::default().with_auth(Auth::of(false, 3, vec![user], vec![role])))
    };
    let good = file("annette", "shopper");
    assert!(read(&good).unwrap().store.auth().user("annette").is_ok());
    let renamed = |name: &[u8]| {
        let mut bad = good.clone();
        bad[good.windows(7).rposition(|it| it == name).unwrap()] ^= 2;
        bad
    };
    for (bad, reason) in [
        (renamed(b"annette"), "a user is not readable"),
        (file("", "shopper"), "a user is not readable"),
        (renamed(b"shopper"), "a role is not readable"),
        (file("annette", ""), "a role is not readable"),
    ] {
        let why = read(&bad).unwrap_err().to_string();
        assert!(why.contains(reason), "{why}");
    }
}

#[test]
fn a_role_keeps_the_rights_that_it_had_in_etcd() {
    use PermissionType::{Read, ReadWrite, Write};
    let allow = |kind, key: &str, end: &str| Permission::new(kind, key.into(), end.into());
    let mut unknown = allow(Read, "c", "");
    unknown.kind = 3;
    let mut role = Role::default();
    role.name = "app".into();
    role.permissions = vec![
        allow(ReadWrite, "", "\0"),
        allow(Read, "", ""),
        allow(Read, "\0", "\0"),
        allow(Read, "a", ""),
        allow(Write, "a", "b"),
        allow(Read, "a", "b"),
        allow(Read, "a", ""),
        allow(Read, "c", ""),
        unknown,
        allow(Write, "d", "\0"),
        allow(Read, "y", "y"),
        allow(Read, "z", "y"),
    ];
    let file = pages_of(&Store::default().with_auth(Auth::of(false, 3, vec![], vec![role])));
    let auth = SnapshotFile(Cursor::new(file)).read_auth().unwrap();
    let expected = [
        allow(Read, "\0", "\0"),
        allow(Read, "a", ""),
        allow(ReadWrite, "a", "b"),
        allow(Read, "c", ""),
        allow(Write, "d", "\0"),
    ];
    assert_eq!(auth.role("app").unwrap().permissions, expected);
}

#[test]
fn a_lease_must_have_the_id_under_which_it_is_stored() {
    let good = pages_of(&store());
    let stored = [0, 0, 0, 0, 0, 0, 0, 7, 8, 7, 16, 60];
    let key = good.windows(12).position(|it| it == stored).unwrap();
    for id in [key + 7, key + 9] {
        let mut bad = good.clone();
        bad[id] ^= 1;
        let why = read(&bad).unwrap_err().to_string();
        assert!(why.contains("a lease is not readable"), "{why}");
    }
}

#[test]
fn a_bucket_cannot_replace_another() {
    let mut file = pages_of(&Store::default());
    let at = file.windows(9).position(|it| it == b"authRoles").unwrap();
    file[at..at + 9].copy_from_slice(b"authUsers");
    let why = read(&file).unwrap_err().to_string();
    assert!(why.contains("two buckets have the same name"), "{why}");
}

#[test]
fn a_key_whose_lease_is_missing_stays_without_a_lease() {
    let source = store();
    let entries = source.newest(Keys::ALL).map(|it| Entry::from(it.fields()));
    let entries = entries.map(|it| (it.key.clone(), it)).collect();
    let orphans = Store::of(source.revision(), entries, &[]).unwrap();
    assert!(orphans.lease_keys(7).next().is_some());
    let content = read(&pages_of(&orphans)).unwrap();
    assert_eq!(content.orphans.len(), orphans.lease_keys(7).count());
    assert!(read(&pages_of(&source)).unwrap().orphans.is_empty());
    let restored = content.store;
    assert_eq!(restored.lease_keys(7).count(), 0);
    let count = |store: &Store| store.newest(Keys::ALL).count();
    assert_eq!(count(&restored), count(&source));
}

#[test]
fn no_damage_to_the_header_of_a_page_or_item_upsets_the_reader() {
    let mut store = Store::default();
    for key in 1..4 {
        let (key, value) = (vec![key], vec![1; 3_000]);
        let change = Some(Change::Put(PutRequest {
            key,
            value,
            ..PutRequest::default()
        }));
        store.apply(&Command { now_ms: 1, change }).unwrap();
    }
    let (good, mut reasons) = (pages_of(&store), BTreeSet::new());
    let headers = (0..good.len()).filter(|at| at % PAGE_BYTES < 64);
    for (at, byte) in headers.flat_map(|at| [(at, 0xff), (at, good[at].wrapping_add(1))]) {
        let mut bad = good.clone();
        bad[at] = byte;
        reasons.extend(read(&bad).err().map(|it| it.to_string()));
    }
    for reason in [
        "used twice",
        "outside the file",
        "outside its place",
        "wrong header",
    ] {
        assert!(
            reasons.iter().any(|it| it.contains(reason)),
            "{reason}: {reasons:?}"
        );
    }
}
