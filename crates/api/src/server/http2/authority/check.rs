//! Check: the properties of the adapter, for the unit tests and the fuzz target `authority`.
//!
//! A model client turns arbitrary bytes into a legal conversation. It keeps a true HPACK table,
//! and chooses among all encodings of each field and frame. The real `h2` server is the judge.

use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use futures_util::FutureExt;
use http::uri::Authority;
use tokio::io::{AsyncRead, ReadBuf};

use super::Adapter;

/// The preface, and empty settings.
pub(super) const BEGINNING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

const INVALID: [&str; 4] = [
    "http://127.0.0.1:2379",
    "127.0.0.1:2379,127.0.0.2:2379",
    "#initially=[127.0.0.1:2379]",
    "/",
];

type Field = (String, Vec<u8>);

#[derive(Debug, PartialEq)]
struct Request {
    authority: Vec<u8>,
    /// Sorted by name.
    fields: Vec<Field>,
    body: Vec<u8>,
}

/// The server gets every request as it was sent, except that an invalid authority is `*`.
pub(super) fn requests_arrive(choices: &[u8]) {
    let mut client = Client::new(choices);
    let mut requests = client.converse();
    // `h2` resets the stream of an empty authority. The other streams must not suffer.
    requests.retain(|request| !request.authority.is_empty());
    for request in &mut requests {
        if Authority::try_from(&request.authority[..]).is_err() {
            request.authority = b"*".into();
        }
    }
    let size = 1 << client.choose(15);
    let socket = Pieces(&client.sent, size);
    assert_eq!(serve(Adapter::new(socket)), requests);
}

/// Whatever a client sends, the output is no longer, and does not depend on the sizes of reads.
pub(super) fn splits_do_not_matter(sent: &[u8]) {
    let whole = read(Pieces(sent, usize::MAX), 1 << 16);
    assert!(whole.len() <= sent.len());
    assert_eq!(read(Pieces(sent, 1), 64), whole);
    assert_eq!(read(Pieces(sent, usize::MAX), 7), whole);
}

/// A conversation with a few wrong bytes. Random bytes alone rarely get as far as a header block.
pub(super) fn damaged(choices: &[u8]) -> Vec<u8> {
    let mut client = Client::new(choices);
    client.converse();
    for &[high, low, byte] in choices.as_rchunks().1.iter().rev().take(3) {
        let at = usize::from(u16::from_be_bytes([high, low])) % client.sent.len();
        client.sent[at] = byte;
    }
    client.sent
}

/// Reads through an adapter, `size` bytes at a time, until the socket ends or has to wait.
pub(super) fn read(socket: impl AsyncRead + Unpin, size: usize) -> Vec<u8> {
    let context = &mut Context::from_waker(Waker::noop());
    let mut adapter = pin!(Adapter::new(socket));
    let (mut all, mut space) = (Vec::new(), vec![0; size]);
    loop {
        let mut buffer = ReadBuf::new(&mut space);
        let polled = adapter.as_mut().poll_read(context, &mut buffer);
        if polled.is_pending() || buffer.filled().is_empty() {
            return all;
        }
        all.extend_from_slice(buffer.filled());
    }
}

/// Returns the requests that `h2` accepts from this socket.
fn serve(socket: impl AsyncRead + Unpin) -> Vec<Request> {
    let server = h2::server::handshake(tokio::io::join(socket, tokio::io::sink()));
    let server = server.now_or_never().expect("a whole preface");
    let mut server = server.expect("a handshake");
    let mut requests = Vec::new();
    while let Some(Some(accepted)) = server.accept().now_or_never() {
        let (request, _response) = accepted.expect("a legal conversation");
        let (head, mut stream) = request.into_parts();
        let headers = head.headers.iter();
        let fields = headers.map(|(name, value)| (name.to_string(), value.as_bytes().into()));
        let mut fields: Vec<Field> = fields.collect();
        fields.sort_by(|a, b| a.0.cmp(&b.0));
        let body = stream.data().now_or_never().flatten().expect("a body");
        requests.push(Request {
            authority: head.uri.authority().expect("an authority").as_str().into(),
            fields,
            body: body.expect("a legal body").into(),
        });
    }
    requests
}

/// A socket that delivers these bytes in pieces of this size, and then stays open.
pub(super) struct Pieces<'a>(pub(super) &'a [u8], pub(super) usize);

impl AsyncRead for Pieces<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self(bytes, size) = *self;
        if bytes.is_empty() {
            return Poll::Pending;
        }
        let (piece, rest) = bytes.split_at(size.min(bytes.len()).min(buffer.remaining()));
        buffer.put_slice(piece);
        self.0 = rest;
        Poll::Ready(Ok(()))
    }
}

pub(super) fn frame(kind: u8, flags: u8, stream: u32, body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), body].concat()
}

struct Client<'a> {
    choices: &'a [u8],
    /// The newest entry is the first.
    table: VecDeque<Field>,
    table_bytes_max: usize,
    block: Vec<u8>,
    sent: Vec<u8>,
}

impl<'a> Client<'a> {
    fn new(choices: &'a [u8]) -> Self {
        Self {
            choices,
            table: VecDeque::new(),
            table_bytes_max: 4096,
            block: Vec::new(),
            sent: BEGINNING.into(),
        }
    }

    /// A number below `limit`; 0 when the choices are used up.
    fn choose(&mut self, limit: usize) -> usize {
        usize::from(*self.choices.split_off_first().unwrap_or(&0)) % limit
    }

    fn converse(&mut self) -> Vec<Request> {
        let count = 1 + self.choose(24) as u32;
        (0..count).map(|n| self.request(2 * n + 1)).collect()
    }

    fn request(&mut self, stream: u32) -> Request {
        if self.choose(8) == 1 {
            self.table_bytes_max = [4096, 0, 42 + self.choose(256)][self.choose(3)];
            self.integer(0x20, 5, self.table_bytes_max);
            self.evict();
        }
        // The first request must keep the adapter on.
        let authority: Vec<u8> = match self.choose(if stream == 1 { 4 } else { 8 }) {
            4 => b"localhost:2379".into(),
            5 => vec![b'/'; 20 * self.choose(256)],
            6 => (0..self.choose(9))
                .map(|_| self.choose(256) as u8)
                .collect(),
            7 => Vec::new(),
            known => INVALID[known].into(),
        };
        self.block.extend([0x83, 0x86, 0x84]); // POST, http, /
        self.field(&(":authority".into(), authority.clone()));
        let mut fields = Vec::new();
        for _ in 0..self.choose(12) {
            let name = ["a", "authority", "xauthority"][self.choose(3)];
            // If the adapter takes this field for the authority, the value will show it.
            let field = (name.into(), INVALID[self.choose(4)].into());
            self.field(&field);
            fields.push(field);
        }
        fields.sort_by(|a, b| a.0.cmp(&b.0));
        self.send_block(stream);
        // A body that looks like a frame to repair, and a frame of an unknown kind.
        let body = frame(1, 4, stream, b"\x41\x02//");
        self.sent.extend(frame(0, 1, stream, &body));
        let length = self.choose(body.len());
        self.sent.extend(frame(0xf0, 0xff, 0, &body[..length]));
        Request {
            authority,
            fields,
            body,
        }
    }

    fn field(&mut self, field: &Field) {
        // Prefer the oldest entry. It is the first to be missing if the tables differ.
        if let Some(age) = self.table.iter().rposition(|entry| entry == field)
            && self.choose(2) == 0
        {
            return self.integer(0x80, 7, 62 + age);
        }
        let named = self.table.iter().rposition(|entry| entry.0 == field.0);
        let index = match (self.choose(3), named) {
            (0, Some(age)) => 62 + age,
            (1, _) if field.0 == ":authority" => 1,
            _ => 0,
        };
        let (pattern, bits) = [(0x40, 6), (0x40, 6), (0x10, 4), (0, 4)][self.choose(4)];
        self.integer(pattern, bits, index);
        if index == 0 {
            self.string(field.0.as_bytes());
        }
        self.string(&field.1);
        if pattern == 0x40 {
            self.table.push_front(field.clone());
            self.evict();
        }
    }

    fn evict(&mut self) {
        let mut bytes = 0;
        self.table.retain(|(name, value)| {
            bytes += 32 + name.len() + value.len();
            bytes <= self.table_bytes_max
        });
    }

    fn string(&mut self, text: &[u8]) {
        let mut coded = Vec::new();
        httlib_huffman::encode(text, &mut coded).expect("every byte has a code");
        let (pattern, bytes) = [(0, text), (0x80, &coded)][self.choose(2)];
        self.integer(pattern, 7, bytes.len());
        self.block.extend(bytes);
    }

    fn integer(&mut self, pattern: u8, bits: u32, value: usize) {
        let full = (1 << bits) - 1;
        self.block.push(pattern | value.min(full) as u8);
        if let Some(mut rest) = value.checked_sub(full) {
            while rest >= 0x80 {
                self.block.push(rest as u8 | 0x80);
                rest >>= 7;
            }
            self.block.push(rest as u8);
        }
    }

    /// Sends the block in one to seven frames.
    fn send_block(&mut self, stream: u32) {
        let last = self.choose(7);
        for n in 0..=last {
            let (length, mut flags) = match n == last {
                true => (self.block.len(), 0x4),
                false => (self.choose(64).min(self.block.len()), 0),
            };
            let mut payload: Vec<u8> = self.block.drain(..length).collect();
            // PADDED and PRIORITY. They mean nothing in a CONTINUATION frame.
            flags |= [0, 0x8, 0x20, 0x28][self.choose(4)];
            if n == 0 && flags & 0x20 != 0 {
                payload = [vec![0, 0, 0, 0, 15], payload].concat();
            }
            if n == 0 && flags & 0x8 != 0 {
                let padding = self.choose(256);
                payload = [vec![padding as u8], payload, vec![0; padding]].concat();
            }
            let kind = if n == 0 { 0x1 } else { 0x9 };
            self.sent.extend(frame(kind, flags, stream, &payload));
        }
    }
}
