//! Arguments: the flags of `dui sim`, and the simulation that they describe.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use dui_sim::Latency;
use dui_sim::scale::Scale;

use crate::time::parse_duration;

/// The simulation has several steps. All nodes start at once, and join through the first node. Then
/// events are published. After an idle period, some members are killed, and other members leave,
/// one after another. At the end, new nodes join.
#[derive(Debug, Args)]
pub(crate) struct SimArgs {
    /// How many nodes start at once.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(2..=16_384))]
    nodes: u32,
    /// Lets all nodes know one another from the start, so that thousands of them
    /// start quickly.
    #[arg(long)]
    acquainted: bool,
    /// Protocol to simulate: the protocol of dui, or a model of memberlist with its LAN defaults.
    /// For memberlist, only events and failures are simulated.
    #[arg(long, value_enum, default_value_t = Scheme::Dui)]
    pub(super) scheme: Scheme,
    #[command(flatten)]
    network: Network,
    #[command(flatten)]
    steps: Steps,
    /// When a node is killed, its host fails too. So other nodes get no ICMP error, and their
    /// connections to the node are not closed.
    #[arg(long)]
    no_evidence: bool,
    /// Packets are not encrypted, as in a cluster without a key.
    #[arg(long)]
    insecure: bool,
    /// Seed for all random numbers. The same seed gives the same results.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Changes a constant of the protocol. You can repeat the flag. See docs/internals/tuning.md.
    #[arg(long, value_name = "CONSTANT=VALUE", value_parser = constant)]
    set: Vec<Constant>,
    /// Writes a plot of the results.
    #[arg(long, value_name = "FILE.svg")]
    pub(super) out: Option<PathBuf>,
    /// Prints the results as JSON.
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Debug, Args)]
struct Network {
    /// How many packets are lost, in percent.
    #[arg(long, value_name = "PERCENT", default_value_t = Percent::default())]
    loss: Percent,
    /// The delay of each packet: a fixed time, or a range such as 1ms..20ms for random delays.
    #[arg(long, value_name = "TIME[..TIME]", default_value = "1ms")]
    latency: Delay,
}

#[derive(Debug, Args)]
struct Steps {
    /// How many events are published, one after another.
    #[arg(long, default_value_t = 10)]
    events: u32,
    /// How long the cluster is idle after the events are published.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = time)]
    idle: Duration,
    /// How many members are killed, one after another.
    #[arg(long, default_value_t = 1)]
    kill: u32,
    /// How many members leave, one after another.
    #[arg(long, default_value_t = 1)]
    leave: u32,
    /// How many new nodes join together at the end of the simulation.
    #[arg(long, default_value_t = 1)]
    join: u32,
    /// How many nodes run on overloaded machines. These nodes repeatedly pause for 2 to 10 s, or
    /// get little CPU time. They are not killed and do not leave.
    #[arg(long, default_value_t = 0)]
    stalled: u32,
}

impl SimArgs {
    /// The simulation that the arguments describe.
    pub(super) fn scale(&self) -> Scale {
        let Self { network, steps, .. } = self;
        let mut scale = Scale {
            nodes: self.nodes as usize,
            acquainted: self.acquainted,
            seed: self.seed,
            latency: network.latency.0,
            loss_ppm: network.loss.ppm,
            events: steps.events as usize,
            idle: steps.idle,
            stalled: steps.stalled as usize,
            kill: steps.kill as usize,
            leave: steps.leave as usize,
            join: steps.join as usize,
            evidence: !self.no_evidence,
            sealed: !self.insecure,
            ..Scale::default()
        };
        for constant in &self.set {
            // This cannot fail, because the argument parser has already applied the same value
            // once.
            let _ = constant.apply(&mut scale);
        }
        scale
    }
}

/// The protocol that is simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Scheme {
    /// The real code of the nodes.
    Dui,
    /// A model of memberlist.
    Memberlist,
}

/// A percentage, such as `5` or `0.1`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Percent {
    ppm: u32,
}

impl FromStr for Percent {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number: f64 = text
            .parse()
            .map_err(|_| format!("'{text}' is not a number"))?;
        if !(0.0..=100.0).contains(&number) {
            return Err("a percentage must be between 0 and 100".into());
        }
        let ppm = (number * 10_000.0).round() as u32;
        Ok(Self { ppm })
    }
}

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", f64::from(self.ppm) / 10_000.0)
    }
}

/// A fixed delay for all packets, such as `1ms`, or a range, such as `1ms..20ms`.
#[derive(Clone, Copy, Debug)]
struct Delay(Latency);

impl FromStr for Delay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((min, max)) = text.split_once("..") else {
            return Ok(Self(Latency::Constant(time(text)?)));
        };
        let (min, max) = (time(min)?, time(max)?);
        if min > max {
            return Err(format!("{min:?} is more than {max:?}"));
        }
        Ok(Self(Latency::Uniform { min, max }))
    }
}

/// Reads a duration.
fn time(text: &str) -> Result<Duration, String> {
    parse_duration(text)
        .ok_or_else(|| format!("'{text}' is not a duration such as 500ms, 8s, 2m or 1h"))
}

/// One `--set` argument: a protocol constant to change, and its new value.
#[derive(Clone, Debug)]
struct Constant {
    set: Set,
    value: String,
}

impl Constant {
    fn apply(&self, scale: &mut Scale) -> Result<(), String> {
        (self.set)(scale, &self.value)
    }
}

type Set = fn(&mut Scale, &str) -> Result<(), String>;

fn whole<T: FromStr>(place: &mut T, value: &str) -> Result<(), String> {
    *place = value
        .parse()
        .map_err(|_| format!("'{value}' is not a whole number in range"))?;
    Ok(())
}

fn span(place: &mut Duration, value: &str) -> Result<(), String> {
    *place = time(value)?;
    Ok(())
}

const CONSTANTS: &[(&str, Set)] = &[
    ("probe-interval", |to, value| {
        span(&mut to.probe_interval, value)
    }),
    ("probe-unit", |to, value| {
        span(&mut to.tuning.probe_unit, value)
    }),
    ("relays", |to, value| whole(&mut to.tuning.relays, value)),
    ("suspicion-min", |to, value| {
        span(&mut to.tuning.suspicion_min, value)
    }),
    ("suspicion-max-times", |to, value| {
        whole(&mut to.tuning.suspicion_max_times, value)
    }),
    ("accusers", |to, value| {
        whole(&mut to.tuning.accusers, value)
    }),
    ("awareness-max", |to, value| {
        whole(&mut to.tuning.awareness_max, value)
    }),
    ("witnesses", |to, value| {
        whole(&mut to.tuning.witnesses, value)
    }),
    ("full-rings", |to, value| {
        whole(&mut to.tuning.full_rings, value)
    }),
    ("repair-rings", |to, value| {
        whole(&mut to.tuning.repair_rings, value)
    }),
    ("repair-first", |to, value| {
        span(&mut to.tuning.repair_first, value)
    }),
    ("storm-batch", |to, value| {
        span(&mut to.tuning.storm_batch, value)
    }),
    ("input-cost", |to, value| span(&mut to.input_cost, value)),
    ("merge-cost", |to, value| span(&mut to.merge_cost, value)),
];

/// Parses one `--set` argument, such as `suspicion-min=2s`.
fn constant(text: &str) -> Result<Constant, String> {
    let names = || {
        CONSTANTS
            .iter()
            .map(|(name, _)| *name)
            .collect::<Vec<_>>()
            .join(", ")
    };
    let (name, value) = text
        .split_once('=')
        .ok_or_else(|| format!("write CONSTANT=VALUE; constants are {}", names()))?;
    let (_, set) = CONSTANTS
        .iter()
        .find(|(known, _)| *known == name)
        .ok_or_else(|| format!("no constant is called '{name}'; there are {}", names()))?;
    set(&mut Scale::default(), value)?;
    Ok(Constant {
        set: *set,
        value: value.into(),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn constants_are_set_by_name_and_wrong_ones_are_refused_with_the_right_names() {
        let mut scale = Scale::default();
        let two = constant("suspicion-min=2s").unwrap();
        two.apply(&mut scale).unwrap();
        assert_eq!(scale.tuning.suspicion_min, Duration::from_secs(2));
        for bad in ["suspicion-min=2", "suspicion-min", "relays=-1"] {
            assert!(constant(bad).is_err(), "{bad}");
        }
        assert!(constant("fanout=3").unwrap_err().contains("full-rings"));
    }

    #[test]
    fn percentages_and_delays_read_as_people_write_them() {
        assert_eq!("5".parse(), Ok(Percent { ppm: 50_000 }));
        assert_eq!("0.1".parse::<Percent>().unwrap().to_string(), "0.1");
        assert!("101".parse::<Percent>().is_err() && "NaN".parse::<Percent>().is_err());
        assert!("20ms..1ms".parse::<Delay>().is_err() && "1".parse::<Delay>().is_err());
        let Delay(delay) = "1ms..20ms".parse().unwrap();
        assert_eq!(delay.median(), Duration::from_micros(10_500));
    }
}
