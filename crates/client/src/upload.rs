//! Upload: a request body that is streamed from a file, so that the client does not load the whole
//! file into memory.

use std::io::{self, Read};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

/// The size, in bytes, of the pieces in which the file is read and sent.
const PIECE_BYTES: usize = 256 << 10;

/// The body of a request.
#[derive(Debug)]
pub(crate) struct Upload {
    pieces: mpsc::Receiver<io::Result<Bytes>>,
    sent: Arc<AtomicU64>,
}

impl Upload {
    /// Starts to read the file on another thread. Also returns a counter of the bytes that
    /// were passed to the connection so far.
    pub(crate) fn of(file: impl Read + Send + 'static) -> (Self, Arc<AtomicU64>) {
        let (sender, pieces) = mpsc::channel(1);
        spawn_blocking(move || read(file, &sender));
        let sent = Arc::new(AtomicU64::new(0));
        let upload = Self {
            pieces,
            sent: sent.clone(),
        };
        (upload, sent)
    }
}

/// Reads the file to its end, or until the request has ended.
fn read(mut file: impl Read, pieces: &mpsc::Sender<io::Result<Bytes>>) {
    loop {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let mut next = file.by_ref().take(PIECE_BYTES as u64);
        let piece = match next.read_to_end(&mut piece) {
            Ok(0) => return,
            Ok(_) => Ok(Bytes::from(piece)),
            Err(error) => Err(error),
        };
        let has_failed = piece.is_err();
        if pieces.blocking_send(piece).is_err() || has_failed {
            return;
        }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let piece = ready!(self.pieces.poll_recv(context));
        if let Some(Ok(piece)) = &piece {
            self.sent.fetch_add(piece.len() as u64, Ordering::Relaxed);
        }
        Poll::Ready(piece.map(|piece| piece.map(Frame::data)))
    }
}
