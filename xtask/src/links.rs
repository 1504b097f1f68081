//! Links: every link in a document must lead to an existing file or heading.

use std::path::{Component, Path, PathBuf};

use crate::Complaint;

/// Checks the links of one document. `read` returns the text of a file in the repository.
/// `read` must return an empty string for a directory, and `None` for a missing path.
pub fn check(path: &str, text: &str, read: impl Fn(&str) -> Option<String>) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    for (line, target) in links(text) {
        if target.contains("://") || target.starts_with("mailto:") {
            continue;
        }
        let (file, fragment) = target.split_once('#').unwrap_or((target.as_str(), ""));
        let file = if file.is_empty() {
            path.to_owned()
        } else {
            beside(path, file)
        };
        let Some(there) = read(&file) else {
            complaints.push(format!(
                "{path}:{line}: link to {target}: there is no {file}"
            ));
            continue;
        };
        if !fragment.is_empty() && !headings(&there).any(|heading| heading == fragment) {
            complaints.push(format!(
                "{path}:{line}: link to {target}: {file} has no heading #{fragment}"
            ));
        }
    }
    complaints
}

/// The path of `file` in the repository. `file` is relative to the folder of `path`.
fn beside(path: &str, file: &str) -> String {
    let mut resolved = PathBuf::from(path);
    resolved.pop();
    for part in Path::new(file).components() {
        match part {
            Component::ParentDir => {
                resolved.pop();
            }
            Component::Normal(name) => resolved.push(name),
            _ => {}
        }
    }
    resolved.to_string_lossy().into_owned()
}

/// The targets of all links `[text](target)` outside of code, with their line numbers.
fn links(text: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    for (number, line) in prose(text) {
        let line = without_inline_code(line);
        for (at, _) in line.match_indices("](") {
            if let Some(end) = line[at + 2..].find(')') {
                found.push((number, line[at + 2..at + 2 + end].to_owned()));
            }
        }
    }
    found
}

/// All lines outside of code blocks, with their numbers. The first line is 1.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut fenced = false;
    text.lines().enumerate().filter_map(move |(number, line)| {
        if line.trim_start().starts_with("```") {
            fenced = !fenced;
            return None;
        }
        (!fenced).then_some((number + 1, line))
    })
}

fn without_inline_code(line: &str) -> String {
    line.split('`').step_by(2).collect()
}

/// The anchors of all headings, in the form that follows the `#` of a link.
fn headings(text: &str) -> impl Iterator<Item = String> + '_ {
    prose(text)
        .filter(|(_, line)| line.starts_with('#'))
        .map(|(_, line)| {
            line.trim_start_matches('#')
                .trim()
                .to_lowercase()
                .chars()
                .filter_map(|c| match c {
                    ' ' => Some('-'),
                    c if c.is_alphanumeric() || matches!(c, '-' | '_') => Some(c),
                    _ => None,
                })
                .collect()
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str) -> Option<String> {
        match path {
            "docs/a.md" => Some("# Title\n## Exit codes, all\n".into()),
            "LICENSE" => Some(String::new()),
            _ => None,
        }
    }

    #[test]
    fn a_link_to_nowhere_is_refused() {
        for bad in ["[x](b.md)", "[x](a.md#nothing)", "see [y](../none) here"] {
            assert_eq!(check("docs/a.md", bad, read).len(), 1, "{bad}");
        }
    }

    #[test]
    fn files_headings_the_web_and_code_are_fine() {
        let fine = "[x](a.md) [y](../LICENSE) [z](a.md#exit-codes-all) [w](https://example.org/b)\n\
                    `[v](b.md)`\n```\n[u](b.md)\n```\n[t](#title)";
        assert_eq!(check("docs/a.md", fine, read), Vec::<String>::new());
    }
}
