//! DNS: the answers, as a resolver decodes them.

use std::collections::BTreeSet;

use dui_catalog::dns::{Endpoint, Finding, Pools, Request, Subject, Transport, Zones};
use dui_sim::Dice;
use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use serde_json::json;

use crate::site::Site;

fn query(name: &str, kind: RecordType, edns_bytes: Option<u16>) -> Message {
    let mut query = Message::new(7, MessageType::Query, OpCode::Query);
    query.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    query.edns = edns_bytes.map(|bytes| Edns::new().set_max_payload(bytes).clone());
    query
}

fn reply(site: &Site, query: &[u8], transport: Transport, seed: u64) -> Option<Vec<u8>> {
    reply_of(&Zones::default(), site, query, (transport, seed))
}

fn reply_of(
    zones: &Zones,
    site: &Site,
    query: &[u8],
    (transport, seed): (Transport, u64),
) -> Option<Vec<u8>> {
    let catalog = site.agents[0].catalog();
    let find = |subject: &Subject| match subject {
        Subject::Server => Subject::Node("ann".into()).find(catalog),
        _ => subject.find(catalog),
    };
    match Request::decode_for(zones, query, transport) {
        Ok(it) if *it.subject() == Subject::Server => {
            it.answer_with(find(it.subject()), seed, &find)
        }
        Ok(it) => it.answer_with(it.find(catalog, &mut Pools::default(), seed), seed, &find),
        Err(refusal) => refusal,
    }
}

fn ask(site: &Site, query: &Message) -> Message {
    Message::from_vec(&reply(site, &query.to_vec().unwrap(), Transport::Udp, 1).unwrap()).unwrap()
}

fn texts(records: &[Record]) -> String {
    let all: BTreeSet<String> = records.iter().map(|it| it.data.to_string()).collect();
    assert_eq!(all.len(), records.len(), "a record comes twice");
    Vec::from_iter(all).join(", ")
}

fn site() -> Site {
    let mut site = Site::of(&["ann", "bo.lan"]);
    site.register(
        1,
        json!({"name": "Web", "port": 80, "tags": ["V1.2"], "weight": 5}),
    );
    site.register(1, json!({"name": "web", "port": 81}));
    site.register(
        0,
        json!({"name": "web", "port": 82, "address": "fd00::1", "tags": ["six"]}),
    );
    site.register(
        0,
        json!({"name": "web", "port": 83, "checks": [{"ttl": "1s"}]}),
    );
    site.register(0, json!({"name": "down", "checks": [{"ttl": "1s"}]}));
    site.register(
        0,
        json!({"name": "db", "port": 5432, "address": "db.example"}),
    );
    site.register(0, json!({"name": "go.micro.srv.Greeter", "tags": ["v1"]}));
    site.register(1, json!({"name": "greeter", "tags": ["go.micro.srv"]}));
    site.register(0, json!({"name": "old.down"}));
    site
}

#[test]
fn each_form_of_a_name_has_its_records() {
    use RecordType::{A, AAAA, SOA, SRV};
    let site = site();
    let six = "fd000000000000000000000000000001.addr";
    let all = format!("1 1 81 0a000001.addr.dui., 1 1 82 {six}.dui., 1 5 80 0a000001.addr.dui.");
    for (name, kind, records) in [
        ("wEb.Service.DUI.", A, "10.0.0.1"),
        ("web.service.dc1.consul.", AAAA, "fd00::1"),
        ("web.service.dui.", SRV, &all),
        ("_web._tcp.service.dui.", SRV, &all),
        (
            "_web._six.service.consul.",
            SRV,
            &format!("1 1 82 {six}.consul."),
        ),
        ("v1.2.web.service.dui.", SRV, "1 5 80 0a000001.addr.dui."),
        ("db.service.dui.", A, "db.example."),
        ("db.service.dui.", SRV, "1 1 5432 db.example."),
        ("BO.lan.node.dui.", A, "10.0.0.1"),
        ("7f000009.addr.dc1.consul.", A, "127.0.0.9"),
        (&format!("{six}.dui."), AAAA, "fd00::1"),
        ("_web._tcp.consul.", SRV, &all.replace(".dui.", ".consul.")),
        ("go.micro.srv.greeter.service.dui.", A, "10.0.0.0"),
        ("v1.go.micro.srv.greeter.service.dui.", A, "10.0.0.0"),
        ("dui.", RecordType::NS, "ns.dui."),
        ("ns.consul.", A, "10.0.0.0"),
        ("dui.", SOA, "ns.dui. dui. 1 3600 600 86400 0"),
        ("dui.", RecordType::ANY, "ns.dui. dui. 1 3600 600 86400 0"),
    ] {
        let answer = ask(&site, &query(name, kind, None));
        assert_eq!(texts(&answer.answers), records, "{name}");
        assert!(answer.metadata.authoritative && !answer.metadata.recursion_available);
        assert!(
            answer
                .answers
                .iter()
                .all(|it| it.ttl == 0 && it.name.to_ascii() == name)
        );
    }
    let answer = ask(&site, &query("web.service.dui.", SRV, None));
    assert_eq!(texts(&answer.additionals), "10.0.0.1, fd00::1");
}

#[test]
fn a_missing_name_differs_from_a_missing_type_and_neither_is_cached() {
    use ResponseCode::{NXDomain, NoError, Refused};
    let site = site();
    for (name, code) in [
        ("down.service.dui.", NoError),
        ("v2.down.service.dui.", NXDomain),
        ("2.web.service.dui.", NoError),
        ("srv.greeter.service.dui.", NoError),
        ("rv.greeter.service.dui.", NXDomain),
        ("lan.node.dui.", NoError),
        ("_tcp.consul.", NoError),
        ("none.web.service.dui.", NXDomain),
        ("cy.node.dui.", NXDomain),
        ("xyz.addr.dui.", NXDomain),
        ("web.service.dc2.consul.", NXDomain),
        ("web.service.dui.", NoError),
        ("service.consul.", NoError),
        ("_tcp.service.dc1.consul.", NoError),
        ("example.org.", Refused),
        (".", Refused),
    ] {
        let answer = ask(&site, &query(name, RecordType::MX, None));
        assert_eq!(
            (answer.metadata.response_code, answer.answers.len()),
            (code, 0),
            "{name}"
        );
        let is_uncached =
            texts(&answer.authorities).ends_with(" 0") && answer.authorities[0].ttl == 0;
        assert_eq!(is_uncached, code != Refused, "{name}");
    }
}

#[test]
fn an_answer_fills_its_packet_with_other_instances_each_time() {
    let mut site = Site::of(&["ann"]);
    (1..=250).for_each(|at| {
        site.register(
            0,
            json!({"name": "web", "port": at, "address": format!("10.1.0.{at}")}),
        )
    });
    for (kind, edns, transport, bytes_max, count) in [
        (RecordType::A, None, Transport::Udp, 512, 29),
        (RecordType::A, Some(1), Transport::Udp, 512, 29),
        (RecordType::A, Some(1_232), Transport::Udp, 1_232, 74),
        (RecordType::SRV, Some(65_535), Transport::Udp, 8_192, 191),
        (RecordType::SRV, None, Transport::Tcp, 65_535, 250),
    ] {
        let query = query("web.service.dui.", kind, edns).to_vec().unwrap();
        let [one, other] = [1, 2].map(|seed| reply(&site, &query, transport, seed).unwrap());
        let answer = Message::from_vec(&one).unwrap();
        assert!(one.len() <= bytes_max && one != other);
        assert_eq!(
            (answer.answers.len(), answer.metadata.truncation),
            (count, count < 250)
        );
        assert_eq!(answer.edns.is_some(), edns.is_some());
    }
}

#[test]
fn instances_with_host_names_take_turns_as_the_one_cname() {
    let mut site = site();
    site.register(1, json!({"name": "db", "address": "db2.example"}));
    let query = query("db.service.dui.", RecordType::A, None)
        .to_vec()
        .unwrap();
    let answer =
        |seed| Message::from_vec(&reply(&site, &query, Transport::Udp, seed).unwrap()).unwrap();
    let all: BTreeSet<String> = (0..20).map(|seed| texts(&answer(seed).answers)).collect();
    assert_eq!(Vec::from_iter(all), ["db.example.", "db2.example."]);
}

#[test]
fn a_name_in_our_zones_comes_with_its_records_and_a_circle_ends() {
    let mut site = site();
    for (name, address) in [
        ("a", "b.service.consul"),
        ("b", "bo.lan.node.dui."),
        ("c", "d.service.dui"),
        ("d", "c.service.dui"),
        ("g", "g.service.dc2.consul"),
        ("e", "e.service.dui"),
        ("f", "F.service.dc1.consul."),
    ] {
        site.register(0, json!({"name": name, "port": 1, "address": address}));
    }
    let chain = |name| {
        Vec::from_iter(
            ask(&site, &query(name, RecordType::A, None))
                .answers
                .iter()
                .map(|it| format!("{} {}", it.name, it.data)),
        )
    };
    assert_eq!(
        chain("a.service.dui."),
        [
            "a.service.dui. b.service.consul.",
            "b.service.consul. bo.lan.node.dui.",
            "bo.lan.node.dui. 10.0.0.1"
        ]
    );
    assert_eq!(chain("c.service.dui.").len(), 2);
    assert_eq!(
        chain("f.service.dui.")[1].to_lowercase(),
        "f.service.dc1.consul. 10.0.0.0"
    );
    assert_eq!(
        chain("g.service.dui."),
        ["g.service.dui. g.service.dc2.consul."]
    );
    for own in ["e.service.dui.", "f.service.dc1.consul."] {
        assert_eq!(chain(own), [format!("{own} 10.0.0.0")]);
    }
    for (name, kind, address) in [
        ("b.service.dui.", RecordType::SRV, "10.0.0.1"),
        ("dui.", RecordType::NS, "10.0.0.0"),
    ] {
        assert_eq!(
            texts(&ask(&site, &query(name, kind, None)).additionals),
            address
        );
    }
}

#[test]
fn a_limit_on_records_truncates_nothing_and_a_datacenter_has_its_name() {
    let (site, mut zones) = (site(), Zones::default());
    (zones.datacenter, zones.records_max) = ("eu".into(), 1.try_into().ok());
    let query = query("web.service.EU.consul.", RecordType::SRV, None)
        .to_vec()
        .unwrap();
    let answers = (0..20).map(|seed| {
        let answer =
            Message::from_vec(&reply_of(&zones, &site, &query, (Transport::Udp, seed)).unwrap())
                .unwrap();
        assert_eq!(
            (answer.answers.len(), answer.metadata.truncation),
            (1, false)
        );
        texts(&answer.answers)
    });
    assert_eq!(answers.collect::<BTreeSet<_>>().len(), 3);
}

#[test]
fn a_wrong_query_gets_its_code_and_an_answer_gets_nothing() {
    let site = site();
    let code = |change: fn(&mut Message)| {
        let mut query = query("web.service.dui.", RecordType::A, Some(512));
        change(&mut query);
        let bytes = reply(&site, &query.to_vec().unwrap(), Transport::Udp, 1)?;
        Some(u16::from(
            Message::from_vec(&bytes).unwrap().metadata.response_code,
        ))
    };
    assert_eq!(
        code(|it| it.metadata.message_type = MessageType::Response),
        None
    );
    assert_eq!(code(|it| it.queries.clear()), Some(1));
    assert_eq!(code(|it| it.metadata.op_code = OpCode::Update), Some(4));
    assert_eq!(
        code(|it| it.queries[0].query_type = RecordType::AXFR),
        Some(5)
    );
    assert_eq!(
        code(|it| _ = it.edns.as_mut().unwrap().set_version(1)),
        Some(16)
    );
}

#[test]
fn any_damaged_query_gets_a_valid_answer_or_none() {
    let (site, mut dice) = (site(), Dice::new(1));
    let whole = query("_web._tcp.service.dui.", RecordType::SRV, Some(512))
        .to_vec()
        .unwrap();
    for _ in 0..20_000 {
        let mut damaged = whole.clone();
        for _ in 0..=dice.below(3) {
            damaged[dice.below(whole.len() as u64) as usize] = dice.draw() as u8;
        }
        damaged.truncate(dice.below(4 * whole.len() as u64) as usize);
        if let Some(answer) = reply(&site, &damaged, Transport::Udp, 1) {
            assert!(Message::from_vec(&answer).is_ok(), "{damaged:?}");
        }
    }
}

#[test]
fn a_leader_has_the_address_that_it_announces() {
    let answer = |value: &str, kind| {
        let request = Request::decode(
            &query("db.leader.dui.", kind, None).to_vec().unwrap(),
            Transport::Udp,
        )
        .unwrap();
        let finding = Finding::Endpoints(vec![Endpoint::announced(value.as_bytes())?]);
        Some(texts(
            &Message::from_vec(&request.answer(finding, 1).unwrap())
                .unwrap()
                .answers,
        ))
    };
    assert_eq!(answer("10.0.0.5", RecordType::A).unwrap(), "10.0.0.5");
    assert_eq!(
        answer("10.0.0.5:5432", RecordType::SRV).unwrap(),
        "1 1 5432 0a000005.addr.dui."
    );
    assert_eq!(
        answer("postgres://u@db1.example:5432/a", RecordType::A).unwrap(),
        "db1.example."
    );
    assert_eq!(answer("host:4711", RecordType::A), None);
}

#[test]
fn a_large_service_gives_each_instance_its_turn_and_none_after_its_removal() {
    let (mut site, mut pools) = (Site::of(&["ann"]), Pools::default());
    (1..=200).for_each(|port| site.register(0, json!({"name": "web", "port": port})));
    let query = query("web.service.dui", RecordType::SRV, None)
        .to_vec()
        .unwrap();
    let request = Request::decode(&query, Transport::Udp).unwrap();
    for count in [200, 199] {
        let mut seen = BTreeSet::new();
        for seed in 0..100 {
            let Finding::Endpoints(drawn) =
                request.find(site.agents[0].catalog(), &mut pools, seed)
            else {
                panic!("the service exists");
            };
            assert_eq!(drawn.len(), 33);
            seen.extend(drawn);
        }
        assert_eq!(seen.len(), count);
        site.agents[0]
            .owner
            .deregister(&format!("web-{count}"))
            .unwrap();
        site.pass(1);
    }
}
