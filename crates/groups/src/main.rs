//! dui-groups: runs trials of real Raft groups in virtual time, from the command line.
//!
//! The program prints a line to stdout after every thousand seeds, and a line at the end. If a
//! trial violates a correctness rule, the program prints the rule and the command that repeats the
//! trial. Exit code 1 means that a rule was broken. Exit code 2 means that the arguments are wrong.

mod client;
mod damage;
#[cfg(test)]
mod election_tests;
mod faults;
mod flood;
mod half_dead;
mod held_version;
mod holder;
mod lessee;
mod life;
#[cfg(test)]
mod link_tests;
mod machine;
mod migrator;
mod process;
mod readiness;
mod record;
mod rolling;
mod send_queue;
mod small_disk;
mod stamps;
#[cfg(test)]
mod stop_tests;
mod supervisor;
mod tenant;
#[cfg(test)]
mod tests;
mod theme;
mod trial;
mod upgrade;
mod waiting;
mod wire;
mod world;

use std::ops::Range;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use trial::{Mistake, Played, play};

const USAGE: &str = "\
usage: dui-groups --seeds A..B [--mistake NAME] [--story]

  --seeds A..B    play these, A included, B not
  --mistake NAME  with managers that make this mistake
  --story         print everything that happens";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match Asked::parse(&args) {
        Ok(asked) => asked.play(),
        Err(what) => {
            eprintln!("dui-groups: {what}\n\n{USAGE}");
            ExitCode::from(2)
        }
    }
}

/// The parsed command line.
struct Asked {
    seeds: Range<u64>,
    mistake: Option<Mistake>,
    story: bool,
}

impl Asked {
    fn parse(args: &[String]) -> Result<Self, String> {
        let mut asked = Self {
            seeds: 0..0,
            mistake: None,
            story: false,
        };
        let mut args = args.iter().map(String::as_str);
        while let Some(flag) = args.next() {
            let mut value = || args.next().ok_or(format!("{flag} wants a value"));
            match flag {
                "--seeds" => asked.seeds = range(value()?)?,
                "--mistake" => asked.mistake = Some(named(value()?)?),
                "--story" => asked.story = true,
                other => return Err(format!("no such flag: {other}")),
            }
        }
        if asked.seeds.is_empty() {
            return Err("--seeds A..B is needed, with A below B".into());
        }
        Ok(asked)
    }

    fn play(self) -> ExitCode {
        let mut tally = Tally::new();
        for seed in self.seeds.clone() {
            let played = play(seed, self.mistake);
            if self.story {
                println!("{}", played.story.join("\n"));
            }
            tally.add(&played);
            if !played.broken.is_empty() {
                for broken in &played.broken {
                    println!("seed {seed}: {broken}");
                }
                println!("repeat: {}", self.command(seed));
                tally.print();
                return ExitCode::FAILURE;
            }
            if tally.seeds.is_multiple_of(1_000) {
                tally.print();
            }
        }
        tally.print();
        ExitCode::SUCCESS
    }

    fn command(&self, seed: u64) -> String {
        let mistake = self
            .mistake
            .map(|mistake| format!(" --mistake {}", mistake.name()));
        let next = seed + 1;
        format!(
            "dui-groups --seeds {seed}..{next}{} --story",
            mistake.unwrap_or_default()
        )
    }
}

/// The totals of all trials so far.
struct Tally {
    began: Instant,
    seeds: u64,
    operations: usize,
    time: Duration,
}

impl Tally {
    fn new() -> Self {
        Self {
            began: Instant::now(),
            seeds: 0,
            operations: 0,
            time: Duration::ZERO,
        }
    }

    fn add(&mut self, played: &Played) {
        self.seeds += 1;
        self.operations += played.operations;
        self.time += played.time;
    }

    fn print(&self) {
        println!(
            "{} seeds, {} operations, {:.1} virtual hours, {:.1} s",
            self.seeds,
            self.operations,
            self.time.as_secs_f64() / 3_600.0,
            self.began.elapsed().as_secs_f64(),
        );
    }
}

fn named(name: &str) -> Result<Mistake, String> {
    let found = Mistake::ALL.into_iter().find(|one| one.name() == name);
    found.ok_or_else(|| {
        let all = Mistake::ALL.map(Mistake::name).join(", ");
        format!("no such mistake: {name}; there are {all}")
    })
}

fn range(text: &str) -> Result<Range<u64>, String> {
    let bad = || format!("'{text}' is not a range: write A..B");
    let (from, to) = text.split_once("..").ok_or_else(bad)?;
    Ok(from.parse().map_err(|_| bad())?..to.parse().map_err(|_| bad())?)
}
