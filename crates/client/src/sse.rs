//! Server-sent events: turns the bytes of a stream into messages.
//!
//! A chunk from the network can end anywhere in a line, even between CR and LF. So the parser
//! buffers the incomplete line. Lines and messages have a maximum size. Without this limit, a
//! server could fill the client's memory with an endless line.
//!
//! Source: WHATWG HTML, "Server-sent events", section 9.2.6.

use std::collections::VecDeque;

/// Maximum size of a line or a message in bytes. The largest valid message is the
/// member list of a cluster. It has about 400 bytes for each member.
pub(crate) const BYTES_MAX: usize = 16 * 1024 * 1024;

/// One message of the stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Message {
    /// The value of `event:`. Empty if there is none.
    pub(crate) event: String,
    /// The values of the `data:` lines, with line feeds between them.
    pub(crate) data: String,
    /// The last `id:` in the stream so far. If this message has no `id:`, the value comes from an
    /// earlier message.
    pub(crate) id: Option<String>,
}

/// A line or a message is longer than [`BYTES_MAX`], or is not UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Malformed {
    #[error("an event larger than {BYTES_MAX} bytes")]
    TooLong,
    #[error("an event that is not UTF-8")]
    NotText,
}

/// Turns the chunks of a stream into messages.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    /// The incomplete line.
    line: Vec<u8>,
    /// Whether the last byte was a CR. If a LF follows, it belongs to the same line
    /// end.
    after_cr: bool,
    /// Whether a line was read already. Only the first line may begin with a byte
    /// order mark.
    started: bool,
    /// The incomplete message. Its `data` has an extra line feed at the end, which is
    /// removed when the message is complete.
    building: Message,
    ready: VecDeque<Message>,
}

impl Parser {
    /// Parses the next chunk of the stream.
    ///
    /// # Errors
    /// The stream is malformed, and cannot be used any more.
    pub(crate) fn push(&mut self, chunk: &[u8]) -> Result<(), Malformed> {
        let mut rest = chunk;
        while let Some(&first) = rest.first() {
            if std::mem::take(&mut self.after_cr) && first == b'\n' {
                rest = &rest[1..];
                continue;
            }
            let end = rest.iter().position(|byte| matches!(byte, b'\r' | b'\n'));
            let part = &rest[..end.unwrap_or(rest.len())];
            if self.line.len() + part.len() > BYTES_MAX {
                return Err(Malformed::TooLong);
            }
            self.line.extend_from_slice(part);
            let Some(end) = end else { break };
            self.after_cr = rest[end] == b'\r';
            rest = &rest[end + 1..];
            self.end_of_line()?;
        }
        Ok(())
    }

    /// The next complete message.
    pub(crate) fn pop(&mut self) -> Option<Message> {
        self.ready.pop_front()
    }

    fn end_of_line(&mut self) -> Result<(), Malformed> {
        let bytes = std::mem::take(&mut self.line);
        let mut line = std::str::from_utf8(&bytes).map_err(|_| Malformed::NotText)?;
        if !std::mem::replace(&mut self.started, true) {
            line = line.strip_prefix('\u{feff}').unwrap_or(line);
        }
        if line.is_empty() {
            self.end_of_message();
            return Ok(());
        }
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "event" => self.building.event = value.into(),
            "data" => {
                if self.building.data.len() + value.len() > BYTES_MAX {
                    return Err(Malformed::TooLong);
                }
                self.building.data.push_str(value);
                self.building.data.push('\n');
            }
            "id" if !value.contains('\0') => self.building.id = Some(value.into()),
            // Ignore comments (lines that begin with `:`), the field `retry`, and unknown fields.
            _ => {}
        }
        Ok(())
    }

    /// Completes the current message. As the standard requires, a message without data
    /// is dropped, but its id is kept for the following messages.
    fn end_of_message(&mut self) {
        let id = self.building.id.clone();
        let mut message = std::mem::take(&mut self.building);
        self.building.id = id;
        if message.data.pop().is_some() {
            self.ready.push_back(message);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn parse(chunks: &[&[u8]]) -> Vec<Message> {
        let mut parser = Parser::default();
        for chunk in chunks {
            parser.push(chunk).unwrap();
        }
        std::iter::from_fn(|| parser.pop()).collect()
    }

    fn message(event: &str, data: &str, id: Option<&str>) -> Message {
        Message {
            event: event.into(),
            data: data.into(),
            id: id.map(Into::into),
        }
    }

    const STREAM: &str = "\u{feff}: welcome\n\nid: r-1\r\nevent: member_alive\r\ndata: {\"name\":\"grüße\"}\r\n\r\n\
        data:first\rdata: second\rweather: fine\r\rid\nevent: empty\n\nid: r-3\ndata\n\ndata: unfinished";

    fn expected() -> Vec<Message> {
        vec![
            message("member_alive", "{\"name\":\"grüße\"}", Some("r-1")),
            message("", "first\nsecond", Some("r-1")),
            message("", "", Some("r-3")),
        ]
    }

    #[test]
    fn a_stream_reads_as_the_standard_says() {
        assert_eq!(parse(&[STREAM.as_bytes()]), expected());
    }

    #[test]
    fn where_the_network_cuts_changes_nothing() {
        let bytes = STREAM.as_bytes();
        let single: Vec<_> = bytes.chunks(1).collect();
        assert_eq!(parse(&single), expected());
        for cut in 0..bytes.len() {
            assert_eq!(parse(&[&bytes[..cut], &bytes[cut..]]), expected());
        }
    }

    #[test]
    fn a_line_without_end_and_a_message_without_end_are_refused() {
        let mebibyte = vec![b'x'; 1024 * 1024];
        let mut endless_line = Parser::default();
        let refused = (0..17).find_map(|_| endless_line.push(&mebibyte).err());
        assert_eq!(refused, Some(Malformed::TooLong));

        let line = [b"data:".as_slice(), &mebibyte, b"\n"].concat();
        let mut endless_message = Parser::default();
        let refused = (0..17).find_map(|_| endless_message.push(&line).err());
        assert_eq!(refused, Some(Malformed::TooLong));
    }

    #[test]
    fn garbage_is_refused_by_name() {
        let mut parser = Parser::default();
        assert_eq!(parser.push(b"data: \xff\n"), Err(Malformed::NotText));
    }
}
