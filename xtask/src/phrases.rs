//! Phrases: searches comments and documents for phrases that are hard to understand.
//!
//! After a phrase has been removed from the repository, it is added to the list in this file, so
//! that nobody uses it again. If a folder still contains a listed phrase, the count of that phrase
//! in the folder must never increase.

use std::collections::BTreeMap;

use crate::Complaint;
use crate::lexer::lines_with;

/// Forbidden words, and what to write instead. A backtick in an entry matches any piece of inline
/// code.
const WORDS: &[(&str, &str)] = &[
    ("whoever", CONDITION),
    ("Whoever", CONDITION),
    ("whomever", OBJECT),
    ("whom", OBJECT),
    ("Whom", OBJECT),
    ("those who", "name the nodes or people, and use \"that\""),
    ("one who", "name the node or person, and use \"that\""),
    ("Say `", SET),
    ("Say how", SET),
    ("Say which", SET),
    ("may not", "write \"must not\", \"cannot\" or \"might not\""),
    ("is to be", "write \"must be\" or \"will be\""),
    ("are to be", "write \"must be\" or \"will be\""),
    ("so does", VERB),
    ("so do", VERB),
    ("as does", VERB),
    ("as do", VERB),
    ("nor does", VERB),
    ("nor is", VERB),
    ("as ever", "write \"as always\" or \"as before\""),
    ("whichever", CONDITION),
    ("wherever", CONDITION),
    ("lest", "write \"so that … not\""),
    ("hence", "write \"so\""),
    ("thereof", "name the noun"),
    ("therein", "name the noun"),
];
const CONDITION: &str = "write \"if\" or \"when\", and name what does it";
const OBJECT: &str = "name what it is done to";
const SET: &str = "a user sets or passes a flag";
const VERB: &str = "say what it does, in a sentence with a verb";

/// A clause must not end with one of these subjects and a word from `VERBS`. Such a clause lacks
/// its main verb. Example: "one of them answers, or none does." After "if", such a clause is
/// allowed.
const SUBJECTS: &[&str] = &["none", "nobody", "nothing", "neither"];
const VERBS: &[&str] = &["does", "do", "is", "are", "has", "have", "can", "will"];

/// A folder, a phrase, and the number of times that this phrase still occurs in the folder.
pub type Listed = (&'static str, &'static str, usize);

/// Checks the comments or the prose of these files. Each item of `files` is a path and the text to
/// check.
pub fn check<'a>(
    files: impl IntoIterator<Item = (&'a str, String)>,
    listed: &[Listed],
) -> Vec<Complaint> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (path, text) in files {
        for (line, phrase, instead) in phrases(&text) {
            let complaint = format!("{path}:{line}: `{phrase}`: {instead}");
            let place = (folder(path), phrase);
            found.entry(place).or_default().push(complaint);
        }
    }
    let mut complaints = Vec::new();
    for (folder, phrase, most) in listed {
        let now = found.get(&(*folder, *phrase)).map_or(0, Vec::len);
        if now < *most {
            complaints.push(format!(
                "{folder}: `{phrase}` stands there {now} times, its ratchet says {most}: \
                 lower it in xtask/src/ratchet.rs"
            ));
        }
        if now <= *most {
            found.remove(&(*folder, *phrase));
        }
    }
    complaints.extend(found.into_values().flatten());
    complaints
}

/// Phrases are counted per folder. Returns the folder for this file, such as `crates/core` or
/// `docs`. For a file in the repository root, the result is empty.
fn folder(path: &str) -> &str {
    let depth = if path.starts_with("crates/") { 2 } else { 1 };
    let end = path.match_indices('/').nth(depth - 1);
    end.map_or("", |(end, _)| &path[..end])
}

/// All forbidden phrases in a text. Each item has the line number, the phrase, and what to
/// write instead.
fn phrases(text: &str) -> Vec<(usize, &'static str, &'static str)> {
    let text = &prose(text);
    let mut found = Vec::new();
    for (word, instead) in WORDS {
        found.extend(lines_with(text, word).map(|line| (line, *word, *instead)));
    }
    let line_of = |at: usize| text[..at].matches('\n').count() + 1;
    for (at, _) in text.match_indices("Who ") {
        if begins(&text[..at]) && !is_question(&text[at..]) {
            found.push((
                line_of(at),
                "Who …",
                "this is no question: name the subject",
            ));
        }
    }
    for (at, _) in text.match_indices("What ") {
        if follows_sentence(&text[..at]) && !is_question(&text[at..]) {
            found.push((
                line_of(at),
                "What …",
                "this is no question: name the subject",
            ));
        }
    }
    for (at, _) in text.match_indices("Of ") {
        let end = text[at..].find(['.', ',', ';', ':']).unwrap_or(0);
        if begins(&text[..at]) && text[at + end..].starts_with(": ") {
            found.push((
                line_of(at),
                "Of …:",
                "write a sentence with a subject and a verb",
            ));
        }
    }
    for (number, line) in text.lines().enumerate() {
        let words: Vec<_> = line.split_whitespace().collect();
        let drops = |three: &&[&str]| {
            let verb = three[2].trim_end_matches(['.', ',', ';', ':']);
            let ends = verb != three[2] && VERBS.contains(&verb);
            ends && SUBJECTS.contains(&three[1]) && three[0] != "if"
        };
        let dropped = words.windows(3).filter(drops);
        found.extend(dropped.map(|_| (number + 1, "none does.", "repeat the verb")));
    }
    found
}

/// The text without headings. Each piece of inline code becomes a backtick. The
/// lines keep their numbers.
fn prose(text: &str) -> String {
    let plain = |line: &str| match line.starts_with('#') {
        true => String::new(),
        false => line.split('`').step_by(2).collect::<Vec<_>>().join("`"),
    };
    text.lines().map(plain).collect::<Vec<_>>().join("\n")
}

/// Characters that can come before the text of a comment, a list item or a table cell.
const MARKS: &[char] = &[' ', '/', '!', '*', '|', '>', '-', '#'];

/// Whether a sentence begins after this text.
fn begins(before: &str) -> bool {
    let before = before.trim_end_matches(|c| c == '\n' || MARKS.contains(&c));
    before.is_empty() || before.ends_with(['.', '?', ':'])
}

/// Whether `before` ends with a complete sentence of the same paragraph. The first sentence
/// of a paragraph is exempt, because it can be a title, such as "What the leader knows of a
/// manager."
fn follows_sentence(before: &str) -> bool {
    let (above, line) = before.rsplit_once('\n').unwrap_or(("", before));
    let same = match line.trim_matches(MARKS) {
        "" if line.contains(['-', '|', '>']) => return false,
        "" => above.rsplit('\n').next().unwrap_or("").trim_matches(MARKS),
        line => line,
    };
    same.ends_with('.')
}

fn is_question(rest: &str) -> bool {
    let end = rest.find(['.', '?']);
    end.is_some_and(|end| rest[end..].starts_with('?'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(text: &str, listed: &[Listed]) -> Vec<Complaint> {
        check([("docs/x.md", text.to_owned())], listed)
    }

    #[test]
    fn a_listed_phrase_is_refused() {
        for bad in [
            "Whoever leaves says goodbye.",
            "It tells whoever asks.",
            "The node whom we accuse answers.",
            "Who leaves says goodbye.",
            "/// It ends.\n/// Who leaves says\n/// goodbye.",
            "It waits. What is missing is sent again.",
            "/// It waits.\n/// What is missing is sent again.",
            "Of its answers: the last.",
            "Say `--expect` on each.",
            "One of them answers, or none does.",
            "A peer may not know it.",
        ] {
            assert_eq!(complaints(bad, &[]).len(), 1, "{bad}");
        }
    }

    #[test]
    fn questions_titles_and_other_words_are_fine() {
        let fine = "Who leads? A node asks who leads.\n/// Who is it that\n/// answers?\nfn whom_it_told()\n\
                    # Who votes\nIt accuses `whom`.\n\n/// What a node knows.\n\n/// What it asks.\n\
                    Of four voters, three have to agree: a majority. All are alive, if none is.\n- What is new.";
        assert_eq!(complaints(fine, &[]), Vec::<String>::new());
    }

    #[test]
    fn what_a_folder_still_has_may_only_shrink() {
        let text = "It may not.\nIt may not.";
        assert!(complaints(text, &[("docs", "may not", 2)]).is_empty());
        assert_eq!(complaints(text, &[("docs", "may not", 1)]).len(), 2);
        assert_eq!(complaints(text, &[("crates/core", "may not", 0)]).len(), 2);
        assert!(complaints(text, &[("docs", "may not", 3)])[0].contains("lower it"));
    }
}
