//! DNS: fuzzes the reader of queries. Each answer must be valid, and fit its transport.

#![no_main]

use dui_catalog::dns::{Endpoint, Finding, Request, Subject, Transport};
use hickory_proto::op::{Message, MessageType};
use libfuzzer_sys::fuzz_target;

const HOSTS: [&str; 3] = ["10.0.0.1:80", "[fd00::1]:81", "tcp://a.service.dui:82"];

fuzz_target!(|query: &[u8]| {
    // The lengths of its names decide how many endpoints a subject has, and of which kinds.
    let find = |subject: &Subject| {
        let skipped = format!("{subject:?}").len() % (HOSTS.len() + 1);
        let all = HOSTS
            .iter()
            .skip(skipped)
            .filter_map(|it| Endpoint::announced(it.as_bytes()));
        match subject.find(&Default::default()) {
            Finding::Nothing => Finding::Endpoints(all.collect()),
            found => found,
        }
    };
    for (transport, bytes_max) in [(Transport::Udp, 8_192), (Transport::Tcp, 65_535)] {
        let answer = match Request::decode(query, transport) {
            Ok(request) => request.answer_with(find(request.subject()), 1, &find),
            Err(refusal) => refusal,
        };
        if let Some(answer) = answer {
            let message = Message::from_vec(&answer).expect("a valid answer");
            assert_eq!(message.metadata.message_type, MessageType::Response);
            assert!(answer.len() <= bytes_max && answer[..2] == query[..2]);
        }
    }
});
