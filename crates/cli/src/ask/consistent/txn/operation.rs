//! Operation: reads a `put`, `get` or `del` of a transaction, with the flags of `etcdctl`.

use std::collections::BTreeMap;

use dui_client::{Binary, TxnOperation};
use dui_node::core::EntryKey;
use serde_json::{Value, json};

use super::words::words;
use crate::etcd_json::prefix_range;

/// A line of a transaction.
#[derive(Debug)]
pub(super) struct Line<T> {
    /// The line as a request of etcd's API.
    pub(super) etcd: Value,
    /// The line in the form of our own API, if that API can express it.
    pub(super) ours: Option<T>,
    /// Whether the line ends with text that has no meaning. `etcdctl` ignores such text.
    pub(super) has_surplus: bool,
}

/// What follows a flag.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Takes {
    /// Nothing, or `=true` or `=false`.
    Switch,
    Number,
    Lease,
    /// One of these words. The flag's value is the index of the word.
    Word(&'static [&'static str]),
}

const ORDERS: &[&str] = &["", "ASCEND", "DESCEND"];
const TARGETS: &[&str] = &["KEY", "VERSION", "CREATE", "MODIFY", "VALUE"];

/// Each flag with its operations, its value, and its field in etcd's request.
const FLAGS: &[(&str, &[&str], Takes, &str)] = &[
    ("prefix", &["get", "del"], Takes::Switch, ""),
    ("from-key", &["get", "del"], Takes::Switch, ""),
    ("range", &["del"], Takes::Switch, ""),
    ("print-value-only", &["get"], Takes::Switch, ""),
    ("lease", &["put"], Takes::Lease, "lease"),
    ("ignore-value", &["put"], Takes::Switch, "ignore_value"),
    ("ignore-lease", &["put"], Takes::Switch, "ignore_lease"),
    ("prev-kv", &["put", "del"], Takes::Switch, "prev_kv"),
    ("keys-only", &["get"], Takes::Switch, "keys_only"),
    ("count-only", &["get"], Takes::Switch, "count_only"),
    ("limit", &["get"], Takes::Number, "limit"),
    ("rev", &["get"], Takes::Number, "revision"),
    ("order", &["get"], Takes::Word(ORDERS), "sort_order"),
    ("sort-by", &["get"], Takes::Word(TARGETS), "sort_target"),
    // A linearizable read is also a valid answer to a serializable one.
    ("consistency", &["get"], Takes::Word(&["l", "s"]), ""),
];

const FORM: &str = "an operation must be put KEY VALUE, get KEY [END] or del KEY [END]";

/// The flags of an operation, each with its value as a number.
type Flags = BTreeMap<&'static str, i64>;

/// Reads an operation. Flags can be anywhere before `--`.
pub(super) fn parse(line: &str) -> Result<Line<TxnOperation>, String> {
    let (given, mut flags) = split(line)?;
    let mut given = given.into_iter();
    let (name, request_name) = match &given.next().unwrap_or_default()[..] {
        b"put" => ("put", "request_put"),
        b"get" => ("get", "request_range"),
        b"del" | b"delete" => ("del", "request_delete_range"),
        _ => return Err(FORM.into()),
    };
    let (key, second) = (given.next().ok_or(FORM)?, given.next());
    let has_surplus = given.next().is_some();
    let mut request = json!({"key": Binary(key.clone())});
    for (flag, operations, takes, field) in FLAGS {
        match flags.get(flag) {
            Some(_) if !operations.contains(&name) => {
                return Err(format!("{name} has no flag --{flag}"));
            }
            Some(&value) if value != 0 && !field.is_empty() => {
                request[*field] = match takes {
                    Takes::Switch => true.into(),
                    _ => value.into(),
                };
            }
            _ => {}
        }
    }
    flags.retain(|_, value| *value != 0);
    let has = |flag: &str| flags.contains_key(flag);
    let text = str::from_utf8(&key).ok();
    let text = text.filter(|key| EntryKey::new(key).is_ok());
    let plain = text.map(|key| match name {
        "get" => TxnOperation::get(key),
        _ => TxnOperation::delete(key),
    });
    let ours = match (name, second, has("prefix"), has("from-key")) {
        ("put", None, ..) if has("ignore-value") => None,
        ("put", Some(_), ..) if has("ignore-value") => {
            return Err("a put with --ignore-value has no value".into());
        }
        ("put", None, ..) => return Err(FORM.into()),
        ("put", Some(value), ..) => {
            request["value"] = json!(Binary(value.clone()));
            text.map(|key| TxnOperation {
                lease: flags.get("lease").map(|id| format!("{id:x}")),
                ..TxnOperation::put(key, value)
            })
        }
        // A delete must not depend on a guess about what the user has meant.
        ("del", ..) if has_surplus => return Err(FORM.into()),
        (_, None, false, false) => plain,
        (_, Some(end), false, false) => {
            request["range_end"] = json!(Binary(end));
            None
        }
        (_, None, true, false) => {
            let (key, end) = prefix_range(&key);
            (request["key"], request["range_end"]) = (json!(key), json!(end));
            plain.map(TxnOperation::prefix)
        }
        (_, None, false, true) => {
            request["key"] = json!(prefix_range(&key).0);
            request["range_end"] = json!(Binary(vec![0]));
            None
        }
        _ => return Err("give only one of END, --prefix and --from-key".into()),
    };
    let needs_etcd = FLAGS
        .iter()
        .any(|(flag, _, takes, field)| has(flag) && !field.is_empty() && *takes != Takes::Lease);
    Ok(Line {
        etcd: json!({request_name: request}),
        ours: ours.filter(|_| !needs_etcd),
        has_surplus,
    })
}

/// Separates the flags from the other words.
fn split(line: &str) -> Result<(Vec<Vec<u8>>, Flags), String> {
    let (mut given, mut flags) = (Vec::new(), Flags::new());
    let mut words = words(line)?.into_iter();
    while let Some(word) = words.next() {
        let Some(flag) = word.bytes.strip_prefix(b"--").filter(|_| !word.is_quoted) else {
            // As the end of a range, a mistyped flag such as -r would change what is deleted.
            let is_end = given.len() > 1 && given[0] != b"put";
            if is_end && !word.is_quoted && word.bytes.len() > 1 && word.bytes[0] == b'-' {
                return Err(
                    "a flag begins with --: before an END that begins with -, write --".into(),
                );
            }
            given.push(word.bytes);
            continue;
        };
        if flag.is_empty() {
            given.extend(words.map(|word| word.bytes));
            break;
        }
        let flag = String::from_utf8_lossy(flag);
        let (name, value) = match flag.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (&*flag, None),
        };
        let known = FLAGS.iter().find(|(known, ..)| *known == name);
        let (name, _, takes, _) = known.ok_or_else(|| {
            format!("'--{name}' is not a flag: to use it as a key or a value, write -- before it")
        })?;
        let value = value.or_else(|| match takes {
            Takes::Switch => Some("true".into()),
            _ => Some(String::from_utf8_lossy(&words.next()?.bytes).into_owned()),
        });
        let value = value.and_then(|value| takes.read(&value));
        let value = value.ok_or_else(|| format!("--{name} needs {}", takes.expected()))?;
        flags.insert(name, value);
    }
    Ok((given, flags))
}

impl Takes {
    fn read(self, text: &str) -> Option<i64> {
        match self {
            Self::Switch => match text {
                "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(1),
                "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(0),
                _ => None,
            },
            Self::Number => match text.strip_prefix("0x") {
                Some(digits) => i64::from_str_radix(digits, 16).ok(),
                None => text.parse().ok(),
            },
            Self::Lease => lease(text),
            Self::Word(_) if text.is_empty() => Some(0),
            Self::Word(words) => (0..)
                .zip(words)
                .find_map(|(index, word)| word.eq_ignore_ascii_case(text).then_some(index)),
        }
    }

    fn expected(self) -> String {
        match self {
            Self::Switch => "true or false".into(),
            Self::Number => "a number".into(),
            Self::Lease => "the id of a lease, in hexadecimal digits".into(),
            Self::Word(words) => format!("one of {}", words.join(" ").trim_start()),
        }
    }
}

/// Reads the id of a lease. `etcdctl` writes an id with the highest bit as a negative number.
pub(super) fn lease(text: &str) -> Option<i64> {
    let unsigned = u64::from_str_radix(text, 16).map(u64::cast_signed);
    unsigned.or_else(|_| i64::from_str_radix(text, 16)).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn what_our_api_can_express_goes_there() {
        for (line, expected) in [
            ("put a -- -5", TxnOperation::put("a", "-5")),
            ("put a -5 --lease=0", TxnOperation::put("a", "-5")),
            ("put -- --a --b", TxnOperation::put("--a", "--b")),
            (
                "--lease 2a put a 1",
                TxnOperation::put("a", "1").lease("2a"),
            ),
            (r#"put a "\xff""#, TxnOperation::put("a", [0xff])),
            ("del b --prefix=true", TxnOperation::delete("b").prefix()),
            ("del b --prefix --prefix=0", TxnOperation::delete("b")),
            ("get b --consistency=s --limit=0", TxnOperation::get("b")),
        ] {
            assert_eq!(parse(line).unwrap().ours, Some(expected), "{line}");
        }
    }

    #[test]
    fn the_rest_goes_to_the_api_of_etcd() {
        for (line, expected) in [
            ("get b z", json!({"key": "Yg==", "range_end": "eg=="})),
            (
                "get '' --prefix",
                json!({"key": "AA==", "range_end": "AA=="}),
            ),
            (
                "del b --from-key",
                json!({"key": "Yg==", "range_end": "AA=="}),
            ),
            (r#"del "\xff""#, json!({"key": "/w=="})),
            (
                "put b --ignore-value",
                json!({"key": "Yg==", "ignore_value": true}),
            ),
            (
                "get b --rev=7 --limit 2 --order=descend --sort-by MODIFY",
                json!({"key": "Yg==", "revision": 7, "limit": 2, "sort_order": 2, "sort_target": 3}),
            ),
        ] {
            let Line { etcd, ours, .. } = parse(line).unwrap();
            let request = etcd.as_object().unwrap().values().next().unwrap();
            assert_eq!((request, ours), (&expected, None), "{line}");
        }
    }
}
