//! Encoding: clients of etcd must be able to decode the responses.

use dui_kv::{
    AlarmAction, AlarmRequest, AlarmType, Body, Change, Command, CompactionRequest, Compare,
    CompareResult, CompareTarget, DeleteRangeRequest, Header, LeaseGrantRequest, LeaseIds,
    LeaseRevokeRequest, LeaseTtl, Operand, Operation, PutRequest, RangeRequest, RequestId,
    RequestOp, Response, Settings, Store, TxnRequest, WatchCreateRequest, Watches,
};
use prost::Message;

/// The messages, as the clients of etcd define them.
mod theirs {
    use dui_kv::Header;
    use prost::{Message, Oneof};

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct KeyValue {
        #[prost(bytes = "vec", tag = "1")]
        pub(crate) key: Vec<u8>,
        #[prost(int64, tag = "3")]
        pub(crate) mod_revision: i64,
        #[prost(bytes = "vec", tag = "5")]
        pub(crate) value: Vec<u8>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct RangeResponse {
        #[prost(message, optional, tag = "1")]
        pub(crate) header: Option<Header>,
        #[prost(message, repeated, tag = "2")]
        pub(crate) kvs: Vec<KeyValue>,
        #[prost(bool, tag = "3")]
        pub(crate) more: bool,
        #[prost(int64, tag = "4")]
        pub(crate) count: i64,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct PutResponse {
        #[prost(message, optional, tag = "1")]
        pub(crate) header: Option<Header>,
        #[prost(message, optional, tag = "2")]
        pub(crate) prev_kv: Option<KeyValue>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct DeleteRangeResponse {
        #[prost(message, optional, tag = "1")]
        pub(crate) header: Option<Header>,
        #[prost(int64, tag = "2")]
        pub(crate) deleted: i64,
        #[prost(message, repeated, tag = "3")]
        pub(crate) prev_kvs: Vec<KeyValue>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct ResponseOp {
        #[prost(oneof = "Operation", tags = "1, 2, 3")]
        pub(crate) response: Option<Operation>,
    }

    #[derive(Clone, PartialEq, Oneof)]
    pub(crate) enum Operation {
        #[prost(message, tag = "1")]
        Range(RangeResponse),
        #[prost(message, tag = "2")]
        Put(PutResponse),
        #[prost(message, tag = "3")]
        Delete(DeleteRangeResponse),
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct TxnResponse {
        #[prost(message, optional, tag = "1")]
        pub(crate) header: Option<Header>,
        #[prost(bool, tag = "2")]
        pub(crate) succeeded: bool,
        #[prost(message, repeated, tag = "3")]
        pub(crate) responses: Vec<ResponseOp>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct LeaseResponse {
        #[prost(int64, tag = "2")]
        pub(crate) id: i64,
        #[prost(int64, tag = "3")]
        pub(crate) ttl: i64,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Event {
        #[prost(int32, tag = "1")]
        pub(crate) kind: i32,
        #[prost(message, optional, tag = "2")]
        pub(crate) kv: Option<KeyValue>,
        #[prost(message, optional, tag = "3")]
        pub(crate) prev_kv: Option<KeyValue>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct WatchResponse {
        #[prost(message, optional, tag = "1")]
        pub(crate) header: Option<Header>,
        #[prost(int64, tag = "2")]
        pub(crate) watch_id: i64,
        #[prost(bool, tag = "7")]
        pub(crate) fragment: bool,
        #[prost(message, repeated, tag = "11")]
        pub(crate) events: Vec<Event>,
    }
}

const HEADER: Header = Header {
    cluster_id: 7,
    member_id: 8,
    revision: 0,
    raft_term: 9,
};

fn kv(key: &str, mod_revision: i64, value: &str) -> theirs::KeyValue {
    theirs::KeyValue {
        key: key.into(),
        mod_revision,
        value: value.into(),
    }
}

fn header(revision: i64) -> Option<Header> {
    Some(Header { revision, ..HEADER })
}

fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value.into(),
        prev_kv: true,
        ..PutRequest::default()
    }
}

fn apply(store: &mut Store, change: Change) -> Response {
    let change = Some(change);
    store.apply(&Command { now_ms: 1, change }).unwrap()
}

/// Decodes a response, as a client does.
fn decoded<T: Message + Default>(response: &Response) -> T {
    T::decode(&response.encode(&HEADER)[..]).unwrap()
}

#[test]
fn clients_decode_ranges_writes_and_deletions() {
    let mut store = Store::default();
    for value in ["old", "new"] {
        apply(&mut store, Change::Put(put("a", value)));
    }
    apply(&mut store, Change::Put(put("b", "")));
    let mut range = RangeRequest {
        key: b"a".into(),
        range_end: b"\0".into(),
        limit: 1,
        ..RangeRequest::default()
    };
    for (keys_only, value) in [(false, "new"), (true, "")] {
        range.keys_only = keys_only;
        let expected = theirs::RangeResponse {
            header: header(4),
            kvs: vec![kv("a", 3, value)],
            more: true,
            count: 2,
        };
        assert_eq!(
            decoded::<theirs::RangeResponse>(&store.range(&range).unwrap()),
            expected
        );
    }
    let written = apply(&mut store, Change::Put(put("a", "newest")));
    let expected = theirs::PutResponse {
        header: header(5),
        prev_kv: Some(kv("a", 3, "new")),
    };
    assert_eq!(decoded::<theirs::PutResponse>(&written), expected);
    let delete = DeleteRangeRequest {
        key: b"a".into(),
        range_end: Vec::new(),
        prev_kv: true,
    };
    let deleted = apply(&mut store, Change::Delete(delete));
    let expected = theirs::DeleteRangeResponse {
        header: header(6),
        deleted: 1,
        prev_kvs: vec![kv("a", 5, "newest")],
    };
    assert_eq!(decoded::<theirs::DeleteRangeResponse>(&deleted), expected);
}

#[test]
fn clients_decode_transactions_and_leases() {
    let mut store = Store::default();
    let operations = [
        Operation::Put(put("a", "x")),
        Operation::Range(RangeRequest {
            key: b"a".into(),
            ..RangeRequest::default()
        }),
        Operation::Delete(DeleteRangeRequest {
            key: b"b".into(),
            ..DeleteRangeRequest::default()
        }),
    ];
    let operations = operations.map(|operation| RequestOp {
        request: Some(operation),
    });
    let txn = TxnRequest {
        success: operations.into(),
        ..TxnRequest::default()
    };
    let response = apply(&mut store, Change::Txn(txn));
    let inner = Some(Header {
        revision: 2,
        ..Header::default()
    });
    let responses = [
        theirs::Operation::Put(theirs::PutResponse {
            header: inner,
            prev_kv: None,
        }),
        theirs::Operation::Range(theirs::RangeResponse {
            header: inner,
            kvs: vec![kv("a", 2, "x")],
            more: false,
            count: 1,
        }),
        theirs::Operation::Delete(theirs::DeleteRangeResponse {
            header: inner,
            deleted: 0,
            prev_kvs: Vec::new(),
        }),
    ];
    let responses = responses.map(|operation| theirs::ResponseOp {
        response: Some(operation),
    });
    let expected = theirs::TxnResponse {
        header: header(2),
        succeeded: true,
        responses: responses.into(),
    };
    assert_eq!(decoded::<theirs::TxnResponse>(&response), expected);

    let (id, ttl) = (-5, 60);
    let lease = Response {
        revision: 2,
        body: Body::Lease(LeaseTtl { id, ttl }),
    };
    let expected = theirs::LeaseResponse { id, ttl };
    assert_eq!(decoded::<theirs::LeaseResponse>(&lease), expected);
}

#[test]
fn the_size_of_a_response_is_known_before_it_is_encoded() {
    let mut store = Store::default();
    let large = "x".repeat(100_000);
    for key in ["a1", "a2"] {
        apply(&mut store, Change::Put(put(key, &large)));
    }
    for (keys_only, expected) in [(false, 200_000), (true, 4)] {
        let range = RangeRequest {
            key: b"a".into(),
            range_end: b"b".into(),
            keys_only,
            ..RangeRequest::default()
        };
        let response = store.range(&range).unwrap();
        let encoded = response.encode(&HEADER).len();
        assert!((expected..=encoded).contains(&response.size()));
        assert!(encoded < response.size() + 200);
    }
}

#[test]
fn a_large_revision_comes_in_fragments_to_those_that_take_them() {
    let mut store = Store::default();
    let mut watches = Watches::new(1, &store);
    let mut add = |fragment| {
        let request = WatchCreateRequest {
            key: b"a".into(),
            range_end: b"b".into(),
            prev_kv: true,
            fragment,
            ..WatchCreateRequest::default()
        };
        watches.add(request, &store).unwrap()
    };
    let ids = [add(false), add(true)];
    let large = "x".repeat(900_000);
    let puts = ["a1", "a2", "a3"].map(|key| RequestOp {
        request: Some(Operation::Put(put(key, &large))),
    });
    // A real client cannot send this much data in one request. But a revision can still be
    // this large, because the expiry of a lease deletes all its keys in one revision.
    let txn = TxnRequest {
        success: puts.into(),
        ..TxnRequest::default()
    };
    apply(&mut store, Change::Txn(txn));
    assert_eq!(watches.update(&store), ids);
    let mut read = |id| {
        let events = watches.read(id, &store).unwrap().unwrap();
        let responses = events.encode(&HEADER, 3);
        let decode = |bytes: &Vec<u8>| theirs::WatchResponse::decode(&bytes[..]).unwrap();
        responses.iter().map(decode).collect::<Vec<_>>()
    };
    let (whole, parts) = (read(ids[0]), read(ids[1]));
    let shape = |responses: &[theirs::WatchResponse]| {
        let shape = |response: &theirs::WatchResponse| (response.fragment, response.events.len());
        responses.iter().map(shape).collect::<Vec<_>>()
    };
    assert_eq!(shape(&whole), [(false, 3)]);
    assert_eq!(shape(&parts), [(true, 1), (true, 1), (false, 1)]);
    assert!(
        parts
            .iter()
            .all(|part| part.header == header(2) && part.watch_id == 3)
    );
    let events: Vec<_> = parts.into_iter().flat_map(|part| part.events).collect();
    assert_eq!(events, whole[0].events);

    let delete = DeleteRangeRequest {
        key: b"a1".into(),
        ..DeleteRangeRequest::default()
    };
    apply(&mut store, Change::Delete(delete));
    watches.update(&store);
    let events = watches.read(ids[0], &store).unwrap().unwrap();
    let response = theirs::WatchResponse::decode(&events.encode(&HEADER, 3)[0][..]).unwrap();
    let deleted = theirs::Event {
        kind: 1,
        kv: Some(kv("a1", 3, "")),
        prev_kv: Some(kv("a1", 2, &large)),
    };
    assert!(response.events == [deleted], "too large to print");
}

/// The encoding of commands must not change. The log on disk contains these bytes, and
/// managers with different versions of dui send these bytes to one another.
#[test]
fn the_bytes_of_commands_stay_the_same() {
    let key = || b"a".to_vec();
    let op = |request| RequestOp {
        request: Some(request),
    };
    let txn = TxnRequest {
        compare: vec![Compare {
            result: CompareResult::Greater.into(),
            target: CompareTarget::Mod.into(),
            key: key(),
            operand: Some(Operand::ModRevision(3)),
            range_end: vec![0],
        }],
        success: vec![op(Operation::Range(RangeRequest {
            key: key(),
            ..RangeRequest::default()
        }))],
        failure: vec![op(Operation::Put(PutRequest {
            key: key(),
            ..PutRequest::default()
        }))],
    };
    let changes = [
        Change::Put(PutRequest {
            lease: 7,
            ..put("a", "b")
        }),
        Change::Delete(DeleteRangeRequest {
            key: key(),
            range_end: b"b".into(),
            prev_kv: false,
        }),
        Change::Txn(txn),
        Change::Compact(CompactionRequest {
            revision: 9,
            physical: false,
        }),
        Change::Grant(LeaseGrantRequest { ttl: 60, id: 7 }),
        Change::Revoke(LeaseRevokeRequest { id: 7 }),
        Change::KeepAlive(LeaseIds { ids: vec![1, 300] }),
        Change::Expire(LeaseIds { ids: vec![1] }),
        Change::Sweep(1_000),
        Change::Configure(Settings {
            quota_bytes: 4_096,
            is_alarm_manual: true,
        }),
        Change::Full(true),
        Change::Full(true).once(RequestId {
            series: 7,
            number: 9,
        }),
        Change::Alarm(AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: 5,
            alarm: AlarmType::NoSpace.into(),
        }),
    ];
    let expected = [
        "0801120a0a016112016218072001",
        "08011a060a0161120162",
        "0801221d0a0d080110021a016130038204010012050a030a01611a0512030a0161",
        "08012a020809",
        "08013204083c1007",
        "08013a020807",
        "080142050a0301ac02",
        "08014a030a0101",
        "080150e807",
        "08015a050880201001",
        "08016001",
        "08016a0f0a0b09070000000000000010096001",
        "08017206080110051801",
    ];
    for (change, expected) in changes.into_iter().zip(expected) {
        let change = Some(change);
        let bytes = Command { now_ms: 1, change }.encode_to_vec();
        assert_eq!(hex(&bytes), expected);
    }
}

/// The encoding of snapshots must not change, because data directories and backups contain
/// these bytes.
#[test]
fn the_bytes_of_a_snapshot_stay_the_same() {
    let mut store = Store::default();
    let settings = Settings {
        quota_bytes: 0,
        is_alarm_manual: true,
    };
    apply(&mut store, Change::Configure(settings));
    apply(&mut store, Change::Full(true));
    let parts: Vec<_> = store.snapshot().map(|part| hex(&part)).collect();
    let expected = "12210a17080110ffffffffffffffffff0120ffffffffffffffff7f1801220210012801";
    assert_eq!(parts, [expected]);
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
