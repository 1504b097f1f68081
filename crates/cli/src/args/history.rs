//! History: the arguments of `dui history` and `dui revert`.

use std::path::PathBuf;

use clap::Args;
use dui_node::kv::history::Moment;
use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};

use super::address::Ask;
use super::times::Times;
use super::values::number;
use crate::time::{now, parse_duration};

#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Key of the entry.
    #[arg(required_unless_present = "prefix")]
    pub(crate) key: Option<String>,
    /// Lists the changes of all keys that begin with this text.
    #[arg(long, value_name = "PREFIX", conflicts_with = "key")]
    pub(crate) prefix: Option<String>,
    /// Lists at most this many changes.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = number::<usize, 1, { i64::MAX }>)]
    pub(crate) limit: usize,
    /// Lists only changes with a lower revision.
    #[arg(long, value_name = "REVISION", value_parser = number::<u64, 1, { i64::MAX }>)]
    pub(crate) before: Option<u64>,
    /// Reads the history in this backup, without a cluster.
    #[arg(long, value_name = "BACKUP")]
    pub(crate) from: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints one JSON object per line.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RevertArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// A prefix such as shop/, or a key. If it can mean both, the command asks for one of the flags.
    #[arg(value_name = "PREFIX", required_unless_present_any = ["key", "prefix"], conflicts_with_all = ["key", "prefix"])]
    pub(crate) either: Option<String>,
    /// Reverts only the entry with this key.
    #[arg(long, value_name = "KEY", conflicts_with = "prefix")]
    pub(crate) key: Option<String>,
    /// Reverts all entries whose keys begin with this text.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) prefix: Option<String>,
    /// A revision, a time such as 2027-01-02T09:30+01:00, or a duration before now such as 10m.
    #[arg(long, value_name = "WHEN", value_parser = moment, required_unless_present = "from")]
    pub(crate) to: Option<Moment>,
    /// Takes the entries from this backup, or from a snapshot of etcd.
    #[arg(long, value_name = "BACKUP")]
    pub(crate) from: Option<PathBuf>,
    /// Prints the difference, and changes nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Does not ask.
    #[arg(long)]
    pub(crate) yes: bool,
}

fn moment(text: &str) -> Result<Moment, String> {
    let zone = TimeZone::system();
    let today = |time| zone.to_datetime(now()).date().to_datetime(time);
    // The parser of durations would take 09:30:00 for nine and a half hours.
    let clock = text
        .parse::<civil::Time>()
        .ok()
        .filter(|_| text.contains(':'));
    if let Ok(revision @ 1..) = text.parse() {
        Ok(Moment::Revision(revision))
    } else if let Ok(time) = text.parse::<Timestamp>() {
        Ok(Moment::UnixMs(
            time.as_millisecond().try_into().unwrap_or(0),
        ))
    } else if let Some(local) = text.parse().ok().or(clock.map(today))
        && let Ok(time) = zone.to_zoned_datetime(local)
    {
        Err(format!(
            "a time needs a date and a zone: on this host, it is {}",
            time.strftime("%FT%T%:z")
        ))
    } else if let Some(ago) = parse_duration(text).filter(|_| !text.contains(':')) {
        Ok(Moment::AgoMs(
            ago.as_millis().try_into().unwrap_or(u64::MAX),
        ))
    } else {
        Err("use a revision of \"dui history\", a time such as 2027-01-02T09:30Z, or a duration such as 10m".into())
    }
}
