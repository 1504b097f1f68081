//! Keys: reads and creates files with cluster keys.
//!
//! Each line has one key in base64. A line that begins with `#` is a comment. The first key
//! encrypts, and all keys decrypt. A key has 32 random bytes, so nobody can guess it.
//!
//! A user with write access to the file could make this node join another cluster. So the file is
//! refused if other users can write it. A user with read access could add another node to this
//! cluster. But if other users can read the file, dui accepts it with a warning. The reason is that
//! container secrets are often readable by all users. A file that belongs to another user also
//! causes a warning.

use std::fs::{File, Metadata};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_node::core::Keyring;
use nix::sys::prctl;
use nix::unistd::Uid;
use zeroize::Zeroizing;

use super::access::{create, foreign_owner, others_write, permissions, unreadable};
use super::text_file;

const KEY_BYTES: usize = 32;
/// The maximum number of bytes that are read from a key file. A real key file is much smaller. The
/// limit is needed because the user might pass the path of a large file by mistake.
pub(super) const FILE_BYTES_MAX: u64 = 64 * 1024;

/// The result of reading a key file. `Ok` contains the keys, and a warning if another user owns the
/// file or can read it. `Err` says what is wrong, and includes the path, the line number and the
/// remedy. The error never contains any part of a key.
pub type KeyFile<Keys = Keyring> = Result<(Keys, Option<String>), String>;

/// Protects the memory of this process. Call this before reading keys. After the call, other
/// processes of the same user cannot read the memory, and there are no core dumps. The root user
/// can still attach a debugger.
pub fn guard() {
    // This call cannot fail, because its argument is valid.
    let _ = prctl::set_dumpable(false);
}

/// Reads a key file.
pub fn read(path: &Path) -> KeyFile {
    let place = path.display();
    let failed = |error: std::io::Error| match error.kind() {
        ErrorKind::NotFound => format!(
            "there is no key file {place}: copy the key file of another node, or make the first \
             one with \"dui keys generate --out {place}\""
        ),
        _ => format!(
            "cannot read the key file {place}: {}",
            unreadable(path, &error)
        ),
    };
    let file = File::open(path).map_err(failed)?;
    let warning = judge(path, &file.metadata().map_err(failed)?)?;
    let text = text_file::read(file, FILE_BYTES_MAX).map_err(failed)?;
    let keys =
        Keyring::parse(&text).map_err(|(line, problem)| format!("{place}:{line}: {problem}"))?;
    Ok((keys, warning))
}

/// Checks the permissions of the key file. Returns an error if other users can write
/// the file. Returns a warning if they can read it, or if it belongs to another user.
pub(crate) fn judge(path: &Path, found: &Metadata) -> Result<Option<String>, String> {
    let place = path.display();
    let Some(mode) = permissions(found) else {
        return Ok(None);
    };
    if others_write(mode) {
        return Err(format!(
            "other users can write the key file {place} (mode {mode:04o}), so they could move this \
             node into another cluster: run chmod 600 {place}"
        ));
    }
    let owned = foreign_owner(path, found);
    if mode & 0o004 == 0 {
        return Ok(owned);
    }
    let us = Uid::effective();
    let remedy = if us.is_root() || found.uid() == us.as_raw() {
        format!("chmod 600 {place}")
    } else {
        // The file belongs to another user, so the user who runs dui cannot fix it with `chmod`.
        // The file is probably a secret that an orchestrator has mounted.
        "set the mode 0400 or 0440 in the definition of the mounted secret".into()
    };
    let open = format!("everybody on this machine can read {place}: {remedy}");
    let all: Vec<String> = owned.into_iter().chain([open]).collect();
    Ok(Some(all.join("; ")))
}

/// Creates a key, and writes it to the new file `out`. Without `out`, returns the
/// key.
///
/// # Errors
/// If the file exists or cannot be written.
pub fn generate(out: Option<&Path>) -> Result<Option<Zeroizing<String>>, String> {
    let mut line = Zeroizing::new(String::with_capacity(4 * KEY_BYTES));
    STANDARD.encode_string(&random()?[..], &mut line);
    line.push('\n');
    deliver(line, out)
}

/// The bytes of a new key.
pub(super) fn random() -> Result<Zeroizing<[u8; KEY_BYTES]>, String> {
    let mut bytes = Zeroizing::new([0; KEY_BYTES]);
    getrandom::fill(&mut bytes[..]).map_err(|error| format!("no randomness: {error}"))?;
    Ok(bytes)
}

/// Writes `text` to the new file `out`. Without `out`, returns it.
pub(super) fn deliver(
    text: Zeroizing<String>,
    out: Option<&Path>,
) -> Result<Option<Zeroizing<String>>, String> {
    let Some(path) = out else {
        return Ok(Some(text));
    };
    create(path, &text)?;
    Ok(None)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn written(text: &str, mode: u32) -> (tempfile::TempDir, std::path::PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, PermissionsExt::from_mode(mode)).unwrap();
        (directory, path)
    }

    #[test]
    fn a_generated_key_is_read_back_and_never_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        assert_eq!(generate(Some(&path)).unwrap(), None);
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let (keys, warning) = read(&path).unwrap();
        assert!(keys.primary().is_some());
        assert_eq!(warning, None);
        assert!(generate(Some(&path)).unwrap_err().contains("left as it is"));
        assert_eq!(read(&path).unwrap().0, keys);
    }

    #[test]
    fn an_empty_or_missing_file_says_how_to_make_a_key() {
        let (_keep, path) = written("# nothing here\n", 0o600);
        assert!(read(&path).unwrap_err().contains("dui keys generate"));
        let missing = read(Path::new("/nonexistent/key")).unwrap_err();
        assert!(missing.contains("/nonexistent/key"), "{missing}");
    }

    #[test]
    fn a_large_file_is_refused_and_not_read_without_its_last_key() {
        let key = || generate(None).unwrap().unwrap();
        let text = format!(
            "{}#{}\n{}",
            *key(),
            "x".repeat(FILE_BYTES_MAX as usize),
            *key()
        );
        let (_keep, path) = written(&text, 0o600);
        let refusal = read(&path).unwrap_err();
        assert!(refusal.contains("larger than 64 KiB"), "{refusal}");
    }

    #[test]
    fn a_key_that_everybody_can_read_is_a_warning() {
        let (_keep, path) = written(&generate(None).unwrap().unwrap(), 0o644);
        let warning = read(&path).unwrap().1.unwrap();
        assert!(warning.contains("chmod 600"), "{warning}");
    }

    #[test]
    fn a_key_that_others_can_write_is_refused_and_a_group_may_read_it() {
        let key = generate(None).unwrap().unwrap();
        for mode in [0o660, 0o620, 0o602, 0o666, 0o777] {
            let (_keep, path) = written(&key, mode);
            let refusal = read(&path).unwrap_err();
            assert!(refusal.contains("chmod 600"), "{mode:o}: {refusal}");
        }
        for mode in [0o400, 0o440, 0o600, 0o640] {
            let (_keep, path) = written(&key, mode);
            assert_eq!(read(&path).unwrap().1, None, "{mode:o}");
        }
    }

    #[test]
    fn a_link_is_judged_by_the_file_that_it_leads_to() {
        let (keep, path) = written(&generate(None).unwrap().unwrap(), 0o440);
        let data = keep.path().join("..data");
        std::os::unix::fs::symlink(&path, &data).unwrap();
        assert_eq!(read(&data).unwrap(), read(&path).unwrap());
    }

    #[test]
    fn a_key_from_windows_is_read() {
        let key = generate(None).unwrap().unwrap();
        let marked = format!("\u{feff}{}\r\n", key.trim());
        assert_eq!(
            Keyring::parse(&marked).unwrap(),
            Keyring::parse(&key).unwrap()
        );
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let (_keep, path) = written("", 0o600);
        std::fs::write(&path, wide).unwrap();
        assert_eq!(read(&path).unwrap().0, Keyring::parse(&key).unwrap());
    }
}
