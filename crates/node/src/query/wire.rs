//! Wire: encodes queries and answers as requests between nodes.
//!
//! A query is encoded in a protobuf field that no other request uses. A node with an older dui
//! version ignores this field, and refuses the request.

use std::time::Duration;

use dui_core::NodeId;
use prost::Message;

use super::{CLIENT_URL_QUERY, NAME_BYTES_MAX, NO_API, QUERY_BYTES_MAX, QUERY_TIME_MAX};

#[derive(Clone, PartialEq, Message)]
struct Request {
    #[prost(message, optional, tag = "40")]
    query: Option<Asked>,
}

#[derive(Clone, PartialEq, Message)]
struct Asked {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "vec", tag = "2")]
    payload: Vec<u8>,
    #[prost(uint64, tag = "3")]
    time_ms: u64,
    /// Only from a proxy. Like the id in a hello, it is what a member says, and proves nothing.
    #[prost(bytes = "vec", tag = "4")]
    sender: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct Response {
    #[prost(message, optional, tag = "40")]
    answer: Option<Answered>,
}

#[derive(Clone, PartialEq, Message)]
struct Answered {
    /// The kind of the reply. The value 1 means that `payload` is the answer. The value 2 means
    /// that no program answers such queries. The value 3 means that the program has not answered in
    /// time.
    #[prost(uint32, tag = "1")]
    how: u32,
    #[prost(bytes = "vec", tag = "2")]
    payload: Vec<u8>,
}

/// A query that this node has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Question {
    pub(super) from: NodeId,
    pub(super) name: String,
    pub(super) payload: Vec<u8>,
    /// How long the sender of the query waits for the answer.
    pub(super) time: Duration,
}

impl Question {
    pub(super) fn encode(&self) -> Vec<u8> {
        self.encode_as(Vec::new())
    }

    /// For a connection of another node than the sender.
    pub(super) fn encode_with_sender(&self) -> Vec<u8> {
        self.encode_as(self.from.to_bytes().into())
    }

    fn encode_as(&self, sender: Vec<u8>) -> Vec<u8> {
        let query = Asked {
            sender,
            name: self.name.clone(),
            payload: self.payload.clone(),
            time_ms: u64::try_from(self.time.as_millis()).unwrap_or(u64::MAX),
        };
        Request { query: Some(query) }.encode_to_vec()
    }

    /// Reads a query from a request. Returns `None` if the request is not a query, or if the query
    /// is too large.
    pub(super) fn decode(from: NodeId, request: &[u8]) -> Option<Self> {
        let Asked {
            name,
            payload,
            time_ms,
            sender,
        } = Request::decode(request).ok()?.query?;
        let fits = name.len() <= NAME_BYTES_MAX && payload.len() <= QUERY_BYTES_MAX;
        fits.then_some(Self {
            from: NodeId::from_slice(&sender).unwrap_or(from),
            name,
            payload,
            time: Duration::from_millis(time_ms).min(QUERY_TIME_MAX),
        })
    }
}

/// A request with these further fields, which an older node takes for a query that needs no answer.
/// Without the query, it would count the request as that of a manager without a proof.
pub(crate) fn with_fallback_query(fields: &[u8]) -> Vec<u8> {
    let query = Some(Asked {
        name: CLIENT_URL_QUERY.into(),
        // A node without the API answers this itself, and starts no program.
        payload: NO_API.into(),
        ..Asked::default()
    });
    [&Request { query }.encode_to_vec(), fields].concat()
}

/// The reply of a node to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Answer(Vec<u8>),
    /// The queried node has no program that answers queries with this name.
    Nobody,
    /// The program has not answered in time.
    Late,
}

impl Reply {
    pub(super) fn encode(self) -> Vec<u8> {
        let (how, payload) = match self {
            Self::Answer(payload) => (1, payload),
            Self::Nobody => (2, Vec::new()),
            Self::Late => (3, Vec::new()),
        };
        let answer = Some(Answered { how, payload });
        Response { answer }.encode_to_vec()
    }

    /// Reads the reply from a response. Returns `None` if the other node does not support queries.
    pub(super) fn decode(response: &[u8]) -> Option<Self> {
        let Answered { how, payload } = Response::decode(response).ok()?.answer?;
        match how {
            1 if payload.len() <= QUERY_BYTES_MAX => Some(Self::Answer(payload)),
            2 => Some(Self::Nobody),
            3 => Some(Self::Late),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_managers::rpc;

    use super::*;

    const ANN: NodeId = NodeId(1);

    fn question() -> Question {
        Question {
            from: ANN,
            name: "load".into(),
            payload: b"cpu".to_vec(),
            time: Duration::from_secs(5),
        }
    }

    #[test]
    fn queries_and_answers_are_read_as_written() {
        let sent = question().encode();
        // These bytes are the wire format, so they must not change.
        let golden = [
            0xc2, 0x02, 14, 0x0a, 4, b'l', b'o', b'a', b'd', 0x12, 3, b'c', b'p', b'u', 0x18, 0x88,
            0x27,
        ];
        assert_eq!(sent, golden);
        assert_eq!(Question::decode(ANN, &sent), Some(question()));
        let passed_on = question().encode_with_sender();
        assert_eq!(Question::decode(NodeId(2), &passed_on), Some(question()));
        for reply in [
            Reply::Answer(vec![0xff]),
            Reply::Answer(Vec::new()),
            Reply::Nobody,
            Reply::Late,
        ] {
            assert_eq!(Reply::decode(&reply.clone().encode()), Some(reply));
        }
    }

    #[test]
    fn an_older_node_refuses_a_query_and_no_other_request_is_taken_for_one() {
        assert!(rpc::Request::decode(&question().encode()).is_err());
        assert_eq!(Question::decode(ANN, &rpc::Request::Status.encode()), None);
        let refused = rpc::Response::refused("bad_call", "why").encode();
        assert_eq!(Reply::decode(&refused), None);
        let mut huge = question();
        huge.payload = vec![0; QUERY_BYTES_MAX + 1];
        assert_eq!(Question::decode(ANN, &huge.encode()), None);
    }
}
