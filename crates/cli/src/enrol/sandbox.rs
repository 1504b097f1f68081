//! Sandbox: the lines of a drop-in that open dui.service as far as the settings need.

use std::collections::BTreeSet;
use std::path::{PathBuf, absolute};

pub(super) const DATA: &str = "/var/lib/dui";
/// `PrivateUsers` would void the capability.
const LOW_PORTS: &str = "AmbientCapabilities=CAP_NET_BIND_SERVICE\n\
    CapabilityBoundingSet=CAP_NET_BIND_SERVICE\nPrivateUsers=no\n";
/// The places that the unit hides, and what shows them.
const HIDDEN: [(&[&str], &str); 2] = [
    (&["/home", "/root", "/run/user"], "ProtectHome=read-only\n"),
    (&["/tmp", "/var/tmp"], "PrivateTmp=no\n"),
];

/// `settings` has the name, the placeholder and the text of each setting.
pub(super) fn openings<'a>(settings: impl Iterator<Item = (&'a str, &'a str, &'a str)>) -> String {
    let mut lines = BTreeSet::new();
    for (name, placeholder, text) in settings {
        let paths = match placeholder {
            "FILE" | "DIR" => vec![text],
            _ if name == "discovery" => text
                .split(',')
                .filter_map(|it| it.trim().strip_prefix("file:"))
                .collect(),
            "COMMAND" => text
                .split_whitespace()
                .filter(|it| it.starts_with('/'))
                .collect(),
            _ => Vec::new(),
        };
        for path in paths.into_iter().filter_map(|it| absolute(it).ok()) {
            let hiding = HIDDEN
                .iter()
                .filter(|it| it.0.iter().any(|place| path.starts_with(place)));
            lines.extend(hiding.map(|it| it.1.to_owned()));
        }
        if let Some(dir) = written(name, text) {
            // A missing disk must fail the backups, and not the start.
            let path = dir
                .display()
                .to_string()
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('%', "%%");
            lines.insert(format!(
                "ReadWritePaths=\"-{}\"\n",
                path.replace(['\n', '\r'], " ")
            ));
        }
        if placeholder == "PORT" && matches!(text.parse(), Ok(1..1024_u16)) {
            lines.insert(LOW_PORTS.into());
        }
    }
    lines.into_iter().collect()
}

/// The directory of this setting, if the node writes there and systemd does not provide it.
pub(super) fn written(name: &str, text: &str) -> Option<PathBuf> {
    let dir = absolute(text).ok().filter(|_| name == "backup-dir")?;
    (!dir.starts_with(DATA)).then_some(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_setting_needs_is_opened() {
        let of = |setting| openings([setting, ("data-dir", "DIR", DATA)].into_iter());
        assert_eq!(of(("dns-port", "PORT", "8600")), "");
        assert_eq!(of(("dns-port", "PORT", "53")), LOW_PORTS);
        assert_eq!(
            of(("tls-cert", "FILE", "/home/ann/a.pem")),
            "ProtectHome=read-only\n"
        );
        assert_eq!(
            of(("discovery", "LIST", "multicast,file:/tmp/peers")),
            "PrivateTmp=no\n"
        );
        assert_eq!(
            of(("backup-dir", "DIR", "/b/%h \"\nUser=root")),
            "ReadWritePaths=\"-/b/%%h \\\" User=root\"\n"
        );
    }
}
