//! Tests of signatures on the wire. `../golden/signed.txt` has the key file and each proof; other
//! bytes would be refused by the nodes of the last release. `DUI_BLESS=1` writes the file.

use std::fmt::Write;

use dui_core::managers_key::{Side, Statement};
use dui_core::wire::{Packet, Proof, Signed};
use dui_core::{ManagersKeys, Role};
use proptest::prelude::*;

use crate::messages::{ANN, Said, cluster, messages};

fn keys() -> ManagersKeys {
    ManagersKeys::parse(&ManagersKeys::private_line(&[0x6d; 32])).unwrap()
}

fn packets() -> impl Iterator<Item = (&'static str, Packet)> {
    messages()
        .into_iter()
        .filter_map(|message| match message.said {
            Said::Packet(packet) => Some((message.name, Packet::clone(&packet))),
            Said::Beacon(_) => None,
        })
}

fn proofs(packet: &Packet) -> Vec<Proof> {
    let statements = Signed::all_in(packet).map(|it| it.statement(&cluster()));
    statements
        .map(|it| Proof::new(it, keys().sign(it).unwrap()))
        .collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn every_proof_is_what_was_written_down() {
    let mut now = format!(
        "{}{}",
        *ManagersKeys::private_line(&[0x6d; 32]),
        keys().public_text()
    );
    for side in [Side::Caller, Side::Callee] {
        let signature = keys().sign(Statement::of_stream(&[0x68; 32], side, ANN));
        writeln!(
            now,
            "stream, {side:?}\n  {}",
            hex(&signature.unwrap().to_bytes())
        )
        .unwrap();
    }
    for (name, packet) in packets() {
        for proof in proofs(&packet) {
            let mut bytes = Vec::new();
            proof.append_to(&mut bytes);
            writeln!(now, "{name}\n  {}", hex(&bytes)).unwrap();
        }
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/signed.txt");
    if std::env::var_os("DUI_BLESS").is_some() {
        std::fs::write(path, &now).unwrap();
    }
    assert_eq!(now, std::fs::read_to_string(path).unwrap());
}

#[test]
fn a_node_that_knows_no_proofs_reads_the_same_packet() {
    for (name, packet) in packets() {
        let (mut bytes, proofs) = (packet.encode(&cluster()), proofs(&packet));
        let plain = Packet::decode(&bytes, &cluster());
        proofs.iter().for_each(|proof| proof.append_to(&mut bytes));
        assert_eq!(Packet::decode(&bytes, &cluster()), plain, "{name}");
        assert_eq!(Proof::all_in(&bytes), proofs, "{name}");
    }
}

#[test]
fn a_signed_record_fixes_every_field_that_lasts_for_an_incarnation() {
    let mut records = packets().flat_map(|(_, packet)| packet.members.records);
    let info = records
        .find(|it| it.info.role == Role::Manager)
        .unwrap()
        .info;
    let signed = Signed::Member(&info).statement(&cluster());
    assert_ne!(
        Signed::Member(&info).statement(&"other".parse().unwrap()),
        signed
    );
    for field in 0..9 {
        let mut other = info.clone();
        match field {
            0 => other.id.0 ^= 1,
            1 => other.run.0 ^= 1,
            2 => other.incarnation.0 ^= 1,
            3 => other.name = "mallory".parse().unwrap(),
            4 => other.role = Role::Worker,
            5 => other.address.set_port(1),
            6 => other.version = "other".into(),
            7 => other.cookie ^= 1,
            _ => other.messages.0 ^= 1,
        }
        let same = Signed::Member(&other).statement(&cluster()) == signed;
        assert_eq!(same, field >= 7, "field {field}");
    }
}

proptest! {
    #[test]
    fn an_item_of_another_length_is_no_proof(item in proptest::collection::vec(any::<u8>(), 0..128)) {
        let field = [&[0xc2, 0x03, item.len() as u8][..], &item].concat();
        prop_assert_eq!(Proof::all_in(&field).len(), usize::from(item.len() == 76));
    }
}
