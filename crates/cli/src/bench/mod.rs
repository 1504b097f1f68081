//! Bench: `dui bench` sends many requests to a running cluster, and measures how
//! fast it answers.
//!
//! [`plan`] decides which request is sent next, and when. [`load`] sends the requests. [`recorder`]
//! counts the results. [`report`] and [`svg`] show them. [`keys`] creates the entries that the
//! requests use, and deletes these entries at the end.

mod args;
mod keys;
mod latencies;
mod load;
mod mix;
mod plan;
mod recorder;
mod report;
mod svg;
mod timeline;

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dui_client::{Client, Error, Prepared};

use crate::args::BenchArgs;
use crate::ask::{client, write_options};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::signals::{Children, Signals};
pub(crate) use args::LoadArgs;
use keys::{Keys, PREFIX};
use load::Measured;
use mix::Kind;
use plan::Plan;
use report::Report;

/// Sends requests to the cluster, and prints how fast it answers. If a signal interrupts the
/// measurement, the command still prints the results and deletes the entries that it has created.
pub(crate) async fn bench(args: BenchArgs) -> Result<(), Failure> {
    let plan = args.load.plan().map_err(Failure::usage)?;
    if args.durability.ack.is_some() && !plan.mix.kinds().any(Kind::writes) {
        return Err(Failure::usage(
            "--ack is for writes, and --mix has none: add put=1 to --mix, or remove --ack",
        ));
    }
    let plot = args.load.plot.as_deref().map(Plot::open).transpose()?;
    let mut signals = Signals::install(Children::Own)?;
    let client = client(&args.ask)?;
    let stop = Arc::new(AtomicBool::new(false));
    let mut run = pin!(run(&args, &client, plan, plot, &stop));
    tokio::select! {
        done = &mut run => done,
        () = signals.leave() => {
            stop.store(true, Ordering::Relaxed);
            run.await
        }
    }
}

async fn run(
    args: &BenchArgs,
    client: &Client,
    plan: Plan,
    plot: Option<Plot<'_>>,
    stop: &Arc<AtomicBool>,
) -> Result<(), Failure> {
    // Before writing anything, send one read request. This checks that the node answers and accepts
    // the client's token.
    client.this().await?;
    let keys = Keys {
        client,
        count: plan.keys,
        are_consistent: args.consistent,
    };
    let measured = measure(args, client, plan, &keys, stop).await;
    let shown = measured.and_then(|measured| show(args, client.address(), &measured, plot));
    let deleted = keys.delete().await.map_err(not_deleted);
    shown.and(deleted)
}

async fn measure(
    args: &BenchArgs,
    client: &Client,
    plan: Plan,
    keys: &Keys<'_>,
    stop: &Arc<AtomicBool>,
) -> Result<Measured, Failure> {
    let value = "x".repeat(args.load.value_size);
    keys.put(&value, stop).await?;
    let options = write_options(&args.durability);
    let requests = match args.consistent {
        true => [
            Prepared::put_consistent(PREFIX, value),
            Prepared::get_consistent(PREFIX),
            Prepared::delete_consistent(PREFIX),
        ],
        false => [
            Prepared::put(PREFIX, value, &options),
            Prepared::get(PREFIX),
            Prepared::delete(PREFIX, &options),
        ],
    };
    let measured = load::run(client, args.load.clients, plan, requests, stop.clone()).await;
    measured.map_err(|error| Failure::failed(format!("cannot start a thread: {error}")))
}

fn show(
    args: &BenchArgs,
    address: &str,
    measured: &Measured,
    plot: Option<Plot<'_>>,
) -> Result<(), Failure> {
    let Measured { time, recorder } = measured;
    let all = recorder.all();
    if all.latencies.is_empty() && recorder.failures.is_empty() {
        return Err(Failure::failed(
            "the benchmark was stopped before it measured a request",
        ));
    }
    let report = Report {
        load: &args.load,
        is_consistent: args.consistent,
        address,
        time: *time,
        recorder,
    };
    if let Some(plot) = plot {
        let points = recorder.timeline.points();
        plot.write(&svg::plot(&report.title(), time.as_secs_f64(), &points))?;
    }
    let screen = Screen::stdout();
    screen.answer(args.json, &report.json(), || report.table(screen.layout()))?;
    match all.done {
        0 => Err(Failure::failed("every request failed")),
        _ => Ok(()),
    }
}

fn not_deleted(error: Error) -> Failure {
    let failure = Failure::from(error);
    let text = format!(
        "the entries {PREFIX}… could not be deleted: {}; the next run with the same --keys deletes \
         them",
        failure.text
    );
    Failure { text, ..failure }
}

/// The file for the plot. It is opened before the measurement, so that an error in
/// its path is reported at once.
struct Plot<'a> {
    path: &'a Path,
    file: File,
}

impl<'a> Plot<'a> {
    fn open(path: &'a Path) -> Result<Self, Failure> {
        let mut options = File::options();
        let file = options.write(true).create(true).truncate(false).open(path);
        let file = file.map_err(|error| not_written(path, &error))?;
        Ok(Self { path, file })
    }

    fn write(mut self, svg: &str) -> Result<(), Failure> {
        let emptied = self.file.set_len(0);
        let written = emptied.and_then(|()| self.file.write_all(svg.as_bytes()));
        written.map_err(|error| not_written(self.path, &error))
    }
}

fn not_written(path: &Path, error: &io::Error) -> Failure {
    Failure::failed(format!("cannot write {}: {error}", path.display()))
}
