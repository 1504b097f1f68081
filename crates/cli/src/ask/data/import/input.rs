//! Input: opens the source of an import, and limits one that is read whole.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use dui::files::text_file::Stream;

/// The default quota.
pub(super) const SOURCE_BYTES_MAX: usize = 2 << 30;

pub(super) fn too_large() -> String {
    format!(
        "it has more than {} GiB: import it in parts",
        SOURCE_BYTES_MAX >> 30
    )
}

pub(super) fn open(path: &Path) -> io::Result<Stream<Box<dyn Read>>> {
    Stream::new(match path == "-" {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(path)?),
    })
}
