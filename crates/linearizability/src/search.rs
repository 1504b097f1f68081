//! Search: looks for a sequential order of the operations on one key. In this order, a single
//! register must give the same answers that the clients received.
//!
//! The search builds the order one operation at a time. If operation A was answered before
//! operation B was called, A must come before B. If no operation fits, the search backtracks: it
//! removes the last operation from the order, and tries another operation. The search remembers
//! each state that it has tried, and never tries a state twice. A state is the set of operations in
//! the order, together with the register's value.
//!
//! Source: Wing and Gong, "Testing and Verifying Concurrent Objects" (1993). The cache of states is
//! from Lowe, "Testing for Linearizability" (2017).

use std::collections::HashSet;

use crate::operation::{Operation, Value};

/// The maximum number of steps. A search needs a few steps for each operation, and
/// more if many operations overlap. A search that reaches this limit takes about a
/// second, and uses at most 200 MB for a thousand operations.
const STEPS_MAX: usize = 1_000_000;

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Some sequential order of the operations gives the recorded answers.
    Linearizable,
    /// No sequential order gives the recorded answers. The value is the index of the operation that
    /// the search could not add to its longest partial order.
    Violated(usize),
    /// Too many operations overlap. The search has stopped without a result.
    Undecided,
}

/// Checks whether one register could have given all of these answers. The key does
/// not exist before the first operation.
pub fn check(operations: &[Operation]) -> Verdict {
    Search::new(operations).run()
}

struct Search<'a> {
    operations: &'a [Operation],
    /// The calls and answers of the operations that the search has not yet added to `order`.
    events: Events,
    value: Value,
    taken: Places,
    tried: HashSet<(Places, Value)>,
    /// The current order: the index of each operation, and the register's value before it.
    order: Vec<(usize, Value)>,
}

impl<'a> Search<'a> {
    fn new(operations: &'a [Operation]) -> Self {
        Self {
            operations,
            events: Events::new(operations),
            value: None,
            taken: Places::new(operations.len()),
            tried: HashSet::new(),
            order: Vec::new(),
        }
    }

    fn run(mut self) -> Verdict {
        let mut event = self.events.after(END);
        let (mut most, mut unexplained) = (0, 0);
        for _ in 0..STEPS_MAX {
            if event == END {
                // `order` contains all answered operations. The remaining operations have no
                // answer. It is possible that they never took effect, so they can be left out.
                return Verdict::Linearizable;
            }
            let place = place(event);
            if event == call(place) {
                let from = if self.take(place) { END } else { event };
                event = self.events.after(from);
                continue;
            }
            if self.order.len() >= most {
                (most, unexplained) = (self.order.len(), place);
            }
            match self.take_back() {
                Some(last) => event = self.events.after(call(last)),
                None => return Verdict::Violated(unexplained),
            }
        }
        Verdict::Undecided
    }

    /// Adds an operation to the order. Returns `false` if the operation's answer does not match the
    /// register's current value. Also returns `false` if the search has already tried the same set
    /// of operations with the same resulting value.
    fn take(&mut self, place: usize) -> bool {
        let Some(value) = self.operations[place].action.apply(self.value) else {
            return false;
        };
        self.taken.toggle(place);
        if !self.tried.insert((self.taken.clone(), value)) {
            self.taken.toggle(place);
            return false;
        }
        self.order.push((place, self.value));
        self.value = value;
        self.events.remove(call(place));
        if self.operations[place].answered.is_some() {
            self.events.remove(answer(place));
        }
        true
    }

    /// Removes the last operation from the order, and returns its index.
    fn take_back(&mut self) -> Option<usize> {
        let (place, value) = self.order.pop()?;
        self.value = value;
        self.taken.toggle(place);
        if self.operations[place].answered.is_some() {
            self.events.restore(answer(place));
        }
        self.events.restore(call(place));
        Some(place)
    }
}

/// A set of operations, as a bitset of their indices in the history.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Places(Vec<u64>);

impl Places {
    fn new(count: usize) -> Self {
        Self(vec![0; count.div_ceil(64)])
    }

    fn toggle(&mut self, place: usize) {
        self.0[place / 64] ^= 1 << (place % 64);
    }
}

/// The sentinel that marks the beginning and the end of the circular list `Events`.
const END: usize = 0;

/// The index in `Events` for the call of the operation with the index `place`.
fn call(place: usize) -> usize {
    2 * place + 1
}

/// The index in `Events` for the answer to the operation with the index `place`.
fn answer(place: usize) -> usize {
    2 * place + 2
}

/// The index of the operation that this event belongs to.
fn place(event: usize) -> usize {
    (event - 1) / 2
}

/// Calls and answers, ordered by time, in a circular doubly linked list.
struct Events {
    next: Vec<usize>,
    previous: Vec<usize>,
}

impl Events {
    fn new(operations: &[Operation]) -> Self {
        let seen: HashSet<Value> = operations
            .iter()
            .filter_map(|it| it.action.seen())
            .collect();
        let mut all = Vec::new();
        for (place, operation) in operations.iter().enumerate() {
            if let Some(answered) = operation.answered {
                all.push((answered, answer(place)));
            } else if !operation
                .action
                .written()
                .is_some_and(|it| seen.contains(&it))
            {
                // Skip this unanswered operation. It writes nothing, or writes a value that no
                // client has seen. So no answer depends on whether the operation took effect.
                continue;
            }
            all.push((operation.called, call(place)));
        }
        // If a call and an answer have the same timestamp, sort the call first. So the two
        // operations overlap, and the search can put them in either order.
        all.sort_unstable_by_key(|(time, event)| (*time, event.is_multiple_of(2), *event));
        let mut events = Self {
            next: vec![END; 2 * operations.len() + 1],
            previous: vec![END; 2 * operations.len() + 1],
        };
        let mut last = END;
        for (_, event) in all {
            events.next[last] = event;
            events.previous[event] = last;
            last = event;
        }
        events.previous[END] = last;
        events
    }

    fn after(&self, event: usize) -> usize {
        self.next[event]
    }

    /// Removes an event. The event keeps its links to its neighbours, so that
    /// `restore` can insert it again.
    fn remove(&mut self, event: usize) {
        let (previous, next) = (self.previous[event], self.next[event]);
        self.next[previous] = next;
        self.previous[next] = previous;
    }

    /// Reinserts the most recently removed event.
    fn restore(&mut self, event: usize) {
        let (previous, next) = (self.previous[event], self.next[event]);
        self.next[previous] = event;
        self.previous[next] = event;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::operation::Action::{self, Read, Refused, Swap, Write};

    const fn done(called: u64, answered: u64, action: Action) -> Operation {
        Operation {
            called,
            answered: Some(answered),
            action,
        }
    }

    const fn unanswered(called: u64, action: Action) -> Operation {
        Operation {
            called,
            answered: None,
            action,
        }
    }

    #[test]
    fn operations_that_overlap_can_have_any_order() {
        let write = done(10, 50, Write(Some(2)));
        for seen in [1, 2] {
            let history = [
                done(0, 5, Write(Some(1))),
                write,
                done(20, 30, Read(Some(seen))),
            ];
            assert_eq!(check(&history), Verdict::Linearizable, "{seen}");
        }
        assert_eq!(check(&[]), Verdict::Linearizable);
    }

    #[test]
    fn an_old_read_is_found() {
        let history = [
            done(0, 5, Write(Some(1))),
            done(10, 15, Write(Some(2))),
            done(20, 25, Read(Some(1))),
        ];
        assert_eq!(check(&history), Verdict::Violated(2));
    }

    #[test]
    fn a_read_that_goes_back_is_found_although_the_write_has_no_answer_yet() {
        let history = [
            done(0, 5, Write(Some(1))),
            done(10, 90, Write(Some(2))),
            done(20, 25, Read(Some(2))),
            done(30, 35, Read(Some(1))),
        ];
        assert_eq!(check(&history), Verdict::Violated(3));
    }

    #[test]
    fn an_acknowledged_write_that_is_lost_is_found() {
        let history = [done(0, 5, Write(Some(1))), done(10, 15, Read(None))];
        assert_eq!(check(&history), Verdict::Violated(1));
    }

    #[test]
    fn a_write_that_is_done_twice_is_found() {
        let history = [
            done(0, 5, Write(Some(1))),
            done(10, 15, Write(Some(2))),
            done(20, 25, Read(Some(2))),
            done(30, 35, Read(Some(1))),
        ];
        assert_eq!(check(&history), Verdict::Violated(3));
    }

    #[test]
    fn two_clients_that_both_take_one_value_are_found() {
        let take = |new| Swap {
            old: None,
            new: Some(new),
        };
        let history = [done(0, 20, take(1)), done(10, 30, take(2))];
        assert!(matches!(check(&history), Verdict::Violated(_)));
        let refused = Refused {
            old: None,
            found: Some(1),
        };
        let history = [done(0, 20, take(1)), done(10, 30, refused)];
        assert_eq!(check(&history), Verdict::Linearizable);
    }

    #[test]
    fn a_refusal_that_finds_the_expected_value_is_found() {
        let refused = Refused {
            old: Some(1),
            found: Some(1),
        };
        let history = [done(0, 5, Write(Some(1))), done(10, 15, refused)];
        assert_eq!(check(&history), Verdict::Violated(1));
    }

    #[test]
    fn a_write_without_an_answer_takes_effect_late_or_never_and_not_twice() {
        let write = unanswered(0, Write(Some(1)));
        let late = [done(10, 15, Read(None)), write, done(20, 25, Read(Some(1)))];
        assert_eq!(check(&late), Verdict::Linearizable);
        assert_eq!(check(&late[..2]), Verdict::Linearizable);
        let undone = [write, done(10, 15, Read(Some(1))), done(20, 25, Read(None))];
        assert_eq!(check(&undone), Verdict::Violated(2));
    }

    /// The history has a thousand write operations without an answer. No client has read their
    /// values. These operations must not slow down the search.
    #[test]
    fn writes_that_nobody_has_seen_cost_nothing() {
        let lost = (10..1_010).map(|value| unanswered(value, Write(Some(value))));
        let mut history: Vec<_> = lost.collect();
        history.push(done(2_000, 2_001, Read(Some(1))));
        assert_eq!(check(&history), Verdict::Violated(1_000));
    }

    /// A brute-force reference for `check`. Tries every order of the operations in `left`,
    /// starting with this register value.
    fn has_an_order(left: &[Operation], value: Value) -> bool {
        let Some(first_answer) = left.iter().filter_map(|it| it.answered).min() else {
            return true;
        };
        (0..left.len()).any(|place| {
            let next = left[place];
            let after = next.action.apply(value);
            let Some(after) = after.filter(|_| next.called <= first_answer) else {
                return false;
            };
            let mut rest = left.to_vec();
            rest.remove(place);
            has_an_order(&rest, after)
        })
    }

    fn any_operation() -> impl Strategy<Value = Operation> {
        let value = || proptest::option::of(0..2_u64);
        let action = prop_oneof![
            value().prop_map(Read),
            value().prop_map(Write),
            (value(), value()).prop_map(|(old, new)| Swap { old, new }),
            (value(), value()).prop_map(|(old, found)| Refused { old, found }),
        ];
        let took = proptest::option::of(0..8_u64);
        (0..12_u64, took, action).prop_map(|(called, took, action)| Operation {
            called,
            answered: took.map(|took| called + took),
            action,
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]
        #[test]
        fn the_search_finds_what_trying_every_order_finds(
            history in proptest::collection::vec(any_operation(), 0..7),
        ) {
            let is_linearizable = check(&history) == Verdict::Linearizable;
            prop_assert_eq!(is_linearizable, has_an_order(&history, None));
        }
    }
}
