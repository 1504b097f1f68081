//! Token: reads the file in which a client keeps its token.

use std::fs::File;
use std::path::Path;

use zeroize::Zeroizing;

use super::access::unreadable;
use super::text_file;

/// The maximum number of bytes that are read from a token file. The limit exists because the user
/// might pass the path of a large file by mistake.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// The text of a token. When this value is dropped, its memory is overwritten with zeros.
pub type Secret = Zeroizing<String>;

/// Reads a token from a file.
///
/// # Errors
/// If the file cannot be read, or has no token.
pub fn of_file(path: &Path) -> Result<Secret, String> {
    read(path)?.ok_or_else(|| {
        format!(
            "{} has no token: the file must contain the token from \"dui token generate\", not the \
             line role:name:hash, which is for nodes",
            path.display()
        )
    })
}

/// Reads a token from a file. Returns `None` if the file has no token, for example if it has only
/// the `role:name:hash` lines that nodes read.
pub fn read(path: &Path) -> Result<Option<Secret>, String> {
    let failed = |error| {
        let (place, why) = (path.display(), unreadable(path, &error));
        format!("cannot read the token file {place}: {why}")
    };
    let file = File::open(path).map_err(failed)?;
    let text = text_file::read(file, FILE_BYTES_MAX).map_err(failed)?;
    Ok(token(&text).map(|token| Secret::new(token.to_owned())))
}

/// Returns the first line that is a token. Other lines are skipped, because the file may contain
/// the whole output of `dui token generate`.
pub fn token(text: &str) -> Option<&str> {
    text.lines()
        .map(|line| line.split('#').next().unwrap_or_default().trim())
        .find(|line| !line.is_empty() && !line.contains(':'))
}
