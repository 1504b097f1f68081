//! Once: if a client sends a request again, the store does not apply it a second time.

use dui_kv::{
    BadRequestId, Body, Change, Command, Error, Header, LeaseGrantRequest, Loading, Operation,
    PutRequest, RangeRequest, RequestId, RequestOp, Response, Store, TxnRequest,
};

const MINUTE_MS: u64 = 60_000;

fn id(series: u64, number: u64) -> RequestId {
    RequestId { series, number }
}

fn put(value: impl Into<Vec<u8>>) -> Change {
    Change::Put(PutRequest {
        key: b"a".into(),
        value: value.into(),
        prev_kv: true,
        ..PutRequest::default()
    })
}

fn apply(store: &mut Store, now_ms: u64, change: Change) -> Result<Response, Error> {
    let change = Some(change);
    store.apply(&Command { now_ms, change })
}

fn bytes(response: Response) -> Vec<u8> {
    response.encode(&Header::default())
}

#[test]
fn a_request_that_comes_again_changes_nothing_and_gets_its_old_answer() {
    let mut store = Store::default();
    apply(&mut store, 1, put("before")).unwrap();
    let first = apply(&mut store, 1, put("x").once(id(7, 1))).unwrap();
    apply(&mut store, 1, put("y")).unwrap();
    let before = store.clone();
    let again = apply(&mut store, 2, put("x").once(id(7, 1))).unwrap();
    assert_eq!(store.revision(), before.revision());
    assert_eq!(bytes(again), bytes(first));

    // The store applies requests with new ids: the next number in series 7, and the first
    // number in series 8.
    for other in [id(7, 2), id(8, 1)] {
        let revision = store.revision();
        apply(&mut store, 2, put("z").once(other)).unwrap();
        assert_eq!(store.revision(), revision + 1);
    }
    // The first request arrives again, after the client has already sent the next one.
    let late = apply(&mut store, 2, put("x").once(id(7, 1)));
    assert_eq!(late, Err(Error::DoneBefore));
}

/// The highest resident memory of this process so far.
fn peak_mib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let mut words = status
        .split_whitespace()
        .skip_while(|word| *word != "VmHWM:");
    words.nth(1).unwrap().parse::<usize>().unwrap() >> 10
}

#[test]
fn a_huge_response_is_not_encoded_to_find_out_that_it_is_too_large() {
    let mut store = Store::default();
    apply(&mut store, 1, put(vec![7; 1 << 20])).unwrap();
    let read = RequestOp {
        request: Some(Operation::Range(RangeRequest {
            key: b"a".into(),
            ..RangeRequest::default()
        })),
    };
    let txn = Change::Txn(TxnRequest {
        success: vec![read; 1_024],
        ..TxnRequest::default()
    });
    let txn = txn.once(id(7, 1));
    let before = peak_mib();
    assert!(apply(&mut store, 1, txn.clone()).is_ok_and(|response| response.size() > 1 << 30));
    assert!(peak_mib() - before < 256);
    assert!(matches!(apply(&mut store, 1, txn), Err(Error::DoneBefore)));
}

#[test]
fn a_manager_that_copies_the_store_knows_the_answers_too() {
    let mut store = Store::default();
    for series in 0..3_000 {
        let large = vec![7; 100];
        apply(&mut store, series, put(large).once(id(series, 1))).unwrap();
    }
    let mut loading = Loading::default();
    for part in store.snapshot() {
        loading.read(&part).unwrap();
    }
    let mut copy = loading.finish().unwrap();
    assert!(copy == store, "too large to print");
    let again = apply(&mut copy, 3_000, put("").once(id(2_999, 1))).unwrap();
    assert!(matches!(again.body, Body::Repeated(_)));
}

#[test]
fn a_refused_request_may_succeed_later() {
    let mut store = Store::default();
    let leased = || {
        let put = PutRequest {
            key: b"a".into(),
            lease: 5,
            ..PutRequest::default()
        };
        Change::Put(put).once(id(7, 1))
    };
    assert_eq!(apply(&mut store, 1, leased()), Err(Error::LeaseNotFound));
    let grant = Change::Grant(LeaseGrantRequest { ttl: 60, id: 5 });
    apply(&mut store, 1, grant.once(id(8, 1))).unwrap();
    apply(&mut store, 1, leased()).unwrap();
    assert_eq!(store.revision(), 2);
}

#[test]
fn answers_are_forgotten_with_time_and_if_they_take_too_much_memory() {
    let mut store = Store::default();
    apply(&mut store, 1, put("x").once(id(1, 1))).unwrap();
    apply(&mut store, 9 * MINUTE_MS, put("x").once(id(2, 1))).unwrap();
    let revision = store.revision();
    apply(&mut store, 9 * MINUTE_MS, put("x").once(id(1, 1))).unwrap();
    assert_eq!(store.revision(), revision, "a client may still try");
    apply(&mut store, 11 * MINUTE_MS, put("x").once(id(3, 1))).unwrap();
    apply(&mut store, 11 * MINUTE_MS, put("x").once(id(1, 1))).unwrap();
    assert_eq!(store.revision(), revision + 2);

    // The response to request 4 contains the previous value of the key (100,000 bytes). So
    // the response is too large to be stored, and a retry gets an error.
    apply(&mut store, 11 * MINUTE_MS, put(vec![7; 100_000])).unwrap();
    apply(&mut store, 11 * MINUTE_MS, put("x").once(id(4, 1))).unwrap();
    let again = apply(&mut store, 11 * MINUTE_MS, put("x").once(id(4, 1)));
    assert_eq!(again, Err(Error::DoneBefore));

    let revision = store.revision();
    for series in 100..700 {
        apply(
            &mut store,
            12 * MINUTE_MS,
            put(vec![7; 60_000]).once(id(series, 1)),
        )
        .unwrap();
    }
    // The response cache has room for about 550 responses of 60,000 bytes. So the oldest of
    // these 600 responses were dropped, and a retry of such a request is applied again.
    let mut again = |series| {
        let before = store.revision();
        apply(&mut store, 12 * MINUTE_MS, put("").once(id(series, 1))).unwrap();
        store.revision() > before
    };
    assert!(!again(699) && !again(300));
    assert!(again(101));
    assert_eq!(store.revision(), revision + 601);
}

#[test]
fn an_id_has_one_text() {
    let text = "000000000000002a-7";
    assert_eq!(text.parse(), Ok(id(42, 7)));
    assert_eq!(id(42, 7).to_string(), text);
    for bad in [
        "",
        "7",
        "2a-7",
        "000000000000002A-7",
        "000000000000002a-07",
        "000000000000002a--7",
    ] {
        assert_eq!(bad.parse::<RequestId>(), Err(BadRequestId), "{bad}");
    }
}
