//! Command: runs the `--backup-command` of a node once. A guard ends all that it starts, at the
//! latest with the node.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use futures_util::future::BoxFuture;
use nix::unistd::{AccessFlags, access};

use crate::command_guard;
use crate::exec::{End, GRACE, Job};

const VARIABLE: &str = "DUI_BACKUP_FILE";
/// The guard kills the command this much before the node would kill the guard.
const HEAD_START: Duration = Duration::from_millis(500);

/// The output can have secrets. So it goes only to the log, and not into the error.
pub(crate) fn run(
    script: String,
    file: PathBuf,
    time_max: Duration,
) -> BoxFuture<'static, Result<(), String>> {
    let file = absolute(&file).unwrap_or(file);
    Box::pin(async move {
        let (reason, output) = match complete(&script, &file, time_max).await {
            Ok((End::Code(0), _)) => {
                tracing::info!(target: "dui", event = "backup_command_done", file = %file.display());
                return Ok(());
            }
            Ok((end, output)) => (format!("it ended with {end}"), output),
            Err(why) => (format!("it does not start: {why}"), Vec::new()),
        };
        tracing::error!(
            target: "dui", event = "backup_command_failed", file = %file.display(), reason,
            output = &*String::from_utf8_lossy(output.trim_ascii()),
        );
        Err(reason)
    })
}

async fn complete(script: &str, file: &Path, time_max: Duration) -> Result<(End, Vec<u8>), String> {
    let words = match has_shell() {
        true => ["sh", "-c", script].map(OsString::from).into(),
        false => words(script, &file.to_string_lossy())?,
    };
    let guard = command_guard::of_node(&words, time_max + GRACE - HEAD_START);
    let (mut command, _pipe) = guard.map_err(|it| it.to_string())?;
    command.env(VARIABLE, file);
    let job = Job {
        command,
        variables: Vec::new(),
        input: Vec::new(),
        time_max,
    };
    // A dropped job would kill only the guard. If this future is dropped, the pipe closes instead.
    let ended = tokio::spawn(job.output(0)).await;
    let ended = ended.map_err(|it| it.to_string())?;
    let (end, written) = ended.map_err(|it| it.to_string())?;
    Ok((end, written.stderr))
}

fn has_shell() -> bool {
    let path = env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    env::split_paths(&path).any(|it| access(&it.join("sh"), AccessFlags::X_OK).is_ok())
}

/// What a shell would make of a script that is one program with arguments.
fn words(script: &str, file: &str) -> Result<Vec<OsString>, String> {
    let forms = [format!("${{{VARIABLE}}}"), format!("${VARIABLE}")];
    let with = |text: &str, file| text.replace(&forms[0], file).replace(&forms[1], file);
    let mut quote = None;
    let needs_shell = with(script.trim(), "").chars().any(|it| {
        match (quote, it) {
            (None, '\'' | '"') => quote = Some(it),
            (Some(open), _) if open == it => quote = None,
            (None, _) => return "|&;<>()`$*?\n".contains(it),
            (Some(open), _) => return open == '"' && "`$".contains(it),
        }
        false
    });
    let words = shlex::split(script).filter(|it| !needs_shell && !it.is_empty());
    let words = words.ok_or_else(|| {
        format!("there is no sh, so it must be one program with its arguments, and ${VARIABLE} its only variable")
    })?;
    Ok(words.iter().map(|it| with(it, file).into()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_shell_only_a_plain_command_runs() {
        let script = r#"/up "$DUI_BACKUP_FILE" --to=${DUI_BACKUP_FILE}.x 'a?b&c $d'"#;
        let right = ["/up", "/a b", "--to=/a b.x", "a?b&c $d"].map(OsString::from);
        assert_eq!(words(script, "/a b"), Ok(right.into()));
        for script in [
            "a | b",
            "a >b",
            "a $HOME",
            "a \"$HOME\"",
            "a\nb",
            "a *",
            "a 'b",
            " ",
        ] {
            assert!(words(script, "f").is_err(), "{script}");
        }
    }
}
