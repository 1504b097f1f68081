//! Host: completes the options of a node with what its container says.

use std::env;
use std::path::PathBuf;

use dui_node::core::{Keyring, NodeName};
use dui_node::{Options, Place, Provider};

use super::fields::Config;
use crate::files::keys;

impl Config {
    /// Makes a start wait for an address that has not come yet. `tell` gets the reason.
    #[doc(hidden)]
    pub fn waiting(mut self, tell: fn(&str)) -> Self {
        self.on_wait = Some(tell);
        self
    }

    /// The data directory of `dui init` and `dui join`, if they are given none.
    #[doc(hidden)]
    pub fn default_host_dir() -> Result<PathBuf, String> {
        let variable = |name| {
            env::var_os(name)
                .map(PathBuf::from)
                .filter(|it| it.is_absolute())
        };
        let of_root = || nix::unistd::geteuid().is_root().then(|| "/var/lib".into());
        let state = variable("XDG_STATE_HOME")
            .or_else(of_root)
            .or_else(|| Some(variable("HOME")?.join(".local/state")));
        Ok(state
            .ok_or("this user has no home directory: pass --data-dir")?
            .join("dui"))
    }

    /// The names and addresses of `peers`, and those of the discovery by DNS.
    #[cfg(feature = "http")]
    pub(crate) fn named_hosts(&self, peers: &[dui_node::PeerPlace]) -> Vec<String> {
        let by_dns = self.node.discovery.iter().filter_map(|it| match it {
            Provider::Dns(place) => Some(place),
            _ => None,
        });
        let hosts = peers.iter().chain(by_dns).filter_map(|it| match &it.host {
            dui_node::Host::Address(ip) => Some(ip.to_string()),
            dui_node::Host::Name(name) => Some(name.clone()),
            dui_node::Host::LinkLocal { .. } => None,
        });
        hosts.collect()
    }

    /// The cluster keys. Reads the key file in this thread.
    #[doc(hidden)]
    pub fn read_keys(&self) -> Result<Keyring, String> {
        match &self.key_file {
            Some(path) => Ok(keys::read(path)?.0),
            None => Ok(self.node.keys.clone()),
        }
    }

    /// `keys` are those of the key file, if there is one.
    #[doc(hidden)]
    pub fn options(&self, keys: Keyring) -> Result<Options, String> {
        let mut options = self.node.clone();
        if self.key_file.is_some() {
            options.keys = keys;
        }
        if !self.join.is_empty() {
            options.discovery.push(Provider::Static(self.join.clone()));
        }
        options.name = options.name.or_else(name_of_container);
        let pod_ip = env::var_os("POD_IP").unwrap_or_default();
        with_pod_ip(options, &pod_ip.to_string_lossy())
    }
}

fn with_pod_ip(mut options: Options, text: &str) -> Result<Options, String> {
    let bind_decides = match &options.bind {
        Place::Address(ip) => !ip.is_unspecified(),
        Place::LinkLocal { .. } | Place::Subnet(_) | Place::Named(_) => true,
        Place::Auto => false,
    };
    // If `--bind` gives the address, the variable is probably inherited, and not meant for dui.
    if text.is_empty() || bind_decides && options.advertise.is_none() {
        return Ok(options);
    }
    options.pod_ip = Some(text.parse().map_err(|_| {
        format!(
            "POD_IP: '{text}' is not an IP address: set POD_IP from status.podIP (fieldRef), or \
             pass the address with --bind"
        )
    })?);
    Ok(options)
}

/// The host name, if this process is the first of a container. In Kubernetes, it names the pod.
fn name_of_container() -> Option<NodeName> {
    if std::process::id() != 1 {
        return None;
    }
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
    name.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_pod_ip_that_is_no_address_is_refused_where_it_matters() {
        for bind in ["auto", "0.0.0.0"] {
            let with = |text| with_pod_ip(Config::new().bind(bind.parse().unwrap()).node, text);
            let problem = with("$(POD_IP)").unwrap_err();
            assert!(problem.contains("$(POD_IP)") && problem.contains("status.podIP"));
            assert_eq!(with("10.0.0.7").unwrap().pod_ip, "10.0.0.7".parse().ok());
            assert_eq!(with("").unwrap().pod_ip, None);
        }
        assert_eq!(
            with_pod_ip(Options::default(), "junk").unwrap().pod_ip,
            None
        );
    }
}
