//! Shrink: reduces a failing chaos case to a smaller case that breaks the same rule.
//!
//! It first tries to remove half of the faults at once, then a quarter, and finally single faults
//! (delta debugging, Zeller and Hildebrandt, 2002). It also removes nodes, if the case still fails
//! without them.

use super::Case;
use crate::check::Violation;

/// One call of `shrink` runs at most this many smaller cases.
const TRIES_MAX: u32 = 400;

/// Finds a smaller case that breaks the same rule. Returns this case and its violation.
pub fn shrink(case: &Case, broken: Violation) -> (Case, Violation) {
    let mut search = Search {
        case: case.clone(),
        broken,
        tries: 0,
    };
    // Removing nodes can make more faults unnecessary. So keep removing faults and nodes until the
    // case no longer gets smaller.
    loop {
        let before = search.case.clone();
        search.drop_nodes();
        search.drop_faults();
        if search.case == before {
            return (search.case, search.broken);
        }
    }
}

struct Search {
    case: Case,
    broken: Violation,
    tries: u32,
}

impl Search {
    /// Runs `smaller`. If it breaks the same rule, stores it in `self.case` and returns `true`.
    fn accept(&mut self, smaller: Case) -> bool {
        self.tries += 1;
        match smaller.play() {
            Err(broken) if broken.rule == self.broken.rule => {
                self.case = smaller;
                self.broken = broken;
                true
            }
            _ => false,
        }
    }

    fn drop_faults(&mut self) {
        let numbers = |case: &Case| -> Vec<usize> {
            case.plan()
                .faults
                .iter()
                .map(|(number, ..)| *number)
                .collect()
        };
        let mut size = numbers(&self.case).len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            while from < numbers(&self.case).len() && self.tries < TRIES_MAX {
                let mut only = numbers(&self.case);
                only.drain(from..(from + size).min(only.len()));
                let smaller = Case {
                    only: Some(only),
                    ..self.case.clone()
                };
                if !self.accept(smaller) {
                    from += size;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
    }

    fn drop_nodes(&mut self) {
        let mut step = self.case.plan().nodes / 2;
        while step > 0 && self.tries < TRIES_MAX {
            let nodes = self.case.plan().nodes;
            let smaller = Case {
                nodes: Some(nodes - step),
                ..self.case.clone()
            };
            if nodes - step < 2 || !self.accept(smaller) {
                step /= 2;
            }
        }
    }
}
