//! Pages: prints the output of `dui completions` and `dui man`.

use std::io::{self, Write};
use std::path::Path;

use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use crate::args::command;
use crate::completion;
use crate::failure::Failure;
use crate::screen::Screen;

/// Prints the completion script for a shell.
pub(crate) fn completions(shell: Shell) -> Result<(), Failure> {
    Ok(Screen::stdout().write(&completion::script(shell)?)?)
}

/// Prints the manual page of `dui`, or writes the pages of all commands to a
/// directory.
pub(crate) fn man(dir: Option<&Path>) -> Result<(), Failure> {
    let mut command = command().disable_help_subcommand(true);
    command.build();
    if let Some(dir) = dir {
        return std::fs::create_dir_all(dir)
            // `AlreadyExists` means that the path is not a directory. Call `read_dir` to get an
            // error message that says so.
            .or_else(|error| match error.kind() {
                io::ErrorKind::AlreadyExists => std::fs::read_dir(dir).map(drop),
                _ => Err(error),
            })
            .and_then(|()| write_all(&command, dir))
            .map_err(|error| {
                Failure::failed(format!("cannot write to {}: {error}", dir.display()))
            });
    }
    Ok(Screen::stdout().write(&page(&command)?)?)
}

fn write_all(command: &Command, dir: &Path) -> io::Result<()> {
    for inner in command.get_subcommands() {
        write_all(inner, dir)?;
    }
    let name = command.get_display_name();
    let name = name.unwrap_or_else(|| command.get_name());
    std::fs::write(dir.join(format!("{name}.1")), page(command)?)
}

/// The manual page of a command.
fn page(command: &Command) -> io::Result<Vec<u8>> {
    let mut page = Vec::new();
    let man = Man::new(command.clone());
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    man.render_options_section(&mut page)?;
    if command.has_subcommands() {
        man.render_subcommands_section(&mut page)?;
    }
    write_notes(command, &mut page)?;
    if command.get_version().is_some() {
        man.render_version_section(&mut page)?;
    }
    Ok(page)
}

/// Adds one section to the manual page for each note. The notes are the paragraphs that `--help`
/// shows below the options.
fn write_notes(command: &Command, page: &mut dyn Write) -> io::Result<()> {
    let notes = command.get_after_long_help();
    let notes = notes.or_else(|| command.get_after_help());
    let notes = notes.map(ToString::to_string).unwrap_or_default();
    let mut roff = Roff::new();
    for note in notes.split("\n\n") {
        if let Some((title, lines)) = note.split_once(":\n") {
            roff.control("SH", [title.to_uppercase().as_str()]);
            // The roff command `nf` (no fill) turns line wrapping off, and `fi` (fill) turns it on
            // again.
            roff.control("nf", []);
            for line in lines.lines() {
                roff.text([roman(line)]);
            }
            roff.control("fi", []);
        }
    }
    roff.to_writer(page)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn page_of(name: Option<&str>) -> String {
        let mut command = command();
        command.build();
        let inner = name.map(|name| command.find_subcommand(name).unwrap());
        String::from_utf8(page(inner.unwrap_or(&command)).unwrap()).unwrap()
    }

    #[test]
    fn a_manual_page_has_examples_variables_and_exit_codes() {
        let all = page_of(None);
        for section in ["SUBCOMMANDS", "ENVIRONMENT", "\"EXIT STATUS\"", "VERSION"] {
            assert!(
                all.contains(&format!(".SH {section}\n")),
                "{section}: {all}"
            );
        }
        let watch = page_of(Some("watch"));
        assert!(watch.contains(".SH EXAMPLES\n.nf\n  dui watch"), "{watch}");
        assert!(!watch.contains(".SH VERSION"), "{watch}");
    }
}
