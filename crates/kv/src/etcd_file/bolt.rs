//! Bolt: a sequential writer for bbolt, the format of etcd's database file.
//!
//! ```text
//!   page   0, 1    2            3 …
//!          head    free pages   the trees of the buckets · the tree of all buckets
//! ```
//!
//! A *bucket* is a named set of keys and values, stored as a B+ tree. The caller adds the items in
//! the order of their keys. So the writer fills one page after another, and writes each page only
//! once. A branch page comes after its children. The first page must contain the id of the root
//! page, but this id is known only at the end. So the caller writes the [`head`] last.
//!
//! Source: `page.go`, `node.go` and `db.go` of go.etcd.io/bbolt.

use std::mem;

pub const PAGE_BYTES: usize = 4_096;
/// The id of the page that contains the list of free pages. This list is empty.
const FREE_PAGES: u64 = 2;
pub const MAGIC: u32 = 0xed0c_daed;
pub const VERSION: u32 = 2;

/// Size of the header of a page. The header of each item has the same size.
pub const HEADER_BYTES: usize = 16;
/// The flag that marks an item whose value is a bucket.
pub const BUCKET: u64 = 1;

/// The kinds of pages.
pub const BRANCH: u16 = 1;
pub const LEAF: u16 = 2;
const HEAD: u16 = 4;
const FREE: u16 = 16;

/// Creates the first pages of the file: two meta pages and the list of free pages.
pub fn head(root: u64, all_pages: u64) -> Vec<u8> {
    let mut pages = Pages::default();
    // Write two meta pages with different version numbers. Bbolt keeps two meta pages, so
    // that one page is still valid if a crash damages the other page.
    for version in 0..2_u64 {
        let numbers = [MAGIC, VERSION, PAGE_BYTES as u32, 0];
        let mut head = numbers.map(u32::to_le_bytes).concat();
        for number in [root, 0, FREE_PAGES, all_pages, version] {
            head.extend(number.to_le_bytes());
        }
        head.extend(checksum(&head).to_le_bytes());
        pages.write(HEAD, 0, &head);
    }
    pages.write(FREE, 0, &[]);
    pages.take()
}

/// FNV-1a with 64 bits.
pub fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Writes pages.
#[derive(Debug, Default)]
pub struct Pages {
    /// The bytes that [`Self::take`] has not returned yet.
    bytes: Vec<u8>,
    /// The id of the next page.
    next: u64,
}

impl Pages {
    /// Creates a writer that starts at the first page after the [`head`].
    pub fn behind_head() -> Self {
        Self {
            bytes: Vec::new(),
            next: FREE_PAGES + 1,
        }
    }

    /// How many pages the file has so far, including the head.
    pub fn count(&self) -> u64 {
        self.next
    }

    /// The number of bytes that [`Self::take`] would return.
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub fn take(&mut self) -> Vec<u8> {
        mem::take(&mut self.bytes)
    }

    /// Writes a page, or several pages if the body is long. Returns the id of the first page.
    fn write(&mut self, kind: u16, items: usize, body: &[u8]) -> u64 {
        let number = self.next;
        let pages = (HEADER_BYTES + body.len()).div_ceil(PAGE_BYTES);
        let end = self.bytes.len() + pages * PAGE_BYTES;
        self.next += pages as u64;
        self.bytes.reserve(pages * PAGE_BYTES);
        self.bytes.extend(number.to_le_bytes());
        self.bytes.extend(kind.to_le_bytes());
        self.bytes.extend((items as u16).to_le_bytes());
        self.bytes.extend((pages as u32 - 1).to_le_bytes());
        self.bytes.extend(body);
        self.bytes.resize(end, 0);
        number
    }
}

/// A writer for one B+ tree. For each level of the tree, the vector holds the tree node that is not
/// written yet. The leaf level comes first.
#[derive(Debug, Default)]
pub struct Tree(Vec<Node>);

impl Tree {
    /// Adds an item. Its key must be greater than all earlier keys.
    pub fn add(&mut self, key: &[u8], value: &[u8], pages: &mut Pages) {
        self.insert(
            0,
            Item {
                key,
                value,
                link: 0,
            },
            pages,
        );
    }

    /// Adds a bucket. `root` is the root of the bucket's tree.
    pub(super) fn add_bucket(&mut self, name: &str, root: u64, pages: &mut Pages) {
        // The value has two numbers: the id of the root page, and a counter that etcd never uses.
        let value = [root, 0].map(u64::to_le_bytes).concat();
        let item = Item {
            key: name.as_bytes(),
            value: &value,
            link: BUCKET,
        };
        self.insert(0, item, pages);
    }

    /// Writes the unfinished nodes. Returns the id of the root page.
    pub fn finish(mut self, pages: &mut Pages) -> u64 {
        if self.0.is_empty() {
            self.0.push(Node::default());
        }
        let mut level = 0;
        loop {
            let node = mem::take(&mut self.0[level]);
            let page = node.write(level, pages);
            level += 1;
            if level == self.0.len() {
                return page;
            }
            self.insert(level, node.link(page), pages);
        }
    }

    fn insert(&mut self, level: usize, item: Item<'_>, pages: &mut Pages) {
        if level == self.0.len() {
            self.0.push(Node::default());
        }
        let node = &mut self.0[level];
        if !node.has_room(&item) {
            // Each branch node must have at least two children. If a branch node has only one
            // child, etcd fails when it deletes keys from that child. A new branch node would have
            // only `item`, so also give it the last child of the full `node`.
            let next = match level {
                0 => Node::default(),
                _ => node.split_last(),
            };
            let full = mem::replace(node, next);
            let page = full.write(level, pages);
            self.insert(level + 1, full.link(page), pages);
        }
        self.0[level].push(&item);
    }
}

struct Item<'a> {
    key: &'a [u8],
    value: &'a [u8],
    /// In a branch node, this is the page id of the child. In a leaf, it is the kind of the value.
    link: u64,
}

/// A node of a tree.
#[derive(Debug, Default)]
struct Node {
    /// For each item: the length of its key, the length of its value, and its `Item::link`.
    items: Vec<(usize, usize, u64)>,
    /// All keys and values.
    data: Vec<u8>,
}

impl Node {
    fn has_room(&self, item: &Item<'_>) -> bool {
        let headers = (self.items.len() + 2) * HEADER_BYTES;
        let length = headers + self.data.len() + item.key.len() + item.value.len();
        self.items.is_empty() || length <= PAGE_BYTES
    }

    fn push(&mut self, item: &Item<'_>) {
        let lengths = (item.key.len(), item.value.len());
        self.items.push((lengths.0, lengths.1, item.link));
        self.data.extend(item.key);
        self.data.extend(item.value);
    }

    /// Moves the last item to a new node.
    fn split_last(&mut self) -> Self {
        let items: Vec<_> = self.items.pop().into_iter().collect();
        let moved: usize = items.iter().map(|(key, value, _)| key + value).sum();
        let data = self.data.split_off(self.data.len() - moved);
        Self { items, data }
    }

    /// Creates the item that points from the parent to this node. `page` is this node's page id.
    fn link(&self, page: u64) -> Item<'_> {
        let first = self.items.first().map_or(0, |(key, _, _)| *key);
        Item {
            key: &self.data[..first],
            value: &[],
            link: page,
        }
    }

    fn write(&self, level: usize, pages: &mut Pages) -> u64 {
        let mut body = Vec::with_capacity(self.items.len() * HEADER_BYTES + self.data.len());
        // The distance from the header of an item to the item's data, in bytes.
        let mut distance = self.items.len() * HEADER_BYTES;
        for (key, value, link) in &self.items {
            let (at, key_length, value_length) = (distance as u32, *key as u32, *value as u32);
            let header = match level {
                0 => [*link as u32, at, key_length, value_length],
                _ => [at, key_length, *link as u32, (link >> 32) as u32],
            };
            body.extend(header.map(u32::to_le_bytes).concat());
            distance = distance + key + value - HEADER_BYTES;
        }
        body.extend(&self.data);
        let kind = if level == 0 { LEAF } else { BRANCH };
        pages.write(kind, self.items.len(), &body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_that_of_the_standard() {
        assert_eq!(checksum(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(checksum(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(checksum(b"foobar"), 0x8594_4171_f739_67e8);
    }
}
