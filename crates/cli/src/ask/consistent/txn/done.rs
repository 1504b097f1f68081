//! Done: the result of a transaction, in one form for our own API and for etcd's.

use dui_client::{TxnOperationResult, TxnResult};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::etcd_json::{Answer, Header, Kv};

/// A [`TxnResult`] whose results can also have a count.
#[derive(Debug, Serialize)]
pub(super) struct Done {
    pub(super) succeeded: bool,
    pub(super) revision: u64,
    pub(super) results: Vec<Step>,
}

/// The result of one operation. With `--prev-kv`, its entries are those before the write.
#[derive(Debug, Serialize)]
pub(super) struct Step {
    #[serde(flatten)]
    pub(super) result: TxnOperationResult,
    /// For `get --count-only`: the number of entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) count: Option<u64>,
}

/// The answer of etcd's API.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct OfEtcd {
    header: Header,
    succeeded: bool,
    responses: Vec<Response>,
}

#[derive(Debug, Deserialize)]
enum Response {
    #[serde(rename = "response_range")]
    Range(Answer),
    #[serde(rename = "response_put")]
    Put(Answer),
    #[serde(rename = "response_delete_range")]
    Delete(Answer),
}

impl From<TxnResult> for Done {
    fn from(done: TxnResult) -> Self {
        let results = done.results.into_iter();
        let step = |result| Step {
            result,
            count: None,
        };
        Self {
            succeeded: done.succeeded,
            revision: done.revision,
            results: results.map(step).collect(),
        }
    }
}

impl Done {
    /// Converts etcd's answer to `request`.
    pub(super) fn of_etcd(request: &Value, done: OfEtcd) -> Self {
        let part = if done.succeeded { "success" } else { "failure" };
        let responses = done.responses.into_iter().enumerate();
        let results = responses.map(|(index, response)| {
            let counts = request[part][index]["request_range"]["count_only"] == true;
            step(response, counts)
        });
        Self {
            succeeded: done.succeeded,
            revision: done.header.revision.cast_unsigned(),
            results: results.collect(),
        }
    }
}

fn step(response: Response, counts: bool) -> Step {
    let reads = matches!(response, Response::Range(_));
    let deletes = matches!(response, Response::Delete(_));
    let (Response::Range(answer) | Response::Put(answer) | Response::Delete(answer)) = response;
    let entries = answer.kvs.into_iter().chain(answer.prev_kv);
    let entries: Vec<_> = entries.map(Kv::entry).collect();
    let count = answer.count.cast_unsigned();
    Step {
        result: TxnOperationResult {
            entries: (reads || !entries.is_empty()).then_some(entries),
            more: answer.more,
            deleted: deletes.then_some(count),
        },
        count: counts.then_some(count),
    }
}
