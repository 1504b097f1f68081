//! History: reads the operations on each key from lines of text.
//!
//! A line has a key, the time of the call, the time of the answer, an action, and the action's
//! values. If no answer came, a dash replaces the time of the answer. If the key did not exist, a
//! dash replaces the value.
//!
//! ```text
//! a 1200 1350 write 7
//! a 1300 1410 read 7
//! a 1420 1500 swap 7 8
//! a 1430 1600 refused 7 8
//! a 1700 -    write -
//! ```

use std::collections::BTreeMap;
use std::fmt;

use crate::operation::{Action, Operation};

/// The operations on each key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The operations of each key, in the order of their lines.
    pub keys: BTreeMap<String, Vec<Operation>>,
}

/// A line that does not describe an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadLine(String);

impl fmt::Display for BadLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(line) = self;
        write!(
            f,
            "no operation: {line:?}; a line is \"KEY CALLED ANSWERED read|write|swap|refused VALUE…\""
        )
    }
}

impl std::error::Error for BadLine {}

impl History {
    /// Parses one line, and adds its operation to the history.
    ///
    /// # Errors
    /// If the line does not describe an operation. Then the history stays the same.
    pub fn add(&mut self, line: &str) -> Result<(), BadLine> {
        let (key, operation) = parse(line).ok_or_else(|| BadLine(line.to_owned()))?;
        match self.keys.get_mut(key) {
            Some(operations) => operations.push(operation),
            None => {
                self.keys.insert(key.to_owned(), vec![operation]);
            }
        }
        Ok(())
    }
}

fn parse(line: &str) -> Option<(&str, Operation)> {
    let words: Vec<_> = line.split_ascii_whitespace().collect();
    let [key, called, answered, action, values @ ..] = words.as_slice() else {
        return None;
    };
    let values: Option<Vec<_>> = values.iter().map(|value| number(value)).collect();
    let action = match (*action, values?.as_slice()) {
        ("read", [value]) => Action::Read(*value),
        ("write", [value]) => Action::Write(*value),
        ("swap", [old, new]) => Action::Swap {
            old: *old,
            new: *new,
        },
        ("refused", [old, found]) => Action::Refused {
            old: *old,
            found: *found,
        },
        _ => return None,
    };
    let operation = Operation {
        called: called.parse().ok()?,
        answered: number(answered)?,
        action,
    };
    Some((*key, operation))
}

/// Parses a number or a dash. A dash means "no number". Returns `None` for any other word.
fn number(word: &str) -> Option<Option<u64>> {
    match word {
        "-" => Some(None),
        word => word.parse().ok().map(Some),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_operation_is_shown_as_the_line_that_it_came_from() {
        let lines = [
            "1200 1350 write 7",
            "1300 1410 read -",
            "1420 1500 swap 7 8",
            "1430 1600 refused - 8",
            "1700 - write -",
        ];
        let mut history = History::default();
        for line in lines {
            history.add(&format!("a {line}")).unwrap();
        }
        let shown: Vec<_> = history.keys["a"].iter().map(Operation::to_string).collect();
        assert_eq!(shown, lines);
    }

    #[test]
    fn a_line_that_is_no_operation_is_refused() {
        let mut history = History::default();
        for bad in [
            "",
            "a",
            "a 1 2 read",
            "a 1 2 read 7 8",
            "a 1 2 swap 7",
            "a 1 2 take 7",
            "a - 2 read 7",
            "a 1 x read 7",
            "a 1 2 read -1",
        ] {
            assert!(history.add(bad).is_err(), "{bad}");
        }
        assert_eq!(history, History::default());
    }
}
