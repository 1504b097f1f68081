//! Length: counts the conditions and operations (*parts*) of a transaction before the
//! transaction is decoded.
//!
//! An encoded operation can be as small as two bytes. The decoded operation needs a hundred
//! times as much memory. Without this check, a small request could use a lot of memory.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use crate::error::Error;
use crate::limits::Limits;
use crate::request::{Once, TxnRequest};

/// The kinds of Protobuf message that can contain conditions or operations.
#[derive(Clone, Copy)]
enum Kind {
    Txn,
    /// A `RequestOp` or a `Once`. Both messages hold a transaction in field 4, so one kind
    /// covers both.
    Operation,
}

impl TxnRequest {
    /// Refuses a transaction with too many parts. Call this before the bytes
    /// are decoded.
    ///
    /// # Errors
    /// [`Error::TooManyOperations`].
    pub fn check_bytes(bytes: &[u8]) -> Result<(), Error> {
        Self::check_bytes_within(bytes, Limits::default())
    }

    /// Like [`Self::check_bytes`], with other limits.
    ///
    /// # Errors
    /// [`Error::TooManyOperations`].
    pub fn check_bytes_within(bytes: &[u8], limits: Limits) -> Result<(), Error> {
        check(Kind::Txn, bytes, limits)
    }
}

impl Once {
    /// Refuses a `Once` whose transaction has too many parts. See [`TxnRequest::check_bytes`].
    ///
    /// # Errors
    /// [`Error::TooManyOperations`].
    pub fn check_bytes(bytes: &[u8]) -> Result<(), Error> {
        Self::check_bytes_within(bytes, Limits::default())
    }

    /// Like [`Self::check_bytes`], with other limits.
    ///
    /// # Errors
    /// [`Error::TooManyOperations`].
    pub fn check_bytes_within(bytes: &[u8], limits: Limits) -> Result<(), Error> {
        check(Kind::Operation, bytes, limits)
    }
}

fn check(kind: Kind, bytes: &[u8], limits: Limits) -> Result<(), Error> {
    let mut parts = 0;
    let mut open = vec![(kind, bytes)];
    while let Some((kind, message)) = open.pop() {
        for (field, part) in fields(message) {
            let kind = match (kind, field) {
                (Kind::Txn, 1..=3) => Kind::Operation,
                (Kind::Operation, 4) => Kind::Txn,
                (Kind::Operation, 13) => Kind::Operation,
                _ => continue,
            };
            parts += 1;
            if parts > limits.parts() {
                return Err(Error::TooManyOperations);
            }
            open.push((kind, part));
        }
    }
    Ok(())
}

/// Iterates over the length-delimited fields. Stops at the first field that cannot be decoded.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !message.is_empty() {
            let (field, kind) = decode_key(&mut message).ok()?;
            if kind != WireType::LengthDelimited {
                skip_field(kind, field, &mut message, DecodeContext::default()).ok()?;
                continue;
            }
            let length = decode_varint(&mut message).ok()?;
            let (bytes, rest) = message.split_at_checked(length.try_into().ok()?)?;
            message = rest;
            return Some((field, bytes));
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::request::{Change, Compare, Operation, RequestId, RequestOp};

    fn txn(operations: usize, request: Option<Operation>) -> TxnRequest {
        TxnRequest {
            compare: vec![Compare::default(); operations],
            success: vec![RequestOp { request }; operations],
            failure: Vec::new(),
        }
    }

    fn check(txn: &TxnRequest) -> Result<(), Error> {
        TxnRequest::check_bytes(&txn.encode_to_vec())
    }

    #[test]
    fn a_transaction_is_too_long_with_all_that_is_nested_in_it() {
        let too_long = Err(Error::TooManyOperations);
        assert_eq!(check(&txn(4_096, None)), Ok(()));
        assert_eq!(check(&txn(4_097, None)), too_long);
        let nested = |operations| Some(Operation::Txn(txn(operations, None)));
        assert_eq!(check(&txn(10, nested(400))), Ok(()));
        assert_eq!(check(&txn(10, nested(420))), too_long);
    }

    #[test]
    fn a_transaction_with_an_id_has_the_same_limit() {
        for (operations, expected) in [(4_000, Ok(())), (4_200, Err(Error::TooManyOperations))] {
            let id = RequestId {
                series: 1,
                number: 1,
            };
            let change = Change::Txn(txn(operations, None)).once(id);
            // Nest one `Once` in another, because a client could try to bypass the limit in this
            // way.
            let change = Some(change);
            let once = Once { id, change }.encode_to_vec();
            assert_eq!(Once::check_bytes(&once), expected);
        }
    }

    #[test]
    fn bytes_of_anything_else_are_left_to_the_decoder() {
        for bytes in [&b"\x12"[..], b"\x12\xff", b"\x12\x7fabc", b"\0\0", b"\x08"] {
            assert_eq!(TxnRequest::check_bytes(bytes), Ok(()), "{bytes:?}");
        }
    }
}
