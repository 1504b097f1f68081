//! Words: splits a line of a transaction into words, and reads text in quotes.
//!
//! Double quotes have the escapes of Go, as in `etcdctl`, and those of JSON. With an escape such as
//! `\xff`, a word can be any bytes.

/// A word of an operation.
pub(super) struct Word {
    pub(super) bytes: Vec<u8>,
    /// Whether the word was in quotes. A word in quotes is never a flag.
    pub(super) is_quoted: bool,
}

/// Splits a line into words. Text in quotes is one word, even if it contains spaces.
pub(super) fn words(mut rest: &str) -> Result<Vec<Word>, String> {
    let mut words = Vec::new();
    loop {
        rest = rest.trim_ascii_start();
        let is_quoted = rest.starts_with(['"', '\'']);
        let (bytes, behind) = if let Some(single) = rest.strip_prefix('\'') {
            let (text, behind) = single
                .split_once('\'')
                .ok_or("a closing quote is missing")?;
            (text.into(), behind)
        } else if is_quoted {
            quoted(rest).ok_or("a closing quote is missing, or an escape is not valid")?
        } else if rest.is_empty() {
            return Ok(words);
        } else {
            let end = rest.find(|c: char| c.is_ascii_whitespace());
            let (text, behind) = rest.split_at(end.unwrap_or(rest.len()));
            (text.into(), behind)
        };
        rest = behind;
        words.push(Word { bytes, is_quoted });
    }
}

/// Reads the string in double quotes or backquotes at the beginning of `text`. Also returns the
/// rest of `text`.
pub(super) fn quoted(text: &str) -> Option<(Vec<u8>, &str)> {
    let text = text.trim_start();
    if let Some(raw) = text.strip_prefix('`') {
        let (raw, rest) = raw.split_once('`')?;
        return Some((raw.into(), rest));
    }
    let (mut rest, mut bytes) = (text.strip_prefix('"')?, Vec::new());
    loop {
        let (plain, special) = rest.split_at(rest.find(['"', '\\'])?);
        bytes.extend(plain.as_bytes());
        match special.strip_prefix('\\') {
            Some(escaped) => rest = unescape(escaped, &mut bytes)?,
            None => return Some((bytes, &special[1..])),
        }
    }
}

/// Appends the bytes of the escape whose backslash precedes `text`. Returns the rest of `text`.
fn unescape<'a>(text: &'a str, bytes: &mut Vec<u8>) -> Option<&'a str> {
    let (letter, rest) = text.split_at_checked(1)?;
    if let Some(index) = "abtnvfr".find(letter) {
        // These letters stand for the bytes 7 to 13.
        bytes.push(7 + index as u8);
        return Some(rest);
    }
    let (code, rest) = match letter {
        "\\" | "\"" | "/" => (u32::from(letter.as_bytes()[0]), rest),
        "x" => digits(rest, 2, 16)?,
        "U" => digits(rest, 8, 16)?,
        "u" => match digits(rest, 4, 16)? {
            // JSON writes a character above U+FFFF as a surrogate pair.
            (high @ 0xd800..0xdc00, rest) => {
                let (low, rest) = digits(rest.strip_prefix("\\u")?, 4, 16)?;
                let pair = char::decode_utf16([high as u16, low as u16]).next()?;
                (pair.ok()?.into(), rest)
            }
            single => single,
        },
        _ => digits(text, 3, 8)?,
    };
    match letter {
        "u" | "U" => bytes.extend(char::from_u32(code)?.encode_utf8(&mut [0; 4]).as_bytes()),
        _ => bytes.push(code.try_into().ok()?),
    }
    Some(rest)
}

fn digits(text: &str, count: usize, radix: u32) -> Option<(u32, &str)> {
    let (digits, rest) = text.split_at_checked(count)?;
    let number = u32::from_str_radix(digits, radix).ok();
    Some((number.filter(|_| !digits.starts_with('+'))?, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_have_the_escapes_of_go_and_of_json() {
        for (text, bytes) in [
            (
                r#""\a\b\t\n\v\f\r\\\"\/""#,
                &b"\x07\x08\t\n\x0b\x0c\r\\\"/"[..],
            ),
            (r#""\xff\101\000""#, b"\xffA\0"),
            (r#""\u00e9\U0001f980\ud83e\udd80""#, "é🦀🦀".as_bytes()),
            (r"`a\n`", br"a\n"),
        ] {
            assert_eq!(quoted(&format!("{text} x")), Some((bytes.into(), " x")));
        }
        for bad in [r#""\q""#, r#""\x4""#, r#""\400""#, r#""\ud83e""#, r#""\é""#] {
            assert_eq!(quoted(bad), None, "{bad}");
        }
    }
}
