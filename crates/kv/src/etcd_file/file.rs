//! File: generates an etcd database file that contains the entries of a store.
//!
//! The file is generated in chunks (*parts*) to save memory. The first page must contain the id of
//! the root page, which is known only at the end. So the file is generated twice. The first pass
//! finds this id, and its output is discarded.

use std::mem;

use super::bolt::{self, PAGE_BYTES, Pages, Tree};
use super::buckets::{Buckets, NAMES};
use crate::Store;

/// The target size of one chunk (*part*) of the file, in bytes. A part ends as soon as it
/// has at least this size.
const PART_BYTES: usize = 256 * 1_024;

/// An iterator over the parts of a file.
#[derive(Debug)]
pub struct File {
    length: u64,
    head: Option<Vec<u8>>,
    trees: Trees,
}

impl File {
    /// Runs the first pass, which finds the root page and the file length. For a million
    /// keys, this takes seconds.
    pub fn new(store: &Store) -> Self {
        let mut trees = Trees::new(Buckets::new(store));
        trees.by_ref().for_each(drop);
        let pages = trees.pages.count();
        Self {
            length: pages * PAGE_BYTES as u64,
            head: trees.root.map(|root| bolt::head(root, pages)),
            trees: Trees::new(trees.buckets),
        }
    }

    /// The length of all parts together.
    pub fn length(&self) -> u64 {
        self.length
    }
}

impl Iterator for File {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.head.take().or_else(|| self.trees.next())
    }
}

/// Generates the pages of one B+ tree for each bucket. Then generates a last tree, which points to
/// the roots of the other trees.
#[derive(Debug)]
struct Trees {
    buckets: Buckets,
    pages: Pages,
    /// The roots of the finished buckets.
    roots: Vec<u64>,
    /// The unfinished tree, and the number of its items.
    tree: Tree,
    items: usize,
    root: Option<u64>,
}

impl Trees {
    fn new(buckets: Buckets) -> Self {
        Self {
            buckets,
            pages: Pages::behind_head(),
            roots: Vec::new(),
            tree: Tree::default(),
            items: 0,
            root: None,
        }
    }
}

impl Iterator for Trees {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        while let Some(bucket) = NAMES.get(self.roots.len()) {
            for (key, value) in self.buckets.items(bucket, self.items) {
                self.tree.add(&key, &value, &mut self.pages);
                self.items += 1;
                if self.pages.len() >= PART_BYTES {
                    return Some(self.pages.take());
                }
            }
            self.items = 0;
            let tree = mem::take(&mut self.tree);
            self.roots.push(tree.finish(&mut self.pages));
        }
        if self.root.is_some() {
            return None;
        }
        let mut all = Tree::default();
        for (bucket, root) in NAMES.iter().zip(&self.roots) {
            all.add_bucket(bucket, *root, &mut self.pages);
        }
        self.root = Some(all.finish(&mut self.pages));
        Some(self.pages.take())
    }
}
