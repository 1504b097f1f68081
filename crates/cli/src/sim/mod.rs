//! Sim: `dui sim` simulates a cluster of thousands of nodes in virtual time.
//!
//! The same arguments always give the same output. Only the real running time depends on the
//! machine. So that time is written to stderr.

mod args;

use std::io::{self, Write};
use std::time::{Duration, Instant};

use dui_sim::scale::{self, Figures, Times};
use serde_json::{Value, json};

use crate::bar::Bar;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::Table;
use crate::text::Text;
use args::Scheme;
pub(crate) use args::SimArgs;

/// Runs the simulation, prints the results, and writes the plot.
pub(crate) fn sim(args: &SimArgs) -> Result<(), Failure> {
    let scale = args.scale();
    let started = Instant::now();
    let mut bar = Bar::new();
    let figures = match args.scheme {
        Scheme::Dui => scale::run(&scale, &mut |progress| {
            let now = progress.now.as_secs_f64();
            bar.show(progress.stage, progress.done, format_args!("{now:.1} s"));
        }),
        Scheme::Memberlist => scale::memberlist(&scale),
    };
    bar.clear();
    let wall = started.elapsed().as_secs_f64();
    let simulated = figures.virtual_time.as_secs_f64();
    // Ignore a write error. This line is only informational.
    let _ = writeln!(
        io::stderr(),
        "dui: {simulated:.1} s of {} nodes simulated in {wall:.1} s",
        figures.nodes
    );
    if let Some(path) = &args.out {
        std::fs::write(path, scale::plot(&figures)).map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", path.display()))
        })?;
    }
    let screen = Screen::stdout();
    screen.answer(args.json, &json(&figures), || table(&figures, &screen))
}

fn json(figures: &Figures) -> Value {
    let times = |sorted: &[Duration]| {
        Times::of(sorted)
            .map(|times| json!({"p50": times.p50_ms, "p99": times.p99_ms, "last": times.last_ms}))
    };
    let rounded = |value: f64| (value * 1_000.0).round() / 1_000.0;
    json!({
        "nodes": figures.nodes,
        "seed": figures.seed,
        "virtual_s": rounded(figures.virtual_time.as_secs_f64()),
        "join_ms": times(&figures.join),
        "newcomers_ms": times(&figures.newcomers),
        "spread_ms": times(&figures.spread),
        "spread_last_ms": times(&figures.spread_last),
        "detect_ms": times(&figures.detect),
        "leave_ms": times(&figures.leave),
        "false_failed": figures.false_failed,
        "stalled_failed": figures.stalled_failed,
        "false_suspected": figures.false_suspected,
        "stalled_suspected": figures.stalled_suspected,
        "sends_per_node": rounded(figures.sends.mean()),
        "sends_max": figures.sends.max,
        "ids_per_node": rounded(figures.ids.mean()),
        "ids_max": figures.ids.max,
        "bytes_per_node_s": rounded(figures.bytes_per_node_s),
        "trace_hash": figures.trace_hash,
    })
}

fn table(figures: &Figures, screen: &Screen) -> Text {
    let mut table = Table::new(&["WHAT", "MEDIAN", "99 %", "LAST", "UNIT"]);
    let rows = [
        ("all start, until one sees all", &figures.join),
        ("a newcomer, until it sees all", &figures.newcomers),
        ("an event, until one has it", &figures.spread),
        ("an event, until the last has it", &figures.spread_last),
        ("a death, until one knows", &figures.detect),
        ("a leave, until one knows", &figures.leave),
    ];
    for (what, times) in rows {
        if let Some(times) = Times::of(times) {
            let cell = |ms: f64| format!("{ms:.1}").into();
            let times = [times.p50_ms, times.p99_ms, times.last_ms].map(cell);
            let [half, most, last] = times;
            table.row(vec![what.into(), half, most, last, "ms".into()]);
        }
    }
    let mut text = table.render(screen.layout());
    let rest = format!(
        "\ncalled failed, but alive     {} ({} more were overloaded)\n\
         full sends of an event       {:.1} per node, {} at most\n\
         ids of an event sent         {:.1} per node, {} at most\n\
         sent while nothing happens   {:.0} bytes per node and second\n\
         seed {}, trace {}",
        figures.false_failed,
        figures.stalled_failed,
        figures.sends.mean(),
        figures.sends.max,
        figures.ids.mean(),
        figures.ids.max,
        figures.bytes_per_node_s,
        figures.seed,
        figures.trace_hash.get(..16).unwrap_or_default(),
    );
    text.push(rest.lines().map(Text::line).collect());
    text
}
