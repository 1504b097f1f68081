//! A reader that fails if its input is larger than a limit.
//!
//! `Read::take` silently truncates an input that is too large. That is dangerous: the first part of
//! a file can look valid, but mean something different from the whole file. For example, a
//! truncated key file can lack its last key.

use std::io::{self, ErrorKind, Read, Take};

/// Returns a reader of the whole `input`. It reads at most `bytes_max + 1` bytes.
///
/// If the input has more than `bytes_max` bytes, the reader fails with
/// [`ErrorKind::FileTooLarge`]. The message of that error names the limit.
pub fn limited(input: impl Read, bytes_max: u64) -> impl Read {
    Limited {
        input: input.take(bytes_max.saturating_add(1)),
        bytes_max,
    }
}

struct Limited<R> {
    input: Take<R>,
    bytes_max: u64,
}

impl<R: Read> Read for Limited<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.input.read(buffer)?;
        if self.input.limit() > 0 {
            return Ok(bytes);
        }
        let limit = match self.bytes_max {
            bytes if bytes.is_multiple_of(1 << 20) => format!("{} MiB", bytes >> 20),
            bytes if bytes.is_multiple_of(1 << 10) => format!("{} KiB", bytes >> 10),
            bytes => format!("{bytes} bytes"),
        };
        let what = format!("it is larger than {limit}");
        Err(io::Error::new(ErrorKind::FileTooLarge, what))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_input_is_read_whole_up_to_the_limit_and_refused_above_it() {
        for (bytes_max, named) in [(5, "5 bytes"), (3 << 10, "3 KiB"), (2 << 20, "2 MiB")] {
            let read = |bytes| {
                let input = io::repeat(7).take(bytes);
                io::copy(&mut limited(input, bytes_max), &mut io::sink())
            };
            assert_eq!(read(0).unwrap(), 0);
            assert_eq!(read(bytes_max).unwrap(), bytes_max);
            for bytes in [bytes_max + 1, u64::MAX] {
                let error = read(bytes).unwrap_err();
                assert_eq!(error.kind(), ErrorKind::FileTooLarge);
                assert_eq!(error.to_string(), format!("it is larger than {named}"));
            }
        }
    }
}
