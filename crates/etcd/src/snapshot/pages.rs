//! Pages: reads the trees of a bbolt file. `dui_kv::etcd_file::bolt` describes the format.
//!
//! The file may be damaged or hostile. Each page is read at most once, so the time is bounded by
//! the length of the file, and the memory by its largest page.

use std::io::{self, Read, Seek, SeekFrom};

use dui_kv::etcd_file::bolt::{BRANCH, BUCKET, HEADER_BYTES, LEAF, MAGIC, VERSION, checksum};

/// The bytes of a meta page that matter: the header, the fields, and their checksum.
pub(super) const META_BYTES: usize = 80;
/// bbolt uses the page size of the machine that has created the file.
const PAGE_SIZES: [u64; 7] = [4_096, 65_536, 16_384, 8_192, 32_768, 2_048, 1_024];
/// The largest page with its overflow. A leaf has a few values, and each has at most megabytes.
const NODE_BYTES_MAX: u64 = 256 << 20;
/// A tree of this depth would have more pages than any disk.
const DEPTH_MAX: usize = 64;

/// Why a file is no snapshot that dui can read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BadSnapshot {
    /// The file does not begin like a snapshot.
    #[error("this is no snapshot of etcd")]
    Foreign,
    /// The file ends before its last page.
    #[error("this snapshot has {found} bytes instead of at least {wanted}: take another copy")]
    Short {
        /// The length that the file announces.
        wanted: u64,
        /// Its length.
        found: u64,
    },
    /// The file contradicts itself.
    #[error("this snapshot is damaged: {0}; take another copy")]
    Damaged(&'static str),
    /// The file cannot be read.
    #[error("this snapshot cannot be read: {0}")]
    Io(#[from] io::Error),
}

use BadSnapshot::Damaged;

/// Whether a file that begins with these bytes is a snapshot of etcd. It takes 20 bytes to tell.
pub fn is_snapshot(beginning: &[u8]) -> bool {
    number::<4>(beginning, HEADER_BYTES).is_ok_and(|magic| magic == u64::from(MAGIC))
}

/// A bbolt file.
#[derive(Debug)]
pub(super) struct Database<F> {
    file: F,
    meta: Meta,
    /// One bit for each page that was read.
    visited: Vec<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Meta {
    page_bytes: u64,
    root: u64,
    pages: u64,
    transaction: u64,
}

/// Gets each key with its value, and whether that value is a bucket.
pub(super) type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8], bool) -> Result<(), BadSnapshot>;

impl<F: Read + Seek> Database<F> {
    /// Reads the meta pages of a file that has `length` bytes of pages.
    pub(super) fn open(mut file: F, length: u64) -> Result<Self, BadSnapshot> {
        let mut meta_at = |offset| {
            let mut page = [0; META_BYTES];
            file.seek(SeekFrom::Start(offset)).ok()?;
            file.read_exact(&mut page).ok()?;
            Meta::of(&page).filter(|meta| offset == 0 || offset == meta.page_bytes)
        };
        // As in bbolt, the newer of the two valid meta pages counts.
        let first = meta_at(0);
        let second = match first {
            Some(first) => meta_at(first.page_bytes),
            None => PAGE_SIZES.into_iter().find_map(meta_at),
        };
        let metas = [first, second].into_iter().flatten();
        let meta = metas.max_by_key(|meta| meta.transaction);
        let meta = meta.ok_or(Damaged("it has no valid first page"))?;
        let wanted = meta.pages.saturating_mul(meta.page_bytes);
        if wanted > length {
            let found = length;
            return Err(BadSnapshot::Short { wanted, found });
        }
        let visited = vec![0; meta.pages.div_ceil(64) as usize];
        Ok(Self {
            file,
            meta,
            visited,
        })
    }

    /// The length of all pages, in bytes.
    pub(super) fn length(&self) -> u64 {
        self.meta.pages * self.meta.page_bytes
    }

    /// Visits the items of the root, whose values are the buckets.
    pub(super) fn buckets(&mut self, visit: Visit<'_>) -> Result<(), BadSnapshot> {
        self.tree(self.meta.root, DEPTH_MAX, visit)
    }

    /// Visits the items of a bucket in the order of their keys. `bucket` is its value in the root.
    pub(super) fn items(&mut self, bucket: &[u8], visit: Visit<'_>) -> Result<(), BadSnapshot> {
        match number::<8>(bucket, 0)? {
            // A small bucket holds its only page inline, behind its header.
            0 => leaf(bucket.get(16..).unwrap_or_default(), visit),
            root => self.tree(root, DEPTH_MAX, visit),
        }
    }

    fn tree(&mut self, id: u64, depth: usize, visit: Visit<'_>) -> Result<(), BadSnapshot> {
        let depth = depth.checked_sub(1).ok_or(Damaged("a tree is too deep"))?;
        let page = self.page(id)?;
        if number::<2>(&page, 8)? != u64::from(BRANCH) {
            return leaf(&page, visit);
        }
        let children = item_headers(&page)?.map(|at| number::<8>(&page, at + 8));
        let children: Vec<u64> = children.collect::<Result<_, _>>()?;
        drop(page);
        (children.into_iter()).try_for_each(|child| self.tree(child, depth, visit))
    }

    /// Reads a page with its overflow.
    fn page(&mut self, id: u64) -> Result<Vec<u8>, BadSnapshot> {
        let page_bytes = self.meta.page_bytes;
        self.claim(id)?;
        let mut page = vec![0; page_bytes as usize];
        self.file.seek(SeekFrom::Start(id * page_bytes))?;
        self.file.read_exact(&mut page)?;
        let overflow = number::<4>(&page, 12)?;
        if number::<8>(&page, 0)? != id || overflow * page_bytes > NODE_BYTES_MAX {
            return Err(Damaged("a page has a wrong header"));
        }
        (1..=overflow).try_for_each(|next| self.claim(id + next))?;
        page.resize(((1 + overflow) * page_bytes) as usize, 0);
        self.file.read_exact(&mut page[page_bytes as usize..])?;
        Ok(page)
    }

    fn claim(&mut self, id: u64) -> Result<(), BadSnapshot> {
        if !(2..self.meta.pages).contains(&id) {
            return Err(Damaged("a tree points outside the file"));
        }
        let (word, bit) = (&mut self.visited[(id / 64) as usize], 1 << (id % 64));
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new.then_some(()).ok_or(Damaged("a page is used twice"))
    }
}

impl Meta {
    fn of(page: &[u8; META_BYTES]) -> Option<Self> {
        let long = |at| number::<8>(page, at).ok();
        let page_bytes = number::<4>(page, 24).ok()?;
        let is_valid = is_snapshot(page)
            && number::<4>(page, 20).ok()? == u64::from(VERSION)
            && PAGE_SIZES.contains(&page_bytes)
            && long(72)? == checksum(&page[HEADER_BYTES..72]);
        is_valid.then_some(Self {
            page_bytes,
            root: long(32)?,
            pages: long(56)?,
            transaction: long(64)?,
        })
    }
}

fn leaf(page: &[u8], visit: Visit<'_>) -> Result<(), BadSnapshot> {
    if number::<2>(page, 8)? != u64::from(LEAF) {
        return Err(Damaged("a tree has a page of another kind"));
    }
    // Items must not overlap. Otherwise a small page could stand for gigabytes.
    let mut end = 0;
    for at in item_headers(page)? {
        let field = |index: usize| number::<4>(page, at + 4 * index).map(|it| it as usize);
        let (start, key_bytes) = (at + field(1)?, field(2)?);
        let item = page.get(start..start + key_bytes + field(3)?);
        let item = item.filter(|_| start >= end);
        let item = item.ok_or(Damaged("an item lies outside its place"))?;
        end = start + item.len();
        let (key, value) = item.split_at(key_bytes);
        visit(key, value, field(0)? as u64 & BUCKET != 0)?;
    }
    Ok(())
}

/// The offsets of the headers of a page's items.
fn item_headers(page: &[u8]) -> Result<impl Iterator<Item = usize> + use<>, BadSnapshot> {
    let count = number::<2>(page, 10)? as usize;
    Ok((1..=count).map(|index| index * HEADER_BYTES))
}

/// Reads a little-endian number of `N` bytes.
fn number<const N: usize>(bytes: &[u8], at: usize) -> Result<u64, BadSnapshot> {
    let bytes = bytes.get(at..).and_then(<[u8]>::first_chunk::<N>);
    let bytes = bytes.ok_or(Damaged("a page is too short"))?.iter().rev();
    Ok(bytes.fold(0, |number, byte| number << 8 | u64::from(*byte)))
}
