//! Event: what the task of a stream reports to the node's main task.

use dui_core::{EndOfStream, Refusal, Stranger, StreamId};

/// A report about a stream.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StreamEvent {
    /// A complete frame has arrived. The bytes do not include the length prefix.
    Frame(StreamId, Vec<u8>),
    /// The other side does not belong to the cluster. An event for the end of the
    /// stream follows.
    Refused(StreamId, Refusal, Option<Stranger>),
    /// The stream has ended.
    Ended(StreamId, EndOfStream),
}
