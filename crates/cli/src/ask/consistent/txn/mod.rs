//! Txn: `dui txn` does several operations on consistent entries in one revision.
//!
//! A transaction goes to our own API if that API can express it. There, the client can repeat it on
//! another node, and the managers still execute it only once. A transaction that needs more, such
//! as a range of keys, goes to etcd's API and is never repeated.

mod done;
mod operation;
mod text;
mod words;

use std::io::ErrorKind;

use dui::files::text_file;
use dui_client::Error;
use serde_json::Value;

use self::done::Done;
use self::text::Parsed;
use crate::args::TxnArgs;
use crate::ask::common::client::{client, open_input};
use crate::ask::common::value::shown;
use crate::failure::{FAILED, Failure};
use crate::screen::Screen;
use crate::stderr;
use crate::text::Text;

/// The maximum size of the input file. A node accepts at most 10 MiB, and base64 adds a third.
const BYTES_MAX: u64 = 16 << 20;

/// Carries out a transaction. The exit code is 1 if a condition is false.
pub(crate) async fn txn(args: TxnArgs) -> Result<u8, Failure> {
    let text = text_file::read(open_input(&args.file)?, BYTES_MAX).map_err(|error| {
        let text = format!("cannot read the transaction: {error}");
        match error.kind() {
            ErrorKind::FileTooLarge => Failure::usage(format!("{text}: make it smaller")),
            ErrorKind::InvalidData => Failure::usage(text),
            _ => Failure::failed(text),
        }
    })?;
    let txn = parse(&text).map_err(|why| {
        Failure::usage(format!(
            "the transaction is not valid: {why}; \"dui txn --help\" describes the format"
        ))
    })?;
    for line in &txn.surplus {
        stderr::write(&format!(
            "dui: warning: the end of line {line} is ignored, as in etcdctl: put a value with \
             spaces in quotes\n"
        ));
    }
    let client = client(&args.ask)?;
    let done = match &txn.ours {
        Some(ours) => Done::from(client.txn(ours).await.map_err(refused)?),
        None => Done::of_etcd(
            &txn.etcd,
            client.etcd_txn(&txn.etcd).await.map_err(refused)?,
        ),
    };
    Screen::stdout().answer(args.json, &done, || for_people(&done))?;
    Ok(if done.succeeded { 0 } else { FAILED })
}

/// A transaction that the node finds invalid must not look like one with a false condition.
fn refused(error: Error) -> Failure {
    const INVALID_ARGUMENT: i32 = 3;
    let is_invalid = match &error {
        Error::Problem(problem) => matches!(problem.status, 400 | 413),
        Error::Etcd { code, .. } => *code == INVALID_ARGUMENT,
        _ => false,
    };
    let failure = Failure::from(error);
    match is_invalid {
        true => Failure::usage(failure.text),
        false => failure,
    }
}

fn parse(text: &str) -> Result<Parsed, String> {
    match text.trim_start().chars().next() {
        None => Err("the input is empty".into()),
        Some('{') => Ok(Parsed {
            ours: Some(serde_json::from_str(text).map_err(|error| error.to_string())?),
            etcd: Value::Null,
            surplus: Vec::new(),
        }),
        Some(_) => text::parse(text),
    }
}

/// Formats the result. The first line says whether the conditions were true. The
/// results of the operations follow.
fn for_people(done: &Done) -> Text {
    let outcome = match done.succeeded {
        true => "done: all conditions hold",
        false => "not done: a condition does not hold",
    };
    let mut text = Text::line(format!("{outcome} (revision {})", done.revision));
    for step in &done.results {
        for entry in step.result.entries.iter().flatten() {
            let value = shown(&entry.value);
            text.push(Text::line(format!("{}  {value}", entry.key)));
        }
        if step.result.more {
            text.push(Text::line("… there are more entries"));
        }
        if let Some(deleted) = step.result.deleted {
            text.push(Text::line(format!("{deleted} deleted")));
        }
        if let Some(count) = step.count {
            text.push(Text::line(format!("{count} found")));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_client::{Compare, Txn, TxnOperation, TxnOperationResult, TxnResult};

    use super::*;

    #[test]
    fn json_and_the_format_of_etcdctl_are_the_same_transaction() {
        let expected = Txn {
            compare: vec![Compare::version("a", 0)],
            success: vec![TxnOperation::put("a", "1")],
            failure: Vec::new(),
        };
        let json = r#" {"compare":[{"key":"a","version":0}],"success":[{"op":"put","key":"a","value":"1"}]}"#;
        for text in [json, "ver(\"a\") = \"0\"\n\nput a 1\n"] {
            assert_eq!(parse(text).unwrap().ours.as_ref(), Some(&expected));
        }
        for bad in ["{\"compares\":[]}", "", " \n\n"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_first_line_says_whether_it_was_done() {
        let mut done = Done::from(TxnResult {
            succeeded: true,
            revision: 7,
            results: vec![
                TxnOperationResult::default(),
                TxnOperationResult {
                    deleted: Some(2),
                    ..TxnOperationResult::default()
                },
            ],
        });
        let text = for_people(&done);
        assert_eq!(
            text.as_str(),
            "done: all conditions hold (revision 7)\n2 deleted\n"
        );
        done.succeeded = false;
        assert!(for_people(&done).as_str().starts_with("not done"));
    }
}
