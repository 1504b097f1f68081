//! Confirm: asks before a command does something grave.

use std::io::{self, BufRead, IsTerminal, Write};

use crate::failure::Failure;

/// Shows the warning `what`, and asks the user to confirm. With `--yes`, nothing is asked. Without
/// `--yes` and without a terminal, returns an error.
pub(crate) fn ask(what: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    let refused = |text: &str| Failure::usage(format!("{what}\n{text}"));
    if !io::stdin().is_terminal() {
        return Err(refused(
            "Cannot ask for confirmation without a terminal: if you are sure, add --yes.",
        ));
    }
    let mut stderr = io::stderr().lock();
    let asked = write!(stderr, "{what}\nGo on? [y/N] ").and_then(|()| stderr.flush());
    let mut answer = String::new();
    let read = asked.and_then(|()| io::stdin().lock().read_line(&mut answer));
    read.map_err(|error| {
        Failure::failed(format!(
            "cannot ask for confirmation: {error}; nothing was changed"
        ))
    })?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::failed("nothing was changed")),
    }
}
