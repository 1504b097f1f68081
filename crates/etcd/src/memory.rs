//! Memory: counts large messages in the node's memory budget.
//!
//! Requests that come directly from clients are counted by the client port. This module counts the
//! requests that other nodes forward to the leader, and the messages of their streams.

use bytes::Bytes;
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

/// Counts `bytes` in the budget until the connection has sent them. If the budget is full,
/// the bytes are not counted. They are sent anyway, because they are already in memory.
pub(crate) fn until_sent(bytes: Bytes, budget: &Budget) -> Bytes {
    let place = place_for(bytes.len(), budget);
    held(bytes, place.unwrap_or_default())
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
    use super::*;

    #[test]
    fn a_message_counts_until_it_is_dropped_and_is_sent_even_without_room() {
        let budget = Budget::new(200 << 10);
        let sent = [(); 2].map(|()| until_sent(vec![0; 100 << 10].into(), &budget));
        assert_eq!((budget.used(), sent[1].len()), (100 << 10, 100 << 10));
        drop(sent);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn a_client_does_not_repeat_what_will_never_fit() {
        let refused = overloaded(BudgetFull::TooLarge { bytes: 2, limit: 1 });
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
    }
}
