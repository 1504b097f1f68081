//! Client: reads, writes and swaps the values of a few keys, and records the results.

use std::sync::Arc;

use dui_kv::{
    Body, Change, Compare, CompareResult, CompareTarget, DeleteRangeRequest, Operand, Operation,
    PutRequest, RangeRequest, RequestOp, Store, TxnRequest,
};
use dui_linearizability::{Action, Value};

use crate::process::{Failure, Process};
use crate::stamps;
use crate::world::World;

pub(crate) const KEYS: [&str; 3] = ["a", "b", "c"];
/// Longest pause of a client between two operations.
const THINK_MS: u64 = 100;
/// The longest pause before a client retries an operation, in ms. The pause is short, so
/// that requests reach a new leader at once.
const RETRY_MS: u64 = 8;

/// What a client wants to do with a key.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wish {
    Read,
    Write,
    Delete,
    Swap,
}

/// Sends requests until the trial is over.
pub(crate) async fn work(world: Arc<World>) {
    while !world.is_over() {
        world.wait(THINK_MS).await;
        let key = KEYS[world.below(KEYS.len() as u64) as usize];
        let wish = match world.below(8) {
            0..4 => Wish::Read,
            4..6 => Wish::Write,
            6 => Wish::Swap,
            _ => Wish::Delete,
        };
        while !world.is_over() && !fulfil(&world, key, wish).await {
            world.wait(RETRY_MS).await;
        }
    }
}

/// Sends the request to one manager. Returns `false` if the operation had no effect.
pub(crate) async fn fulfil(world: &World, key: &'static str, wish: Wish) -> bool {
    let Some(process) = world.leader() else {
        return false;
    };
    match wish {
        Wish::Read => read(world, &process, key).await,
        Wish::Write => write(world, &process, key, true).await,
        Wish::Delete => write(world, &process, key, false).await,
        Wish::Swap => swap(world, &process, key).await,
    }
}

pub(crate) async fn read(world: &World, process: &Process, key: &'static str) -> bool {
    let call = world.record().call();
    // Half of the reads try the copy of any manager first.
    let mut store = match world.any().filter(|_| world.below(2) == 0) {
        Some(any) => any.read_here().await,
        None => None,
    };
    if store.is_none() {
        store = process.read().await;
    }
    let Some(store) = store else {
        return false;
    };
    stamps::check(&mut world.record(), &store, key);
    let read = Action::Read(value_in(&store, key));
    world.record().answer(key, call, store.revision(), read);
    true
}

/// Writes a new value, or deletes the key.
pub(crate) async fn write(world: &World, process: &Process, key: &'static str, puts: bool) -> bool {
    let call = world.record().call();
    let new = puts.then_some(call.number);
    let change = match new {
        Some(new) => Change::Put(put(key, new)),
        None => Change::Delete(DeleteRangeRequest {
            key: key.into(),
            ..DeleteRangeRequest::default()
        }),
    };
    stamps::expect(&mut world.record(), process.group.version(), call.number);
    let write = Action::Write(new);
    match process.write(change).await {
        Ok(response) => {
            let revision = response.revision;
            world.record().answer(key, call, revision, write);
        }
        Err(Failure::Unknown) => world.record().lose(key, call, write),
        Err(Failure::Undone | Failure::Refused) => return false,
    }
    true
}

/// Does a compare-and-swap. Reads the old value from this manager's local copy, and writes
/// a new value only if the key still has the old value.
async fn swap(world: &World, process: &Process, key: &'static str) -> bool {
    let old = value_in(&process.copy(), key);
    let call = world.record().call();
    let new = call.number;
    let request = TxnRequest {
        compare: vec![is_still(key, old)],
        success: vec![operation(Operation::Put(put(key, new)))],
        failure: vec![operation(Operation::Range(range(key)))],
    };
    let swap = Action::Swap {
        old,
        new: Some(new),
    };
    match process.write(Change::Txn(request)).await {
        Ok(response) => {
            let action = match &response.body {
                Body::Txn {
                    succeeded: false,
                    responses,
                } => Action::Refused {
                    old,
                    found: responses.first().and_then(|found| value_of(&found.body)),
                },
                _ => swap,
            };
            let revision = response.revision;
            world.record().answer(key, call, revision, action);
        }
        Err(Failure::Unknown) => world.record().lose(key, call, swap),
        Err(Failure::Undone | Failure::Refused) => return false,
    }
    true
}

// --- requests and responses ---

pub(crate) fn put(key: &str, value: u64) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value.to_string().into(),
        ..PutRequest::default()
    }
}

fn range(key: &str) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    }
}

fn operation(operation: Operation) -> RequestOp {
    RequestOp {
        request: Some(operation),
    }
}

/// Creates the condition that `key` has `value`. `None` means that the key must not exist.
fn is_still(key: &str, value: Value) -> Compare {
    let (target, operand) = match value {
        Some(value) => (
            CompareTarget::Value,
            Operand::Value(value.to_string().into()),
        ),
        None => (CompareTarget::Version, Operand::Version(0)),
    };
    Compare {
        result: CompareResult::Equal as i32,
        target: target as i32,
        key: key.into(),
        operand: Some(operand),
        range_end: Vec::new(),
    }
}

fn value_in(store: &Store, key: &str) -> Value {
    let found = store.range(&range(key)).ok()?;
    value_of(&found.body)
}

/// The value of the first key in a range. `None` if the range has no key.
fn value_of(found: &Body) -> Value {
    let Body::Range(range) = found else {
        return None;
    };
    let record = range.kvs.first()?;
    let text = std::str::from_utf8(record.fields().value).ok()?;
    text.parse().ok()
}
