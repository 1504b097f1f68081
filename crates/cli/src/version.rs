//! Version: the output of `dui --version`. A statically linked binary also shows its Git commit.
//!
//! `xtask/stamp` writes the commit id into the finished binary. If the id were compiled in, each
//! commit would require a new build, and a build takes ten minutes.

use std::hint::black_box;
use std::str::from_utf8;

const PACKAGE: &str = env!("CARGO_PKG_VERSION");
/// `xtask/stamp` searches the binary for this marker. The version follows the marker.
const MARK: &[u8] = b"dui-version:";
/// The length of `MARK`, as a separate constant. The code must not use `MARK` itself at run time,
/// because that would put a second copy of the marker into the binary.
const MARK_BYTES: usize = MARK.len();
const BYTES: usize = 96;

static MARKED: [u8; BYTES] = marked(PACKAGE.as_bytes());

/// Builds the content of `MARKED`: first `MARK`, then `version`, and then zeros as padding.
const fn marked(version: &[u8]) -> [u8; BYTES] {
    let mut text = [0; BYTES];
    let mut at = 0;
    while at < MARK_BYTES + version.len() {
        text[at] = if at < MARK_BYTES {
            MARK[at]
        } else {
            version[at - MARK_BYTES]
        };
        at += 1;
    }
    text
}

/// The version, such as `0.1.0` or `0.1.0 (3f2a9c0d5e6b)`.
pub(crate) fn version() -> &'static str {
    // Without `black_box`, the compiler could inline the text of `MARKED`. The program would then
    // not see the commit id that `xtask/stamp` writes into the binary.
    let text = &black_box(&MARKED)[MARK_BYTES..];
    from_utf8(text).map_or(PACKAGE, |text| text.trim_end_matches('\0'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_stamp_it_is_that_of_the_package() {
        assert_eq!(version(), PACKAGE);
    }
}
