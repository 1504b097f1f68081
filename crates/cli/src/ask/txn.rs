//! Txn: `dui txn` does several operations on consistent entries in one revision.

use std::io::{ErrorKind, Read};

use dui_client::{Txn, TxnResult};
use dui_node::limited;

use super::client::{client, open_input};
use super::txn_text;
use super::value::shown;
use crate::args::TxnArgs;
use crate::failure::{FAILED, Failure};
use crate::screen::Screen;
use crate::text::Text;

/// The maximum size of the input file. A node's own limit for a transaction is lower.
const BYTES_MAX: u64 = 8 << 20;

/// Carries out a transaction. The exit code is 1 if a condition is false.
pub(crate) async fn txn(args: TxnArgs) -> Result<u8, Failure> {
    let mut bytes = Vec::new();
    let read = limited(open_input(&args.file)?, BYTES_MAX).read_to_end(&mut bytes);
    read.map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge => Failure::usage(format!(
            "cannot read the transaction: {error}: make it smaller"
        )),
        _ => Failure::failed(format!("cannot read the transaction: {error}")),
    })?;
    let txn = parse(&bytes).map_err(|why| {
        Failure::usage(format!(
            "the transaction is not valid: {why}; \"dui txn --help\" describes the format"
        ))
    })?;
    let done = client(&args.ask)?.txn(&txn).await?;
    Screen::stdout().answer(args.json, &done, || for_people(&done))?;
    Ok(if done.succeeded { 0 } else { FAILED })
}

fn parse(bytes: &[u8]) -> Result<Txn, String> {
    let text = std::str::from_utf8(bytes).map_err(|_| "it is not UTF-8: use JSON".to_owned())?;
    if text.trim_start().starts_with('{') {
        return serde_json::from_str(text).map_err(|error| error.to_string());
    }
    txn_text::parse(text)
}

/// Formats the result. The first line says whether the conditions were true. The
/// results of the operations follow.
fn for_people(done: &TxnResult) -> Text {
    let TxnResult {
        succeeded,
        revision,
        results,
    } = done;
    let outcome = match succeeded {
        true => "done: all conditions hold",
        false => "not done: a condition does not hold",
    };
    let mut text = Text::line(format!("{outcome} (revision {revision})"));
    for result in results {
        for entry in result.entries.iter().flatten() {
            let value = shown(&entry.value);
            text.push(Text::line(format!("{}  {value}", entry.key)));
        }
        if result.more {
            text.push(Text::line("… there are more entries"));
        }
        if let Some(deleted) = result.deleted {
            text.push(Text::line(format!("{deleted} deleted")));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_client::{Compare, TxnOperation, TxnOperationResult};

    use super::*;

    #[test]
    fn json_and_the_format_of_etcdctl_are_the_same_transaction() {
        let expected = Txn {
            compare: vec![Compare::version("a", 0)],
            success: vec![TxnOperation::put("a", "1")],
            failure: Vec::new(),
        };
        let json = br#" {"compare":[{"key":"a","version":0}],"success":[{"op":"put","key":"a","value":"1"}]}"#;
        assert_eq!(parse(json).unwrap(), expected);
        assert_eq!(parse(b"ver(\"a\") = \"0\"\n\nput a 1\n").unwrap(), expected);
        assert!(parse(b"{\"compares\":[]}").is_err());
    }

    #[test]
    fn the_first_line_says_whether_it_was_done() {
        let mut done = TxnResult {
            succeeded: true,
            revision: 7,
            results: vec![
                TxnOperationResult::default(),
                TxnOperationResult {
                    deleted: Some(2),
                    ..TxnOperationResult::default()
                },
            ],
        };
        let text = for_people(&done);
        assert_eq!(
            text.as_str(),
            "done: all conditions hold (revision 7)\n2 deleted\n"
        );
        done.succeeded = false;
        assert!(for_people(&done).as_str().starts_with("not done"));
    }
}
