//! Access: finds out which other users can change a node's data.
//!
//! A user with write access to the data directory can replace the id of the node, or delete its
//! votes. The node logs a warning, but starts anyway, because container volumes are often writable
//! by all users.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::unistd::Uid;

/// Checks whether other users have too much access to the directory. If so, returns a description
/// of the problem, and a shell command that fixes the problem.
///
/// The Unix group is allowed to list the directory. This is harmless, because only the owner can
/// read the files.
pub(super) fn of_others(dir: &Path, found: &Metadata) -> Option<(String, String)> {
    let (us, owner, mode) = (Uid::effective().as_raw(), found.uid(), found.mode() & 0o777);
    let dir = dir.display();
    // Do not warn if root owns the directory, because root can access everything anyway.
    if owner != us && owner != 0 {
        let reason = format!("it belongs to user {owner}, and this node runs as user {us}");
        return Some((reason, format!("chown -R {us} {dir}")));
    }
    let what = match mode {
        mode if mode & 0o022 != 0 => "other users can replace what is in it",
        mode if mode & 0o007 != 0 => "other users can see what is in it",
        _ => return None,
    };
    Some((
        format!("{what} (mode {mode:04o})"),
        format!("chmod 700 {dir}"),
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt, chown};

    use super::*;

    #[test]
    fn a_directory_that_others_can_use_is_named_with_what_to_type() {
        let dir = tempfile::tempdir().unwrap();
        let said = |mode| {
            fs::set_permissions(dir.path(), Permissions::from_mode(mode)).unwrap();
            of_others(dir.path(), &fs::metadata(dir.path()).unwrap())
        };
        for mode in [0o700, 0o750] {
            assert_eq!(said(mode), None, "{mode:o}");
        }
        for (mode, word) in [(0o755, "see"), (0o770, "replace"), (0o777, "replace")] {
            let (reason, remedy) = said(mode).unwrap();
            assert!(reason.contains(word), "{mode:o}: {reason}");
            assert_eq!(remedy, format!("chmod 700 {}", dir.path().display()));
        }
        if Uid::effective().is_root() {
            chown(dir.path(), Some(65_534), None).unwrap();
            let (reason, remedy) = said(0o700).unwrap();
            assert!(reason.contains("user 65534"), "{reason}");
            assert!(remedy.starts_with("chown -R 0 "), "{remedy}");
        }
    }
}
