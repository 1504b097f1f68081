//! Boots: tests the choice of an address while the network is still coming.

use super::*;

const PUBLIC: (&str, &str) = ("eth0", "203.0.113.7");
const PRIVATE: (&str, &str) = ("eth1", "10.0.0.7");
const PEER: &str = "10.0.0.8:7781";

/// A node that ran at the private address, beside a peer.
fn returning(bind: &str) -> Scene {
    let mut scene = Scene::bind(bind);
    (scene.last, scene.known) = (Some(ip(PRIVATE.1)), vec![PEER.parse().unwrap()]);
    scene
}

#[test]
fn what_is_missing_is_awaited_and_what_is_ambiguous_is_not() {
    let is_awaited = |scene: Scene| {
        assert!(scene.at().is_err());
        scene.ask(Rules::may_settle)
    };
    for bind in ["auto", "::", "eth0", "10.0.0.0/8", "fe80::1", "fe80::1%2"] {
        assert!(is_awaited(Scene::bind(bind)), "{bind}");
    }
    let two = |bind| Scene::bind(bind).has(&TWO);
    assert!(is_awaited(two("auto").joins("seed.example")));
    assert!(is_awaited(two("auto").advertise("wg0")));
    assert!(!is_awaited(two("auto")));
    assert!(!is_awaited(two("0.0.0.0/0")));
    let mut keyless = two("eth7");
    keyless.options.keys = Keyring::default();
    assert!(!is_awaited(keyless));
}

#[test]
fn a_node_returns_with_its_ip_version_unless_a_setting_names_the_other() {
    let six = || returning("auto").has(&[("eth1", "fd00::7")]);
    assert!(six().at().is_err());
    six()
        .joins("[fd00::8]:7781")
        .settles("fd00::7", "fd00::7", "");
}

#[test]
fn of_several_addresses_that_of_the_earlier_run_is_taken() {
    for bind in ["auto", "0.0.0.0/0"] {
        let scene = returning(bind).has(&[PUBLIC, PRIVATE]);
        scene.settles(PRIVATE.1, PRIVATE.1, "");
    }
}

#[test]
fn a_node_with_company_moves_only_to_its_earlier_address_and_only_once() {
    let early = returning("auto").has(&[PUBLIC]);
    let late = early.then_has(&[PUBLIC, PRIVATE]).routes(PEER, PRIVATE.1);
    late.settles(PRIVATE.1, PRIVATE.1, "toward");
    let gone = late.then_has(&[PUBLIC]);
    let back = gone.then_has(&[PUBLIC, PRIVATE]);
    back.settles(PUBLIC.1, PUBLIC.1, "");
}

#[test]
fn a_node_alone_follows_the_route_to_its_settings_at_first_and_to_its_last_peers_later() {
    let seed = "198.51.100.1:7781";
    let mut scene = returning("auto").has(&[("eth2", "10.2.0.7")]).joins(seed);
    scene = scene.then_has(&[("eth2", "10.2.0.7"), PUBLIC, PRIVATE]);
    scene = scene.routes(seed, PUBLIC.1).routes(PEER, PRIVATE.1);
    for (company, at) in [
        (Company::Present, "10.2.0.7"),
        (Company::NoneYet, PUBLIC.1),
        (Company::Lost, PRIVATE.1),
    ] {
        scene.company = company;
        scene.settles(at, at, "");
    }
}
