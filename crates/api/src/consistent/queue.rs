//! Queue: the common part of locks and elections.
//!
//! The managers store both locks and elections as queues of clients. Each client has one entry in
//! the queue, called its *place*. The value of this entry shows whether the queue is a lock or an
//! election. In a lock, this API writes a value that begins with a zero byte, and an etcd client
//! writes an empty value. In an election, the value is the text that the candidate announces.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dui_client::{Code, HeldLock, LockPlace, LockQueue, Revision, parse_duration, rfc3339};
use dui_kv::{Compare, DeleteRangeRequest, Operation, RequestOp, TxnRequest};
use dui_node::service::{Error, Looked, Queue, Queues, Round, Shown, Wanted, is_stray, lock_key};
use serde::Deserialize;
use tokio::time::timeout;
use utoipa::IntoParams;

use super::call::{Once, transact, unread, unwritten};
use super::convert::{lease_id, number};
use crate::access::auth::Principal;
use crate::access::permit::Permit;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::building::Attempt;
use crate::exchange::key_text::key_text;
use crate::exchange::paging::{PageQuery, Paging};
use crate::exchange::refusal::{Refusal, short};

/// The longest wait of one request. To wait longer, a client sends another request.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The timeout of a request is the client's `wait` plus this time. A request needs a timeout
/// because the wait restarts after each Raft leader election. This value must exceed 5 s, because a
/// node needs 5 s to report that there is no leader.
const GRACE: Duration = Duration::from_secs(6);
/// The maximum length of the name of a lock or election, in bytes.
const NAME_BYTES_MAX: usize = 1_000;
/// The maximum number of waiting clients that a response lists for one queue.
const WAITING_MAX: usize = 100;
/// The maximum number of clients that can hold a lock at the same time.
pub(super) const SLOTS_MAX: u32 = 100;

/// The query parameters with which a client waits for a change of a lock or election.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct LookQuery {
    /// The `revision` of the first holder in your previous response, or 0 if there was no
    /// holder. The node delays the response until this revision changes, or until `wait`
    /// has passed.
    #[param(value_type = Option<u64>)]
    after: Option<String>,
    /// The longest time to wait for a change, at most `60s`. Used only with `after`.
    #[param(example = "30s")]
    wait: Option<String>,
}

/// Returns a refusal if a lock or election cannot have this name.
pub(super) fn checked(name: String) -> Result<String, Refusal> {
    if (1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Ok(name);
    }
    let detail = format!("the name of a lock or an election must have 1 to {NAME_BYTES_MAX} bytes");
    Err(Refusal::new(Code::BadKey, detail))
}

/// Parses the parameter `wait`, and returns the time in milliseconds.
pub(super) fn wait_ms(text: Option<&str>) -> Result<u64, Refusal> {
    let wait = text.map_or(Some(Duration::ZERO), parse_duration);
    let wait = wait.filter(|wait| *wait <= WAIT_MAX);
    let wait = wait.ok_or_else(|| {
        let detail =
            format!("wait: expected a duration such as 500ms or 30s, at most {WAIT_MAX:?}");
        Refusal::new(Code::BadParameter, detail)
    })?;
    Ok(wait.as_millis() as u64)
}

/// Waits until the client has the lock, or leads the election.
pub(super) async fn take(
    app: &App,
    client: Principal,
    name: String,
    wanted: Wanted,
) -> Result<Json<HeldLock>, Refusal> {
    let time = Duration::from_millis(wanted.wait_ms) + GRACE;
    let service = app.service();
    let waiting = service.round(wanted.clone());
    let permit = Permit::judged(app, client);
    let standing = permit.wait_for(timeout(time, waiting)).await;
    if standing.is_err() {
        // The client would become a holder that releases nothing. If the managers refuse this
        // withdrawal, they have seen the loss of the right too, and remove the place.
        let slots = wanted.slots.max(1) as usize;
        let _ = Box::pin(service.withdraw(wanted.name, wanted.lease, slots)).await;
    }
    let standing = match standing? {
        Ok(Ok(standing)) if standing.is_held => standing,
        Ok(Ok(standing)) => return Err(held(&name, &standing)),
        Ok(Err(Error::Refused(dui_kv::Error::LeaseNotFound))) => {
            let detail = format!(
                "this client has no place in the queue of '{name}': its lease has ended, or its key was deleted"
            );
            return Err(Refusal::new(Code::UnknownLease, detail));
        }
        Ok(Err(error)) => return Err(unwritten(error)),
        Err(_) => return Err(held(&name, &Round::default())),
    };
    Ok(Json(HeldLock {
        name,
        key: key_text(&standing.key),
        token: number(standing.revision),
        lease: lease_id(wanted.lease),
    }))
}

/// Runs an operation on a client's queue entry if the condition is true. Returns `None`
/// if the condition is false.
pub(super) async fn change(
    app: &App,
    condition: Option<Compare>,
    operation: Operation,
    once: Once,
) -> Result<Option<Revision>, Refusal> {
    let txn = TxnRequest {
        compare: condition.into_iter().collect(),
        success: vec![RequestOp {
            request: Some(operation),
        }],
        failure: Vec::new(),
    };
    let done = transact(&app.service(), txn, once).await?;
    let revision = number(done.revision);
    Ok(done.succeeded.then_some(Revision { revision }))
}

/// Removes a client's entry from the queue of the lock or election `name`.
pub(super) async fn leave(
    app: &App,
    name: String,
    lease: i64,
    once: Once,
) -> Result<Json<Revision>, Refusal> {
    let deletion = Operation::Delete(DeleteRangeRequest {
        key: key(name, lease)?.into(),
        ..DeleteRangeRequest::default()
    });
    let done = change(app, None, deletion, once).await?;
    // `change` returns `None` only if a condition is false. This request has no
    // condition, so the default value is never used.
    Ok(Json(done.unwrap_or(Revision { revision: 0 })))
}

/// The key of a client's queue entry, as a string.
pub(super) fn key(name: String, lease: i64) -> Result<String, Refusal> {
    Ok(lock_key(&checked(name)?, lease))
}

/// Returns the queue of one lock or election. If `query` has `after` and `wait`, first
/// waits for the queue to change.
pub(super) async fn look(
    app: &App,
    client: Principal,
    name: String,
    query: LookQuery,
    attempt: Attempt,
) -> Result<Json<LockQueue>, Refusal> {
    let known = match query.after.as_deref() {
        Some(after) => after.parse::<i64>().ok().filter(|after| *after >= 0),
        None => Some(0),
    };
    let known = known.ok_or_else(|| {
        let detail =
            "after: expected the revision of the last holder that the client has seen, or 0";
        Refusal::new(Code::BadParameter, detail)
    })?;
    let wait_ms = match query.after {
        Some(_) => wait_ms(query.wait.as_deref())?,
        None => 0,
    };
    let wait_ms = if wait_ms > 0 && attempt.may_wait() {
        wait_ms
    } else {
        0
    };
    let mut looked = Looked {
        name: checked(name)?.into(),
        known,
        wait_ms,
    };
    let time = Duration::from_millis(wait_ms) + GRACE;
    let service = app.service();
    let looking = timeout(time, service.look(looked.clone()));
    let queue = Permit::judged(app, client).wait_for(looking).await?;
    let queue = match queue {
        Ok(queue) => queue.map_err(unread)?,
        Err(_) => {
            looked.wait_ms = 0;
            service.look(looked).await.map_err(unread)?
        }
    };
    Ok(Json(shown(queue, now_ms())))
}

/// Lists locks or elections, and returns the cursor of the next page.
pub(super) async fn all(
    app: &App,
    page: PageQuery,
    are_locks: bool,
) -> Result<(Vec<LockQueue>, Option<String>), Refusal> {
    let paging = Paging::new(page)?;
    let Queues { queues } = app.service().queues().await.map_err(unread)?;
    let is_wanted = |queue: &Queue| {
        let is_lock = first_client(queue).is_none_or(|first| of_lock(&first.value).is_some());
        is_lock == are_locks
    };
    let mut queues: Vec<Queue> = queues.into_iter().filter(is_wanted).collect();
    // One character for each byte keeps the order, also of names that are not UTF-8.
    let key = |it: &Queue| vec![it.name.iter().copied().map(char::from).collect()];
    let cursor = paging.cut(&mut queues, key);
    let now_ms = now_ms();
    let queues = queues.into_iter().map(|queue| shown(queue, now_ms));
    Ok((queues.collect(), cursor))
}

/// Encodes the value of an entry in a lock's queue. The value contains the number of slots, and a
/// description of the client. Other clients can read this description.
pub(super) fn value_of_lock(slots: u32, who: &[u8]) -> Result<Vec<u8>, Refusal> {
    if who.contains(&0) {
        let detail =
            "the body describes the holder of the lock, and must be text without zero bytes";
        return Err(Refusal::new(Code::BadRequest, detail));
    }
    Ok(match slots {
        1 => [&b"\0"[..], who].concat(),
        _ => [format!("\0{slots}\0").as_bytes(), who].concat(),
    })
}

/// Decodes the value of an entry in a lock's queue. Returns the number of slots and the
/// description of the client, or `None` if the value belongs to an election.
fn of_lock(value: &[u8]) -> Option<(usize, &[u8])> {
    let Some(text) = value.strip_prefix(b"\0") else {
        return value.is_empty().then_some((1, value));
    };
    let several = text.iter().position(|byte| *byte == 0).and_then(|end| {
        let slots = std::str::from_utf8(&text[..end]).ok()?.parse().ok()?;
        Some((slots, &text[end + 1..]))
    });
    Some(several.unwrap_or((1, text)))
}

/// The value of a stray key says nothing about the queue.
fn first_client(queue: &Queue) -> Option<&Shown> {
    let mut places = queue.places.iter();
    places.find(|it| !is_stray(&queue.name, &it.key, it.lease))
}

fn shown(queue: Queue, now_ms: u64) -> LockQueue {
    let slots = first_client(&queue).and_then(|first| of_lock(&first.value));
    let slots = slots.map_or(1, |(slots, _)| slots).min(queue.places.len());
    let Queue {
        name,
        places,
        count,
    } = queue;
    let mut holders: Vec<_> = places.into_iter().map(|it| place(it, now_ms)).collect();
    let mut waiting = holders.split_off(slots);
    waiting.truncate(WAITING_MAX);
    LockQueue {
        name: key_text(&name),
        holders,
        waiting,
        waiting_count: count.saturating_sub(slots as u64),
    }
}

fn place(shown: Shown, now_ms: u64) -> LockPlace {
    let value = match of_lock(&shown.value) {
        Some((_, who)) => who.to_vec(),
        None => shown.value,
    };
    LockPlace {
        key: key_text(&shown.key),
        token: number(shown.create_revision),
        revision: number(shown.mod_revision),
        lease: lease_id(shown.lease),
        value: value.into(),
        since: rfc3339(now_ms.saturating_sub(shown.age_ms)),
    }
}

/// Our clients give their place up before they pass this on, so the text holds in both cases.
fn held(name: &str, round: &Round) -> Refusal {
    if let Some(key) = round.stray.as_deref().map(key_text) {
        let detail = format!(
            "the key '{}' blocks '{name}', as each key under '{name}/' does: move that key \
             elsewhere, or choose another name for the lock",
            short(&key)
        );
        return Refusal::blocked(detail, key);
    }
    let who = match of_lock(&round.first).map_or(&round.first[..], |(_, who)| who) {
        [] => "another client".into(),
        who => format!("'{}'", short(&String::from_utf8_lossy(who))),
    };
    Refusal::new(Code::LockHeld, format!("{who} holds '{name}'"))
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_lock_is_told_from_an_election_by_its_value() {
        let lock = |slots| value_of_lock(slots, b"ann").unwrap();
        assert_eq!(of_lock(&lock(1)), Some((1, &b"ann"[..])));
        assert_eq!(of_lock(&lock(12)), Some((12, &b"ann"[..])));
        assert_eq!(of_lock(b""), Some((1, &b""[..])));
        assert_eq!(of_lock(b"10.0.0.7:5432"), None);
        assert!(value_of_lock(1, b"a\0").is_err());
    }

    #[test]
    fn as_many_clients_have_a_lock_as_it_has_slots() {
        let places = (1..=5).map(|lease| Shown {
            lease,
            value: value_of_lock(2, b"ann").unwrap(),
            ..Shown::default()
        });
        let queue = Queue {
            name: b"a".into(),
            places: places.collect(),
            count: 500,
        };
        let queue = shown(queue, 0);
        assert_eq!((queue.holders.len(), queue.waiting.len()), (2, 3));
        assert_eq!(queue.waiting_count, 498);
        assert_eq!(queue.holders[0].value.as_bytes(), b"ann");
        assert_eq!(shown(Queue::default(), 0).holders, []);
    }
}
