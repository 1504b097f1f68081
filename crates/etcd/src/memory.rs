//! Memory: counts large messages in the node's memory budget.
//!
//! Requests that come directly from clients are counted by the client port. This module counts the
//! requests that other nodes forward to the leader, and the messages of their streams.

use bytes::Bytes;
use dui_kv::{Body, Header, Response};
use dui_node::{Account, Budget, BudgetFull, Claim};
use tonic::Status;

/// A message of at most this many bytes does not count towards the memory budget. Lease renewals
/// are smaller, so they still work when the budget is used up.
pub(crate) const FREE_BYTES: usize = 16 << 10;

/// Waits until a request of this size that another node has forwarded may be carried out.
pub(crate) async fn turn_for(bytes: usize, budget: &Budget) -> Result<Option<Claim>, BudgetFull> {
    if bytes <= FREE_BYTES {
        return Ok(None);
    }
    let claim = budget.writing(None);
    budget.turn(&claim, bytes, bytes).await?;
    Ok(Some(claim))
}

/// Reserves `bytes` of the memory budget for a message. Returns `None` if the message is too small
/// to be counted.
pub(crate) fn place_for(bytes: usize, budget: &Budget) -> Result<Option<Account>, BudgetFull> {
    if bytes <= FREE_BYTES {
        return Ok(None);
    }
    let account = budget.yielding(None);
    account.take(bytes)?;
    Ok(Some(account))
}

/// Encodes the response to a read. Its bytes count towards the memory budget until they are
/// dropped.
///
/// # Errors
/// An error for the client, if the budget is used up. In that case, the response is not encoded.
pub(crate) fn encode(
    response: &Response,
    header: &Header,
    budget: &Budget,
) -> Result<Bytes, Status> {
    if is_excessive(response, budget) {
        let why = "dui: the ranges of this transaction are too large together: read less at once";
        return Err(Status::resource_exhausted(why));
    }
    let place = place_for(response.size(), budget).map_err(overloaded)?;
    Ok(held(response.encode(header).into(), place))
}

/// Counts `bytes` in the budget until the connection has sent them. If the budget is full,
/// the bytes are not counted. They are sent anyway, because they are already in memory.
pub(crate) fn until_sent(bytes: Bytes, budget: &Budget) -> Bytes {
    let place = place_for(bytes.len(), budget);
    held(bytes, place.unwrap_or_default())
}

/// Whether `response` answers a transaction and is larger than the whole memory budget. Such a size
/// is possible because a transaction can read the same keys a hundred times.
pub(crate) fn is_excessive(response: &Response, budget: &Budget) -> bool {
    matches!(response.body, Body::Txn { .. }) && response.size() > budget.bytes_max()
}

/// Keeps `place` until the bytes are dropped.
pub(crate) fn held(bytes: Bytes, place: Option<impl Send + 'static>) -> Bytes {
    match place {
        Some(place) => Bytes::from_owner(Held {
            bytes,
            _place: place,
        }),
        None => bytes,
    }
}

/// Bytes that count towards the memory budget until they are dropped.
struct Held<Place> {
    bytes: Bytes,
    _place: Place,
}

impl<Place> AsRef<[u8]> for Held<Place> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Creates the error for a request that does not fit into the memory budget. Normally the code is
/// `Unavailable`, so the client retries. If the request can never fit, the code is
/// `ResourceExhausted`.
pub fn overloaded(full: BudgetFull) -> Status {
    let why = format!("dui: {full}: read and write less at once, or raise --request-memory");
    match full {
        BudgetFull::TooLarge { .. } => Status::resource_exhausted(why),
        _ => Status::unavailable(why),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{
        Change, Command, Operation, PutRequest, RangeRequest, RequestOp, Store, TxnRequest,
    };
    use tonic::Code;

    use super::*;

    /// A store with one key. Its value has 100 KiB.
    fn store() -> Store {
        let mut store = Store::default();
        let put = PutRequest {
            key: b"a".into(),
            value: vec![0; 100 << 10],
            ..PutRequest::default()
        };
        let change = Some(Change::Put(put));
        store.apply(&Command { now_ms: 1, change }).unwrap();
        store
    }

    fn range() -> RangeRequest {
        RangeRequest {
            key: b"a".into(),
            ..RangeRequest::default()
        }
    }

    #[test]
    fn a_response_counts_until_it_is_dropped() {
        let budget = Budget::new(200 << 10);
        let response = store().range(&range()).unwrap();
        let encode = || encode(&response, &Header::default(), &budget);
        let encoded = encode().unwrap();
        assert!(budget.used() >= 100 << 10);
        assert_eq!(encode().unwrap_err().code(), Code::Unavailable);
        drop(encoded);
        assert_eq!(budget.used(), 0);
        let sent = until_sent(encode().unwrap(), &budget);
        assert!(
            budget.used() >= 100 << 10,
            "it exists, though there is no room"
        );
        drop(sent);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn a_client_does_not_repeat_what_will_never_fit() {
        let budget = Budget::new(100 << 10);
        let response = store().range(&range()).unwrap();
        let _other = place_for(20 << 10, &budget).unwrap();
        let refused = encode(&response, &Header::default(), &budget).unwrap_err();
        assert_eq!(refused.code(), Code::ResourceExhausted);
    }

    #[test]
    fn a_transaction_cannot_read_more_than_the_budget_even_alone() {
        let budget = Budget::new(1 << 20);
        let operation = RequestOp {
            request: Some(Operation::Range(range())),
        };
        let txn = |reads| TxnRequest {
            success: vec![operation.clone(); reads],
            ..TxnRequest::default()
        };
        let code = |reads| {
            let response = store().read_txn(&txn(reads)).unwrap().unwrap();
            let encoded = encode(&response, &Header::default(), &budget);
            encoded.err().map(|status| status.code())
        };
        assert_eq!(code(10), None);
        assert_eq!(code(20), Some(Code::ResourceExhausted));
    }
}
