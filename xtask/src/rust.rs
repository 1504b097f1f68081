//! Rust: splits a source file into tokens, and finds the tests in the file.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::lexer::split;
use crate::tree::File;

/// The tokens of the attribute `#[cfg(test)]`.
const TEST: &[&str] = &["#", "[", "cfg", "(", "test", ")", "]"];

/// Splits `code` into tokens, each with its byte offset. `code` must contain no comments
/// and no strings. `::` is one token. Every other punctuation character is a token of its
/// own.
pub fn tokens(code: &str) -> Vec<(usize, &str)> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(first) = code[at..].chars().next() {
        let rest = &code[at..];
        let length = if is_word(first) {
            rest.find(|c| !is_word(c)).unwrap_or(rest.len())
        } else if rest.starts_with("::") {
            2
        } else {
            first.len_utf8()
        };
        if !first.is_whitespace() {
            found.push((at, &rest[..length]));
        }
        at += length;
    }
    found
}

/// The code without comments, strings and tests. All lines keep their numbers.
pub fn shipped(source: &str) -> String {
    let mut code = split(source).code;
    // Replace the tests from last to first, because a replacement can shift the offsets of the text
    // that follows.
    for test in tests(&code).into_iter().rev() {
        let blank = code[test.clone()]
            .chars()
            .map(|c| if c == '\n' { '\n' } else { ' ' })
            .collect::<String>();
        code.replace_range(test.start..test.end, &blank);
    }
    code
}

/// Number of lines with code. Comments, blank lines and tests do not count.
pub fn lines_of_code(source: &str) -> usize {
    let split = split(source);
    let mut of_tests = BTreeSet::new();
    for test in tests(&split.code) {
        let first = split.code[..test.start].matches('\n').count();
        of_tests.extend(first..=first + split.code[test].matches('\n').count());
    }
    let lines = source.lines().zip(split.comments.lines()).enumerate();
    lines
        .filter(|(number, _)| !of_tests.contains(number))
        .filter(|(_, (line, comment))| {
            let mut both = line.chars().zip(comment.chars());
            both.any(|(c, commented)| !c.is_whitespace() && commented.is_whitespace())
        })
        .count()
}

/// The source files that are compiled only for tests.
pub struct Tests(Vec<String>);

impl Tests {
    /// Finds all modules that are declared as `#[cfg(test)] mod name;`.
    pub fn of(files: &[File]) -> Self {
        let mut modules = Vec::new();
        for file in files.iter().filter(|file| file.path.ends_with(".rs")) {
            let code = split(&file.text).code;
            for test in tests(&code) {
                let item = tokens(&code[test]).into_iter().map(|(_, token)| token);
                let item: Vec<_> = item.skip(TEST.len()).collect();
                if let [.., "mod", name, ";"] = item[..] {
                    modules.push(format!("{}/{name}", module_folder(&file.path)));
                }
            }
        }
        Self(modules)
    }

    /// Whether this file contains only tests. This is true if the file is called `tests.rs`
    /// or is in a `tests` folder. It is also true if the file's module or an ancestor
    /// module is declared with `#[cfg(test)]`.
    pub fn contain(&self, path: &str) -> bool {
        let by_name = path.ends_with("/tests.rs") || path.contains("/tests/");
        by_name || self.0.iter().any(|module| is_or_below(path, module))
    }
}

/// Returns the folder that contains the child modules of the file at `path`.
fn module_folder(path: &str) -> &str {
    let path = path.trim_end_matches(".rs");
    ["/mod", "/lib", "/main"]
        .iter()
        .find_map(|name| path.strip_suffix(name))
        .unwrap_or(path)
}

fn is_or_below(path: &str, module: &str) -> bool {
    let rest = path.strip_prefix(module);
    rest.is_some_and(|rest| rest == ".rs" || rest.starts_with('/'))
}

/// The byte ranges of all items with `#[cfg(test)]`. `code` must have no comments and no strings.
fn tests(code: &str) -> Vec<Range<usize>> {
    let tokens = tokens(code);
    let mut found: Vec<Range<usize>> = Vec::new();
    for start in 0..tokens.len() {
        let (begin, _) = tokens[start];
        let is_attribute = tokens[start..]
            .iter()
            .map(|(_, token)| token)
            .take(TEST.len())
            .eq(TEST);
        if is_attribute && found.last().is_none_or(|last| last.end <= begin) {
            found.push(begin..end_of_item(&tokens[start + TEST.len()..], code.len()));
        }
    }
    found
}

/// Returns the byte offset directly after the end of an item. An item ends with `;`, or
/// with the brace that closes its body.
fn end_of_item(tokens: &[(usize, &str)], end_of_code: usize) -> usize {
    let mut depth = 0;
    for (at, token) in tokens {
        match *token {
            "{" | "(" | "[" => depth += 1,
            "}" | ")" | "]" => depth -= 1,
            _ => {}
        }
        if depth <= 0 && matches!(*token, "}" | ";") {
            return at + 1;
        }
    }
    end_of_code
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "//! X: y.\n\nuse a::b; // why\n#[cfg(test)]\nuse c::d;\nfn f() {\n    g(\"\n  text\")\n}\n\
                          #[cfg(test)]\nmod tests {\n    fn h() { [1; 2]; }\n}\nfn i() {}\n";

    #[test]
    fn items_for_tests_are_not_shipped() {
        let code = shipped(SOURCE);
        assert!(!code.contains("c::d") && !code.contains("fn h"), "{code}");
        assert!(code.contains("a::b") && code.contains("fn i"), "{code}");
        assert_eq!(code.lines().count(), SOURCE.lines().count());
    }

    #[test]
    fn blank_lines_comments_and_tests_are_no_lines_of_code() {
        assert_eq!(lines_of_code(SOURCE), 6);
    }

    #[test]
    fn a_wide_character_in_one_test_does_not_move_the_next_test() {
        let code = shipped("#[cfg(test)]\nfn ää() {}\nfn kept() {}\n#[cfg(test)]\nfn b() {}");
        assert_eq!(code.trim(), "fn kept() {}");
    }

    #[test]
    fn a_file_is_a_test_by_its_name_or_by_its_declaration() {
        let parent = File {
            path: "crates/a/src/b/mod.rs".into(),
            text: "#[cfg(test)]\nmod checker;\nmod rules;".into(),
        };
        let tests = Tests::of(&[parent]);
        for test in [
            "b/tests.rs",
            "b/tests/c.rs",
            "b/checker.rs",
            "b/checker/d.rs",
        ] {
            assert!(tests.contain(&format!("crates/a/src/{test}")), "{test}");
        }
        for shipped in ["b/mod.rs", "b/rules.rs", "b/checkers.rs"] {
            let path = format!("crates/a/src/{shipped}");
            assert!(!tests.contain(&path), "{shipped}");
        }
    }
}
