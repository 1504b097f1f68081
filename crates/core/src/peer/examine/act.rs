//! Act: the actions that an examination (`dui doctor`) cannot perform itself. `Peer` performs them.

use std::net::SocketAddr;

use crate::id::NodeId;
use crate::types::StreamId;
use crate::wire::{Examine, Examined, Path};

/// See the [module](self).
#[derive(Debug)]
pub(in crate::peer) enum Act {
    /// Send a beacon. `examination` is the id of our own examination, and
    /// `examined` is the id of another node's examination.
    Beacon {
        examination: Option<u64>,
        examined: Option<u64>,
    },
    /// Send this request in a packet. Pad the packet to the length that `question.way` requires.
    /// `cookie` is the receiver's cookie, or `None` if that cookie is unknown.
    Ask {
        to: SocketAddr,
        question: Examine,
        cookie: Option<u64>,
    },
    /// Send this request on an open stream.
    AskOn {
        stream: StreamId,
        to: SocketAddr,
        question: Examine,
    },
    /// Open a stream, and send this request on it. Pass the id of the stream to
    /// [`Examinations::handle_opened`].
    Open { to: SocketAddr, question: Examine },
    /// Close this stream.
    Close(StreamId),
    /// Answer another node's request.
    Answer(Answer),
}

/// An answer to another node's request.
#[derive(Clone, Copy, Debug)]
pub(in crate::peer) struct Answer {
    pub(in crate::peer) by: By,
    /// The cookie of the node that asked, or 0.
    pub(in crate::peer) echo: u64,
    /// The address of the node that asked, as this node sees it.
    pub(in crate::peer) seen: Option<SocketAddr>,
    pub(in crate::peer) answer: Examined,
}

/// How to send an answer.
#[derive(Clone, Copy, Debug)]
pub(in crate::peer) enum By {
    /// Send the answer in a packet to this address.
    Packet(SocketAddr),
    /// Send the answer on the path on which the request came. The `NodeId` is the sender of the
    /// request. The answer also lists some members.
    Path(Path, NodeId),
    /// Send the answer on a new stream to this address. The `u64` is the id of the examination.
    /// Pass the id of the stream to [`Examinations::handle_answering`].
    Stream(SocketAddr, u64),
}
