//! Txn text: reads transactions in the format of `etcdctl txn`.
//!
//! ```text
//! mod("key") > "0"
//! ver("other") = "0"
//!
//! put key "two words"
//!
//! get prefix/ --prefix
//! del key
//! ```
//!
//! A transaction has three parts, and an empty line ends each part. The first part has
//! the conditions. The second part has the operations that run if all conditions are
//! true. The third part has the operations that run if a condition is false.

use dui_client::{Compare, Comparison, Txn, TxnOperation};

/// Parses a transaction. An empty string is a transaction without operations.
pub(super) fn parse(text: &str) -> Result<Txn, String> {
    let mut txn = Txn::default();
    let mut part = 0;
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        let read = match part {
            _ if line.is_empty() => {
                part += 1;
                Ok(())
            }
            0 => condition(line).map(|condition| txn.compare.push(condition)),
            1 => operation(line).map(|operation| txn.success.push(operation)),
            2 => operation(line).map(|operation| txn.failure.push(operation)),
            _ => Err("this line comes after the third and last part".into()),
        };
        read.map_err(|why| format!("line {}: {why}", number + 1))?;
    }
    Ok(txn)
}

/// Reads a condition, such as `mod("key") > "0"`.
fn condition(line: &str) -> Result<Compare, String> {
    let form = || "a condition is written as mod(\"KEY\") = \"7\"".to_owned();
    let (target, rest) = line.split_once('(').ok_or_else(form)?;
    let (key, rest) = quoted(rest).ok_or_else(form)?;
    let rest = rest.trim_start().strip_prefix(')').ok_or_else(form)?;
    let (sign, rest) = rest.trim_start().split_once(' ').ok_or_else(form)?;
    let (operand, rest) = quoted(rest.trim_start()).ok_or_else(form)?;
    if !rest.trim().is_empty() {
        return Err(form());
    }
    let is = match sign {
        "=" => Comparison::Equal,
        "!=" => Comparison::NotEqual,
        ">" => Comparison::Greater,
        "<" => Comparison::Less,
        _ => return Err(format!("unknown operator '{sign}': use =, !=, > or <")),
    };
    let number = || {
        let number = operand.parse::<u64>();
        number.map_err(|_| format!("'{operand}' is not a number"))
    };
    let condition = match target.trim() {
        "ver" | "version" => Compare::version(key, number()?),
        "c" | "create" => Compare::create_revision(key, number()?),
        "m" | "mod" => Compare::revision(key, number()?),
        "val" | "value" => Compare::value(key, operand),
        "lease" => Compare::lease(key, operand),
        other => {
            return Err(format!(
                "cannot compare '{other}': use ver, create, mod, val or lease"
            ));
        }
    };
    Ok(condition.is(is))
}

/// Reads `put KEY VALUE`, `get KEY` or `del KEY`. Flags can be anywhere after the
/// first word.
fn operation(line: &str) -> Result<TxnOperation, String> {
    let mut words = words(line)?.into_iter();
    let name = words.next().unwrap_or_default();
    let (mut is_prefix, mut lease, mut given) = (false, None, Vec::new());
    while let Some(word) = words.next() {
        if word.is_quoted || !word.text.starts_with("--") {
            given.push(word.text);
            continue;
        }
        match word.text.split_once('=') {
            None if word.text == "--prefix" => is_prefix = true,
            None if word.text == "--lease" => {
                lease = Some(words.next().ok_or("--lease needs the id of a lease")?.text);
            }
            Some(("--lease", id)) => lease = Some(id.to_owned()),
            _ => return Err(format!("'{}' is not --prefix or --lease", word.text)),
        }
    }
    let mut given = given.into_iter();
    let operation = match (&*name.text, given.next(), given.next(), given.next()) {
        ("put", Some(key), Some(value), None) => TxnOperation::put(key, value),
        ("get", Some(key), None, _) => TxnOperation::get(key),
        ("del" | "delete", Some(key), None, _) => TxnOperation::delete(key),
        _ => return Err("an operation must be put KEY VALUE, get KEY or del KEY".into()),
    };
    let operation = match is_prefix {
        true => operation.prefix(),
        false => operation,
    };
    Ok(match lease {
        Some(lease) => operation.lease(lease),
        None => operation,
    })
}

#[derive(Default)]
struct Word {
    text: String,
    /// Whether the word was in quotes. A word in quotes is never a flag.
    is_quoted: bool,
}

/// Splits a line into words. Text in quotes is one word, even if it contains
/// spaces.
fn words(mut rest: &str) -> Result<Vec<Word>, String> {
    let mut words = Vec::new();
    loop {
        rest = rest.trim_start();
        let is_quoted = rest.starts_with(['"', '\'']);
        let (text, behind) = if let Some(single) = rest.strip_prefix('\'') {
            let (text, behind) = single
                .split_once('\'')
                .ok_or("a closing quote is missing")?;
            (text.to_owned(), behind)
        } else if is_quoted {
            quoted(rest).ok_or("a closing quote is missing, or an escape is not valid in JSON")?
        } else if rest.is_empty() {
            return Ok(words);
        } else {
            let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
            (rest[..end].to_owned(), &rest[end..])
        };
        rest = behind;
        words.push(Word { text, is_quoted });
    }
}

/// Parses the double-quoted string at the beginning of `text`. Also returns the rest of `text`.
fn quoted(text: &str) -> Option<(String, &str)> {
    // Parse the string as JSON. etcdctl uses the escape sequences of Go. JSON supports the common
    // ones, but not byte escapes such as `\x41`.
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<String>();
    let quoted = values.next()?.ok()?;
    Some((quoted, &text[values.byte_offset()..]))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_example_of_etcdctl_reads_as_there() {
        let text = r#"mod("key1") > "0"
val( "a b" ) != "x\"y"

put key1 "overwrote-key1"
put --lease=2a 'key 2' "-1"

get key/ --prefix
del "--prefix"
"#;
        let txn = parse(text).unwrap();
        let expected = Txn {
            compare: vec![
                Compare::revision("key1", 0).is(Comparison::Greater),
                Compare::value("a b", "x\"y").is(Comparison::NotEqual),
            ],
            success: vec![
                TxnOperation::put("key1", "overwrote-key1"),
                TxnOperation::put("key 2", "-1").lease("2a"),
            ],
            failure: vec![
                TxnOperation::get("key/").prefix(),
                TxnOperation::delete("--prefix"),
            ],
        };
        assert_eq!(txn, expected);
        assert_eq!(parse("").unwrap(), Txn::default());
        let only_writes = parse("\nput a 1").unwrap();
        assert_eq!(only_writes.success, [TxnOperation::put("a", "1")]);
    }

    #[test]
    fn a_mistake_is_told_with_its_line() {
        for (text, told) in [
            ("mod(\"a\") = 7", "line 1: a condition is written"),
            ("mod(\"a\") == \"7\"", "'=='"),
            ("mod(\"a\") = \"x\"", "'x' is not a number"),
            ("age(\"a\") = \"7\"", "'age'"),
            ("\nput a", "line 2: an operation must be"),
            ("\nput a 1 2", "line 2: an operation must be"),
            ("\nget a --rev=7", "'--rev=7'"),
            ("\nput a 1 --lease", "--lease needs the id"),
            ("\nput a \"1", "closing quote is missing"),
            ("\n\n\nput a 1", "line 4: this line comes after the third"),
        ] {
            let why = parse(text).unwrap_err();
            assert!(why.contains(told), "{text}: {why}");
        }
    }
}
