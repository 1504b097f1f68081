//! Checks the histories in files: `dui-linearizability FILE…`.
//!
//! The program prints a line to stdout for each key with a violation, and a
//! summary. Exit code 1 means that a history is not linearizable, or that the
//! search was too long. Exit code 2 means that a file cannot be read.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::process::ExitCode;

use dui_linearizability::{History, Verdict, check};

fn main() -> ExitCode {
    let files: Vec<_> = std::env::args().skip(1).collect();
    if files.is_empty() {
        eprintln!("usage: dui-linearizability FILE…");
        return ExitCode::from(2);
    }
    let mut history = History::default();
    for file in &files {
        if let Err(why) = read(file, &mut history) {
            eprintln!("dui-linearizability: {file}: {why}");
            return ExitCode::from(2);
        }
    }
    report(&history)
}

/// Reads the operations from the file at `path`, and adds them to `history`.
fn read(path: &str, history: &mut History) -> Result<(), String> {
    let file = File::open(path).map_err(|error| error.to_string())?;
    for (number, line) in BufReader::new(file).lines().enumerate() {
        let line = line.map_err(|error| error.to_string())?;
        let added = history.add(&line);
        added.map_err(|bad| format!("line {}: {bad}", number + 1))?;
    }
    Ok(())
}

fn report(history: &History) -> ExitCode {
    let (mut operations, mut violated, mut undecided) = (0, 0, 0);
    for (key, of_key) in &history.keys {
        operations += of_key.len();
        match check(of_key) {
            Verdict::Linearizable => {}
            Verdict::Violated(place) => {
                violated += 1;
                println!("{key}: no order explains this answer: {}", of_key[place]);
            }
            Verdict::Undecided => {
                undecided += 1;
                println!("{key}: too many operations overlap");
            }
        }
    }
    println!(
        "{operations} operations on {} keys: {violated} violated, {undecided} undecided",
        history.keys.len()
    );
    ExitCode::from(u8::from(violated + undecided > 0))
}
