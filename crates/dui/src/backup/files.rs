//! Files: finds the backups in a directory.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// The files whose names end in `.backup`, sorted by name. This waits for the disk.
pub fn backups_in(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let all = fs::read_dir(dir)?.map(|it| Ok(it?.path()));
    let mut all = all.collect::<io::Result<Vec<_>>>()?;
    all.retain(|it| it.extension().is_some_and(|it| it == "backup"));
    all.sort();
    Ok(all)
}
