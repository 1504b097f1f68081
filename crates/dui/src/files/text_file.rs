//! Text file: reads the text files that users bring, however an editor or a shell has saved them.
//!
//! A file can be UTF-8 or UTF-16, with or without a byte order mark. Windows PowerShell writes
//! UTF-16 when it redirects output. If a file is not text, the error says what it is, and never
//! quotes it. Files can contain secrets, so every buffer is overwritten when it is dropped.

use std::io::{self, BufRead, ErrorKind, Read};
use std::mem::take;

use dui_node::limited;
use zeroize::Zeroizing;

/// The byte order mark, in UTF-8.
pub const MARK: &[u8] = "\u{feff}".as_bytes();
/// How many bytes are read at a time.
const CHUNK_BYTES: usize = 16 << 10;
/// How many bytes at the start of a file decide its encoding.
const HEAD_BYTES: usize = 4;

/// Reads a whole file of at most `bytes_max` bytes. In the result, lines end with `\n`.
///
/// # Errors
/// `FileTooLarge`, `InvalidData` if the file is not text, or the error of `input`.
pub fn read(input: impl Read, bytes_max: u64) -> io::Result<Zeroizing<String>> {
    let mut bytes = whole(input, bytes_max)?;
    utf8(&bytes, 1).map_err(invalid)?;
    let text = String::from_utf8(take(&mut *bytes));
    Ok(Zeroizing::new(text.unwrap_or_default()))
}

/// Reads a PEM file, and removes the spaces around its lines. The comments between the sections
/// can have any encoding.
pub fn read_pem(input: impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    /// A bundle of all public certificate authorities has about 256 KiB.
    const BYTES_MAX: u64 = 4 << 20;
    let bytes = whole(input, BYTES_MAX)?;
    let mut pem = Zeroizing::new(Vec::with_capacity(bytes.len() + 1));
    for line in bytes.split(|byte| *byte == b'\n') {
        pem.extend_from_slice(line.trim_ascii());
        pem.push(b'\n');
    }
    Ok(pem)
}

/// Checks that a part of a file is UTF-8. The part begins in the line `first_line`.
pub fn utf8(bytes: &[u8], first_line: u64) -> Result<&str, String> {
    std::str::from_utf8(bytes).map_err(|error| {
        if bytes.contains(&0) {
            return BINARY.into();
        }
        let before = bytes[..error.valid_up_to()].iter();
        let line = first_line + before.filter(|byte| **byte == b'\n').count() as u64;
        format!("line {line} is not UTF-8: save the file as UTF-8")
    })
}

const BINARY: &str = "it is a binary file, not text: check that the path is right";

fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.into())
}

fn whole(input: impl Read, bytes_max: u64) -> io::Result<Zeroizing<Vec<u8>>> {
    let raw = collect(limited(input, bytes_max))?;
    Ok(plain_lines(&collect(Stream::new(&raw[..])?)?))
}

/// Reads to the end. `read_to_end` would leave copies in the memory that it frees.
fn collect(mut input: impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    let (mut bytes, mut filled) = (Zeroizing::new(vec![0; CHUNK_BYTES]), 0);
    loop {
        if filled == bytes.len() {
            let mut larger = Zeroizing::new(vec![0; 2 * filled]);
            larger[..filled].copy_from_slice(&bytes);
            bytes = larger;
        }
        match input.read(&mut bytes[filled..]) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    bytes.truncate(filled);
    Ok(bytes)
}

/// Ends each line with `\n`. Also removes the byte order marks that `cat` leaves at the start of a
/// line when it joins files.
fn plain_lines(bytes: &[u8]) -> Zeroizing<Vec<u8>> {
    let end = if bytes.contains(&b'\n') { b'\n' } else { b'\r' };
    let mut plain = Zeroizing::new(Vec::with_capacity(bytes.len()));
    for (number, line) in bytes.split(|byte| *byte == end).enumerate() {
        if number > 0 {
            plain.push(b'\n');
        }
        let line = line.strip_prefix(MARK).unwrap_or(line);
        plain.extend_from_slice(line.strip_suffix(b"\r").unwrap_or(line));
    }
    plain
}

/// A text file of any size, converted to UTF-8 without a byte order mark. Line ends are unchanged.
/// A file that is not UTF-16 passes unchecked, so use [`utf8`] on its parts.
pub struct Stream<R> {
    input: R,
    encoding: Encoding,
    /// Bytes from `input` that are not converted yet.
    raw: Zeroizing<Vec<u8>>,
    /// Converted bytes. The caller has consumed those before `at`.
    text: Zeroizing<Vec<u8>>,
    at: usize,
    /// Whether `input` has ended. A terminal would wait for more if it were asked again.
    ended: bool,
}

#[derive(Clone, Copy)]
enum Encoding {
    Utf8,
    /// UTF-16, with the function that reads its byte order.
    Utf16(fn([u8; 2]) -> u16),
}

impl<R: Read> Stream<R> {
    /// Reads the first bytes, and decides the encoding.
    pub fn new(input: R) -> io::Result<Self> {
        // The buffers never grow: UTF-8 needs at most three bytes for two bytes of UTF-16.
        let mut stream = Self {
            input,
            encoding: Encoding::Utf8,
            raw: Zeroizing::new(Vec::with_capacity(CHUNK_BYTES)),
            text: Zeroizing::new(Vec::with_capacity(2 * CHUNK_BYTES)),
            at: 0,
            ended: false,
        };
        while stream.raw.len() < HEAD_BYTES && !stream.ended {
            stream.receive()?;
        }
        let (encoding, mark_bytes) = encoding(&stream.raw).map_err(invalid)?;
        stream.encoding = encoding;
        stream.raw.drain(..mark_bytes);
        stream.convert()?;
        Ok(stream)
    }

    fn receive(&mut self) -> io::Result<()> {
        let kept = self.raw.len();
        self.raw.resize(CHUNK_BYTES, 0);
        let read = self.input.read(&mut self.raw[kept..]);
        self.raw.truncate(kept + read.as_ref().unwrap_or(&0));
        match read {
            Ok(count) => self.ended = count == 0,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Replaces `text` with all complete characters of `raw`.
    fn convert(&mut self) -> io::Result<()> {
        self.text.clear();
        self.at = 0;
        let Encoding::Utf16(unit) = self.encoding else {
            self.text.append(&mut self.raw);
            return Ok(());
        };
        let damaged = || invalid("it begins as UTF-16, but is damaged: save the file as UTF-8");
        let (mut pairs, _) = self.raw.as_chunks::<2>();
        // The second half of a surrogate pair may be in the next chunk.
        if let Some((last, before)) = pairs.split_last()
            && (0xd800..0xdc00).contains(&unit(*last))
        {
            pairs = before;
        }
        for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
            let character = character.map_err(|_| damaged())?;
            self.text
                .extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        let converted = 2 * pairs.len();
        self.raw.drain(..converted);
        match self.ended && !self.raw.is_empty() {
            true => Err(damaged()),
            false => Ok(()),
        }
    }
}

/// Recognizes a file by its first bytes. Also returns the length of its byte order mark.
fn encoding(head: &[u8]) -> Result<(Encoding, usize), &'static str> {
    let little = Encoding::Utf16(u16::from_le_bytes);
    let big = Encoding::Utf16(u16::from_be_bytes);
    match head {
        [0xef, 0xbb, 0xbf, ..] => Ok((Encoding::Utf8, MARK.len())),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            Err("it is UTF-32: save the file as UTF-8")
        }
        [0xff, 0xfe, ..] => Ok((little, 2)),
        [0xfe, 0xff, ..] => Ok((big, 2)),
        // Without a mark, UTF-16 is plain if the file begins with two ASCII characters.
        [1..0x80, 0, 1..0x80, 0, ..] => Ok((little, 0)),
        [0, 1..0x80, 0, 1..0x80, ..] => Ok((big, 0)),
        [0x1f, 0x8b, ..] => Err("it is compressed with gzip: unpack it with gunzip"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Err("it is compressed with zstd: unpack it with unzstd"),
        [0xfd, b'7', b'z', b'X', ..] => Err("it is compressed with xz: unpack it with unxz"),
        [b'P', b'K', 3, 4, ..] => Err("it is a zip archive: unpack it"),
        [0x30, 0x81..=0x83, ..] => {
            Err("it is binary (DER or PKCS#12), not text: convert it to PEM with openssl")
        }
        _ if head.iter().take(HEAD_BYTES).any(|byte| *byte == 0) => Err(BINARY),
        _ => Ok((Encoding::Utf8, 0)),
    }
}

impl<R: Read> BufRead for Stream<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.at == self.text.len() && !self.ended {
            self.receive()?;
            self.convert()?;
        }
        Ok(&self.text[self.at..])
    }

    fn consume(&mut self, count: usize) {
        self.at += count;
    }
}

impl<R: Read> Read for Stream<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The text as Windows PowerShell writes it: UTF-16 with a byte order mark, and CRLF.
    fn of_powershell(text: &str) -> Vec<u8> {
        let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    /// Delivers one byte at a time, as a pipe may.
    struct Slow<'a>(&'a [u8]);

    impl Read for Slow<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(&mut buffer[..1])
        }
    }

    #[test]
    fn every_way_to_save_a_text_gives_the_same_text() {
        let text = "a = \"gr\u{fc}n \u{1f980}\"\n\nb\n";
        for mark in ["", "\u{feff}"] {
            for end in ["\n", "\r\n", "\r"] {
                let saved = format!("{mark}{}", text.replace('\n', end));
                let wide = |order: fn(u16) -> [u8; 2]| -> Vec<u8> {
                    saved.encode_utf16().flat_map(order).collect()
                };
                let narrow = saved.clone().into_bytes();
                for bytes in [narrow, wide(u16::to_le_bytes), wide(u16::to_be_bytes)] {
                    assert_eq!(*read(&bytes[..], 100).unwrap(), text, "{bytes:?}");
                    let streamed = io::read_to_string(Stream::new(Slow(&bytes)).unwrap());
                    assert_eq!(streamed.unwrap(), text.replace('\n', end), "{bytes:?}");
                }
            }
        }
        for short in ["", "a", "a\rb\n"] {
            assert_eq!(*read(short.as_bytes(), 100).unwrap(), short);
        }
        let long = "\u{1f980}\u{20ac}\n".repeat(CHUNK_BYTES);
        assert!(*read(&of_powershell(&long)[..], 1 << 20).unwrap() == long);
    }

    #[test]
    fn what_is_not_text_is_named() {
        for (bytes, told) in [
            (&b"\x1f\x8b\x08\0"[..], "gzip"),
            (b"PK\x03\x04", "zip archive"),
            (b"\x30\x82\x03\x0d", "DER"),
            (b"\0\0\0\0", "binary"),
            (b"\x7fELF\x02\0\xff", "binary"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"one\r\ngr\xfcn\r\n", "line 2 is not UTF-8"),
            (b"\xff\xfea\0b", "UTF-16, but is damaged"),
            (b"\xff\xfe\x3e\xd8", "UTF-16, but is damaged"),
            (b"\xff\xfe\x3e\xd8a\0", "UTF-16, but is damaged"),
            (&[b'a'; 101], "larger than 100 bytes"),
        ] {
            let why = read(bytes, 100).unwrap_err().to_string();
            assert!(why.contains(told), "{bytes:?}: {why}");
        }
    }

    #[test]
    fn pem_may_be_indented_joined_and_commented_in_any_encoding() {
        let saved = b"# gr\xfcn\r\n  -----END A----- \r\n\xef\xbb\xbf-----BEGIN B-----";
        let pem = read_pem(&saved[..]).unwrap();
        assert_eq!(*pem, b"# gr\xfcn\n-----END A-----\n-----BEGIN B-----\n");
    }
}
