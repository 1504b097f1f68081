//! Size: refuses a key or a value that no node accepts, and names its size and the limit.
//!
//! A node stops reading at its limit, and a client that is still sending may miss its answer.

use std::io::{self, Read};

use dui_node::core::entry::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

use crate::failure::Failure;

/// The highest value of a node's `--max-request-bytes`. The node checks its own value.
const CONSISTENT_BYTES_MAX: u64 = 10 << 20;
/// After this many bytes, the end of a value that is too large is no longer searched.
const MEASURED_BYTES_MAX: u64 = 1 << 30;

pub(crate) fn check_key(key: &str) -> Result<(), Failure> {
    match key.len() {
        0..=KEY_BYTES_MAX => Ok(()),
        bytes => Err(Failure::failed(format!(
            "a key must have 1 to {KEY_BYTES_MAX} bytes, this one has {bytes}"
        ))),
    }
}

pub(crate) fn check_value(bytes: u64, is_consistent: bool) -> Result<(), String> {
    let (bytes_max, kind) = match is_consistent {
        true => (CONSISTENT_BYTES_MAX, "with the highest --max-request-bytes"),
        false => (VALUE_BYTES_MAX as u64, "in a shared entry"),
    };
    if bytes <= bytes_max {
        return Ok(());
    }
    let more = match bytes {
        MEASURED_BYTES_MAX.. => " or more",
        _ => "",
    };
    Err(format!(
        "a value can have at most {bytes_max} bytes {kind}, this one has {bytes}{more}: store \
         large data elsewhere, and put a reference to it"
    ))
}

/// Reads a value as it is. `name` describes the input in error messages.
pub(crate) fn read_value(
    input: impl Read,
    name: &str,
    is_consistent: bool,
) -> Result<Vec<u8>, Failure> {
    let failed = |error| Failure::failed(format!("cannot read {name}: {error}"));
    let (mut input, mut value) = (input.take(MEASURED_BYTES_MAX), Vec::new());
    let mut kept = input.by_ref().take(CONSISTENT_BYTES_MAX + 1);
    let mut bytes = kept.read_to_end(&mut value).map_err(failed)? as u64;
    if bytes > CONSISTENT_BYTES_MAX {
        bytes += io::copy(&mut input, &mut io::sink()).map_err(failed)?;
    }
    check_value(bytes, is_consistent).map_err(Failure::failed)?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_value_is_read_whole_or_refused_with_its_size_and_the_limit() {
        let read = |bytes, is_consistent| {
            let value = read_value(io::repeat(0xff).take(bytes), "stdin", is_consistent);
            value.map(|value| value.len()).map_err(|bad| bad.text)
        };
        assert_eq!(read(1 << 20, false), Ok(1 << 20));
        assert_eq!(read(10 << 20, true), Ok(10 << 20));
        for (bytes, is_consistent, limit) in [
            (1_048_577, false, 1_048_576),
            (20_000_000, true, 10_485_760),
        ] {
            let told = read(bytes, is_consistent).unwrap_err();
            assert!(told.contains(&format!("at most {limit} bytes")), "{told}");
            assert!(told.contains(&format!("this one has {bytes}:")), "{told}");
        }
    }
}
