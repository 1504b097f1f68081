//! Text: reads transactions in the format of `etcdctl txn`.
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

use dui_client::{Binary, Compare, Comparison, Txn};
use dui_node::core::EntryKey;
use serde_json::{Value, json};

use super::operation::{self, Line, lease};
use super::words::quoted;

/// The most conditions and operations. A node's own limit is lower.
const LINES_MAX: usize = 100_000;

/// A transaction.
#[derive(Debug)]
pub(super) struct Parsed {
    /// The transaction as a request of etcd's API.
    pub(super) etcd: Value,
    /// The transaction in the form of our own API, if that API can express it.
    pub(super) ours: Option<Txn>,
    /// The numbers of the lines that end with text that has no meaning.
    pub(super) surplus: Vec<usize>,
}

/// Parses a transaction.
pub(super) fn parse(text: &str) -> Result<Parsed, String> {
    let mut surplus = Vec::new();
    let mut lines = (1..).zip(text.lines().map(str::trim));
    let compare = part(&mut lines, condition, &mut surplus)?;
    let success = part(&mut lines, operation::parse, &mut surplus)?;
    let failure = part(&mut lines, operation::parse, &mut surplus)?;
    if let Some((number, _)) = lines.find(|(_, line)| !line.is_empty()) {
        return Err(format!(
            "line {number}: this line comes after the third and last part"
        ));
    }
    let ours = compare.1.zip(success.1).zip(failure.1);
    Ok(Parsed {
        etcd: json!({"compare": compare.0, "success": success.0, "failure": failure.0}),
        ours: ours.map(|((compare, success), failure)| Txn {
            compare,
            success,
            failure,
        }),
        surplus,
    })
}

/// Reads the lines up to the next empty one, in both forms.
fn part<'a, T>(
    lines: impl Iterator<Item = (usize, &'a str)>,
    read: fn(&str) -> Result<Line<T>, String>,
    surplus: &mut Vec<usize>,
) -> Result<(Vec<Value>, Option<Vec<T>>), String> {
    let (mut etcd, mut ours) = (Vec::new(), Vec::new());
    for (number, line) in lines.take_while(|(_, line)| !line.is_empty()) {
        if number > LINES_MAX {
            return Err(format!("it has more than {LINES_MAX} lines"));
        }
        let line = read(line).map_err(|why| format!("line {number}: {why}"))?;
        etcd.push(line.etcd);
        ours.push(line.ours);
        surplus.extend(line.has_surplus.then_some(number));
    }
    Ok((etcd, ours.into_iter().collect()))
}

/// Reads a condition, such as `mod("key") > "0"`.
fn condition(line: &str) -> Result<Line<Compare>, String> {
    let form = || "a condition is written as mod(\"KEY\") = \"7\"".to_owned();
    let (target, rest) = line.split_once('(').ok_or_else(form)?;
    let (key, rest) = quoted(rest).ok_or_else(form)?;
    let rest = rest.trim_start().strip_prefix(')').ok_or_else(form)?;
    let signed = rest.trim_start().split_once(char::is_whitespace);
    let (sign, rest) = signed.ok_or_else(form)?;
    let (operand, rest) = quoted(rest).ok_or_else(form)?;
    if rest.contains('(') {
        return Err("a line has only one condition: write the next one on its own line".into());
    }
    let (is, result) = match sign {
        "=" => (Comparison::Equal, "EQUAL"),
        "!=" => (Comparison::NotEqual, "NOT_EQUAL"),
        ">" => (Comparison::Greater, "GREATER"),
        "<" => (Comparison::Less, "LESS"),
        _ => return Err(format!("unknown operator '{sign}': use =, !=, > or <")),
    };
    let name = str::from_utf8(&key).ok();
    let name = name.filter(|key| EntryKey::new(key).is_ok());
    let text = String::from_utf8_lossy(&operand);
    let number = |compare: fn(String, u64) -> Compare| {
        let number = text.parse::<i128>();
        let number = number.map_err(|_| format!("'{text}' is not a number"))?;
        let number = number.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        let ours = name.zip(u64::try_from(number).ok());
        let ours = ours.map(|(key, number)| compare(key.into(), number));
        Ok::<_, String>((json!(number), ours))
    };
    let (target, field, (operand, ours)) = match target.trim() {
        "ver" | "version" => ("VERSION", "version", number(Compare::version)?),
        "c" | "create" => (
            "CREATE",
            "create_revision",
            number(Compare::create_revision)?,
        ),
        "m" | "mod" => ("MOD", "mod_revision", number(Compare::revision)?),
        "val" | "value" => {
            let ours = name.map(|key| Compare::value(key, &operand[..]));
            ("VALUE", "value", (json!(Binary(operand.clone())), ours))
        }
        "lease" => {
            let id = lease(&text).ok_or_else(|| format!("'{text}' is not the id of a lease"))?;
            let ours = name.filter(|_| id != 0);
            let ours = ours.map(|key| Compare::lease(key, format!("{id:x}")));
            ("LEASE", "lease", (json!(id), ours))
        }
        other => {
            return Err(format!(
                "cannot compare '{other}': use ver, create, mod, val or lease"
            ));
        }
    };
    Ok(Line {
        etcd: json!({"key": Binary(key), "result": result, "target": target, field: operand}),
        ours: ours.map(|ours| ours.is(is)),
        has_surplus: !rest.is_empty(),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_client::TxnOperation;

    use super::*;

    #[test]
    fn neither_a_second_condition_nor_a_short_flag_is_dropped() {
        for (text, why) in [
            (
                "mod(\"a\") > \"0\" && ver(\"a\") = \"9\"",
                "only one condition",
            ),
            ("\ndel k -r", "a flag begins with --"),
        ] {
            assert!(parse(text).err().unwrap().contains(why), "{text}");
        }
        assert!(parse("\nput k -5\ndel a -- -b").is_ok());
    }

    #[test]
    fn the_example_of_etcdctl_reads_as_there() {
        let text = r#"mod("key1") > "0"
val( "a b" ) != "x\"y"

put key1 "overwrote-key1"
put --lease=2a 'key 2' "-1"

get key/ --prefix
del "--prefix"
"#;
        let txn = parse(text).unwrap().ours.unwrap();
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
        let only_writes = parse("\nput a 1").unwrap().ours.unwrap();
        assert_eq!(only_writes.success, [TxnOperation::put("a", "1")]);
    }

    #[test]
    fn one_line_that_needs_the_api_of_etcd_takes_the_others_with_it() {
        let parsed = parse("ver(`a`) > \"-1\" # always\n\nput a 1 # one\n").unwrap();
        let expected = json!({
            "compare": [{"key": "YQ==", "result": "GREATER", "target": "VERSION", "version": -1}],
            "success": [{"request_put": {"key": "YQ==", "value": "MQ=="}}],
            "failure": [],
        });
        assert_eq!((parsed.etcd, parsed.ours), (expected, None));
        assert_eq!(parsed.surplus, [1, 3]);
    }

    #[test]
    fn a_mistake_is_told_with_its_line() {
        for (text, told) in [
            ("mod(\"a\") = 7", "line 1: a condition is written"),
            ("mod(\"a\") == \"7\"", "'=='"),
            ("mod(\"a\") = \"x\"", "'x' is not a number"),
            ("age(\"a\") = \"7\"", "'age'"),
            ("\nput a", "line 2: an operation must be"),
            ("\ndel a b c", "line 2: an operation must be"),
            ("\nget a --rew=7", "'--rew' is not a flag"),
            ("\nput a 1 --prefix", "put has no flag --prefix"),
            ("\ndel a z --prefix", "only one of"),
            ("\nget a --order=up", "one of ASCEND DESCEND"),
            ("\nput a 1 --lease", "--lease needs the id"),
            ("\nput a \"1", "closing quote is missing"),
            ("\n\n\nput a 1", "line 4: this line comes after the third"),
        ] {
            let why = parse(text).unwrap_err();
            assert!(why.contains(told), "{text}: {why}");
        }
    }
}
