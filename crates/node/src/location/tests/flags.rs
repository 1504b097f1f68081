//! Flags: tests how the values of `--bind` and `--advertise` resolve to addresses.

use super::*;

#[test]
fn what_is_bound_is_told_unless_somebody_says_otherwise() {
    Scene::bind("10.0.0.7")
        .has(&TWO)
        .settles("10.0.0.7", "10.0.0.7", "bound");
    Scene::bind("eth1")
        .has(&TWO)
        .settles("192.168.1.2", "192.168.1.2", "bound");
    let outside = Scene::bind("eth1").has(&TWO).advertise("203.0.113.9");
    outside.settles("192.168.1.2", "203.0.113.9", "--advertise");
    let by_interface = Scene::bind("0.0.0.0").has(&TWO).advertise("eth1");
    by_interface.settles("0.0.0.0", "192.168.1.2", "--advertise");
}

#[test]
fn an_interface_gives_its_ipv4_address_before_its_ipv6_one() {
    let here = [
        ("eth0", "fd00::7"),
        ("eth0", "10.0.0.7"),
        ("eth6", "fd00::8"),
        ("eth6", "fe80::1"),
    ];
    Scene::bind("eth0")
        .has(&here)
        .settles("10.0.0.7", "10.0.0.7", "bound");
    Scene::bind("eth6")
        .has(&here)
        .settles("fd00::8", "fd00::8", "bound");
    let error = Scene::bind("wlan0")
        .has(&here)
        .at()
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("wlan0") && error.contains("10.0.0.7 (eth0)"),
        "{error}"
    );
}

#[test]
fn auto_binds_what_is_advertised_if_it_is_ours_and_what_the_rules_say_if_not() {
    let auto = || Scene::bind("auto").has(&TWO);
    auto()
        .advertise("192.168.1.2")
        .settles("192.168.1.2", "192.168.1.2", "--advertise");
    auto()
        .advertise("eth0")
        .settles("10.0.0.7", "10.0.0.7", "--advertise");
    let translated = auto().advertise("203.0.113.9").pod_ip("10.0.0.7");
    translated.settles("10.0.0.7", "203.0.113.9", "--advertise");
}

#[test]
fn a_name_to_advertise_is_ours_or_the_one_that_is_translated_to_ours() {
    let auto = || {
        Scene::bind("auto")
            .has(&TWO)
            .advertise("db-1.example")
            .pod_ip("10.0.0.7")
    };
    let named = |to: &[&str]| auto().resolves("db-1.example", to);
    named(&["192.168.1.2", "10.9.9.9"]).settles("192.168.1.2", "192.168.1.2", "--advertise");
    named(&["203.0.113.9"]).settles("10.0.0.7", "203.0.113.9", "--advertise");
    // On Debian, `/etc/hosts` has both a loopback address and a network address for the machine's
    // own name. The node must ignore the loopback address.
    named(&["127.0.1.1", "192.168.1.2"]).settles("192.168.1.2", "192.168.1.2", "--advertise");
}

#[test]
fn a_loopback_address_is_not_told_beyond_loopback_by_whatever_name() {
    let bound = |bind: &str, told: &str| {
        Scene::bind(bind)
            .has(&TWO[..1])
            .advertise(told)
            .resolves("localhost", &["127.0.0.1"])
            .resolves("db-1.example", &["127.0.1.1"])
    };
    for bind in ["10.0.0.7", "eth0", "0.0.0.0"] {
        for told in ["127.0.0.1", "127.0.0.9", "lo", "localhost", "db-1.example"] {
            let error = bound(bind, told).at().unwrap_err();
            assert!(
                matches!(error, StartError::AdvertiseUnusable { .. }),
                "{bind} {told}: {error}"
            );
            assert!(error.to_string().contains("loopback"), "{error}");
        }
    }
    let debian = bound("auto", "db-1.example").at().unwrap_err();
    assert!(debian.to_string().contains("127.0.1.1"), "{debian}");
    // A node that is bound to loopback can advertise a loopback address, in any of these forms.
    for told in ["127.0.0.1", "lo", "localhost"] {
        bound("127.0.0.1", told).settles("127.0.0.1", "127.0.0.1", "");
    }
}

#[test]
fn the_broadcast_address_of_a_network_of_this_machine_is_no_place() {
    let scene = |bind: &str, told: &str| {
        Scene::bind(bind)
            .candidate("eth0", "10.0.4.7", Some("255.255.252.0"), Rank::Stable)
            .candidate("ppp0", "10.9.0.1", Some("255.255.255.255"), Rank::Stable)
            .candidate("p2p0", "10.9.1.0", Some("255.255.255.254"), Rank::Stable)
            .advertise(told)
    };
    for told in ["10.0.7.255", "10.0.4.0", "255.255.255.255", "224.0.0.1"] {
        let error = scene("10.0.4.7", told).at().unwrap_err();
        assert!(matches!(error, StartError::AdvertiseUnusable { .. }));
        let error = scene(told, "10.0.4.7").at().unwrap_err();
        assert!(matches!(error, StartError::BindUnusable { .. }), "{error}");
    }
    // None of these addresses is a broadcast address. The first two addresses are inside the /22
    // network. The other addresses belong to point-to-point links, where both ends have ordinary
    // addresses.
    for at in ["10.0.4.255", "10.0.5.0", "10.9.0.1", "10.9.1.0", "10.9.1.1"] {
        scene("10.0.4.7", at).settles("10.0.4.7", at, "--advertise");
    }
}

#[test]
fn an_ipv4_address_in_ipv6_form_is_the_ipv4_address() {
    let mapped = Scene::bind("::ffff:10.0.0.7").has(&TWO);
    mapped
        .advertise("::ffff:192.168.1.2")
        .settles("10.0.0.7", "192.168.1.2", "--advertise");
    for told in ["::ffff:127.0.0.1", "::ffff:224.0.0.1", "::ffff:0.0.0.0"] {
        let error = Scene::bind("10.0.0.7").has(&TWO).advertise(told).at();
        assert!(
            matches!(error, Err(StartError::AdvertiseUnusable { .. })),
            "{told}"
        );
    }
}

#[test]
fn a_name_that_does_not_resolve_or_leads_to_several_leaves_it_to_the_next_rule() {
    let auto = || {
        Scene::bind("auto")
            .has(&TWO)
            .advertise("db-1.example")
            .pod_ip("10.0.0.7")
    };
    for scene in [
        auto(),
        auto().resolves("db-1.example", &["203.0.113.9", "203.0.113.10"]),
        auto().resolves("db-1.example", &["10.0.0.7", "192.168.1.2"]),
    ] {
        let at = scene.settles("10.0.0.7", "10.0.0.7", "POD_IP");
        assert!(
            at.skipped()[0].starts_with("--advertise"),
            "{:?}",
            at.skipped()
        );
    }
}

// --- link-local addresses, which need their interface ---

#[test]
fn a_link_local_address_is_bound_with_its_interface_and_told_without() {
    let twice = [("eth0", "fe80::1"), ("eth1", "fe80::1")];
    let scene = |bind: &str| Scene::bind(bind).has(&twice).has(&TWO[..1]);
    for bind in [
        "fe80::1%eth1",
        "fe80::1%2",
        "fe80::1%eth1-by-its-long-other-name",
    ] {
        let at = scene(bind).settles("fe80::1", "fe80::1", "bound");
        assert_eq!(at.bind.to_string(), "fe80::1%2", "{bind}");
    }
    let told = scene("auto").advertise("fe80::1%eth0").at().unwrap();
    assert_eq!(told.bind.to_string(), "fe80::1%1");
    let either = scene("fe80::1").at().unwrap_err().to_string();
    assert!(either.contains("fe80::1%INTERFACE"), "{either}");
    let gone = scene("fe80::9").at().unwrap_err().to_string();
    assert!(gone.contains("no interface with fe80::9"), "{gone}");
    let none = scene("fe80::1%eth7").at().unwrap_err().to_string();
    assert!(none.contains("'eth7' with fe80::1"), "{none}");
    // The node is bound to 10.0.0.7, so other nodes could not reach it at this link-local address.
    // It must not advertise that address.
    let elsewhere = scene("10.0.0.7").advertise("fe80::1%eth0").at();
    assert!(matches!(
        elsewhere,
        Err(StartError::AdvertiseUnusable { .. })
    ));
}

#[test]
fn link_local_peers_that_were_named_show_the_way_and_nothing_else_leads_there() {
    let only = [("eth0", "fe80::7"), ("eth1", "fe80::8")];
    for bind in ["auto", "eth0"] {
        let error = Scene::bind(bind).has(&only).at().unwrap_err().to_string();
        assert!(error.contains("fe80::7%eth0"), "{error}");
    }
    let scene = Scene::bind("auto").has(&only).joins("fe80::9%eth1");
    let at = scene.routes("[fe80::9%2]:7781", "fe80::8").at().unwrap();
    assert_eq!(at.bind.to_string(), "fe80::8%2");
}

#[test]
fn an_interface_is_found_by_its_other_names() {
    let scene = Scene::bind("eth1-by-its-long-other-name").has(&TWO);
    scene.settles("192.168.1.2", "192.168.1.2", "bound");
    let told = Scene::bind("0.0.0.0").has(&TWO);
    told.advertise("eth1-by-its-long-other-name")
        .settles("0.0.0.0", "192.168.1.2", "--advertise");
}

// --- subnets ---

#[test]
fn a_subnet_is_the_own_address_in_it() {
    let three = [TWO[0], TWO[1], ("eth1", "10.0.1.9")];
    let scene = |bind: &str| Scene::bind(bind).has(&three);
    scene("10.0.1.0/24").settles("10.0.1.9", "10.0.1.9", "bound");
    scene("192.168.1.77/16").settles("192.168.1.2", "192.168.1.2", "bound");
    for (bind, parts) in [
        (
            "10.0.0.0/8",
            ["2 addresses", "10.0.0.7 (eth0), 10.0.1.9 (eth1)"],
        ),
        (
            "10.77.0.0/24",
            ["no address in 10.77.0.0/24", "192.168.1.2 (eth1)"],
        ),
        ("fd00::/8", ["no address in fd00::/8", "10.0.0.7 (eth0)"]),
    ] {
        let error = scene(bind).at().unwrap_err();
        let text = error.to_string();
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        assert_eq!(error.exit_code(), 78);
    }
    let moved = Scene::bind("10.0.0.0/24").has(&TWO[..1]);
    let moved = moved.then_has(&[("eth0", "10.0.0.9")]);
    moved.settles("10.0.0.9", "10.0.0.9", "bound");
    let beside = Scene::bind("10.0.0.0/24").has(&TWO[..1]);
    let beside = beside.then_has(&[("eth0", "10.0.0.3"), TWO[0]]);
    beside.settles("10.0.0.7", "10.0.0.7", "bound");
}
