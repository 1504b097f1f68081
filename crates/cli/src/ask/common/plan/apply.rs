//! Apply: writes the steps of a plan, and succeeds only if the prefix then has equalled the source.

use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use dui_client::{Client, Error};
use dui_node::kv::Limits;
use dui_node::kv::history::Moment;

use super::steps::Steps;
use super::transaction::Outcome;
use super::undo::way_back;
use super::{Edit, named};
use crate::ask::common::past::NEWEST;
use crate::ask::common::patience::{EXHAUSTED, patiently};
use crate::bar::Bar;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::text::{Text, escape};

/// The gRPC code for a request above the limits of a node.
const TOO_LARGE: i32 = 3;
/// How often a transaction is sent. Each time, the client tries all its nodes.
const ATTEMPTS: usize = 3;
/// The time between two lines of progress in a log.
const TELL_EVERY: Duration = Duration::from_secs(2);

/// How far the steps have come.
#[derive(Default)]
struct Done {
    edits: usize,
    transactions: usize,
    /// That of the last transaction, if it is known.
    revision: Option<u64>,
}

impl Steps<'_> {
    /// `again` says how to go on after an interruption.
    pub(crate) async fn apply(mut self, client: &Client, again: &str) -> Result<(), Failure> {
        let (scope, before) = (&self.plan.scope, self.plan.revision);
        // After `kill -9`, nothing more can be said.
        if !self.is_atomic() {
            let undo = escape(&scope.revert_command(before));
            stderr::write(&format!(
                "dui: if this is interrupted, {again}; while the history lasts, to undo it: {undo}\n"
            ));
        }
        let (mut done, mut bar) = (Done::default(), Bar::new());
        let result = self.write_all(client, &mut done, &mut bar).await;
        bar.clear();
        let Err(Failure { code, text }) = result else {
            let (undo, count) = (way_back(client, scope, before).await, done.transactions);
            let plural = if count == 1 { "" } else { "s" };
            let line = format!("done in {count} transaction{plural}; {undo}");
            return Ok(Screen::stdout().print(&Text::line(line))?);
        };
        let undo = match done.edits {
            0 => String::new(),
            _ => format!("; {}", escape(&way_back(client, scope, before).await)),
        };
        let (count, all) = (done.edits, self.edits.len());
        let removals = self.edits[..count].iter().filter(|it| it.new.is_none());
        let kinds = match removals.count() {
            0 => String::new(),
            removed => format!(", and {removed} of those are removals"),
        };
        let text = format!("{text}\n{count} of {all} changes are confirmed{kinds}: {again}{undo}");
        Err(Failure { code, text })
    }

    async fn write_all(
        &mut self,
        client: &Client,
        done: &mut Done,
        bar: &mut Bar,
    ) -> Result<(), Failure> {
        let (all, mut told) = (self.edits.len(), Instant::now());
        while done.edits < all {
            let (first, count) = (done.edits, self.next(done.edits).map_err(Failure::failed)?);
            self.write(client, &self.edits[first..][..count], done)
                .await?;
            match done.edits > first {
                true => self.spend(first, count),
                // An older node has not told its limits, or another node has lower ones.
                false => {
                    let usual = Limits::default().operations();
                    self.room.operations = if count > usual { usual } else { count / 2 } as u64;
                }
            }
            let count = done.edits;
            let part = count as f64 / all as f64;
            bar.show("writing", part, format_args!("{count} of {all}"));
            if told.elapsed() >= TELL_EVERY && !io::stderr().is_terminal() {
                told = Instant::now();
                stderr::write(&format!("dui: {count} of {all} changes are written\n"));
            }
        }
        // A later change is no failure. But the history may have lost that revision already.
        let at = done.revision.map(|it| Moment::Revision(it.cast_signed()));
        let survey = match self.plan.survey(client, at.unwrap_or(NEWEST), &[]).await {
            Err(_) => self.plan.survey(client, NEWEST, &[]).await?,
            Ok(survey) => survey,
        };
        survey.conflict.map_or(Ok(()), Err)
    }

    /// Leaves `done` as it is if the node takes fewer edits at a time.
    async fn write(
        &self,
        client: &Client,
        edits: &[&Edit],
        done: &mut Done,
    ) -> Result<(), Failure> {
        let (plan, mut failures) = (self.plan, 0);
        let mut since = (done.edits == 0).then_some(plan.revision);
        let mut confirm = |revision| {
            (done.edits, done.transactions) = (done.edits + edits.len(), done.transactions + 1);
            done.revision = revision;
        };
        loop {
            let sent = patiently(async || plan.transact(client, edits, &self.room, since).await);
            let (failure, is_crossed) = match sent.await {
                Ok(Outcome::Written(revision)) => {
                    confirm(revision);
                    return Ok(());
                }
                Ok(Outcome::Crossed) => {
                    let busy = Failure::failed("another client keeps changing these keys");
                    (busy, true)
                }
                Err(Error::Etcd {
                    code: TOO_LARGE, ..
                }) if edits.len() > 1 => return Ok(()),
                Err(Error::Etcd {
                    code: TOO_LARGE, ..
                }) if since.take().is_some() => continue,
                Err(error) => (explain(error, edits[0]), false),
            };
            // If a leader dies, an attempt can succeed unseen. Its repetition then fails.
            let survey = plan.survey(client, NEWEST, edits).await?;
            if survey.is_written {
                confirm(None);
            }
            if survey.is_written || survey.conflict.is_some() {
                return survey.conflict.map_or(Ok(()), Err);
            }
            (since, failures) = (since.map(|_| survey.revision), failures + 1);
            // Locks in the prefix can change all the time. The last survey still finds a conflict.
            if failures >= ATTEMPTS && !(is_crossed && since.take().is_some()) {
                return Err(failure);
            }
        }
    }
}

fn explain(error: Error, first: &Edit) -> Failure {
    let remedy = match &error {
        Error::Etcd {
            code: TOO_LARGE, ..
        } => format!(": raise --max-request-bytes for '{}'", named(&first.key)),
        Error::Etcd {
            code: EXHAUSTED,
            why,
            ..
        } if why.contains("space") => {
            ": raise the quota; a compaction would also remove the history for a revert".into()
        }
        _ => String::new(),
    };
    let Failure { code, text } = error.into();
    Failure {
        code,
        text: text + &remedy,
    }
}
