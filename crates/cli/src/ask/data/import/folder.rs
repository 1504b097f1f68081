//! Folder: turns the files below a directory into keys and values.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use dui::files::text_file::Stream;

use super::input::{SOURCE_BYTES_MAX, too_large};
use super::map::{DEPTH_MAX, Pairs};
use crate::ask::common::size::read_value;

/// What each name counts towards the limit, so that links cannot make a walk endless.
const NAME_BYTES: usize = 256;

/// Names that begin with a dot are left out, such as `.git`, and go into `hidden`. Any error ends the whole read, because
/// `--sync` would delete the key of a file that was skipped.
pub(super) fn read(
    root: &Path,
    is_consistent: bool,
    hidden: &mut BTreeSet<String>,
) -> Result<Pairs, String> {
    let root = root.canonicalize().map_err(|why| why.to_string())?;
    let (mut pairs, mut open, mut bytes) = (Pairs::new(), vec![String::new()], 0);
    while let Some(key) = open.pop() {
        let failed = |why: io::Error| format!("'{key}': {why}");
        let path = root.join(&key).canonicalize().map_err(failed)?;
        let found = fs::metadata(&path).map_err(failed)?;
        // Kubernetes links the files of a volume into a directory whose name begins with two dots.
        let is_hidden = |name: &[u8]| name.starts_with(b".") && !name.starts_with(b"..");
        if !path
            .strip_prefix(&root)
            .is_ok_and(|it| !it.iter().any(|it| is_hidden(it.as_encoded_bytes())))
        {
            // A commit must not publish the files of the host that imports it.
            return Err(format!(
                "the link '{key}' leads out of the directory, or to a hidden name: copy its file"
            ));
        } else if key.matches('/').count() >= DEPTH_MAX {
            return Err(format!(
                "'{key}' has more than {DEPTH_MAX} levels: do links make a loop?"
            ));
        } else if found.file_type().is_dir() {
            for entry in fs::read_dir(&path).map_err(failed)? {
                let name = entry.map_err(failed)?.file_name();
                let key = Path::new(&key).join(&name).into_os_string();
                if !name.as_encoded_bytes().starts_with(b".") {
                    let key = key.into_string();
                    open.push(key.map_err(|it| format!("the name {it:?} is not UTF-8"))?);
                } else if is_hidden(name.as_encoded_bytes()) {
                    bytes += NAME_BYTES;
                    hidden.insert(key.to_string_lossy().into());
                }
            }
        } else if found.file_type().is_file() {
            let value = read_value(File::open(&path).map_err(failed)?, &key, is_consistent);
            let value = value.map_err(|it| format!("'{key}': {}", it.text))?;
            bytes += value.len();
            pairs.push((key, clean_text(&value).map_or(value, String::into_bytes)));
        } else {
            return Err(format!("'{key}' is no regular file"));
        }
        bytes += NAME_BYTES;
        if bytes > SOURCE_BYTES_MAX {
            return Err(too_large());
        }
    }
    Ok(pairs)
}

/// A checkout on Windows gives the same values as one on Linux. `None` if the bytes are no text.
fn clean_text(bytes: &[u8]) -> Option<String> {
    // Without its mark, UTF-16 could also be a list of small numbers.
    if bytes.contains(&0) && !matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        return None;
    }
    let mut text = String::new();
    Stream::new(bytes).ok()?.read_to_string(&mut text).ok()?;
    let is_text = text
        .chars()
        .all(|it| !it.is_control() || it.is_ascii_whitespace());
    // Most pairs of random bytes are valid UTF-16, but hardly one is ASCII.
    let is_text = is_text
        && (text.is_empty()
            || str::from_utf8(bytes).is_ok()
            || text.contains(|it: char| it.is_ascii()));
    is_text.then(|| text.replace("\r\n", "\n"))
}
