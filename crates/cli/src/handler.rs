//! Handler: runs the command of `dui run --handler` to answer queries.
//!
//! The command reads the payload of the query from stdin, and writes the answer to stdout.
//!
//! The command's stderr is logged as one field of a log event, not as raw lines. The reason is that
//! the command may copy the payload to stderr. With raw lines, another node could use the payload
//! to forge log lines.

use std::sync::Arc;
use std::time::Instant;

use dui_api::LogLimit;
use dui_node::{Handle, QUERY_BYTES_MAX, Query};
use tokio::task::JoinSet;

use crate::exec::{End, Job, Written};
use crate::parent;
use crate::signals::Signals;

/// How many commands can run at the same time. Further queries wait.
const TOGETHER_MAX: usize = 8;

/// Rate-limits the log lines for each pair of query name and failure reason.
type Failures = LogLimit<(String, String)>;

/// Answers queries to this node until the node leaves. When this function returns, all handler
/// commands have ended.
pub(crate) async fn answer_queries(node: Handle, command: String, mut signals: Signals) {
    let mut queries = node.answer_queries(None);
    let mut running = JoinSet::new();
    let failures = Arc::new(Failures::default());
    loop {
        tokio::select! {
            query = queries.next(), if running.len() < TOGETHER_MAX => match query {
                Some(query) => {
                    running.spawn(answer(command.clone(), query, failures.clone()));
                }
                None => break,
            },
            Some(_) = running.join_next() => {}
            () = signals.leave() => break,
        }
    }
    running.shutdown().await;
}

async fn answer(command: String, query: Query, failures: Arc<Failures>) {
    let job = Job {
        command: parent::of_node(&command),
        variables: vec![
            ("DUI_QUERY", query.name.clone()),
            ("DUI_QUERY_FROM", query.from.to_string()),
        ],
        input: query.payload.clone(),
        time_max: query.time_left(),
    };
    let (end, Written { stdout, stderr }) = match job.output(QUERY_BYTES_MAX + 1).await {
        Ok((end, written)) => (Ok(end), written),
        Err(error) => (Err(error), Written::default()),
    };
    let stderr = String::from_utf8_lossy(stderr.trim_ascii());
    let stderr = Some(&*stderr).filter(|text| !text.is_empty());
    let reason = match end {
        Ok(_) if stdout.len() > QUERY_BYTES_MAX => {
            format!("it wrote more than {QUERY_BYTES_MAX} bytes")
        }
        Ok(End::Code(0)) => {
            tracing::debug!(target: "dui", event = "handler_answered", query = query.name, stderr);
            // If the query has already timed out, no error is logged here. The node that sent the
            // query reports the timeout.
            query.answer(stdout);
            return;
        }
        // Leave the duration of the timeout out of this text, because the duration differs for each
        // query. The rate limit for log lines works only if repeated failures have the same text.
        Ok(End::Late(_)) => "it got SIGTERM, because the query timed out".into(),
        Ok(end) => format!("it ended with {end}"),
        Err(error) => format!("it cannot be started: {error}"),
    };
    if let Some(times) = failures.note(Instant::now(), (query.name.clone(), reason.clone())) {
        tracing::warn!(
            target: "dui", event = "handler_failed", query = query.name, reason, stderr, times,
        );
    }
}
