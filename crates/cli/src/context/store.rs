//! Store: reads and writes the file with the contexts of a user.
//!
//! The file contains no tokens, only the paths of token files. But if other users could change the
//! addresses in the file, they could make a command send its token to their own host. So the file
//! is refused if other users can write it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use dui::files::access::{others_write, permissions, unreadable};
use dui::files::save::save;
use dui::files::text_file;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

const BYTES_MAX: u64 = 1 << 20;

/// The addresses of a cluster, and the files for its token and for TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Context {
    /// The addresses at which the nodes of the cluster accept client requests.
    pub(crate) addr: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) token_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ca_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) client_cert: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) client_key: Option<PathBuf>,
    /// The digest of the cluster's own CA. With it, commands speak only to managers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) authority: Option<[u8; 16]>,
}

/// All contexts, and the name of the default context.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Contexts {
    #[serde(default)]
    pub(super) current: Option<String>,
    #[serde(default)]
    pub(super) contexts: BTreeMap<String, Context>,
}

/// The context with this name. Without a name, returns the current context, if
/// there is one.
///
/// # Errors
/// If there is no such context, or if the file cannot be used.
pub(crate) fn chosen(name: Option<&str>) -> Result<Option<(String, Context)>, Failure> {
    let contexts = match place() {
        Some(path) => Contexts::load(&path)?,
        None => Contexts::default(),
    };
    let Some(name) = name.or(contexts.current.as_deref()) else {
        return Ok(None);
    };
    let found = contexts.contexts.get(name).cloned();
    found
        .map(|it| Some((name.into(), it)))
        .ok_or_else(|| unknown(name))
}

pub(super) fn unknown(name: &str) -> Failure {
    Failure::usage(format!(
        "there is no context '{name}': \"dui context list\" shows them"
    ))
}

/// The path of the contexts file. `None` if the user has no home directory.
pub(super) fn place() -> Option<PathBuf> {
    let directory = |name| std::env::var_os(name).filter(|path| !path.is_empty());
    let config = directory("XDG_CONFIG_HOME").map(PathBuf::from);
    let config = config.or_else(|| Some(Path::new(&directory("HOME")?).join(".config")))?;
    Some(config.join("dui/contexts.json"))
}

impl Contexts {
    /// Reads the contexts from this file. If the file does not exist, there are no contexts.
    pub(super) fn load(path: &Path) -> Result<Self, Failure> {
        let name = path.display();
        let failed = |error| {
            let why = unreadable(path, &error);
            Failure::usage(format!("cannot read {name}: {why}"))
        };
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            file => file.map_err(failed)?,
        };
        let found = file.metadata().map_err(failed)?;
        if permissions(&found).is_some_and(others_write) {
            return Err(Failure::usage(format!(
                "others can write {name}, so they could redirect your tokens to their own host: \
                 check its content, and then run `chmod go-w {name}`"
            )));
        }
        let text = text_file::read(file, BYTES_MAX).map_err(failed)?;
        serde_json::from_str(&text)
            .map_err(|error| Failure::usage(format!("{name} is not valid: {error}")))
    }

    /// Writes the contexts to `path`, and replaces the existing file.
    pub(super) fn store(&self, path: &Path) -> Result<(), Failure> {
        let mut bytes = serde_json::to_vec_pretty(self)?;
        bytes.push(b'\n');
        let directory = path.parent().unwrap_or(Path::new("."));
        let saved = std::fs::create_dir_all(directory).and_then(|()| save(path, &bytes));
        saved.map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn contexts_are_kept_and_refused_once_others_can_write_them() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("dui/contexts.json");
        let mut contexts = Contexts::load(&path).unwrap();
        assert!(contexts.contexts.is_empty());
        let lab = Context {
            addr: vec!["10.0.0.7:7777".into()],
            token_file: Some("/home/ann/token".into()),
            ..Context::default()
        };
        contexts.contexts.insert("lab".into(), lab.clone());
        contexts.current = Some("lab".into());
        contexts.store(&path).unwrap();
        let kept = Contexts::load(&path).unwrap();
        assert_eq!(kept.current.as_deref(), Some("lab"));
        assert_eq!(kept.contexts["lab"], lab);

        set_permissions(&path, Permissions::from_mode(0o664)).unwrap();
        let refused = Contexts::load(&path).unwrap_err();
        assert!(refused.text.contains("chmod go-w"), "{}", refused.text);
        set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        assert!(Contexts::load(&path).is_ok());
        let saved = crate::token::tests::of_powershell(&std::fs::read_to_string(&path).unwrap());
        std::fs::write(&path, saved).unwrap();
        assert_eq!(Contexts::load(&path).unwrap().contexts["lab"], lab);
        std::fs::write(&path, "{\"contexts\": 1}").unwrap();
        let refused = Contexts::load(&path).unwrap_err();
        assert!(refused.text.contains("not valid"), "{}", refused.text);
    }
}
