//! Glob: compares names with patterns that contain `*` and `?`.

/// Whether the whole text matches the pattern. `*` means any text, and `?` means
/// one character.
pub(crate) fn fits(pattern: &str, text: &str) -> bool {
    let pattern: Vec<char> = pattern.chars().collect();
    let text: Vec<char> = text.chars().collect();
    let (mut at, mut read) = (0, 0);
    // Where to continue after a mismatch. The first number is an index into the pattern, just after
    // the last `*`. The second is an index into the text, just after the characters that this `*`
    // matches.
    let mut star = None;
    while let Some(next) = text.get(read) {
        match pattern.get(at) {
            Some('*') => {
                at += 1;
                star = Some((at, read));
            }
            Some(c) if *c == '?' || c == next => {
                at += 1;
                read += 1;
            }
            // There is a mismatch. Backtrack, and let the last `*` match one more character.
            _ => match star {
                Some((behind, before)) => {
                    star = Some((behind, before + 1));
                    (at, read) = (behind, before + 1);
                }
                None => return false,
            },
        }
    }
    pattern[at..].iter().all(|c| *c == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_is_any_text_and_a_question_mark_one_character() {
        for (pattern, text, expected) in [
            ("web-*", "web-1", true),
            ("web-*", "web-", true),
            ("web-*", "db-1", false),
            ("*-1", "web-1-1", true),
            ("*a*b*c", "xxaxbbxc", true),
            ("*a*b*c", "xxaxbbxcd", false),
            ("web-?", "web-12", false),
            ("w?b", "wüb", true),
            ("ann", "ann", true),
            ("ann", "anna", false),
            ("", "", true),
            ("", "a", false),
            ("***", "", true),
        ] {
            assert_eq!(fits(pattern, text), expected, "{pattern} {text}");
        }
        // The running time is at most proportional to the pattern length times the text length. It
        // does not grow exponentially with the number of stars.
        assert!(!fits(&"a*".repeat(64), &"a".repeat(63)));
        assert!(!fits(&("*a".repeat(64) + "b"), &"a".repeat(10_000)));
    }
}
