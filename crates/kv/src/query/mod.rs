//! Query: a read whose answer can be as large as the store.
//!
//! The [`Answer`] to a large query holds no records. It pins the state that was read, and knows
//! the size of its encoding. [`Pieces`] reads the records while the client takes them.

mod pieces;
#[cfg(test)]
mod tests;

use crate::error::Error;
use crate::request::{Operation, RangeRequest, RequestOp, TxnRequest};
use crate::response::{Body, Header, Range, Response, record_length};
use crate::txn;
use crate::versions::{BATCH, Scan, Versions};

pub use pieces::Pieces;
use pieces::Unread;

/// A request that only reads.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Query {
    /// Reads a range.
    Range(RangeRequest),
    /// A transaction whose operations are all ranges. Other operations are ignored.
    Txn(TxnRequest),
}

/// A response whose large ranges are read only when they are needed.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The response, without the records of `unread`.
    response: Response,
    /// For each range of the response in turn, the records that it lacks. Empty if the response
    /// is complete.
    unread: Vec<Option<Unread>>,
    is_read: bool,
}

impl Query {
    pub(crate) fn answer(&self, versions: &Versions) -> Result<Answer, Error> {
        let revision = versions.revision();
        let (mut unread, mut room) = (Vec::new(), BATCH);
        let mut read = |(number, request): (usize, &RangeRequest)| {
            versions.check(request.revision)?;
            let (range, rest) = begin(versions, request, room);
            room = room.saturating_sub(range.kvs.len());
            if rest.is_some() {
                unread.resize(number, None);
                unread.push(rest);
            }
            let body = Body::Range(range);
            Ok::<_, Error>(Response { revision, body })
        };
        let response = match self {
            Self::Range(range) => read((0, range))?,
            Self::Txn(request) => {
                let succeeded = request.compare.iter().all(|it| txn::holds(versions, it));
                let ranges = ranges(txn::branch(request, succeeded)).enumerate();
                let body = Body::Txn {
                    succeeded,
                    responses: ranges.map(read).collect::<Result<_, _>>()?,
                };
                Response { revision, body }
            }
        };
        Ok(Answer {
            response,
            unread,
            is_read: true,
        })
    }
}

fn ranges(operations: &[RequestOp]) -> impl Iterator<Item = &RangeRequest> {
    operations.iter().filter_map(|it| match &it.request {
        Some(Operation::Range(range)) => Some(range),
        _ => None,
    })
}

/// Reads a range that cannot have more than `room` records. Only measures any other range.
fn begin(versions: &Versions, request: &RangeRequest, room: usize) -> (Range, Option<Unread>) {
    let visits = versions.visits(request, 0);
    if request.count_only || visits <= room.max(1) {
        return (versions.range(request), None);
    }
    let scan = Scan::new(versions, request);
    let mut range = Range {
        kvs: Vec::new(),
        keys_only: request.keys_only,
        more: scan.has_more(),
        count: scan.count(),
    };
    if (1..=room as i64).contains(&request.limit) {
        range.kvs = scan.records().collect();
        return (range, None);
    }
    let unread = Unread {
        length: scan.sum(|record| record_length(record, request.keys_only)),
        memory: Scan::memory(request, visits),
        scan: Box::new(scan),
    };
    (range, Some(unread))
}

impl Answer {
    /// The revision of the store after the request.
    pub fn revision(&self) -> i64 {
        self.response.revision
    }

    /// Whether [`Self::into_response`] has nothing left to read.
    pub fn is_complete(&self) -> bool {
        self.unread.is_empty()
    }

    /// Whether this is the answer to a [`Query`], so that nothing has changed.
    pub fn is_read(&self) -> bool {
        self.is_read
    }

    /// The number of records that the answer holds. [`Self::pieces`] visits each of them.
    pub fn records(&self) -> usize {
        self.response.body.records()
    }

    /// Reads all records. Each costs 16 bytes, because keys and values are shared with the store.
    pub fn into_response(mut self) -> Response {
        let responses = match &mut self.response.body {
            Body::Txn { responses, .. } => responses,
            _ => std::slice::from_mut(&mut self.response),
        };
        for (response, unread) in responses.iter_mut().zip(self.unread) {
            if let (Body::Range(range), Some(unread)) = (&mut response.body, unread) {
                range.kvs = unread.scan.records().collect();
            }
        }
        self.response
    }

    /// The bytes of [`Response::encode`], in pieces.
    pub fn pieces(self, header: &Header) -> Pieces {
        Pieces::new(self.response, header, self.unread)
    }
}

impl From<Response> for Answer {
    fn from(response: Response) -> Self {
        Self {
            response,
            unread: Vec::new(),
            is_read: false,
        }
    }
}
