//! Plan: converts the settings to the options of a node on this machine.

use dui_node::core::{Keyring, NodeName};
use dui_node::{Options, Place, Port, Provider};

use crate::settings::{
    AdvertiseAddress, AlarmClears, BindAddress, Compaction, PortNumber, Settings, Sourced,
};

/// The options of a node with these settings.
///
/// `pod_ip` is the value of the variable `POD_IP`, which contains the pod's address in Kubernetes.
///
/// # Errors
/// If `pod_ip` is needed, but is not an address.
pub(crate) fn options(
    settings: &Settings,
    keys: Keyring,
    pod_ip: Option<&str>,
) -> Result<Options, String> {
    let BindAddress(bind) = settings.bind.value.clone();
    let advertise = settings.advertise.value.clone();
    let advertise = advertise.map(|AdvertiseAddress(address)| address);
    let bind_decides = match &bind {
        Place::Address(ip) => !ip.is_unspecified(),
        Place::LinkLocal { .. } | Place::Subnet(_) | Place::Named(_) => true,
        Place::Auto => false,
    };
    let pod_ip = match pod_ip.filter(|text| !text.is_empty()) {
        // The node's address comes from `--bind`, so ignore `POD_IP`, even if its value is invalid.
        // The variable was probably inherited from the parent process, and is not meant for dui.
        Some(_) if bind_decides && advertise.is_none() => None,
        Some(text) => Some(text.parse().map_err(|_| {
            format!(
                "POD_IP: '{text}' is not an IP address: set POD_IP from status.podIP (fieldRef), \
                 or pass the address with --bind"
            )
        })?),
        None => None,
    };
    Ok(Options {
        cluster: settings.cluster.value.clone(),
        name: settings.name.value.clone(),
        role: settings.role.value,
        tags: settings.tag.value.0.clone(),
        bind,
        advertise,
        pod_ip,
        peer_port: port(&settings.peer_port),
        discovery_port: Port {
            number: settings.discovery_port.value.0.get(),
            asked: settings.discovery_port.asked(),
        },
        discovery: providers(settings),
        data_dir: settings.data_dir.value.clone(),
        keys,
        insecure: settings.insecure.value,
        expect: settings.expect.value.0,
        ephemeral: settings.ephemeral.value,
        voters_max: settings.voters_max.value.0,
        quota_bytes: settings.quota_bytes.value.0,
        manual_alarm: settings.alarm_clears.value == AlarmClears::Manual,
        compaction: settings.compaction.value == Compaction::Auto,
        leave_timeout: settings.leave_timeout.value,
        shared_bytes_max: settings.shared_memory.value.0,
        tombstone_bytes_max: settings.tombstone_memory.value.0,
        tombstone_life: settings.tombstone_life.value.0,
        clock_ahead_max: settings.clock_ahead_max.value.0,
        request_bytes_max: settings.request_memory.value.0,
        ..Options::default()
    })
}

/// If this node is the main process (PID 1) of a container, returns the container's host name. In
/// Docker, the host name is the id of the container, unless the user has set another name. In
/// Kubernetes, it is the name of the pod.
pub(crate) fn name_of_container() -> Option<NodeName> {
    if std::process::id() != 1 {
        return None;
    }
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
    name.trim().parse().ok()
}

/// Converts a port setting to a `Port`. The result records whether the user set the port.
pub(crate) fn port(setting: &Sourced<PortNumber>) -> Port {
    let PortNumber(number) = setting.value;
    Port {
        number,
        asked: setting.asked(),
    }
}

/// The ports that work like the client port, if the user has set them, with their names.
pub(crate) fn further_ports(settings: &Settings) -> impl Iterator<Item = (&'static str, Port)> {
    let all = [
        ("etcd", settings.etcd_port.value),
        ("consul", settings.consul_port.value),
    ];
    all.into_iter().filter_map(|(what, port)| {
        let (PortNumber(number), asked) = (port?, true);
        Some((what, Port { number, asked }))
    })
}

/// The discovery providers from `--discovery`, and one more provider for the addresses from
/// `--join`.
fn providers(settings: &Settings) -> Vec<Provider> {
    let mut providers = settings.discovery.value.0.clone();
    let join = &settings.join.value;
    if !join.is_empty() {
        providers.push(Provider::Static(join.clone()));
    }
    providers
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::settings::{Flags, load};

    fn planned(variables: &[(&str, &str)]) -> Result<Options, String> {
        with_pod_ip(variables, None)
    }

    fn with_pod_ip(variables: &[(&str, &str)], pod_ip: Option<&str>) -> Result<Options, String> {
        let variable = |name: &str| {
            let found = variables.iter().find(|(variable, _)| *variable == name);
            found.map(|(_, text)| text.to_string())
        };
        let loaded = load(&Flags::default(), &variable, None).unwrap();
        options(&loaded.settings, Keyring::default(), pod_ip)
    }

    #[test]
    fn the_defaults_are_those_of_an_embedded_node() {
        let planned = planned(&[]).unwrap();
        assert_eq!(format!("{planned:?}"), format!("{:?}", Options::default()));
    }

    #[test]
    fn join_adds_to_discovery_and_stands_alone_beside_none() {
        let two = planned(&[("DUI_JOIN", "10.0.0.1,10.0.0.2")])
            .unwrap()
            .discovery;
        assert_eq!(two.len(), 3);
        let alone = planned(&[("DUI_JOIN", "10.0.0.1"), ("DUI_DISCOVERY", "none")]).unwrap();
        let address = "10.0.0.1:7781".parse().unwrap();
        assert_eq!(alone.discovery, vec![Provider::Static(vec![address])]);
        assert!(
            planned(&[("DUI_DISCOVERY", "none")])
                .unwrap()
                .discovery
                .is_empty()
        );
    }

    #[test]
    fn a_port_that_somebody_chose_is_remembered_as_such() {
        let planned = planned(&[("DUI_PEER_PORT", "7781")]).unwrap();
        assert!(planned.peer_port.asked);
        assert!(!planned.discovery_port.asked);
    }

    #[test]
    fn the_port_for_clients_of_etcd_is_closed_unless_somebody_chose_it() {
        let port = |text: &str| {
            let variable = |name: &str| (name == "DUI_ETCD_PORT").then(|| text.to_owned());
            let loaded = load(&Flags::default(), &variable, None).unwrap();
            further_ports(&loaded.settings).next().map(|(_, port)| port)
        };
        assert!(port("").is_none());
        let chosen = port("2379").unwrap();
        assert!(chosen.number == 2379 && chosen.asked);
    }

    #[test]
    fn a_pod_ip_that_is_no_address_is_refused_where_it_matters() {
        for bind in ["auto", "0.0.0.0"] {
            let with = |text| with_pod_ip(&[("DUI_BIND", bind)], Some(text));
            let problem = with("$(POD_IP)").unwrap_err();
            assert!(problem.contains("$(POD_IP)") && problem.contains("status.podIP"));
            assert_eq!(with("10.0.0.7").unwrap().pod_ip, "10.0.0.7".parse().ok());
            assert_eq!(with("").unwrap().pod_ip, None);
        }
        assert_eq!(with_pod_ip(&[], Some("junk")).unwrap().pod_ip, None);
    }
}
