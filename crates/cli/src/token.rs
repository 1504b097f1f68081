//! Token: finds the token that a command sends to a node.
//!
//! The sources are, in order of priority: `--token-file`, `DUI_TOKEN` and `DUI_TOKEN_FILE`. If
//! several sources are set, the first of them is used. In a container, `DUI_TOKEN_FILE` might point
//! to the node's own token file. That file has only hashes of tokens, so the command finds no token
//! in it.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dui::files::access::create;
use dui::files::token;
pub(crate) use dui::files::token::{Secret, read};
use dui_api::Token;
use zeroize::Zeroizing;

use crate::args::TokenRights;
use crate::failure::Failure;

const TOKEN_BYTES: usize = 32;

/// Returns the token from `DUI_TOKEN` or `DUI_TOKEN_FILE`. Returns `None` if these variables
/// provide no token.
///
/// # Errors
/// If `DUI_TOKEN_FILE` points to a file that cannot be read.
pub(crate) fn of_environment() -> Result<Option<Secret>, Failure> {
    Ok(of_variables(variable)?.map(|(token, _)| token))
}

/// The same for the variables that `variable` returns, with the file that the token is from.
pub(crate) fn of_variables(
    variable: fn(&str) -> Option<OsString>,
) -> Result<Option<(Secret, Option<PathBuf>)>, Failure> {
    if let Some(token) = variable("DUI_TOKEN") {
        return Ok(Some((
            Secret::new(token.to_string_lossy().into_owned()),
            None,
        )));
    }
    let Some(path) = variable("DUI_TOKEN_FILE").map(PathBuf::from) else {
        return Ok(None);
    };
    Ok(read(&path)
        .map_err(Failure::usage)?
        .map(|token| (token, Some(path))))
}

/// The file in `DUI_TOKEN_FILE`, if it is empty.
pub(crate) fn empty_file() -> Option<PathBuf> {
    let path = PathBuf::from(variable("DUI_TOKEN_FILE")?);
    match path.metadata() {
        Ok(found) if found.len() > 0 => None,
        _ => Some(path),
    }
}

/// Whether the file can be read again, also by another process.
pub(crate) fn is_lasting(path: &Path) -> bool {
    let is_file = match path.metadata() {
        Ok(found) => found.file_type().is_file(),
        // The command then reports the error of the disk.
        Err(error) => error.kind() != ErrorKind::NotFound,
    };
    is_file
        && !["/dev/stdin", "/dev/fd", "/proc"]
            .iter()
            .any(|it| path.starts_with(it))
}

pub(crate) fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

/// Reads a token from a file, which must have one.
pub(crate) fn of_file(path: &Path) -> Result<Secret, Failure> {
    token::of_file(path).map_err(Failure::usage)
}

pub(crate) fn random() -> Result<Secret, Failure> {
    let mut bytes = Zeroizing::new([0; TOKEN_BYTES]);
    getrandom::fill(&mut bytes[..])
        .map_err(|error| Failure::failed(format!("no randomness: {error}")))?;
    Ok(Secret::new(URL_SAFE_NO_PAD.encode(&bytes[..])))
}

/// Creates a token. Returns two lines: a `role:name:hash` line for the token files of nodes, and
/// the token itself. If `out` is set, writes the token to a new file at that path, and returns only
/// the first line.
///
/// # Errors
/// If the name or a prefix is not valid, or if the file exists or cannot be written.
pub(crate) fn generate(rights: TokenRights, out: Option<&Path>) -> Result<Secret, Failure> {
    let secret = random()?;
    let line = Token::new(rights.role, &rights.name, &secret)
        .map_err(|bad| Failure::usage(bad.to_string()))?;
    let line = line.with_prefixes(rights.prefix.into_iter().map(Vec::from).collect());
    let line = line.and_then(|line| {
        line.with_services(rights.service)?
            .reading(rights.read_prefix, rights.read_service)
    });
    let line = line.map_err(|bad| Failure::usage(bad.to_string()))?;
    let secret = Secret::new(format!("{}\n", secret.as_str()));
    match out {
        Some(path) => {
            create(path, &secret).map_err(Failure::failed)?;
            Ok(Secret::new(format!("{line}\n")))
        }
        None => Ok(Secret::new(format!("{line}\n{}", secret.as_str()))),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_api::{Role, Tokens};

    use super::*;

    fn unlimited(role: Role, name: &str) -> TokenRights {
        let [prefix, service, read_prefix, read_service] = Default::default();
        TokenRights {
            role,
            name: name.into(),
            prefix,
            service,
            read_prefix,
            read_service,
        }
    }

    /// The text as Windows PowerShell writes it.
    pub(crate) fn of_powershell(text: &str) -> Vec<u8> {
        let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn the_line_is_for_nodes_and_the_rest_for_the_client() {
        let both = generate(unlimited(Role::Write, "deploy"), None).unwrap();
        let (line, secret) = both.split_once('\n').unwrap();
        let secret = secret.trim_end();
        assert!(line.starts_with("write:deploy:"), "{line}");
        assert_eq!(secret.len(), 43, "256 bits");
        let known = Token::new(Role::Write, "deploy", secret).unwrap();
        assert_eq!(known.to_string(), line);
        assert_eq!(token::token(&both), Some(secret));
        assert!(Tokens::parse(line).is_ok());
        assert!(Tokens::parse(&both).is_err(), "a node keeps no token");
    }

    #[test]
    fn a_token_in_a_file_is_its_owners_alone_and_read_back() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        let line = generate(unlimited(Role::Admin, "ops"), Some(&path)).unwrap();
        assert_eq!(line.lines().count(), 1);
        let secret = of_file(&path).unwrap();
        let known = Token::new(Role::Admin, "ops", &secret).unwrap();
        assert_eq!(known.to_string(), line.trim_end());
        std::fs::write(&path, of_powershell(&secret)).unwrap();
        assert_eq!(of_file(&path).unwrap(), secret);
        let again = generate(unlimited(Role::Admin, "ops"), Some(&path)).unwrap_err();
        assert!(again.text.contains("left as it is"), "{}", again.text);
    }

    #[test]
    fn the_list_of_a_node_has_no_token_for_a_command() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        std::fs::write(&path, "# clients\nread:ann:00\n").unwrap();
        assert!(read(&path).unwrap().is_none());
        let refused = of_file(&path).unwrap_err();
        assert!(refused.text.contains("has no token"), "{}", refused.text);
        assert!(read(Path::new("/nonexistent/token")).is_err());
    }

    #[test]
    fn a_name_that_no_line_can_have_is_refused() {
        assert!(generate(unlimited(Role::Read, "a:b"), None).is_err());
    }
}
