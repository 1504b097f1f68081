//! Checker: a model checker for the bootstrap. It tries every order of events,
//! within limits.
//!
//! The checker searches the states of the [`model`], breadth first. A state must not contain two
//! clusters, and a manager must not belong to two clusters. A state is *settled* if no manager is
//! waiting for the decision on a proposal. From each state, a settled state must be reachable
//! without another crash.

mod model;

use std::collections::{HashMap, VecDeque};
use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::Decision;
use crate::bugs::Bug;
use model::{Bounds, State, Step, Without};

/// The result of a search.
#[derive(Debug)]
struct Report {
    states: usize,
    /// `created` is the number of states in which a cluster exists. `abandoned` is the number of
    /// states in which a proposal was abandoned.
    created: usize,
    abandoned: usize,
    /// The violation that was found, and the steps that led to it.
    wrong: Option<String>,
}

/// Applies the steps in `first`, and then visits every state that is reachable within
/// `bounds`.
fn explore(bounds: Bounds, without: Without, first: &[Step]) -> Report {
    let begin = State::begin(bounds, without);
    let begin = first
        .iter()
        .fold(begin, |state, step| state.after(step, without));
    let mut numbers: HashMap<u128, usize> = HashMap::from([(print(&begin), 0)]);
    // Each of the next three lists has one item for each state. `origins` has the step that first
    // led to the state. `fine` is true if no proposal is undecided, or if only an operator can
    // resolve the state. `leads` lists the predecessors of the state. A predecessor reaches the
    // state in one step that is not a fault.
    let mut origins: Vec<Option<(usize, Step)>> = vec![None];
    let mut fine = vec![begin.is_settled()];
    let mut leads: Vec<Vec<usize>> = vec![Vec::new()];
    let mut queue = VecDeque::from([(0, begin)]);
    let (mut created, mut abandoned) = (0, 0);
    while let Some((number, state)) = queue.pop_front() {
        let so = |decision| state.decided.values().any(|was| *was == decision);
        created += usize::from(so(Decision::Created));
        abandoned += usize::from(so(Decision::Abandoned));
        for step in state.steps(bounds, without) {
            let next = state.after(&step, without);
            let known = numbers.len();
            let at = *numbers.entry(print(&next)).or_insert(known);
            if at == known {
                origins.push(Some((number, step.clone())));
                fine.push(next.is_settled() || next.is_beyond_help(bounds));
                leads.push(Vec::new());
                if let Some(what) = next.wrong() {
                    let wrong = Some(format!("{what}\n{}", trace(&origins, at)));
                    let states = numbers.len();
                    return Report {
                        states,
                        created,
                        abandoned,
                        wrong,
                    };
                }
                queue.push_back((at, next));
            }
            if !step.is_fault() && at != number {
                leads[at].push(number);
            }
        }
    }
    // Search backwards from the settled states. If this search does not reach a state, that state
    // has no path to a settled state.
    let mut queue: VecDeque<usize> = (0..fine.len()).filter(|number| fine[*number]).collect();
    while let Some(number) = queue.pop_front() {
        for before in std::mem::take(&mut leads[number]) {
            if !fine[before] {
                fine[before] = true;
                queue.push_back(before);
            }
        }
    }
    let stuck = fine.iter().position(|fine| !fine);
    let wrong = stuck.map(|at| format!("stuck for ever\n{}", trace(&origins, at)));
    Report {
        states: numbers.len(),
        created,
        abandoned,
        wrong,
    }
}

fn trace(origins: &[Option<(usize, Step)>], mut at: usize) -> String {
    let mut steps = Vec::new();
    while let Some((before, step)) = &origins[at] {
        steps.push(step);
        at = *before;
    }
    let mut text = String::new();
    for step in steps.into_iter().rev() {
        let _ = writeln!(text, "  {step:?}");
    }
    text
}

fn print(state: &State) -> u128 {
    let half = |salt: u8| {
        let mut hasher = DefaultHasher::new();
        (salt, state).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    half(0) << 64 | half(1)
}

/// The default limits of the search. If a cluster needs `n` managers, these limits allow fewer than
/// 2n node ids. With 2n ids or more, two separate sets of managers could each create a cluster.
const SMALL: [Bounds; 5] = [
    Bounds::of(1, 1, 2).crashes(2),
    Bounds::of(2, 3, 2).crashes(1),
    Bounds::of(2, 2, 2).crashes(1).losses(1),
    Bounds::of(3, 3, 1).crashes(1).losses(1),
    Bounds::of(3, 4, 2),
];
/// Larger limits of the search. The test uses them only if `DUI_BOOTSTRAP=large` is set,
/// because the search then takes several minutes.
const LARGE: [Bounds; 5] = [
    Bounds::of(2, 3, 3).crashes(2),
    Bounds::of(2, 2, 3).crashes(2).losses(1),
    Bounds::of(3, 3, 2).crashes(1).losses(1),
    Bounds::of(3, 4, 2).crashes(1),
    Bounds::of(3, 5, 2),
];

fn shown(bounds: Bounds, without: Without, first: &[Step]) -> Report {
    let began = std::time::Instant::now();
    let report = explore(bounds, without, first);
    println!(
        "{bounds:?}, without {without:?}, {first:?} first: {} states, created in {}, abandoned in {}, {:.1} s",
        report.states,
        report.created,
        report.abandoned,
        began.elapsed().as_secs_f64()
    );
    if let Some(wrong) = &report.wrong {
        println!("{wrong}");
    }
    report
}

#[test]
fn two_clusters_are_never_created_and_no_manager_waits_for_ever() {
    let large = std::env::var("DUI_BOOTSTRAP").is_ok_and(|how| how == "large");
    let more = if large { &LARGE[..] } else { &[] };
    for bounds in SMALL.iter().chain(more) {
        let report = shown(*bounds, Without::Nothing, &[]);
        assert_eq!(report.wrong, None, "{bounds:?}");
        assert!(report.created > 0, "{bounds:?}: a cluster can be created");
    }
}

fn goes_wrong(bounds: Bounds, without: Without, first: &[Step], how: &str) {
    let wrong = shown(bounds, without, first).wrong;
    let wrong = wrong.unwrap_or_else(|| panic!("nothing goes wrong without {without:?}"));
    assert!(wrong.starts_with(how), "{wrong}");
}

#[test]
fn without_vetoes_a_manager_that_accepted_waits_for_ever() {
    let without = Without::Rule(Bug::NobodyVetoes);
    goes_wrong(Bounds::of(3, 4, 2), without, &[], "stuck for ever");
}

#[test]
fn a_holder_that_gives_up_by_itself_causes_a_second_cluster() {
    let first = [Step::Propose(0, vec![1, 4]), Step::Propose(2, vec![3, 4])];
    let bounds = Bounds::of(3, 5, 2);
    goes_wrong(bounds, Without::Holding, &first, "two clusters");
}

#[test]
fn acceptance_by_a_majority_alone_causes_two_clusters() {
    let without = Without::Rule(Bug::MajorityBootstraps);
    goes_wrong(Bounds::of(3, 4, 2), without, &[], "two clusters");
}

#[test]
fn an_acceptance_that_is_not_synced_is_forgotten_and_causes_two_clusters() {
    let bounds = Bounds::of(2, 3, 2).crashes(1);
    goes_wrong(bounds, Without::Syncing, &[], "two clusters");
}

#[test]
fn a_manager_that_joins_while_it_holds_a_proposal_is_in_two_clusters() {
    let without = Without::Rule(Bug::JoinsWhileHolding);
    goes_wrong(Bounds::of(2, 3, 2), without, &[], "C is in a cluster");
}
