//! Arrays: finds the records of Consul that lack `flags`.
//!
//! Such a record looks like one of ours with a text. But no array mixes the two. So records that could
//! be either wait until another one of their array tells.

use std::collections::VecDeque;
use std::io::{self, BufRead};

use super::record::is_of_consul;
use super::split::{Kind, Piece, Pieces};

const WAITING_BYTES_MAX: usize = 16 << 20;

pub(super) struct Arrays<R> {
    pieces: Pieces<R>,
    /// Each with the number of its array.
    waiting: VecDeque<(Option<u64>, Piece)>,
    /// The last array that was judged, and whether it is of Consul.
    judged: (Option<u64>, bool),
    /// Whether no record of some array has told.
    pub(super) has_doubt: bool,
}

impl<R: BufRead> Arrays<R> {
    pub(super) fn new(pieces: Pieces<R>) -> Self {
        Self {
            pieces,
            waiting: VecDeque::new(),
            judged: (None, false),
            has_doubt: false,
        }
    }

    pub(super) fn next(&mut self) -> io::Result<Option<Piece>> {
        if self.waiting.is_empty() {
            self.read()?;
        }
        let Some((array, mut piece)) = self.waiting.pop_front() else {
            return Ok(None);
        };
        if array.is_some() && array != self.judged.0 {
            let (mut verdict, mut bytes) = (is_of_consul(&piece), 0);
            while verdict.is_none()
                && bytes < WAITING_BYTES_MAX
                && let Some((_, later)) = self.read()?.filter(|it| it.0 == array)
            {
                (verdict, bytes) = (
                    is_of_consul(later),
                    bytes + later.json.len() + size_of::<Piece>(),
                );
            }
            self.has_doubt |= verdict.is_none();
            self.judged = (array, verdict == Some(true));
        }
        if self.judged == (array, true) {
            piece.kind = Kind::ConsulRecord;
        }
        Ok(Some(piece))
    }

    fn read(&mut self) -> io::Result<Option<&(Option<u64>, Piece)>> {
        let Some(piece) = self.pieces.next()? else {
            return Ok(None);
        };
        self.waiting.push_back((self.pieces.array(), piece));
        Ok(self.waiting.back())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::super::record::{Losses, parse};
    use super::*;

    #[test]
    fn a_record_without_flags_is_of_consul_if_another_of_its_array_is() {
        for (file, values, has_doubt) in [
            ("[B,B,F,B] B", "80 80 80 80 ODA=", false),
            ("[B][F,B][B,T]", "ODA= 80 80 ODA= on", true),
            (r#"[B,{"key":"a","flags":null}]"#, "80 ", false),
            ("F B", "80 ODA=", false),
        ] {
            let text = (file.replace('B', r#"{"key":"a","value":"ODA="}"#))
                .replace('F', r#"{"key":"a","flags":0,"value":"ODA="}"#)
                .replace('T', r#"{"key":"a","value":"on"}"#);
            let mut all = Arrays::new(Pieces::new(text.as_bytes(), 100));
            let records = std::iter::from_fn(|| {
                parse(&all.next().unwrap()?, &mut Losses::default()).unwrap()
            });
            assert_eq!(
                Vec::from_iter(records.map(|it| it.value)).join(&b' '),
                values.as_bytes()
            );
            assert_eq!(all.has_doubt, has_doubt, "{file}");
        }
    }
}
