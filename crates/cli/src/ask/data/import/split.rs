//! Split: finds the records in a file of JSON, and holds only one of them in memory.
//!
//! The file is a sequence of three kinds of values:
//!
//! - a record, such as a line of `dui export`;
//! - an array of records, from `consul kv export`;
//! - an object whose array `kvs` has the records, from `etcdctl get -w json`.
//!
//! This module only counts brackets. It passes on everything else, so that the JSON parser can say
//! what is wrong with it.

use std::io::{self, BufRead};

use dui::files::text_file::MARK;

/// After this many bytes, the end of a record that is too large is no longer searched.
const MEASURED_BYTES_MAX: usize = 128 << 20;

/// A part of the file.
#[derive(Debug)]
pub(super) struct Piece {
    pub(super) kind: Kind,
    pub(super) json: Vec<u8>,
    /// The lines in which the piece begins and ends.
    pub(super) line: u64,
    pub(super) last_line: u64,
    /// The size in bytes. If it is above the limit, `json` has only the start of the piece.
    bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Record,
    /// An element of `kvs`.
    EtcdRecord,
    /// An element of an array that Consul has written. See `arrays`.
    ConsulRecord,
    /// The fields that follow `kvs`, as an object that begins with an empty `kvs`.
    EtcdRest,
    /// The file ends inside an array.
    Cut,
}

impl Piece {
    /// Returns the reason if `json` is not the whole piece.
    pub(super) fn check(&self) -> Result<(), String> {
        let (bytes, bytes_max) = (self.bytes, self.json.len());
        match bytes {
            _ if self.kind == Kind::Cut => {
                Err("the file ends before its closing ]: export it again".into())
            }
            _ if bytes <= bytes_max => Ok(()),
            MEASURED_BYTES_MAX.. => Err(format!(
                "a record can have at most {bytes_max} bytes, this one has {bytes} or more"
            )),
            _ => Err(format!(
                "a record can have at most {bytes_max} bytes, this one has {bytes}"
            )),
        }
    }
}

/// Where the next piece begins.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Top,
    Array,
    Kvs,
}

/// The pieces of a file.
pub(super) struct Pieces<R> {
    input: R,
    bytes_max: usize,
    place: Place,
    arrays: u64,
    line: u64,
}

impl<R: BufRead> Pieces<R> {
    /// `bytes_max` limits the size of a piece.
    pub(super) fn new(input: R, bytes_max: usize) -> Self {
        Self {
            input,
            bytes_max,
            place: Place::Top,
            arrays: 0,
            line: 1,
        }
    }

    /// The next piece, or `None` at the end of the file.
    pub(super) fn next(&mut self) -> io::Result<Option<Piece>> {
        loop {
            let Some(&byte) = self.input.fill_buf()?.first() else {
                let place = std::mem::replace(&mut self.place, Place::Top);
                return Ok((place != Place::Top).then(|| self.piece(Kind::Cut)));
            };
            match (self.place, byte) {
                (_, b'\n') => self.line += 1,
                _ if byte.is_ascii_whitespace() => {}
                // `cat` leaves the byte order marks of the files that it joins.
                (Place::Top, _) if MARK.contains(&byte) => {}
                (Place::Top, b'[') => (self.place, self.arrays) = (Place::Array, self.arrays + 1),
                (Place::Array | Place::Kvs, b',') => {}
                (Place::Array, b']') => self.place = Place::Top,
                (Place::Kvs, b']') => {
                    self.place = Place::Top;
                    let mut rest = self.piece(Kind::EtcdRest);
                    rest.json.extend(br#"{"kvs":["#);
                    rest.bytes = rest.json.len();
                    return self.rest_of(rest, Scan::inside(2)).map(Some);
                }
                (place, b'{') => {
                    let piece = self.piece(match place {
                        Place::Kvs => Kind::EtcdRecord,
                        _ => Kind::Record,
                    });
                    let piece = self.rest_of(piece, Scan::inside(0))?;
                    if self.place == place {
                        return Ok(Some(piece));
                    }
                    continue;
                }
                _ => {
                    self.place = Place::Top;
                    let scan = Scan {
                        is_junk: true,
                        ..Scan::inside(0)
                    };
                    return self.rest_of(self.piece(Kind::Record), scan).map(Some);
                }
            }
            self.input.consume(1);
        }
    }

    /// The number of the array that has the last piece, if one has.
    pub(super) fn array(&self) -> Option<u64> {
        (self.place == Place::Array).then_some(self.arrays)
    }

    fn piece(&self, kind: Kind) -> Piece {
        Piece {
            kind,
            json: Vec::new(),
            line: self.line,
            last_line: self.line,
            bytes: 0,
        }
    }

    /// Reads to the end of a piece, or to the start of the records in `kvs`.
    fn rest_of(&mut self, mut piece: Piece, mut scan: Scan) -> io::Result<Piece> {
        let at_top = self.place == Place::Top;
        let mut is_over = false;
        while !is_over && piece.bytes < MEASURED_BYTES_MAX {
            let chunk = self.input.fill_buf()?;
            is_over = chunk.is_empty();
            let mut taken = 0;
            for &byte in chunk {
                is_over = scan.is_broken_before(byte, at_top);
                if is_over {
                    break;
                }
                taken += 1;
                match byte {
                    b'\n' => self.line += 1,
                    b' ' | b'\t' | b'\r' => {}
                    _ => piece.last_line = self.line,
                }
                match scan.pass(byte) {
                    Found::Nothing => continue,
                    Found::Kvs if !at_top || piece.kind != Kind::Record => continue,
                    Found::Kvs => self.place = Place::Kvs,
                    Found::End => {}
                }
                is_over = true;
                break;
            }
            let room = self.bytes_max.saturating_sub(piece.json.len());
            piece.json.extend(&chunk[..taken.min(room)]);
            piece.bytes += taken;
            self.input.consume(taken);
        }
        Ok(piece)
    }
}

/// The state of the search for the end of an object.
#[derive(Default)]
struct Scan {
    depth: usize,
    in_string: bool,
    is_escaped: bool,
    /// The piece is not an object, so it ends with its line.
    is_junk: bool,
    previous: u8,
    /// The first bytes of the last string in the object itself.
    name: Vec<u8>,
    /// An object with a field `key` is a record, whatever other fields it has.
    has_key: bool,
}

enum Found {
    Nothing,
    /// The bracket that opens the array `kvs`.
    Kvs,
    End,
}

impl Scan {
    fn inside(depth: usize) -> Self {
        Self {
            depth,
            ..Self::default()
        }
    }

    /// Whether an incomplete piece ends here. A line that lacks a quote or a bracket must not
    /// swallow the records in the next lines.
    fn is_broken_before(&self, byte: u8, at_top: bool) -> bool {
        match byte {
            b'\n' => self.in_string || self.is_junk,
            b'{' => at_top && self.depth > 0 && self.previous == b'\n',
            _ => false,
        }
    }

    fn pass(&mut self, byte: u8) -> Found {
        self.previous = byte;
        match byte {
            _ if self.is_junk => {}
            _ if self.is_escaped => self.is_escaped = false,
            b'"' if self.in_string => self.in_string = false,
            _ if self.in_string => {
                self.is_escaped = byte == b'\\';
                if self.name.len() <= b"kvs".len() {
                    self.name.push(byte);
                }
            }
            b'"' => {
                self.in_string = true;
                self.name.clear();
            }
            b':' => self.has_key |= self.depth == 1 && self.name == b"key",
            b'{' | b'[' => {
                self.depth += 1;
                if byte == b'[' && self.depth == 2 && self.name == b"kvs" && !self.has_key {
                    return Found::Kvs;
                }
            }
            b'}' | b']' => {
                self.depth = self.depth.saturating_sub(1);
                if self.depth == 0 {
                    return Found::End;
                }
            }
            _ => {}
        }
        Found::Nothing
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::BufReader;

    use super::*;

    /// Each piece as its kind, its lines, and its text or its error.
    fn split(text: &str) -> Vec<String> {
        let with = |chunk_bytes| {
            let input = BufReader::with_capacity(chunk_bytes, text.as_bytes());
            let mut pieces = Pieces::new(input, 40);
            let pieces = std::iter::from_fn(|| pieces.next().unwrap()).map(|piece| {
                let json = String::from_utf8(piece.json.clone()).unwrap();
                let told = piece.check().err().unwrap_or(json);
                let (line, last) = (piece.line, piece.last_line);
                format!("{:?} {line}-{last} {}", piece.kind, told.trim())
            });
            pieces.collect::<Vec<_>>()
        };
        assert_eq!(with(1), with(1_000));
        with(1)
    }

    #[test]
    fn lines_arrays_and_answers_of_etcd_have_records() {
        let text = "{\"key\":\"}\\\"\",\"kvs\":[]}\r\n\n\u{feff}[\n{\"a\":1},\n{\n\"b\":[]\n}]\n";
        assert_eq!(
            split(text),
            [
                r#"Record 1-1 {"key":"}\"","kvs":[]}"#,
                r#"Record 4-4 {"a":1}"#,
                "Record 5-7 {\n\"b\":[]\n}"
            ]
        );
        let text = r#"{"header":{"key":1}, "kvs" : [{"a":1},{"b":2}],"more":true} {"c":3}"#;
        assert_eq!(
            split(text),
            [
                r#"EtcdRecord 1-1 {"a":1}"#,
                r#"EtcdRecord 1-1 {"b":2}"#,
                r#"EtcdRest 1-1 {"kvs":[],"more":true}"#,
                r#"Record 1-1 {"c":3}"#
            ]
        );
    }

    #[test]
    fn a_broken_line_leaves_the_next_line_alone() {
        for broken in [r#"{"key":"b""#, r#"{"key":"b"#, r#"{"key":"#, "key = {"] {
            let expected = [format!("Record 1-1 {broken}"), "Record 3-3 {}".into()];
            assert_eq!(split(&format!("{broken}\n\n{{}}")), expected);
        }
    }

    #[test]
    fn a_file_that_is_cut_and_a_record_that_is_too_large_are_named() {
        for cut in ["[{},", r#"{"kvs":[{}"#] {
            assert!(split(cut)[1].contains("ends before its closing ]"));
        }
        let large = format!("{{\"a\":\"{}\"}}\n{{}}", "x".repeat(92));
        let told = "Record 1-1 a record can have at most 40 bytes, this one has 100";
        assert_eq!(split(&large), [told, "Record 2-2 {}"]);
    }
}
