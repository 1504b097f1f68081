//! Tree: reads all text files of the repository.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The names of folders and files that are not checked. They contain generated files,
/// measurements, or installed packages.
const SKIPPED: &[&str] = &[
    ".git",
    "target",
    "out",
    "corpus",
    "artifacts",
    "__pycache__",
    "node_modules",
];

/// A text file.
#[derive(Debug)]
pub struct File {
    /// The path in the repository, with `/` between its parts.
    pub path: String,
    /// The content of the file.
    pub text: String,
}

/// The root folder of the repository.
pub fn root() -> PathBuf {
    // Read `CARGO_MANIFEST_DIR` at run time, not at compile time, because several checkouts
    // can share one build.
    let crate_dir = std::env::var_os("CARGO_MANIFEST_DIR");
    crate_dir.map_or_else(|| PathBuf::from("."), |dir| Path::new(&dir).join(".."))
}

/// All text files below `root`, sorted by path. Files that are not UTF-8 are omitted.
///
/// # Errors
/// If a directory or file cannot be read.
pub fn files(root: &Path) -> io::Result<Vec<File>> {
    let mut found = Vec::new();
    collect(root, "", &mut found)?;
    found.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(found)
}

fn collect(dir: &Path, prefix: &str, found: &mut Vec<File>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if SKIPPED.contains(&name.as_str()) {
            continue;
        }
        let path = format!("{prefix}{name}");
        let kind = entry.file_type()?;
        if kind.is_dir() {
            collect(&entry.path(), &format!("{path}/"), found)?;
        } else if kind.is_file()
            && let Ok(text) = String::from_utf8(fs::read(entry.path())?)
        {
            found.push(File { path, text });
        }
    }
    Ok(())
}
