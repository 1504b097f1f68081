//! Host node: how to start the node that this host already has.
//!
//! On such a host, a bare `dui run` starts another cluster, which is empty and open. It takes the
//! port of the host's node, so clients could write to it by mistake.

use std::env;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use dui::Config;
use dui::host::home::Home;
use dui_client::Error;

/// `dui init --systemd` and `dui join --systemd` write this. Unlike the data, all users can see it.
const DROP_IN: &str = "/etc/systemd/system/dui.service.d/host.conf";
const ENABLED: &str = "/etc/systemd/system/multi-user.target.wants/dui.service";
const START_SERVICE: &str = "start dui.service, which has the data directory /var/lib/dui, with \
     \"sudo systemctl start dui\"; if it does not come up, \"journalctl -u dui\" says why";

/// The text of an error. If no node of this host answers, it tells how to start the right one.
pub(crate) fn explain(error: &Error) -> String {
    if let Error::Unreachable { address, why } = error
        && ["//127.", "//localhost:", "//[::1]"]
            .iter()
            .any(|it| address.contains(it))
        && Home::at(None).is_none()
        && let Some(remedy) = remedy().or_else(|| has(ENABLED).then(|| START_SERVICE.into()))
    {
        return format!("no node answers at {address} ({why}): {remedy}");
    }
    error.to_string()
}

/// `None` unless `dui init` or `dui join` has set up this host. This waits for the disk.
pub(crate) fn remedy() -> Option<String> {
    if has(DROP_IN) {
        return Some(START_SERVICE.into());
    }
    let chosen = env::var_os("DUI_DATA_DIR").filter(|it| !it.is_empty());
    let dirs = chosen.map(PathBuf::from).into_iter();
    let mut dirs = dirs.chain(Config::default_host_dir());
    let dir = dirs.find(|it| Config::new().data_dir(it).is_enrolled() == Ok(true))?;
    Some(format!(
        "start the node of this host with \"dui run --data-dir {}\"",
        dir.display()
    ))
}

/// After an error of the disk, the service is the safer advice.
fn has(file: &str) -> bool {
    match Path::new(file).try_exists() {
        Ok(is_there) => is_there,
        Err(error) => error.kind() != ErrorKind::PermissionDenied,
    }
}
