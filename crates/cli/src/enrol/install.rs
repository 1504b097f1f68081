//! Install: gives a host without the Debian package what dui.service needs.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

use dui::files::save::save;

pub(super) const SETTINGS: &str = "/etc/dui/dui.toml";
const PACKAGED: &str = "/usr/bin/dui";
/// The service sees no home directory, and must not run a file that a user can change.
const COPY: &str = "/usr/local/bin/dui";
const UNIT: &str = "/etc/systemd/system/dui.service";
const HEAD: &str =
    "# Each line with --systemd writes this file anew. Change it with \"systemctl edit dui\".\n";
const USERS: &str = "/etc/sysusers.d/dui.conf";

/// Whether the unit is that of [`install`], so that a newer binary must replace it and the copy.
pub(super) fn is_ours() -> bool {
    fs::read_to_string(UNIT).is_ok_and(|it| it.starts_with(HEAD))
}

/// The unit comes last, so an interrupted installation is repeated.
pub(super) fn install() -> io::Result<()> {
    let own = std::env::current_exe()?;
    let binary = if own == Path::new(PACKAGED) {
        PACKAGED
    } else {
        COPY
    };
    if own != Path::new(binary) || own.metadata()?.uid() != 0 {
        put(binary, &fs::read(own)?, 0o755)?;
    }
    if !Path::new(SETTINGS).try_exists()? {
        put(SETTINGS, include_bytes!("../../systemd/dui.toml"), 0o644)?;
    }
    put(USERS, include_bytes!("../../systemd/dui.sysusers"), 0o644)?;
    run("systemd-sysusers", USERS)?;
    let unit = include_str!("../../systemd/dui.service").replace(PACKAGED, binary);
    put(UNIT, [HEAD, &unit].concat().as_bytes(), 0o644)?;
    run("systemctl", "daemon-reload")
}

/// The modes do not depend on the umask.
fn put(path: &str, bytes: &[u8], mode: u32) -> io::Result<()> {
    let write = |path: &Path| {
        if let Some(dir) = path.parent()
            && !dir.try_exists()?
        {
            fs::create_dir_all(dir)?;
            fs::set_permissions(dir, Permissions::from_mode(0o755))?;
        }
        save(path, bytes)?;
        fs::set_permissions(path, Permissions::from_mode(mode))
    };
    write(path.as_ref()).map_err(|why| io::Error::other(format!("{path}: {why}")))
}

fn run(program: &str, argument: &str) -> io::Result<()> {
    let why = match Command::new(program).arg(argument).output() {
        Ok(done) if done.status.success() => return Ok(()),
        Ok(done) => String::from_utf8_lossy(&done.stderr).trim().into(),
        Err(error) => error.to_string(),
    };
    Err(io::Error::other(format!("{program}: {why}")))
}
