//! Taken: queries that programs fetch from this node and answer over HTTP.
//!
//! A program asks for the next query, works on it, and sends the answer. If a query arrives between
//! two requests of the program, the node queues the query. If the program sends no request for a
//! while, the node assumes that the program has exited, and stops queuing its queries. If the node
//! kept queuing them, their senders would wait for answers that never come.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dui_client::{AskedQuery, Code};
use dui_node::core::mutex::lock;
use dui_node::{Handle, Queries, Query};
use tokio::runtime;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::exchange::refusal::Refusal;

/// Each query name has a queue. The queue is removed if no program asks for a query during this
/// time.
const KEPT: Duration = Duration::from_secs(30);
/// The maximum number of query names for which queries are kept at the same time.
const NAMES_MAX: usize = 1_024;

/// Stores the queries that other programs fetch from this node and answer over HTTP.
#[derive(Debug, Default)]
pub(crate) struct Taken {
    /// The waiting queries, by their names.
    lines: Mutex<BTreeMap<String, Line>>,
    /// The queries that a program has fetched but not answered yet.
    open: Mutex<BTreeMap<u64, Query>>,
    next: AtomicU64,
}

/// The queue for queries with one name. Several programs can take queries from it in
/// turn.
#[derive(Debug)]
struct Line {
    queries: Arc<tokio::sync::Mutex<Queries>>,
    /// The number of [`Hold`]s that keep this queue alive.
    holds: usize,
    /// The task that keeps this queue alive for a while after the most recent request has finished.
    /// The task owns the `Hold` of that request.
    keeper: Option<AbortHandle>,
}

/// Keeps a `Line` alive. The `Line` is removed when its last `Hold` is dropped.
struct Hold {
    taken: Arc<Taken>,
    name: String,
}

/// A request that waits for a query. When the request finishes or is cancelled, its `Hold` keeps
/// the queue alive for [`KEPT`] longer. Only the `Hold` of the last finished request is kept in
/// this way.
struct Waiting {
    queries: Arc<tokio::sync::Mutex<Queries>>,
    hold: Option<Hold>,
}

impl Taken {
    /// Waits for the next query with this name. `None` if no query arrives in time. Refuses
    /// a new name if there are already too many names.
    pub(super) async fn next(
        self: &Arc<Self>,
        handle: &Handle,
        name: &str,
        wait: Duration,
    ) -> Result<Option<AskedQuery>, Refusal> {
        let waiting = self.wait_in_line(handle, name)?;
        let query = timeout(wait, async { waiting.queries.lock().await.next().await }).await;
        Ok(query.ok().flatten().map(|query| self.hand_out(query)))
    }

    /// Keeps a query until the program answers it.
    fn hand_out(&self, query: Query) -> AskedQuery {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let asked = AskedQuery {
            id: number.to_string(),
            name: query.name.clone(),
            from: query.from.to_string(),
            time_ms: query.time_left().as_millis() as u64,
            payload: query.payload.clone().into(),
        };
        let mut open = lock(&self.open);
        open.retain(|_, query| !query.time_left().is_zero());
        open.insert(number, query);
        asked
    }

    /// The name of a query that a program has fetched.
    pub(super) fn name_of(&self, number: u64) -> Option<String> {
        lock(&self.open)
            .get(&number)
            .map(|query| query.name.clone())
    }

    /// Answers a query. Returns `false` if the query has timed out, or if no program has
    /// fetched it from this node.
    pub(super) fn answer(&self, number: u64, payload: Vec<u8>) -> bool {
        let query = lock(&self.open).remove(&number);
        query.is_some_and(|query| query.answer(payload))
    }

    fn wait_in_line(self: &Arc<Self>, handle: &Handle, name: &str) -> Result<Waiting, Refusal> {
        let mut lines = lock(&self.lines);
        if lines.len() >= NAMES_MAX && !lines.contains_key(name) {
            let detail = format!(
                "programs have asked this node for queries with {NAMES_MAX} different names within {KEPT:?}: use fewer names, and put the details into the payload"
            );
            return Err(Refusal::new(Code::Overloaded, detail));
        }
        let line = lines.entry(name.into()).or_insert_with(|| Line {
            queries: Arc::new(handle.answer_queries(Some(name.into())).into()),
            holds: 0,
            keeper: None,
        });
        line.holds += 1;
        Ok(Waiting {
            queries: line.queries.clone(),
            hold: Some(Hold {
                taken: self.clone(),
                name: name.into(),
            }),
        })
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let (Some(hold), Ok(runtime)) = (self.hold.take(), runtime::Handle::try_current()) else {
            return;
        };
        let (taken, name) = (hold.taken.clone(), hold.name.clone());
        // If the runtime shuts down, it drops this task, which releases the `Hold` early.
        let keeper = runtime.spawn(async move {
            sleep(KEPT).await;
            drop(hold);
        });
        let replace = |line: &mut Line| line.keeper.replace(keeper.abort_handle());
        let former = lock(&taken.lines).get_mut(&name).and_then(replace);
        if let Some(former) = former {
            former.abort();
        }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut lines = lock(&self.taken.lines);
        if let Some(line) = lines.get_mut(&self.name) {
            line.holds -= 1;
            if line.holds == 0 {
                lines.remove(&self.name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_node::{Node, Options, Port, Provider};
    use futures_util::FutureExt;

    use super::*;

    /// Starts a node. Returns the node and two runtimes: the node's own runtime, and a
    /// runtime with paused time for the test.
    fn start() -> (Node, [runtime::Runtime; 2]) {
        let options = Options {
            cluster: format!("taken-{}", std::process::id()).parse().unwrap(),
            peer_port: Port {
                number: 0,
                asked: true,
            },
            discovery: vec![Provider::Static(Vec::new())],
            ..Options::default()
        };
        let mut builder = runtime::Builder::new_current_thread();
        let real = builder.enable_all().build().unwrap();
        let node = real.block_on(Node::start(options)).unwrap();
        (node, [real, builder.start_paused(true).build().unwrap()])
    }

    #[test]
    fn many_requests_leave_few_names_and_one_task_for_each() {
        let (node, [_real, paused]) = start();
        let (handle, taken) = (node.handle(), Arc::new(Taken::default()));
        let ask = async |name: usize| taken.next(&handle, &name.to_string(), Duration::ZERO).await;
        paused.block_on(async {
            for request in 0..3 * NAMES_MAX {
                assert!(ask(request % NAMES_MAX).await.is_ok());
            }
            assert!(ask(NAMES_MAX).await.is_err());
            sleep(KEPT / 2).await;
            assert_eq!(paused.metrics().num_alive_tasks(), NAMES_MAX);
            sleep(KEPT).await;
            assert!(ask(NAMES_MAX).await.is_ok());
        });
    }

    #[test]
    fn the_line_of_a_cancelled_request_ends() {
        let (node, [_real, paused]) = start();
        let (handle, taken) = (node.handle(), Arc::new(Taken::default()));
        let cancel = || assert!(taken.next(&handle, "load", KEPT).now_or_never().is_none());
        paused.block_on(async {
            cancel();
            sleep(KEPT / 2).await;
            cancel();
            sleep(KEPT * 3 / 4).await;
            assert_eq!(lock(&taken.lines).len(), 1, "the second request keeps it");
            sleep(KEPT).await;
            assert!(lock(&taken.lines).is_empty());
            cancel();
        });
        drop(paused);
        assert!(lock(&taken.lines).is_empty(), "its thread has ended");
    }
}
