//! Slot: gives a holder of `dui lock --slots N` a number below N that no other holder has.
//!
//! The holder creates the key `NAME.slot.NUMBER` on the lease of its lock. So the number becomes
//! free in the same revision as the lock, and the next holder always finds one.

use dui_client::{Client, Code, ConsistentOptions, Error, Lock, ReadOptions};
use tokio::time::sleep;

use super::holder::{PAUSE, warn};
use crate::failure::Failure;

/// Takes a free number. Tries for as long as the lock is held. If the cluster refuses the key, this
/// warns and returns `None`, because many commands need only the lock.
pub(super) async fn take(
    client: &Client,
    lock: &Lock,
    slots: u32,
    who: &str,
) -> Result<Option<u32>, Failure> {
    let prefix = format!("{}.slot.", lock.name());
    let why = loop {
        match claim(client, lock, &prefix, slots, who).await {
            Ok(Some(number)) => return Ok(Some(number)),
            Ok(None) => break "all of them exist: use the same --slots everywhere".into(),
            Err(error) if is_lost(lock, &error) => return Err(error.into()),
            Err(error) if error.may_pass() => sleep(PAUSE).await,
            Err(error) => break Failure::from(error).text,
        }
    };
    warn(&format!(
        "DUI_SLOT is not set, since this process cannot create a key '{prefix}NUMBER': {why}"
    ));
    Ok(None)
}

fn is_lost(lock: &Lock, error: &Error) -> bool {
    error.is(Code::LockLost) || error.is(Code::UnknownLease) || lock.certain_for().is_zero()
}

/// Returns `None` if no number is free.
async fn claim(
    client: &Client,
    lock: &Lock,
    prefix: &str,
    slots: u32,
    who: &str,
) -> Result<Option<u32>, Error> {
    let key = |number: u32| format!("{prefix}{number}");
    let options = ConsistentOptions::default()
        .guarded(lock.key(), lock.token())
        .lease(lock.lease())
        .if_absent();
    let mut choice = 0;
    loop {
        let taken = client
            .list_consistent(prefix, Some(1_000), None, &ReadOptions::default())
            .await?;
        let mut free = Vec::new();
        for number in 0..slots {
            let key = key(number);
            match taken.entries.iter().find(|it| it.key == key) {
                // The answer to an earlier attempt was lost.
                Some(it) if it.lease.as_deref() == Some(lock.lease()) => return Ok(Some(number)),
                Some(_) => {}
                None => free.push(number),
            }
        }
        if free.is_empty() {
            return Ok(None);
        }
        let number = free[choice % free.len()];
        match client.put_consistent(&key(number), who, &options).await {
            // If 100 holders all tried the lowest number again, they would need 5,000 writes.
            Err(error) if error.is(Code::ConditionFailed) => choice = lock.token() as usize,
            written => return written.map(|_| Some(number)),
        }
    }
}
