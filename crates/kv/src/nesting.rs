//! Nesting: how deep a command may be, and a decoder for logs that hold deeper ones.
//!
//! Protobuf decoders stop at 100 nested messages. A log record wraps a request in two more, so a
//! request that decodes can make a record that does not. The leader refuses such a request. Logs of
//! cluster version 2 can hold such records, so [`Command::read`] descends into transactions itself.

use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint};

use crate::request::{Change, Command, Once, Operation, RequestOp, TxnRequest};

/// How many levels of transactions a writing transaction may hold. A request id takes one level.
pub const NESTING_MAX: usize = 48;

/// How many nested messages [`Command::read`] follows. The limit of 128 operations keeps every
/// transaction below this.
const MESSAGES_MAX: usize = 300;

/// The field numbers under which messages nest.
const SUCCESS: u32 = 2;
const FAILURE: u32 = 3;
const TXN: u32 = 4;
const ONCE: u32 = 13;

impl Change {
    /// Whether the change has at most this many levels below it.
    pub(crate) fn nests_within(&self, levels: usize) -> bool {
        match self {
            Change::Txn(txn) => txn.nests_within(levels),
            Change::Once(once) => {
                levels > 0 && once.change.iter().all(|it| it.nests_within(levels - 1))
            }
            _ => true,
        }
    }
}

impl TxnRequest {
    pub(crate) fn nests_within(&self, levels: usize) -> bool {
        let mut operations = self.success.iter().chain(&self.failure);
        operations.all(|operation| match &operation.request {
            Some(Operation::Txn(txn)) => levels > 0 && txn.nests_within(levels - 1),
            _ => true,
        })
    }
}

impl Command {
    /// Decodes a command of a log, however deep a leader has let it be. `None` if the bytes are no
    /// command.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        read(bytes, MESSAGES_MAX)
    }
}

/// A message that can hold a transaction.
trait Nesting: Message + Default {
    /// The fields through which it does.
    const NESTED: &[u32];

    /// Decodes one of these fields.
    fn nest(&mut self, field: u32, bytes: &[u8], left: usize) -> Option<()>;
}

fn read<M: Nesting>(mut bytes: &[u8], left: usize) -> Option<M> {
    let left = left.checked_sub(1)?;
    let mut message = M::default();
    while !bytes.is_empty() {
        let (field, kind) = decode_key(&mut bytes).ok()?;
        if kind == WireType::LengthDelimited && M::NESTED.contains(&field) {
            let length: usize = decode_varint(&mut bytes).ok()?.try_into().ok()?;
            message.nest(field, bytes.split_off(..length)?, left)?;
        } else {
            let context = DecodeContext::default();
            message.merge_field(field, kind, &mut bytes, context).ok()?;
        }
    }
    Some(message)
}

fn change(field: u32, bytes: &[u8], left: usize) -> Option<Change> {
    match field {
        TXN => read(bytes, left).map(Change::Txn),
        _ => read(bytes, left).map(Box::new).map(Change::Once),
    }
}

impl Nesting for Command {
    const NESTED: &[u32] = &[TXN, ONCE];

    fn nest(&mut self, field: u32, bytes: &[u8], left: usize) -> Option<()> {
        change(field, bytes, left).map(|change| self.change = Some(change))
    }
}

impl Nesting for Once {
    const NESTED: &[u32] = &[TXN, ONCE];

    fn nest(&mut self, field: u32, bytes: &[u8], left: usize) -> Option<()> {
        change(field, bytes, left).map(|change| self.change = Some(change))
    }
}

impl Nesting for TxnRequest {
    const NESTED: &[u32] = &[SUCCESS, FAILURE];

    fn nest(&mut self, field: u32, bytes: &[u8], left: usize) -> Option<()> {
        read(bytes, left).map(|operation| match field {
            SUCCESS => self.success.push(operation),
            _ => self.failure.push(operation),
        })
    }
}

impl Nesting for RequestOp {
    const NESTED: &[u32] = &[TXN];

    fn nest(&mut self, _: u32, bytes: &[u8], left: usize) -> Option<()> {
        read(bytes, left).map(|txn| self.request = Some(Operation::Txn(txn)))
    }
}
