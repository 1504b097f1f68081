//! Systemd: sets up the data directory of dui.service, and starts that service.
//!
//! This command founds or joins, and not the service. So the operator sees each error, and no token
//! is written to a file or to the journal.

use std::fmt::Write;
use std::fs::{self, Permissions};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;
use std::process::Command;

use clap::CommandFactory;
use dui::files::save::save;
use dui::host::home::Home;
use dui::{Error, Server};
use nix::unistd::geteuid;

use super::install::{SETTINGS, install, is_ours};
use super::sandbox::{self, DATA};
use crate::args::Cli;
use crate::failure::Failure;
use crate::log::Log;
use crate::run::{not_started, tell_awaited};
use crate::screen::Screen;
use crate::settings::{Flags, Loaded, Way, load_for};
use crate::text::Text;

const UNIT: &str = "dui.service";
const DROP_INS: &str = "/etc/systemd/system/dui.service.d";

/// Returns the address of the node's client port.
pub(super) async fn hand_over(flags: Flags, way: Way, role: &str) -> Result<SocketAddr, Failure> {
    let is_installed = systemctl("cat").is_ok();
    if !is_installed && systemctl("show").is_err() {
        return Err(Failure::config(format!(
            "--systemd needs {UNIT}, and systemd does not run here: leave out --systemd"
        )));
    }
    if !geteuid().is_root() {
        return Err(Failure::config(
            "--systemd needs root: run the line with sudo",
        ));
    }
    if !is_installed || is_ours() {
        install().map_err(|why| Failure::failed(format!("cannot install {UNIT}: {why}")))?;
    }
    let flags = flags.by(way).or("role", role).or("data-dir", DATA);
    let loaded = load_for(&flags, Some(Path::new(SETTINGS)), Cli::command)
        .map_err(|it| Failure::config(it.join("\n")))?;
    // The log says what the join waits for.
    Log::new(
        loaded.settings.log_format.value,
        loaded.settings.log_level.value,
    )
    .install();
    let was_running = systemctl("is-active").is_ok();
    systemctl("stop")?;
    if let Err(error) = set_up(&loaded).await {
        if was_running {
            _ = systemctl("start");
        }
        return Err(not_started(&loaded.settings, &error));
    }
    // `enable` also makes systemd read the drop-in.
    systemctl("enable")?;
    systemctl("start").map_err(|_| {
        Failure::failed(format!(
            "this host has its keys, but {UNIT} does not start: \"journalctl -u dui\" says why\n\
             correct that, and run the line again; the user dui must be able to read each file \
             that a flag names"
        ))
    })?;
    Screen::stdout().print(&Text::line(format!(
        "{UNIT} runs this {role}. \"journalctl -u dui\" shows its log."
    )))?;
    let usual = (Ipv4Addr::LOCALHOST, loaded.settings.client_port.value.0).into();
    Ok(Home::at(None).map_or(usual, |it| it.address))
}

async fn set_up(loaded: &Loaded) -> Result<(), Error> {
    // When systemd finds the directory with another owner, it gives all files to the service's user.
    match chown(DATA, Some(0), Some(0)) {
        Err(why) if why.kind() != io::ErrorKind::NotFound => {
            return Err(Error::Config(format!("cannot take over {DATA}: {why}")));
        }
        _ => Server::set_up(loaded.config.clone().waiting(tell_awaited)).await?,
    }
    for dir in loaded
        .texts()
        .filter_map(|(name, _, text)| sandbox::written(name, text))
    {
        provide(&dir)
            .map_err(|why| Error::Config(format!("cannot create {}: {why}", dir.display())))?;
    }
    let text = drop_in(loaded.variables()) + &sandbox::openings(loaded.texts());
    let file = Path::new(DROP_INS).join("host.conf");
    let written = fs::create_dir_all(DROP_INS).and_then(|()| save(&file, text.as_bytes()));
    written
        .and_then(|()| fs::set_permissions(&file, Permissions::from_mode(0o644)))
        .map_err(|why| Error::Config(format!("cannot write {}: {why}", file.display())))
}

/// Gives a directory for backups to the service's user. One with other files keeps its owner.
fn provide(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let is_ours = |it: &str| it == "lost+found" || it.starts_with("dui-");
    let mut names = fs::read_dir(dir)?.flatten().map(|it| it.file_name());
    if names.all(|it| is_ours(&it.to_string_lossy())) {
        // A static binary cannot look users up. If this fails, the condition `backup_failing` tells.
        Command::new("chown").arg("dui:").arg(dir).status()?;
    }
    Ok(())
}

fn drop_in(variables: impl Iterator<Item = (String, String)>) -> String {
    let mut text = format!(
        "# The flags of \"dui init\" or \"dui join\". They win over {SETTINGS}.\n[Service]\n"
    );
    for (name, value) in variables {
        _ = write!(text, "Environment=\"{name}=");
        for it in value.chars() {
            _ = match it {
                '%' => write!(text, "%%"),
                '"' | '\\' | ..' ' => write!(text, "\\x{:02x}", it as u32),
                _ => write!(text, "{it}"),
            };
        }
        text.push_str("\"\n");
    }
    text
}

fn systemctl(verb: &str) -> Result<(), Failure> {
    let why = match Command::new("systemctl").args([verb, UNIT]).output() {
        Ok(done) if done.status.success() => return Ok(()),
        Ok(done) => String::from_utf8_lossy(&done.stderr).trim().into(),
        Err(error) => error.to_string(),
    };
    Err(Failure::failed(format!("systemctl {verb} {UNIT}: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_stays_text_in_the_unit() {
        let text = drop_in([("DUI_TAG".into(), "a=%h \"é\\\nUser=root".into())].into_iter());
        assert_eq!(
            text.lines().last(),
            Some(r#"Environment="DUI_TAG=a=%%h \x22é\x5c\x0aUser=root""#)
        );
    }
}
