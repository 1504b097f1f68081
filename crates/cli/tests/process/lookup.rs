//! Lookup: asks a node for its services by DNS, by HTTP and by a command.

use std::io::{Read, Write};
use std::net::{TcpStream, UdpSocket};

use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use serde_json::Value;

use crate::cluster::{Node, PATIENCE, eventually, stderr, stdout};

pub(crate) const DNS: [&str; 2] = ["--dns-port", "0"];

pub(crate) fn query(name: &str) -> Vec<u8> {
    let mut query = Message::new(7, MessageType::Query, OpCode::Query);
    query.add_query(Query::query(
        Name::from_ascii(name).unwrap(),
        RecordType::SRV,
    ));
    query.to_vec().unwrap()
}

/// The ports in the SRV records of a name. `None` while the node does not know.
pub(crate) fn ports(node: &Node, name: &str) -> Option<Vec<u16>> {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    socket.send_to(&query(name), node.field("dns")).unwrap();
    let mut bytes = [0; 512];
    let length = socket.recv(&mut bytes).unwrap();
    let answer = Message::from_vec(&bytes[..length]).unwrap();
    let port = |data: String| data.split(' ').nth(2).unwrap().parse().unwrap();
    let mut ports: Vec<u16> = answer
        .answers
        .iter()
        .map(|it| port(it.data.to_string()))
        .collect();
    ports.sort_unstable();
    (answer.metadata.response_code != ResponseCode::ServFail).then_some(ports)
}

pub(crate) fn resolves(node: &Node, name: &str, expected: &[u16]) {
    let what = format!("{name} has the ports {expected:?}");
    eventually(&what, || (ports(node, name)? == expected).then_some(()));
}

/// Waits until `dui services NAME` explains its first instance with this text.
pub(crate) fn explains(node: &Node, name: &str, why: &str) {
    eventually(why, || {
        let list: Value =
            serde_json::from_str(&stdout(&node.ask(&["services", name, "--json"]))).ok()?;
        list["instances"][0]["why"]
            .as_str()?
            .contains(why)
            .then_some(())
    });
}

pub(crate) fn succeeds(node: &Node, command: &str) {
    let done = node.ask(&command.split(' ').collect::<Vec<_>>());
    assert!(done.status.success(), "{command}: {}", stderr(&done));
}

pub(crate) fn send(node: &Node, request: &str, token: &str, body: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.field("client")).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let length = body.len();
    let head = format!(
        "{request} HTTP/1.0\r\nHost: localhost\r\nX-Consul-Token: {token}\r\nContent-Length: {length}"
    );
    write!(stream, "{head}\r\n\r\n{body}").unwrap();
    stream
}

/// The status and the whole text of a response.
pub(crate) fn response(mut stream: TcpStream) -> (u16, String) {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    (text[9..12].parse().unwrap(), text)
}

pub(crate) fn http(node: &Node, request: &str, body: &str) -> (u16, String) {
    response(send(node, request, "", body))
}
