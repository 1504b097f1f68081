//! Home: reads `~` at the beginning of a path as the home directory. A shell does that for a flag,
//! but nothing does it for the settings file or for `--data-dir=~/dui`.

use std::fs;
use std::io::ErrorKind;

/// Returns the path that `text` means, and a warning if that is not what it seems to mean.
///
/// # Errors
/// If the path needs `home`, and there is none.
pub(super) fn expand(text: &str, home: Option<&str>) -> Result<(String, Option<String>), String> {
    let Some(rest) = text
        .strip_prefix('~')
        .filter(|it| it.is_empty() || it.starts_with('/'))
    else {
        return Ok((text.into(), None));
    };
    if is_in_use(text) {
        let warning = format!(
            "{text} is taken from the directory named ~ in the working directory, because it has \
             data: stop the node and move the data to the home directory, or write ./{text}"
        );
        return Ok((text.into(), Some(warning)));
    }
    let home = home.ok_or("the path begins with ~, but HOME is not set: write the whole path")?;
    Ok((format!("{}{rest}", home.trim_end_matches('/')), None))
}

/// Whether a release that took `~` literally may have used this path. In doubt it has: a node that
/// began with an empty directory instead would have lost its data.
fn is_in_use(path: &str) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) => error.kind() != ErrorKind::NotFound,
    }
}
