//! Messages: converts JSON to an encoded Protobuf message, and back.
//!
//! The JSON format is the same as in etcd's gRPC gateway. Field names come from the
//! table in `shapes`. 64-bit integers are encoded as strings, and bytes as base64. Fields that
//! are 0 or empty are omitted.

use std::borrow::Cow;

use bytes::Bytes;
use dui_kv::Limits;
use prost::Message;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor};
use serde_json::Deserializer;
use tonic::Status;

use super::writer::Writer;
use super::{descriptors, shapes};
use crate::error::refused;

/// How many JSON objects and list items a body may have for each part of a transaction. A plain put
/// has four. Each can need a kilobyte of memory while the body is decoded.
const ITEMS_PER_PART: usize = 4;

const READ: DeserializeOptions = DeserializeOptions::new().deny_unknown_fields(false);

/// The message types of a method's request and response.
pub(super) struct Types {
    request: MessageDescriptor,
    response: &'static str,
}

impl Types {
    /// Looks up the message types of a method. `path` is the gRPC path of the method.
    pub(super) fn of(path: &str) -> Result<Self, Status> {
        let found = || {
            let (request, response) = shapes::of(path.rsplit_once('/')?.1)?;
            Some(Self {
                request: descriptors::of(request)?,
                response,
            })
        };
        found().ok_or_else(|| Status::internal(format!("{path} has no messages in JSON")))
    }

    /// Converts each request in a JSON body to Protobuf.
    pub(super) fn requests(&self, json: &[u8], limits: Limits) -> Result<Vec<Bytes>, Status> {
        // Count the JSON objects and their items by counting `{` and `,`. Keys and values do not
        // affect the count, because base64 contains neither character.
        let items = json.iter().filter(|byte| matches!(byte, b'{' | b','));
        if items.count() > ITEMS_PER_PART * limits.parts() {
            return Err(refused(dui_kv::Error::TooManyOperations));
        }
        let json = without_breaks(json);
        let mut json = Deserializer::from_slice(&json);
        let mut requests = Vec::new();
        while json.end().is_err() {
            let to = self.request.clone();
            let request = DynamicMessage::deserialize_with_options(to, &mut json, &READ);
            let request = request.map_err(|error| Status::invalid_argument(error.to_string()))?;
            requests.push(request.encode_to_vec().into());
        }
        Ok(requests)
    }

    /// Begins to convert a response of `length` bytes to JSON.
    pub(super) fn writer(&self, length: usize) -> Writer {
        Writer::new(self.response, length)
    }

    /// Converts a response to one line of a stream.
    pub(super) fn line(&self, response: Bytes) -> Result<Bytes, Status> {
        let json = self.writer(response.len()).write(&response)?;
        Ok([br#"{"result":"#, &json[..], b"}\n"].concat().into())
    }
}

/// Removes all line breaks from the JSON strings. Some programs put line breaks into base64
/// strings, and etcd ignores these line breaks. The other strings in a request cannot
/// contain line breaks.
fn without_breaks(json: &[u8]) -> Cow<'_, [u8]> {
    if !json.contains(&b'\\') {
        return json.into();
    }
    let mut kept = Vec::with_capacity(json.len());
    let mut rest = json;
    while !rest.is_empty() {
        let (next, behind) = match rest {
            [b'\\', b'n' | b'r', behind @ ..] => (&b""[..], behind),
            [b'\\', _, ..] => rest.split_at(2),
            _ => rest.split_at(1),
        };
        kept.extend_from_slice(next);
        rest = behind;
    }
    kept.into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{
        AlarmMember, AlarmType, Change, Command, Compare, CompareTarget, Header, Operand,
        Operation, PutRequest, RangeRequest, RequestOp, Response, Store, TxnRequest,
        WatchCreateRequest,
    };

    use super::*;
    use crate::methods::METHODS;
    use crate::proto::etcdserverpb::*;
    use crate::proto::v3lockpb;
    use dui_node::service::{Elected, LeaseList, LeaseState, WatchRequest};

    const HEADER: Header = Header {
        cluster_id: 1,
        member_id: 2,
        revision: 0,
        raft_term: 3,
    };

    fn requests(path: &str, json: &str) -> Vec<Bytes> {
        Types::of(path)
            .unwrap()
            .requests(json.as_bytes(), Limits::default())
            .unwrap()
    }

    fn put() -> PutRequest {
        PutRequest {
            key: b"foo".into(),
            value: b"bar".into(),
            ..PutRequest::default()
        }
    }

    #[test]
    fn every_method_of_the_gateway_has_its_shapes() {
        for method in METHODS.iter().filter(|method| !method.json.is_empty()) {
            assert!(Types::of(method.path).is_ok(), "{}", method.path);
        }
    }

    #[test]
    fn a_request_is_read_as_etcds_clients_write_it() {
        let leased = PutRequest { lease: 7, ..put() };
        for json in [
            r#"{"key":"Zm9v","value":"YmFy","lease":7}"#,
            r#"{"key":"Zm9v","value":"YmFy","lease":"7","prev_kv":false,"unknown":[1]}"#,
            r#"{"key":"Zm9v\n","value":"Ym\r\n\u0046y\n","lease":7}"#,
        ] {
            let read = requests("/etcdserverpb.KV/Put", json);
            assert_eq!(read, [leased.encode_to_vec()]);
        }
        let compare = Compare {
            target: CompareTarget::Create.into(),
            key: b"foo".into(),
            operand: Some(Operand::CreateRevision(0)),
            ..Compare::default()
        };
        let operation = RequestOp {
            request: Some(Operation::Put(put())),
        };
        let txn = TxnRequest {
            compare: vec![compare],
            success: vec![operation],
            failure: Vec::new(),
        };
        for json in [
            r#"{"compare":[{"target":"CREATE","key":"Zm9v","create_revision":"0"}],"success":[{"request_put":{"key":"Zm9v","value":"YmFy"}}]}"#,
            r#"{"compare":[{"result":0,"target":1,"key":"Zm9v","createRevision":0}],"success":[{"requestPut":{"key":"Zm9v","value":"YmFy"}}]}"#,
        ] {
            let read = requests("/etcdserverpb.KV/Txn", json);
            assert_eq!(read, [txn.encode_to_vec()]);
        }
    }

    #[test]
    fn a_body_has_any_number_of_requests_and_nothing_else() {
        let range = "/etcdserverpb.KV/Range";
        assert!(requests(range, " \n").is_empty());
        assert_eq!(requests(range, "{}"), [""]);
        assert_eq!(requests(range, "{}\n{}").len(), 2);
        for bad in ["[]", "{", r#"{"key":"?"}"#, r#"{"limit":"x"}"#, "{}x"] {
            let read = Types::of(range)
                .unwrap()
                .requests(bad.as_bytes(), Limits::default());
            let code = read.err().map(|status| status.code());
            assert_eq!(code, Some(tonic::Code::InvalidArgument), "{bad}");
        }
    }

    #[test]
    fn a_body_with_too_many_items_is_not_decoded() {
        let txn = Types::of("/etcdserverpb.KV/Txn").unwrap();
        let refused = |operations: usize| {
            let json = format!(r#"{{"success":[{{}}{}]}}"#, ",{}".repeat(operations - 1));
            let read = txn.requests(json.as_bytes(), Limits::default());
            read.err().map(|status| status.message().to_owned())
        };
        assert_eq!(refused(1_024), None);
        let why = "etcdserver: too many operations in txn request";
        assert_eq!(refused(20_000).as_deref(), Some(why));
    }

    #[test]
    fn the_requests_of_a_stream_keep_their_order() {
        let json = r#"{"create_request":{"key":"Zm9v","start_revision":1,"filters":["NODELETE"]}}
            {"cancel_request":{"watch_id":"3"}}{"progress_request":{}}"#;
        let create = WatchCreateRequest {
            key: b"foo".into(),
            start_revision: 1,
            filters: vec![1],
            ..WatchCreateRequest::default()
        };
        let create = WatchRequest::from(create).encode_to_vec();
        let expected = [&create[..], b"\x12\x02\x08\x03", b"\x1a\0"]
            .map(|bytes| WatchRequest::decode(bytes).unwrap().encode_to_vec());
        assert_eq!(requests("/etcdserverpb.Watch/Watch", json), expected);
    }

    /// Converts a response, which must give the same JSON however it is cut.
    fn json(path: &str, response: Vec<u8>) -> String {
        let in_pieces = |size| {
            let mut writer = Types::of(path).unwrap().writer(response.len());
            let json = response
                .chunks(size)
                .flat_map(|it| writer.write(it).unwrap());
            String::from_utf8(json.collect()).unwrap()
        };
        for size in 2..=response.len() {
            assert_eq!(in_pieces(size), in_pieces(1), "{size}");
        }
        in_pieces(1)
    }

    #[test]
    fn unknown_fields_are_left_out_and_a_malformed_response_is_an_error() {
        let range = "/etcdserverpb.KV/Range";
        let response = b"\x12\x07\x0a\x05hello\x7a\x02ab\x12\0\x70\x80\x01\x20\x80\x01";
        let expected = r#"{"kvs":[{"key":"aGVsbG8="},{}],"count":"128"}"#;
        assert_eq!(json(range, response.into()), expected);
        for bad in [
            &b"\x12\x05a"[..],
            b"\x12\x01\x0a\0",
            b"\x20\x80",
            b"\x15abcd",
        ] {
            let mut writer = Types::of(range).unwrap().writer(bad.len());
            assert!(writer.write(bad).is_err(), "{bad:?}");
        }
    }

    fn apply(store: &mut Store, change: Change) -> Response {
        let change = Some(change);
        store.apply(&Command { now_ms: 1, change }).unwrap()
    }

    #[test]
    fn responses_of_the_store_are_those_of_etcds_gateway() {
        let mut store = Store::default();
        let txn = TxnRequest {
            success: vec![RequestOp {
                request: Some(Operation::Put(put())),
            }],
            ..TxnRequest::default()
        };
        let response = apply(&mut store, Change::Txn(txn)).encode(&HEADER);
        assert_eq!(
            json("/etcdserverpb.KV/Txn", response),
            r#"{"header":{"cluster_id":"1","member_id":"2","revision":"2","raft_term":"3"},"succeeded":true,"responses":[{"response_put":{"header":{"revision":"2"}}}]}"#
        );
        let range = RangeRequest {
            key: b"foo".into(),
            ..RangeRequest::default()
        };
        let response = store.range(&range).unwrap().encode(&Header::default());
        assert_eq!(
            json("/etcdserverpb.KV/Range", response),
            r#"{"header":{"revision":"2"},"kvs":[{"key":"Zm9v","create_revision":"2","mod_revision":"2","version":"1","value":"YmFy"}],"count":"1"}"#
        );
        let line = Types::of("/etcdserverpb.Lease/LeaseKeepAlive").unwrap();
        let lease = dui_kv::Body::Lease(dui_kv::LeaseTtl { id: 7, ttl: 60 });
        let response = Response {
            revision: 2,
            body: lease,
        };
        let line = line.line(response.encode(&Header::default()).into());
        let expected =
            "{\"result\":{\"header\":{\"revision\":\"2\"},\"ID\":\"7\",\"TTL\":\"60\"}}\n";
        assert_eq!(line.unwrap(), expected);
    }

    /// This test covers all messages that this crate defines. Their fields must have the
    /// same names and field numbers as in etcd.
    #[test]
    fn other_responses_are_those_of_etcds_gateway() {
        let header = None;
        let members = vec![Member {
            id: 5,
            name: "ann".into(),
            peer_urls: vec!["http://10.0.0.7:7781".into()],
            client_urls: vec!["http://10.0.0.7:7777".into()],
        }];
        let alarms = [AlarmMember {
            member_id: 5,
            alarm: AlarmType::NoSpace.into(),
        }];
        let alarms = Response {
            revision: 0,
            body: dui_kv::Body::Alarms(alarms.into()),
        };
        let mut left = LeaseState::default();
        (left.id, left.ttl, left.granted_ttl) = (7, 9, 10);
        left.keys.push(b"foo".into());
        let mut leases = LeaseList::default();
        leases.leases.push(7.into());
        let status = StatusResponse {
            header,
            version: "3.5.17".into(),
            db_size: 1,
            leader: 2,
            raft_index: 3,
            raft_term: 4,
            raft_applied_index: 5,
            errors: vec!["x".into()],
            db_size_in_use: 6,
            storage_version: "3.6.0".into(),
            db_size_quota: 7,
            downgrade_info: Some(()),
        };
        let hash = HashKvResponse {
            header,
            hash: 1,
            compact_revision: 2,
            hash_revision: 0,
        };
        let part = SnapshotResponse {
            header,
            remaining_bytes: 1,
            blob: b"foo".into(),
            version: String::new(),
        };
        // The service has a test of the same bytes.
        let canceled = b"\x10\x01\x18\x01\x20\x01\x28\x02\x32\x01x";
        let token = AuthenticateResponse {
            header,
            token: "x".into(),
        };
        let locked = v3lockpb::LockResponse {
            header,
            key: b"foo".into(),
        };
        let mut elected = Elected::default();
        let place = elected.place.get_or_insert_default();
        (place.name, place.key) = (b"foo".into(), b"bar".into());
        (place.revision, place.lease) = (1, 2);
        for (method, response, expected) in [
            (
                "/etcdserverpb.Cluster/MemberList",
                MemberListResponse { header, members }.encode_to_vec(),
                r#"{"members":[{"ID":"5","name":"ann","peerURLs":["http://10.0.0.7:7781"],"clientURLs":["http://10.0.0.7:7777"]}]}"#,
            ),
            (
                "/etcdserverpb.Maintenance/Alarm",
                alarms.encode(&Header::default()),
                r#"{"header":{},"alarms":[{"memberID":"5","alarm":"NOSPACE"}]}"#,
            ),
            (
                "/etcdserverpb.Lease/LeaseTimeToLive",
                left.encode_to_vec(),
                r#"{"ID":"7","TTL":"9","grantedTTL":"10","keys":["Zm9v"]}"#,
            ),
            (
                "/etcdserverpb.Lease/LeaseLeases",
                leases.encode_to_vec(),
                r#"{"leases":[{"ID":"7"}]}"#,
            ),
            (
                "/etcdserverpb.Maintenance/Status",
                status.encode_to_vec(),
                r#"{"version":"3.5.17","dbSize":"1","leader":"2","raftIndex":"3","raftTerm":"4","raftAppliedIndex":"5","errors":["x"],"dbSizeInUse":"6","storageVersion":"3.6.0","dbSizeQuota":"7","downgradeInfo":{}}"#,
            ),
            (
                "/etcdserverpb.Maintenance/Hash",
                HashResponse { header, hash: 1 }.encode_to_vec(),
                r#"{"hash":1}"#,
            ),
            (
                "/etcdserverpb.Maintenance/HashKV",
                hash.encode_to_vec(),
                r#"{"hash":1,"compact_revision":"2"}"#,
            ),
            (
                "/etcdserverpb.Maintenance/Snapshot",
                part.encode_to_vec(),
                r#"{"remaining_bytes":"1","blob":"Zm9v"}"#,
            ),
            (
                "/etcdserverpb.Watch/Watch",
                canceled.to_vec(),
                r#"{"watch_id":"1","created":true,"canceled":true,"compact_revision":"2","cancel_reason":"x"}"#,
            ),
            (
                "/etcdserverpb.Auth/Authenticate",
                token.encode_to_vec(),
                r#"{"token":"x"}"#,
            ),
            (
                "/v3lockpb.Lock/Lock",
                locked.encode_to_vec(),
                r#"{"key":"Zm9v"}"#,
            ),
            (
                "/v3electionpb.Election/Campaign",
                elected.encode_to_vec(),
                r#"{"leader":{"name":"Zm9v","key":"YmFy","rev":"1","lease":"2"}}"#,
            ),
        ] {
            assert_eq!(json(method, response), expected);
        }
    }
}
