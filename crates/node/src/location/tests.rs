//! Tests: which address each rule selects on various machines, and what happens
//! after changes.

#![allow(clippy::unwrap_used)]

mod boots;
mod flags;

use dui_core::{Key, Keyring};

use super::here::Rank;
use super::*;
use crate::host::links::Link;

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

/// A simulated machine, the DNS answers, and the current location of the node.
struct Scene {
    options: Options,
    here: Vec<Candidate>,
    answers: Answers,
    known: Vec<SocketAddr>,
    routes: Vec<(SocketAddr, HostIp)>,
    current: Option<Location>,
    last: Option<IpAddr>,
    company: Company,
}

impl Scene {
    fn bind(bind: &str) -> Self {
        let keys = Keyring::new(vec![Key::from_slice(&[7; 32]).unwrap()]).unwrap();
        Self {
            options: Options {
                bind: bind.parse().unwrap(),
                keys,
                ..Options::default()
            },
            here: Vec::new(),
            answers: Answers::new(),
            known: Vec::new(),
            routes: Vec::new(),
            current: None,
            last: None,
            company: Company::Present,
        }
        .has(&[("lo", "127.0.0.1")])
    }

    fn has(mut self, addresses: &[(&str, &str)]) -> Self {
        for (interface, address) in addresses {
            self = self.ranks(interface, address, Rank::Stable);
        }
        self
    }

    fn ranks(self, interface: &str, address: &str, rank: Rank) -> Self {
        self.candidate(interface, address, None, rank)
    }

    fn candidate(
        mut self,
        interface: &str,
        address: &str,
        netmask: Option<&str>,
        rank: Rank,
    ) -> Self {
        // The index of the interface is the number at the end of its name, plus 1.
        let digits = interface.trim_start_matches(|c: char| !c.is_ascii_digit());
        let link = Link {
            index: 1 + digits.parse().unwrap_or(0),
            name: interface.into(),
            altnames: vec![format!("{interface}-by-its-long-other-name")],
            ..Link::default()
        };
        self.here.push(Candidate {
            link,
            address: ip(address),
            netmask: netmask.map(|text| text.parse().unwrap()),
            rank,
            inside: interface == "docker0",
        });
        self
    }

    fn advertise(mut self, place: &str) -> Self {
        self.options.advertise = Some(place.parse().unwrap());
        self
    }

    fn pod_ip(mut self, address: &str) -> Self {
        self.options.pod_ip = Some(ip(address));
        self
    }

    fn discovers(mut self, name: &str) -> Self {
        let place = name.parse().unwrap();
        self.options.discovery.push(Provider::Dns(place));
        self
    }

    fn joins(mut self, place: &str) -> Self {
        let place = place.parse().unwrap();
        self.options.discovery.push(Provider::Static(vec![place]));
        self
    }

    fn resolves(mut self, name: &str, to: &[&str]) -> Self {
        self.answers
            .insert(name.into(), to.iter().map(|text| ip(text)).collect());
        self
    }

    fn routes(mut self, peer: &str, source: &str) -> Self {
        let peer: SocketAddr = peer.parse().unwrap();
        let interface = HostIp::from(peer).interface();
        let source = HostIp::new(ip(source), interface);
        self.routes.push((peer, source));
        self
    }

    fn at(&self) -> Result<Location, StartError> {
        self.ask(Rules::locate)
    }

    fn ask<T>(&self, question: impl FnOnce(&Rules, &View<'_>) -> T) -> T {
        let source = |peer| {
            let mut routes = self.routes.iter();
            routes
                .find(|(to, _)| *to == peer)
                .map(|(_, source)| *source)
        };
        let view = View {
            here: &self.here,
            answers: &self.answers,
            known: &self.known,
            source: &source,
            current: self.current.as_ref(),
            last: self.current.as_ref().map_or(self.last, |it| it.last),
            company: self.company,
        };
        question(&Rules::of(&self.options), &view)
    }

    /// Checks the bound address, the advertised address, and the rule that has selected the
    /// advertised address.
    fn settles(&self, bind: &str, advertise: &str, reason: &str) -> Location {
        let at = self.at().unwrap();
        assert_eq!((at.bind.ip(), at.advertise), (ip(bind), ip(advertise)));
        assert!(
            at.reason().contains(reason),
            "{} is not {reason}",
            at.reason()
        );
        at
    }

    /// Lets the node use the selected location, and then changes the machine's
    /// addresses.
    fn then_has(mut self, addresses: &[(&str, &str)]) -> Self {
        self.current = Some(self.at().unwrap());
        self.here.clear();
        self.has(&[("lo", "127.0.0.1")]).has(addresses)
    }
}

const TWO: [(&str, &str); 2] = [("eth0", "10.0.0.7"), ("eth1", "192.168.1.2")];

// --- what the rules select ---

#[test]
fn the_rules_are_asked_in_their_order() {
    let join = "10.1.1.1:7781";
    let all = || {
        let scene = Scene::bind("auto")
            .has(&TWO)
            .discovers("tasks.web")
            .joins(join);
        scene.routes(join, "10.0.0.7")
    };
    let behind = |scene: Scene| scene.resolves("tasks.web", &["10.9.9.9", "192.168.1.2"]);
    behind(all().pod_ip("10.0.0.7")).settles("10.0.0.7", "10.0.0.7", "POD_IP");
    behind(all()).settles("192.168.1.2", "192.168.1.2", "discovery name");
    all().settles("10.0.0.7", "10.0.0.7", "toward 10.1.1.1:7781");
    let only = Scene::bind("auto").has(&TWO[1..]);
    only.settles("192.168.1.2", "192.168.1.2", "only plausible");
}

#[test]
fn a_pod_ip_that_this_machine_does_not_have_is_passed_over_and_told() {
    let scene = Scene::bind("auto").has(&TWO[..1]).pod_ip("10.9.9.9");
    let at = scene.settles("10.0.0.7", "10.0.0.7", "only plausible");
    assert_eq!(
        at.skipped(),
        ["POD_IP: 10.9.9.9 is not an address of this machine"]
    );
}

#[test]
fn a_discovery_name_that_leads_to_foreign_addresses_or_to_several_of_ours_settles_nothing() {
    let named = |to: &[&str]| {
        let scene = Scene::bind("auto").has(&TWO).discovers("tasks.web");
        scene
            .joins("10.1.1.1:7781")
            .routes("10.1.1.1:7781", "10.0.0.7")
            .resolves("tasks.web", to)
    };
    named(&["10.9.9.9"]).settles("10.0.0.7", "10.0.0.7", "toward 10.1.1.1:7781");
    // The name resolves only to another machine, which counts as a peer. So the node selects the
    // source address of the route to this peer.
    let peer = named(&["10.9.9.9"]).routes("10.9.9.9:7781", "192.168.1.2");
    peer.settles("192.168.1.2", "192.168.1.2", "toward 10.9.9.9:7781");
    let at = named(&["10.0.0.7", "192.168.1.2"]).settles("10.0.0.7", "10.0.0.7", "toward");
    assert!(
        at.skipped()[0].contains("2 addresses"),
        "{:?}",
        at.skipped()
    );
}

#[test]
fn a_peer_that_was_known_shows_the_way_as_well_and_one_on_loopback_does_not() {
    let mut scene = Scene::bind("auto").has(&TWO);
    scene.known = vec![
        "127.0.0.1:1".parse().unwrap(),
        "10.1.1.1:7781".parse().unwrap(),
    ];
    let scene = scene
        .routes("127.0.0.1:1", "127.0.0.1")
        .routes("10.1.1.1:7781", "192.168.1.2");
    scene.settles("192.168.1.2", "192.168.1.2", "toward 10.1.1.1:7781");
}

#[test]
fn several_candidates_and_nothing_to_choose_by_is_an_error_that_lists_them() {
    for bind in ["auto", "0.0.0.0"] {
        let error = Scene::bind(bind).has(&TWO).at().unwrap_err();
        let text = error.to_string();
        for part in [
            bind,
            "10.0.0.7 (eth0)",
            "192.168.1.2 (eth1)",
            "--bind",
            "--advertise",
        ] {
            assert!(text.contains(part), "{part} is missing in {text}");
        }
        assert_eq!(error.exit_code(), 78);
    }
    let nothing = Scene::bind("auto").at().unwrap_err().to_string();
    assert!(nothing.contains("no address beyond loopback"), "{nothing}");
}

#[test]
fn bound_to_everything_the_rules_of_its_family_say_what_to_tell() {
    let both = [("eth0", "10.0.0.7"), ("eth0", "fd00::7")];
    Scene::bind("0.0.0.0")
        .has(&both)
        .settles("0.0.0.0", "10.0.0.7", "only plausible");
    Scene::bind("::")
        .has(&both)
        .settles("::", "fd00::7", "only plausible");
}

#[test]
fn of_ipv6_addresses_a_stable_one_is_taken_and_none_that_is_on_its_way_out() {
    let six = |bind: &str| {
        Scene::bind(bind)
            .ranks("eth0", "fd00::d", Rank::Deprecated)
            .ranks("eth0", "fd00::e", Rank::Temporary)
            .ranks("eth0", "fe80::1", Rank::Stable)
    };
    for bind in ["auto", "eth0"] {
        let scene = six(bind);
        scene.settles("fd00::e", "fd00::e", "");
        let scene = scene.has(&[("eth0", "fd00::7")]);
        scene.settles("fd00::7", "fd00::7", "");
    }
}

#[test]
fn who_may_not_be_on_the_network_does_not_get_there_by_a_rule() {
    let mut scene = Scene::bind("auto").has(&TWO[..1]);
    scene.options.keys = Keyring::default();
    assert!(matches!(scene.at(), Err(StartError::NoKey { .. })));
}

#[test]
fn names_are_asked_for_only_where_they_matter() {
    let asked = |scene: &Scene| {
        let names = scene.ask(Rules::names);
        names.into_iter().collect::<Vec<_>>().join(" ")
    };
    let named = |bind: &str| {
        Scene::bind(bind)
            .discovers("tasks.web")
            .joins("seed.example")
    };
    assert_eq!(asked(&named("auto").has(&TWO)), "seed.example tasks.web");
    assert_eq!(
        asked(&named("auto").has(&TWO[..1])),
        "",
        "there is nothing to choose"
    );
    assert_eq!(asked(&named("auto").has(&TWO).pod_ip("10.0.0.7")), "");
    assert_eq!(asked(&named("eth0").has(&TWO)), "", "it was said");
    let advertise = named("eth0").has(&TWO).advertise("db-1.example");
    assert_eq!(asked(&advertise), "db-1.example");
    assert_eq!(asked(&named("eth0").has(&TWO).advertise("eth1")), "");
}

// --- later changes of the machine ---

#[test]
fn an_interface_and_auto_are_followed_and_a_literal_address_is_not() {
    let moved = [("eth1", "10.0.0.9")];
    let auto = Scene::bind("auto").has(&TWO[..1]).then_has(&moved);
    auto.settles("10.0.0.9", "10.0.0.9", "only plausible");
    let by_name = Scene::bind("eth0")
        .has(&TWO[..1])
        .then_has(&[("eth0", "10.0.0.9")]);
    by_name.settles("10.0.0.9", "10.0.0.9", "bound");
    let everything = Scene::bind("0.0.0.0").has(&TWO[..1]).then_has(&moved);
    everything.settles("0.0.0.0", "10.0.0.9", "only plausible");
    let literal = Scene::bind("10.0.0.7").has(&TWO[..1]).then_has(&moved);
    literal.settles("10.0.0.7", "10.0.0.7", "bound");
}

#[test]
fn an_address_that_still_exists_is_kept_whatever_comes_beside_it() {
    let mut scene = Scene::bind("auto").has(&TWO[..1]).then_has(&TWO);
    scene.settles("10.0.0.7", "10.0.0.7", "only plausible");
    scene = scene
        .joins("10.1.1.1:7781")
        .routes("10.1.1.1:7781", "192.168.1.2");
    scene.settles("10.0.0.7", "10.0.0.7", "only plausible");
    let by_name = Scene::bind("eth0").has(&TWO[..1]);
    let second = [("eth0", "10.0.0.3"), ("eth0", "10.0.0.7")];
    by_name
        .then_has(&second)
        .settles("10.0.0.7", "10.0.0.7", "bound");
}

#[test]
fn what_somebody_says_moves_a_node_that_is_well() {
    let scene = Scene::bind("auto")
        .has(&TWO[..1])
        .discovers("tasks.web")
        .then_has(&TWO);
    let scene = scene.resolves("tasks.web", &["192.168.1.2"]);
    scene.settles("192.168.1.2", "192.168.1.2", "discovery name");
}

#[test]
fn a_node_keeps_its_family() {
    let both = [("eth0", "10.0.0.7"), ("eth0", "fd00::7")];
    for bind in ["auto", "eth0"] {
        let gone = Scene::bind(bind).has(&both).then_has(&both[1..]);
        assert!(gone.at().is_err(), "IPv6 is no place for peers of 10.0.0.7");
    }
}

#[test]
fn only_what_can_move_is_followed() {
    let movable = |scene: Scene| Rules::of(&scene.options).movable();
    assert!(!movable(Scene::bind("10.0.0.7")));
    assert!(!movable(Scene::bind("10.0.0.7").advertise("203.0.113.9")));
    for scene in [
        Scene::bind("eth0"),
        Scene::bind("auto"),
        Scene::bind("0.0.0.0"),
        Scene::bind("10.0.0.7").advertise("db-1.example"),
    ] {
        assert!(movable(scene));
    }
}

// --- machines with Docker, and networks that assign no addresses ---

const DOCKER: (&str, &str) = ("docker0", "172.17.0.1");

#[test]
fn a_bridge_for_containers_is_no_choice_where_there_is_another() {
    let one = [("eth0", "10.0.0.7"), DOCKER];
    for bind in ["auto", "0.0.0.0"] {
        let at = Scene::bind(bind).has(&one).at().unwrap();
        assert_eq!(at.advertise, ip("10.0.0.7"), "{bind}");
    }
    // The node also prefers an IPv6 address of a real interface over the IPv4 address of the Docker
    // bridge.
    let six = Scene::bind("auto").has(&[("eth0", "fd00::7"), DOCKER]);
    six.settles("fd00::7", "fd00::7", "only plausible");
    let two = Scene::bind("auto").has(&TWO).has(&[DOCKER]);
    assert!(two.at().is_err(), "which of the two networks is still open");
    // If the peer is in a container, the node selects the address in the
    // container's network.
    let guest = Scene::bind("auto").has(&one).joins("172.17.0.2");
    guest
        .routes("172.17.0.2:7781", "172.17.0.1")
        .settles("172.17.0.1", "172.17.0.1", "toward");
}

#[test]
fn a_node_that_found_only_that_bridge_goes_to_the_network_when_it_comes() {
    let offline = Scene::bind("auto").has(&[DOCKER]);
    offline.settles("172.17.0.1", "172.17.0.1", "only plausible");
    let online = offline.then_has(&[DOCKER, ("eth0", "10.0.0.7")]);
    online.settles("10.0.0.7", "10.0.0.7", "only plausible");
    let docker_later = Scene::bind("auto").has(&TWO[..1]);
    docker_later
        .then_has(&[TWO[0], DOCKER])
        .settles("10.0.0.7", "10.0.0.7", "only plausible");
}

#[test]
fn an_address_that_nobody_gave_is_used_until_somebody_gives_one() {
    let made_up = |bind: &str| Scene::bind(bind).ranks("eth0", "169.254.7.7", Rank::LinkLocal);
    for bind in ["eth0", "auto", "169.254.0.0/16"] {
        made_up(bind).settles("169.254.7.7", "169.254.7.7", "");
    }
    for bind in ["eth0", "auto"] {
        let mut given = made_up(bind);
        given.current = Some(given.at().unwrap());
        given = given.has(&TWO[..1]);
        given.settles("10.0.0.7", "10.0.0.7", "");
    }
}
