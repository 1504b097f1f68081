//! Text: makes output safe for terminals, even if the output contains text from other programs.
//!
//! Names, keys, values and reasons come from other nodes and programs. They can contain dangerous
//! characters. An ESC can change the whole screen. With a line break, another program can forge a
//! line of dui's output. U+202E reverses the text after it.
//!
//! For this reason, a [`Screen`](crate::screen::Screen) accepts output for people only as a
//! [`Text`]. Every function that creates a [`Text`] calls [`escape`]. Colours are added after the
//! escaping.

use std::fmt::Write as _;

use icu_properties::CodePointSetData;
use icu_properties::props::DefaultIgnorableCodePoint;
use serde::Serialize;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Zero or more complete lines of text. Dangerous characters are escaped, so the text is safe to
/// print on a terminal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Text(String);

impl Text {
    /// Creates one line. The text may contain any characters.
    pub(crate) fn line(text: impl AsRef<str>) -> Self {
        Self(escape(text.as_ref()) + "\n")
    }

    /// Creates one line from several parts. Each part has a colour.
    pub(crate) fn painted<'a>(
        parts: impl IntoIterator<Item = (&'a str, Paint)>,
        colour: bool,
    ) -> Self {
        let parts = parts.into_iter();
        let line: String = parts
            .map(|(part, paint)| paint.on(&escape(part), colour))
            .collect();
        Self(line + "\n")
    }

    /// Creates one line of JSON. A character that [`escape`] would change is written as
    /// a JSON escape. So programs still read the original value.
    pub(crate) fn json<T: Serialize>(value: &T) -> serde_json::Result<Self> {
        let json = serde_json::to_string(value)?;
        let mut line = String::with_capacity(json.len() + 1);
        for c in json.chars() {
            // Invisible characters occur only inside JSON strings, where an escape sequence is
            // valid.
            push_json(&mut line, c);
        }
        line.push('\n');
        Ok(Self(line))
    }

    /// Adds the lines of another text.
    pub(crate) fn push(&mut self, other: Self) {
        self.0.push_str(&other.0);
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromIterator<Text> for Text {
    fn from_iter<I: IntoIterator<Item = Text>>(lines: I) -> Self {
        Self(lines.into_iter().map(|line| line.0).collect())
    }
}

/// The style of a part of a line, on a terminal with colours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Paint {
    #[default]
    Plain,
    Bold,
    Dim,
    Good,
    Doubtful,
    Bad,
}

impl Paint {
    /// The parameters of the ANSI escape sequence (SGR) that selects this style.
    fn code(self) -> &'static str {
        match self {
            Self::Plain => "",
            Self::Bold => "1",
            Self::Dim => "2",
            Self::Good => "32",
            Self::Doubtful => "33",
            Self::Bad => "31",
        }
    }

    fn on(self, text: &str, colour: bool) -> String {
        match self.code() {
            code if colour && !code.is_empty() => format!("\x1b[{code}m{text}\x1b[0m"),
            _ => text.into(),
        }
    }
}

// --- text of other programs ---

/// Puts the text on one line, and makes every character visible. Control characters and invisible
/// characters become escape sequences, such as `\n` or `\u{202e}`. This function is idempotent.
pub(crate) fn escape(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut before = ' ';
    for c in text.chars() {
        if is_hidden(c) && !(c == EMOJI_STYLE && is_symbol(before)) {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
        before = c;
    }
    shown
}

/// Converts bytes to text that is safe for a terminal. Line breaks are kept.
pub(crate) fn escape_lines(bytes: &[u8]) -> Text {
    let mut shown = String::with_capacity(bytes.len() + 1);
    for chunk in bytes.utf8_chunks() {
        for part in chunk.valid().split_inclusive(['\n', '\t']) {
            let inner = part.trim_end_matches(['\n', '\t']);
            shown.push_str(&escape(inner));
            shown.push_str(&part[inner.len()..]);
        }
        for byte in chunk.invalid() {
            let _ = write!(shown, "\\x{byte:02x}");
        }
    }
    if !shown.ends_with('\n') {
        shown.push('\n');
    }
    Text(shown)
}

/// Adds a character to a JSON string. A control character or an invisible character is written as
/// an escape sequence, even if JSON does not require that.
pub(crate) fn push_json(line: &mut String, c: char) {
    if !is_hidden(c) {
        return line.push(c);
    }
    for unit in c.encode_utf16(&mut [0; 2]) {
        let _ = write!(line, "\\u{unit:04x}");
    }
}

/// Whether `c` is a control character or is invisible on a terminal. The invisible characters
/// include line separators, direction marks, joiners, fillers and tags.
fn is_hidden(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_control();
    }
    // Check these characters separately, because they are not in Unicode's list of invisible
    // ("default ignorable") characters.
    let separators = matches!(c, '\u{2028}' | '\u{2029}' | '\u{fff9}'..='\u{fffb}');
    let ignorable = CodePointSetData::new::<DefaultIgnorableCodePoint>();
    c.is_control() || separators || ignorable.contains(c)
}

/// The emoji variation selector. It makes the preceding symbol appear as a coloured emoji.
const EMOJI_STYLE: char = '\u{fe0f}';

fn is_symbol(c: char) -> bool {
    !c.is_ascii() && !c.is_alphanumeric() && !is_hidden(c)
}

// --- widths ---

/// The number of columns that the text needs. Most East Asian characters and emoji need two
/// columns. A combining accent needs no column.
pub(crate) fn width(text: &str) -> usize {
    UnicodeWidthStr::width(text)
}

/// Cuts the text to at most `columns` columns. A text that was cut ends with `…`.
pub(crate) fn cut(text: &str, columns: usize) -> String {
    if width(text) <= columns {
        return text.into();
    }
    let mut room = columns.saturating_sub(1);
    let kept = text.chars().take_while(|c| {
        let left = room.checked_sub(c.width().unwrap_or(0));
        room = left.unwrap_or(0);
        left.is_some()
    });
    kept.chain(['…']).collect()
}

/// Splits the text into lines of at most `columns` columns. The text is split only between words,
/// so a word that is wider than `columns` stays whole. The result has at least one line, which may
/// be empty.
pub(crate) fn wrap(text: &str, columns: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in escape(text).split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.is_empty() => line.push_str(word),
            Some(line) if width(line) + 1 + width(word) <= columns => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.into()),
        }
    }
    lines
}

/// A user's text as one word of a command that can be pasted.
pub(crate) fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_./:@-".contains(c);
    match !text.is_empty() && text.chars().all(is_plain) {
        true => text.into(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// All kinds of text that must not reach a terminal unchanged.
    pub(crate) const HOSTILE: &str = "\x1b[2J\x1b]0;x\x07\r\n\t\0\x7f\u{85}\u{9b}31m\
        \u{ad}\u{61c}\u{115f}\u{200b}\u{200d}\u{200e}\u{2028}\u{2029}\u{202a}\u{202e}\u{2060}\
        \u{2066}\u{2069}\u{3164}\u{fe0f}\u{feff}\u{fffb}\u{e0041}";

    #[test]
    fn what_others_wrote_stays_on_its_line_and_moves_nothing() {
        let shown = escape(HOSTILE);
        assert!(
            shown.starts_with(r"\u{1b}[2J\u{1b}]0;x\u{7}\r\n\t\u{0}\u{7f}\u{85}\u{9b}31m"),
            "{shown}"
        );
        assert!(shown.is_ascii(), "{shown}");
        assert_eq!(escape(&shown), shown);
        for plain in [
            "",
            "a \"b\" \\c",
            "naïve",
            "e\u{301}",
            "日本　語",
            "สวัสดี",
            "⚠️ 🚀",
        ] {
            assert_eq!(escape(plain), plain);
        }
        assert_eq!(escape("a\u{fe0f}"), r"a\u{fe0f}");
    }

    #[test]
    fn json_says_the_same_without_a_hidden_character() {
        let text = Text::json(&HOSTILE).unwrap();
        let (line, end) = text.as_str().split_at(text.as_str().len() - 1);
        assert!(line.chars().all(|c| !is_hidden(c)), "{line}");
        assert_eq!(end, "\n");
        assert_eq!(serde_json::from_str::<String>(line).unwrap(), HOSTILE);
    }

    #[test]
    fn a_value_keeps_its_lines_and_shows_bytes_that_are_no_text() {
        let shown = escape_lines(b"a: 1\n\tb: \x1b[2J\r\n\xff\x9b");
        assert_eq!(shown.as_str(), "a: 1\n\tb: \\u{1b}[2J\\r\n\\xff\\x9b\n");
        assert_eq!(escape_lines(b"a\n").as_str(), "a\n");
    }

    #[test]
    fn colour_is_ours_alone() {
        let parts = [("\x1b[31mann", Paint::Good), (" is here", Paint::Plain)];
        let coloured = Text::painted(parts, true);
        assert_eq!(coloured.as_str(), "\x1b[32m\\u{1b}[31mann\x1b[0m is here\n");
        let plain = Text::painted(parts, false);
        assert_eq!(plain.as_str(), "\\u{1b}[31mann is here\n");
    }

    #[test]
    fn texts_are_cut_and_broken_by_the_columns_they_take() {
        assert_eq!(cut("日本語", 6), "日本語");
        assert_eq!(cut("日本語", 5), "日本…");
        assert_eq!(cut("日本語", 4), "日…");
        assert_eq!(wrap("日本 語 x", 6), ["日本", "語 x"]);
        assert_eq!(
            wrap("refused by every witness", 12),
            ["refused by", "every", "witness"]
        );
        assert_eq!(wrap("", 12), [""]);
        assert_eq!(wrap("a\nb", 12), ["a\\nb"]);
        assert_eq!(
            wrap("incarnation 1795404869324", 6),
            ["incarnation", "1795404869324"]
        );
    }
}
