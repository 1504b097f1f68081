//! Managers' key: reads and creates its files. [`ManagersKeys`] has the format.
//!
//! The permissions are checked as for the cluster key. Whoever can write the file can make a key of
//! their own count. But a file without a private half has no secret, so everybody may read it.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

use dui_node::core::ManagersKeys;
use zeroize::Zeroizing;

use super::access::{foreign_owner, unreadable};
use super::keys::{FILE_BYTES_MAX, KeyFile, deliver, judge, random};
use super::text_file;

/// Reads the file of a node.
pub fn read(path: &Path) -> KeyFile<ManagersKeys> {
    let failed = |error| failure(path, &error);
    let file = File::open(path).map_err(failed)?;
    let found = file.metadata().map_err(failed)?;
    let warning = judge(path, &found)?;
    let text = text_file::read(file, FILE_BYTES_MAX).map_err(failed)?;
    let keys = parse(path, &text)?;
    match keys.signer() {
        Some(_) => Ok((keys, warning)),
        None => Ok((keys, foreign_owner(path, &found))),
    }
}

/// Creates the managers' file `out`. Without `out`, returns its contents.
pub fn generate(optional: bool, out: Option<&Path>) -> Result<Option<Zeroizing<String>>, String> {
    let line = ManagersKeys::private_line(&*random()?);
    let text = match optional {
        true => Zeroizing::new([line.as_str(), ManagersKeys::OPTIONAL, "\n"].concat()),
        false => line,
    };
    deliver(text, out)
}

/// Creates the workers' file `out` from the managers' `file`, or from stdin. Without `out`, returns
/// its contents.
pub fn public(
    file: Option<&Path>,
    out: Option<&Path>,
) -> Result<Option<Zeroizing<String>>, String> {
    let (path, text) = match file.filter(|path| *path != Path::new("-")) {
        Some(path) => (
            path,
            File::open(path).and_then(|it| text_file::read(it, FILE_BYTES_MAX)),
        ),
        None => (
            Path::new("stdin"),
            text_file::read(io::stdin(), FILE_BYTES_MAX),
        ),
    };
    let keys = parse(path, &text.map_err(|error| failure(path, &error))?)?;
    deliver(Zeroizing::new(keys.public_text()), out)
}

fn parse(path: &Path, text: &str) -> Result<ManagersKeys, String> {
    let place = path.display();
    ManagersKeys::parse(text).map_err(|(line, problem)| format!("{place}:{line}: {problem}"))
}

fn failure(path: &Path, error: &io::Error) -> String {
    let place = path.display();
    match error.kind() {
        ErrorKind::NotFound => format!(
            "there is no managers' key file {place}: copy the file of a node with the same role, \
             or make the first one with \"dui keys generate --managers\""
        ),
        _ => format!(
            "cannot read the managers' key file {place}: {}",
            unreadable(path, error)
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn only_the_private_half_is_a_secret_and_nobody_else_may_write_either() {
        let directory = tempfile::tempdir().unwrap();
        let [managers, workers] = ["key", "pub"].map(|name| directory.path().join(name));
        generate(false, Some(&managers)).unwrap();
        public(Some(&managers), Some(&workers)).unwrap();
        let with_mode = |path: &Path, mode| {
            std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
            read(path)
        };
        assert_eq!(read(&managers).unwrap().1, None);
        let (private, warning) = with_mode(&managers, 0o644).unwrap();
        assert!(warning.unwrap().contains("chmod 600"));
        let (public, warning) = with_mode(&workers, 0o644).unwrap();
        assert_eq!((public.signer(), warning), (None, None));
        assert_eq!(public.fingerprints(), private.fingerprints());
        for path in [&managers, &workers] {
            assert!(with_mode(path, 0o664).unwrap_err().contains("can write"));
        }
    }
}
