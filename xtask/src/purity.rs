//! Purity: checks that pure crates use no clocks, I/O, system randomness or hash maps.
//!
//! A pure crate gets the time, random numbers and packets as arguments. So a run can be repeated
//! from its seed. If the crate read a clock, two runs with the same seed would differ. A hash map
//! would have the same effect, because its iteration order is random.

use crate::Complaint;
use crate::lexer::{lines_with, split};

/// Forbidden words, and what to use instead.
const BANNED: &[(&str, &str)] = &[
    ("Instant", "time comes in as `Now`"),
    ("SystemTime", "time comes in as `Now`"),
    ("UdpSocket", "packets go out as `Output::Send`"),
    ("TcpStream", "frames go out as `Output::StreamSend`"),
    ("TcpListener", "streams come in as `Input::StreamAccepted`"),
    ("UnixStream", "nothing here has sockets"),
    ("tokio", "nothing here has a runtime"),
    ("thread", "nothing here has threads"),
    ("HashMap", "its order differs from run to run: use BTreeMap"),
    ("HashSet", "its order differs from run to run: use BTreeSet"),
    ("thread_rng", "randomness comes from the seed"),
    ("rand::rng", "randomness comes from the seed"),
    ("getrandom", "randomness comes from the seed"),
    ("std::fs", "what must survive goes out as `Output::Persist`"),
    ("std::env", "configuration comes in as `Config`"),
];

/// Code that waits by the timers of tokio can still run in virtual time, if it avoids these.
const BANNED_ON_RUNTIME: &[(&str, &str)] = &[
    ("std::time::Instant", "ask the `Shell`"),
    ("tokio::spawn", "ask the `Shell`"),
    ("spawn_blocking", "nothing here has threads"),
];

/// Checks one source file of a pure crate (a crate that must not use clocks or I/O).
pub fn check(path: &str, source: &str) -> Vec<Complaint> {
    check_for(path, source, BANNED.iter())
}

/// The same for a crate that a simulator runs on tokio.
pub fn check_on_runtime(path: &str, source: &str) -> Vec<Complaint> {
    let banned = BANNED
        .iter()
        .filter(|it| !["tokio", "Instant"].contains(&it.0));
    check_for(path, source, banned.chain(BANNED_ON_RUNTIME))
}

fn check_for<'a>(
    path: &str,
    source: &str,
    banned: impl Iterator<Item = &'a (&'a str, &'a str)>,
) -> Vec<Complaint> {
    let code = split(source).code;
    let mut complaints = Vec::new();
    for (word, instead) in banned {
        for line in lines_with(&code, word) {
            complaints.push(format!(
                "{path}:{line}: `{word}` must not be here: {instead}"
            ));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_banned_word_is_found_in_code() {
        for (word, _) in BANNED {
            let complaints = check("x.rs", &format!("fn f() {{ {word}::new() }}"));
            assert!(
                complaints.iter().any(|c| c.starts_with("x.rs:1:")),
                "{word} was not found"
            );
        }
    }

    #[test]
    fn code_on_the_runtime_may_wait_but_neither_spawn_nor_read_the_systems_clocks() {
        let count = |code| check_on_runtime("x.rs", code).len();
        assert_eq!(count("use tokio::time::{Instant, sleep};"), 0);
        assert_eq!(
            count("tokio::spawn(f(SystemTime::now(), std::time::Instant::now()))"),
            3
        );
    }

    #[test]
    fn comments_strings_and_longer_names_are_free() {
        let fine = "// Instant::now() is banned\nlet a = \"HashMap\"; let b = MyInstant; threads()";
        assert!(check("x.rs", fine).is_empty());
    }
}
