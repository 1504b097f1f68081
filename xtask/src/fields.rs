//! Fields: limits the number of fields in a struct.
//!
//! Nobody can keep the invariants of thirty fields in mind at the same time. A struct with
//! that many fields should be split into several structs.

use crate::Complaint;
use crate::rust::{shipped, tokens};

/// The crates to which the limit applies.
pub const CRATES: &[&str] = &[
    "crates/core/src/",
    "crates/kv/src/",
    "crates/managers/src/",
    "crates/raft/src/",
];
/// The file that is exempt from the limit. Its structs are protocol messages. A message needs a
/// field for each part of the wire format.
pub const FORMAT: &str = "wire/proto.rs";

const FIELDS_MAX: usize = 15;

/// The name of a struct that is allowed to exceed the limit, and its field count. This count must
/// never increase.
pub type Listed = (&'static str, usize);

/// Checks the structs of these files. Each item of `files` is a path and the source text.
pub fn check<'a>(
    files: impl IntoIterator<Item = (&'a str, &'a str)>,
    listed: &[Listed],
) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    let mut left: Vec<_> = listed.to_vec();
    for (path, source) in files {
        for (line, name, fields) in structs(&shipped(source)) {
            let entry = left.iter().position(|(listed, _)| *listed == name);
            let most = entry.map_or(FIELDS_MAX, |entry| left[entry].1);
            if fields > most {
                complaints.push(format!(
                    "{path}:{line}: {name} has {fields} fields, at most {most}: which of them belong together?"
                ));
            }
            if let Some(entry) = entry.filter(|_| fields > FIELDS_MAX) {
                left.remove(entry);
                if fields < most {
                    complaints.push(format!(
                        "{path}:{line}: {name} has {fields} fields, its ratchet says {most}: \
                         lower it in xtask/src/ratchet.rs"
                    ));
                }
            }
        }
    }
    complaints.extend(left.iter().map(|(name, _)| {
        format!("{name} has at most {FIELDS_MAX} fields now: take it off the list in xtask/src/ratchet.rs")
    }));
    complaints
}

/// Returns three values for each struct: its line, its name, and how many named fields it has.
fn structs(code: &str) -> Vec<(usize, String, usize)> {
    let tokens = tokens(code);
    let mut found = Vec::new();
    for (number, (at, _)) in tokens
        .iter()
        .enumerate()
        .filter(|(_, (_, t))| *t == "struct")
    {
        let rest = &tokens[number + 1..];
        let Some((_, name)) = rest.first() else { break };
        let body = rest
            .iter()
            .position(|(_, token)| matches!(*token, "{" | ";" | "("));
        let line = code[..*at].matches('\n').count() + 1;
        let fields = body.map_or(0, |body| count(&rest[body..]));
        found.push((line, (*name).to_owned(), fields));
    }
    found
}

/// Counts the fields of a struct by counting the `:` tokens directly inside its braces.
/// Each field has exactly one such token. Other colons are inside nested brackets, or are
/// part of the token `::`.
fn count(body: &[(usize, &str)]) -> usize {
    let (mut depth, mut fields) = (0, 0);
    for (_, token) in body {
        match *token {
            "{" | "(" | "[" => depth += 1,
            "}" | ")" | "]" => depth -= 1,
            ":" if depth == 1 => fields += 1,
            _ => {}
        }
        if depth == 0 {
            break;
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(fields: usize) -> String {
        let field = "/// Why: so.\n#[a(b: c)] pub(crate) a: Map<u8, [a::B; 2]>,\n";
        format!(
            "pub struct Big<T> {{\n{}}}\nstruct Unit;",
            field.repeat(fields)
        )
    }

    #[test]
    fn a_struct_with_too_many_fields_is_refused() {
        let big = with(FIELDS_MAX + 1);
        assert_eq!(check([("x.rs", big.as_str())], &[]).len(), 1);
        assert!(check([("x.rs", with(FIELDS_MAX).as_str())], &[]).is_empty());
        let test = format!("#[cfg(test)]\n{big}");
        assert!(check([("x.rs", test.as_str())], &[]).is_empty());
    }

    #[test]
    fn a_listed_struct_may_only_shrink() {
        let big = with(FIELDS_MAX + 5);
        let complaint = |most| check([("x.rs", big.as_str())], &[("Big", most)]).concat();
        assert_eq!(complaint(FIELDS_MAX + 5), "");
        assert!(complaint(FIELDS_MAX + 4).contains("at most 19"));
        assert!(complaint(FIELDS_MAX + 6).contains("lower it"));
        let small = with(FIELDS_MAX);
        let complaints = check([("x.rs", small.as_str())], &[("Big", 20)]);
        assert!(complaints.concat().contains("take it off"));
    }
}
